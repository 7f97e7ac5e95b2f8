#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "node/peers/links.h"
#include "node/peers/witness_enrolment.h"
#include "node/peers/witness_mail.h"

namespace kith {

/// A member's streams to the witnesses: docs/design/witness.md. They have their own Links, so no
/// frame of a witness reaches the code that serves members.
class WitnessLinks final : private LinkHandler {
 public:
  using OnLease = std::function<void(const NodeId& from, ByteView message, Now)>;

  WitnessLinks(Context& ctx, Invitations& invitations, OnLease on_lease);

  [[nodiscard]] Links& links() { return links_; }
  /// Takes over an accepted stream, if that key is a witness's. `source`: as in Streams.
  [[nodiscard]] bool adopt(uint64_t stream, uint64_t key_id, std::string source, Now now);
  void announcement(ByteView datagram, Now now);
  void send_lease(const NodeId& to, ByteView message);
  void document_changed(const std::string& key);
  /// This agent has not run for that long.
  void stalled(Duration lag);
  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const { return std::min(due_, links_.next_deadline()); }
  void report(StatusReport& report) const;

 private:
  /// One stream, from its first byte on.
  struct Session {
    ClusterKey key;
    std::string source;
    Instant began;
    std::optional<witness::Hello> hello = {};
    bool answered = false;  ///< with an Enrolment
    Instant second = {};    ///< in which it has sent `frames`
    uint32_t frames = 0;
  };
  /// One enrolled witness.
  struct Contact {
    WitnessMail mail;
    uint64_t stream = 0;            ///< 0: none
    witness::Outline outline = {};  ///< as last sent on `stream`
    witness::Answer said = {};      ///< last, without its letters
    std::string version = {};
    Endpoint seen = {};      ///< its latest address, if that is not its document's
    Instant asked = kNever;  ///< the open poll
    Instant polled = Instant::min();
    Duration upload{};  ///< that a slow link needs for the open poll
    bool hurries = false;
    Instant answers_until = Instant::min();  ///< it counts as up without a stream
    Duration round_trip{};
    bool has_answered = false;  ///< on `stream`
    Instant stops_since = kNever;

    /// A new stream may then take its place. The first answer has longer, since a slow link would
    /// delay that of the next stream too.
    [[nodiscard]] bool is_overdue(Instant now) const {
      return has_answered && asked != kNever && now >= answers_until;
    }
  };
  struct Dialling {
    Instant at = Instant::min();
    unsigned tries = 0;
  };

  [[nodiscard]] bool admits(const NodeId& peer, uint64_t key_id) const override;
  void link_established(uint64_t stream, Now now) override;
  void link_frame(uint64_t stream, ByteView frame, Now now) override;
  void link_lost(uint64_t stream, const Error& why, bool established, Now now) override;

  [[nodiscard]] const WitnessDoc* owner_of(uint64_t link_key) const;
  [[nodiscard]] Contact& contact_of(const WitnessDoc& doc);
  [[nodiscard]] Duration patience(const Contact& contact) const;
  [[nodiscard]] witness::Outline outline_for(const WitnessDoc& doc) const;
  void close(uint64_t stream);
  void greeted(uint64_t stream, witness::Hello hello, Now now);
  void take(Contact& contact, witness::Answer answer, Now now);
  void dial(const ClusterKey& key, const NodeId& node, std::span<const Endpoint> addresses,
            Now now);
  void enrol(Now now);
  void tend(const WitnessDoc& doc, Contact& contact, Now now);
  void poll(const WitnessDoc& doc, Contact& contact, Now now);
  void show(const WitnessDoc& doc, const Contact& contact, Now now);

  Context& ctx_;
  WitnessEnrolment enrolment_;
  OnLease on_lease_;
  KeyRing accepted_{ClusterKey{}};  ///< for the stream that `adopt` takes
  Links links_;
  std::map<uint64_t, Session> sessions_;  ///< by stream
  std::map<NodeId, Contact> contacts_;
  std::map<uint64_t, Dialling> dialling_;  ///< by key
  Instant due_ = Instant::min();
};

}  // namespace kith
