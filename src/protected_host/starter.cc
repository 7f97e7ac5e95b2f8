#include "protected_host/starter.h"

#include <algorithm>
#include <utility>

#include "protected_host/start_order.h"

namespace kith::protected_host {
namespace {

bool is_up(const Inspected& one) {
  return one.state == Inspected::State::kRunning &&
         (one.health == Health::kNone || one.health == Health::kHealthy);
}

/// By itself or by `docker stop`.
bool has_ended_well(const Inspected& one) {
  constexpr int kKilled = 137, kTerminated = 143;
  return one.state == Inspected::State::kExited && one.error.empty() &&
         (one.exit_code == 0 || one.exit_code == kKilled || one.exit_code == kTerminated);
}

/// By project: the longest grace period in it, and in the projects that it needs.
std::map<std::string, Duration> stop_waves(const std::vector<const Inspected*>& containers) {
  std::map<std::string, Duration> out;
  for (const Inspected* one : containers)
    out[one->project] = std::max({out[one->project], one->stop_grace, kDefaultStopGrace});
  for (bool raised = true; std::exchange(raised, false);)
    for (const Inspected* one : containers)
      for (const Inspected* other : containers)
        if (needs(*one, *other) && out[one->project] < out[other->project]) {
          out[one->project] = out[other->project];
          raised = true;
        }
  return out;
}

}  // namespace

std::vector<std::string> Starter::startable(const DockerView& docker, Instant now) const {
  std::set<std::string> untried;
  for (const auto& [id, watch] : watched_)
    if (watch.tried == Instant::min()) untried.insert(id);
  const StartOrder order(docker, std::move(untried));
  std::vector<std::string> out;
  for (const auto& [id, watch] : watched_)
    if (const Inspected* one = docker.find(id);
        one != nullptr && watch.state == Watch::State::kOwed && watch.tried <= now - kRetry &&
        !order.waits(*one, now - watch.since))
      out.push_back(id);
  return out;
}

void Starter::advance(Step& step, const std::set<std::string>& due,
                      const std::set<std::string>& sound) {
  using enum Watch::State;
  const DockerView& docker = step.sight.docker;
  const Instant now = step.now.mono;
  for (const std::string& id : due) {
    Watch& watch = watched_.try_emplace(id, Watch{now}).first->second;
    if (std::exchange(watch.state, kOwed) != kAsked) continue;
    const auto error = step.sight.start_errors.find(id);
    watch.tried = now;
    watch.error = error == step.sight.start_errors.end() ? "" : error->second;
    if (!watch.error.empty()) continue;
    watch.state = kStarted;
    // Or a start that the gate has refused before would be owed again, and undo a stop.
    step.mark(unit_, UnitMarks::Kind::kRefused, id, false);
    step.mark(unit_, UnitMarks::Kind::kOwed, id, false);
  }
  std::erase_if(watched_, [&](const auto& entry) {
    const auto& [id, watch] = entry;
    const Inspected* one = docker.find(id);
    if (one == nullptr || watch.state != kStarted) return one == nullptr || !due.contains(id);
    return !sound.contains(id) || has_ended_well(*one) || docker.stopped.contains(id) ||
           (is_up(*one) && now >= watch.tried + kWatchedFor);
  });
  Start start{startable(docker, now)};
  for (const std::string& id : start.containers) watched_.at(id).state = kAsked;
  if (!start.containers.empty()) step.add(std::move(start));
}

void Starter::describe(const Inspected& container, UnitProject& project) const {
  const auto at = watched_.find(container.id);
  if (at == watched_.end() || is_up(container)) return;
  const bool started = at->second.state == Watch::State::kStarted;
  const std::string subject = "container " + container.name;
  const std::string advice = ". See `kith logs " + container.name + "`";
  if (!at->second.error.empty())
    project.trouble = subject + " cannot start: " + at->second.error;
  else if (started && container.state != Inspected::State::kRunning)
    project.trouble =
        subject + " exits with status " + std::to_string(container.exit_code) + advice;
  else if (started && container.health == Health::kUnhealthy)
    project.trouble = subject + " is unhealthy" + advice;
  else
    project.starting = true;
}

Instant Starter::next_deadline(const DockerView& docker, Instant now) const {
  Instant next = kNever;
  for (const auto& [id, watch] : watched_) {
    const bool started = watch.state == Watch::State::kStarted;
    if (const Inspected* one = docker.find(id); !started || (one && is_up(*one)))
      next = std::min(next, std::max(watch.tried + (started ? kWatchedFor : kRetry),
                                     now + std::chrono::seconds(1)));
  }
  return next;
}

std::set<std::string> later_waves(const std::vector<const Inspected*>& containers) {
  const std::map<std::string, Duration> waves = stop_waves(containers);
  Duration first{};
  for (const auto& [project, wave] : waves) first = std::max(first, wave);
  std::set<std::string> out;
  for (const auto& [project, wave] : waves)
    if (wave < first) out.insert(project);
  return out;
}

Stop stop_order(std::vector<const Inspected*> containers, bool in_waves) {
  std::map<std::string, Duration> waves = stop_waves(containers);
  Stop out;
  for (std::vector<const Inspected*> earlier; !containers.empty();) {
    std::vector<const Inspected*> free;
    for (const Inspected* one : containers)
      if (std::ranges::none_of(containers, [&](auto* other) { return needs(*other, *one); }))
        free.push_back(one);
    if (free.empty()) free = containers;
    for (const Inspected* one : free) {
      Stop::One& next = out.containers.emplace_back(Stop::One{one->id, one->stop_grace});
      for (const Inspected* other : earlier)
        if (needs(*other, *one)) next.after.insert(other->id);
      if (in_waves) next.wave = waves.at(one->project);
      std::erase(containers, one);
    }
    earlier.insert(earlier.end(), free.begin(), free.end());
  }
  return out;
}

}  // namespace kith::protected_host
