#include "snapshots/restore_record.h"

#include <algorithm>

#include "base/shell_word.h"
#include "snapshots/layout.h"
#include "snapshots/restore_json.h"

namespace kith {

bool RestoreRecord::lapsed(WallTime now) const {
  constexpr int64_t kHourMs = 3'600'000;
  return !holds() && written.ms < now.ms - (phase == Phase::kStarting ? 1 : 24) * kHourMs;
}

bool RestoreRecord::continues_as(const RestoreRecord& planned) const {
  if (phase == Phase::kOver || snapshot != planned.snapshot || renames != planned.renames ||
      spared != planned.spared || path != planned.path || undoes != planned.undoes)
    return false;
  if (phase == Phase::kStarting) return planned.decisions <= decisions;
  return planned.decisions <= decisions + 1 &&
         std::ranges::equal(parts, planned.parts, {}, &RestorePart::host, &RestorePart::host);
}

Subject RestoreRecord::subject() const {
  return Subject::of_project(member.empty() ? project : member, of_host && member.empty());
}

std::string RestoreRecord::source_text() const {
  return from_points() ? "the restore point" : "snapshot " + snapshot;
}

std::string RestoreRecord::command() const {
  const std::string start = "kith snapshot restore " + subject().name;
  if (!undoes.empty()) return start + " --undo";
  return start + " " + snapshot + (path.empty() ? "" : " --path " + shell_word(path)) +
         (skips ? " --skip-damaged" : "") + (second ? " --second" : "");
}

std::string to_json(const RestoreRecord& record) {
  return json_text(record);
}

Result<RestoreRecord> restore_record_from_json(std::string_view json) {
  auto record = from_json_text<RestoreRecord>(json, "a restore");
  const auto named = [](const RestorePart& part) {
    return !part.restic_id.empty() && from_hex(part.restic_id);
  };
  if (record &&
      (record->project.empty() || record->parts.empty() ||
       record->parts.size() > kMaxSnapshotParts || !std::ranges::all_of(record->parts, named)))
    return fail(ErrorCode::kInvalid, "a restore needs a project, and 1 to " +
                                         std::to_string(kMaxSnapshotParts) +
                                         " parts with restic's IDs");
  return record;
}

RestoreRecords restore_records(std::span<const ActionRecord> actions, WallTime now) {
  std::map<std::string, RestoreRecord> out;
  for (const ActionRecord& action : actions)
    if (const auto record = restore_record_from_json(action.body))
      if (RestoreRecord& latest = out[record->project]; record->serial > latest.serial)
        latest = *record;
  for (auto& [project, record] : out)
    if (record.phase == RestoreRecord::Phase::kStarting && record.lapsed(now))
      record.phase = RestoreRecord::Phase::kOver;
  return out;
}

}  // namespace kith
