#include "node/edits/restored_data.h"

#include <algorithm>
#include <set>

#include "engine/plan.h"
#include "failover/storage_hosts.h"
#include "node/store/storage_needs.h"
#include "node/store/storage_view.h"

namespace kith {
namespace {

using HadData = std::map<std::string, BackedUpData>;

/// Also those of slots that are scaled away.
std::vector<StorageNeed> data_needs(ServiceDoc doc) {
  if (!doc.homes.empty() && doc.homes.rbegin()->first > doc.spec.replicas)
    doc.spec.replicas = doc.homes.rbegin()->first;
  std::vector<StorageNeed> needs = storage_needs(doc).items;
  std::erase_if(needs, [](const StorageNeed& need) { return !need.data; });
  return needs;
}

/// On how many hosts the service keeps separate data under this name, at most.
size_t separate_copies(const ServiceDoc& doc, const StorageNeed& need, const StorageHosts& hosts) {
  std::set<NodeId> places;
  if (is_global(doc.spec)) {
    for (const uint32_t host : hosts.suiting(doc.spec))
      if (hosts[host].node != nullptr && !hosts.successor(host)) places.insert(hosts[host].id);
  } else if (need.slot == 0 && doc.spec.failover == Failover::kPinned) {
    for (const auto& [slot, home] : doc.homes)
      if (slot <= doc.spec.replicas || doc.spec.replicas == 0) places.insert(home);
  }
  return std::max<size_t>(places.size(), 1);
}

/// Only `kith move --no-copy` can choose an outdated copy, so only what it can move has any.
bool can_be_outdated(const ServiceDoc& doc, const BackedUpData& data) {
  return data.hosts == 1 && doc.spec.mode == ServiceMode::kReplicated &&
         (doc.spec.replicas < 2 || doc.spec.failover == Failover::kPinned);
}

bool remembers(const StorageView::Host& host, const StorageItem& item) {
  return host.doc != nullptr && host.doc->find(item) != nullptr;
}

std::optional<BackedUpData> data_in(const ServiceDoc& doc, const StorageNeed& need,
                                    const StorageHosts& hosts) {
  const StorageItem& item = need.item;
  if (hosts.awaited(doc, item)) return doc.storage.had_data->at(item.name);
  const StorageHosts::Set holders = hosts.where([&](uint32_t host) {
    const StorageView::Host& one = hosts[host];
    return hosts.used(item, host) != 0 ||
           (remembers(one, item) && one.doc->find(item)->presence != Presence::kEmpty) ||
           (one.copies != nullptr && one.copies->find(item) != nullptr);
  });
  if (holders.empty()) return std::nullopt;
  BackedUpData out{
      static_cast<uint32_t>(std::min(holders.size(), separate_copies(doc, need, hosts)))};
  if (!can_be_outdated(doc, out)) return out;
  const StorageHosts::Set last = hosts.last_home(item, holders);
  for (const uint32_t host : holders)
    if (!contains(last, host) && !hosts.successor(host) && remembers(hosts[host], item) &&
        hosts[host].doc->find(item)->presence != Presence::kMissing)
      out.outdated.push_back(hosts.name(host));
  return out;
}

/// For a backup that does not say. A volume that is already on another host than the slot's home
/// may be what a move has left there.
BackedUpData assumed_data(const ServiceDoc& doc, const StorageNeed& need,
                          const StorageHosts& hosts) {
  BackedUpData out{static_cast<uint32_t>(separate_copies(doc, need, hosts))};
  const auto home = doc.homes.find(std::max(need.slot, 1U));
  if (home == doc.homes.end() || doc.spec.failover != Failover::kPinned ||
      !can_be_outdated(doc, out))
    return out;
  for (uint32_t host = 0; host < hosts.size(); ++host)
    if (hosts[host].id != home->second && remembers(hosts[host], need.item))
      out.outdated.push_back(hosts.name(host));
  return out;
}

}  // namespace

void note_data(BackupSnapshot& backup, const Catalog& catalog, const Work& work) {
  const StorageView view = storage_view(catalog, work.nodes());
  const StorageHosts hosts(view);
  const std::string prefix = service_key({});
  for (auto& document : backup.documents) {
    if (!document->key.starts_with(prefix)) continue;
    const auto service = catalog.services().find(document->key.substr(prefix.size()));
    if (service == catalog.services().end() || service->second->spec.mounts.empty() ||
        catalog.unreadable().contains(document->key))
      continue;
    ServiceDoc doc = *service->second;
    // A host records its first use of a volume a moment after the start.
    bool has_run = false;
    catalog.tasks_by_slot()->each_of(doc.name, [&](const TaskIndex::Entry& task) {
      has_run = has_run ||
                (task.record->service_id == doc.id && task.record->state == TaskState::kRunning);
    });
    HadData had_data;
    for (const StorageNeed& need : data_needs(doc))
      if (const auto data = data_in(doc, need, hosts); data || has_run)
        had_data[need.item.name] = data.value_or(BackedUpData{});
    doc.storage.had_data = std::move(had_data);
    auto noted = std::make_shared<Document>(*document);
    noted->body = to_json(doc);
    document = std::move(noted);
  }
}

std::vector<std::string> await_data(ServiceDoc& doc, const Catalog& catalog, const Work& work) {
  const std::vector<StorageNeed> needs = data_needs(doc);
  if (needs.empty()) {
    doc.storage.had_data.reset();
    return {};
  }
  const StorageView view = storage_view(catalog, work.nodes());
  const StorageHosts hosts(view);
  if (!doc.storage.had_data) {
    HadData& assumed = doc.storage.had_data.emplace();
    for (const StorageNeed& need : needs) assumed[need.item.name] = assumed_data(doc, need, hosts);
  }
  std::vector<std::string> items;
  for (const StorageNeed& need : needs) {
    if (!hosts.awaited(doc, need.item)) continue;
    items.push_back(need.item.text());
    // Hosts list all of their volumes, so one that appears on such a host later is an import.
    for (uint32_t host = 0; host < hosts.size(); ++host)
      if (need.item.kind == StorageItem::Kind::kVolume && hosts.usable(host) &&
          !remembers(hosts[host], need.item))
        std::erase(doc.storage.had_data->at(need.item.name).outdated, hosts.name(host));
    for (const auto& [slot, home] : doc.homes)
      if (doc.spec.failover == Failover::kPinned && (need.slot == 0 || need.slot == slot))
        doc.storage.tentative[slot] = home;
  }
  forget_arrived_data(doc, catalog, work);
  return items;
}

void forget_arrived_data(ServiceDoc& doc, const Catalog& catalog, const Work& work) {
  if (!doc.storage.had_data) return;
  const StorageView view = storage_view(catalog, work.nodes());
  const StorageHosts hosts(view);
  // A mount that an update has removed stays, because a rollback brings it back.
  std::erase_if(*doc.storage.had_data, [&](const auto& one) {
    using enum StorageItem::Kind;
    return !hosts.awaited(doc, {one.first.starts_with('/') ? kPath : kVolume, one.first});
  });
  if (doc.storage.had_data->empty()) doc.storage.had_data.reset();
}

}  // namespace kith
