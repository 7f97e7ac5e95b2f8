#include "failover/storage.h"

#include <algorithm>
#include <tuple>

#include "base/hash.h"
#include "failover/copy_sets.h"
#include "failover/policy.h"
#include "failover/shared_writers.h"
#include "failover/storage_rules.h"
#include "placement/eligibility.h"
#include "state/in_place.h"

namespace kith {
namespace {

using Set = StorageHosts::Set;
using Start = StorageRules::Start;
using Code = ReasonCode;

template <class Map>
typename Map::mapped_type value_at(const Map& map, uint32_t slot) {
  const auto at = map.find(slot);
  return at == map.end() ? typename Map::mapped_type{} : at->second;
}

class StoragePlanner {
 public:
  explicit StoragePlanner(const StorageView& view) : view_(view), hosts_(view) {}

  StoragePlan run() {
    const std::vector<StorageGroup> groups = storage_groups(view_, hosts_);
    for (const StorageView::Service& service : view_.services) plan_.services[service.doc->name];
    for (const StorageGroup& group : groups) {
      const StorageRules rules(hosts_, group);
      const std::optional<CopySet> set = plan_copy_set(view_, hosts_, group);
      if (set) plan_.copy_sets.push_back(*set);
      if (set && !set->host.none())
        plan_copied(group, *set);
      else if (set && set->policy.unit)
        follow(group.front(), hosts_.find(set->policy.unit->origin), rules, set->fault,
               "its containers are there", Start::kAccepted);
      else if (std::ranges::any_of(group, &StorageUnit::pinned))
        plan_pinned(group, rules);
      else if (group.size() > 1)
        plan_moving_group(group, rules);
      else
        plan_alone(group.front(), rules);
      for (const StorageUnit& unit : group) {
        out_of(unit).own_copies = unit.own_copies;
        for (const StorageNeed& need : unit.service->needs->items)
          for (const uint32_t host : hosts_.of_others(*unit.service, need.item))
            out_of(unit).of_others[need.item].insert(hosts_[host].id);
      }
      if (group.size() < 2) continue;
      std::vector<SlotKey>& members = plan_.groups.emplace_back();
      for (const StorageUnit& unit : group) members.push_back({unit.doc().name, unit.slot, {}});
    }
    return std::move(plan_);
  }

 private:
  ServiceStorage& out_of(const StorageUnit& unit) { return plan_.services.at(unit.doc().name); }

  /// `kith move` has sent it there, and it has not run there since.
  bool moved_to(const ServiceDoc& doc, uint32_t slot, uint32_t host) const {
    const uint64_t moves = value_at(doc.storage.moves, slot);
    return moves != 0 && value_at(doc.homes, slot) == hosts_[host].id &&
           hosts_.started(doc, slot, host) <= moves;
  }

  /// The same host on every node, whatever else runs.
  std::optional<uint32_t> pick(const StorageGroup& group, const StorageRules& rules,
                               const Set& among) const {
    std::optional<uint32_t> best;
    const auto rank = [&](uint32_t host) {
      return std::tuple(
          !rules.refused(host), !hosts_[host].node->cut_off,
          members_preferring(group, *hosts_[host].node),
          hash_combine(stable_hash(group.front().text()), hosts_[host].id.short_id()));
    };
    for (const uint32_t host : among) {
      const auto fits = [&](const StorageUnit& unit) {
        return !too_small(*hosts_[host].node, unit.doc().spec.reservations);
      };
      if (hosts_.usable(host) && std::ranges::all_of(group, fits) &&
          (!best || rank(host) > rank(*best)))
        best = host;
    }
    return best;
  }

  /// The first item of the group's data that the host has.
  StorageItem data_on(const StorageGroup& group, uint32_t host) const {
    for (const StorageUnit& unit : group)
      for (const StorageNeed& need : unit.service->needs->items)
        if (need.data && unit.uses(need) &&
            contains(hosts_.holders(*unit.service, need.item), host))
          return need.item;
    return {};
  }

