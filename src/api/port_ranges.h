#pragma once

// Docker's API lists a range of ports one by one. kith stores a long list as ranges, so that a
// range costs as much as one port, and writes them out again for Docker's clients.

#include <cstddef>
#include <string>

#include "base/json_fwd.h"

namespace kith {

/// Ports and ranges of a stored spec. A shorter list is stored as it is, as kith 0.1.0 did.
constexpr size_t kMaxPortEntries = 256;
/// Of one service, with the ranges written out.
constexpr size_t kMaxServicePorts = 36'000;

/// Joins consecutive ingress ports of a spec that has more than kMaxPortEntries, or a range.
void fold_ports(Json& spec);

/// Writes out each range in the text of an answer, without building its ports as JSON values.
[[nodiscard]] std::string unfold_ports(std::string json);

}  // namespace kith
