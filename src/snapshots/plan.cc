#include "snapshots/plan.h"

#include <set>

#include "base/listed.h"
#include "base/path_pattern.h"
#include "failover/part_fates.h"
#include "failover/storage_hosts.h"
#include "snapshots/json.h"
#include "snapshots/label.h"
#include "state/host_paths.h"
#include "state/in_place.h"
#include "state/parent_rest.h"
#include "state/protection.h"

namespace kith {
namespace {

/// What the services that mount an item on one host ask for.
struct Wish {
  std::optional<SnapshotMode> mode;  ///< nothing: they only read it, and have no label for it
  bool data = false;
  bool writes = false;

  [[nodiscard]] bool only_if_small() const { return !mode && !data; }
};

/// One mount of one service.
struct MountUse {
  StorageItem item;
  bool needed = false;  ///< it writes there, and wants that stored
  /// The label's paths that lie in the mount, and in no other mount inside it.
  std::set<std::string> excluded = {};
};

SnapshotModes modes_of(const ServiceDoc& doc) {
  return snapshot_modes(doc.spec_json).value_or(SnapshotModes{});
}

SnapshotMode mode_of(const ServiceDoc& doc, const StorageNeed& need) {
  const SnapshotModes modes = modes_of(doc);
  std::optional<SnapshotMode> out;
  for (const std::string& target : need.targets)
    out = std::max(out.value_or(SnapshotMode::kOff), modes.of(target));
  return out.value_or(modes.others);
}

class SnapshotPlanner {
 public:
  explicit SnapshotPlanner(const SnapshotView& view) : view_(view), hosts_(view.storage) {}

  SnapshotPlan plan() {
    for (const ServiceDoc* doc : view_.services) add_service(*doc);
    choose_excluded();
    for (const auto& [item, holders] : read_only_) add_read_only(item, holders);
    for (const auto& [host, wishes] : wishes_) add_part(host, wishes);
    if (out_.parts.size() > kMaxSnapshotParts)
      object("it has data on more than " + std::to_string(kMaxSnapshotParts) +
             " hosts. Leave some out with the label io.kith.snapshot=off");
    if (out_.parts.empty()) add_empty_part();
    if (!out_.parts.empty()) out_.actor = out_.parts.front().host;
    for (const auto& [item, why] : left_out_) {
      const auto has = [&, &one = item](const PlannedPart& part) {
        return covers(part.items, one);
      };
      if (std::ranges::none_of(out_.parts, has)) out_.left_out.push_back(item.text() + ": " + why);
    }
    for (const std::string& pattern : excluded_)
      out_.left_out.push_back(pattern + ": io.kith.snapshot is off");
    if (!out_.obstacle.empty()) out_.parts.clear();
    return std::move(out_);
  }

 private:
  void object(std::string why, std::string down = {}) {
    if (!out_.obstacle.empty()) return;
    out_.obstacle = std::move(why);
    out_.down = std::move(down);
  }

  void add_gap(std::string what) {
    out_.left_out.push_back(std::move(what));
    out_.gaps = true;
  }

  [[nodiscard]] bool up(const NodeId& id) const {
    const auto host = hosts_.find(id);
    return host && hosts_.present(*host) && hosts_[*host].node->runs_tasks;
  }

  [[nodiscard]] std::string name(const NodeId& id) const {
    const auto host = hosts_.find(id);
    return host ? hosts_.name(*host) : id.docker_id();
  }

  void add_service(const ServiceDoc& doc) {
    for (const MountSpec& mount : doc.spec.mounts)
      if (mount.type == "volume" && shared_volume(mount.driver, mount.driver_options))
        left_out_[{StorageItem::Kind::kVolume, mount.source}] = "it is on a network share";
    for (const StorageView::Service& service : view_.storage.services)
      if (service.doc->id == doc.id) {
        for (const StorageNeed& need : service.needs->items) add_need(service, need);
        for (const StorageNeed& need : service.needs->of_hosts)
          if (hosts_.has_own(service, need) || hosts_.shared(service, need.item))
            add_need(service, need);
      }
    add_anonymous(doc);
    if (doc.spec.unit) add_unit(doc, *doc.spec.unit);
  }