  /// The copies decide the host, whatever the members' homes say.
  void plan_copied(const StorageGroup& group, const CopySet& set) {
    const uint32_t host = *hosts_.find(set.host);
    std::vector<StorageItem> copied = set.inherits;
    const CopiesDoc* copies = hosts_[host].copies;
    for (const StorageItem& item : set.all_items())
      if (const PublishedCopy* record = copies == nullptr ? nullptr : copies->find(item);
          record != nullptr && record->copy.role != CopyRole::kStandby)
        copied.push_back(item);
    const StorageRules rules(hosts_, group, std::move(copied));
    const std::string reason = "it has the primary copy of its data";
    for (const StorageUnit& unit : group) {
      const Start start =
          moved_to(unit.doc(), std::max(unit.slot, 1U), host) ? Start::kAccepted : Start::kAgain;
      if (unit.pinned()) {
        add_slot(unit, {set.host,
                        false,
                        {},
                        set.waits ? set.waits : check_home(unit, host, rules, start),
                        reason});
        continue;
      }
      follow(unit, host, rules, set.waits, reason, start);
      out_of(unit).sent = true;
      for (auto& [other, lack] : out_of(unit).lacks)
        lack = "the primary copy of the data is on " + hosts_.name(host);
      // Its task does not make way while it raises its rank.
      if (set.leased() && set.contender != set.host)
        std::erase(out_of(unit).limits.unfit, set.contender);
    }
  }

  // --- Pinned slots ------------------------------------------------------------------------------

  /// The home of a slot that has run, or that a user or kith 0.1.0 has placed; none otherwise.
  NodeId settled_home(const StorageUnit& unit, const StorageRules& rules) const {
    const ServiceDoc& doc = unit.doc();
    NodeId home = value_at(doc.homes, unit.slot);
    if (home.none() || home == value_at(doc.storage.tentative, unit.slot)) home = ran_on(unit);
    const auto host = hosts_.find(home);
    const auto next = host ? hosts_.successor(*host) : std::nullopt;
    return next && rules.has_data(unit, *next) ? hosts_[*next].id : home;
  }

  NodeId ran_on(const StorageUnit& unit) const {
    const NodeId written = value_at(unit.doc().homes, unit.slot);
    std::tuple<bool, bool, bool, NodeId> best;
    const auto consider = [&](const NodeId& node, bool runs) {
      const auto host = hosts_.find(node);
      best = std::max(best, {!host || !hosts_.successor(*host), runs, node == written, node});
    };
    for (uint32_t host = 0; host < hosts_.size(); ++host)
      if (hosts_.started(unit.doc(), unit.slot, host) != 0) consider(hosts_[host].id, false);
    for (const StorageView::Task& task : unit.service->tasks)
      if (task.slot == unit.slot && task.running) consider(task.node, true);
    return std::get<NodeId>(best);
  }

  /// The homes of the service's other slots.
  Set claimed(const StorageUnit& unit) {
    if (!unit.own_copies) return {};
    const auto& planned = out_of(unit).slots;
    return hosts_.where([&](uint32_t host) {
      const auto there = [&](uint32_t slot, const NodeId& home) {
        const auto at = hosts_.find(home);
        // Restored replicas that shared a host share its data again.
        const ServiceDoc& doc = unit.doc();
        if (doc.storage.had_data && value_at(doc.homes, slot) == value_at(doc.homes, unit.slot))
          return false;
        return slot != unit.slot && at && (*at == host || hosts_.successor(*at) == host);
      };
      return std::ranges::any_of(
                 planned, [&](const auto& one) { return there(one.first, one.second.home); }) ||
             std::ranges::any_of(unit.doc().homes, [&](const auto& one) {
               return !planned.contains(one.first) && there(one.first, one.second);
             });
    });
  }

