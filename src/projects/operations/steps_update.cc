// The steps of `kith update`: src/projects/README.md.

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "base/size_text.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/steps.h"
#include "projects/operations/update_json.h"
#include "projects/operations/update_plan.h"
#include "state/points_json.h"

namespace kith::op {
namespace {

constexpr Duration kBetweenLooks = std::chrono::seconds(1);
constexpr Duration kBetweenTries = std::chrono::seconds(3);
constexpr Duration kBetweenRequests = std::chrono::seconds(10);
/// What has been up for this long has started. A crash is then no longer a part of its start.
constexpr Duration kHasStarted = std::chrono::seconds(10);
/// A container may crash for this long while it waits for another.
constexpr Duration kRoughStart = std::chrono::seconds(60);
/// An exit may be the beginning of a restart of Docker.
constexpr Duration kExitCounts = std::chrono::seconds(5);
constexpr Duration kSilenceLimit = std::chrono::seconds(30);
constexpr Duration kOldVersionSteady = std::chrono::seconds(3);
constexpr Duration kToReachPoint = std::chrono::seconds(30);
/// Beyond its own limits. The new version has had too many writes by then.
constexpr Duration kUndoLapses = std::chrono::minutes(30);
constexpr const char* kLookSubject = "look";

bool was_disturbed(const Turn& turn) {
  return turn.resumed || !turn.operation.update.taken_from.empty();
}

std::string point_id(const UpdateOrder& order) {
  return std::string(kPointIdPrefix) + std::to_string(order.point);
}

std::string way_back(const UpdateOrder& order) {
  return "`kith snapshot restore " + order.member + " " + point_id(order) +
         "` brings back the old version with its data";
}

UpdateWork update_work(const Turn& turn, UpdateWork::Job job) {
  return {job, turn.operation.update, turn.operation.patience};
}

/// Repeats a job that may work later, until Operation::patience is over.
Next repeat_work(Turn& turn, UpdateWork::Job job) {
  Memory& memory = turn.memory;
  if (turn.answer && *turn.answer) return Done{};
  if (turn.answer) memory.refused = turn.answer->error().message;
  if (turn.answer && turn.overdue(turn.operation.patience)) return Fail{memory.refused};
  if (memory.asked && turn.since(*memory.asked) < kBetweenLooks) return Wait{memory.refused};
  return update_work(turn, job);
}

bool is_started_by_kith(const Turn& turn) {
  return std::ranges::count(
             unit_project_objections(turn.project, turn.operation.update.member, turn.view),
             kProjectStarting, &Objection::code) != 0;
}

bool awaits_containers(const Turn& turn) {
  return !turn.answer && !turn.overdue(kSilenceLimit) && is_started_by_kith(turn);
}

bool has_new_image(const WatchedProject& found, const PulledImages& pulled) {
  return std::ranges::any_of(found.containers, [&](const WatchedContainer& one) {
    return !pulled.old_images.contains(image_of_service(one));
  });
}

/// A service that ran before, and has no container. Empty if there is none.
std::string missing_service(const WatchedProject& found, const PulledImages& pulled) {
  for (const auto& [service, count] : pulled.replicas)
    if (std::ranges::count(found.containers, service, &WatchedContainer::service) == 0)
      return service;
  return {};
}

struct Ailing {
  enum class Kind : uint8_t { kNone, kStarting, kUnhealthy, kCrashing, kExited };
  Kind kind = Kind::kNone;
  std::string container = {};
  std::string text = {};
};

Ailing ailment_of(const WatchedContainer& one) {
  using enum Ailing::Kind;
  const std::string status = "status " + std::to_string(one.exit_code);
  if (one.restarting) return {kCrashing, one.name, one.name + " has crashed with " + status};
  if (!one.runs && one.started_ms <= 0) return {kStarting, one.name, one.name + " has not started"};
  if (!one.runs) return {kExited, one.name, one.name + " has exited with " + status};
  if (one.health == "unhealthy") return {kUnhealthy, one.name, one.name + " is unhealthy"};
  if (one.health == "starting") return {kStarting, one.name, one.name + " is not healthy yet"};
  return {};
}

/// One decision of a watch. Memory::subject is the last action, Memory::cursor the next port,
/// and Memory::healthy_since the moment from
/// which the project counts as started.
class Watcher {
 public:
  Watcher(const Watch& step, Turn& turn)
      : turn_(turn), memory_(turn.memory), order_(turn.operation.update), old_(step.of_old) {}

