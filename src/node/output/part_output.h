#pragma once

#include <optional>
#include <string>
#include <vector>

#include "state/output_commit.h"
#include "state/records.h"

namespace kith {

/// Whether the replies of one part wait, and whether the voters are told so:
/// docs/design/commits.md. Replies wait for as long as the voters may believe it.
class PartOutput {
 public:
  enum class Phase : uint8_t {
    kAsynchronous,
    kOrdered,      ///< the order is not in force yet
    kSynchronous,  ///< and announced, if it has a lease
    kWithdrawing,  ///< replies wait until the voters know that it is over
  };
  /// What the part would be synchronous with. Any change takes a new order.
  struct Terms {
    OutputOrder order = {};  ///< without its ID
    std::vector<uint64_t> senders = {};
    std::vector<uint32_t> processes = {};  ///< the first of each container of a service
    std::optional<SlotKey> lease = {};
    bool operator==(const Terms&) const = default;
  };
  struct Wish {
    AsyncCause obstacle = AsyncCause::kNone;
    std::string detail = {};
    Terms terms = {};
    Instant slow_at = Instant::min();  ///< as in CopyLink
    bool awaits_voter = false;         ///< until then it is not announced
    std::set<NodeId> passed_over = {};
    /// No container runs. Its order holds back their starts, so it has no commit to lose either.
    bool stopped = false;
  };

  /// `id`: for the order, if it gives one now.
  void follow(const Wish& wish, uint64_t id, Now now);
  void handle(const OutputEvent& event, Now now);
  /// Begins to end its order, if it has one.
  void withdraw(AsyncCause cause, std::string detail, Now now);
  /// The voters know, or nothing depends on them any more.
  void withdrawn();
  /// As OutputProgress::waited, of its present order.
  void note_waits(Duration waited, Instant now);

  [[nodiscard]] Phase phase() const { return phase_; }
  [[nodiscard]] bool has_order() const { return phase_ != Phase::kAsynchronous; }
  /// Of its present or last order.
  [[nodiscard]] const Terms& terms() const { return terms_; }
  [[nodiscard]] uint64_t id() const { return id_; }
  /// When `follow` has to be called, although nothing has changed.
  [[nodiscard]] Instant next_try() const { return next_try_; }
  /// Without the item.
  [[nodiscard]] const PublishedSync& status() const { return status_; }

 private:
  void show(AsyncCause cause, std::string detail, Now now);

  Phase phase_ = Phase::kAsynchronous;
  Terms terms_;
  uint64_t id_ = 0;
  PublishedSync status_;
  Instant not_before_ = Instant::min();
  Instant next_try_ = kNever;
  Instant deferred_since_ = kNever;  ///< only slow rounds have kept it from an order
  Duration pause_{};                 ///< after the last fallback
  Instant fell_at_ = Instant::min();
  /// After a fallback, the part is lacking until it has been synchronous for as long as its pause.
  Duration probation_{};
  Instant steady_at_ = Instant::min();
  Duration reported_wait_{};
  Duration waited_{};  ///< since `window_`
  Instant window_ = kNever;
};

}  // namespace kith