  /// For a group of which nothing has run yet. `first` is its oldest pinned slot.
  SlotStorage choose_home(const StorageGroup& group, const StorageUnit& first,
                          const StorageRules& rules) {
    const Set taken = claimed(first);
    const StorageRules::Location found = rules.locate(taken);
    SlotStorage out{value_at(first.doc().homes, first.slot), true, {}, found.waits, found.reason};
    // Distinct homes record that the replicas spread, also while they wait for a choice.
    if (out.waits && out.home.none() && first.own_copies && found.by_data && found.best.size() == 1)
      out.home = hosts_[found.best.front()].id;
    if (out.waits) return out;
    if (found.by_data && found.best.size() == 1) {
      const uint32_t host = found.best.front();
      out.home = hosts_[host].id;
      if (!hosts_.present(host))
        out.waits = {Code::kDataHostDown,
                     first.key(),
                     hosts_.name(host),
                     {hosts_.names({host}) + ": " + found.reason},
                     data_on(group, host)};
      return out;
    }
    out.choices = hosts_.ids(found.best);
    if (const auto home = hosts_.find(out.home);
        !out.home.none() && !contains(found.best, home) && !found.best.empty()) {
      // Only that host may choose again: it could be starting the slot right now.
      const bool up = home && hosts_.present(*home);
      out.waits = {up ? Code::kChoosingHost : Code::kHomeDown,
                   first.key(),
                   home ? hosts_.name(*home) : "",
                   {home ? " " + hosts_.names({*home}) : "",
                    hosts_.name(pick(group, rules, found.best).value_or(found.best.front()))}};
    }
    if (!out.home.none() || view_.drafting) return out;
    for (const StorageView::Task& task : first.service->tasks)
      if (const auto host = hosts_.find(task.node);
          task.slot == first.slot && contains(found.best, host) && hosts_.present(*host))
        out.home = task.node;
    if (!out.home.none() || first.doc().spec.replicas == 1) return out;
    Set free = found.best;
    std::erase_if(free, [&](uint32_t host) { return contains(taken, host); });
    if (const auto host = pick(group, rules, free.empty() ? found.best : free))
      out.home = hosts_[*host].id;
    return out;
  }

  void plan_pinned(const StorageGroup& group, const StorageRules& rules) {
    std::vector<NodeId> settled;
    const StorageUnit* anchor = nullptr;
    SlotStorage lead;
    for (const StorageUnit& unit : group) {
      settled.push_back(unit.pinned() ? settled_home(unit, rules) : NodeId{});
      if (anchor != nullptr || settled.back().none()) continue;
      anchor = &unit;
      lead.home = settled.back();
    }
    if (anchor == nullptr) {
      anchor = &*std::ranges::find_if(group, &StorageUnit::pinned);
      lead = choose_home(group, *anchor, rules);
    }
    const auto host = hosts_.find(lead.home);
    const std::string together = "it shares storage or a namespace with " + anchor->text();
    // Nothing of a new group starts until all of it can: the first start decides the host.
    for (const StorageUnit& unit : group)
      if (lead.tentative && !lead.waits && host)
        lead.waits = check_home(unit, *host, rules, Start::kFirst);
    Reason follower_waits = lead.waits;
    if (!follower_waits && lead.home.none())
      follower_waits = {lead.choices.empty() ? Code::kGroupWithoutHost : Code::kGroupChoosingHost,
                        anchor->key(),
                        {},
                        {anchor->text()}};

    for (size_t i = 0; i < group.size(); ++i) {
      const StorageUnit& unit = group[i];
      if (!unit.pinned()) continue;
      SlotStorage slot = lead;
      if (!settled[i].none()) {
        slot = {settled[i], false, {}, {}, "its home"};
        if (const auto home = hosts_.find(slot.home))
          slot.waits =
              check_home(unit, *home, rules,
                         moved_to(unit.doc(), unit.slot, *home) ? Start::kAccepted : Start::kAgain);
        if (&unit == anchor && slot.waits) follower_waits = slot.waits;
      } else if (&unit != anchor) {
        slot = {lead.home,
                true,
                {},
                follower_waits,
                unit.service == anchor->service && lead.tentative ? lead.reason : together};
        if (!slot.waits && host && !lead.tentative) slot.waits = check_member(unit, *host, rules);
      }
      add_slot(unit, std::move(slot));
    }
    for (const StorageUnit& unit : group) {
      if (unit.pinned()) continue;
      // Members that began on two sides of a partition have different homes.
      const auto partner = std::ranges::find_if(group, [&](const StorageUnit& other) {
        return std::ranges::count(unit.service->needs->partners, other.doc().name) != 0;
      });
      const NodeId beside = partner == group.end() ? NodeId{} : settled[partner - group.begin()];
      if (!beside.none() && beside != lead.home)
        follow(unit, hosts_.find(beside), rules, {},
               "it shares a namespace with " + partner->text());
      else if (chosen_failover(unit.doc().spec) == Failover::kEager && host && !serves(unit, *host))
        plan_alone(unit, StorageRules(hosts_, {&unit, 1}));  // the user has asked for a failover
      else
        follow(unit, host, rules, follower_waits, together);
    }
  }