  Next decide() {
    if (turn_.answer)
      if (auto end = memory_.subject == kLookSubject ? take_look() : take_probe())
        return std::move(*end);
    // Databases and SSH servers ban a client that keeps connecting without logging in.
    const PortAnswer least = has_started() ? PortAnswer::kServes : PortAnswer::kAccepts;
    while (memory_.cursor < order_.ports.size() && order_.ports[memory_.cursor].before < least)
      ++memory_.cursor;
    if (runs_ && memory_.cursor < order_.ports.size()) {
      memory_.subject = "port";
      return ProbePort{turn_.view.self, order_.ports[memory_.cursor]};
    }
    if (runs_)
      if (auto end = note_answers()) return std::move(*end);
    if (memory_.asked && turn_.since(*memory_.asked) < kBetweenLooks) return Wait{memory_.refused};
    memory_.subject = kLookSubject;
    return update_work(turn_, UpdateWork::Job::kLook);
  }

 private:
  [[nodiscard]] bool has_started() const { return memory_.healthy_since != kNever; }

  /// Docker has restarted, so the containers get their time to start again.
  void start_over() {
    if (has_started()) memory_.entered = turn_.view.now.mono;
    memory_.healthy_since = memory_.steady_since = kNever;
    memory_.cursor = 0;
  }

  Next failure(const std::string& why, const std::string& container = {}) {
    if (old_) return Fail{"the old version does not run either: " + why};
    order_.culprit = container;
    return Fail{why};
  }

  /// Not a failure of the new version, so it stays.
  Next give_up(const std::string& why) {
    if (old_) return Done{};
    return Fail{why + ", so the new version stays unchecked. " + way_back(order_),
                Operation::State::kInterrupted};
  }

  std::optional<Next> take_look() {
    using enum Ailing::Kind;
    const Result<std::string>& answer = *turn_.answer;
    const auto found =
        answer ? from_json_text<WatchedProject>(*answer, "the containers") : fail(answer.error());
    if (found && !old_ && !found->stopped.empty() && !was_disturbed(turn_))
      return give_up(found->stopped + " was stopped or restarted");
    const std::string missing = found ? missing_service(*found, order_.pulled) : "";
    if (!found || !missing.empty()) {
      memory_.refused = found ? missing + " has no container" : found.error().message;
      start_over();
      if (!found) memory_.entered = turn_.view.now.mono;
      if (turn_.lasted(memory_.failing_since) < turn_.operation.patience) return std::nullopt;
      return old_ ? failure(memory_.refused) : give_up(memory_.refused);
    }
    if (!old_ && !has_new_image(*found, order_.pulled))
      return Fail{"the project still has its old images on " + turn_.operation.owner_name};
    Ailing worst;
    bool awaits_health = false;
    for (const WatchedContainer& one : found->containers) {
      // Such as a backup that ends after each run.
      const bool is_old = order_.pulled.old_images.contains(image_of_service(one));
      const bool has_worked = one.restarts <= 1 + turn_.since(memory_.entered) / kHasStarted;
      const bool has_ended = one.exit_code == 0 && one.started_ms > 0 &&
                             (is_old ? one.restarting || !one.runs : one.restarting && has_worked);
      // Its first health check may be later than that.
      const bool has_no_verdict = one.runs && !one.restarting && one.health == "starting" &&
                                  (has_started() || turn_.overdue(turn_.operation.patience));
      if (!order_.pulled.replicas.contains(one.service) ||
          order_.pulled.ailing.contains(one.service) || has_ended || has_no_verdict)
        continue;
      const Ailing own = ailment_of(one);
      awaits_health =
          awaits_health || ((own.kind == kStarting || own.kind == kUnhealthy) && one.restarts == 0);
      if (own.kind > worst.kind) worst = own;
    }
    runs_ = worst.kind == kNone;
    if (runs_) return std::nullopt;
    if (!found->stopped.empty() && has_started())
      return give_up(found->stopped + " was stopped or restarted");
    memory_.refused = worst.text;
    memory_.steady_since = kNever;
    memory_.cursor = 0;
    if (has_started() && (worst.kind == kStarting || is_started_by_kith(turn_))) start_over();
    if (worst.kind == kExited && turn_.lasted(memory_.failing_since) < kExitCounts)
      return std::nullopt;
    const bool is_final =
        has_started() ||
        (worst.kind == kExited && !was_disturbed(turn_) && !is_started_by_kith(turn_)) ||
        (worst.kind >= kCrashing && !awaits_health && turn_.overdue(kRoughStart));
    if (is_final || turn_.overdue(turn_.operation.patience))
      return failure(worst.text, worst.container);
    return std::nullopt;
  }

