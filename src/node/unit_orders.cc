#include "node/unit_orders.h"

#include <algorithm>

#include "failover/parent_rests.h"
#include "failover/terms.h"
#include "projects/hosts/unit_request.h"
#include "projects/operations/operation.h"
#include "state/host_paths.h"
#include "state/listed_images.h"
#include "state/parent_rest.h"
#include "state/selection.h"

namespace kith {
namespace {

using protected_host::UnitOrder;
using UnitGoal = UnitOrder::Goal;

void follow_task(const UnitOrderInput& in, const std::string& unit, UnitOrder& order) {
  const auto at = in.tasks.find(unit);
  if (at == in.tasks.end()) return;
  order.task = at->second.id;
  if (at->second.phase == UnitTask::Phase::kStopping)
    order.goal = UnitGoal::kStop;
  else if (order.unit)
    order.goal =
        at->second.phase == UnitTask::Phase::kPreparing ? UnitGoal::kPrepare : UnitGoal::kServe;
}

/// The projects that this host has served, and whose definitions it has given up or lost since.
std::set<std::string> outdated_here(const UnitOrderInput& in, const std::string& unit,
                                    const std::vector<std::string>& removed = {}) {
  std::set<std::string> out;
  if (!in.served.contains(unit)) return out;
  const HostUnit named{unit};
  for (const std::string& project : in.served.at(unit)) {
    const StorageItem definition = named.definition(project);
    const Copy* own = nullptr;
    std::optional<CopyRank> others;
    for (const auto& [node, doc] : in.catalog.copies()) {
      const PublishedCopy* record = doc->find(definition);
      if (record == nullptr) continue;
      if (node == in.self)
        own = &record->copy;
      else if (record->copy.role == CopyRole::kPrimary &&
               (!others || others->below(record->copy.rank)))
        others = record->copy.rank;
    }
    // A project that is gone gets no higher rank when its remover wins over this host.
    const auto succeeds = [&](const auto& doc) {
      const PublishedCopy* theirs = doc.second->find(definition);
      return theirs != nullptr && took_over_from(theirs->copy, *own);
    };
    if (own != nullptr && std::ranges::count(removed, project) != 0 &&
        std::ranges::any_of(in.catalog.copies(), succeeds))
      out.insert(project);
    if (own == nullptr ? others.has_value()
                       : own->role == CopyRole::kStandby || (others && own->rank.below(*others)))
      out.insert(project);
  }
  return out;
}

void add_fates(const UnitOrderInput& in, const CopySet& set, UnitOrder& order) {
  // The other host's side says nothing about this one's disks.
  if (const auto before = in.before.find(order.unit->name);
      set.primary != in.self && before != in.before.end()) {
    order.held = before->second.held;
    order.absent = before->second.absent;
  }
  for (const PartFate& part : set.fates) {
    const auto awaits_promotion = [&](const StorageItem& item) {
      return set.pending.contains(item) && set.pending.at(item) != CopyJob::Kind::kClaim;
    };
    const bool left = part.state == PartFate::State::kLeft;
    if (left ? part.host != in.self || set.primary == in.self
             : part.state == PartFate::State::kHeld && set.primary == in.self)
      order.absent.insert(part.items.begin(), part.items.end());
    if (std::ranges::any_of(part.items, awaits_promotion))
      for (const std::string& reader : part.readers) order.left.emplace(reader, false);
    for (const std::string& project : part.projects) {
      // Until a rival has raised its rank, the plan shows the other host's side.
      const bool lacks = set.primary != in.self && !set.primary.none() &&
                         !std::ranges::binary_search(order.placed, order.unit->definition(project));
      if (left ? part.host != in.self || set.primary == in.self
               : lacks || std::ranges::any_of(part.items, awaits_promotion))
        order.left[project] = left && set.primary == in.self && !part.host.none();
      if (part.state == PartFate::State::kHeld && set.primary == in.self)
        order.held.insert(project);
    }
  }
}

/// A standby calls its copy of a definition current only while its own list has the project.
void add_leaving(const UnitOrderInput& in, UnitOrder& order) {
  for (const std::string& project : order.unit->skipped)
    for (const auto& [node, doc] : in.catalog.copies())
      if (const PublishedCopy* theirs = doc->find(order.unit->definition(project));
          node != in.self && theirs != nullptr && theirs->standbys.contains(node))
        order.leaving.insert(project);
}

void add_arrived(const UnitOrderInput& in, const CopySet& set, UnitOrder& order) {
  const auto doc_of = [&](const NodeId& node) {
    const auto at = in.catalog.copies().find(node);
    return at == in.catalog.copies().end() ? nullptr : at->second.get();
  };
  for (const PartFate& part : set.fates)
    for (const StorageItem& item : part.items) {
      const auto has_it = [&](const auto& standby) {
        return needed_items(*order.unit, part, doc_of(in.self), doc_of(standby.first)) ==
               part.items;
      };
      if (supersedes_entries(*order.unit, item) && !order.unit->joining.contains(item) &&
          !set.record.standbys.empty() && std::ranges::all_of(set.record.standbys, has_it))
        order.arrived.insert(item);
    }
}

void add_images(const UnitOrderInput& in, const std::set<NodeId>& peers, UnitOrder& order) {
  const auto before = in.before.find(order.unit->name);
  for (const NodeId& peer : peers) {
    std::set<std::string>& keys = order.images[peer];
    const NodeInfo* info = in.catalog.info(peer);
    // A peer lists no image for a moment after its agent has started.
    const auto had = [&](const std::string& key) {
      return before != in.before.end() && before->second.images.contains(peer) &&
             before->second.images.at(peer).contains(key);
    };
    for (const auto& [name, project] : order.unit->projects)
      for (const UnitImage& image : project.images)
        if (had(image.key) || lists_image(info, image.key)) keys.insert(image.key);
  }
}

/// Those of `items` whose primary copy the document has.
std::vector<StorageItem> primaries_among(const std::vector<StorageItem>& items,
                                         const CopiesDoc& doc) {
  std::vector<StorageItem> out;
  out.reserve(items.size());
  // Both are sorted, and mostly the same. Each turn of the agent comes here.
  auto at = doc.copies.begin();
  for (const StorageItem& item : items) {
    if (at == doc.copies.end() || at->first != item) at = doc.copies.find(item);
    if (at != doc.copies.end() && (at++)->second.copy.role == CopyRole::kPrimary)
      out.push_back(item);
  }
  return out;
}

/// With those that have begun to read the restored data since the plan, for which the swap would
/// wait. A new writer keeps it waiting, because nobody has agreed to replace that one's data.
std::set<std::string> stopped_by(const RestoreRecord& restore, const HostUnit& unit) {
  std::set<std::string> out = restore.stops;
  if (out.empty() || !unit.projects.contains(restore.member)) return out;
  Selection replaced;
  for (const std::string& name : restore.spared)
    replaced.emplace(name.substr(name.starts_with(kNotSpared) ? 1 : 0),
                     name.starts_with(kNotSpared));
  const UnitProject& member = unit.projects.at(restore.member);
  for (const StorageItem& item : member.items)
    if (member.waits_for(item) && std::ranges::none_of(restore.spared, [&](const auto& name) {
          return path_within(item.name, name);
        }))
      replaced.emplace(item.name, true);
  if (!restore.path.empty()) replaced = {{restore.path, true}};
  for (const auto& [name, project] : unit.projects) {
    const auto is_hit = [&](const StorageItem& item) {
      return disturbs(replaced, item.name, project.waits_for(item));
    };
    const auto loses = [&](const auto& item) { return project.waits_for(item) && is_hit(item); };
    if (std::ranges::any_of(project.items, is_hit) && std::ranges::none_of(project.items, loses))
      out.insert(name);
  }
  return out;
}

std::set<std::string> inherited_projects(const CopySet& set) {
  std::set<std::string> out;
  for (const auto& [name, project] : set.policy.unit->projects)
    if (std::ranges::count(set.inherits, set.policy.unit->definition(name)) != 0) out.insert(name);
  return out;
}

/// A host that is drained or shuts down stops before it has chosen a successor.
bool stops_for_standby(const UnitOrderInput& in, const CopySet& set) {
  if (set.host != in.self || set.unfit.contains(in.self)) return false;
  const NodeInfo* info = in.catalog.info(in.self);
  const auto entry = in.catalog.roster().find(in.self);
  const bool drained =
      (info != nullptr && info->hands_over) ||
      (entry != in.catalog.roster().end() && entry->second.availability == Availability::kDrain);
  const auto follows = [](const PartFate& part) { return !part.follows_to.empty(); };
  return set.phase == CopySet::Phase::kHandingOver ||
         (drained && std::ranges::any_of(set.fates, follows));
}

UnitOrder order_for(const UnitOrderInput& in, const CopySet& set) {
  const Catalog& catalog = in.catalog;
  const NodeId& self = in.self;
  UnitOrder order{.unit = set.policy.unit};
  order.first = set.phase == CopySet::Phase::kUnclaimed && order.unit->origin == self &&
                order.unit->task.empty();
  order.at_home =
      order.unit->origin == self && (order.unit->home.none() || order.unit->home == self);
  order.new_home = !order.at_home && order.unit->home == self;
  order.floating = catalog.services().at(order.unit->service())->spec.floating;
  std::set<NodeId> peers;
  for (const auto& [node, state] : set.record.standbys) peers.insert(node);
  if (set.transfer) peers.insert(set.transfer->to);
  if (peers.contains(self) || set.primary == self) order.goal = UnitGoal::kStandBy;
  // A restore stops the service, and then replaces its definitions. When it starts the service
  // again, the plan has the author from before for a moment.
  const auto needs = catalog.storage_needs().find(order.unit->service());
  const bool current = needs != catalog.storage_needs().end() && needs->second->copies.unit &&
                       needs->second->copies.unit->restore == order.unit->restore;
  if (set.primary == self && set.heir.none() && current &&
      catalog.services().at(order.unit->service())->spec.replicas != 0)
    order.goal = UnitGoal::kHold;
  if (!set.primary.none() && set.owner() != self) order.runs_on = catalog.name_of(set.owner());
  order.outdated = outdated_here(in, order.unit->name, order.unit->removed);
  follow_task(in, order.unit->name, order);
  order.hands_over = order.goal == UnitGoal::kStop && stops_for_standby(in, set);
  if (order.goal == UnitGoal::kStandBy && set.heir == self &&
      set.how == CopySet::Succession::kFailover)
    order.coming = inherited_projects(set);
  if (order.goal < UnitGoal::kHold) return order;
  // A restore has brought them to a new cluster.
  if (set.phase == CopySet::Phase::kUnclaimed && !order.first)
    order.placed = set.items;
  else if (const auto own = catalog.copies().find(self); own != catalog.copies().end())
    order.placed = set.primary == self ? primaries_among(set.items, *own->second)
                                       : primaries_among(order.unit->items(), *own->second);
  if (const auto restore = in.restores.find(order.unit->name);
      restore != in.restores.end() && restore->second.holds()) {
    order.restoring = stopped_by(restore->second, *order.unit);
    order.restore = restore->second.id;
  }
  if (in.updates.contains(order.unit->name)) order.updating = in.updates.at(order.unit->name);
  add_fates(in, set, order);
  if (set.fails_over()) add_leaving(in, order);
  add_arrived(in, set, order);
  add_images(in, peers, order);
  return order;
}

/// For a unit that has no copy set.
UnitOrder last_order_for(const UnitOrderInput& in, const std::string& unit) {
  const std::string service = HostUnit{unit}.service();
  UnitOrder order;
  if (in.synced && !in.catalog.services().contains(service) &&
      !in.catalog.unreadable().contains(service_key(service))) {
    const NodeId holder = last_holder(unit, in.catalog.copies());
    const auto task = in.tasks.find(unit);
    const bool serves = task != in.tasks.end() && task->second.phase == UnitTask::Phase::kServing;
    const bool released = in.before.contains(unit) && in.before.at(unit).goal == UnitGoal::kRelease;
    if (!holder.none() || serves || released) order.goal = UnitGoal::kRelease;
    order.outdated = outdated_here(in, unit);
    if (holder == in.self || (holder.none() && serves)) return order;
  }
  follow_task(in, unit, order);
  return order;
}

}  // namespace

const RestoreRecords& LatestRestores::in(const DocStore& documents) {
  if (std::vector<ActionRecord> now = action_records(documents, kRestoreAction); now != stored_) {
    stored_ = std::move(now);
    parsed_ = restore_records(stored_, {});
  }
  return parsed_;
}

const UpdateStops::Projects& UpdateStops::in(const DocStore& documents, const NodeId& host) {
  std::vector<ActionRecord> now = action_records(documents, kOperationAction);
  if (now == stored_) return parsed_;
  stored_ = std::move(now);
  parsed_.clear();
  for (const ActionRecord& record : stored_)
    if (const auto one = operation_from_json(record.body);
        one && one->owner == host && one->active() && one->update.stopped && one->update.point == 0)
      parsed_[one->project].insert(one->update.member);
  return parsed_;
}

std::map<std::string, UnitOrder> unit_orders(const UnitOrderInput& input) {
  std::map<std::string, UnitOrder> out;
  for (const CopySet& set : input.plan.copy_sets)
    if (set.policy.unit && input.catalog.services().contains(set.policy.unit->service()))
      out[set.policy.unit->name] = order_for(input, set);
  std::set<std::string> known;
  for (const auto& [unit, projects] : input.served) known.insert(unit);
  for (const auto& [unit, task] : input.tasks) known.insert(unit);
  for (const std::string& unit : known)
    if (!out.contains(unit)) out[unit] = last_order_for(input, unit);
  std::erase_if(out, [&](const auto& one) {
    return one.second.goal == UnitGoal::kApart && !known.contains(one.first);
  });
  return out;
}

}  // namespace kith
