#include "failover/storage_groups.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>

#include "base/defects.h"
#include "failover/policy.h"
#include "placement/wishes.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

/// Whether several hosts have the item, and none of them used it later than the others.
bool on_several_hosts(const StorageView::Service& service, const StorageNeed& need,
                      const StorageHosts& hosts) {
  if (need.item.kind == StorageItem::Kind::kPath)
    return hosts.having(service, need.item, Presence::kData).size() +
               hosts.having(service, need.item, Presence::kEmpty).size() >
           1;
  return hosts.last_home(need.item, hosts.holders(service, need.item)).size() > 1;
}

/// Whether each replica has its own copy of what they all mount. `alone`: no other service mounts
/// that.
bool spreads(const StorageView::Service& service, const StorageHosts& hosts, bool alone) {
  const ServiceDoc& doc = *service.doc;
  const ServiceSpec& spec = doc.spec;
  if (is_global(spec)) return true;
  if (spec.replicas < 2 || !service.needs->copies.project.empty()) return false;
  if (is_job(spec))
    return alone && std::ranges::all_of(service.needs->items, [&](const StorageNeed& need) {
             return !need.data || on_several_hosts(service, need, hosts);
           });
  const auto own_port = [](const PortSpec& port) { return port.host_mode && port.published != 0; };
  const auto own_data = [](const StorageNeed& need) { return need.slot != 0 && need.data; };
  if (spec.max_replicas_per_node != 0 || !spec.spread_preferences.empty() ||
      std::ranges::any_of(spec.ports, own_port) ||
      std::ranges::any_of(service.needs->items, own_data))
    return true;
  if (!pinned_replicas(spec)) return std::ranges::any_of(service.needs->items, &StorageNeed::data);
  std::set<NodeId> homes;
  std::set<NodeId> settled;
  for (const auto& [slot, home] : doc.homes) {
    if (slot > spec.replicas) continue;
    homes.insert(home);
    // A restored slot has run, although it may get another home.
    if (!doc.storage.tentative.contains(slot) || doc.storage.had_data) settled.insert(home);
  }
  if (settled.size() > 1 || !alone || homes.size() == 1) return settled.size() > 1;
  // The create has spread the homes if it knew of no volume. It could not know of folders.
  return std::ranges::all_of(service.needs->items, [&](const StorageNeed& need) {
    return !need.data || (need.item.kind == StorageItem::Kind::kVolume && !homes.empty()) ||
           on_several_hosts(service, need, hosts);
  });
}

class Joiner {
 public:
  explicit Joiner(size_t count) : parent_(count) { std::iota(parent_.begin(), parent_.end(), 0); }
  size_t root(size_t one) {
    while (parent_[one] != one) one = parent_[one] = parent_[parent_[one]];
    return one;
  }
  void join(size_t a, size_t b) {
    a = root(a);
    b = root(b);
    parent_[std::max(a, b)] = std::min(a, b);
  }

 private:
  std::vector<size_t> parent_;
};

struct Users {
  std::vector<size_t> all;
  std::vector<size_t> writers;  ///< the first unit of each service
};

std::map<StorageItem, Users> users_of(const std::vector<StorageUnit>& units,
                                      const StorageHosts& hosts) {
  std::map<StorageItem, Users> users;
  for (size_t first = 0, end = 0; first < units.size(); first = end) {
    const StorageView::Service& service = *units[first].service;
    while (end < units.size() && units[end].service == &service) ++end;
    for (const StorageNeed& need : service.needs->items) {
      const bool shareable =
          need.data || (need.item.kind == StorageItem::Kind::kPath && !need.system);
      if (!shareable || (need.slot == 0 && units[first].own_copies) ||
          hosts.shared(service, need.item))
        continue;
      for (size_t i = first; i < end; ++i) {
        if (!units[i].uses(need)) continue;
        users[need.item].all.push_back(i);
        std::vector<size_t>& writers = users[need.item].writers;
        if (need.data && (writers.empty() || writers.back() < first)) writers.push_back(i);
      }
    }
  }
  return users;
}

/// Readers of two folders do not share anything, even if one is in the other.
void join_users(const Users& a, const Users& b, const std::vector<StorageUnit>& units,
                const StorageHosts& hosts, Joiner& joiner) {
  for (const auto& [writing, other] : {std::pair(&a, &b), std::pair(&b, &a)})
    for (const size_t writer : writing->writers)
      for (const size_t unit : other->all)
        if (!hosts.apart(*units[writer].service, *units[unit].service)) joiner.join(writer, unit);
}