  std::optional<Next> take_probe() {
    const DrillPort& port = order_.ports.at(memory_.cursor);
    runs_ = static_cast<PortAnswer>(turn_.answer->value_or("0").front() - '0') >= port.before;
    if (runs_) return ++memory_.cursor, std::nullopt;
    memory_.refused =
        (port.site.empty() ? drill_endpoint(port, turn_.view.self, turn_.view).text() : port.site) +
        " does not answer as before";
    memory_.steady_since = kNever;
    if (has_started() ? turn_.lasted(memory_.failing_since) >= kSilenceLimit
                      : turn_.overdue(turn_.operation.patience))
      return failure(memory_.refused);
    return std::nullopt;
  }

  /// All containers run, and all ports have answered.
  std::optional<Next> note_answers() {
    memory_.failing_since = kNever;
    const Duration steady = turn_.lasted(memory_.steady_since);
    if (steady >= kHasStarted) (void)turn_.lasted(memory_.healthy_since);
    if (old_) return steady >= kOldVersionSteady ? std::optional<Next>(Done{}) : std::nullopt;
    memory_.refused.clear();
    // It ends only right after all have answered.
    const Duration watched =
        has_started() ? kHasStarted + turn_.since(memory_.healthy_since) : steady;
    if (memory_.subject != kLookSubject) memory_.answers_since = turn_.view.now.mono;
    const bool is_asked_again =
        has_started() &&
        std::ranges::count(order_.ports, PortAnswer::kServes, &DrillPort::before) != 0;
    if (watched >= order_.watch && (memory_.subject != kLookSubject || !is_asked_again))
      return Done{};
    if (is_asked_again &&
        (watched >= order_.watch || turn_.since(memory_.answers_since) >= kBetweenRequests))
      memory_.cursor = 0;
    return std::nullopt;
  }

