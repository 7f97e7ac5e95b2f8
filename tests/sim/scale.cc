#include "scale.h"

#include <sys/resource.h>

#include <algorithm>
#include <cstdio>

namespace kith::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kPatience = 120s;

struct Cost {
  std::chrono::steady_clock::time_point wall = std::chrono::steady_clock::now();
  double cpu = 0;
  Instant at;
  uint64_t steps = 0;
  uint64_t starts = 0;  ///< of containers
};

rusage used() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return usage;
}

Cost cost_at(const World& world) {
  Cost cost;
  const rusage usage = used();
  cost.cpu = static_cast<double>(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
             static_cast<double>(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
  cost.at = world.now();
  cost.steps = world.steps();
  for (const auto& checker : world.checkers())
    if (checker->name() == "starts" && checker->judged().contains("starts"))
      cost.starts = checker->judged().at("starts");
  return cost;
}

/// Prints what was spent since `last`, and is the next `last`.
Cost report(const World& world, const char* phase, const Cost& last) {
  const Cost cost = cost_at(world);
  const double virtual_s = std::chrono::duration<double>(cost.at - last.at).count();
  const double wall = std::chrono::duration<double>(cost.wall - last.wall).count();
  std::printf(
      "%-28s %7.1f s virtual %8.1f s wall %8.1f s cpu %9llu steps %5llu starts %8.1f us/node-s "
      "%6ld MB\n",
      phase, virtual_s, wall, cost.cpu - last.cpu,
      static_cast<unsigned long long>(cost.steps - last.steps),
      static_cast<unsigned long long>(cost.starts - last.starts),
      virtual_s <= 0 ? 0.0
                     : (cost.cpu - last.cpu) * 1e6 / virtual_s / static_cast<double>(world.size()),
      used().ru_maxrss * 1024 / 1'000'000);
  std::fflush(stdout);
  return cost;
}

/// Of those that run something.
void lose_hosts(World& world, size_t count) {
  for (size_t i = world.size() - 1; i > 0 && count > 0; --i) {
    if (world.host(i).engine().running().empty()) continue;
    world.host(i).crash();
    --count;
  }
}

}  // namespace

void play_at_scale(World& world, Duration length) {
  const Cost begun = cost_at(world);
  Cost last = begun;
  const auto until = [&](const char* what, const std::function<bool()>& condition) {
    if (!world.run_until(condition, kPatience))
      world.violated("scale", std::string("not in time: ") + what);
    last = report(world, what, last);
  };
  const auto rest = [&](Duration time) {
    world.run_for(std::max(time, Duration{}));
    last = report(world, "rest", last);
  };
  std::map<std::string, uint32_t> replicas;
  const auto all_run = [&] {
    return std::ranges::all_of(
        replicas, [&](const auto& one) { return world.runs_exactly(one.first, one.second); });
  };

  world.start_all();
  until("all know all", [&] { return world.converged(); });
  rest(5s);
  for (const char* name : {"a", "b", "c", "d", "e"}) {
    replicas[name] = static_cast<uint32_t>(world.size() / 10 + 3);
    (void)world.create(world.rng().below(world.size()), name, replicas[name]);
  }
  until("five services run", all_run);
  lose_hosts(world, std::max<size_t>(1, world.size() / 100));
  until("lost hosts' work runs again", all_run);
  (void)world.scale(0, "a", replicas["a"] *= 2);
  until("a service has doubled", all_run);
  world.calm();
  until("the lost hosts are back", [&] { return world.converged(); });
  rest(30s);
  rest(begun.at + length - world.now());
  report(world, "all", begun);
}

}  // namespace kith::sim
