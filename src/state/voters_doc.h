#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace kith {

/// `voters/<group>`: who grants the leases of majority services, as its writer knew them. Of two
/// lists of a group the one with the higher number is right, whichever document came last.
struct VotersDoc {
  uint64_t group = 0;
  uint64_t number = 0;
  std::vector<NodeId> voters;  ///< in order
  bool operator==(const VotersDoc&) const = default;
};

/// Of a node, put there by itself: `yes` while it is a voter.
constexpr std::string_view kVotesLabel = "io.kith.votes";
constexpr std::string_view kVotersPrefix = "voters/";
[[nodiscard]] std::string group_text(uint64_t group);
/// 0: it is none.
[[nodiscard]] uint64_t group_from(std::string_view text);
[[nodiscard]] std::string voters_key(uint64_t group);
/// 0: it is the key of none.
[[nodiscard]] uint64_t group_of_voters_key(std::string_view key);
[[nodiscard]] std::string to_json(const VotersDoc& doc);
/// Nothing if it is none, or one of a version that says more than this one understands.
[[nodiscard]] std::optional<VotersDoc> voters_from(std::string_view key, std::string_view json);

}  // namespace kith
