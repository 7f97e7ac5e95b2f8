#include "projects/hosts/unit_history.h"

#include <algorithm>

#include "base/json_fields.h"
#include "failover/part_fates.h"

namespace kith {
namespace {

template <class Record>
Record unit_record_in(const ActionRecord& record) {
  Record out;
  json_fields::read(parse_json(record.body).value_or(Json()), out);
  return out;
}

/// Another host's figures can be anything, and a Duration must hold them.
int64_t plausible_ms(int64_t ms) {
  return std::clamp<int64_t>(ms, 0, int64_t{1} << 42);
}

}  // namespace

KITH_FIELDS(FailoverRecord, service_id, branch, from, at_ms, lost_ms, outdated, lossless, no_commit)
KITH_FIELDS(ReturnRecord, service_id, wait_ms, due_ms)

std::string FailoverRecord::name(const std::string& unit) {
  return kUnitActions + unit + "/failover";
}

std::string ReturnRecord::name(const std::string& unit) {
  return kUnitActions + unit + "/return";
}

std::string to_json(const FailoverRecord& record) {
  return dump(json_fields::write(record));
}

std::string to_json(const ReturnRecord& record) {
  return dump(json_fields::write(record));
}

FailoverRecord failover_record_in(const ActionRecord& record) {
  auto out = unit_record_in<FailoverRecord>(record);
  out.at_ms = plausible_ms(out.at_ms);
  if (out.lost_ms) out.lost_ms = plausible_ms(*out.lost_ms);
  return out;
}

ReturnRecord return_record_in(const ActionRecord& record) {
  auto out = unit_record_in<ReturnRecord>(record);
  out.wait_ms = plausible_ms(out.wait_ms);
  if (out.due_ms) out.due_ms = plausible_ms(*out.due_ms);
  return out;
}

bool is_stranded(const CopySet& set, const std::string& project) {
  const auto strands = [&](const PartFate& part) {
    return part.projects.contains(project) &&
           (part.state == PartFate::State::kLeft || part.state == PartFate::State::kHeld);
  };
  return awaited_by(set, project) != nullptr || std::ranges::any_of(set.fates, strands);
}

bool project_runs(const HostUnit& unit, const std::string& project, const std::string& task) {
  const UnitProject& reported = unit.projects.at(project);
  return unit.task == task && !reported.starting && reported.trouble.empty();
}

}  // namespace kith
