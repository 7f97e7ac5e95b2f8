#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "node/controller.h"
#include "node/edits/edit.h"
#include "projects/operations/runner.h"

namespace kith {

/// Runs the operations that this host has accepted, and resumes them after a restart.
class OperationController final : public Controller {
 public:
  /// Gives what the APIs would see now.
  using Viewer = std::function<ClusterView(Now)>;

  OperationController(Context& ctx, Viewer view);

  /// An unknown ID is ignored: the operation has ended.
  void signal(const std::string& id, OperationSignal signal, Now now);
  /// To an OperationCall.
  void answered(uint64_t call, Result<std::string> answer, Now now);

  /// Whether `advance` would let an operation decide, for which the plan has to be current.
  [[nodiscard]] bool acts(Instant now) const {
    return (!runners_.empty() || look_at_ != kNever) && next_deadline() <= now;
  }

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  void report(StatusReport& report) const override;

 private:
  /// An agent that has just started hears from the others within this.
  static constexpr Duration kToResume = std::chrono::seconds(5);
  static constexpr Duration kBetweenTakeovers = std::chrono::seconds(1);

  void read_records(Now now);
  void take_over_updates(const ClusterView& view);
  void store(const std::string& id, Operation record);
  void act(const std::string& id, op::Action action);
  /// `done` is called unless the operation's runner is gone by then.
  void submit(const std::string& id, Edit edit,
              const std::function<void(op::Runner&, Result<std::string>)>& done);

  Context& ctx_;
  Viewer view_;
  bool outdated_ = false;                      ///< a record has changed since `read_records`
  std::map<std::string, op::Runner> runners_;  ///< by ID
  std::set<std::string> resuming_;             ///< those that wait for kToResume
  std::map<uint64_t, std::string> calls_;      ///< unanswered, with their operations
  Instant look_at_ = kNever;  ///< for an update of another host, whose project may come here
  uint64_t next_call_ = 1;
  Instant paused_until_ = Instant::min();
};

}  // namespace kith