  /// An incompatible host gets no new task, but goes on with those that it has.
  bool serves(const StorageUnit& unit, uint32_t host) const {
    return hosts_.usable(host) || (hosts_[host].incompatible && hosts_.keeps(host) &&
                                   std::ranges::count(unit.service->tasks, hosts_[host].id,
                                                      &StorageView::Task::node) != 0);
  }

  Reason check_home(const StorageUnit& unit, uint32_t host, const StorageRules& rules,
                    Start start) const {
    if (hosts_.present(host)) return rules.check(unit, host, start);
    const auto next = hosts_.successor(host);
    if (unit.service->needs->items.empty()) return {};
    if (!next && hosts_[host].node == nullptr)
      return {Code::kHomeRemoved,
              unit.key(),
              hosts_.name(host),
              {hosts_.names({host}), no_copy_moves(hosts_, unit.key(), rules.suiting())}};
    if (!next || !hosts_.present(*next)) return {};
    return {Code::kHomeReinstalled, unit.key(), hosts_.name(host)};
  }

  /// A unit that joins a group which has its host.
  Reason check_member(const StorageUnit& unit, uint32_t host, const StorageRules& rules) const {
    if (contains(hosts_.suiting(unit.doc().spec), host))
      return check_home(unit, host, rules, Start::kFirst);
    if (const std::string why = hosts_.unable(unit.doc().spec, {host}); !why.empty())
      return {Code::kGroupHostUnable, unit.key(), hosts_.name(host), {why}};
    return {Code::kGroupRuledOut, unit.key(), hosts_.name(host), {rules.or_labels({host})}};
  }

  void add_slot(const StorageUnit& unit, SlotStorage slot) {
    ServiceStorage& out = out_of(unit);
    if (slot.waits) out.limits.blocked.insert(unit.slot);
    if (slot.home.none() && !slot.waits && !view_.drafting) {
      if (unit.doc().spec.replicas == 1 && !slot.choices.empty())
        out.limits.hosts = slot.choices;
      else if (!slot.choices.empty())
        out.limits.blocked.insert(unit.slot);
    }
    out.slots[unit.slot] = std::move(slot);
  }

  // --- Services that may fail over ---------------------------------------------------------------

