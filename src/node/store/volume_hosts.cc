#include "node/store/volume_hosts.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <tuple>
#include <utility>

#include "failover/policy.h"

namespace kith {
namespace {

/// A host that was well when it vanished has failed. One of which nothing is known may have gone
/// down together with this one.
bool may_be_rebooting(const NodeView& node, const NodeInfo* info) {
  if (node.liveness == Liveness::kLeft) return false;
  if (info == nullptr) return true;
  return info->engine.present &&
         (info->shuts_down || !info->engine.up || (!info->ready && !info->held_down));
}

bool follows_volumes(const SlotKey& slot, const Catalog& catalog, const StoragePlan& plan) {
  const ServiceStorage* storage = plan.find(slot.service);
  const CopySet* set = plan.copy_set_of(slot);
  return keeps_anonymous_volumes(catalog.services().at(slot.service)->spec) &&
         (storage == nullptr || !storage->sent) && (set == nullptr || set->host.none());
}

}  // namespace

void VolumeHosts::find_last_uses(const Catalog& catalog) {
  last_uses_.clear();
  std::map<std::string_view, const ServiceDoc*> by_id;
  for (const auto& [node, doc] : catalog.storage())
    for (const auto& [key, count] : doc->anonymous) {
      if (by_id.empty())
        for (const auto& [name, service] : catalog.services()) by_id[service->id] = service.get();
      const size_t dot = key.find('.');
      const auto service = by_id.find(std::string_view(key).substr(0, dot));
      if (dot == std::string::npos || service == by_id.end()) continue;
      uint32_t index = 0;
      std::from_chars(key.data() + dot + 1, key.data() + key.size(), index);
      const uint32_t replicas = service->second->spec.replicas;
      if (index == 0 || (replicas != 0 && index > replicas)) continue;
      Use& last = last_uses_[{service->second->name, index, {}}];
      if (std::tie(count, node) <= std::tie(last.count, last.node)) continue;
      const auto found = doc->anonymous_written.find(key);
      last = {node, count};
      if (found != doc->anonymous_written.end()) last.written = found->second;
    }
  for (const auto& [node, doc] : catalog.storage())
    for (const auto& [key, count] : doc->anonymous_ended)
      for (auto& [slot, last] : last_uses_)
        if (count > last.count &&
            key == started_key(catalog.services().at(slot.service)->id, slot.index))
          last = {{}, count};
}

void VolumeHosts::update(const Catalog& catalog, const StoragePlan& plan,
                         std::set<std::string>& changed) {
  find_last_uses(catalog);
  const Kept before = std::exchange(kept_, {});
  const std::set<std::string> written_before = std::exchange(written_, {});
  for (const auto& [slot, use] : last_uses_) {
    if (use.node.none()) continue;
    const std::vector<SlotKey> group = plan.group_of(slot);
    // A pinned member decides, and so does one that has run on another host since.
    const auto leads_elsewhere = [&, &host = use.node](const SlotKey& member) {
      const NodeId theirs = last_use({member.service, 1, {}}).node;
      return member.index != 0 || (!theirs.none() && theirs != host);
    };
    if (!follows_volumes(slot, catalog, plan) || std::ranges::any_of(group, leads_elsewhere))
      continue;
    kept_[slot.service][slot.index] = use.node;
    const bool holds_data =
        use.written.value_or(true) && catalog.services().at(slot.service)->spec.replicas < 2;
    if (holds_data) written_.insert(slot.service);
    // A member that went ahead would take the whole group to another host.
    for (const SlotKey& member : group) {
      if (member.service == slot.service || !follows_volumes(member, catalog, plan)) continue;
      const uint32_t last = holds_data ? catalog.services().at(member.service)->spec.replicas : 1;
      for (uint32_t index = 1; index <= last; ++index)
        kept_[member.service].try_emplace(index, use.node);
      if (holds_data) written_.insert(member.service);
    }
  }
  std::ranges::set_symmetric_difference(written_before, written_,
                                        std::inserter(changed, changed.end()));
  for (const auto& [name, slots] : before)
    if (slots != kept(name)) changed.insert(name);
  for (const auto& [name, slots] : kept_)
    if (!before.contains(name)) changed.insert(name);
}

VolumeHosts::Use VolumeHosts::last_use(const SlotKey& slot) const {
  const auto at = last_uses_.find(slot);
  return at == last_uses_.end() ? Use{} : at->second;
}

std::map<uint32_t, NodeId> VolumeHosts::kept(const std::string& service) const {
  const auto at = kept_.find(service);
  return at == kept_.end() ? Kept::mapped_type{} : at->second;
}

NodeId VolumeHosts::kept_on(const SlotKey& slot) const {
  const auto at = kept_.find(slot.service);
  return at == kept_.end() || !at->second.contains(slot.index) ? NodeId{}
                                                               : at->second.at(slot.index);
}

bool VolumeHosts::expect(const NodeView& node, const NodeInfo* info, Instant now) {
  if (may_be_rebooting(node, info))
    return expected_until_.try_emplace(node.id, now + kPatience).first->second != kNever;
  expected_until_.erase(node.id);
  return false;
}

void VolumeHosts::overdue(Instant now, std::set<NodeId>& out) {
  for (auto& [node, until] : expected_until_)
    if (now >= until) {
      until = kNever;
      out.insert(node);
    }
}

Instant VolumeHosts::next_deadline() const {
  Instant next = kNever;
  if (last_uses_.empty()) return next;
  for (const auto& [node, until] : expected_until_) next = std::min(next, until);
  return next;
}

}  // namespace kith
