#include "inplace/docker/starter.h"

#include <algorithm>

#include "inplace/docker/marks.h"
#include "io/in_parallel.h"
#include "io/loop.h"

namespace kith::inplace {
namespace {

constexpr Duration kLongestStart = std::chrono::minutes(2);
constexpr Duration kLongestStop = std::chrono::minutes(10);

bool is_up(const Observed& one) {
  return one.state == Observed::State::kRunning &&
         (one.health == Health::kNone || one.health == Health::kHealthy);
}

/// By itself or by `docker stop`.
bool has_ended_well(const Observed& one) {
  constexpr int kKilled = 137, kTerminated = 143;
  return one.state == Observed::State::kExited && one.error.empty() &&
         (one.exit_code == 0 || one.exit_code == kKilled || one.exit_code == kTerminated);
}

}  // namespace

std::vector<std::string> Starter::startable(Instant now) const {
  std::vector<std::string> out;
  for (const auto& [id, watch] : watched_) {
    const Observed* one = docker_.find(id);
    const auto blocks = [&, waited = now - watch.since](const auto& other) {
      const auto its = watched_.find(other.first);
      return start_waits_for(*one, other.second,
                             its != watched_.end() && its->second.tried == Instant::min(), waited);
    };
    if (one != nullptr && !watch.started && watch.tried <= now - kRetry &&
        std::ranges::none_of(docker_.containers, blocks))
      out.push_back(id);
  }
  return out;
}

Status Starter::advance(const std::set<std::string>& sound) {
  const Instant now = read_now().mono;
  for (const std::string& id : marks_in(owed_))
    if (docker_.find(id) != nullptr) watched_.try_emplace(id, now).first->second.started = false;
  const volumes::Engine patient = docker_.engine.with_timeout(kLongestStart);
  for (std::vector<std::string> ids; !(ids = startable(now)).empty();) {
    in_parallel(ids.size(), [&](size_t i) {
      const auto started = patient.ask("POST", "/containers/" + ids[i] + "/start");
      Watch& watch = watched_.at(ids[i]);
      watch = {watch.since, read_now().mono, bool(started), started ? "" : started.error().message};
      if (started) unmark(owed_, ids[i]);
    });
    docker_.note({.containers = {ids.begin(), ids.end()}});
    if (Status read = docker_.refresh(); !read) return read;
  }
  std::erase_if(watched_, [&](const auto& entry) {
    const auto& [id, watch] = entry;
    const Observed* one = docker_.find(id);
    if (one == nullptr) unmark(owed_, id);
    return one == nullptr || (watch.started && (!sound.contains(id) || has_ended_well(*one) ||
                                                (is_up(*one) && now >= watch.tried + kWatchedFor)));
  });
  return {};
}

void Starter::describe(const std::string& id, UnitProject& project) const {
  const auto at = watched_.find(id);
  const Observed* one = docker_.find(id);
  if (at == watched_.end() || one == nullptr || is_up(*one)) return;
  const std::string subject = "container " + one->name;
  const std::string advice = ". See `docker logs " + one->name + "`";
  if (!at->second.error.empty())
    project.trouble = subject + " cannot start: " + at->second.error;
  else if (at->second.started && one->state != Observed::State::kRunning)
    project.trouble = subject + " exits with status " + std::to_string(one->exit_code) + advice;
  else if (at->second.started && one->health == Health::kUnhealthy)
    project.trouble = subject + " is unhealthy" + advice;
  else
    project.starting = true;
}

Instant Starter::next_deadline() const {
  const Instant now = read_now().mono;
  Instant next = kNever;
  for (const auto& [id, watch] : watched_)
    if (const Observed* one = docker_.find(id); !watch.started || (one && is_up(*one)))
      next = std::min(next, std::max(watch.tried + (watch.started ? kWatchedFor : kRetry),
                                     now + std::chrono::seconds(1)));
  return next;
}

void stop_containers(const DockerState& docker, std::vector<const Observed*> containers) {
  const volumes::Engine patient = docker.engine.with_timeout(kLongestStop);
  while (!containers.empty()) {
    std::vector<const Observed*> free;
    for (const Observed* one : containers)
      if (std::ranges::none_of(containers, [&](auto* other) { return needs(*other, *one); }))
        free.push_back(one);
    if (free.empty()) free = containers;
    in_parallel(free.size(), [&](size_t i) {
      (void)patient.ask("POST", "/containers/" + free[i]->id + "/stop");
    });
    for (const Observed* one : free) std::erase(containers, one);
  }
}

}  // namespace kith::inplace
