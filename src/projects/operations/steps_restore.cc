// The steps of `kith snapshot restore`: src/snapshots/README.md. The hosts that get the data do the
// work, through the routes that they have had since 0.3.0.

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "base/shell_word.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/plans.h"
#include "projects/places.h"
#include "snapshots/definitions.h"
#include "state/daily_labels.h"
#include "state/data_jobs.h"
#include "state/in_place.h"
#include "state/lifecycle.h"

namespace kith::op {
namespace {

constexpr Duration kCallAgain = std::chrono::milliseconds(250);

/// Docker's IDs of the hosts that get a part.
std::vector<std::string> hosts_of(const RestoreRecord& record) {
  std::set<std::string> out;
  for (const RestorePart& part : record.parts)
    if (!part.host.empty()) out.insert(part.host);
  return {out.begin(), out.end()};
}

enum class IfDown : uint8_t { kFail, kWait };

/// Repeats a step on one host until that has done it or has failed. Gives its outcome, or what to
/// do meanwhile.
std::variant<Next, Result<Json>> call_host(Turn& turn, const std::string& step,
                                           const std::string& host, const RestoreRecord& record,
                                           IfDown if_down) {
  using Outcome = Result<Json>;
  Memory& memory = turn.memory;
  if (const auto answer = std::exchange(turn.answer, std::nullopt)) {
    if (!*answer && answer->error().code != ErrorCode::kUnavailable)
      return Outcome(fail(answer->error()));
    Json body =
        *answer ? parse_json(**answer).value_or(Json()) : Json{{"wait", answer->error().message}};
    const bool done = body.is_object() && !body.contains("wait");
    // A download has time limits of its own.
    if (done || body.contains("running")) memory.failing_since = kNever;
    memory.refused = text_at(body, "wait");
    if (done) return memory.asked.reset(), Outcome(std::move(body));
    if (!body.contains("running") && turn.lasted(memory.failing_since) > turn.operation.patience)
      return Outcome(fail("at the timeout, " + memory.refused));
  }
  const auto node = std::ranges::find(turn.view.nodes, host,
                                      [](const NodeEntry& one) { return one.view.id.docker_id(); });
  if (node == turn.view.nodes.end()) return Outcome(fail("its host has left the cluster"));
  if (!turn.view.reaches(node->view.id)) {
    const std::string down = node->view.name + " is down";
    if (if_down == IfDown::kFail || turn.signal == OperationSignal::kCancel ||
        turn.lasted(memory.failing_since) > turn.operation.patience)
      return Outcome(fail(ErrorCode::kUnavailable, down));
    return Next(Wait{down});
  }
  if (memory.asked && turn.since(*memory.asked) < kCallAgain) return Next(Wait{memory.refused});
  return Next(RestoreCall{step, node->view.id, record, turn.operation.patience});
}

/// Takes each host in turn. `on_outcome` gives nothing to go on with the next.
template <class OnOutcome>
Next call_each(Turn& turn, const std::string& step, const RestoreRecord& record, IfDown if_down,
               OnOutcome on_outcome) {
  const std::vector<std::string> hosts = hosts_of(record);
  for (size_t& at = turn.memory.cursor; at < hosts.size(); ++at) {
    auto called = call_host(turn, step, hosts[at], record, if_down);
    if (auto* next = std::get_if<Next>(&called)) return std::move(*next);
    if (std::optional<Next> next = on_outcome(std::get<Result<Json>>(called)))
      return std::move(*next);
    turn.memory.failing_since = kNever;
  }
  return Done{};
}

void note_kept(const Json& answer, Operation& operation) {
  const Json& kept = field(answer, {"kept"});
  if (kept.empty()) return;
  std::string note;
  bool partial = false;
  for (const Json& one : kept) {
    const std::string name = text_of(&one);
    if (name.starts_with(kDefinitionsLink)) continue;  // kith's own record, which expires
    if (note.empty())
      note = "The replaced data is kept on " + text_at(answer, "node") + " until you delete it:\n";
    partial = partial || name.find("@" + std::string(kReplacedFilesPrefix)) != std::string::npos;
    note += "  " + name + "\n    Read it there with `kith volume export " + shell_word(name) +
            "`, or delete it with `kith volume rm " + shell_word(name) + "`.\n";
  }
  const RestoreRecord& record = operation.restore.record;
  if (note.empty()) return;
  if (partial)
    note +=
        "A copy named replaced-files has only what differed from " + record.source_text() + ".\n";
  if (record.path.empty() && record.member.empty())
    note += "Each replaced project file is kept as FILE.kith-kept-ID.\n";
  operation.add_note(note + "`kith snapshot restore " + record.subject().name +
                     " --undo` puts it back, until the next restore.");
}

void note_losses(const Json& answer, Operation& operation) {
  std::vector<std::string> losses = {text_at(answer, "losses")};
  for (const Json& image : field(answer, {"lacking"})) losses.push_back(text_of(&image));
  for (const std::string& one : losses) {
    if (one.empty()) continue;
    operation.restore.incomplete = true;
    operation.add_note("warning: " + one);
  }
}

/// Once all hosts have answered.
Next record_losses(Next next, RestoreOrder& order) {
  if (std::holds_alternative<Done>(next) && order.incomplete) order.record.incomplete = true;
  return next;
}

/// Projects may share data, or need each other to become healthy. So they finish each stage before
/// any begins the next, and take turns in all but the last.
std::optional<Next> await_batch(const Turn& turn) {
  constexpr int kLastStage = 3;
  const Operation& own = turn.operation;
  const int stage = restore_stage(own);
  for (const Operation& other : turn.view.operations.all) {
    if (other.kind != own.kind || other.restore.batch != own.restore.batch || other.id == own.id)
      continue;
    const bool goes_on = other.state == Operation::State::kRunning;
    const bool provides = std::ranges::count(own.restore.providers, other.project) != 0;
    const bool restored = other.state == Operation::State::kFinished || other.restore.defined;
    if (provides && !goes_on && !restored && stage < kLastStage)
      return Fail{"it needs data of " + other.subject().text() + ", which was not restored"};
    if (goes_on &&
        std::pair(restore_stage(other), stage == kLastStage ? own.project : other.project) <
            std::pair(stage, own.project))
      return Wait{"waiting for " + other.subject().text()};
  }
  return std::nullopt;
}

/// While the restore holds the project, only its one transaction of definitions starts services.
bool has_started(const Turn& turn) {
  bool any = false;
  for (const std::string& name : turn.operation.restore.running) {
    const ServiceEntry* service = turn.project.service(name);
    if (service == nullptr || is_stopped(service->doc.spec)) return false;
    any = any || !is_job(service->doc.spec);
  }
  return any;
}

}  // namespace

std::optional<Next> guard_restore(Turn& turn) {
  const RestoreOrder& order = turn.operation.restore;
  if (const RestoreRecord* latest = turn.project.restore;
      order.begun && latest != nullptr &&
      (latest->serial > order.record.serial ||
       (latest->serial == order.record.serial && latest->id != order.record.id)))
    return Fail{"another command has taken it over", Operation::State::kInterrupted};
  if (turn.operation.state != Operation::State::kRunning) return std::nullopt;
  // The project has had new writes since, which its user has not asked to give up.
  if (turn.stale && order.record.phase < RestoreRecord::Phase::kReplacing)
    return Fail{turn.operation.owner_name + " was down for too long"};
  if (order.batch.empty()) return std::nullopt;
  auto next = await_batch(turn);
  if (next) turn.memory.entered = turn.view.now.mono;
  return next;
}

Next advance(const DiscardEarlier& /*step*/, Turn& turn) {
  const RestoreRecord& earlier = turn.operation.restore.earlier;
  if (earlier.phase == RestoreRecord::Phase::kOver) return Done{};
  return call_each(turn, "cancel", earlier, IfDown::kFail,
                   [](const Result<Json>&) { return std::nullopt; });
}

Next advance(const Download& /*step*/, Turn& turn) {
  RestoreOrder& order = turn.operation.restore;
  const auto on_outcome = [&](const Result<Json>& done) -> std::optional<Next> {
    if (!done) return Fail{done.error().message};
    note_losses(*done, turn.operation);
    if (order.record.phase == RestoreRecord::Phase::kDownloading)
      order.adds = (order.adds || turn.memory.cursor == 0) && field(*done, {"adds"}) == true;
    return std::nullopt;
  };
  // A host that boots with this one may not be up yet.
  Next next = call_each(turn, "download", order.record,
                        turn.resumed ? IfDown::kWait : IfDown::kFail, on_outcome);
  if (std::holds_alternative<Done>(next) && order.adds && !order.record.mixed)
    order.record.stops.clear();
  return record_losses(std::move(next), order);
}

Next advance(const SwapData& /*step*/, Turn& turn) {
  RestoreOrder& order = turn.operation.restore;
  const auto on_outcome = [&](const Result<Json>& done) -> std::optional<Next> {
    if (done) {
      note_kept(*done, turn.operation);
      note_losses(*done, turn.operation);
      return std::nullopt;
    }
    if (order.spare_id.empty() || done.error().code == ErrorCode::kUnavailable)
      return Fail{done.error().message};
    // What an earlier command has staged does not survive a reboot.
    turn.operation.add_note("Downloading again, because " + done.error().message);
    order.earlier = order.record;
    order.record.id = std::exchange(order.spare_id, {});
    order.record.mixed = true;
    order.record.phase = RestoreRecord::Phase::kDownloading;
    return Redo{"discard"};
  };
  Next next = call_each(turn, "replace", RestoreRecord(order.record), IfDown::kWait, on_outcome);
  if (std::holds_alternative<Done>(next) && !order.record.path.empty())
    turn.operation.services = order.record.running;
  return record_losses(std::move(next), order);
}

Next advance(const Prune& /*step*/, Turn& turn) {
  if (auto next = retry_edit(turn)) return std::move(*next);
  if (turn.project.name == kClusterProject) return Done{};
  for (const Place& place : places_of(turn.project, turn.view, turn.view.self)) {
    if (std::ranges::count(turn.operation.services, place.name) != 0) continue;
    const ServiceEntry& service = *turn.project.service(place.name);
    // Its anonymous volumes would go with it. An update would run a job again.
    if (place.anonymous.empty() || place.job) return Remove{"service", service.doc.id};
    if (service.doc.spec.labels.contains(kDownLabel)) continue;
    Json spec = Json::parse(service.doc.spec_json);
    mark_down(spec);
    return SetSpec{service.doc.id, service.version_index, dump(spec)};
  }
  return Done{};
}

Next advance(const Define& /*step*/, Turn& turn) {
  Operation& operation = turn.operation;
  RestoreRecord& record = operation.restore.record;
  const std::vector<std::string> hosts = hosts_of(record);
  const std::string& host = hosts.empty() ? operation.restore.reader : hosts.front();
  // It may have failed over since, and its host would then refuse to define it again.
  const bool whole = record.stops.empty();
  if (whole && turn.resumed && !turn.answer && has_started(turn)) turn.memory.cursor = 1;
  const bool defined = turn.memory.cursor > 0;
  if (defined && !turn.answer && !whole &&
      !unit_or_empty(turn.project).projects.contains(record.member)) {
    if (!turn.overdue(operation.patience)) return Wait{};
    return Fail{"the restored " + record.member + " has not reached " + operation.owner_name};
  }
  // Until this host has them, it would find nothing wrong with the stopped services.
  for (const std::string& name :
       defined && !turn.answer ? operation.services : std::vector<std::string>()) {
    const ServiceEntry* service = turn.project.service(name);
    if (service != nullptr && (!is_stopped(service->doc.spec) ||
                               std::ranges::count(operation.restore.running, name) == 0))
      continue;
    if (!turn.overdue(operation.patience)) return Wait{};
    return Fail{"the restored " + Subject::of(name).text() + " has not reached " +
                operation.owner_name};
  }
  auto called = call_host(turn,
                          !defined ? "define"
                          : whole  ? "read"
                                   : "claim",
                          host, record, IfDown::kWait);
  if (auto* next = std::get_if<Next>(&called)) return std::move(*next);
  const Result<Json>& done = std::get<Result<Json>>(called);
  if (!done) return Fail{done.error().message};
  if (!defined) {
    turn.memory = {.entered = turn.view.now.mono, .cursor = 1};
    return Wait{};
  }
  if (const Json& decisions = field(*done, {"decisions"}); decisions.is_number_unsigned())
    record.decisions = decisions.get<uint64_t>();
  operation.restore.defined = true;
  return Done{};
}

Next advance(const Unstage& /*step*/, Turn& turn) {
  using enum RestoreRecord::Phase;
  Operation& operation = turn.operation;
  RestoreOrder& order = operation.restore;
  const RestoreRecord& record = order.record;
  if (!order.begun) return operation.services.clear(), Done{};
  if (record.mixed || record.phase == kStarting) order.intact = false;
  // With several hosts, one may have replaced its data, and the others then need what they staged.
  if (!order.abandons &&
      (!order.intact || (record.phase == kReplacing && hosts_of(record).size() > 1)))
    return Fail{};
  const auto on_outcome = [&](const Result<Json>& done) {
    if (record.phase == kReplacing && (!done || field(*done, {"replaced"}) != false))
      order.intact = false;
    return std::nullopt;
  };
  Next next = call_each(turn, "cancel", record, IfDown::kFail, on_outcome);
  if (!std::holds_alternative<Done>(next)) return next;
  if (!order.intact && !order.abandons) return Fail{};
  operation.services = order.intact && record.holds() ? record.running : std::vector<std::string>();
  return Done{};
}

}  // namespace kith::op