  /// Empty if it is to be stored.
  [[nodiscard]] std::string omission(const StorageView::Service& service, const StorageNeed& need,
                                     MountRole role, SnapshotMode mode) const {
    if (hosts_.shared(service, need.item)) return "it is on a network share";
    if (role == MountRole::kTooBroad) return "it holds the files of many programs";
    if (role == MountRole::kExcluded && mode != SnapshotMode::kLive)
      return "it is excluded from the protection, and it has no io.kith.snapshot=live";
    const std::string& folder = view_.repository_folder;
    return !folder.empty() && path_within(folder, need.item.name) ? "it holds the repository" : "";
  }

  void add_need(const StorageView::Service& service, const StorageNeed& need) {
    const ServiceSpec& spec = service.doc->spec;
    const StorageItem& item = need.item;
    const MountRole role =
        coverage_of(spec.labels).value_or(Coverage{}).role_of(item.name, need.writes);
    const bool names_device =
        item.kind == StorageItem::Kind::kVolume && !need.data && !need.options.empty();
    if (item.kind == StorageItem::Kind::kNetwork || role == MountRole::kHosts || names_device)
      return;
    const SnapshotMode mode = mode_of(*service.doc, need);
    if (std::string why = omission(service, need, role, mode); !why.empty()) {
      left_out_[item] = std::move(why);
      return;
    }
    for (const std::string& target : need.targets) add_use(*service.doc, item, target, need.writes);
    const bool decides = need.writes || mode != SnapshotMode::kInstant;
    const bool needed = mode != SnapshotMode::kOff && (need.data || decides);
    const std::set<NodeId> holders = holders_of(service, need, needed);
    if (!need.data && !decides) return read_only_[item].insert(holders.begin(), holders.end());
    if (needed && hosts_.awaited(*service.doc, item))
      object(item.text() + " has not been restored yet");
    if (holders.empty()) left_out_.try_emplace(item, "no host has it");
    for (const NodeId& host : holders) {
      // A host that is gone for good must not end the snapshots of all others.
      if (needed && (is_global(spec) || !need.host.none()) && !up(host))
        add_gap(item.text() + " of " + name(host) + ": that host is down");
      else
        wish(host, item, {decides ? std::optional(mode) : std::nullopt, true, need.writes});
    }
  }

  void add_use(const ServiceDoc& doc, const StorageItem& item, const std::string& mounted_at,
               bool writes) {
    const std::string target = clean_path(mounted_at);
    MountUse& use = uses_.emplace_back(
        MountUse{item, writes && modes_of(doc).of(target) != SnapshotMode::kOff});
    for (const auto& [path, mode] : modes_of(doc).by_target) {
      const auto is_nearer = [&, &inner = path](const MountSpec& mount) {
        const std::string other = clean_path(mount.target);
        return other.size() > target.size() && path_within(inner, other);
      };
      if (mode == SnapshotMode::kOff && path != target && path_within(path, target) &&
          std::ranges::none_of(doc.spec.mounts, is_nearer))
        use.excluded.insert(PathPattern::literal(item.name) + path.substr(target.size()));
    }
  }

  /// Every mount that writes there must ask for it.
  void choose_excluded() {
    for (const MountUse& use : uses_)
      for (const std::string& text : use.excluded) {
        const auto pattern = PathPattern::parse(text);
        const auto objects = [&](const MountUse& other) {
          return other.needed && other.item.kind == use.item.kind &&
                 !other.excluded.contains(text) &&
                 (pattern->covers(other.item.name) || !pattern->below(other.item.name).empty());
        };
        if (pattern && std::ranges::none_of(uses_, objects)) excluded_.insert(text);
      }
  }

  void wish(const NodeId& host, const StorageItem& item, const Wish& added) {
    Wish& known = wishes_[host][item];
    known = {std::max(known.mode, added.mode), known.data || added.data,
             known.writes || added.writes};
  }

  /// One host's is enough, preferably of one that has a part anyway.
  void add_read_only(const StorageItem& item, const std::set<NodeId>& holders) {
    NodeId best;
    for (const NodeId& host : holders)
      if (up(host) && (best.none() || wishes_.contains(host))) best = host;
    if (best.none())
      left_out_.try_emplace(item, "no reachable host has it");
    else
      wish(best, item, {});
  }

