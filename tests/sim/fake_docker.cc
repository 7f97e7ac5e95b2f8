#include "fake_docker.h"

#include <algorithm>

namespace kith::sim {
namespace {

using ContainerState = protected_host::Inspected::State;
using GateMark = protected_host::UnitMarks::Kind;

}  // namespace

UnitImage ComposeFile::image() const {
  const std::string key = project + "@" + std::to_string(version);
  return {project + ":latest", key, key};
}

std::vector<protected_host::Inspected> ComposeFile::containers() const {
  const auto of_service = [&](const std::string& service) {
    protected_host::Inspected one;
    one.kind = protected_host::Inspected::Kind::kCompose;
    one.project = project;
    one.folder = folder;
    one.name = project + "-" + service + "-1";
    one.service = service;
    one.replica = service + "/1";
    one.body = "{}";
    one.image = image();
    one.tag = one.image.name;
    one.networks = {project + "_default"};
    one.restarts = true;
    return one;
  };
  std::vector<protected_host::Inspected> out = {of_service("db")};
  out[0].mounts = mounts;
  if (port == 0) return out;
  out.push_back(of_service("web"));
  out[1].ports = {{"tcp", port}};
  out[1].body = R"({"HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":")" + std::to_string(port) +
                R"("}]}}})";
  out[1].depends_on = {{"db", "service_started"}};
  return out;
}

uint64_t version_of(const protected_host::Container& container) {
  return std::stoull(container.image.key.substr(container.image.key.find('@') + 1));
}

// --- Docker's API --------------------------------------------------------------------------------

std::vector<std::string> FakeDocker::ids_of(const std::string& project) const {
  std::vector<std::string> out;
  for (const auto& [id, one] : view_.containers)
    if (one.project == project) out.push_back(id);
  return out;
}

protected_host::DockerView FakeDocker::view() const {
  protected_host::DockerView out = view_;
  out.volumes = places.volumes();
  for (auto& [id, one] : out.containers)
    one.resumes =
        one.restarts && one.state == ContainerState::kExited && !stopped_by_hand_.contains(id);
  return out;
}

bool FakeDocker::mounts(const StorageItem& item) const {
  return std::ranges::any_of(view_.containers, [&](const auto& one) {
    return one.second.active() && one.second.mounts.contains(item);
  });
}

bool FakeDocker::holds(const StorageItem& item) const {
  return std::ranges::any_of(view_.containers,
                             [&](const auto& one) { return one.second.mounts.contains(item); });
}

bool FakeDocker::works(const Inspected& container) const {
  return container.active() &&
         !(frozen_ && marks.of_kind[static_cast<size_t>(GateMark::kLive)].contains(container.id));
}

void FakeDocker::create_network(const std::string& name, const std::string& preparation) {
  const std::string id = std::to_string(++last_id_);
  view_.networks.try_emplace(name, protected_host::DockerView::Network{
                                       .id = id, .request = "{}", .preparation = preparation});
  preparation.empty() ? (void)ahead.erase(view_.networks.at(name).id) : (void)ahead.insert(id);
}

void FakeDocker::remove_network(const std::string& name) {
  if (std::ranges::none_of(view_.containers,
                           [&](const auto& one) { return one.second.networks.contains(name); }))
    view_.networks.erase(name);
}

Result<std::string> FakeDocker::create(Inspected container) {
  for (const auto& [id, other] : view_.containers)
    if (other.name == container.name) return fail("the name " + other.name + " is in use");
  if (!images.contains(container.image.key)) return fail("no such image " + container.image.key);
  container.network_ids.clear();
  for (const std::string& name : container.networks) {
    if (!view_.networks.contains(name)) return fail("no such network " + name);
    container.network_ids.insert(view_.networks.at(name).id);
  }
  for (const auto& [item, writes] : container.mounts)
    if (item.kind == StorageItem::Kind::kVolume) (void)places.provide(item);
  const std::string id = container.id = host_ + "c" + std::to_string(1000 + ++last_id_);
  container.created = clock();
  if (slow_stops.contains(container.project))
    container.stop_grace = slow_stops.at(container.project);
  view_.containers[id] = std::move(container);
  events.changed();
  return id;
}

/// As `unit` in the script.
Status FakeDocker::pass_gate(const Inspected& container) {
  for (const protected_host::GateRule& rule : gate) {
    if (!rule.matches(container)) continue;
    const std::set<std::string> projects = rule.projects_of(container);
    if (!gate_open() || !std::ranges::includes(marks[GateMark::kOpen], projects)) {
      marks[GateMark::kRefused].insert(container.id);
      return fail("kith: the gate has refused it");
    }
    if (!marks[GateMark::kLive].insert(container.id).second) continue;
    if (projects.empty()) marks[GateMark::kFresh].insert(container.id + ".");
    for (const std::string& project : projects)
      marks[GateMark::kFresh].insert(container.id + "." + project);
  }
  return {};
}

