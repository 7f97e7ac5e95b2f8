#pragma once

#include <optional>
#include <vector>

#include "lease/leases.h"

namespace kith {

/// What a founding came to.
struct Founded {
  uint64_t group = 0;
  std::vector<NodeId> voters;  ///< its first list
};

/// Chooses the first list of a group of voters, once and for all: a `Succession` in which every
/// host of the cluster has a say, since there are no voters yet.
///
/// Groups count down: the newest has the lowest number, so that one that was given up does not
/// count again when its voters come back.
class Founding {
 public:
  /// In the place of a group, before the first.
  static constexpr uint64_t kNoGroup = UINT64_MAX;
  /// What the founding of the group after `before` goes by, in messages and on disk, where a group
  /// has its number. No group has this one.
  [[nodiscard]] static uint64_t after(uint64_t before) { return before - 1; }

  /// `kept`: the last `Keep::state`; empty: none. One that does not decode was lost: then this host
  /// may ask the others, but has no say.
  Founding(uint64_t id, NodeId self, uint64_t boot, ByteView kept, Rng rng);

  [[nodiscard]] uint64_t id() const { return id_; }
  /// Asks `hosts`, which are all of the cluster, in reach or not, for `voters`; both in order. Ends
  /// within seconds, and takes the place of a proposal under way.
  void propose(std::vector<NodeId> hosts, std::vector<NodeId> voters, Instant now,
               LeaseEffects& out);
  void hear(const NodeId& from, const LeaseMessage& message, Instant now, LeaseEffects& out);
  void advance(Instant now, LeaseEffects& out);
  [[nodiscard]] Instant next_deadline() const { return succession_.next_deadline(); }
  [[nodiscard]] bool proposing() const { return succession_.proposing(); }
  /// Once a proposal of this host got through; maybe with the voters that another proposed.
  [[nodiscard]] const std::optional<Founded>& founded() const { return founded_; }

 private:
  [[nodiscard]] LeaseSend to(const NodeId& host, const SuccessionWord& word) const;
  void send(const std::vector<Succession::Outgoing>& words, LeaseEffects& out) const;

  uint64_t id_;
  Succession succession_;
  bool forgot_ = false;
  std::optional<Founded> founded_;
};

}  // namespace kith