  /// All of its tasks go to the group's host.
  void follow(const StorageUnit& unit, std::optional<uint32_t> host, const StorageRules& rules,
              const Reason& group_waits, const std::string& reason, Start start = Start::kFirst) {
    ServiceStorage& out = out_of(unit);
    out.limits.hosts.emplace();
    out.reason = reason;
    out.sent = start == Start::kAccepted;
    out.waits = group_waits;
    if (!host) {
      if (!out.waits) out.waits = {Code::kGroupHostGone, unit.key()};
      return;
    }
    if (!out.waits)
      out.waits = start == Start::kFirst ? check_member(unit, *host, rules)
                                         : rules.check(unit, *host, start);
    if (!out.waits || out.waits.passing()) out.limits.hosts->push_back(hosts_[*host].id);
    if (!out.waits) out.startable = *out.limits.hosts;
    if (!out.waits && !serves(unit, *host))
      out.waits = {Code::kGroupHostUnusable,
                   unit.key(),
                   hosts_.name(*host),
                   {hosts_.names({*host}), reason}};
    // What kith 0.1.0 has placed stays where it is.
    out.limits.bound = (out.sent || !unit.doc().storage.origin.none()) && !group_waits;
    for (uint32_t other = 0; other < hosts_.size(); ++other) {
      if (other == *host) continue;
      out.lacks[hosts_[other].id] = reason;
      if (out.limits.bound) out.limits.unfit.push_back(hosts_[other].id);
    }
  }

  /// Whether the user has accepted that it runs on whatever data a host has.
  static bool takes_any_data(const StorageUnit& unit) {
    const ServiceSpec& spec = unit.doc().spec;
    return unit.own_copies || (spec.failover == Failover::kEager && !is_job(spec) &&
                               unit.service->needs->copies.count < 2);
  }

  Reason wait_for_data(const StorageUnit& unit, const Set& holders) const {
    if (holders.empty()) return {Code::kLatestDataScattered, unit.key()};
    const std::string& host = hosts_.name(holders.front());
    if (hosts_.present(holders.front()))
      return {Code::kDataHostUnusable, unit.key(), host, {hosts_.names(holders)}};
    return {Code::kDataHostDown,
            unit.key(),
            host,
            {"its data, which is on " + hosts_.names(holders)},
            data_on({unit}, holders.front())};
  }

  /// The hosts that can start the unit, and those that have yet to say.
  Set possible(const StorageUnit& unit, const StorageRules& rules) {
    ServiceStorage& out = out_of(unit);
    std::optional<Set> data = takes_any_data(unit) ? std::nullopt : rules.latest_data_hosts(unit);
    // Until the target of a move has recorded a start, the source still looks like the last home.
    for (const auto& [slot, home] : unit.doc().homes)
      if (const auto host = hosts_.find(home);
          data && host && moved_to(unit.doc(), slot, *host) && hosts_[*host].node != nullptr)
        data = Set{*host};
    Reason everywhere = wait_for_writer(hosts_, unit);
    if (!everywhere && data && data->size() > 1) everywhere = rules.unchosen();
    const bool replicated = unit.doc().spec.replicas > 1 || is_global(unit.doc().spec);
    return hosts_.where([&](uint32_t host) {
      if (hosts_[host].node == nullptr) return false;
      Reason wait = everywhere;
      if (!wait)
        wait = rules.check(unit, host, takes_any_data(unit) ? Start::kAnyCopy : Start::kFirst);
      if (!wait && data && !contains(*data, host)) wait = wait_for_data(unit, *data);
      // Which host is preferred depends on every host's answer.
      if (!wait && !replicated &&
          std::ranges::any_of(unit.service->needs->items, &StorageNeed::data))
        wait = rules.checking();
      if (!wait) out.startable.push_back(hosts_[host].id);
      if (wait) out.lacks[hosts_[host].id] = wait.text();
      if (wait.lasting()) out.limits.unfit.push_back(hosts_[host].id);
      if (wait && (!out.waits || (out.waits.passing() && !wait.passing())) && hosts_.usable(host))
        out.waits = wait;
      return !wait || wait.passing();
    });
  }

