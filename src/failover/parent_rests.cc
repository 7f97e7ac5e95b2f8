#include "failover/parent_rests.h"

#include <algorithm>

#include "state/host_paths.h"
#include "state/parent_rest.h"
#include "state/unit_service.h"

namespace kith {
namespace {

void add_if_inside(const RestOrder& order, const std::string& path, std::set<std::string>& into) {
  if (const std::string parent = on_disk(order.item.name);
      path != parent && path_within(path, parent))
    into.insert(path.substr(parent.size()));
}

/// An entry is a hole for as long as one project has another use for it.
bool is_superseded(const HostUnit& unit, const std::string& parent, const StorageItem& item) {
  return std::ranges::all_of(unit.projects, [&](const auto& one) {
    const UnitProject& project = one.second;
    return !project.files.contains(item) &&
           (!project.has_data_in(item) ||
            (project.superseded.contains(parent) && project.superseded.at(parent).contains(item)));
  });
}

RestOrder order_of_rest(const HostUnit& unit, const StorageItem& rest, const NodeId& self) {
  RestOrder out{rest};
  const std::string parent = on_disk(rest.name);
  for (const StorageItem& item : unit.items())
    if (item != rest && path_within(item.name, parent) && is_superseded(unit, parent, item))
      add_if_inside(out, item.name, out.superseded);
    else
      add_if_inside(out, on_disk(item.name), out.inner);
  for (const auto& [name, project] : unit.projects) {
    for (const auto& [link, place] : project.links) add_if_inside(out, link, out.inner);
    for (const std::string& path : project.spared) add_if_inside(out, path, out.spared);
    for (const StorageItem& item : project.items)
      if (rest_around(item) == rest) add_if_inside(out, on_disk(item.name), out.used);
  }
  out.inner.insert(out.spared.begin(), out.spared.end());
  for (const auto* paths : {&unit.excluded, &unit.shares})
    for (const std::string& path : *paths) add_if_inside(out, path, out.inner);
  out.only_read = std::ranges::count(unit.read_only(), rest) != 0;
  out.first_home = unit.origin == self && (unit.home.none() || unit.home == self);
  return out;
}

}  // namespace

std::vector<RestOrder> rest_orders(std::span<const CopySet* const> sets, const NodeId& self) {
  std::vector<RestOrder> out;
  for (const CopySet* set : sets) {
    if (!set->policy.unit) continue;
    for (const auto* items : {&set->items, &set->elsewhere})
      for (const StorageItem& item : *items) {
        if (!is_rest(item)) continue;
        RestOrder& order = out.emplace_back(order_of_rest(*set->policy.unit, item, self));
        for (const CopySet* other : sets)
          for (const auto* theirs : {&other->all_items(), &other->elsewhere})
            for (const StorageItem& one : *theirs)
              if (other != set && !is_rest(one) &&
                  (other->primary == self || !unit_or_empty(other->policy).unchecked.contains(one)))
                add_if_inside(order, one.name, order.others);
      }
  }
  std::ranges::sort(out, {}, &RestOrder::item);
  return out;
}

std::vector<StorageItem> needed_items(const HostUnit& unit, const PartFate& part,
                                      const CopiesDoc* primary, const CopiesDoc* standby) {
  const auto copy_in = [](const CopiesDoc* doc, const StorageItem& item) {
    const PublishedCopy* record = doc == nullptr ? nullptr : doc->find(item);
    return record == nullptr ? nullptr : &record->copy;
  };
  std::vector<StorageItem> out = part.items;
  std::erase_if(out, [&](const StorageItem& item) {
    if (!supersedes_entries(unit, item)) return false;
    const Copy* source = copy_in(primary, item);
    const Copy* own = copy_in(standby, item);
    const auto is_of_its_round = [&](const StorageItem& other) {
      const Copy* beside = copy_in(standby, other);
      return beside != nullptr && beside->round == own->round;
    };
    return source == nullptr || own == nullptr || own->role != CopyRole::kStandby ||
           !own->whole() || own->lineage.seed != source->lineage.seed ||
           unit.unchecked.contains(item) ||
           !primary->find(item)->standbys.contains(standby->node) ||
           primary->find(item)->standbys.at(standby->node) == StandbyState::kCopying ||
           !std::ranges::all_of(part.items, is_of_its_round);
  });
  return out;
}

}  // namespace kith
