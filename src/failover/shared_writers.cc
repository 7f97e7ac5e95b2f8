#include "failover/shared_writers.h"

#include <algorithm>

#include "base/move_commands.h"
#include "state/protection.h"

namespace kith {
namespace {

/// StorageFacts::share_id. Nothing if the item is no share there, or an empty folder that may be
/// none.
std::optional<uint64_t> share_on(const StorageHosts& hosts, const StorageView::Service& service,
                                 const StorageItem& item, uint32_t host) {
  const StorageReport::Entry* entry = hosts.reported(service, item, host);
  if (entry == nullptr || hosts[host].node == nullptr || entry->share_id == 0 ||
      entry->presence == Presence::kEmpty)
    return std::nullopt;
  return entry->share_id;
}

/// Such as the files under the mount point of a share that is not mounted.
bool is_local_data(const StorageHosts& hosts, const StorageView::Service& service,
                   const StorageItem& item, uint32_t host) {
  const Presence found = hosts.presence(service, item, host);
  return !share_on(hosts, service, item, host) &&
         (found == Presence::kData || found == Presence::kFile) &&
         hosts.reported(service, item, host) != nullptr;
}

/// The host has its own files where a task of it has used a share. Or the service has never run on
/// those files, and could run on a share with others.
bool is_left_under_share(const StorageHosts& hosts, const StorageView::Service& service,
                         const StorageItem& item, uint32_t host) {
  if (item.kind != StorageItem::Kind::kPath || !is_local_data(hosts, service, item, host))
    return false;
  if (const StorageDoc::Kept* kept =
          hosts[host].doc == nullptr ? nullptr : hosts[host].doc->find(item);
      kept != nullptr && kept->presence == Presence::kShared && kept->used != 0)
    return true;
  const StorageReport::Entry* own = hosts.reported(service, item, host);
  // A global service may well use a disk on one host, and a share on another.
  if (own->inode == 0 || is_global(service.doc->spec) ||
      std::ranges::count(service.tasks, hosts[host].id, &StorageView::Task::node) != 0)
    return false;
  bool differs = false;
  for (const uint32_t client : hosts.having(service, item, Presence::kShared)) {
    const StorageReport::Entry* theirs = hosts.reported(service, item, client);
    if (theirs == nullptr || theirs->inode == 0) continue;
    if (theirs->inode == own->inode) return false;  // it is the share's server
    differs = differs || contains(hosts.allowed(service), client);
  }
  for (uint32_t slot = 1; differs && slot <= service.doc->spec.replicas; ++slot)
    if (hosts.started(*service.doc, slot, host) != 0) return false;
  return differs;
}

/// It writes to the volume of a plugin that does not say that all hosts see the same data.
bool may_be_local(const StorageHosts& hosts, const StorageView::Service& service) {
  return std::ranges::any_of(service.needs->items, [&](const StorageNeed& need) {
    return need.writes && need.item.kind == StorageItem::Kind::kVolume &&
           std::ranges::any_of(hosts.rostered(), [&](uint32_t host) {
             const StorageReport::Entry* entry = hosts.reported(service, need.item, host);
             return entry != nullptr && entry->presence == Presence::kShared &&
                    entry->share_id == 0;
           });
  });
}

/// A tying mount that is neither may hold data that no host reports, as a disk's device does.
bool is_shared_or_system(const MountSpec& mount, const SharedWriter& writer) {
  if (mount.type == "bind")
    return system_path(clean_path(mount.source)) ||
           writer.sources.contains(clean_path(mount.source));
  const auto device = mount.driver_options.find("device");
  return is_shared_volume(mount) ||
         writer.sources.contains(device == mount.driver_options.end() ? mount.source
                                                                      : clean_path(device->second));
}

}  // namespace

std::optional<SharedWriter> shared_writer_on(const StorageHosts& hosts,
                                             const StorageView::Service& service, uint32_t host) {
  const ServiceSpec& spec = service.doc->spec;
  if (!is_plain_single(spec)) return std::nullopt;
  const SharedWriter before = service.doc->shared_writer.value_or(SharedWriter{});
  SharedWriter out{tying_mounts(spec), {}, hosts[host].id, before.leased};
  bool writes = writes_shared_volume(spec);
  for (const StorageNeed& need : service.needs->items) {
    if (!need.data) continue;
    const auto here = share_on(hosts, service, need.item, host);
    const auto sees_it = [&](uint32_t other) {
      return share_on(hosts, service, need.item, other) == here;
    };
    if (here && hosts.where(sees_it).size() > 1)
      out.sources[need.item.name] = *here;
    else if (before.sources.contains(need.item.name))
      out.sources[need.item.name] = before.sources.at(need.item.name);
    else
      return std::nullopt;
    writes = writes || need.writes;
  }
  const auto untied = [&](const MountSpec& mount) {
    return !ties_to_host(mount) || is_shared_or_system(mount, out);
  };
  return writes && std::ranges::all_of(spec.mounts, untied) ? std::optional(out) : std::nullopt;
}

bool gains_by_lease(const StorageHosts& hosts, const StorageView& view, const StoragePlan& plan,
                    const StorageView::Service& service) {
  if (hosts.rostered().size() < kHostsForMajority || may_be_local(hosts, service)) return false;
  const SlotKey slot{service.doc->name, 1, {}};
  if (const CopySet* set = plan.copy_set_of(slot); set != nullptr && !set->items.empty())
    return false;
  StorageHosts::Set allowed = hosts.allowed(service);
  for (const SlotKey& member : plan.group_of(slot)) {
    if (member.service == slot.service) continue;
    if (member.index != 0) return false;  // it is pinned
    for (const StorageView::Service& other : view.services)
      if (other.doc->name == member.service) allowed = intersect(allowed, hosts.allowed(other));
  }
  return allowed.size() > 1;
}

bool has_other_share(const StorageHosts& hosts, const StorageView::Service& service,
                     const StorageItem& item, uint32_t host) {
  const std::optional<SharedWriter>& writer = service.doc->shared_writer;
  if (!writer || !writer->sources.contains(item.name))
    return is_left_under_share(hosts, service, item, host);
  // Its last host may have mounted the share anew, as from a server with another name.
  if (writer->host == hosts[host].id) return is_local_data(hosts, service, item, host);
  return hosts.reported(service, item, host) != nullptr &&
         share_on(hosts, service, item, host) != writer->sources.at(item.name);
}

void accept_local_data(const StorageView& view, const NodeId& node, ServiceDoc& doc) {
  const StorageHosts hosts(view);
  const auto host = hosts.find(node);
  for (const StorageView::Service& service : view.services)
    if (service.doc->name == doc.name && host && doc.shared_writer)
      for (const StorageNeed& need : service.needs->items)
        if (has_other_share(hosts, service, need.item, *host))
          doc.shared_writer->sources.erase(need.item.name);
}

Reason wait_for_writer(const StorageHosts& hosts, const StorageUnit& unit) {
  const ServiceDoc& doc = unit.doc();
  if (!doc.shared_writer || (doc.shared_writer->leased && doc.policy_change == 0)) return {};
  const auto host = hosts.find(doc.shared_writer->host);
  if (!host || hosts[*host].node == nullptr || hosts.present(*host) || hosts.successor(*host))
    return {};
  // Records of tasks are on no disk, so a host that is unheard of may have one.
  bool may_run = hosts[*host].info == nullptr;
  for (const StorageView::Task& task : unit.service->tasks) {
    const auto at = hosts.find(task.node);
    if (at && hosts.present(*at)) return {};
    may_run = may_run || at == host;
  }
  std::vector<std::string> others;
  for (const uint32_t other : hosts.allowed(*unit.service))
    if (other != *host && hosts.usable(other)) others.push_back(hosts.name(other));
  if (!may_run || others.empty()) return {};
  std::string needs = "a lease, which kith sets up while three hosts and most voters are up";
  if (hosts.rostered().size() < kHostsForMajority)
    needs = "three hosts, of which one can be a witness";
  else if (may_be_local(hosts, *unit.service))
    needs =
        "the label io.kith.failover=majority, since its volume plugin may keep the data on one "
        "host";
  return {ReasonCode::kWriterUnreachable,
          unit.key(),
          hosts.name(*host),
          {move_commands(unit.key().text(), others), needs}};
}

}  // namespace kith