  /// Narrows `hosts` to where the data is, or else the deploying host, if one of those is up.
  Set preferred(const StorageGroup& group, const StorageRules& rules, const Set& hosts,
                std::string& reason) const {
    const auto narrow = [&](Set wanted, const std::string& why) {
      std::erase_if(wanted, [&](uint32_t host) {
        return !contains(hosts, host) || !hosts_.usable(host) || rules.refused(host);
      });
      if (!wanted.empty()) reason = why;
      return wanted;
    };
    if (const StorageRules::Location found = rules.locate({});
        found.by_data && (!found.waits || found.waits.code == Code::kSeveralCopies))
      if (Set best = narrow(found.best, found.reason); !best.empty()) return best;
    for (const StorageUnit& unit : group)
      if (const auto data = rules.data_hosts(unit))
        if (Set best = narrow(*data, "it has a copy of the data"); !best.empty()) return best;
    for (const StorageUnit& unit : group) {
      // A task that is there stays anyway, and a user may move it.
      const auto has_volumes = [&](uint32_t host) {
        return hosts_[host].doc != nullptr &&
               hosts_[host].doc->anonymous.contains(started_key(unit.doc().id, 1)) &&
               std::ranges::count(unit.service->tasks, hosts_[host].id, &StorageView::Task::node) ==
                   0;
      };
      if (unit.doc().spec.replicas == 1 && keeps_anonymous_volumes(unit.doc().spec))
        if (Set best = narrow(hosts_.where(has_volumes), "it has the anonymous volumes");
            !best.empty())
          return best;
    }
    for (const StorageUnit& unit : group)
      if (const auto origin = rules.origin_of_paths(unit))
        if (Set best = narrow({*origin}, "it mounts a path of the deploying host"); !best.empty())
          return best;
    for (const StorageUnit& unit : group)
      if (const auto origin = hosts_.find(unit.doc().storage.origin);
          origin && !unit.service->needs->copies.project.empty())
        if (Set best = narrow({*origin}, "its project is there"); !best.empty()) return best;
    return hosts;
  }

  std::optional<uint32_t> moved(const StorageUnit& unit) const {
    for (const auto& [slot, home] : unit.doc().homes)
      if (const auto host = hosts_.find(home);
          host && hosts_.usable(*host) && moved_to(unit.doc(), slot, *host))
        return host;
    return std::nullopt;
  }

  void plan_alone(const StorageUnit& unit, const StorageRules& rules) {
    if (const auto host = moved(unit))
      return follow(unit, host, rules, {}, "it was moved there", Start::kAccepted);
    ServiceStorage& out = out_of(unit);
    Set hosts = possible(unit, rules);
    const Set suiting = rules.suiting();
    const auto can_run = [&](uint32_t host) {
      return hosts_.usable(host) && contains(suiting, host) && !rules.refused(host) &&
             !out.lacks.contains(hosts_[host].id);
    };
    if (std::ranges::any_of(hosts, can_run)) out.waits = {};
    // A global service skips the hosts that lack something, but must not do so silently for data.
    for (const uint32_t host : suiting) {
      if (!is_global(unit.doc().spec) || out.waits || !hosts_.usable(host)) continue;
      const Reason lack = rules.check(unit, host, Start::kAnyCopy);
      const bool unmounted = lack.code == Code::kDiskNotMounted || lack.code == Code::kOtherShare;
      out.waits = unmounted ? lack : rules.check_restored(unit, host);
    }
    if (!out.limits.unfit.empty()) out.reason = "it has what the service mounts";
    if (!unit.own_copies) {
      const Set best = preferred({unit}, rules, intersect(hosts, suiting), out.reason);
      for (const uint32_t host : hosts)
        if (contains(suiting, host) && !contains(best, host))
          out.lacks.try_emplace(hosts_[host].id, "another host is preferred: " + out.reason);
      std::erase_if(
          hosts, [&](uint32_t host) { return contains(suiting, host) && !contains(best, host); });
    }
    out.limits.hosts = hosts_.ids(hosts);
  }

