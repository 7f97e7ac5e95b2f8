#pragma once

#include <memory>
#include <optional>
#include <string>

#include "node/context.h"
#include "node/schedules/run_turns.h"
#include "schedules/runs.h"
#include "schedules/service_schedule.h"

namespace kith {

/// This host's part in the runs of one service: src/schedules/README.md. Each step is on disk
/// before it is taken, so that the next agent repeats none.
class ServiceRunner {
 public:
  explicit ServiceRunner(Context& ctx) : ctx_(ctx) {}

  /// Before any other call, and after each change. The service keeps its id.
  void load(std::shared_ptr<const ServiceDoc> service, std::span<const ActionRecord> records);
  /// Only once this host has synced and listed its tasks. Returns when to call it again.
  [[nodiscard]] Instant step();
  void handle(const ExecNews& news);

  [[nodiscard]] const ServiceDoc& service() const { return *service_; }
  /// It has neither a schedule nor a run.
  [[nodiscard]] bool obsolete() const {
    return service_->spec.schedule.cron.empty() && !own_.active;
  }
  /// SlotFacts::run
  [[nodiscard]] std::string task_id() const;
  /// That task may be started, and not only kept.
  [[nodiscard]] bool starts_task() const { return attempt_ && attempt_->stage == Stage::kBegun; }
  /// Why this host cannot work out the due times; empty: it can.
  [[nodiscard]] const std::string& fault() const { return fault_; }

 private:
  enum class Stage : uint8_t {
    kAdopted,     ///< an earlier agent claimed it
    kAnnouncing,  ///< a rival's claim may be on its way
    kBegun,       ///< the task may start, or the command is being created
    kCreated,     ///< the command, which starts once its id is on disk
    kFollowed,    ///< the engine will tell of its end
  };
  /// What only this agent knows of `own_.active`.
  struct Attempt {
    Stage stage;
    Instant deadline;  ///< then of each further attempt to stop it
    Instant begins = kNever;
    unsigned stops = 0;
    unsigned false_starts = 0;
    bool limited = false;  ///< the watchdog has been given `deadline`
  };
  /// Shared with the write under way.
  struct Saving {
    bool wanted = false;
    bool under_way = false;
    Instant not_before = Instant::min();
  };

  void read_schedule();
  void consider_claim();
  void tend_claim();
  void tend_task(const TaskRecord& task);
  void tend_command();
  void limit_run();
  [[nodiscard]] const TaskRecord* own_task() const;
  [[nodiscard]] bool stop_due();
  void set_outcome(RunOutcome outcome);
  void finish(RunOutcome outcome, int32_t exit_code = 0, std::string output = {});
  void release();
  void save();
  [[nodiscard]] bool saved() const { return !saving_->wanted && !saving_->under_way; }
  /// If not, the next step comes then.
  [[nodiscard]] bool reached(Instant time);

  Context& ctx_;
  std::shared_ptr<const ServiceDoc> service_;
  std::optional<ServiceSchedule> schedule_;
  std::string fault_;
  ServiceRuns runs_;  ///< as stored
  HostRuns own_;      ///< as it is to be stored
  RunDeadlines deadlines_;
  std::optional<Attempt> attempt_;
  std::shared_ptr<Saving> saving_ = std::make_shared<Saving>();
  Instant waits_since_ = kNever;  ///< a run is due, and this host could begin it
  Instant wake_ = kNever;
};

}  // namespace kith
