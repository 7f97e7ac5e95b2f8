#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "base/ids.h"
#include "base/instant.h"
#include "base/node_map.h"
#include "state/claim_doc.h"

namespace kith {

using Claims = NodeMap<ClaimDoc>;

/// Of two claims to one index: the higher ordinal, then what is settled, then the earlier, then the
/// lower node id.
[[nodiscard]] bool goes_before(const ClaimDoc& a, const ClaimDoc& b);
/// Who has which index, of the nodes that `counts`.
[[nodiscard]] std::map<uint32_t, NodeId> index_owners(
    const Claims& claims, const std::function<bool(const NodeId&)>& counts);

/// Gets one node its index and keeps it. Sans-IO: the caller hands in what it knows each time that
/// may have changed, and writes the claim it is given.
class IndexClaim {
 public:
  /// How long a claim stands unchallenged, and no other comes to be known, before anything is built
  /// on it: longer than news takes through the whole cluster. Where many join at once news takes
  /// longer, and goes on coming; it is not waited for beyond kSettleAtMost.
  static constexpr Duration kSettle = std::chrono::milliseconds(1500);
  static constexpr Duration kSettleAtMost = std::chrono::seconds(10);

  explicit IndexClaim(const NodeId& self) : self_(self) {}

  struct Sight {
    const Claims& claims;
    std::function<bool(const NodeId&)> rostered;
    size_t roster = 0;        ///< how many nodes are in it
    bool most_seen = false;   ///< more than half the roster is here
    uint32_t last_index = 0;  ///< of the configuration: indexes from 1 up to it
  };
  /// The claim to write, if any; ask again only once it is in the claims, or was refused.
  [[nodiscard]] std::optional<ClaimDoc> look(const Sight& sight, Now now);
  [[nodiscard]] Instant next_deadline() const { return due_; }

  /// What may be built on; none while a claim is fresh, or lost.
  [[nodiscard]] std::optional<uint32_t> index() const { return index_; }
  /// The last look found none free.
  [[nodiscard]] bool none_free() const { return none_free_; }

 private:
  [[nodiscard]] std::optional<ClaimDoc> pick(const Sight& sight, Now now);

  NodeId self_;
  std::optional<uint32_t> index_;
  uint32_t held_ = 0;  ///< claimed, and nobody goes before; 0: none
  Instant held_since_;
  uint64_t known_ = 0;  ///< of the claims at the last look while held and not built on
  Instant known_since_;
  Instant due_ = kNever;
  uint64_t picks_ = 0;
  bool none_free_ = false;
};

}  // namespace kith
