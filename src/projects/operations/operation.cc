#include "projects/operations/operation.h"

#include <algorithm>
#include <array>

#include "projects/operations/drill_record.h"
#include "projects/operations/update_json.h"

namespace kith {

inline void to_json(Json& out, const Drill& drill) {
  out = drill_text(drill);
}
inline void from_json(const Json& in, Drill& drill) {
  const auto parsed = parse_drill(in.get<std::string>());
  if (!parsed) throw std::invalid_argument("its drill is damaged");
  drill = *parsed;
}
KITH_JSON_ENUM(Operation::Kind, kUpdate)
KITH_JSON_ENUM(Operation::State, kFailed)
KITH_JSON_ENUM(MoveOrder::Loss, kAccepted)
KITH_JSON(MoveOrder, to, to_name, data_only, sets_home, leaves, loss, slot, transfer, brought)
KITH_JSON(RestoreOrder, record, begun, earlier, spare_id, reader, running, batch, providers,
          abandons, defined, intact, adds, incomplete, taken)
KITH_JSON(OldContainer, id, name, service, restart_policy, ran, endpoints)
KITH_JSON(ClusterObject, kind, name)
KITH_JSON(WayBack, pid, checked, takes_over, new_setting, containers, networks, created, stopped)
KITH_JSON(Operation, project, kind, of_host, id, owner, owner_name, boot, state, step, doing,
          started, written, patience, within, services, error, notes, drill, move, restore,
          way_back, update)

namespace {

constexpr int kOperationFormat = 1;

}  // namespace

bool Operation::attached() const {
  return state == State::kRunning && step == kCommandStep;
}

Subject Operation::subject() const {
  return Subject::of_project(project, of_host || restore.record.of_host);
}

std::string Operation::title() const {
  constexpr std::array kNouns = {"drill",      "move",     "restore", "deployment",
                                 "protection", "ejection", "update"};
  const bool adopts = kind == Kind::kProtect && way_back.takes_over;
  const std::string& member = kind == Kind::kUpdate ? update.member : restore.record.member;
  return std::string("the ") + (adopts ? "adoption" : kNouns.at(static_cast<size_t>(kind))) +
         " of " + (member.empty() ? subject().text() : member);
}

std::string Operation::record_name() const {
  return kOperationAction + project + "/" + std::string(to_string(kind)) +
         (kind == Kind::kUpdate ? "-" + update.member : "");
}

void Operation::add_error(const std::string& text) {
  if (text.empty() || error.find(text) != std::string::npos) return;
  error = (error.empty() ? text : error + "; " + text).substr(0, kMaxOperationError);
}

void Operation::add_note(const std::string& text) {
  size_t bytes = 0;
  for (const std::string& note : notes) bytes += note.size();
  if (bytes < kMaxOperationNotes && std::ranges::count(notes, text) == 0)
    notes.push_back(text.substr(0, kMaxOperationNotes - bytes));
}

std::string_view to_string(Operation::Kind kind) {
  constexpr std::array kWords = {"drill",   "move",  "restore", "deploy",
                                 "protect", "eject", "update"};
  return kWords.at(static_cast<size_t>(kind));
}

std::string_view to_string(Operation::State state) {
  constexpr std::array kWords = {"running", "undoing",     "finished",
                                 "undone",  "interrupted", "failed"};
  return kWords.at(static_cast<size_t>(state));
}

std::string to_json(const Operation& operation) {
  Json out = operation;
  out["format"] = kOperationFormat;
  if (!operation.of_host) out.erase("of_host");
  if (operation.kind != Operation::Kind::kDrill) out.erase("drill");
  if (operation.restore.taken == WallTime{}) out["restore"].erase("taken");
  if (operation.kind != Operation::Kind::kRestore) out.erase("restore");
  if (operation.move.leaves.empty()) out["move"].erase("leaves");
  if (operation.move.loss == MoveOrder::Loss::kUnstated) out["move"].erase("loss");
  if (operation.move.to.none()) out.erase("move");
  if (!operation.by_command()) out.erase("way_back");
  if (operation.kind != Operation::Kind::kUpdate) out.erase("update");
  return dump_sorted(out);
}

Result<Operation> operation_from_json(std::string_view json) {
  constexpr Duration kLongestPatience = std::chrono::hours(24 * 365);
  const auto object = parse_object(json);
  if (object && object->value("format", Json()) != kOperationFormat)
    return fail(ErrorCode::kInvalid, "an operation: its format is not 1");
  auto operation = from_json_text<Operation>(json, "an operation");
  if (!operation) return operation;
  if (operation->project.empty()) return fail(ErrorCode::kInvalid, "an operation needs a project");
  operation->patience = std::clamp(operation->patience, Duration{}, kLongestPatience);
  return operation;
}

}  // namespace kith
