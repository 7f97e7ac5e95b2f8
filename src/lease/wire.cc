#include "lease/wire.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

/// Counters go up by one. One near the end of its range would leave nothing above it.
constexpr uint64_t kMostCounter = uint64_t{1} << 62;

class Writer {
 public:
  void byte(size_t value) { out_.push_back(static_cast<uint8_t>(value)); }
  void number(uint64_t value) {
    for (int shift = 56; shift >= 0; shift -= 8) byte(value >> shift & 0xFF);
  }
  /// In milliseconds, up to 49 days.
  void span(Duration time) {
    const int64_t ms = std::clamp<int64_t>(time / std::chrono::milliseconds(1), 0, UINT32_MAX);
    for (int shift = 24; shift >= 0; shift -= 8) byte(static_cast<size_t>(ms >> shift & 0xFF));
  }
  void renewal(const Renewal& one) {
    byte(static_cast<size_t>(one.say));
    for (const uint64_t value : {one.counter, one.boot, one.batch}) number(value);
    span(one.kind.length);
    byte(one.kind.freezes ? 1 : 0);
    numbers(one.slots);
  }
  void numbers(const std::vector<uint64_t>& values) {
    byte(values.size());
    for (const uint64_t value : values) number(value);
  }
  void node(const NodeId& id) { out_.insert(out_.end(), id.key.begin(), id.key.end()); }
  void nodes(const std::vector<NodeId>& ids) {
    byte(ids.size());
    for (const NodeId& id : ids) node(id);
  }
  void ballot(const Ballot& ballot) {
    number(ballot.counter);
    node(ballot.host);
    number(ballot.boot);
  }
  void list(const VoterList& list) {
    number(list.number);
    nodes(list.voters);
  }
  void said(const SuccessionState& state) {
    ballot(state.promised);
    ballot(state.accepted);
    nodes(state.next);
  }
  Bytes take() { return std::move(out_); }

 private:
  Bytes out_;
};

/// After the first thing that is missing or impossible all is empty, and `good` is false.
class Reader {
 public:
  explicit Reader(ByteView bytes) : rest_(bytes) {}
  [[nodiscard]] bool good() const { return good_; }

  size_t byte(size_t most) {
    if (!has(1)) return 0;
    const size_t value = rest_[0];
    rest_ = rest_.subspan(1);
    good_ = value <= most;
    return good_ ? value : 0;
  }
  uint64_t number() {
    if (!has(8)) return 0;
    uint64_t value = 0;
    for (size_t i = 0; i < 8; ++i) value = value << 8 | rest_[i];
    rest_ = rest_.subspan(8);
    return value;
  }
  uint64_t counter() {
    const uint64_t value = number();
    good_ = good_ && value <= kMostCounter;
    return value;
  }
  Duration span() {
    int64_t ms = 0;
    for (int i = 0; i < 4; ++i) ms = ms << 8 | static_cast<int64_t>(byte(0xFF));
    return std::chrono::milliseconds(ms);
  }
  Renewal renewal() {
    const auto say = static_cast<Renewal::Say>(byte(static_cast<size_t>(Renewal::Say::kUnknown)));
    Renewal out{say, counter(), number(), number(), {span(), byte(1) != 0}};
    out.slots = numbers(kMaxRenewed);
    return out;
  }
  std::vector<uint64_t> numbers(size_t most) {
    std::vector<uint64_t> out(byte(most));
    for (uint64_t& value : out) value = number();
    return out;
  }
  NodeId node() {
    NodeId id;
    if (!has(id.key.size())) return id;
    std::copy_n(rest_.begin(), id.key.size(), id.key.begin());
    rest_ = rest_.subspan(id.key.size());
    return id;
  }
  std::vector<NodeId> nodes() {
    std::vector<NodeId> out;
    const size_t count = byte(kMostVoters);
    for (size_t i = 0; i < count && good_; ++i) out.push_back(node());
    good_ = good_ && std::is_sorted(out.begin(), out.end()) &&
            std::adjacent_find(out.begin(), out.end()) == out.end();
    return out;
  }
  Ballot ballot() {
    Ballot out;
    out.counter = counter();
    out.host = node();
    out.boot = number();
    return out;
  }
  VoterList list() {
    VoterList out;
    out.number = counter();
    out.voters = nodes();
    good_ = good_ && out.voters.size() >= kFewestVoters;
    return out;
  }
  Result<SuccessionState> said(VoterList base) {
    SuccessionState out{std::move(base), ballot(), ballot(), nodes()};
    if (!good_) return fail(ErrorCode::kInvalid, "not what a voter keeps");
    return out;
  }

