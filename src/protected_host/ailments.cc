#include "protected_host/ailments.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace kith::protected_host {
namespace {

constexpr const char* kOutOfMemory = "was killed for lack of memory";
/// Docker reports a kill for memory and the exit that it causes in either order.
constexpr int64_t kSameKillMs = 5000;
/// A run that ends with 0 after this long may be a worker's whole job.
constexpr Duration kShortestWork = std::chrono::seconds(2);
constexpr int kSigtermStatus = 143;

}  // namespace

void Ailments::Course::follow(const Inspected& container, const LastExit& exit, Instant now) {
  if (container.restart_count < restart_count || container.was_stopped == true)
    *this = {container.restart_count, ran};
  if (fails_until <= now) failure.clear(), fails_until = kNever, inherits = false;
  if (container.restart_count > restart_count && exit.at != WallTime{}) {
    restart_count = container.restart_count;
    // An application may exit a few times until its database answers.
    const bool lasted = std::exchange(runs_since, kNever) <= now - kRecoveredAfter;
    std::erase_if(crashes, [&](Instant at) { return at <= now - kCrashesCountFor; });
    if (exit.code != 0 && lasted) crashes.push_back(now);
    if (crashes.size() > kSlowLoop) crashes.erase(crashes.begin());
    const bool memory = std::abs(exit.at.ms - exit.memory_kill.ms) <= kSameKillMs;
    if (inherits && exit.code != 0) fails_until = now + kCrashesCountFor;
    if (memory || (exit.code != 0 && (crashes.size() == kSlowLoop || !failure.empty()))) {
      failure = memory ? kOutOfMemory : "keeps crashing with status " + std::to_string(exit.code);
      fails_until = now + kCrashesCountFor;
    }
  }
  ran = ran || container.active();
  if (container.state == Inspected::State::kRunning) runs_since = std::min(runs_since, now);
}

void Ailments::update(const std::map<std::string, Inspected>& containers, Instant now,
                      const std::map<std::string, LastExit>& exits) {
  std::erase_if(courses_, [&](const auto& one) { return !containers.contains(one.first); });
  for (const auto& [id, one] : containers) {
    const auto [course, fresh] = courses_.try_emplace(id, Course{one.restart_count});
    if (fresh && one.restart_count > 0)
      course->second.inherits = true, course->second.fails_until = now + kCrashesCountFor;
    course->second.follow(one, exits.contains(id) ? exits.at(id) : LastExit{}, now);
    // A program may end with 0 after it has printed what is wrong.
    const bool ends_at_once =
        std::cmp_greater_equal(one.restart_count, kSlowLoop) &&
        std::chrono::milliseconds(one.finished.ms - one.started.ms) < kShortestWork;
    if (one.state == Inspected::State::kRestarting && (one.exit_code != 0 || ends_at_once))
      recovers_at_[id] = kNever;
    else if (const auto at = recovers_at_.find(id); at != recovers_at_.end())
      at->second = std::min(at->second, now + kRecoveredAfter);
    // Docker calls a paused container unhealthy.
    if (one.active() && !one.paused && one.health == Health::kUnhealthy)
      unhealthy_[one.name] = kNever;
  }
  for (auto& [name, until] : unhealthy_) {
    const auto runs = std::ranges::find_if(containers, [&, &wanted = name](const auto& one) {
      return one.second.name == wanted && one.second.active();
    });
    if (runs == containers.end())
      until = std::min(until, now + kRecoveredAfter);
    else if (runs->second.health == Health::kUnhealthy ||
             (runs->second.health == Health::kStarting && until > now))
      until = kNever;
    else
      until = now;
  }
  std::erase_if(unhealthy_, [&](const auto& one) { return one.second <= now; });
  std::erase_if(recovers_at_, [&](const auto& one) {
    const auto at = containers.find(one.first);
    return at == containers.end() || !at->second.active() || one.second <= now;
  });
}

std::optional<Ailment> Ailments::of(const Inspected& container) const {
  if (!container.active() || container.paused) return Ailment::kStopped;
  if (recovers_at_.contains(container.id)) return Ailment::kRestarting;
  if (container.health == Health::kUnhealthy || unhealthy_.contains(container.name))
    return Ailment::kUnhealthy;
  return std::nullopt;
}

std::string Ailments::last_failure(const Inspected& container, const UnitProject& before) const {
  const auto ailment = before.not_up.find(container.name);
  const bool had_failed = before.failures.contains(container.name);
  const bool stayed_down =
      had_failed && ailment != before.not_up.end() && ailment->second == Ailment::kStopped;
  // It has failed on another host, and a takeover does not start it.
  // This host's container may be from an earlier stay, at whose end it was stopped.
  if (container.state == Inspected::State::kCreated ||
      (stayed_down && container.was_stopped == true))
    return had_failed ? before.failures.at(container.name) : "";
  if (container.was_stopped != false) return {};
  if (container.out_of_memory) return kOutOfMemory;
  if (container.exit_code == 0) return {};
  // The other statuses can also be those of an earlier power cut or fencing on this host.
  const auto course = courses_.find(container.id);
  const bool watched = stayed_down || (course != courses_.end() && course->second.ran);
  if (!container.crashed && (!watched || container.exit_code == kSigtermStatus)) return {};
  return "has exited with status " + std::to_string(container.exit_code);
}

std::map<std::string, std::string> Ailments::failures(std::span<const Container> recorded,
                                                      const DockerView& docker,
                                                      const UnitProject& before) const {
  // `docker compose stop` leaves no trace on a container that has failed before.
  WallTime given_up;
  if (std::ranges::none_of(recorded, &Container::wanted))
    for (const Container& one : recorded)
      if (const Inspected* seen = docker.find(one.id); seen != nullptr && seen->was_stopped == true)
        given_up = std::max(given_up, seen->finished);
  std::map<std::string, std::string> out;
  for (const Container& one : recorded) {
    const Inspected* seen = docker.find(one.id);
    // After a takeover, its container may not have been created yet.
    if (seen == nullptr && !one.wanted && before.failures.contains(one.name))
      out[one.name] = before.failures.at(one.name);
    if (seen == nullptr) continue;
    std::string failure;
    if (seen->active() && courses_.contains(one.id)) {
      const Course& course = courses_.at(one.id);
      const bool inherited =
          course.failure.empty() && course.inherits && before.failures.contains(one.name);
      failure = inherited ? before.failures.at(one.name) : course.failure;
    } else if (!seen->active() && !one.wanted && given_up <= std::max(seen->finished, WallTime{})) {
      failure = last_failure(*seen, before);
    }
    if (!failure.empty()) out[one.name] = std::move(failure);
  }
  return out;
}

bool Ailments::is_unproven(const Inspected& container, bool before) const {
  if (container.paused) return before;
  if (container.active()) return of(container) || container.health == Health::kStarting;
  // A one-off, such as a migration, can be done before the check of its image has run.
  const bool done = container.state == Inspected::State::kExited && container.exit_code == 0 &&
                    !container.restarts;
  return container.crashed || (before && (!done || unhealthy_.contains(container.name)));
}

Instant Ailments::next_deadline() const {
  Instant next = kNever;
  for (const auto& [id, at] : recovers_at_) next = std::min(next, at);
  for (const auto& [id, course] : courses_) next = std::min(next, course.fails_until);
  return next;
}

}  // namespace kith::protected_host
