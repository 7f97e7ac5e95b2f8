#include "snapshots/restic/restore_export.h"

#include <algorithm>

#include "base/json.h"
#include "snapshots/restore_paths.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

constexpr const char* kExportPreamble = R"sh(
cd /kith/restored
[ -z "$(ls -A)" ] || { echo 'the folder is not empty' >&2; exit 1; }
chmod 700 .
merge() (
  for from in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    to="$2/${from##*/}"
    if [ -d "$from" ] && [ ! -L "$from" ] && [ -d "$to" ] && [ ! -L "$to" ]; then
      merge "$from" "$to"
    elif { [ -e "$from" ] || [ -L "$from" ]; } && [ ! -e "$to" ] && [ ! -L "$to" ]; then
      mv "$from" "$to"
    fi
  done
  rmdir "$1" 2>/dev/null || :
)
)sh";

/// With its other names.
constexpr const char* kRemoveDamaged = R"sh(
drop() {
  [ -f "$1" ] || return 0
  [ "$(stat -c %h "$1")" = 1 ] || find /kith/restored -inum "$(stat -c %i "$1")" -exec rm {} +
  rm -f "$1"
}
)sh";

std::string last_name(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

}  // namespace

RestoreExport::RestoreExport(OpenSnapshot snapshot, std::string folder)
    : RestoreWork(std::move(snapshot)), folder_(std::move(folder)) {
  ResticJob job{.script = kExportPreamble, .mounts = {{folder_, kRestoreTarget, true}}};
  for (size_t i = 0; i < snapshot_.record.parts.size(); ++i) add_part(i, job);
  job.script += "sync -f .\n";
  fetch(std::move(job), [this](const Status& fetched) { clean_up(fetched); });
}

std::string RestoreExport::target_of(size_t part) const {
  const auto has_some = [this](const PartContents& one) {
    return snapshot_.record.path.empty() || !one.trees.empty();
  };
  return kRestoreTarget + (std::ranges::count_if(snapshot_.source->parts, has_some) > 1
                               ? "/" + snapshot_.record.parts[part].from
                               : "");
}

void RestoreExport::add_part(size_t part, ResticJob& job) {
  const RestoreRecord& record = snapshot_.record;
  const std::string target = target_of(part);
  if (target != kRestoreTarget) written_.insert(target);
  if (record.path.empty()) {
    std::string options;
    for (const std::string& name : record.spared)
      options +=
          pattern_option("--exclude", (name.starts_with('/') ? "/folders" : "/volumes/") + name);
    // The source lacks the spared projects of a protected host, and so their images.
    const std::vector<ImagePin> needed = snapshot_.source->pins();
    for (const std::string& key : snapshot_.source->parts[part].images)
      if (!record.spared.empty() && std::ranges::count(needed, key, &ImagePin::key) == 0)
        options += pattern_option("--exclude", "/" + snapshot_image_path(key));
    job.script += restore_line(part, {}, target, options);
    // The names of a rest belong in its parent folder.
    for (const DataTree& tree : snapshot_.source->parts[part].trees)
      if (const std::string stored = location_of(tree); is_rest(tree.item))
        job.script += "merge " + shell_word(target + stored) + " " +
                      shell_word(target + on_disk(stored)) + "\n";
    for (const char* name :
         {kContentsFile, kDefinitionsFile, "volumes", "folders", "files", "images"})
      written_.insert(target + "/" + name);
    return;
  }
  for (const DataTree& tree : snapshot_.source->parts[part].trees) {
    const std::string location = location_of(tree);
    const size_t slash = location.rfind('/');
    const std::string stored = target + location.substr(slash);
    const std::string named = target + "/" + last_name(on_disk(record.path));
    job.script += restore_line(part, location.substr(0, slash), target,
                               pattern_option("--include", location.substr(slash)));
    if (stored != named)
      job.script += "[ ! -e " + shell_word(stored) + " ] || mv " + shell_word(stored) + " " +
                    shell_word(named) + "\n";
    written_.insert({stored, named});
  }
}

void RestoreExport::clean_up(const Status& fetched) {
  const auto answer = [this, fetched](const Result<std::string>& cleaned) {
    const bool exact = std::ranges::all_of(
        report_.damaged(), [](const auto& one) { return is_exact_name(one.first.location); });
    const std::string rest = cleaned && (exact || !fetched)
                                 ? ""
                                 : ". Damaged or unfinished files are left in " + folder_;
    if (!fetched) return end(fail(fetched.error().message + rest));
    end(dump({{"losses", losses_text() + rest}}));
  };
  std::string script;
  if (!fetched && report_.begun())
    for (const std::string& path : written_) script += "rm -rf " + shell_word(path) + "\n";
  for (const auto& [loss, why] : fetched ? report_.damaged() : RestoreReport::Losses{}) {
    std::string below = on_disk(loss.location);
    for (const DataTree& tree : snapshot_.source->parts[loss.part].trees)
      if (!snapshot_.record.path.empty())
        below = "/" + last_name(on_disk(snapshot_.record.path)) +
                loss.location.substr(std::min(loss.location.size(), location_of(tree).size()));
    script += "drop " + shell_word(target_of(loss.part) + below) + "\n";
  }
  if (script.empty()) return answer(std::string());
  restic_ = ResticRun(snapshot_.loop, snapshot_.cluster, snapshot_.repository,
                      {download_job_name(snapshot_.record),
                       kRemoveDamaged + script,
                       {{folder_, kRestoreTarget, true}}},
                      answer);
}

}  // namespace kith
