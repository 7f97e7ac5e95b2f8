#include "check_forecast.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

namespace kith::sim {
namespace {

/// The checker `lineage` has then judged the run, for which it needs every host.
constexpr Duration kBeforeFirstLoss = kSettle + std::chrono::seconds(31);
/// The forecast follows a change within this time.
constexpr Duration kBetweenLosses = std::chrono::seconds(30);
/// A lease period, two attempts and a start: src/lease/README.md. A set without a lease adds its
/// delay.
constexpr Duration kFailoverBound = std::chrono::seconds(30);
/// A task that has lost its voters has stopped by then.
constexpr Duration kLeaseRunsOut = std::chrono::seconds(20);
constexpr Duration kFailoverPoll = std::chrono::milliseconds(250);

/// Three of four times a host from which a task would fail over, since few hosts are.
size_t draw_lost_host(const World& world, size_t viewer, Rng& rng) {
  const FailoverInput input = world.host(viewer).node().failover_input();
  HostLoss loss(input);
  const std::vector<size_t> live = world.live();
  std::vector<size_t> sources = live;
  std::erase_if(sources, [&](size_t host) {
    return std::ranges::none_of(loss.without(world.host(host).id()), &TaskFate::replaced);
  });
  const std::vector<size_t>& hosts = sources.empty() || rng.chance(1, 4) ? live : sources;
  return hosts[rng.below(hosts.size())];
}

}  // namespace

void ForecastChecker::lose_hosts(World& world, const FakeCopiers& copiers) {
  if (world.live().size() < 2) return;
  if (world.now() - world.settled_since() < kBeforeFirstLoss) return count("runs too short");
  Rng rng = world.rng().split();
  lose_host(world, copiers, rng);
  if (world.live().size() < 2 || !world.violations().empty()) return;
  world.run_for(kBetweenLosses);
  lose_host(world, copiers, rng);
}

void ForecastChecker::lose_host(World& world, const FakeCopiers& copiers, Rng& rng) {
  const std::vector<size_t> live = world.live();
  const size_t viewer = live[rng.below(live.size())];
  const size_t lost = draw_lost_host(world, viewer, rng);
  std::vector<Survivor> pending = read_forecast(world, copiers, viewer, lost);
  count("crashes");
  world.tell("crash of " + world.host(lost).name() + " for good, as forecast by " +
             world.host(viewer).name());
  world.disturb();
  world.host(lost).crash();
  for (Duration waited = kFailoverPoll; !pending.empty(); waited += kFailoverPoll) {
    world.run_for(kFailoverPoll);
    const auto running = world.running();
    std::erase_if(pending, [&](const Survivor& survivor) {
      const bool runs = running.contains(survivor.slot);
      const bool due = survivor.within == Duration{} ? !runs || waited >= kLeaseRunsOut
                                                     : runs || waited >= survivor.within;
      if (due) judge(world, copiers, survivor, lost);
      return due;
    });
  }
}

std::vector<ForecastChecker::Survivor> ForecastChecker::read_forecast(World& world,
                                                                      const FakeCopiers& copiers,
                                                                      size_t viewer, size_t lost) {
  FailoverInput input = world.host(viewer).node().failover_input();
  input.has_image = {};  // simulated hosts confirm no images
  const std::vector<TaskFate> fates = HostLoss(input).without(world.host(lost).id());
  Forecasts services = forecast_services(input);
  std::vector<Survivor> out;
  for (const auto& [slot, hosts] : world.running()) {
    const auto fate = std::ranges::find(fates, slot, &TaskFate::slot);
    if (fate == fates.end()) {
      expect(world, "tasks", std::ranges::count(hosts, lost) == 0, [&, &key = slot] {
        return "the forecast overlooks " + key.text() + " on " + world.host(lost).name();
      });
      out.push_back({slot});
      continue;
    }
    if (!fate->replaced() || fate->kind == TaskFate::Kind::kUnsure) {
      expect(
          world, "tasks given up",
          fate->kind == TaskFate::Kind::kEnds || services[slot.service].survival != Survival::kYes,
          [&] { return fate->slot.text() + " would stay down, yet its service survives"; });
      continue;
    }
    Survivor survivor{slot, kFailoverBound};
    if (const CopySet* set = input.plan.copy_set_of(slot)) {
      if (!set->leased()) survivor.within += set->policy.delay;
      survivor.grouped = set->members.size() > 1;
    }
    if (fate->kind == TaskFate::Kind::kMoves)
      survivor.standby = promised_data(world, copiers, *fate);
    out.push_back(std::move(survivor));
  }
  return out;
}

/// The volumes are those that the container writes to, whatever the plan says of them.
std::map<StorageItem, Folder> ForecastChecker::promised_data(World& world,
                                                             const FakeCopiers& copiers,
                                                             const TaskFate& fate) {
  const size_t from = *world.index_of(fate.from);
  const size_t to = *world.index_of(fate.to);
  const std::map<StorageItem, Folder>& standbys = copiers.disk(to).standbys;
  std::map<StorageItem, Folder> out;
  for (const auto& [id, container] : world.host(from).engine().containers()) {
    if (container.info.slot != fate.slot || container.info.status != ContainerStatus::kRunning)
      continue;
    for (const StorageItem& item : container.writes) {
      const auto standby = standbys.find(item);
      const bool whole = standby != standbys.end() && !standby->second.torn &&
                         standby->second.within(copiers.disk(from).volumes.at(item));
      expect(world, "standbys", whole, [&] {
        return fate.slot.text() + " is forecast to keep its data, but " + world.host(to).name() +
               " has no standby of " + item.text();
      });
      if (whole) out.insert(*standby);
    }
  }
  return out;
}

void ForecastChecker::judge(World& world, const FakeCopiers& copiers, const Survivor& survivor,
                            size_t lost) {
  const std::vector<size_t> hosts = world.running()[survivor.slot];
  const std::string promise =
      survivor.slot.text() + " was forecast to survive the loss of " + world.host(lost).name();
  const char* about = survivor.within == Duration{} ? "tasks that go on"
                      : survivor.grouped            ? "failovers in groups"
                                                    : "failovers";
  expect(world, about, hosts.size() == 1,
         [&] { return promise + ", and runs " + std::to_string(hosts.size()) + " times"; });
  if (hosts.size() != 1) return;
  const std::map<StorageItem, Folder>& volumes = copiers.disk(hosts[0]).volumes;
  for (const auto& standby : survivor.standby) {
    const auto volume = volumes.find(standby.first);
    expect(world, "volumes", volume != volumes.end() && standby.second.within(volume->second),
           [&] { return promise + ", and lacks its standby's writes to " + standby.first.text(); });
  }
}

}  // namespace kith::sim
