#include "snapshots/restore_record.h"

#include <algorithm>

#include "snapshots/definitions.h"
#include "snapshots/layout.h"
#include "state/copies_json.h"

namespace kith {

KITH_JSON_ENUM(RestoreRecord::Phase, kStarting)
KITH_JSON(RestorePart, restic_id, from, host)
KITH_JSON(RestoreRecord, project, serial, phase, id, snapshot, parts, renames, running, mixed,
          decisions, spared, needs_images, written, kept)

bool RestoreRecord::lapsed(WallTime now) const {
  constexpr int64_t kHourMs = 3'600'000;
  return !holds() && written.ms < now.ms - (phase == Phase::kStarting ? 1 : 24) * kHourMs;
}

bool RestoreRecord::continues_as(const RestoreRecord& planned) const {
  if (phase == Phase::kOver || snapshot != planned.snapshot || renames != planned.renames ||
      spared != planned.spared)
    return false;
  if (phase == Phase::kStarting) return planned.decisions <= decisions;
  return planned.decisions <= decisions + 1 &&
         std::ranges::equal(parts, planned.parts, {}, &RestorePart::host, &RestorePart::host);
}

std::string RestoreRecord::command() const {
  return "kith snapshot restore " + project + " " + snapshot;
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

bool restoring(const RestoreRecords& records, const std::string& project, WallTime now) {
  return std::ranges::any_of(records, [&](const auto& one) {
    const RestoreRecord& record = one.second;
    return (record.holds() || record.phase == RestoreRecord::Phase::kDownloading) &&
           !record.lapsed(now) && (project.empty() || one.first == project);
  });
}

Status check_not_held(const RestoreRecords& records, const std::string& spec_json) {
  for (const auto& [project, record] : records) {
    if (!record.holds()) continue;
    if (const auto spec = parse_service_spec(spec_json);
        spec && project_of(spec->labels) == project && !is_stopped(*spec))
      return fail(ErrorCode::kConflict,
                  project + " is being restored, so its data may not match its images. `" +
                      record.command() + "` finishes that, and --abandon gives it up");
  }
  return {};
}

std::vector<Symptom> restore_symptoms(const RestoreRecords& records) {
  std::vector<Symptom> out;
  for (const auto& [project, record] : records) {
    if (record.phase == RestoreRecord::Phase::kOver) continue;
    const char* state = record.holds() ? ", so none of its services can be started"
                        : record.phase == RestoreRecord::Phase::kStarting
                            ? " its checks. The data is back, and is not replaced again"
                            : "";
    out.push_back({.code = "restore_unfinished",
                   .subject = project,
                   .text = "The restore of " + project + " has not finished" + state +
                           ". If the command has ended, run `" + record.command() +
                           "` again, or add --abandon",
                   .project = project,
                   .urgency = record.holds() ? Urgency::kLasting : Urgency::kPassing});
  }
  return out;
}

}  // namespace kith