 private:
  bool has(size_t size) {
    good_ = good_ && rest_.size() >= size;
    return good_;
  }
  ByteView rest_;
  bool good_ = true;
};

constexpr size_t kHasSuccession = 1;
constexpr size_t kHasNewer = 2;
constexpr size_t kHasSpans = 4;
constexpr size_t kHasRenewal = 8;
constexpr size_t kHasAnnouncement = 16;

}  // namespace

Bytes encode(const LeaseMessage& message) {
  Writer out;
  out.number(message.group);
  out.number(message.list);
  out.byte(message.words.size());
  for (const LeaseWord& word : message.words) {
    out.byte(static_cast<size_t>(word.say));
    for (const uint64_t number : {word.slot, word.counter, word.boot, word.voter, word.highest})
      out.number(number);
  }
  const LeaseAnnouncement& announced =
      message.renewal ? message.renewal->announced : message.announced;
  out.byte((message.succession ? kHasSuccession : 0) | (message.newer ? kHasNewer : 0) | kHasSpans |
           (message.renewal ? kHasRenewal : 0) | (announced.empty() ? 0 : kHasAnnouncement));
  if (message.succession) {
    out.byte(static_cast<size_t>(message.succession->say));
    out.number(message.succession->counter);
    out.number(message.succession->boot);
    out.ballot(message.succession->accepted);
    out.nodes(message.succession->next);
  }
  if (message.newer) out.list(*message.newer);
  out.number(message.epoch);
  for (const LeaseWord& word : message.words) {
    out.span(word.span);
    out.byte(word.continues ? 1 : 0);
  }
  if (message.renewal) out.renewal(*message.renewal);
  if (!announced.empty()) out.numbers(announced);
  return out.take();
}

Result<LeaseMessage> decode_lease_message(ByteView bytes) {
  Reader in(bytes);
  LeaseMessage out;
  out.group = in.number();
  out.list = in.number();
  const size_t count = in.byte(kMaxLeaseWords);
  for (size_t i = 0; i < count && in.good(); ++i) {
    LeaseWord word;
    word.say = static_cast<LeaseSay>(in.byte(static_cast<size_t>(LeaseSay::kTaken)));
    word.slot = in.number();
    word.counter = in.counter();
    word.boot = in.number();
    word.voter = in.number();
    word.highest = in.counter();
    out.words.push_back(word);
  }
  const size_t parts = in.byte(0xFF);
  if ((parts & kHasSuccession) != 0) {
    SuccessionWord& word = out.succession.emplace();
    word.say = static_cast<SuccessionSay>(in.byte(static_cast<size_t>(SuccessionSay::kAccepted)));
    word.counter = in.counter();
    word.boot = in.number();
    word.accepted = in.ballot();
    word.next = in.nodes();
  }
  if ((parts & kHasNewer) != 0) out.newer = in.list();
  if ((parts & kHasSpans) != 0) {
    out.epoch = in.number();
    for (LeaseWord& word : out.words) {
      word.span = in.span();
      word.continues = in.byte(1) != 0;
    }
  }
  if ((parts & kHasRenewal) != 0) out.renewal = in.renewal();
  if ((parts & kHasAnnouncement) != 0)
    (out.renewal ? out.renewal->announced : out.announced) = in.numbers(kMaxAnnounced);
  if (!in.good()) return fail(ErrorCode::kInvalid, "not a message about leases");
  return out;
}

Bytes encode(const SuccessionState& state) {
  Writer out;
  out.list(state.base);
  out.said(state);
  return out.take();
}

Result<SuccessionState> decode_succession_state(ByteView bytes) {
  Reader in(bytes);
  return in.said(in.list());
}

Bytes encode_founding_state(const SuccessionState& state) {
  Writer out;
  out.said(state);
  return out.take();
}

Result<SuccessionState> decode_founding_state(ByteView bytes) {
  return Reader(bytes).said({});
}

}  // namespace kith
