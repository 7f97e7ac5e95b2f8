#pragma once

// All of a snapshot but its data and images, or the same of what a restore has replaced. It holds
// secrets, so each agent reads it by itself, and no client sees it.

#include <map>
#include <memory>
#include <string>

#include "cluster/host_calls.h"
#include "snapshots/restic/point_source.h"
#include "snapshots/restic/restic.h"
#include "snapshots/restore_plan.h"

namespace kith {

/// Destroying it cancels it.
class SourceReading {
 public:
  using Source = std::shared_ptr<const RestoreSource>;

  /// `done` may be empty, and may destroy this.
  SourceReading(Loop& loop, Cluster& cluster, const Repository& repository, RestoreRecord record,
                std::function<void()> done = {});

  /// Records with the same key have the same source.
  [[nodiscard]] static std::string key_of(const RestoreRecord& record);
  /// kUnavailable while it is being read.
  [[nodiscard]] const Result<Source>& source() const { return source_; }
  /// For StageOrder::note: this source and the project's present definitions, encrypted.
  [[nodiscard]] std::string undo_note(const RestoreRecord& record) const;

 private:
  void end(Result<std::string> text);

  Cluster& cluster_;
  RestoreRecord record_;
  std::function<void()> done_;
  std::string text_;  ///< the definitions and each part's contents, with a NUL after each
  Result<Source> source_ = fail(ErrorCode::kUnavailable, "Reading the snapshot");
  ResticRun run_;
  std::optional<PointQuestions> questions_;
  CallbackGuard guard_;
};

/// As a backup under the cluster's key.
[[nodiscard]] std::string seal_fields(const Cluster& cluster,
                                      const std::map<std::string, std::string>& fields);
[[nodiscard]] Result<std::map<std::string, std::string>> open_fields(const Cluster& cluster,
                                                                     const std::string& sealed);

/// The record of the last restore that has replaced data of the project on this host, if it can be
/// undone.
void recall_restore(Cluster& cluster, const std::string& project,
                    std::function<void(Result<RestoreRecord>)> done);

}  // namespace kith
