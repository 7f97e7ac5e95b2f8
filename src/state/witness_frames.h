#pragma once

// What a witness and a member say on their stream: docs/design/witness.md.

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "gossip/key_ring.h"
#include "state/voters_doc.h"

namespace kith::witness {

constexpr size_t kMaxText = 200;
constexpr size_t kMaxElements = 1'024;  ///< of any list
/// Of the letters of one frame. One letter may be larger, and then travels alone.
constexpr size_t kBatchBytes = size_t{32} * 1024;
constexpr size_t kMaxBatchLetters = 128;

/// One document, which only members can read and write.
struct Letter {
  uint64_t slot = 0;
  Bytes sealed = {};  ///< empty: the slot was erased
  bool operator==(const Letter&) const = default;
};

/// How far a member has read the mailbox.
struct Cursor {
  uint64_t boot = 0;  ///< of the witness. Sequence numbers begin anew with each.
  uint64_t sequence = 0;
  bool operator==(const Cursor&) const = default;
};

/// The witness's first frame.
struct Hello {
  std::string name;
  std::string version;
  Endpoint address;  ///< `host` is empty unless it was configured
  bool operator==(const Hello&) const = default;
};

/// The issuer's answer on a stream under a token.
struct Enrolment {
  ClusterKey link_key = {};
  std::string refusal = {};  ///< with the fix; empty: there is a key
  bool operator==(const Enrolment&) const = default;
};

/// What a witness has to know of the cluster. It rarely changes.
struct Outline {
  struct Member {
    NodeId node;
    Endpoint address;
    bool operator==(const Member&) const = default;
  };
  std::string name = {};  ///< of the witness
  std::vector<Member> members = {};
  std::vector<VotersDoc> voters = {};
  std::vector<NodeId> gone = {};  ///< removed or banned
  bool operator==(const Outline&) const = default;
};

/// A member has one open at a time.
struct Poll {
  Cursor read;
  std::vector<uint64_t> reaches = {};  ///< the short IDs of the other members
  uint32_t primaries = 0;              ///< the copy sets whose primary it is
  /// Each is stored only if its slot has not changed since `read`.
  std::vector<Letter> deposits = {};
  bool lets_go = false;  ///< it has deposited what follows from the witness's stop
  bool operator==(const Poll&) const = default;
};

struct Answer {
  Cursor read;  ///< with `letters`
  bool more = false;
  bool other_side = false;  ///< it counts for members that do not reach this one
  bool silent = false;      ///< as NodeInfo::silent_voter
  bool writing = false;     ///< it takes no deposits now
  std::string store_fault = {};
  std::vector<Letter> letters = {};
  std::vector<uint64_t> hears = {};  ///< the short IDs of the members that poll it
  bool stops = false;                ///< as NodeInfo::agent_stops
  bool operator==(const Answer&) const = default;
};

/// The mailbox has changed.
struct Nudge {
  bool operator==(const Nudge&) const = default;
};

/// As lease/wire.h encodes it.
struct LeaseFrame {
  Bytes message;
  bool operator==(const LeaseFrame&) const = default;
};

/// The index is on the wire.
using Frame = std::variant<Hello, Enrolment, Outline, Poll, Answer, Nudge, LeaseFrame>;

[[nodiscard]] Bytes encode(Frame frame);
/// Nothing if it is malformed, beyond a limit, or of a later version.
[[nodiscard]] std::optional<Frame> decode_frame(ByteView bytes);

}  // namespace kith::witness
