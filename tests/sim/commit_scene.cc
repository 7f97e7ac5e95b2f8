#include "commit_scene.h"

#include <algorithm>

#include "people.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;

/// The longest pause after a fallback, and a boot.
constexpr Duration kToBeSynchronous = 7min;

Duration up_to(Duration most, Rng& rng) {
  return Duration(static_cast<int64_t>(rng.below(static_cast<uint64_t>(most.count()))));
}

/// Each ends by itself, unless CommitScene::recover ends it sooner.
void trouble_replies(CommitScene& scene, Rng& rng) {
  World& world = scene.world;
  FakeCopiers& copiers = scene.copiers;
  const size_t primary = scene.primary;
  const size_t other = rng.chance(1, 2) ? scene.standby : scene.third;
  const size_t host = rng.chance(1, 2) ? primary : other;
  const Duration lasts = up_to(rng.chance(1, 2) ? 1s : 8s, rng);
  const auto begin = [&](const std::string& what, size_t at) {
    world.tell("fault: " + what + " " + world.host(at).name() + " for " +
               std::to_string(lasts / 1ms) + " ms");
  };
  switch (rng.below(12)) {
    case 0:
      return scene.restart_agent(host, lasts);
    case 1:
      begin("an orderly stop of the agent of", host);
      world.host(host).leave(Leave::kAgentStop);
      return world.at(lasts, [&world, host] { world.start(host); });
    case 2:
      return world.freeze_for(host, lasts);
    case 3:
      begin("the end of the copier of", host);
      return copiers.kill(host);
    case 4:
      begin("a hung copier on", host);
      copiers.hung.insert(host);
      return world.at(lasts, [&copiers, host] { copiers.hung.erase(host); });
    case 5:
      begin("no copier is reached by", primary);
      copiers.blocked = true;
      return world.at(lasts, [&copiers] { copiers.blocked = false; });
    case 6:
      begin("the primary is cut off from", other);
      world.net().cut(primary, other);
      return world.at(lasts, [&world, primary, other] { world.net().heal(primary, other); });
    case 7:
      begin("a slow link from the primary to", other);
      world.net().quality(primary, other) = {up_to(300ms, rng), 1ms + up_to(600ms, rng),
                                             static_cast<uint32_t>(rng.below(60)), 20};
      return world.at(lasts, [&world, primary, other] { world.net().as_default(primary, other); });
    case 8:
      scene.isolate(primary);
      return world.at(lasts, [&world, primary] { world.net().rejoin({primary}, world.size()); });
    case 9:
      begin("the end of the copier and the agent of", primary);
      copiers.kill(primary);
      return scene.restart_agent(primary, lasts);
    case 10:
      if (!copiers.output.has_orders(primary) || world.host(primary).frozen()) return;
      begin("the end of the watchdog of", primary);
      copiers.output.kill_watchdog(primary);
      return world.run_for(200ms);  // for its agent to start the next
    default:
      return scene.restart_container(rng);
  }
}

}  // namespace

CommitScene::CommitScene(World& scene, Workload workload, uint32_t copies, bool witnessed)
    : world(scene), copiers(add_copiers(scene)), copies_(copies) {
  // They judge what other runs cover, and take most of the time.
  for (const char* name :
       {"placement", "growth", "membership", "documents", "slots", "limits", "jobs", "addresses"})
    world.stop_watching(name);
  world.disturb();
  copiers.output.writes_per_commit = 1;
  if (workload == Workload::kProtectedHost) {
    unit_ = &FakeUnit::add_to(world, copiers);
    unit_->checker().knows_faults = false;
    world.host(2).no_docker = true;
  }
  world.host(2).only_votes = witnessed;
  world.start_all();
  wait_for(30s, [&] { return world.converged(); });
  world.run_for(3s);
  if (unit_ != nullptr) {
    unit_->add({.name = "base"});
    unit_->add({.name = "mail", .has_port = true});
    world.run_for(3s);
    unit_->protect({.stay = true});
    return;
  }
  (void)world.ask(0, CreateService{spec_of("quorum", 1)});
  if (workload == Workload::kTwoServices) (void)world.ask(0, CreateService{spec_of("peer", 1)});
}

