#include "fake_unit.h"

#include <algorithm>

#include "projects/unit_request.h"

namespace kith::sim {

FakeUnit::FakeUnit(World& world, FakeCopiers& copiers)
    : Checker("unit"),
      world_(world),
      copiers_(copiers),
      rng_(world.rng().split()),
      hosts_(world.size()) {
  copiers.cleared = std::bind_front(&FakeUnit::cleared, this);
  copiers.unit_runs = [this](size_t host) { return task_on(host) != nullptr; };
}

const FakeEngine::Container* FakeUnit::task_on(size_t host) const {
  for (const auto& [id, container] : world_.host(host).engine().containers())
    if (container.info.status == ContainerStatus::kRunning &&
        container.info.slot.service == names_.service())
      return &container;
  return nullptr;
}

bool FakeUnit::gate_open(size_t host) const {
  const FakeEngine::Container* task = task_on(host);
  return task != nullptr && !task->fenced && task->info.task_id == hosts_[host].task;
}

const CopySet* FakeUnit::set_on(size_t host) const {
  if (!world_.host(host).agent_up()) return nullptr;
  return world_.host(host).node().work().storage().copy_set_of({names_.service(), 1, {}});
}

const FakeUnit::Containers* FakeUnit::definition(size_t host, const std::string& project) const {
  const auto& volumes = copiers_.disk(host).volumes;
  const auto at = volumes.find(names_.definition(project));
  if (at == volumes.end() || at->second.writes.empty()) return nullptr;
  return &definitions_.at(at->second.writes.back());
}

bool FakeUnit::cleared(size_t host, size_t peer, const std::vector<StorageItem>& items) {
  Host& own = hosts_[host];
  return std::ranges::all_of(items, [&](const StorageItem& item) {
    return !is_definition(item) ||
           own.cleared[item].allows(world_.host(peer).id(), items, own.fresh);
  });
}

// --- The owner -----------------------------------------------------------------------------------

void FakeUnit::write(size_t host, const Containers& containers) {
  for (const StorageItem& item : containers.items) {
    const std::vector<uint64_t>& writes = copiers_.create(host, item).writes;
    expect(world_, "writes", writes.empty() || versions_[writes.back()] <= containers.version,
           [&] { return world_.host(host).name() + " runs an old image on " + item.text(); });
    versions_[copiers_.write(host, item)] = containers.version;
  }
}

void FakeUnit::compose_up(size_t host, const std::string& project, bool adds_volume) {
  Containers& containers = hosts_[host].docker[project];
  containers.author = host;
  containers.version = ++last_version_;
  if (adds_volume)
    containers.items.insert(
        {StorageItem::Kind::kVolume, project + "-" + std::to_string(containers.version)});
  hosts_[host].images.insert(containers.version);
  hosts_[host].fresh = true;
  world_.tell(world_.host(host).name() + ": " + project + " gets version " +
              std::to_string(containers.version) + (adds_volume ? " and a volume" : ""));
  write(host, containers);
}

void FakeUnit::owner_acts(size_t host, Rng& rng) {
  if (!origin_ && world_.host(host).agent_up()) {
    origin_ = host;
    for (const char* project : {"shop", "wiki"}) compose_up(host, project, true);
    Protection setting;
    setting.failover = "majority";
    const HostUnit unit = described(host, {names_.name, world_.host(host).id()});
    (void)world_.edit(host, CreateService{*with_protection(unit_spec(unit), &setting, true)});
    return;
  }
  const uint64_t what = rng.below(10);
  if (what < 2 && set_on(host) != nullptr) {
    const SimHost& to = world_.host(rng.below(world_.size()));
    world_.tell(world_.host(host).name() + ": the unit is moved to " + to.name());
    (void)world_.edit(host, MoveSlot{{names_.service(), 1, {}}, to.id()});
    return;
  }
  for (size_t at = 0; at < hosts_.size(); ++at)
    if (gate_open(at))
      compose_up(at,
                 what == 2       ? "new" + std::to_string(last_version_)
                 : what % 2 == 0 ? "shop"
                                 : "wiki",
                 what < 5);
}

// --- The agent -----------------------------------------------------------------------------------

void FakeUnit::take_over(size_t host, const HostUnit& unit) {
  Host& own = hosts_[host];
  const FakeCopiers::Disk& disk = copiers_.disk(host);
  for (const auto& entry : unit.projects) {
    const std::string& project = entry.first;
    const Containers* stored = definition(host, project);
    if (stored == nullptr) continue;
    if (stored->author != host) own.docker[project] = {stored->version, stored->items, host};
    const Containers& made = own.docker.at(project);
    const std::string start = world_.host(host).name() + " starts version " +
                              std::to_string(made.version) + " of " + project;
    expect(world_, stored->author == host ? "restarts" : "takeovers",
           own.images.contains(made.version), [&] { return start + " without its image"; });
    for (const StorageItem& item : made.items)
      expect(world_, "volumes",
             disk.volumes.contains(item) && !disk.volumes.at(item).writes.empty(),
             [&] { return start + " without " + item.text(); });
  }
}

void FakeUnit::record(size_t host, const HostUnit& unit) {
  Host& own = hosts_[host];
  for (const auto& [project, summary] : unit.projects) {
    const Containers* stored = definition(host, project);
    if (own.docker.contains(project) &&
        (gate_open(host) || (stored != nullptr && stored->author == host)) &&
        (stored == nullptr || *stored != own.docker.at(project)))
      stored =
          &(definitions_[copiers_.write(host, unit.definition(project))] = own.docker.at(project));
    if (stored == nullptr) continue;
    Clearance& clearance = own.cleared[unit.definition(project)] = {0, {}, stored->items};
    for (size_t peer = 0; peer < hosts_.size(); ++peer) {
      if (world_.connected(host, peer) && rng_.chance(1, 2))
        hosts_[peer].images.insert(stored->version);
      if (hosts_[peer].images.contains(stored->version))
        clearance.peers.insert(world_.host(peer).id());
    }
  }
  own.fresh = false;
}

HostUnit FakeUnit::described(size_t host, HostUnit unit) {
  unit.projects.clear();
  for (const auto& [project, containers] : hosts_[host].docker) {
    unit.projects[project] = {.items = containers.items, .runs = true};
    copiers_.create(host, unit.definition(project));
  }
  return unit;
}

void FakeUnit::follow(size_t host, const HostUnit& unit) {
  const ClusterView view = world_.host(host).node().view(world_.host(host).now());
  const Project project = project_named(view, unit.name);
  if (!may_follow_changes(project, view) || *project.unit != unit) return;
  HostUnit next = described(host, unit);
  next.joining = joining_items(unit, next, items_on_standbys(project, view));
  const ServiceEntry* service = project.service(unit.service());
  if (next != unit)
    (void)world_.edit(host, UpdateService{service->doc.id, service->version_index,
                                          with_unit(service->doc.spec_json, next)});
}

/// A host whose gate has opened later ends the turn of every other, until that gets a new task.
void FakeUnit::check_one_writer(size_t host) {
  const std::string& task = hosts_[host].task;
  if (turns_.insert(task).second) latest_turn_ = task;
  expect(world_, "writers", task == latest_turn_, [&] {
    return world_.host(host).name() + " writes after another host has opened its gate";
  });
}

void FakeUnit::now_and_then(World& world) {
  if (world.now() < next_step_) return;
  next_step_ = world.now() + std::chrono::milliseconds(100);
  for (size_t host = 0; host < hosts_.size(); ++host) {
    Host& own = hosts_[host];
    const CopySet* set = set_on(host);
    const std::shared_ptr<const HostUnit> unit = set != nullptr ? set->policy.unit : nullptr;
    if (const auto* task = task_on(host); task && unit && own.task != task->info.task_id) {
      own.task = task->info.task_id;
      take_over(host, *unit);
      record(host, *unit);
    }
    if (gate_open(host) && world.host(host).up()) check_one_writer(host);
    if (gate_open(host) && rng_.chance(1, 4))
      for (const auto& [project, containers] : own.docker) write(host, containers);
    check_standby(host);
    const bool holds = unit && (task_on(host) || set->primary == world.host(host).id());
    if (!world.host(host).up() || (unit && !holds)) own.cleared.clear();
    // Docker's events reach the agent late.
    if (!holds || !rng_.chance(1, 5)) continue;
    record(host, *unit);
    if (gate_open(host)) follow(host, *unit);
  }
}

/// It could be promoted at any moment.
void FakeUnit::check_standby(size_t host) {
  const auto& copies = copiers_.disk(host).standbys;
  const auto last_write = [&](const StorageItem& item) -> uint64_t {
    const auto at = copies.find(item);
    return at == copies.end() || at->second.torn || at->second.writes.empty()
               ? 0
               : at->second.writes.back();
  };
  for (const auto& copy : copies) {
    const auto stored = definitions_.find(last_write(copy.first));
    if (stored == definitions_.end() || stored->second.author == host) continue;
    for (const StorageItem& item : stored->second.items)
      expect(world_, "definitions", versions_[last_write(item)] <= stored->second.version, [&] {
        return world_.host(host).name() + " has " + item.text() + " with an older definition";
      });
  }
}

}  // namespace kith::sim
