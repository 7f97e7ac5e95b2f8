#include "keeper_driver.h"

#include <algorithm>
#include <utility>

#include "base/json.h"

namespace kith::sim {
namespace {

constexpr Duration kFileTakes = std::chrono::microseconds(200);
constexpr Duration kSyncTakes = std::chrono::milliseconds(10);
constexpr Duration kReadTakes = std::chrono::milliseconds(5);
constexpr Duration kContainerTakes = std::chrono::milliseconds(60);
constexpr Duration kNetworkTakes = std::chrono::milliseconds(200);
constexpr int kStepsOfAPass = 200;

}  // namespace

std::map<std::string, std::set<std::string>> KeeperDriver::served() const {
  std::map<std::string, std::set<std::string>> out;
  for (const auto& [unit, memory] : docker_.memory) out[unit] = memory.served.projects;
  return out;
}

// --- Passes --------------------------------------------------------------------------------------

void KeeperDriver::begin_pass(protected_host::HostOrders orders) {
  orders_ = std::move(orders);
  for (const auto& [unit, memory] : docker_.memory) orders_.units.try_emplace(unit);
  sight_.forget_answers();
  sight_.memory = docker_.memory;
  sight_.gate.reset();
  keeper_.begin_pass(orders_);
  steps_ = 0;
  blind_ = false;
  add_read();
}

Duration KeeperDriver::next_takes() const {
  return actions_.empty() ? Duration{} : actions_.front().takes;
}

std::optional<protected_host::HostReport> KeeperDriver::advance(Now now) {
  if (!actions_.empty()) {
    const Status done = actions_.front().perform();
    actions_.pop_front();
    if (!done) actions_.clear();
    if (blind_) {
      protected_host::HostReport report{.served = served(),
                                        .again = now.mono + std::chrono::seconds(2)};
      for (const auto& [unit, order] : orders_.units)
        report.units.emplace(unit, fail(done.error()));
      return report;
    }
    if (!done) {
      keeper_.failed(done.error());
      sight_.forget_answers();
      sight_.clearances.clear();
      sight_.memory = docker_.memory;
      sight_.gate.reset();
      add_read();
    }
    if (!actions_.empty()) return std::nullopt;
  }
  const std::vector<protected_host::Effect> effects = keeper_.step(sight_, now);
  if (effects.empty()) return keeper_.report(sight_, now.mono);
  if (++steps_ % kStepsOfAPass == 0)
    add({}, [this]() -> Status { return spins(), fail("its keeper does not come to an end"); });
  for (const protected_host::Effect& effect : effects)
    std::visit([&](const auto& one) { queue(one); }, effect);
  return std::nullopt;
}

UnitCandidates KeeperDriver::look(const HostUnit& unit, Now now) const {
  protected_host::Sight sight{.docker = docker_.view()};
  while (true) {
    protected_host::Step step(sight, now);
    if (auto found = keeper_.survey(step, unit, "/var/lib/docker")) return std::move(*found);
    for (const protected_host::Effect& effect : std::move(step).finish())
      answer(std::get<protected_host::Look>(effect), sight);
  }
}

std::string KeeperDriver::rehearse_copy(const protected_host::HostOrders& orders,
                                        const std::string& unit, const std::string& project,
                                        Now now) const {
  protected_host::Sight sight{.docker = docker_.view()};
  sight.memory = docker_.memory;
  while (true) {
    protected_host::Step step(sight, now);
    std::string why =
        protected_host::on_copy_obstacle(step, orders, orders.units.at(unit), project);
    if (!step.asks()) return why;
    for (const protected_host::Effect& effect : std::move(step).finish())
      answer(std::get<protected_host::Look>(effect), sight);
  }
}

// --- Effects -------------------------------------------------------------------------------------

void KeeperDriver::add(Duration takes, std::function<Status()> perform) {
  actions_.push_back({takes, std::move(perform)});
}

void KeeperDriver::add_read() {
  add(kReadTakes, [this] { return read(); });
}

Status KeeperDriver::read() {
  blind_ = !docker_.up();
  if (blind_) return fail("Docker does not answer");
  sight_.marks.clear();
  sight_.paths.clear();
  sight_.tags.clear();
  for (const auto& [unit, order] : orders_.units)
    (sight_.marks[unit] = docker_.marks).permit = docker_.gate_open();
  sight_.docker = docker_.view();
  return {};
}

void KeeperDriver::answer(const protected_host::Look& look, protected_host::Sight& sight) const {
  for (const protected_host::PathQuestion& one : look.paths)
    sight.paths[one] = docker_.places.look(one.path);
  for (const std::string& name : look.tags)
    sight.tags[name] = docker_.tags.contains(name) ? docker_.tags.at(name) : UnitImage{name};
  for (const UnitImage& image : look.images)
    sight.images[image.key] = docker_.images.contains(image.key);
  for (const StorageItem& item : look.definitions)
    sight.definitions.insert_or_assign(item, docker_.places.definition(item));
  for (const std::string& id : look.injected) sight.injected[id] = {};
  for (const std::string& address : look.addresses) sight.addresses[address] = false;
  if (look.plugins) sight.plugins.emplace();
  if (look.devices) sight.devices = HostDevices{};
  if (look.listeners) {
    sight.listeners.emplace();
    for (const uint16_t port : docker_.taken_ports) sight.listeners->push_back({"tcp", port});
  }
  if (look.shutting_down) sight.shutting_down = docker_.shutting_down;
}

void KeeperDriver::queue(const protected_host::Look& look) {
  add(kFileTakes, [this, look] { return answer(look, sight_), Status{}; });
}

void KeeperDriver::queue(const protected_host::SetMark& effect) {
  add(kFileTakes, [this, effect] {
    std::set<std::string>& names = docker_.marks[effect.kind];
    effect.present ? (void)names.insert(effect.name) : (void)names.erase(effect.name);
    return Status{};
  });
}

void KeeperDriver::queue(const protected_host::StoreDefinition& effect) {
  add(kSyncTakes, [this, effect] { return docker_.places.store(effect.item, effect.definition); });
}

void KeeperDriver::queue(const protected_host::SetClearance& effect) {
  add(kFileTakes, [this, effect] {
    docker_.clearances.erase(effect.item);
    if (effect.clearance) docker_.clearances[effect.item] = *effect.clearance;
    return Status{};
  });
}

void KeeperDriver::queue(const protected_host::Commit& effect) {
  if (effect.memory != docker_.memory)
    add(kSyncTakes, [this, memory = effect.memory] { return docker_.memory = memory, Status{}; });
  add(kFileTakes, [this, rules = effect.rules] { return docker_.gate = rules, Status{}; });
}

void KeeperDriver::queue(const protected_host::RemovePermit&) {
  add(kFileTakes, [this] { return docker_.remove_permit(), Status{}; });
}

void KeeperDriver::queue(const protected_host::RemoveMarks& effect) {
  add(kFileTakes, [this, effect] {
    sight_.marks.erase(effect.unit);
    sight_.clearances.clear();
    docker_.marks = {};
    docker_.clearances.clear();
    docker_.remove_permit();
    return Status{};
  });
}

Status KeeperDriver::remove(const std::string& id, bool replaced) {
  if (!docker_.up()) return fail("Docker does not answer");
  if (const auto at = docker_.containers().find(id);
      at != docker_.containers().end() && !at->second.active())
    removing(at->second, replaced);
  return docker_.remove(id);
}

void KeeperDriver::queue(const protected_host::Remove& effect) {
  for (const std::string& id : effect.containers)
    add(kContainerTakes, [this, id] { return (void)remove(id, false), Status{}; });
  add_read();
}

/// As protected_host/docker/recreation, up to the removal of what is replaced.
void KeeperDriver::prepare(const protected_host::Create& effect) {
  jobs_ = effect.jobs;
  for (protected_host::Creation& job : jobs_) {
    const protected_host::Container& recorded = job.recorded;
    if (docker_.images.contains(recorded.image.key))
      docker_.tags[recorded.tag] = recorded.image;
    else if (job.id.empty() && job.error.empty())
      job.error = "this host lacks the image that it ran, " + recorded.image.name;
  }
  for (const auto& [project, definition] : effect.definitions) {
    for (const auto& [name, request] : definition.networks) docker_.create_network(name);
    for (const auto& [tag, image] : definition.tags)
      if (docker_.images.contains(image.key)) docker_.tags[tag] = image;
  }
  for (const auto& [project, ids] : effect.replaced) {
    std::string error;
    std::set<std::string> successors;
    for (const protected_host::Creation& job : jobs_) {
      if (job.project != project) continue;
      successors.insert(job.recorded.replica);
      if (job.recorded.wanted && error.empty()) error = job.error;
    }
    for (const std::string& id : error.empty() ? ids : std::set<std::string>{})
      if (const auto at = docker_.containers().find(id); at != docker_.containers().end())
        if (const Status gone = remove(id, successors.contains(at->second.replica)); !gone)
          error = gone.error().message;
    for (protected_host::Creation& job : jobs_)
      if (job.project == project && job.error.empty()) job.error = error;
  }
  for (const auto& [name, volume] : effect.volumes)
    if (volume.removes() && !docker_.holds({StorageItem::Kind::kVolume, name}))
      docker_.places.remove_volume(name);
}

void KeeperDriver::create(protected_host::Creation& job,
                          const protected_host::Definition& definition) {
  if (!job.id.empty() || !job.error.empty()) return;
  protected_host::Inspected container;
  static_cast<protected_host::Container&>(container) = job.recorded;
  container.copied.clear();
  container.twins.clear();
  container.wanted = container.sound = false;
  container.kind = protected_host::Inspected::Kind::kCompose;
  container.project = job.project;
  container.folder = definition.folder;
  const auto made = docker_.up() ? docker_.create(container) : fail("Docker does not answer");
  (made ? job.id : job.error) = made ? *made : made.error().message;
}

Status KeeperDriver::provide(const std::string& name, const protected_host::Provision& network) {
  if (!docker_.up()) return fail("Docker does not answer");
  const Json request = Json::parse(network.request, nullptr, false);
  if (network.removes()) docker_.remove_network(name);
  if (network.creates())
    docker_.create_network(name,
                           text_of(&field(request, {"Labels", protected_host::kPreparedLabel})));
  return {};
}

void KeeperDriver::queue(const protected_host::Create& effect) {
  const auto order = std::make_shared<const protected_host::Create>(effect);
  if (effect.definitions.empty())
    for (const auto& network : effect.networks)
      add(kNetworkTakes, [this, network] { return provide(network.first, network.second); });
  add(kContainerTakes, [this, order] {
    return docker_.up() ? (prepare(*order), Status{}) : fail("Docker does not answer");
  });
  for (size_t i = 0; i < effect.jobs.size(); ++i)
    add(kContainerTakes, [this, order, i] {
      return create(jobs_[i], order->definitions.at(jobs_[i].project)), Status{};
    });
  add({}, [this] { return sight_.created = jobs_, Status{}; });
  add_read();
}

void KeeperDriver::queue(const protected_host::Start& effect) {
  for (const std::string& id : effect.containers)
    add(kContainerTakes, [this, id] {
      const Status started = docker_.up() ? docker_.start(id) : fail("Docker does not answer");
      sight_.start_errors.erase(id);
      if (!started) sight_.start_errors[id] = started.error().message;
      return Status{};
    });
  add_read();
}

void KeeperDriver::queue(const protected_host::Stop& effect) {
  std::multimap<Duration, protected_host::Stop::One, std::greater<>> waves;
  for (const protected_host::Stop::One& one : effect.containers) waves.emplace(one.wave, one);
  std::multimap<Duration, const protected_host::Stop::One*> ends;
  for (const auto& [wave, one] : waves) {
    Duration begins{};
    for (const auto& [end, other] : ends)
      if (one.waits_for(*other)) begins = end;
    ends.emplace(begins + (one.grace > protected_host::kDefaultStopGrace ? one.grace : Duration{}),
                 &one);
  }
  Duration passed{};
  for (const auto& [end, one] : ends)
    add(end - std::exchange(passed, end) + kContainerTakes,
        [this, id = one->id] { return docker_.stop(id), Status{}; });
  add_read();
}

}  // namespace kith::sim
