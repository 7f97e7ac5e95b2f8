#pragma once

#include "copier/send/outgoing_capture.h"
#include "copier/send/rest.h"

namespace kith::copier {

/// One round: whether it takes a capture, and when the next one is due. Call one function, once.
class SendRound {
 public:
  enum class Cause : uint8_t {
    kConnection,  ///< it is the first of its connection
    kTimer,       ///< or a new order, or the lookout
    kWrite,
    kReplies,  ///< they wait for it
  };

  SendRound(SendState& state, SendConnection& connection, Cause cause);

  /// For a standby.
  [[nodiscard]] Result<Rest::Plan> update();
  /// For the target of a move. `took`: by the pass before; then by this one.
  [[nodiscard]] Result<Rest::Plan> pass(Duration& took);
  /// Sends the rest, and closes the copies. False: the order has changed meanwhile.
  [[nodiscard]] Result<bool> hand_over();

 private:
  [[nodiscard]] Result<std::optional<Rest::Plan>> send_brief();
  [[nodiscard]] Result<Rest::Plan> send_whole();
  void cover_commits() const;
  [[nodiscard]] Result<bool> send_quiet();
  void note_stillness(Sources sources, WallTime looked);
  [[nodiscard]] Result<bool> removal_goes_on();
  [[nodiscard]] Result<Changes::Moved> find_removals();
  void note_stop();
  [[nodiscard]] Rest::Plan rest_after(Duration work);

  SendState& state_;
  const Assignment& job_;
  SentItems& items_;
  SendConnection& connection_;
  const Cause cause_;
  const bool first_ = cause_ == Cause::kConnection;
  const Instant begun_ = read_now().mono;
  const std::optional<OutputHolds::Ticket> ticket_ = job_.host.output.ticket(job_.items, job_.to);
  OutgoingCapture capture_;
  std::optional<Stillness> still_;
};

}  // namespace kith::copier
