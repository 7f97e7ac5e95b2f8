#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "node/store/catalog.h"
#include "state/features.h"

namespace kith {

/// The oldest release that this one shares a cluster with, and a feature that came with it.
constexpr const char* kOldestPeer = "0.6.0";
constexpr std::string_view kOldestPeerFeature = "writer-parts";
[[nodiscard]] bool older_than_floor(const Capabilities& of);
/// By the node's own record, so that all hosts agree. Placement gives it no new work.
[[nodiscard]] bool is_incompatible(const Catalog& catalog, const NodeId& node);

/// Keeps agents of different versions from harming each other. It decides which peers are refused,
/// which documents may be written, and which services must be left alone.
class Compatibility {
 public:
  static constexpr size_t kMaxPeers = 1'024;  ///< remembered as being of another version
  static constexpr size_t kMaxWarnings = 16;  ///< about unreadable records; the rest are counted
  static constexpr Duration kJoinMemory = std::chrono::minutes(2);

  /// `catalog` must outlive this.
  Compatibility(Capabilities own, const Catalog& catalog);

  [[nodiscard]] Greeting greeting(std::string name) const;
  /// Notes the latest that `peer` has said of its version.
  void learn(const NodeId& peer, Greeting said, Instant now);
  void forget(const NodeId& peer) { others_.erase(peer); }
  /// Forgets peers that are not on the roster and have stopped trying to join.
  void expire(Instant now);
  /// A refused peer stays a member, and exchanges probes, leases, keys and observed state, so that
  /// neither side starts what the other runs. It gets no API stream, and of the documents only
  /// those in peers/refused_peers.h. One that is not on the roster gets nothing.
  [[nodiscard]] bool refuses(const NodeId& peer) const { return !refusal(peer).empty(); }
  /// The cause and the fix; empty if the peer is not refused.
  [[nodiscard]] std::string refusal(const NodeId& peer) const;
  /// Each refusal, by the name of the peer.
  [[nodiscard]] std::map<std::string, std::string> refusals() const;

  /// A sync skipped a record. `key` names it if it is a document of a newer format, else is empty.
  void skipped(const std::string& key);
  /// A version of this document was stored, so one that was skipped is outdated or comes again.
  void stored(const std::string& key) {
    skipped_keys_.erase(key);
    damaged_keys_.erase(key);
  }
  /// A row on disk could not be decrypted. Unlike a newer document, it may be written again.
  void damaged(const std::string& key);
  [[nodiscard]] uint64_t skipped_count() const { return skipped_count_; }
  /// Peers hold documents that this node lacks. It must not raise its watermarks meanwhile, or it
  /// would suspect later that those documents were removed.
  [[nodiscard]] bool lacks_documents() const { return !skipped_keys_.empty(); }

  /// By name. Their containers are left as they are.
  [[nodiscard]] std::set<std::string> unreadable_services() const;

  /// kInvalid if writing `body` would overwrite an unreadable document, or be the first use of a
  /// feature that one of `members` lacks.
  [[nodiscard]] Status check_write(const std::string& key, std::string_view body,
                                   const std::set<NodeId>& members) const;
  /// kInvalid if an unreadable service refers to the secret, config or network under `key`.
  [[nodiscard]] Status check_removal(const std::string& key, const DocStore& docs) const;

  /// Empty unless the record under `key` is unreadable.
  [[nodiscard]] std::string unreadable_warning(const std::string& key) const;
  [[nodiscard]] std::vector<std::string> warnings() const;

 private:
  struct Other {
    Greeting said;
    Instant at;
  };
  [[nodiscard]] Features in_use_and_supported() const;
  [[nodiscard]] std::string name_of(const NodeId& peer) const;

  Capabilities own_;
  const Catalog* catalog_;
  std::map<NodeId, Other> others_;      ///< peers whose capabilities differ from own_
  std::set<std::string> skipped_keys_;  ///< at most kMaxDocuments
  std::set<std::string> damaged_keys_;  ///< of services
  uint64_t skipped_count_ = 0;
};

/// Datagrams reach peers whose version is not known yet. A document that requires a feature is
/// therefore only offered, and fetched over a stream after the greetings.
[[nodiscard]] bool streams_only(ByteView envelope);

}  // namespace kith
