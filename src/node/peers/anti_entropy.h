#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/root_watch.h"
#include "node/context.h"
#include "node/peers/inventories.h"
#include "node/peers/streams.h"
#include "node/peers/transport.h"
#include "store/sync.h"

namespace kith {

/// Brings this node's stores level with the others': dials the seeds, takes gossiped records,
/// fetches offered ones, and runs the periodic syncs.
class AntiEntropy final : private SyncSink {
 public:
  static constexpr unsigned kHurried = 4;
  static constexpr Duration kSeedPause = std::chrono::milliseconds(100);
  static constexpr Duration kSyncPause = std::chrono::seconds(5);

  /// `synced` is called after each complete exchange.
  AntiEntropy(Context& ctx, Streams& streams, Transport& transport, const Inventories& inventories,
              std::function<void()> synced, Now now);

  /// The next sync may be with this node.
  void request(const NodeId& node) { sync_wanted_.insert(node); }
  void sync_by(Instant when);
  void hurry_syncs();
  /// For a node that is not in sync: asks any peer, soon.
  void ask_anyone(Now now);
  void stalled(Now now) { sync_not_before_ = now.mono; }
  void forget_root(const NodeId& node) { roots_.forget(node); }
  void forget(const NodeId& node);

  void take_record(const RecordRumor& rumor, const NodeId& from, Now now);
  void take_offer(const OfferRumor& rumor, const NodeId& from);
  void compare_root(const NodeId& from, uint64_t root, Now now);

  void dial_seeds(Now now);
  void start_syncs(Now now);
  void fetch_offers(Now now);
  [[nodiscard]] Instant next_deadline() const;

  // Streams.
  void seed_answered(uint64_t stream, const NodeId& peer);
  /// The seed behind this stream is a second agent with this identity, not this one.
  void seed_is_twin(uint64_t stream);
  void seed_lost(uint64_t stream, const Error& why, bool established, bool another_key, Now now);
  /// A stream that was dialled for a sync or a fetch stands.
  void begin(uint64_t stream, LinkPurpose purpose);
  void take_roster(uint64_t stream, const Message& roster, Now now);
  void sync_frame(uint64_t stream, ByteView payload, Now now);
  /// The peer has closed a stream that it opened.
  void served(uint64_t stream);
  void stream_ended(uint64_t stream) { talks_.erase(stream); }

  /// No seed leads to another node.
  [[nodiscard]] bool nobody_to_ask() const;
  [[nodiscard]] std::vector<std::string> seed_faults() const;

 private:
  struct Seed {
    Endpoint to;
    NodeId node;  ///< who answered there last
    bool self = false;
    uint64_t stream = 0;
    Instant next = Instant::min();
    Duration pause = kSeedPause;
    std::string fault{};          ///< of the last try, if nothing has come of any since
    mutable NodeId seen{};        ///< who was present there last, without having been asked
    mutable uint64_t met_at = 0;  ///< the members' changes when it was found met last
  };
  /// A link's business beyond its secrecy.
  struct Talk {
    std::unique_ptr<DocStore> copies;  ///< what `session` has instead of the store, if `refused`
    std::unique_ptr<SyncSession> session;
    Instant begun{};          ///< of `session`, where the peer asked for it
    bool whole = false;       ///< the peer spoke of its roster: this is no mere fetch
    bool roster_due = false;  ///< ours follows, once the peer has said all of its own
    std::set<NodeId> alike;   ///< of whom the peer's roster has the alive that is here
    bool counted = false;     ///< its exchange is over and was taken note of
    bool refused = false;     ///< the peer was, when `session` began
    std::vector<std::string> keys;
  };

  [[nodiscard]] bool met(const Seed& seed) const;
  [[nodiscard]] bool is_member(const Seed& seed) const;
  [[nodiscard]] std::optional<NodeId> any_peer();
  [[nodiscard]] bool refuses(const NodeId& peer) const;
  [[nodiscard]] bool has_only_refused_peers() const;
  /// What the session on this stream compares and sends.
  [[nodiscard]] const DocStore& documents_for(uint64_t stream);
  void offer_roster(uint64_t stream);
  void send_roster(uint64_t stream);
  void pump(uint64_t stream);
  void exchange_over(uint64_t stream);

  void take_documents(std::vector<Document> documents, const SyncPeer* peer) override;
  void take_observed(std::vector<Observed> records) override;
  void compared(const SyncPeer& peer, const std::vector<std::string>& refused,
                bool complete) override;
  void skip_record(const std::string& key) override;

  Context& ctx_;
  Streams& streams_;
  Transport& transport_;
  const Inventories& inventories_;
  std::function<void()> on_synced_;
  std::vector<Seed> seeds_;
  std::map<uint64_t, Talk> talks_;
  RootWatch roots_;
  std::map<NodeId, std::set<std::string>> offers_;
  std::set<NodeId> sync_wanted_;
  uint64_t syncing_ = 0;  ///< the outgoing exchange, if any
  Instant next_sync_;
  Instant sync_not_before_ = Instant::min();
  Instant sync_begun_ = Instant::min();  ///< the last that went out
  unsigned hurried_ = 0;                 ///< exchanges still to follow each other closely
};

}  // namespace kith
