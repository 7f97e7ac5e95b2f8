#include "node/networks/overlay_feed.h"

#include <algorithm>
#include <utility>

#include "node/store/liveness.h"
#include "overlay/plan/index_claim.h"

namespace kith {

OverlayFeed::OverlayFeed(const NodeId& self, OverlayHost own) : own_(std::move(own)) {
  view_.self = self;
}

bool OverlayFeed::update(const Catalog& catalog, const Swim& swim, std::optional<uint32_t> index,
                         bool addresses_lead, Instant now) {
  const Layout layout{catalog.layout_changes(), swim.changes(), index, addresses_lead};
  const bool other_layout = std::exchange(layout_, layout) != layout;
  const uint64_t seen = std::exchange(attached_changes_, catalog.attached_changes());
  if (!other_layout && seen == attached_changes_) return false;
  if (other_layout) {
    view_.addresses_lead = addresses_lead;
    view_.networks = catalog.networks();
    view_.services = catalog.services();
    own_.index = index;
    update_hosts(catalog, swim);
  }
  for (const auto& [node, changed] : catalog.attached()) {
    if (!other_layout && changed <= seen) continue;
    // What a host says once it is back may be of before its death: all of it is as new.
    const bool back = !gone(node) && gone_.erase(node) > 0;
    if (gone(node)) gone_.insert(node);
    if (back) view_.records.erase(node);
    if (back) returned_.insert(node);
    if (back || changed > seen) update_records(node, catalog, swim, now);
  }
  return true;
}

void OverlayFeed::update_hosts(const Catalog& catalog, const Swim& swim) {
  const auto rostered = [&](const NodeId& node) { return catalog.roster().contains(node); };
  const auto owners = index_owners(catalog.claims(), rostered);
  view_.hosts.clear();
  for (const auto& [node, doc] : catalog.roster()) {
    OverlayHost& host = view_.hosts.try_emplace(view_.hosts.end(), node)->second;
    host.name = catalog.name_of(node);
    if (const NodeInfo* info = catalog.info(node)) {
      host.address = info->host_address;
      for (const LanAddress& lan : info->addresses) host.other_addresses.push_back(lan.address);
    }
    if (const auto claim = catalog.claims().find(node); claim != catalog.claims().end())
      if (owners.at(claim->second.index) == node) host.index = claim->second.index;
    host.liveness = liveness_of(swim.find(node), view_.self);
  }
  view_.hosts[view_.self] = own_;
}

void OverlayFeed::update_records(const NodeId& node, const Catalog& catalog, const Swim& swim,
                                 Instant now) {
  static const Catalog::Tasks kNone;
  const auto listed = catalog.tasks().find(node);
  const Catalog::Tasks& all = listed == catalog.tasks().end() ? kNone : listed->second;
  const Member* member = swim.find(node);
  const auto is_old = [&](const Catalog::Task& task) {
    return member != nullptr && task.epoch < member->epoch;
  };
  // After a reboot, the address of a task from before may be another task's.
  std::set<Ipv4> reused;
  if (std::ranges::any_of(all, [&](const auto& one) { return is_old(one.second); }))
    for (const auto& [id, task] : all)
      for (const Attachment& attachment : task.record->attachments)
        if (!is_old(task)) reused.insert(attachment.address);

  HostRecords::Tasks tasks;
  std::set<std::string> unconfirmed;
  for (const auto& [id, task] : all) {
    const auto lost = [&](const Attachment& one) { return reused.contains(one.address); };
    if (task.record->attachments.empty()) continue;
    if (is_old(task) && std::ranges::any_of(task.record->attachments, lost)) continue;
    if (is_old(task) && returned_.contains(node)) unconfirmed.insert(id);
    tasks.push_back(task.record);
  }
  if (unconfirmed.empty()) returned_.erase(node);
  HostRecords::Containers containers;
  if (const auto at = catalog.containers().find(node); at != catalog.containers().end())
    for (const auto& [id, container] : at->second) containers.push_back(container);
  auto& records = view_.records[node];
  records = host_records(std::move(tasks), std::move(containers), records.get(), now,
                         std::move(unconfirmed));
  if (records->empty()) view_.records.erase(node);
}

bool OverlayFeed::gone(const NodeId& node) const {
  const auto at = view_.hosts.find(node);
  return at == view_.hosts.end() || at->second.liveness == Liveness::kDead ||
         at->second.liveness == Liveness::kLeft;
}

}  // namespace kith
