#pragma once

// A rehearsed restore: src/snapshots/README.md.

#include "engine/docker/image_archive.h"
#include "snapshots/records.h"
#include "snapshots/restic/restore_job.h"
#include "snapshots/restic/restore_source.h"
#include "snapshots/verify_sample.h"

namespace kith {

/// Of the download of a weekly verification, and of one that names none.
constexpr int64_t kDefaultVerifyBudget = 1'000'000'000;

/// Restores a snapshot or a sample of it into an anonymous volume, which goes with restic's
/// container, and records the outcome. The answer has the fields of VerifiedShare, and `notes`.
class Verification : public RestoreWork {
 public:
  /// `done` may be empty, and may destroy this.
  Verification(OpenSnapshot snapshot, int64_t budget, std::function<void()> done = {});

 private:
  // The steps, in order.
  void measure_room();
  void list(int64_t room);
  void restore();
  void read_rest();
  void next_image();
  void read_archive(const ImagePin& pin, const std::string& location);
  void finish(const Status& outcome);

  [[nodiscard]] Status judge(const Status& fetched) const;
  [[nodiscard]] SnapshotLog log() const;

  int64_t budget_;
  std::function<void()> done_;
  std::optional<VerifySample> sample_;
  VerifySample::Choice choice_;
  VerifiedShare read_;
  std::map<std::string, int64_t> saved_images_;  ///< their sizes, by location
  std::vector<ImagePin> images_;                 ///< still to check
  std::vector<std::string> notes_;
  ImageArchive archive_;
  HttpCall call_;
};

/// Verifies the project's last good snapshot for the schedule. Destroying it cancels it.
class WeeklyVerification {
 public:
  /// `done` may destroy this.
  WeeklyVerification(Loop& loop, Cluster& cluster, SnapshotSetting setting, std::string project,
                     std::function<void()> done);

 private:
  void read(const std::vector<Snapshot>& all);
  void give_up(const Error& why);

  Loop& loop_;
  Cluster& cluster_;
  SnapshotSetting setting_;
  RestoreRecord record_;
  std::function<void()> done_;
  ResticRun listing_;
  std::optional<SourceReading> reading_;
  std::optional<Verification> verification_;
  CallbackGuard guard_;
};

}  // namespace kith
