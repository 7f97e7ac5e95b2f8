#include "copier/control.h"

#include "state/copies_json.h"
#include "state/points_json.h"

namespace kith {

KITH_JSON(Error, code, message)
KITH_JSON_ENUM(StageOrder::Step, kRecall)
KITH_JSON(StageOrder, step, project, note, undoes, lost, filled)
KITH_JSON(Staging, trees, notes, refill, adds, note)
KITH_JSON(Checkpoint, trees, taken, pause, left_out, gaps, detached)
KITH_JSON_ENUM(Copying, kAll)
KITH_JSON_ENUM(WorkSpace::Kind, kPoints)
KITH_JSON(WorkSpace, kind, name, bytes, partial)

}  // namespace kith

namespace kith::copier {

KITH_JSON(Expectation, exists, primary, unmounted, newer, lost)
KITH_JSON_ENUM(DataJob::Kind, kPoints)
KITH_JSON(DataJob, id, kind, name, trees, expected, except, stage, items, highest, refusal, copying,
          keys, parts, points)
KITH_JSON(DataJobEnd, id, error, checkpoint, staged, kept, work, points)
KITH_JSON(CopierSetup, version, engine_socket, docker_root, port, bytes_per_second, cluster,
          identity, keys, scrub_bytes_per_second, scrub_interval, ranges, max_freeze, data_dir,
          points_percent, points_interval)
KITH_JSON(ControlLine, setup, orders, jobs, files, checks, data, output, rounds)
KITH_JSON(RoutineFacts, current, probed)

std::string encode(const RoutineFacts& routine) {
  return RoutineFacts::kPrefix + json_text(routine) + "\n";
}

Status apply_routine(std::string_view text, CopierFacts& facts) {
  const auto routine = from_json_text<RoutineFacts>(text.substr(1), "the copier's report");
  if (!routine) return fail(routine.error());
  if (routine->current.size() != facts.links.size())
    return fail("the copier's report does not match its links");
  for (size_t i = 0; i < facts.links.size(); ++i) facts.links[i].current_at = routine->current[i];
  facts.done.clear();
  for (const uint64_t id : routine->probed) facts.done.push_back({id, {}});
  facts.checked.clear();
  facts.replaced.clear();
  facts.routine = true;
  return {};
}

std::string encode(const ControlLine& line) {
  return json_text(line) + "\n";
}

Result<ControlLine> decode_control_line(std::string_view text) {
  return from_json_text<ControlLine>(text, "the agent's orders");
}

std::string encode(const CopierFacts& facts) {
  return json_text(facts) + "\n";
}

Result<CopierFacts> decode_facts(std::string_view text) {
  return from_json_text<CopierFacts>(text, "the copier's report");
}

std::string encode(const DataJobEnd& end) {
  return DataJobEnd::kPrefix + json_text(end) + "\n";
}

Result<DataJobEnd> decode_data_job_end(std::string_view text) {
  return from_json_text<DataJobEnd>(text.substr(1), "the copier's answer");
}

std::vector<std::string> take_lines(std::string& pending, ByteView bytes) {
  pending.append(as_text(bytes));
  std::vector<std::string> lines;
  for (size_t end = 0; (end = pending.find('\n')) != std::string::npos; pending.erase(0, end + 1))
    lines.push_back(pending.substr(0, end));
  return lines;
}

}  // namespace kith::copier