std::string CommitScene::spec_of(const std::string& name, uint32_t replicas) const {
  // A copy that is too old would not take over.
  std::string spec = people::copied_spec(name, copies_, replicas);
  return spec.insert(spec.find(R"("io.kith.)"), R"("io.kith.volume-max-lag":"5m",)");
}

void CommitScene::scale_peer(uint32_t replicas) {
  if (!world.host(primary).agent_up()) return;
  const Node& node = world.host(primary).node();
  const auto peer = node.catalog().services().find("peer");
  if (peer == node.catalog().services().end()) return;
  world.tell("peer is scaled to " + std::to_string(replicas));
  (void)world.ask(primary,
                  UpdateService{peer->second->id, index_of(node.documents(), service_key("peer")),
                                spec_of("peer", replicas)});
}

bool CommitScene::wait_for(Duration limit, const std::function<bool()>& condition, Duration step) {
  for (const Instant until = world.now() + limit; world.violations().empty(); world.run_for(step)) {
    if (condition()) return true;
    if (world.now() >= until) break;
  }
  return false;
}

bool CommitScene::runs_on(size_t host) const {
  return !world.host(host).engine().running().empty();
}

bool CommitScene::is_synchronous() const {
  if (!world.host(primary).agent_up()) return false;
  const auto& records = world.host(primary).node().catalog().copies();
  const auto own = records.find(world.host(primary).id());
  return own != records.end() && !own->second->sync.empty() &&
         std::ranges::all_of(own->second->sync, [](const PublishedSync& part) {
           return part.cause == AsyncCause::kNone;
         });
}

uint64_t CommitScene::counted(std::string_view about) const {
  const Checker::Counts& all =
      (*std::ranges::find(world.checkers(), "commits", &Checker::name))->judged();
  return all.contains(about) ? all.at(about) : 0;
}

bool CommitScene::recover() {
  world.tell("all faults end");
  world.net().heal_all();
  copiers.hung.clear();
  copiers.blocked = false;
  const auto start_all = [&] {
    for (size_t host = 0; host < world.size(); ++host) {
      if (unit_ != nullptr) unit_->boot(host);
      world.host(host).boot();
      world.start(host);
    }
  };
  start_all();
  // A voter that has just started keeps no list, and a returning host may take the workload back.
  world.run_for(25s);
  Instant since = kNever;
  const bool steady = wait_for(kToBeSynchronous, [&] {
    start_all();
    for (size_t host = 0; host < world.size(); ++host)
      if (runs_on(host)) primary = host;
    since = runs_on(primary) && is_synchronous() ? std::min(since, world.now()) : kNever;
    return since <= world.now() - 3s;
  });
  if (!steady) return false;
  const CopySet& set = world.host(primary).node().work().storage().copy_sets.at(0);
  standby = *world.index_of(set.record.standbys.begin()->first);
  for (third = 0; third == primary || third == standby;) ++third;
  return true;
}

bool CommitScene::await_takeover() {
  const bool taken = wait_for(70s, [&] {
    for (size_t host = 0; host < world.size(); ++host)
      if (host != primary && runs_on(host)) return true;
    return false;
  });
  world.run_for(2s);
  return taken;
}

void CommitScene::cut_power(size_t host) {
  if (unit_ != nullptr) return unit_->cut_power(host);
  world.tell(world.host(host).name() + " loses its power");
  world.host(host).crash();
}

void CommitScene::isolate(size_t host) {
  world.tell(world.host(host).name() + " is cut off");
  world.net().isolate(host, world.size());
}

void CommitScene::restart_agent(size_t host, Duration away) {
  world.tell("the agent of " + world.host(host).name() + " is killed, for " +
             std::to_string(away / 1ms) + " ms");
  world.host(host).kill_agent();
  world.at(away, [&scene = world, host] { scene.start(host); });
}

void CommitScene::restart_container(Rng& rng) {
  if (unit_ != nullptr) return (void)unit_->update(unit_->any_project(rng));
  FakeEngine& engine = world.host(primary).engine();
  const auto running = engine.running();
  if (running.empty()) return;
  const std::string task = running[rng.below(running.size())]->task_id;
  world.tell("the container of " + task + " exits");
  engine.exit(task, 1);
}

void CommitScene::resume_for_a_moment() {
  for (size_t host = 0; host < world.size(); ++host) isolate(host);
  restart_agent(primary, 100ms);
  world.run_for(27s);
  world.tell(world.host(primary).name() + " reaches " + world.host(third).name() + " for a moment");
  world.net().heal(primary, third);
  wait_for(
      5s, [&] { return runs_on(primary); }, LinkQuality{}.delay / 2);
  world.net().heal_all();
  isolate(primary);
}

Duration play_commits(World& world, Duration length) {
  using enum CommitScene::Workload;
  Rng rng = world.rng().split();
  const auto workload = world.size() == 3 && rng.chance(1, 2) ? kProtectedHost
                        : rng.chance(1, 2)                    ? kService
                                                              : kTwoServices;
  const uint32_t copies = rng.chance(1, 4) ? 3 : 2;
  CommitScene scene(world, workload, copies,
                    world.size() == 3 && copies == 2 && world.seed() % 4 != 0);
  const Instant begun = world.now();
  while (world.violations().empty() && world.now() < begun + length) {
    if (!scene.recover()) {
      if (world.violations().empty())
        world.violated("commits", "the workload does not become synchronous");
      break;
    }
    if (workload == kTwoServices && rng.chance(1, 3))
      scene.scale_peer(static_cast<uint32_t>(rng.below(2)));
    world.run_for(up_to(10s, rng));
    if (rng.chance(1, 8)) {
      scene.resume_for_a_moment();
    } else {
      const auto troubles = [&](uint64_t count) {
        for (; count != 0; --count) {
          trouble_replies(scene, rng);
          world.run_for(up_to(rng.chance(1, 2) ? 600ms : 4s, rng));
        }
      };
      troubles(rng.below(4));
      rng.chance(1, 2) ? scene.cut_power(scene.primary) : scene.isolate(scene.primary);
      troubles(rng.below(2));
    }
    (void)scene.await_takeover();
  }
  if (world.violations().empty() && !scene.recover() && world.violations().empty())
    world.violated("commits", "in the end, the workload does not become synchronous");
  return begun.time_since_epoch();
}

}  // namespace kith::sim