  /// None unless the slot has a primary or a home. `needed`: a doubt about it is an obstacle.
  NodeId home_of(const ServiceDoc& doc, uint32_t slot, bool needed) {
    const CopySet* set = view_.plan.copy_set_of({doc.name, slot, {}});
    if (set != nullptr && !set->primary.none()) {
      if (!needed || !up(set->primary)) return set->primary;
      if (set->phase != CopySet::Phase::kServing && set->phase != CopySet::Phase::kCopying)
        object(Subject::of(doc.name).text() + " " +
               (set->waits ? set->waits.text() : "is changing hosts"));
      if (set->fails_over() && view_.quorum == Quorum::kMinority)
        object("most hosts are unreachable, and a standby may have newer data");
      return set->primary;
    }
    const ServiceStorage* storage = view_.plan.find(doc.name);
    if (storage == nullptr || !storage->slots.contains(slot)) return {};
    return storage->slots.at(slot).tentative ? NodeId{} : storage->slots.at(slot).home;
  }

  std::set<NodeId> holders_of(const StorageView::Service& service, const StorageNeed& need,
                              bool needed) {
    const ServiceDoc& doc = *service.doc;
    if (!need.host.none()) return {need.host};
    const auto uses = [&](uint32_t slot) { return need.slot == 0 || need.slot == slot; };
    std::set<NodeId> out;
    std::set<uint32_t> homed;
    for (uint32_t slot = 1; slot <= std::max(doc.spec.replicas, 1U); ++slot)
      if (const NodeId home = uses(slot) ? home_of(doc, slot, needed) : NodeId{}; !home.none()) {
        out.insert(home);
        homed.insert(slot);
      }
    for (const StorageView::Task& task : service.tasks)
      if (task.running && uses(task.slot) && !homed.contains(task.slot) && up(task.node))
        out.insert(task.node);
    if (!out.empty() && !is_global(doc.spec)) return out;
    const StorageHosts::Set having = hosts_.holders(service, need.item);
    const ServiceStorage* storage = view_.plan.find(doc.name);
    const bool each = is_global(doc.spec) || (storage != nullptr && storage->own_copies);
    for (const uint32_t host : each ? having : hosts_.last_home(need.item, having))
      if (!each || hosts_[host].node != nullptr) out.insert(hosts_[host].id);
    for (uint32_t host = 0; needed && out.empty() && host < hosts_.size(); ++host)
      if (hosts_.lost(need.item, host))
        object(need.item.text() + " is gone from " + hosts_.name(host));
    return out;
  }

  void add_volume(const ServiceDoc& doc, const NodeId& host, const SlotVolume& volume) {
    const StorageItem item{StorageItem::Kind::kVolume, volume.name};
    if (!wishes_[host].contains(item)) anonymous_[host].push_back(volume);
    add_use(doc, item, volume.target, true);
    wish(host, item, {modes_of(doc).of(volume.target), true, true});
  }

  void add_unit(const ServiceDoc& doc, const HostUnit& unit) {
    const NodeId host = home_of(doc, 1, true);
    if (host.none()) return object("its protection has only just begun");
    const CopySet* set = view_.plan.copy_set_of({doc.name, 1, {}});
    std::string lacks;
    bool has_project = false;
    for (const UnitPart& part : unit.parts()) {
      if (is_anchor(part.items.front())) continue;
      if (const std::string why = absence_of(set, part); !why.empty()) {
        lacks = (part.projects.empty() ? part.items.front().text()
                                       : listed({part.projects.begin(), part.projects.end()})) +
                ": " + why;
        add_gap(lacks);
        continue;
      }
      has_project = has_project || !part.projects.empty();
      for (const StorageItem& item : part.items)
        if (path_within(view_.repository_folder, item.name))
          left_out_[item] = "it holds the repository";
        else
          wish(host, item, {SnapshotMode::kInstant, true, true});
    }
    if (!has_project && !lacks.empty()) object(lacks);
    add_behind(unit, set != nullptr && is_home_of(*set, name(host)));
    name_unprotected(unit);
  }

