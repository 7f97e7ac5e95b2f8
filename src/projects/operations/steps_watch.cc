// The step of `kith update` that watches a version: src/projects/README.md.

#include <algorithm>
#include <utility>

#include "projects/operations/drill_plan.h"
#include "projects/operations/update_json.h"
#include "projects/operations/update_plan.h"
#include "projects/operations/update_steps.h"

namespace kith::op {
namespace {

constexpr Duration kBetweenLooks = std::chrono::seconds(1);
constexpr Duration kBetweenRequests = std::chrono::seconds(10);
/// What has been up for this long has started. A crash is then no longer a part of its start.
constexpr Duration kHasStarted = std::chrono::seconds(10);
/// A container may crash for this long while it waits for another.
constexpr Duration kRoughStart = std::chrono::seconds(60);
/// An exit may be the beginning of a restart of Docker.
constexpr Duration kExitCounts = std::chrono::seconds(5);
constexpr Duration kSilenceLimit = std::chrono::seconds(30);
constexpr Duration kOldVersionSteady = std::chrono::seconds(3);
constexpr const char* kLookSubject = "look";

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
    if (turn_.operation.of_host) return update_work(turn_, UpdateWork::Job::kLook);
    memory_.asked = turn_.view.now.mono;
    const auto found = watched_stack(turn_);
    turn_.answer = found ? Result<std::string>(json_text(*found)) : fail(found.error());
    return decide();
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
    return Fail{why + ", so the new version stays unchecked" + way_back_text(order_),
                Operation::State::kInterrupted};
  }

  std::optional<Next> take_look() {
    using enum Ailing::Kind;
    const Result<std::string>& answer = *turn_.answer;
    const auto found =
        answer ? from_json_text<WatchedProject>(*answer, "the containers") : fail(answer.error());
    if (found && !old_ && !found->stopped.empty() &&
        (!was_disturbed(turn_) || !turn_.operation.of_host))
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
      Ailing own = ailment_of(one);
      if (!one.reason.empty()) own.text = one.reason;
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

}  // namespace

Next advance(const Watch& step, Turn& turn) {
  return step.of_old && !turn.operation.update.stopped ? Next(Done{})
                                                       : Watcher(step, turn).decide();
}

}  // namespace kith::op
