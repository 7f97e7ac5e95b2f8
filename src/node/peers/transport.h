#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "gossip/disseminator.h"
#include "gossip/replay_window.h"
#include "gossip/seal.h"
#include "node/context.h"
#include "node/peers/streams.h"

namespace kith {

/// Gossip carries some 40 records a second. More than this at once go by exchanges instead: who
/// has them holds kHurried of these in a row, and so does each that gets as many by one.
constexpr size_t kCrowd = 24;

/// Datagrams and rumors: authenticates what arrives, drives the failure detector, and gossips.
class Transport {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void member_event(const MemberEvent& event, Now now) = 0;
    /// A rumor that is not about a member.
    virtual void rumor(const Rumor& rumor, const NodeId& from, Now now) = 0;
    /// Digest of the sender's stores; zero if it gave none.
    virtual void root_heard(const NodeId& from, uint64_t root, Now now) = 0;
    /// More than kCrowd records are on their way.
    virtual void crowded() = 0;
    virtual void lease_datagram(const NodeId& from, ByteView message, Now now) = 0;
    /// An authentic datagram of the member's present start, from outside the tunnels. `message` is
    /// empty unless it was a kSiteDatagram.
    virtual void arrived(const NodeId& from, const Endpoint& source, ByteView message, Now now) = 0;
  };

  /// Restores the members in `ctx.setup.loaded`.
  Transport(Context& ctx, Swim& swim, Streams& streams, Listener& listener, Now now);

  void datagram(const Endpoint& from, ByteView bytes, Now now);
  /// A ping or an ack on a stream.
  void stream_message(uint64_t stream, const Message& message, Now now);
  void hear(const Message& message, const NodeId& from, uint64_t key_id, bool roster, Now now);
  void carry_out(SwimEffects& effects, Now now);

  void send(const NodeId& to, const Endpoint& address, Message message, Now now);
  void send_lease(const NodeId& to, ByteView message);
  /// A kSiteDatagram, to exactly this address.
  void send_site(const NodeId& to, const Endpoint& address, ByteView message);
  void tell_record(const std::string& key, uint64_t version, const Bytes& envelope, Now now);
  void gossip(Now now);
  [[nodiscard]] Instant next_deadline() const { return disseminator_.next_deadline(); }

  /// A stream that was dialled for a ping stands.
  void send_ping(uint64_t stream);
  /// The ping that a stream was dialled for, which is forgotten.
  std::optional<StreamPing> take_ping(uint64_t stream);

  void keys_changed();
  /// The node may not know this start of the agent any more.
  void greet_again(const NodeId& node) { heard_me_.erase(node); }
  /// Drops the node's replay window and the queued rumors about it.
  void invalidate(const NodeId& node);
  void forget(const NodeId& node);
  void forget_told_records() { disseminator_.forget_told_records(); }

  [[nodiscard]] bool queued(const RecordRumor& rumor) const {
    return disseminator_.queue().holds(rumor);
  }
  [[nodiscard]] bool authentic(const Observed& record);
  [[nodiscard]] bool holds_alive(const MemberRumor& rumor) const;
  /// Signs this node's own.
  [[nodiscard]] std::vector<Rumor> as_rumors(std::vector<MemberRumor> rumors) const;
  [[nodiscard]] uint64_t root() const;
  void report(StatusReport& report) const;

 private:
  void sign(MemberRumor& rumor) const;
  bool admit(const Opened& opened, const Message& message);
  void post(const NodeId& to, const Endpoint& address, ByteView plain, bool exactly);
  void other_datagram(const Opened& opened, const Endpoint& from, Now now);
  void arrived(const NodeId& id, const Opened& opened, const Endpoint& from, ByteView message,
               Now now);
  [[nodiscard]] bool still_uses(uint64_t sender, uint64_t key_id) const;
  [[nodiscard]] bool shut_out(const NodeId& node) const;
  [[nodiscard]] bool concerns_banned(const Body& body) const;

  Context& ctx_;
  Swim& swim_;
  Streams& streams_;
  Listener& listener_;
  uint64_t cluster_id_;
  DatagramSealer sealer_;
  ReplayGuard guard_;
  std::shared_ptr<VerifyCache> verified_;
  Disseminator disseminator_;
  std::unordered_map<uint64_t, NodeId> short_ids_;
  NodeMap<bool> heard_me_;                ///< answered a ping of this boot: they know it
  uint64_t outdated_ = 0;                 ///< datagrams under a key that their sender has left
  std::map<uint64_t, StreamPing> pings_;  ///< by stream
  struct OwnAlive {
    Bytes bytes;
    Signature signature{};
  };
  mutable OwnAlive own_alive_;  ///< as signed last: it is told to many
};

}  // namespace kith
