#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "node/context.h"
#include "node/peers/anti_entropy.h"
#include "node/peers/cluster_history.h"
#include "node/peers/identity_check.h"
#include "node/peers/inventories.h"
#include "node/peers/invitations.h"
#include "node/peers/key_manager.h"
#include "node/peers/lan_discovery.h"
#include "node/peers/mesh.h"
#include "node/peers/sites.h"
#include "node/peers/streams.h"
#include "node/peers/transport.h"
#include "node/peers/tunnels.h"
#include "node/peers/witness_links.h"
#include "schedules/peer_clocks.h"

namespace kith {

/// All that a node says to other nodes and hears from them. It routes streams' frames and changes
/// of membership to the components in this folder.
class Peers final : public PeerPort, private LinkHandler, private Transport::Listener {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    /// An anti-entropy exchange is complete.
    virtual void exchange_completed() = 0;
    /// The others remember a later start of this node than its disk did.
    virtual void epoch_raised(Epoch epoch, Now now) = 0;
    virtual void tenure_changed(Tenure tenure, Now now) = 0;
    virtual void lease_datagram(const NodeId& from, ByteView message, Now now) = 0;
  };

  /// `swim` and `keys` are the context's, which only this changes.
  Peers(Context& ctx, Swim& swim, Keys& keys, Peers::Listener& listener, Now now);

  [[nodiscard]] Links& links_of(uint64_t stream) {
    return witnesses_.links().alive(stream) ? witnesses_.links() : streams_.links();
  }
  [[nodiscard]] WitnessLinks& witnesses() { return witnesses_; }
  [[nodiscard]] Transport& transport() { return transport_; }
  [[nodiscard]] AntiEntropy& anti_entropy() { return anti_entropy_; }
  [[nodiscard]] KeyManager& key_manager() { return key_manager_; }
  [[nodiscard]] Invitations& invitations() { return invitations_; }
  [[nodiscard]] Tunnels& tunnels() { return tunnels_; }
  [[nodiscard]] const Sites& sites() const { return sites_; }
  [[nodiscard]] LanDiscovery& discovery() { return discovery_; }
  [[nodiscard]] Mesh& mesh() { return mesh_; }
  [[nodiscard]] const Inventories& inventories() const { return inventories_; }

  void stream_from(uint64_t stream, std::string address);
  void announce(Now now);
  void say_goodbye(Now now);
  /// Fires the deadlines of the failure detector and of the streams.
  void run_timers(Now now);
  void housekeep();
  void supersede(Now now);
  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] std::vector<std::string> seed_faults() const { return anti_entropy_.seed_faults(); }
  [[nodiscard]] std::vector<KeyEntry> key_entries() const { return key_manager_.key_entries(); }
  void report(StatusReport& report) const;
  /// Why this node may not be a member, and the fix; empty unless it has learned of its removal.
  [[nodiscard]] std::string removal() const;
  [[nodiscard]] std::string copy_notice() const { return identity_.notice(); }
  [[nodiscard]] std::string original_name() const { return identity_.original_name(); }

  void spread(const std::string& key, uint64_t version, const Bytes& envelope, Now now) override {
    transport_.tell_record(key, version, envelope, now);
  }
  void send(const NodeId& to, const Endpoint& address, Message message, Now now) override {
    transport_.send(to, address, std::move(message), now);
  }
  void send_lease(const NodeId& to, ByteView message) override {
    ctx_.catalog.witness(to) != nullptr ? witnesses_.send_lease(to, message)
                                        : transport_.send_lease(to, message);
  }
  void document_changed(const std::string& key) override { witnesses_.document_changed(key); }
  void node_removed(const NodeId& node) override;
  void info_changed(const NodeInfo& info, Now now) override;
  [[nodiscard]] Result<SharedRing> draft_ring(const KeyEdit& edit, Now now) const override {
    return key_manager_.draft_ring(edit, now);
  }
  void ring_committed(const SharedRing& ring, Now now) override {
    key_manager_.ring_committed(ring, now);
    history_.ring_changed();
  }
  [[nodiscard]] const Ways& ways() const override { return mesh_.ways(); }
  [[nodiscard]] std::chrono::milliseconds clock_skew() const override {
    return clocks_.skew(ctx_.now);
  }

 private:
  [[nodiscard]] bool admits(const NodeId& peer, uint64_t key_id) const override {
    return key_manager_.admits(peer, key_id);
  }
  void link_established(uint64_t stream, Now now) override;
  void link_frame(uint64_t stream, ByteView frame, Now now) override;
  void link_lost(uint64_t stream, const Error& why, bool established, Now now) override;

  void member_event(const MemberEvent& event, Now now) override;
  void rumor(const Rumor& rumor, const NodeId& from, Now now) override;
  void root_heard(const NodeId& from, uint64_t root, Now now) override {
    anti_entropy_.compare_root(from, root, now);
  }
  void crowded() override { anti_entropy_.hurry_syncs(); }
  void lease_datagram(const NodeId& from, ByteView message, Now now) override {
    listener_.lease_datagram(from, message, now);
  }
  void arrived(const NodeId& from, const Endpoint& source, ByteView message, Now now) override {
    sites_.arrived(from, source, message, now);
  }

  /// Of a stream whose peer has not been accepted.
  enum class Opening : uint8_t {
    kWaiting,  ///< only the greeting was sent
    kBegun,    ///< this node has no doubt, and has sent its first frames
    kRefused,
  };
  void send_greeting(uint64_t stream, Now now);
  void begin_talk(uint64_t stream, Now now);
  [[nodiscard]] bool screen_peer(uint64_t stream, ByteView frame, Now now);
  [[nodiscard]] bool screen_frame(uint64_t stream, ByteView frame, Now now);
  void learn_of_removal(const NodeId& from, Now now);
  void hear_removed(const NodeId& peer, uint64_t stream, ByteView frame, Now now);
  void greet_self(uint64_t stream, Now now);
  void hear_self(uint64_t stream, ByteView frame, Now now);
  [[nodiscard]] bool divert(uint64_t stream, uint64_t key_id, ByteView hello, Now now);
  void stream_ended(uint64_t stream);
  void remember_alive(const NodeId& node);
  void part_with(const NodeId& node, Now now);

  Context& ctx_;
  Swim& swim_;
  Peers::Listener& listener_;
  Streams streams_;
  Transport transport_;
  Inventories inventories_;
  AntiEntropy anti_entropy_;
  KeyManager key_manager_;
  Invitations invitations_;
  WitnessLinks witnesses_;
  Tunnels tunnels_;
  Sites sites_;
  Mesh mesh_;
  LanDiscovery discovery_;
  ClusterHistory history_{ctx_};
  IdentityCheck identity_;
  std::map<uint64_t, Opening> openings_;
  PeerClocks clocks_;
  std::map<NodeId, NodeId> name_clashes_;
  struct StillRunning {
    const char* why;
    Instant heard;
  };
  std::map<NodeId, StillRunning>
      still_running_;                  ///< removed nodes that will not stop by themselves
  std::vector<NodeId> newly_removed_;  ///< still to be parted with
  bool removed_;                       ///< this node was
};

}  // namespace kith
