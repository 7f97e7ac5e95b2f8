#pragma once

#include <optional>
#include <vector>

#include "copier/send/send_state.h"
#include "copier/tree/arrivals.h"

namespace kith::copier {

/// Up to this interval, an unchanged set sends kQuiet in place of most rounds.
constexpr Duration kLongestQuietInterval = std::chrono::seconds(2);

/// One stream to a standby: the primary's side of the protocol, and what the standby has been told
/// on it. After any failure, the sender makes a new one.
class SendConnection {
 public:
  explicit SendConnection(SendState& state);

  /// Connects, takes the items' trackers, and makes their manifests what the standby has. If it
  /// gives items, it has stopped short of that, because they need a connection of their own.
  [[nodiscard]] Result<Items> open();

  /// Waits until the definitions among the items may be sent.
  [[nodiscard]] Status await_clearance();
  /// The same without waiting.
  [[nodiscard]] bool has_clearance();
  /// Since the last call.
  [[nodiscard]] Duration take_clearance_wait() { return std::exchange(clearance_wait_, {}); }
  /// Whether they still have those clearances.
  [[nodiscard]] bool still_cleared() const;

  [[nodiscard]] Status mark(Message message);
  [[nodiscard]] Status put(const Op& op);
  [[nodiscard]] Status flush() { return wire_.flush(); }
  /// Commits the capture, or tells the standby that it has it already. `last`: of a handover.
  [[nodiscard]] Status end_capture(bool last);
  /// The same for one without a mark, which does not shorten the standby's lag.
  [[nodiscard]] Status end_brief_capture();
  [[nodiscard]] Status verify();

  /// Whether a look that finds nothing may be followed by `send_quiet`. After a stall, or if the
  /// standby may be gone, only an answer shows that it still follows this host.
  [[nodiscard]] bool may_be_quiet(Instant now) const;
  [[nodiscard]] Status send_quiet(Instant looked);
  /// The next capture takes a whole round.
  void end_quiet() { quiet_under_.reset(); }
  /// A mark without a capture. False: the answer has news, which takes a whole round.
  [[nodiscard]] Result<bool> renew_mark();
  [[nodiscard]] Status check_silent() { return wire_.check_silent(); }
  /// Whether the standby takes the lookout's word for this connection.
  [[nodiscard]] bool has_stream() const { return stream_ != 0; }
  [[nodiscard]] Lookout::Post post(const Stillness& still);

  /// Of an item's tree, when the connection began; 0 if the standby had it.
  [[nodiscard]] int64_t first_size(size_t index) const { return sizes_[index]; }
  /// Since the last commit.
  [[nodiscard]] bool has_ops() const { return uncommitted_.ops; }
  [[nodiscard]] int64_t round_bytes() const { return uncommitted_.bytes; }
  /// The standby has got a capture through it.
  [[nodiscard]] bool worked() const { return worked_; }
  /// A manifest in memory can return to its disk, which takes a new connection.
  [[nodiscard]] bool reopens() const { return reopens_; }
  [[nodiscard]] bool refused_for_room() const { return wire_.refused_for_room; }

  Setback setback;

 private:
  [[nodiscard]] Result<Message> offer();
  [[nodiscard]] Status learn(const Message& greeting, Sources sources);
  [[nodiscard]] Status learn_arrivals();
  [[nodiscard]] Status keep(Op op);
  [[nodiscard]] Status commit(bool last, bool behind);
  [[nodiscard]] Status ask_for_flaw(const Message& question);

  SendState& state_;
  const Assignment& job_;
  SentItems& items_;
  Wire wire_;
  uint32_t stream_ = 0;  ///< as in Message
  Items apart_;          ///< as in Message
  std::vector<int64_t> sizes_;
  std::vector<uint64_t> clearances_;  ///< before the instant of the last capture
  Duration clearance_wait_{};
  struct Uncommitted {
    bool ops = false;
    int64_t bytes = 0;
  } uncommitted_;
  std::optional<ArrivedBlocks> arrived_;  ///< until its first commit
  std::vector<Copy> acknowledged_;        ///< SentItems::capture at the last commit
  Instant answered_at_;                   ///< the last mark
  std::optional<SendOrder> quiet_under_;  ///< the last round, if that found no change
  Instant parents_at_ = Instant::min();   ///< when a mark is next to have Message::parents
  bool was_private_ = true;               ///< an item's parent folders, at the last such time
  bool worked_ = false;
  bool reopens_ = false;
};

}  // namespace kith::copier
