#pragma once

#include <optional>
#include <string>
#include <variant>

#include "projects/operations/plans.h"

namespace kith::op {

/// Takes one operation through its plan. It stores each change of the record before it acts, so an
/// agent that starts again finds the step that the last one may have begun.
///
/// Call `advance` no later than `next_deadline`, and answer each order before the next call.
class Runner {
 public:
  static constexpr Duration kTick = std::chrono::milliseconds(100);
  static constexpr Duration kStoreAgain = std::chrono::seconds(2);
  /// Within this, a host hears of an operation that another has accepted at the same moment.
  static constexpr Duration kSettle = std::chrono::milliseconds(500);

  /// Answered by `stored`.
  struct Store {
    Operation record;
  };
  /// An Action is answered by `answered`.
  using Order = std::variant<std::monostate, Store, Action>;

  /// `stored` is on disk. `resumed`: an earlier agent began it.
  Runner(Operation stored, bool resumed, Instant now);

  [[nodiscard]] Order advance(const ClusterView& view);
  void stored(bool written, Instant now);
  void answered(Result<std::string> answer, Instant now);
  void signal(OperationSignal signal, Instant now);
  [[nodiscard]] Instant next_deadline() const { return busy_ ? kNever : due_; }

  /// As it is on disk.
  [[nodiscard]] const Operation& record() const { return stored_; }
  /// What its step waits for, or how far it has come; may be empty.
  [[nodiscard]] const std::string& progress() const { return progress_; }

 private:
  [[nodiscard]] Next decide(const Plan& plan, const Project& project, const ClusterView& view);
  [[nodiscard]] std::optional<Next> interruption(const PlannedStep& step, const ClusterView& view);
  void follow(Next next, const Plan& plan, Now now);
  void enter(const PlannedStep& step, Instant now);
  void update_restore_record(const Project& project, const ClusterView& view);

  Operation stored_;
  Operation wanted_;  ///< `stored_`, or what is to be stored next
  bool resumed_;
  std::optional<bool> stale_;  ///< see Turn; known from the first decision on
  bool restart_noted_ = false;
  bool busy_ = false;  ///< an order is unanswered
  Instant began_;
  Instant due_;
  Memory memory_;
  std::optional<Instant> last_served_;
  std::optional<Action> action_;  ///< waits for `wanted_` to be stored
  std::optional<Result<std::string>> answer_;
  std::optional<OperationSignal> signal_;
  std::string progress_;
};

}  // namespace kith::op