void join_by_storage(const std::vector<StorageUnit>& units, const StorageHosts& hosts,
                     Joiner& joiner) {
  const std::map<StorageItem, Users> users = users_of(units, hosts);
  for (const auto& [item, of_item] : users) {
    join_users(of_item, of_item, units, hosts, joiner);
    if (item.kind != StorageItem::Kind::kPath) continue;
    for (size_t slash = item.name.find('/', 1); slash != std::string::npos;
         slash = item.name.find('/', slash + 1)) {
      const auto above = users.find({item.kind, item.name.substr(0, slash)});
      // A backup tool that mounts /srv is not grouped with all below it.
      if (above != users.end() && !broad_folder(above->first.name))
        join_users(above->second, of_item, units, hosts, joiner);
    }
  }
}

void join_by_namespace(const std::vector<StorageUnit>& units, Joiner& joiner) {
  std::map<std::string_view, size_t> first_unit;
  for (size_t i = 0; i < units.size(); ++i)
    if (!is_global(units[i].doc().spec)) first_unit.emplace(units[i].doc().name, i);
  for (size_t i = 0; i < units.size(); ++i)
    for (const std::string& partner : units[i].service->needs->partners)
      if (const auto owner = first_unit.find(partner);
          owner != first_unit.end() && !is_global(units[i].doc().spec))
        joiner.join(owner->second, i);
}

void join_by_project(const std::vector<StorageUnit>& units, Joiner& joiner) {
  std::map<std::string_view, size_t> first_unit;
  for (size_t i = 0; i < units.size(); ++i)
    if (const std::string& project = units[i].service->needs->copies.project; !project.empty())
      joiner.join(first_unit.emplace(project, i).first->second, i);
}

/// A single replica keeps its standby copies while an update has stopped it.
uint32_t replicas_with_storage(const StorageView::Service& service) {
  const ServiceSpec& spec = service.doc->spec;
  const auto before = spec.labels.find(kStoppedLabel);
  const bool pauses = service.needs->copies.count > 1 && spec.labels.contains(kUpdateStopLabel) &&
                      before != spec.labels.end() && before->second == "1";
  return pauses && spec.replicas == 0 ? 1 : static_cast<uint32_t>(spec.replicas);
}

}  // namespace

bool covers(const std::vector<StorageItem>& items, const StorageItem& item) {
  return std::ranges::any_of(items, [&](const StorageItem& one) { return lies_in(item, one); });
}

bool lacks_device(std::span<const StorageUnit> group, const NodeView* node) {
  return node != nullptr && std::ranges::any_of(group, [&](const StorageUnit& unit) {
           return unit.doc().spec.uses_devices && node->lacks_device.contains(unit.doc().name);
         });
}

ptrdiff_t members_preferring(const StorageGroup& group, const NodeView& node) {
  return std::ranges::count_if(
      group, [&](const StorageUnit& unit) { return is_preferred(unit.doc().spec, node); });
}

std::string StorageUnit::text() const {
  return pinned() ? SlotKey{doc().name, slot, {}}.text() : doc().name;
}

std::vector<StorageGroup> storage_groups(const StorageView& view, const StorageHosts& hosts) {
  std::vector<StorageUnit> units;
  std::map<StorageItem, size_t> services_of;
  for (const StorageView::Service& service : view.services)
    for (const StorageNeed& need : service.needs->items) ++services_of[need.item];
  for (const StorageView::Service& service : view.services) {
    const ServiceSpec& spec = service.doc->spec;
    const bool alone = std::ranges::none_of(service.needs->items, [&](const StorageNeed& need) {
      return need.data && services_of[need.item] > 1;
    });
    const bool own_copies = spreads(service, hosts, alone);
    const uint32_t replicas = replicas_with_storage(service);
    if (pinned_replicas(spec))
      for (uint32_t slot = 1; slot <= replicas; ++slot)
        units.push_back({&service, slot, own_copies});
    else if (is_global(spec) || replicas != 0 || !service.needs->copies.project.empty())
      units.push_back({&service, 0, own_copies});
  }
  Joiner joiner(units.size());
  if (!defective(Defect::kGroupsIgnored)) {
    join_by_storage(units, hosts, joiner);
    join_by_namespace(units, joiner);
    join_by_project(units, joiner);
  }
  std::vector<StorageGroup> groups(units.size());
  for (size_t i = 0; i < units.size(); ++i) groups[joiner.root(i)].push_back(units[i]);
  std::erase_if(groups, [](const StorageGroup& group) { return group.empty(); });
  return groups;
}

}  // namespace kith
