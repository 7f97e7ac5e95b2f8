#include "snapshots/restic/repository_upkeep.h"

#include "snapshots/restic/snapshot_state.h"
#include "snapshots/retention.h"

namespace kith {
namespace {

/// So that weekly checks read all data once a year.
constexpr uint32_t kCheckSubsets = 52;
/// A lock is stale after 30 minutes, or at once if it is from an earlier run of the same job.
constexpr std::string_view kUnlock = "restic unlock >/dev/null\n";
constexpr std::chrono::milliseconds kRestoredSnapshotStays = std::chrono::days(30);

std::string upkeep_job(const Repository& repository) {
  return repository.second ? "upkeep-second" : "upkeep";
}

/// The undoing of a restore needs the files that it has not replaced.
std::vector<std::string> without_restored(std::vector<std::string> expired,
                                          const std::vector<Snapshot>& all,
                                          const Cluster& cluster) {
  const RestoreRecords restores = restore_records(cluster);
  for (const Snapshot& one : all) {
    const auto last = restores.find(one.run.project);
    if (last == restores.end() || last->second.snapshot != one.id ||
        read_now().wall.ms - last->second.written.ms > kRestoredSnapshotStays.count())
      continue;
    for (const std::string& marker : one.markers) std::erase(expired, marker);
    for (const SnapshotPart& part : one.parts) std::erase(expired, part.restic_id);
  }
  return expired;
}

}  // namespace

ResticRun unlock_repository(Loop& loop, Cluster& cluster, Repository repository,
                            ResticRun::Done done) {
  // Twice, because a thread of the first may have the process ID that the lock names.
  ResticJob job{.name = upkeep_job(repository),
                .script = std::string(kUnlock).append(kUnlock),
                .impatient = true};
  return {loop, cluster, std::move(repository), std::move(job), std::move(done)};
}

ResticRun list_and_verify(Loop& loop, Cluster& cluster, const SnapshotSetting& setting,
                          std::function<void(const Result<std::vector<Snapshot>>&)> done) {
  const auto verify = [&cluster, setting, before = snapshot_log(cluster, setting, read_now().wall)](
                          const std::vector<Snapshot>& all) {
    const SnapshotLog log = snapshot_log(cluster, setting, read_now().wall);
    for (const auto& [project, created] : log.projects()) {
      const std::string id = log.record(project).good.id;
      const auto is_it = [&](const Snapshot& one) { return one.good && one.id == id; };
      if (id.empty() || id != before.record(project).good.id || std::ranges::any_of(all, is_it))
        continue;
      SnapshotRecord lost =
          log.failed(project,
                     {ErrorCode::kFailed,
                      "snapshot " + id + " or its marker has been removed from the repository"},
                     {});
      lost.good = {.at = lost.good.at};  // so that no other host's record brings it back
      cluster.write_action(
          snapshot_action(setting.repository.second, kProjectActionPrefix) + project, to_json(lost),
          [](const Status&) {});
    }
  };
  return list_snapshots(loop, cluster, setting.repository,
                        [verify, done = std::move(done)](const Result<std::vector<Snapshot>>& all) {
                          if (all) verify(*all);
                          done(all);
                        });
}

RepositoryUpkeep::RepositoryUpkeep(Loop& loop, Cluster& cluster, SnapshotSetting setting,
                                   const SnapshotLog& log, Upkeep step,
                                   std::function<void(bool worked)> done)
    : loop_(loop),
      cluster_(cluster),
      setting_(std::move(setting)),
      step_(step),
      done_(std::move(done)) {
  const auto passes = [](const std::string&) { return false; };
  if (step == Upkeep::kCheck) {
    // Its lock would hold up every snapshot, and no host of this cluster prunes meanwhile.
    run("restic check --no-lock --read-data-subset " +
            std::to_string(log.upkeep().checks % kCheckSubsets + 1) + "/" +
            std::to_string(kCheckSubsets),
        passes);
  } else if (setting_.keep.all) {
    record(false);
  } else if (step == Upkeep::kPrune) {
    run(std::string(kUnlock) + "restic prune", passes);
  } else {
    run_ = list_and_verify(
        loop, cluster, setting_,
        [this, series = log.control().series](const Result<std::vector<Snapshot>>& all) {
          if (!all) return record(fail(all.error()));
          forget(without_restored(expired_snapshots(*all, series, setting_.keep, read_now().wall),
                                  *all, cluster_));
        });
  }
}

void RepositoryUpkeep::forget(const std::vector<std::string>& expired) {
  if (expired.empty()) return record(false);
  std::string script = std::string(kUnlock) + "restic forget --quiet";
  for (const std::string& id : expired) script += " " + shell_word(id);
  // It ends with status 0 even if the server refuses.
  run(script + " >&2\nrestic list snapshots --no-lock",
      [expired](const std::string& left) -> Result<bool> {
        for (const std::string& id : expired)
          if (left.find(id) != std::string::npos)
            return fail("snapshot " + short_snapshot_id(id) +
                        " is still there after `restic forget`");
        return true;
      });
}

void RepositoryUpkeep::run(std::string script,
                           std::function<Result<bool>(const std::string&)> judge) {
  run_ = {loop_,
          cluster_,
          setting_.repository,
          {.name = upkeep_job(setting_.repository),
           .script = std::move(script),
           .stall = std::chrono::hours(1)},
          [this, judge = std::move(judge)](const Result<std::string>& output) {
            record(output ? judge(*output) : fail(output.error()));
          }};
}

void RepositoryUpkeep::record(const Result<bool>& outcome) {
  cluster_.write_action(
      snapshot_action(setting_.repository.second, kUpkeepAction),
      to_json(snapshot_log(cluster_, setting_, read_now().wall).after(step_, outcome)),
      guard_([done = done_, worked = outcome.has_value()](const Status&) { done(worked); }));
}

}  // namespace kith
