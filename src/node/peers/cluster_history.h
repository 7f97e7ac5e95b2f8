#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "node/context.h"
#include "state/introduction.h"

namespace kith {

/// Whether two nodes that share the key `key_id` hold the state of one cluster. Both ends of a
/// stream get the same answer. `theirs` is empty for an agent before 0.5.0, which does not ask.
[[nodiscard]] bool one_cluster(const Introduction& mine, const std::optional<Introduction>& theirs,
                               uint64_t key_id);

/// Knows which cluster this node's state belongs to: the one that has had these keys.
///
/// A configured key proves nothing about the state beside it, since people edit that file. It
/// enters the history only while there is no state, from a peer of the same cluster, or by `kith
/// confirm`.
class ClusterHistory {
 public:
  static constexpr size_t kMaxRefused = 16;
  /// A refused peer that still tries calls more often than this.
  static constexpr Duration kRefusalMemory = std::chrono::minutes(1);

  explicit ClusterHistory(Context& ctx);

  /// Takes in the keys that rotations have added to the keyring.
  void ring_changed();
  [[nodiscard]] Introduction introduce(const NodeId& peer) const;
  /// If so, nothing but the greeting may be sent before the peer's greeting has been judged.
  [[nodiscard]] bool doubts(const NodeId& peer, uint64_t key_id) const;
  /// False if the peer is of another cluster, which is then reported. Otherwise this node takes on
  /// the peer's history.
  [[nodiscard]] bool accept(const NodeId& peer, const std::string& name,
                            const std::optional<Introduction>& theirs, uint64_t key_id, Now now);
  void report(StatusReport& report) const;

 private:
  struct Refused {
    const char* code;
    std::string name;
    std::string text;
    Instant at;
  };
  [[nodiscard]] bool stores_nothing() const;
  [[nodiscard]] bool knows(const NodeId& peer) const;
  [[nodiscard]] Refused refusal(const std::string& name, const std::optional<Introduction>& theirs,
                                uint64_t key_id) const;
  void store();

  Context& ctx_;
  std::set<uint64_t> keys_;
  bool presumed_ = false;
  Bytes stored_;
  NodeId first_peer_;  ///< accepted before its roster entry can have arrived
  std::map<NodeId, Refused> refused_;
};

}  // namespace kith
