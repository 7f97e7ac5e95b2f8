#include "snapshots/restic/restore_job.h"

#include "base/escape.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "snapshots/restic/snapshot_state.h"
#include "snapshots/restic/version_check.h"
#include "snapshots/restore_paths.h"

namespace kith {
namespace {

/// restic is silent while it verifies. It gives up by itself on a repository that does not answer.
constexpr Duration kVerifyPatience = std::chrono::hours(12);

std::string files_text(const RestoreSource& source, const RestoreReport::Losses& losses,
                       const std::string& what) {
  if (losses.empty()) return {};
  std::vector<std::string> names;
  for (const auto& [loss, why] : losses) {
    const std::string path = path_at(source, loss.part, loss.location);
    names.push_back(escape_controls(path.empty() ? plain_path_at(loss.location) : path));
  }
  return what + " " + listed(names) + " (" + escape_controls(losses.begin()->second) + ")";
}

}  // namespace

std::string OpenSnapshot::folder_word(size_t part, const std::string& folder) const {
  return shell_word(record.parts.at(part).restic_id + ":" + snapshot_root(record.project) + folder);
}

std::string download_job_name(const RestoreRecord& record) {
  return "restore-" + record.id;
}

std::string pattern_option(const char* name, const std::string& location) {
  return std::string(" ") + name + " " + shell_word(literal_pattern(location));
}

// SELinux lets nobody remove a file's label, and each host's policy sets its own. XFS repeats ACLs
// in the other attributes.
std::string RestoreWork::restore_line(size_t part, const std::string& folder,
                                      const std::string& target, const std::string& options) {
  return report_.line(
      "restic restore --no-lock --json --sparse --verify --exclude-xattr security.selinux "
      "--exclude-xattr 'trusted.SGI_ACL_*' " +
          snapshot_.folder_word(part, folder) + " --target " + shell_word(target) + options,
      part, folder);
}

void RestoreWork::fetch(ResticJob job, std::function<void(const Status&)> done) {
  job.name = download_job_name(snapshot_.record);
  job.stall = kVerifyPatience;
  // An earlier release has accepted an image of restic 0.17.
  if (!job.script.empty()) job.script.insert(0, kResticVersionCheck);
  job.on_output = [this, done](std::string_view piece) {
    report_.take(piece);
    if (report_.total() != 0)
      progress_ = "Downloading " + size_text(report_.bytes()) + " of " + size_text(report_.total());
    if (report_.failure().empty()) return;
    // The caller may remove what restic is still writing.
    restic_ =
        ResticRun::remove(snapshot_.loop, snapshot_.cluster, download_job_name(snapshot_.record),
                          [this, done](const Status&) { fetched(fail(report_.failure()), done); });
  };
  restic_ = ResticRun(snapshot_.loop, snapshot_.cluster, snapshot_.repository, std::move(job),
                      [this, done](const Result<std::string>& ended) {
                        fetched(ended ? Status{} : fail(ended.error().message), done);
                      });
}

void RestoreWork::fetched(Status outcome, const std::function<void(const Status&)>& done) {
  if (report_.damaged().empty() && !report_.failed_by_damage()) return done(outcome);
  Damage found{.snapshot = snapshot_.record.snapshot, .more = !outcome};
  for (const auto& [loss, why] : report_.damaged()) found.files.insert(loss.location);
  if (!outcome)
    outcome = fail("snapshot " + found.snapshot + " is damaged, and " + outcome.error().message);
  record_damage(snapshot_.cluster, snapshot_.record, found,
                guard_([outcome, done] { done(outcome); }));
}

std::string RestoreWork::losses_text() const {
  const RestoreSource& source = *snapshot_.source;
  const std::string damaged =
      files_text(source, report_.damaged(), "the repository has only a damaged copy of");
  const std::string refused =
      files_text(source, report_.refused(), "this host refuses an attribute of");
  return damaged + (damaged.empty() || refused.empty() ? "" : ", and ") + refused +
         (report_.refused_more() ? ", and of further files" : "");
}

}  // namespace kith