  /// Such a project has no definition, so a snapshot holds only its files.
  void add_behind(const HostUnit& unit, bool at_home) {
    std::set<StorageItem> written;
    std::set<StorageItem> all;
    for (const auto& [name, why] : unit.behind) {
      const auto data = unit.behind_data.find(name);
      if (data == unit.behind_data.end()) {
        out_.left_out.push_back(name + ": it is not protected");
      } else if (!at_home) {
        add_gap(name + ": it is not protected, and is on another host");
      } else {
        for (const auto* items : {&data->second.items, &data->second.files})
          all.insert(items->begin(), items->end());
        for (const StorageItem& item : data->second.items)
          if (data->second.waits_for(item)) written.insert(item);
      }
    }
    const std::vector<StorageItem> copied = unit.items();
    std::erase_if(all, [&](const StorageItem& item) {
      const auto is_inside = [&](const StorageItem& one) { return lies_in(one, item); };
      if (covers(copied, item)) return true;
      if (is_rest(item) || std::ranges::any_of(copied, is_inside))
        left_out_[item] = "it holds protected data, but its own project is not protected";
      else if (path_within(view_.repository_folder, item.name))
        left_out_[item] = "it holds the repository";
      else if (!written.contains(item) && std::ranges::any_of(written, is_inside))
        left_out_[item] = "it is read-only; the writable mounts in it are stored";
      return left_out_.contains(item);
    });
    for (const StorageItem& item : outermost(all)) behind_[item] = written.contains(item);
  }

  /// The owner may take the host's snapshot for one of everything on it.
  void name_unprotected(const HostUnit& unit) {
    for (const std::string& project : unit.skipped)
      out_.left_out.push_back(project + ": it is skipped, so it is not protected");
    for (const auto& [names, why] :
         {std::pair(&unit.excluded, "it is excluded from the protection"),
          {&unit.shares, "it is on a network share"}})
      for (const std::string& source : *names)
        if (Coverage{}.role_of(source, true) != MountRole::kHosts)
          left_out_[{
              source.starts_with('/') ? StorageItem::Kind::kPath : StorageItem::Kind::kVolume,
              source}] = why;
  }

  /// Why the primary cannot give that part's data; empty if it can.
  [[nodiscard]] std::string absence_of(const CopySet* set, const UnitPart& part) const {
    const PartFate* fate = set == nullptr ? nullptr : set->fate_of(part.items.front());
    if (fate == nullptr) return {};
    if (fate->state == PartFate::State::kHeld)
      return fate->why.empty() ? "its data cannot be used" : fate->why;
    if (fate->state != PartFate::State::kLeft) return {};
    return "its newest data is on " + (fate->host.none() ? "another host" : name(fate->host));
  }

  void add_anonymous(const ServiceDoc& doc) {
    const bool needed = !modes_of(doc).all_off();
    std::set<uint32_t> known;
    std::map<uint32_t, NodeId> last = doc.homes;
    for (const auto& [slot, volumes] : doc.storage.anonymous)
      if (const NodeId home = home_of(doc, slot, needed); !home.none()) {
        known.insert(slot);
        for (const auto& [target, volume] : volumes)
          add_volume(doc, home, {volume.name, doc.name, slot, target});
      }
    for (const TaskRecord& task : view_.tasks) {
      if (task.service_id != doc.id || task.node.none()) continue;
      last.try_emplace(task.slot.index, task.node);
      if (task.state != TaskState::kRunning) continue;
      known.insert(task.slot.index);
      for (const auto& [target, volume] : task.anonymous_names)
        add_volume(doc, task.node, {volume, doc.name, task.slot.index, target});
    }
    // What a completed task has left on an earlier primary is not the project's data any more.
    if (const CopySet* set = view_.plan.copy_set_of({doc.name, 1, {}});
        set != nullptr && !set->primary.none())
      last[1] = set->primary;
    for (const auto& [volume, service_id, host] : view_.found)
      if (service_id == doc.id && !known.contains(volume.slot) &&
          (is_global(doc.spec) || !last.contains(volume.slot) || last.at(volume.slot) == host))
        add_volume(doc, host, volume);
    for (const auto& [slot, host] : doc.homes)
      if (needed && !known.contains(slot) && slot <= std::max(doc.spec.replicas, 1U) &&
          (!up(host) || hosts_[*hosts_.find(host)].incompatible) &&
          view_.plan.copy_set_of({doc.name, slot, {}}) == nullptr)
        add_gap("any anonymous volume of " + Subject::of(doc.name).text() + ": " + name(host) +
                (up(host) ? " is incompatible" : " is down"));
  }

