#include "failover/forecast.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "base/defects.h"
#include "base/listed.h"
#include "failover/aftermath.h"
#include "failover/policy.h"
#include "placement/priority.h"
#include "state/daily_labels.h"
#include "state/swarm_import.h"
#include "state/sync_choice.h"

namespace kith {
namespace {

using Fate = TaskFate::Kind;

/// 0.6.0 also pins a service for a writable socket or system file, and would not start it
/// elsewhere.
bool is_pinned_by_older_host(const ServiceSpec& spec, const StorageView& storage) {
  return spec.failover == Failover::kEager && !is_job(spec) &&
         !spec.labels.contains("io.kith.failover") && !spec.labels.contains(kSwarmIdLabel) &&
         std::ranges::any_of(spec.mounts, ties_to_host) &&
         std::ranges::any_of(storage.hosts, [](const StorageView::Host& host) {
           return host.info != nullptr && host.info->engine.present &&
                  std::ranges::count(host.info->capabilities.features, kSyncFeature) == 0;
         });
}

/// `fates` are those of one service's `replicas` that serve, and at least one.
ServiceForecast sum_up(const std::vector<TaskFate>& fates, size_t replicas) {
  const TaskFate* worst = &*std::ranges::max_element(fates, {}, &TaskFate::kind);
  const auto lost = std::ranges::count(fates, false, &TaskFate::replaced);
  Survival survival = worst->kind == Fate::kWaits ? Survival::kDegraded : Survival::kYes;
  if (std::cmp_greater_equal(lost, replicas)) {
    survival = Survival::kNo;
  } else if (const auto empty = std::ranges::find(fates, Fate::kMovesWithoutData, &TaskFate::kind);
             empty != fates.end()) {
    survival = Survival::kLosesData;
    worst = &*empty;
  } else if (const auto unsure = std::ranges::find(fates, Fate::kUnsure, &TaskFate::kind);
             unsure != fates.end()) {
    // A replica on another host keeps it up in any case.
    const bool all =
        fates.size() >= replicas && std::ranges::count(fates, Fate::kMoves, &TaskFate::kind) == 0;
    survival = all ? Survival::kUnsure : Survival::kDegraded;
    worst = &*unsure;
  }
  return {.survival = survival, .slot = worst->slot, .reason = worst->reason};
}

Seat new_seat(const ServiceDoc& doc, const TaskFate& fate) {
  return {fate.slot, fate.to, doc.id, doc.generation, 1, true, false, WallTime{INT64_MAX}};
}

/// A service is no better off than those that it needs while it runs.
void add_dependents(const std::vector<const ServiceDoc*>& serving, Forecasts& after) {
  for (bool changed = true; std::exchange(changed, false);)
    for (const ServiceDoc* doc : serving)
      for (const Dependency& dependency : doc->spec.dependencies) {
        const auto needed = after.find(dependency.service);
        if (needed == after.end() || dependency.until == Dependency::Until::kCompleted) continue;
        const Survival survival = needed->second.survival;
        if ((survival != Survival::kNo && survival != Survival::kUnsure) ||
            after[doc->name].survival >= survival)
          continue;
        const SlotKey slot{doc->name, 1, {}};
        const ReasonCode code = survival == Survival::kNo ? ReasonCode::kDependencyLost
                                                          : ReasonCode::kDependencyInDoubt;
        after[doc->name] = {
            .survival = survival, .slot = slot, .reason = {code, slot, {}, {dependency.service}}};
        changed = true;
      }
}

}  // namespace

std::string_view to_string(TaskFate::Kind kind) {
  constexpr std::array<std::string_view, 5> kWords = {"moves", "ends", "unknown",
                                                      "moves_without_data", "waits"};
  return kWords.at(static_cast<size_t>(kind));
}

std::string_view to_string(Survival survival) {
  constexpr std::array<std::string_view, 6> kWords = {"unknown", "yes",        "degraded",
                                                      "unknown", "loses_data", "no"};
  return kWords.at(static_cast<size_t>(survival));
}

HostLoss::HostLoss(const FailoverInput& input) : input_(input), view_(input.view) {
  for (size_t i = 0; i < view_.services.size(); ++i) positions_[input.view.services[i].name] = i;
}

Reason HostLoss::outvoted(const ServiceDoc& doc) const {
  if (defective(Defect::kForecastIgnoresVoters)) return {};
  const auto voters = input_.voters.find(doc.voters);
  const SlotKey slot{doc.name, 1, {}};
  if (voters == input_.voters.end()) return {ReasonCode::kVotersDown, slot, {}, {""}};
  size_t up = 0;
  bool removed = false;
  std::vector<std::string> down;  // already, and not only in this forecast
  std::vector<std::string> silent;
  std::vector<std::string> blocked;
  std::vector<std::string> apart;  // witnesses
  for (const NodeId& voter : voters->second) {
    const auto node = find_node(view_, voter);
    if (node && !is_reachable(input_.view.nodes[*node])) down.push_back(view_.nodes[*node].name);
    removed = removed || !node;
    if (!node || !is_reachable(view_.nodes[*node])) continue;
    if (const auto host = std::ranges::find(input_.storage.hosts, voter, &StorageView::Host::id);
        host != input_.storage.hosts.end() && host->info != nullptr &&
        !host->info->store_fault.empty() && input_.plan.copy_set_of(slot) != nullptr)
      continue;
    if (input_.without_udp.contains(voter)) {
      (view_.nodes[*node].witness ? apart : blocked).push_back(view_.nodes[*node].name);
      continue;
    }
    ++up;
    if (input_.silent_voters.contains(voter)) silent.push_back(view_.nodes[*node].name);
  }
  std::ranges::sort(down);
  if (2 * up <= voters->second.size())
    return {ReasonCode::kVotersDown,
            slot,
            {},
            {!down.empty() ? ". Bring " + listed(down) + " back"
             : !apart.empty()
                 ? ". Not every host reaches " + listed(apart) + ". Run `kith status` there"
             : !blocked.empty() ? ". Votes need UDP, which does not reach " + listed(blocked) +
                                      ". Check the firewall and node.address"
             : removed ? ". A removed host still counts for about a minute"
                       : ""}};
  if (2 * (up - silent.size()) <= voters->second.size())
    return {ReasonCode::kVoterRestarted, slot, silent.front()};
  return {};
}

std::map<std::string, Reason> HostLoss::shut_out(const NodeId& lost) const {
  std::map<std::string, Reason> out;
  const auto up = [&](const NodeId& host) {
    const auto node = find_node(view_, host);
    return node && is_reachable(view_.nodes[*node]);
  };
  for (const ServiceDoc& doc : view_.services)
    if (doc.spec.failover == Failover::kMajority)
      if (Reason why = outvoted(doc)) out.emplace(doc.name, std::move(why));
  for (const FailoverInput::Entrance& entrance : input_.entrances)
    if (entrance.hosts.contains(lost) && std::ranges::none_of(entrance.hosts, up))
      out.emplace(entrance.lost.slot.service, entrance.lost);
  return out;
}

/// Groups are planned independently, so only those of the given services need planning again.
std::set<std::string> HostLoss::with_storage_partners(std::set<std::string> services) const {
  const auto included = [&](const SlotKey& slot) { return services.contains(slot.service); };
  for (size_t before = 0; std::exchange(before, services.size()) != services.size();)
    for (const std::vector<SlotKey>& group : input_.plan.groups)
      if (std::ranges::any_of(group, included))
        for (const SlotKey& member : group) services.insert(member.service);
  return services;
}

StoragePlan HostLoss::replan(const std::set<std::string>& services) const {
  StorageView storage{input_.storage.hosts, {}, input_.storage.drafting, input_.storage.transfers};
  storage.forecasting = true;
  storage.promoting = input_.storage.promoting;
  for (StorageView::Host& host : storage.hosts)
    if (const auto node = find_node(view_, host.id)) host.node = &view_.nodes[*node];
  for (const StorageView::Service& service : input_.storage.services)
    if (services.contains(service.doc->name)) storage.services.push_back(service);
  return storage.services.empty() ? StoragePlan{} : plan_storage(storage);
}

void HostLoss::add_seats(const std::vector<Seat>& started) {
  view_.seats.insert(view_.seats.end(), started.begin(), started.end());
  std::ranges::sort(view_.seats, {},
                    [](const Seat& seat) { return std::tie(seat.slot, seat.node, seat.task); });
}

/// Stops the tasks for which their hosts have no room left, and places them again. They can then
/// displace only less important ones, so this ends. False if none had to stop.
bool HostLoss::displace(const NodeId& lost, const StoragePlan& plan, std::vector<TaskFate>& fates) {
  const Priorities priorities(view_.services);
  if (!priorities.in_use()) return false;
  std::map<NodeId, std::vector<Occupant>> by_host;
  for (const Seat& seat : view_.seats)
    if (const auto at = positions_.find(seat.slot.service);
        at != positions_.end() && view_.services[at->second].id == seat.service_id &&
        input_.assignment.find(seat.slot) != nullptr)
      by_host[seat.node].emplace_back(seat.slot, view_.services[at->second], seat.generation,
                                      seat.created);
  std::map<SlotKey, std::pair<NodeId, std::string>> stopped;
  for (auto& [host, occupants] : by_host)
    if (const auto node = find_node(view_, host))
      for (auto& [slot, rival] : displaced_on(view_.nodes[*node], std::move(occupants), priorities))
        stopped.try_emplace(slot, host, std::move(rival));
  std::erase_if(view_.seats, [&](const Seat& seat) {
    return stopped.contains(seat.slot) && stopped.at(seat.slot).first == seat.node;
  });
  if (stopped.empty()) return false;
  std::vector<Seat> started;
  {
    Aftermath aftermath(input_, view_, plan);
    for (const auto& [slot, cause] : stopped) {
      auto fate = std::ranges::lower_bound(fates, slot, {}, &TaskFate::slot);
      if (fate == fates.end() || fate->slot != slot) fate = fates.insert(fate, {slot, cause.first});
      *fate = {slot, fate->from};
      const ServiceDoc& doc = view_.services[positions_.at(slot.service)];
      fate->from == lost ? aftermath.judge(doc, *fate)
                         : aftermath.judge_displaced(doc, cause.second, *fate);
      if (fate->replaced() && fate->reason.code != ReasonCode::kAlreadyRuns)
        started.push_back(new_seat(doc, *fate));
    }
  }
  add_seats(started);
  return true;
}

std::vector<TaskFate> HostLoss::without(const NodeId& host) {
  const auto node = find_node(view_, host);
  if (!node) return {};
  Liveness& liveness = view_.nodes[*node].liveness;
  if (is_reachable(view_.nodes[*node])) liveness = Liveness::kDead;
  const std::map<std::string, Reason> down = shut_out(host);

  std::vector<TaskFate> fates;
  std::set<std::string> affected;
  for (const Seat& seat : view_.seats) {
    if (seat.node != host && !down.contains(seat.slot.service)) continue;
    const auto at = positions_.find(seat.slot.service);
    if (at == positions_.end() || input_.assignment.find(seat.slot) == nullptr ||
        view_.services[at->second].id != seat.service_id ||
        (!fates.empty() && fates.back().slot == seat.slot))
      continue;
    fates.push_back({seat.slot, seat.node});
    affected.insert(seat.slot.service);
  }

  if (!fates.empty()) {
    affected = with_storage_partners(std::move(affected));
    const StoragePlan plan = replan(affected);
    const auto delayed = [&](const std::string& service) {
      return std::ranges::any_of(plan.copy_sets, [&](const CopySet& set) {
        return set.phase == CopySet::Phase::kAwaitingDelay &&
               std::ranges::count(set.members, service, &SlotKey::service) != 0;
      });
    };
    std::vector<size_t> replanned;
    std::erase_if(view_.seats, [&](const Seat& seat) { return seat.node == host; });
    // A delayed failover finds the other tasks already placed.
    for (const bool late : {false, true}) {
      const auto in_turn = [&](const TaskFate& fate) {
        return fate.from == host && delayed(fate.slot.service) == late;
      };
      if (std::ranges::none_of(fates, in_turn)) continue;
      for (const StorageView::Service& service : input_.storage.services) {
        const auto at = positions_.find(service.doc->name);
        if (at == positions_.end() || view_.services[at->second].id != service.doc->id ||
            !affected.contains(service.doc->name) || (!late && delayed(service.doc->name)))
          continue;
        view_.services[at->second] = plan.limited(*service.doc);
        replanned.push_back(at->second);
      }
      std::vector<Seat> started;
      {
        Aftermath aftermath(input_, view_, plan);
        for (TaskFate& fate : fates) {
          if (!in_turn(fate)) continue;
          const ServiceDoc& doc = view_.services[positions_.at(fate.slot.service)];
          aftermath.judge(doc, fate);
          if (fate.replaced() && fate.reason.code != ReasonCode::kAlreadyRuns)
            started.push_back(new_seat(doc, fate));
        }
      }
      add_seats(started);
      for (size_t round = 0; round < view_.services.size() && displace(host, plan, fates);) ++round;
    }
    view_.seats = input_.view.seats;
    for (const size_t i : replanned) view_.services[i] = input_.view.services[i];
  }
  for (TaskFate& fate : fates)
    if (fate.replaced() &&
        is_pinned_by_older_host(view_.services[positions_.at(fate.slot.service)].spec,
                                input_.storage)) {
      const std::string& home = view_.nodes[*node].name;
      fate.kind = Fate::kWaits;
      fate.reason = {ReasonCode::kHomeDown,
                     fate.slot,
                     home,
                     {" " + home + " until every host is upgraded", "HOST"}};
    }
  for (TaskFate& fate : fates)
    if (const auto why = down.find(fate.slot.service); why != down.end()) {
      // An address or a port is the smaller loss for a task that does not start at all.
      const bool entrance = why->second.code == ReasonCode::kFloatingAddressLost ||
                            why->second.code == ReasonCode::kPortInUse;
      if (entrance && fate.kind == Fate::kWaits) continue;
      fate.kind = Fate::kWaits;
      fate.reason = why->second;
    }
  liveness = input_.view.nodes[*node].liveness;
  return fates;
}

std::string ServiceForecast::sentence() const {
  if (!reason) return {};
  const std::string text = reason.text();
  return "If " + host + " fails, " +
         (slot.node.none()                        ? Subject::of(slot).text()
          : reason.code == ReasonCode::kDisplaced ? "its task"
                                                  : "its task there") +
         " " + text + (text.ends_with('.') ? "" : ".") +
         (displacement.empty() ? "" : " " + displacement);
}

Forecasts forecast_services(const FailoverInput& input) {
  // Only replicas that serve now can keep a service up.
  std::map<std::string_view, std::set<SlotKey>> slots;
  for (const Seat& seat : input.view.seats)
    if (seat.healthy && input.assignment.find(seat.slot) != nullptr)
      slots[seat.slot.service].insert(seat.slot);
  std::vector<const ServiceDoc*> serving;
  for (const ServiceDoc& doc : input.view.services)
    if ((is_job(doc.spec) && !input.storage.drafting) || is_scheduled(doc.spec) ||
        doc.spec.labels.contains(kOneOffLabel))
      slots.erase(doc.name);
    else if (slots.contains(doc.name))
      serving.push_back(&doc);
  std::multimap<std::string_view, NodeId> hosts;
  for (const NodeView& node : input.view.nodes)
    if (is_reachable(node)) hosts.emplace(node.name, node.id);

  Forecasts out;
  std::map<std::string, std::string> displacements;
  HostLoss loss(input);
  for (const auto& [host, id] : hosts) {
    std::map<std::string, std::vector<TaskFate>> fates;
    for (TaskFate& fate : loss.without(id))
      if (const auto at = slots.find(fate.slot.service);
          at != slots.end() && at->second.contains(fate.slot))
        fates[fate.slot.service].push_back(std::move(fate));
    Forecasts after;
    for (const auto& [name, own] : fates) after[name] = sum_up(own, slots.at(name).size());
    add_dependents(serving, after);
    for (auto& [name, one] : after) {
      ServiceForecast& worst = out[name];
      const Survival survival = one.survival;
      one.host = host;
      for (const TaskFate& fate : fates[name])
        if (fate.reason.code == ReasonCode::kDisplaced)
          displacements.try_emplace(
              name, ServiceForecast{.host = one.host, .slot = fate.slot, .reason = fate.reason}
                        .sentence());
      if (survival > worst.survival) worst = std::move(one);
      if (survival == worst.survival && survival != Survival::kYes)
        worst.critical_hosts.emplace_back(host);
    }
  }
  for (auto& [name, sentence] : displacements)
    if (out[name].reason.code != ReasonCode::kDisplaced)
      out[name].displacement = std::move(sentence);
  for (const CopySet& set : input.plan.copy_sets)
    for (const SlotKey& member : set.members)
      if (const auto at = out.find(member.service); at != out.end())
        at->second.promised = !set.items.empty() && set.fails_over();
  return out;
}

}  // namespace kith
