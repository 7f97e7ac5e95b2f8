#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// The rules for Ruleset::occupied. Each names its user in a comment, so that the next agent can
// tell a program that had its port from one that came later.

/// Appends a rule that accepts what is for this listener.
void write_occupied(NftBatch& batch, std::string_view chain, const HostListener& listener,
                    const Ruleset& rules);

/// With the user's ID, if the rule names one.
using Occupants = std::map<HostListener, std::optional<uint32_t>>;
/// Those that the kernel has rules for, in both families. Empty after a reboot.
[[nodiscard]] Occupants read_occupants(NftSocket& socket);

}  // namespace kith
