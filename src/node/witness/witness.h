#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lease/founding.h"
#include "node/node_io.h"
#include "node/witness/mailbox.h"
#include "node/witness/sides.h"

namespace kith::witness {

struct Setup {
  std::string cluster;
  Identity identity;
  ClusterKey token;  ///< of its invitation. It admits nothing once the witness is enrolled.
  std::string name;
  Endpoint address;  ///< as in Hello
  std::vector<Endpoint> seeds;
  uint64_t boot = 0;
  std::map<std::string, Bytes> meta;  ///< as on disk
  /// Where announcements say that it is; empty: it sends none now.
  std::function<std::string()> lan_address = [] { return std::string(); };
};

/// For people.
struct Standing {
  struct Member {
    Endpoint address;
    bool connected = false;
  };
  std::string name;  ///< in the cluster
  bool enrolled = false;
  bool votes = false;
  bool refused = false;  ///< by every host that it reaches
  std::vector<Member> members = {};
  std::vector<std::string> warnings = {};
};

/// A voter that is no member, without the outside world: docs/design/witness.md. The driver calls
/// it as it does Node, and gets only datagrams, streams and transactions from it.
class Witness final : private LinkHandler {
 public:
  Witness(Setup setup, Rng rng, Now now);

  void stream_accepted(uint64_t stream, Now now);
  void stream_connected(uint64_t stream, Now now);
  void stream_data(uint64_t stream, ByteView bytes, Now now);
  void stream_closed(uint64_t stream, const Error& why, Now now);
  void written(uint64_t persist, const Status& status, Now now);
  /// A primary may have to deposit that its standby misses writes from now on, so the effects ask
  /// for the stop only a moment later.
  void stop(Now now);
  /// Returns the effects of all calls since the last.
  [[nodiscard]] NodeEffects advance(Now now);
  [[nodiscard]] Instant next_deadline() const { return std::min(tick_at_, links_.next_deadline()); }

  [[nodiscard]] Standing standing(Now now) const;

 private:
  struct Session {
    NodeId member;
    Instant heard;
  };
  struct Write {
    Instant began;
    bool probes;
    std::function<void(Now)> then;
  };

  [[nodiscard]] bool admits(const NodeId& peer, uint64_t key_id) const override;
  void link_established(uint64_t stream, Now now) override;
  void link_frame(uint64_t stream, ByteView frame, Now now) override;
  void link_lost(uint64_t stream, const Error& why, bool established, Now now) override;

  void hear(uint64_t stream, Enrolment enrolment, Now now);
  void hear(uint64_t stream, Outline outline, Now now);
  void hear(uint64_t stream, Poll poll, Now now);
  void hear(uint64_t stream, LeaseFrame frame, Now now);
  void follow(Outline outline, Instant now);
  void note_isolation(Instant now);
  void send(uint64_t stream, Frame frame);
  void write(Mailbox::Rows rows, Instant now, std::function<void(Now)> then);
  void dial(Now now);
  [[nodiscard]] bool hears(const NodeId& member, Instant now) const;
  [[nodiscard]] std::string store_fault(Instant now) const;

  Setup setup_;
  Rng rng_;
  bool enrolled_ = false;
  KeyRing keys_;  ///< the token, and then the link key
  Links links_;
  NodeEffects out_;
  Mailbox mailbox_;
  Sides sides_;
  Outline outline_;  ///< of all members together
  Instant remembers_since_;
  std::map<uint64_t, Leases> leases_;  ///< by group
  std::optional<Founding> founding_;
  std::map<uint64_t, Session> sessions_;  ///< by stream
  std::map<NodeId, Instant> heard_;       ///< of the members
  std::map<uint64_t, Write> writes_;
  uint64_t last_write_ = 0;
  std::string probe_fault_;
  std::string write_fault_;
  std::string mailbox_fault_;
  std::string refusal_;
  Instant tick_at_;
  Instant dial_at_;
  Duration dial_pause_{};
  Instant probe_at_;
  uint64_t announcements_ = 0;
  Instant stops_by_ = kNever;
  std::set<NodeId> let_go_;  ///< the members that have said Poll::lets_go
};

}  // namespace kith::witness