  void add_part(const NodeId& host, const std::map<StorageItem, Wish>& wishes) {
    PlannedPart part{host, name(host)};
    part.excluded = {excluded_.begin(), excluded_.end()};
    // A folder sorts before all that it holds.
    for (const auto& [item, wish] : wishes) {
      if (wish.mode == SnapshotMode::kOff) left_out_[item] = "io.kith.snapshot is off";
      if (wish.mode == SnapshotMode::kOff || wish.only_if_small()) continue;
      if (wish.mode == SnapshotMode::kInstant)
        std::erase_if(part.live, [&, &inner = item](const StorageItem& outer) {
          return covers({outer}, inner);
        });
      if (covers(part.items, item)) continue;
      part.items.push_back(item);
      if (wish.mode == SnapshotMode::kLive) part.live.push_back(item);
    }
    for (const auto& [item, wish] : wishes) {
      if (!wish.only_if_small() || covers(part.items, item) || covers(part.if_small, item))
        continue;
      if (std::ranges::any_of(part.items, [&, &outer = item](const StorageItem& inner) {
            return covers({outer}, inner);
          }))
        left_out_[item] = "it is read-only; the writable mounts in it are stored";
      else
        part.if_small.push_back(item);
    }
    part.read_only = part.items;
    part.read_only.insert(part.read_only.end(), part.if_small.begin(), part.if_small.end());
    for (const auto& one : wishes)
      if (one.second.writes)
        std::erase_if(part.read_only,
                      [&](const StorageItem& outer) { return covers({outer}, one.first); });
    for (const auto& [item, written] : behind_) {
      (written ? part.if_local : part.if_small).push_back(item);
      part.read_only.push_back(item);
    }
    for (const SlotVolume& volume : anonymous_[host])
      if (covers(part.items, {StorageItem::Kind::kVolume, volume.name}))
        part.anonymous.push_back(volume);
    if (!part.items.empty() && !up(host))
      object(part.items.front().text() + " is on " + part.host_name +
                 ", which is down or has no running Docker",
             part.host_name);
    else if (!part.items.empty() || !part.if_small.empty())
      out_.parts.push_back(std::move(part));
  }

  void add_empty_part() {
    // An incompatible host would store outdated definitions, or not know the project.
    const auto able = hosts_.where(
        [this](uint32_t host) { return up(hosts_[host].id) && !hosts_[host].incompatible; });
    if (able.empty()) return object("no reachable host runs Docker");
    const NodeId host = rank_hosts(view_.project, hosts_.ids(able)).front();
    out_.parts.push_back({host, name(host)});
  }

  const SnapshotView& view_;
  StorageHosts hosts_;
  std::map<NodeId, std::map<StorageItem, Wish>> wishes_;
  std::map<NodeId, std::vector<SlotVolume>> anonymous_;
  std::map<StorageItem, std::set<NodeId>> read_only_;
  std::map<StorageItem, std::string> left_out_;  ///< unless a part turns out to hold it
  std::map<StorageItem, bool> behind_;  ///< whether it is written; a unit has only one part
  std::vector<MountUse> uses_;
  std::set<std::string> excluded_;
  SnapshotPlan out_;
};

}  // namespace

SnapshotPlan plan_snapshot(const SnapshotView& view) {
  return SnapshotPlanner(view).plan();
}

std::string to_json(const PartOrder& order) {
  return json_text(order);
}

Result<PartOrder> part_order_from_json(std::string_view json) {
  return from_json_text<PartOrder>(json, "the order for a part of a snapshot");
}

}  // namespace kith
