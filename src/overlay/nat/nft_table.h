#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// The table `kith`, of family ip, and of family ip6 if there are members to guard for: all that
// kith has in nf_tables. See docs/design/overlay.md, "Load balancing".

constexpr std::string_view kNftTable = "kith";

/// A table that needs kernel modules of its own. If it is refused, the others still work.
enum class NftExtra : uint8_t { kNone, kIpv6Ports, kBridgeIsolation, kRelay };

/// One transaction: bytes for the socket, and the number under which its end is acknowledged.
struct NftTransaction {
  Bytes bytes;
  uint32_t acknowledged = 0;
  bool optional = false;  ///< a kernel without IPv6 refuses it, and all is well
  NftExtra extra = NftExtra::kNone;
  bool removes = false;  ///< the extra table, so that a refusal does not matter
};

/// What makes `after` of nothing, or of whatever is there; removes the table if `after` is empty.
[[nodiscard]] std::vector<NftTransaction> write_whole(const Ruleset& after);
/// What makes `after` of exactly `before`, touching what differs only; whole if bridges or guard
/// differ in kind. None: they are equal.
[[nodiscard]] std::vector<NftTransaction> write_change(const Ruleset& before, const Ruleset& after);

}  // namespace kith
