#include "copier/output/part_containers.h"

#include <fcntl.h>

#include <algorithm>

#include "copier/copy_host.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

constexpr size_t kContainerIdSize = 64;

tl::unexpected<Error> try_again(const Error& error) {
  return fail(ErrorCode::kUnavailable, error.message);
}

/// Docker answers an inspection only once the container's start is over.
Result<std::vector<Engine::Container>> running_after_starts(const Engine& engine,
                                                            const Items& items) {
  auto running = engine.running();
  const Items definitions = project_definitions(items);
  if (!running || definitions.empty()) return running;
  const auto live = open_root(UnitFiles::of(definitions.front()).live);
  if (!live) return fail(live.error());
  const Status waited = each_name(live->get(), [&](std::string_view name) -> Status {
    const std::string id(name.substr(0, kContainerIdSize));
    const auto listed = std::ranges::find(*running, id, &Engine::Container::id);
    if (listed != running->end() && !listed->restarting) return {};
    const auto answer = engine.ask("GET", "/containers/" + id + "/json");
    return answer || answer.error().code == ErrorCode::kNotFound ? Status{} : fail(answer.error());
  });
  return waited ? engine.running() : fail(waited.error());
}

/// 0 if the process has ended.
uint64_t network_of(const std::string& process) {
  struct stat info {};
  return stat((process + "/ns/net").c_str(), &info) == 0 ? info.st_ino : 0;
}

/// ext4 and XFS can finish such a write without a sync.
bool writes_through(int pid) {
  constexpr int kThrough = O_DIRECT | O_DSYNC;
  constexpr std::string_view kFlags = "\nflags:\t";
  const std::string folder = "/proc/" + std::to_string(pid) + "/fdinfo/";
  const auto descriptors = open_root(folder);
  bool found = false;
  if (descriptors)
    (void)each_name(descriptors->get(), [&](const char* name) {
      const std::string info = read_file(folder + name).value_or("");
      const size_t at = info.find(kFlags);
      const long flags =
          at == std::string::npos ? 0 : std::strtol(&info[at + kFlags.size()], nullptr, 8);
      found = found || ((flags & kThrough) == kThrough && (flags & O_ACCMODE) != O_RDONLY);
      return Status{};
    });
  return found;
}

Result<PartContainer> describe(const Engine::Container& container, int pid, bool writes) {
  const std::string process = "/proc/" + std::to_string(pid);
  const auto freezer = freezer_of(container.id, pid);
  const auto group = freezer ? ControlGroup::of(process, container.id) : fail(freezer.error());
  const uint64_t network = network_of(process);
  if (network == 0) return fail(ErrorCode::kUnavailable, container.name + " has stopped");
  if (!group) return fail(group.error());
  if (writes && std::ranges::any_of(processes_of({*freezer}), writes_through))
    return fail("container " + container.name +
                " writes with O_DIRECT and O_DSYNC, so kith cannot see its commits. Have it use "
                "fsync");
  return PartContainer{container.id, pid,     *group, *freezer,
                       writes,       network, false,  container.addresses};
}

}  // namespace

Result<std::vector<PartContainer>> part_containers(const CopyHost& host, const OutputOrder& order) {
  const auto running = running_after_starts(host.engine, order.items);
  if (!running) return try_again(running.error());
  const std::vector<std::string> projects = projects_defined_in(order.items);
  std::vector<PartContainer> out;
  std::set<uint64_t> owned;
  std::set<uint64_t> shared = {network_of("/proc/self")};
  for (const Engine::Container& container : *running) {
    const bool writes = std::ranges::any_of(order.items, [&](const StorageItem& item) {
      return host.places.is_used_by(container, item, host.ledger.find(item).value_or(Copy{}).path,
                                    true) ||
             container.writes_entry(item, order.items);
    });
    const bool own = projects.empty()
                         ? std::ranges::count(order.containers, container.id) != 0
                         : writes || std::ranges::count(projects, container.project) != 0;
    if (container.restarting || (!own && !container.joins_network)) continue;
    const auto pid = host.engine.process(container);
    if (!pid) return try_again(pid.error());
    if (!own) {
      shared.insert(network_of("/proc/" + std::to_string(*pid)));
      continue;
    }
    auto one = describe(container, *pid, writes);
    if (!one) return fail(one.error());
    if (!container.joins_network) owned.insert(one->network);
    out.push_back(std::move(*one));
  }
  if (projects.empty() && out.size() != order.containers.size())
    return fail(ErrorCode::kUnavailable, "a container has stopped");
  for (PartContainer& one : out)
    one.own_network = owned.contains(one.network) && !shared.contains(one.network);
  return out;
}

}  // namespace kith::copier