Status FakeDocker::start(const std::string& id) {
  const auto at = view_.containers.find(id);
  if (at == view_.containers.end()) return fail(ErrorCode::kNotFound, "no such container");
  Inspected& container = at->second;
  if (container.active()) return {};
  stopped_by_hand_.erase(id);
  view_.stopped.erase(id);
  Status done = view_.has_networks_of(container) ? Status{} : fail("its network is not found");
  for (const UnitPort& port : container.ports)
    if (taken_ports.contains(port.number)) done = fail("address already in use");
  if (done) done = pass_gate(container);
  if (done) events.passed(container);
  for (const auto& [item, writes] : container.mounts)
    if (done) done = places.provide(item);
  container.error = done ? "" : done.error().message;
  container.exit_code = done ? 0 : 128;
  if (!done) return done;
  container.state = ContainerState::kRunning;
  container.pid = 1;
  events.started(container);
  events.changed();
  return {};
}

void FakeDocker::stop(const std::string& id, int exit_code) {
  const auto at = view_.containers.find(id);
  if (at == view_.containers.end() || !at->second.active()) return;
  if (works(at->second)) events.stopping(at->second);
  at->second.state = ContainerState::kExited;
  at->second.exit_code = exit_code;
  at->second.pid = 0;
  stopped_by_hand_.insert(id);
  view_.stopped.insert(id);
  events.changed();
}

Status FakeDocker::remove(const std::string& id) {
  if (const Inspected* seen = view_.find(id); seen != nullptr && seen->active())
    return fail("container " + seen->name + " is running");
  view_.stopped.erase(id);
  stopped_by_hand_.erase(id);
  if (view_.containers.erase(id) != 0) events.changed();
  return {};
}

// --- The owner's commands ------------------------------------------------------------------------

Status FakeDocker::compose_up(const ComposeFile& file, bool starts) {
  const UnitImage image = file.image();
  images.insert(image.key);
  tags[image.name] = image;
  create_network(file.project + "_default");
  std::vector<std::string> ids;
  for (const Inspected& wanted : file.containers()) {
    const auto old = std::ranges::find_if(
        view_.containers, [&](const auto& one) { return one.second.name == wanted.name; });
    if (old != view_.containers.end()) {
      const std::string id = old->first;
      if (old->second.image == image && old->second.mounts == wanted.mounts &&
          view_.has_networks_of(old->second)) {
        ids.push_back(id);
        continue;
      }
      stop(id);
      (void)remove(id);
    }
    const auto made = create(wanted);
    if (!made) return fail(made.error());
    ids.push_back(*made);
  }
  for (const std::string& id : ids)
    if (Status started = starts ? start(id) : Status{}; !started) return started;
  return {};
}

void FakeDocker::compose_stop(const std::string& project) {
  for (const std::string& id : ids_of(project)) stop(id);
}

void FakeDocker::compose_down(const std::string& project) {
  compose_stop(project);
  for (const std::string& id : ids_of(project)) (void)remove(id);
  view_.networks.erase(project + "_default");
  events.changed();
}

void FakeDocker::prune_containers() {
  for (const auto& [id, one] : std::map(view_.containers)) (void)remove(id);
}

void FakeDocker::prune_networks() {
  std::erase_if(view_.networks, [&](const auto& network) {
    return std::ranges::none_of(view_.containers, [&](const auto& one) {
      return one.second.active() && one.second.networks.contains(network.first);
    });
  });
  events.changed();
}

bool FakeDocker::prune_images() {
  const size_t pruned = std::erase_if(images, [&](const std::string& key) {
    return std::ranges::none_of(view_.containers,
                                [&](const auto& one) { return one.second.image.key == key; });
  });
  std::erase_if(tags, [&](const auto& tag) { return !images.contains(tag.second.key); });
  events.changed();
  return pruned != 0;
}

// --- The host ------------------------------------------------------------------------------------

void FakeDocker::stop_daemon(bool orderly) {
  for (auto& [id, one] : view_.containers) {
    if (!one.active()) continue;
    if (orderly && works(one)) events.stopping(one);
    one.state = ContainerState::kExited;
    one.exit_code = orderly ? 0 : 255;
    one.pid = 0;
  }
  view_.stopped.clear();
  up_ = false;
}

void FakeDocker::start_daemon() {
  up_ = true;
  for (const auto& [id, one] : view_.containers)
    if (one.restarts && one.state != ContainerState::kCreated && !stopped_by_hand_.contains(id))
      (void)start(id);
}

void FakeDocker::lose_power() {
  stop_daemon(false);
  std::set<std::string> fresh = marks[GateMark::kFresh];
  // The gate syncs only the mark for a container's own project, unless kith has started it.
  std::erase_if(fresh, [&](const std::string& file) {
    const Inspected* seen = view_.find(file.substr(0, file.find('.')));
    return seen != nullptr &&
           (file != seen->id + "." + seen->project || marks[GateMark::kOwed].contains(seen->id));
  });
  marks = {};
  marks[GateMark::kFresh] = std::move(fresh);
  clearances.clear();
  permitted_ = frozen_ = shutting_down = false;
}

// --- The watchdog --------------------------------------------------------------------------------

void FakeDocker::give_permit() {
  marks[GateMark::kLive].clear();
  ahead.clear();
  permitted_ = true;
  frozen_ = false;
}

void FakeDocker::end_group() {
  permitted_ = frozen_ = false;
  for (auto& [id, one] : view_.containers) {
    if (!one.active() || !marks[GateMark::kLive].contains(id)) continue;
    one.state = ContainerState::kExited;
    one.exit_code = 137;
    one.pid = 0;
    if (one.restarts) (void)start(id);
    events.changed();
  }
}

}  // namespace kith::sim
