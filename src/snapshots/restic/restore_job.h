#pragma once

// What the steps of restores that take long have in common.

#include <memory>
#include <optional>
#include <string>

#include "cluster/host_calls.h"
#include "snapshots/restic/restic.h"
#include "snapshots/restore_plan.h"
#include "snapshots/restore_report.h"

namespace kith {

/// Where restic's container has the folder that it fills.
constexpr const char* kRestoreTarget = "/kith/restored";

/// One snapshot, as a host has opened it.
struct OpenSnapshot {
  Loop& loop;
  Cluster& cluster;
  Repository repository;
  RestoreRecord record;
  std::shared_ptr<const RestoreSource> source;

  /// `ID:/kith/PROJECT/FOLDER`, as a word of the shell.
  [[nodiscard]] std::string folder_word(size_t part, const std::string& folder = {}) const;
};

/// Destroying it cancels it.
class RestoreWork {
 public:
  explicit RestoreWork(OpenSnapshot snapshot) : snapshot_(std::move(snapshot)) {}
  RestoreWork(const RestoreWork&) = delete;
  RestoreWork& operator=(const RestoreWork&) = delete;
  virtual ~RestoreWork() = default;

  /// Nothing while it runs. The answer is a JSON object.
  [[nodiscard]] const std::optional<Result<std::string>>& outcome() const { return outcome_; }
  [[nodiscard]] const std::string& progress() const { return progress_; }

 protected:
  /// The line that writes `folder` of a part to `target`, and reads it back.
  [[nodiscard]] std::string restore_line(size_t part, const std::string& folder,
                                         const std::string& target, const std::string& options);
  /// Runs a script of such lines, and records the damage that they meet. It fails only for what
  /// concerns no single file. The next script needs a new `report_`.
  void fetch(ResticJob job, std::function<void(const Status&)> done);
  /// Names the files that were damaged or refused; empty if there are none.
  [[nodiscard]] std::string losses_text() const;
  void end(Result<std::string> outcome) { outcome_ = std::move(outcome); }

  OpenSnapshot snapshot_;
  RestoreReport report_{snapshot_.repository};
  std::string progress_ = "Reading the snapshot";
  ResticRun restic_;
  CallbackGuard guard_;

 private:
  void fetched(Status outcome, const std::function<void(const Status&)>& done);

  std::optional<Result<std::string>> outcome_;
};

/// The name of the restic job that writes the files of that attempt.
[[nodiscard]] std::string download_job_name(const RestoreRecord& record);
/// restic's option that selects one location.
[[nodiscard]] std::string pattern_option(const char* name, const std::string& location);

}  // namespace kith