  /// No member is pinned: the group stays where it runs, and fails over as one.
  void plan_moving_group(const StorageGroup& group, const StorageRules& rules) {
    Set hosts = rules.suiting();
    Reason waits = hosts.empty() ? rules.contradiction() : Reason{};
    for (const StorageUnit& unit : group) {
      hosts = intersect(hosts, possible(unit, rules));
      if (!waits && hosts.empty()) waits = out_of(unit).waits;
      out_of(unit) = {};
    }
    std::optional<uint32_t> host;
    for (const StorageUnit& unit : group)
      if (!host) host = moved(unit);
    const bool sent = host.has_value();
    for (const StorageUnit& unit : group)
      if (!host) host = runs_on(unit, hosts, rules);
    std::string reason;
    if (!host && !waits) waits = rules.checking();
    if (!host && !waits) host = pick(group, rules, preferred(group, rules, hosts, reason));
    if (!host && !waits) waits = {Code::kGroupFitsNowhere, group.front().key()};
    for (const StorageUnit& unit : group) {
      const StorageUnit& other = group[&unit == &group.front() ? 1 : 0];
      follow(unit, host, rules, host ? Reason{} : waits,
             "it shares storage or a namespace with " + other.text(),
             sent                   ? Start::kAccepted
             : takes_any_data(unit) ? Start::kAnyCopy
                                    : Start::kFirst);
    }
  }

  std::optional<uint32_t> runs_on(const StorageUnit& unit, const Set& among,
                                  const StorageRules& rules) const {
    const StorageView::Task* best = nullptr;
    const auto rank = [](const StorageView::Task& task) { return std::tie(task.term, task.node); };
    for (const StorageView::Task& task : unit.service->tasks) {
      const auto host = hosts_.find(task.node);
      if (!contains(among, host) || !hosts_.keeps(*host) || (!task.running && rules.refused(*host)))
        continue;
      if (best == nullptr || rank(task) > rank(*best)) best = &task;
    }
    return best == nullptr ? std::nullopt : hosts_.find(best->node);
  }

  const StorageView& view_;
  StorageHosts hosts_;
  StoragePlan plan_;
};

}  // namespace

bool ServiceStorage::allows(uint32_t slot, const NodeId& node) const {
  const auto at = slots.find(slot);
  if (at == slots.end()) return std::ranges::binary_search(startable, node);
  const SlotStorage& own = at->second;
  return !own.waits &&
         (own.home.none() ? std::ranges::binary_search(own.choices, node) : own.home == node);
}

const Reason& ServiceStorage::wait_of(uint32_t slot) const {
  const auto at = slots.find(slot);
  return at == slots.end() ? waits : at->second.waits;
}

const ServiceStorage* StoragePlan::find(std::string_view service) const {
  const auto at = services.find(service);
  return at == services.end() ? nullptr : &at->second;
}

std::vector<SlotKey> StoragePlan::group_of(const SlotKey& slot) const {
  for (const std::vector<SlotKey>& group : groups)
    for (const SlotKey& member : group)
      if (member.service == slot.service && (member.index == 0 || member.index == slot.index))
        return group;
  return {};
}

const CopySet* StoragePlan::copy_set_of(const SlotKey& slot) const {
  const auto at =
      std::ranges::find_if(copy_sets, [&](const CopySet& set) { return set.has(slot); });
  return at == copy_sets.end() ? nullptr : &*at;
}

ServiceDoc StoragePlan::limited(ServiceDoc doc) const {
  const ServiceStorage* storage = find(doc.name);
  if (storage == nullptr) return doc;
  doc.spec.storage = storage->limits;
  for (const auto& [index, slot] : storage->slots) {
    if (slot.home.none()) continue;
    doc.homes[index] = slot.home;
    if (slot.tentative)
      doc.storage.tentative[index] = slot.home;
    else
      doc.storage.tentative.erase(index);
  }
  return doc;
}

StoragePlan plan_storage(const StorageView& view) {
  return StoragePlanner(view).run();
}

}  // namespace kith
