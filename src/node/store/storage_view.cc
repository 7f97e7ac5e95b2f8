#include "node/store/storage_view.h"

#include <algorithm>
#include <tuple>

#include "engine/plan.h"
#include "node/store/compatibility.h"
#include "state/protection.h"

namespace kith {
namespace {

void add_hosts(const Catalog& catalog, std::span<const NodeView> nodes, StorageView& view) {
  std::map<NodeId, StorageView::Host> hosts;
  for (const NodeView& node : nodes)
    hosts[node.id] = {node.id, &node, nullptr, nullptr, catalog.info(node.id)};
  for (const auto& [id, doc] : catalog.storage()) {
    hosts[id].id = id;
    hosts[id].doc = doc.get();
  }
  for (const auto& [id, doc] : catalog.copies()) {
    hosts[id].id = id;
    hosts[id].copies = doc.get();
  }
  for (const auto& [key, transfer] : catalog.transfers()) view.transfers.push_back(transfer.get());
  for (const auto& [id, host] : hosts) view.hosts.push_back(host);
}

void add_records(const Catalog& catalog, StorageView::Service& service) {
  const ServiceDoc& doc = *service.doc;
  if (const auto at = catalog.storage_reports().find(doc.name);
      at != catalog.storage_reports().end())
    for (const auto& [node, report] : at->second) service.reports.try_emplace(node, &report);
  catalog.tasks_by_slot()->each_of(doc.name, [&](const TaskIndex::Entry& entry) {
    const TaskRecord& task = *entry.record;
    if (task.service_id == doc.id && present(task))
      service.tasks.push_back(
          {task.slot.index, task.node, task.state == TaskState::kRunning, task.term});
  });
  std::ranges::sort(service.tasks, {}, [](const StorageView::Task& task) {
    return std::tie(task.slot, task.term, task.node);
  });
  for (const auto& [node, refusals] : catalog.refusals())
    for (auto at = refusals.lower_bound({doc.name, 0, {}});
         at != refusals.end() && at->first.service == doc.name; ++at)
      if (at->second.generation == doc.generation)
        service.refusals.emplace_back(at->first.index, node);
}

std::string home_of(const Catalog& catalog, const HostUnit& unit) {
  const auto config =
      catalog.data().find(data_key(DataKind::kConfig, protection_config_name(unit.name)));
  if (config == catalog.data().end()) return {};
  return protection_in(config->second->labels).value_or(Protection{}).home;
}

}  // namespace

StorageView storage_view(const Catalog& catalog, std::span<const NodeView> nodes,
                         std::span<const StorageView::Service> drafts) {
  static const StorageNeeds kNoNeeds;
  std::map<std::string_view, StorageView::Service> services;
  for (const StorageView::Service& draft : drafts) services.emplace(draft.doc->name, draft);
  for (const auto& [name, needs] : catalog.storage_needs())
    services.emplace(name, StorageView::Service{catalog.services().at(name).get(), needs.get()});
  std::set<std::string> partners;
  for (const auto& [name, service] : services)
    partners.insert(service.needs->partners.begin(), service.needs->partners.end());
  for (const std::string& name : partners)
    if (const auto doc = catalog.services().find(name); doc != catalog.services().end())
      services.emplace(doc->first, StorageView::Service{doc->second.get(), &kNoNeeds});

  StorageView view;
  add_hosts(catalog, nodes, view);
  for (StorageView::Host& host : view.hosts) host.incompatible = is_incompatible(catalog, host.id);
  for (auto& [name, service] : services) {
    if (service.needs->empty() && !partners.contains(service.doc->name)) continue;
    add_records(catalog, service);
    if (const auto& unit = service.needs->copies.unit) service.home = home_of(catalog, *unit);
    view.services.push_back(std::move(service));
  }
  std::ranges::sort(view.services, {}, [](const StorageView::Service& service) {
    return std::tie(service.doc->created, service.doc->id);
  });
  return view;
}

bool unmounted(const StorageFacts& facts, const StorageDoc::Kept* kept) {
  const bool nothing = facts.presence == Presence::kMissing || facts.presence == Presence::kEmpty;
  if (!nothing || kept == nullptr || kept->mount.empty() || facts.mount.empty()) return false;
  return kept->mount != facts.mount && (kept->used != 0 || kept->presence != Presence::kEmpty);
}

StorageReport::Entry report_entry(const StorageNeed& need, const StorageFacts& facts,
                                  const StorageDoc::Kept* kept) {
  StorageReport::Entry entry{need.item.hash(), facts.presence, facts.bytes,   facts.modified,
                             facts.partial,    facts.share_id, facts.content, facts.inode};
  const bool exists = facts.presence != Presence::kMissing && facts.presence != Presence::kSlow;
  if (exists && !need.options.empty() && need.options != facts.options)
    entry.presence = Presence::kOtherOptions;
  if (unmounted(facts, kept)) entry.presence = Presence::kUnmounted;
  return entry;
}

}  // namespace kith