  Turn& turn_;
  Memory& memory_;
  UpdateOrder& order_;
  const bool old_;
  bool runs_ = false;  ///< by the answer of this turn, nothing is wrong so far
};

/// The latest one that brings back the update's point, or null.
const Operation* restore_of(const Turn& turn) {
  const Operation* found = nullptr;
  const UpdateOrder& order = turn.operation.update;
  for (const Operation& one : turn.view.operations.all)
    if (one.kind == Operation::Kind::kRestore && one.restore.record.member == order.member &&
        one.restore.record.snapshot == point_id(order) && one.restore.record.path.empty() &&
        one.started >= order.started)
      found = &one;
  return found;
}

}  // namespace

std::optional<Next> guard_update(Turn& turn) {
  Operation& operation = turn.operation;
  const UpdateOrder& order = operation.update;
  const PartFate* part = fate_of_member(turn.project, order.member);
  if (turn.project.set == nullptr || !unit_or_empty(turn.project).projects.contains(order.member))
    return Fail{"the project was removed, or lost its protection", Operation::State::kInterrupted};
  const Duration age = std::chrono::milliseconds(turn.view.now.wall.ms - order.started.ms);
  if (order.point != 0 && !order.migrated && was_disturbed(turn) &&
      age > 2 * operation.patience + order.watch + kUndoLapses)
    return Fail{"it was held up for " + span_text(age) + ", so the project stays as it is. " +
                    way_back(order),
                Operation::State::kFailed};
  if (turn.project.set->primary != turn.view.self ||
      turn.project.set->phase != CopySet::Phase::kServing || part == nullptr ||
      part->state == PartFate::State::kLeft) {
    if (turn.project.set->primary != turn.view.self)
      operation.update.taken_from = operation.owner_name;
    turn.memory = {turn.view.now.mono};
    return Wait{"waiting for the project to run on a host"};
  }
  if (operation.state != Operation::State::kRunning || !was_disturbed(turn) ||
      operation.step == "watch")
    return std::nullopt;
  return Fail{order.taken_from.empty() ? operation.owner_name + " restarted"
                                       : "the project has left " + order.taken_from};
}

Next advance(const Pull& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (!turn.answer) return update_work(turn, UpdateWork::Job::kPull);
  const auto pulled = *turn.answer ? from_json_text<PulledImages>(**turn.answer, "the images")
                                   : fail(turn.answer->error());
  if (!pulled) return Fail{pulled.error().message};
  order.pulled = *pulled;
  const auto has_run = [&](const auto& one) { return order.rejected.contains(one.second); };
  const Duration age = std::chrono::milliseconds(
      std::clamp<int64_t>(turn.view.now.wall.ms - pulled->built.ms, 0, int64_t{1} << 42));
  const std::string why = pulled->newer.empty() ? " has no newer image for a service that runs."
                          : !order.retries && std::ranges::all_of(pulled->newer, has_run)
                              ? " is left alone, because the update to its newest image has been "
                                "undone before. `kith update " +
                                    order.member + "` tries it again."
                          : age < order.min_age
                              ? " waits, because its new image is only " + span_text(age) + " old."
                              : "";
  if (!why.empty())
    return turn.operation.add_note(order.member + why), Fail{{}, Operation::State::kFinished};
  return Done{};
}

Next advance(const NotePorts& /*step*/, Turn& turn) {
  std::vector<DrillPort>& ports = turn.operation.update.ports;
  size_t& at = turn.memory.cursor;
  if (turn.answer) {
    const std::string got = turn.answer->value_or("0");
    DrillPort& port = ports.at(at++);
    port.status = static_cast<uint16_t>(std::atoi(got.c_str() + 1));
    port.before = port.site.empty() ? static_cast<PortAnswer>(got.front() - '0')
                                    : site_answer(port, port.status);
  }
  if (at == ports.size()) return Done{};
  DrillPort asked = ports[at];
  asked.before = PortAnswer::kServes;
  return ProbePort{turn.view.self, asked};
}

Next advance(const TakePoint& step, Turn& turn) {
  Memory& memory = turn.memory;
  UpdateOrder& order = turn.operation.update;
  const std::string lack = "the standby cannot keep a restore point of it: ";
  if (turn.answer) {
    const auto taken = *turn.answer ? from_json_text<PointAnswer>(**turn.answer, "its answer")
                                    : fail(turn.answer->error());
    if (taken && !taken->series.empty() && !taken->series.front().times.empty()) {
      const PointSeries& point = taken->series.front();
      for (const StorageItem& item : fate_of_member(turn.project, order.member)->items)
        if (std::ranges::count(point.items, item) == 0)
          return Fail{lack + "it would lack " + item.text()};
      if (!step.at_stop) return order.stopped = true, Done{};
      order.point = point.times.front();
      order.rejected.clear();
      for (const auto& [tag, id] : order.pulled.newer) order.rejected.insert(id);
      order.started = turn.view.now.wall;
      return Done{};
    }
    memory.refused = taken ? "it has taken none" : taken.error().message;
    if (turn.overdue(kToReachPoint)) return Fail{lack + memory.refused};
    return Wait{memory.refused};
  }
  return RequestPoint{turn.project.unit->definition(order.member), memory.entered};
}

Next advance(const RunCompose& step, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (!turn.answer) return update_work(turn, step.job);
  if (!*turn.answer) return Fail{turn.answer->error().message};
  if (step.job == UpdateWork::Job::kUp) order.started = turn.view.now.wall;
  return Done{};
}

Next advance(const Watch& step, Turn& turn) {
  return step.of_old && !turn.operation.update.stopped ? Next(Done{})
                                                       : Watcher(step, turn).decide();
}

Next advance(const Examine& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (order.point == 0) return Done{};
  if (was_disturbed(turn) && awaits_containers(turn)) return Wait{};
  if (!turn.answer) return update_work(turn, UpdateWork::Job::kReadLog);
  const auto found = from_json_text<WatchedProject>(turn.answer->value_or(""), "the containers");
  order.log = found ? found->log : "";
  order.migrated = !found || has_new_image(*found, order.pulled) ||
                   !missing_service(*found, order.pulled).empty();
  if (!order.migrated) order.rejected.clear();
  return Done{};
}

Next advance(const RestorePoint& /*step*/, Turn& turn) {
  Operation& operation = turn.operation;
  Memory& memory = turn.memory;
  if (!operation.update.migrated) return Done{};
  const Operation* restore = restore_of(turn);
  if (restore != nullptr && restore->restore.defined) {
    for (const std::string& note : restore->notes) operation.add_note(note);
    return Done{};
  }
  if (restore != nullptr && turn.view.operations.live(*restore)) {
    memory.failing_since = kNever;
    return Wait{restore->doing};
  }
  if (turn.answer)
    memory.refused = *turn.answer ? "" : turn.answer->error().message;
  else if (restore != nullptr && !restore->error.empty() && memory.refused.empty())
    memory.refused = restore->error;
  const bool all_up = std::ranges::all_of(turn.project.set->record.standbys, [&](const auto& one) {
    return turn.view.reaches(one.first);
  });
  const Duration limit = std::max(operation.patience, all_up ? Duration{} : kUndoLapses);
  // The standby that has just returned gets its own time.
  if (all_up && memory.cursor != 0) memory.failing_since = kNever;
  memory.cursor = all_up ? 0 : 1;
  if (turn.lasted(memory.failing_since) >= limit && !memory.refused.empty())
    return Fail{"the new version stays, because its data could not be restored: " + memory.refused +
                (all_up ? "" : " Once the standby is back, " + way_back(operation.update))};
  if (memory.asked && turn.since(*memory.asked) < kBetweenTries) return Wait{memory.refused};
  return update_work(turn, UpdateWork::Job::kRestore);
}

Next advance(const StartOld& /*step*/, Turn& turn) {
  if (!turn.operation.update.stopped) return Done{};
  // Docker goes on with a stop whose client has gone, and would end what this has found running.
  if (turn.resumed && turn.operation.update.point == 0 && turn.memory.cursor == 0) {
    if (!std::exchange(turn.answer, std::nullopt)) return update_work(turn, UpdateWork::Job::kStop);
    turn.memory.cursor = 1;
  }
  if (awaits_containers(turn)) return Wait{};
  if (turn.answer && *turn.answer && !(*turn.answer)->empty())
    turn.operation.add_note(**turn.answer);
  return repeat_work(turn, UpdateWork::Job::kGiveBack);
}

}  // namespace kith::op
