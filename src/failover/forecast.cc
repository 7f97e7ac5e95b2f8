#include "failover/forecast.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "base/size_text.h"
#include "failover/policy.h"
#include "placement/explain.h"
#include "state/voters_doc.h"

namespace kith {
namespace {

using Fate = TaskFate::Kind;

bool voters_have_majority(const std::vector<NodeView>& nodes) {
  size_t voters = 0;
  size_t reachable = 0;
  for (const NodeView& node : nodes) {
    if (!node.labels.contains(std::string(kVotesLabel))) continue;
    ++voters;
    if (is_reachable(node)) ++reachable;
  }
  return voters == 0 || 2 * reachable > voters;
}

/// The floating addresses that only `hosts` can hold now.
std::set<Ipv4> held_only_by(const std::set<NodeId>& hosts, const FailoverInput& input) {
  std::set<Ipv4> out;
  for (const auto& [address, able] : input.floating) {
    std::set<NodeId> live;
    for (const NodeView& node : input.view.nodes)
      if (able.contains(node.id) && is_reachable(node)) live.insert(node.id);
    if (!live.empty() && std::ranges::includes(hosts, live)) out.insert(address);
  }
  return out;
}

/// Placement after the loss.
class Aftermath {
 public:
  Aftermath(const PlacementView& view, const Ring& ring, const StoragePlan& plan)
      : view_(view),
        plan_(plan),
        assignment_(assign(view, ring)),
        explainer_(view, ring, assignment_) {}

  /// `stranded`: data that only the lost host has; empty: none.
  void judge(const ServiceDoc& doc, const std::string& stranded, TaskFate& fate) {
    if (is_global(doc.spec)) return set(fate, Fate::kEnds, {}, "is not replaced");
    if (doc.spec.failover == Failover::kMajority && !voters_have_majority(view_.nodes))
      return waits(fate, "stops, because half of the voters or more would be down");
    const CopySet* copies = plan_.copy_set_of(fate.slot);
    const bool copied = copies != nullptr && !copies->items.empty();
    if (copied && copies->phase == CopySet::Phase::kAwaitingDelay)
      return judge_delayed(*copies, fate);

    const SlotTarget* target = assignment_.find(fate.slot);
    if (target != nullptr && target->seated)
      return set(fate, Fate::kMoves, target->target, "already runs on " + name(target->target));
    const ServiceStorage* storage = plan_.find(doc.name);
    const Reason wait = storage != nullptr ? storage->wait_of(fate.slot.index) : Reason{};
    if (wait.lasting()) return waits(fate, wait.text());
    if (target == nullptr || target->target.none() || target->all_refused) {
      if (doc.spec.failover == Failover::kPinned)
        return waits(fate, "waits for " + name(fate.from) +
                               (stranded.empty() ? ", to which it is pinned"
                                                 : ", which has its " + stranded));
      const auto why = explainer_.explain(fate.slot);
      return waits(fate, "cannot start: " + (why ? why->error : why.error().message));
    }
    const std::string to = name(target->target);
    if (doc.spec.failover == Failover::kManual)
      return waits(fate, "waits for `kith move " + fate.slot.text() + " " + to +
                             "`, because its failover is manual. That starts it without the data "
                             "that is only on " +
                             name(fate.from));
    if (copied)
      return set(fate, Fate::kMoves, target->target, "starts on the standby copy on " + to);
    if (!stranded.empty())
      return set(fate, Fate::kMovesWithoutData, target->target,
                 "starts on " + to + " without its " + stranded);
    set(fate, Fate::kMoves, target->target, "starts on " + to);
  }

 private:
  void judge_delayed(const CopySet& copies, TaskFate& fate) const {
    if (quorum_of(view_.nodes) == Quorum::kMinority)
      return waits(fate, "waits for `kith move " + copies.name() + " " + name(copies.heir) +
                             "`, because more than half of the hosts would be down. That starts it "
                             "without the writes that were not copied");
    set(fate, Fate::kMoves, copies.heir,
        "starts on the standby copy on " + name(copies.heir) + " after " +
            span_text(copies.policy.delay));
  }
  static void set(TaskFate& fate, Fate kind, const NodeId& to, std::string reason) {
    fate.kind = kind;
    fate.to = to;
    fate.reason = std::move(reason);
  }
  static void waits(TaskFate& fate, std::string reason) {
    set(fate, Fate::kWaits, {}, std::move(reason));
  }
  [[nodiscard]] std::string name(const NodeId& id) const {
    const auto node = find_node(view_, id);
    return node ? view_.nodes[*node].name : id.docker_id();
  }

  const PlacementView& view_;
  const StoragePlan& plan_;
  Assignment assignment_;
  SlotExplainer explainer_;
};

/// `fates` are of one service, and `worst` is set to the one that decides.
Survival survival_of(std::span<const TaskFate> fates, size_t replicas, const TaskFate*& worst) {
  size_t lost = 0;
  worst = &fates.front();
  const TaskFate* without_data = nullptr;
  for (const TaskFate& fate : fates) {
    if (fate.to.none()) ++lost;
    if (fate.kind > worst->kind) worst = &fate;
    if (fate.kind == TaskFate::Kind::kMovesWithoutData) without_data = &fate;
  }
  if (lost >= replicas) return Survival::kNo;
  if (without_data == nullptr)
    return worst->kind == TaskFate::Kind::kWaits ? Survival::kDegraded : Survival::kYes;
  worst = without_data;
  return Survival::kLosesData;
}

}  // namespace

std::string_view to_string(Survival survival) {
  constexpr std::array<std::string_view, 5> kWords = {"unknown", "yes", "degraded", "loses_data",
                                                      "no"};
  return kWords.at(static_cast<size_t>(survival));
}

std::string_view to_string(TaskFate::Kind kind) {
  switch (kind) {
    case Fate::kMoves:
      return "moves";
    case Fate::kMovesWithoutData:
      return "moves_without_data";
    case Fate::kEnds:
      return "ends";
    case Fate::kWaits:
      break;
  }
  return "waits";
}

HostLoss::HostLoss(const FailoverInput& input) : input_(input), view_(input.view) {}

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
  StorageView storage{input_.storage.hosts, {}, false, input_.storage.transfers};
  for (StorageView::Host& host : storage.hosts)
    if (const auto node = find_node(view_, host.id)) host.node = &view_.nodes[*node];
  for (const StorageView::Service& service : input_.storage.services)
    if (services.contains(service.doc->name)) storage.services.push_back(service);
  return storage.services.empty() ? StoragePlan{} : plan_storage(storage);
}

std::string HostLoss::stranded_data(const SlotKey& slot, const NodeId& from) const {
  for (const StorageView::Service& service : input_.storage.services) {
    if (service.doc->name != slot.service) continue;
    const auto report = service.reports.find(from);
    for (const StorageNeed& need : service.needs->items) {
      if (!need.data || (need.slot != 0 && need.slot != slot.index)) continue;
      const auto* found =
          report == service.reports.end() ? nullptr : report->second->find(need.item);
      if (found != nullptr && found->presence == Presence::kShared) continue;
      return (need.item.kind == StorageItem::Kind::kPath ? "folder " : "") + need.item.text();
    }
  }
  return {};
}

std::vector<TaskFate> HostLoss::without(const std::set<NodeId>& hosts) {
  for (NodeView& node : view_.nodes)
    if (hosts.contains(node.id) && is_reachable(node)) node.liveness = Liveness::kDead;
  const bool majority = voters_have_majority(view_.nodes);
  const std::set<Ipv4> addresses = held_only_by(hosts, input_);
  const auto lost_address = [&](const ServiceDoc& doc) {
    const auto at = std::ranges::find_first_of(doc.spec.floating, addresses);
    return at == doc.spec.floating.end() ? std::string() : at->text();
  };

  std::map<std::string_view, size_t> docs;  // positions in view_.services, by name
  for (size_t i = 0; i < view_.services.size(); ++i) docs[input_.view.services[i].name] = i;
  std::vector<TaskFate> fates;
  std::set<std::string> affected;
  for (const Seat& seat : view_.seats) {
    if (majority && addresses.empty() && !hosts.contains(seat.node)) continue;
    const auto at = docs.find(seat.slot.service);
    if (at == docs.end() || input_.assignment.find(seat.slot) == nullptr) continue;
    const ServiceDoc& doc = view_.services[at->second];
    if (doc.id != seat.service_id || is_job(doc.spec)) continue;
    const bool outvoted = !majority && doc.spec.failover == Failover::kMajority;
    if (!hosts.contains(seat.node) && !outvoted && lost_address(doc).empty()) continue;
    if (!fates.empty() && fates.back().slot == seat.slot) continue;
    fates.push_back({seat.slot, seat.node, {}, Fate::kMoves, {}});
    affected.insert(doc.name);
  }

  if (!fates.empty()) {
    affected = with_storage_partners(std::move(affected));
    const StoragePlan plan = replan(affected);
    std::vector<size_t> replanned;
    for (const StorageView::Service& service : input_.storage.services) {
      const auto at = docs.find(service.doc->name);
      if (at == docs.end() || view_.services[at->second].id != service.doc->id ||
          !affected.contains(service.doc->name))
        continue;
      view_.services[at->second] = plan.limited(*service.doc);
      replanned.push_back(at->second);
    }
    std::erase_if(view_.seats, [&](const Seat& seat) { return hosts.contains(seat.node); });
    {
      Aftermath aftermath(view_, input_.ring, plan);
      for (TaskFate& fate : fates) {
        const ServiceDoc& doc = view_.services[docs.at(fate.slot.service)];
        if (const std::string address = lost_address(doc); !address.empty()) {
          fate.kind = Fate::kWaits;
          fate.reason =
              "loses its floating address " + address + ", because no other host is in that subnet";
        } else {
          aftermath.judge(doc, stranded_data(fate.slot, fate.from), fate);
        }
      }
    }
    view_.seats = input_.view.seats;
    for (const size_t i : replanned) view_.services[i] = input_.view.services[i];
  }
  for (size_t i = 0; i < view_.nodes.size(); ++i)
    view_.nodes[i].liveness = input_.view.nodes[i].liveness;
  return fates;
}

std::map<std::string, ServiceForecast> forecast_services(const FailoverInput& input) {
  // Only replicas that serve now can keep a service up.
  std::map<std::string_view, std::set<SlotKey>> serving;
  for (const Seat& seat : input.view.seats)
    if (seat.healthy && input.assignment.find(seat.slot) != nullptr)
      serving[seat.slot.service].insert(seat.slot);
  std::multimap<std::string_view, NodeId> hosts;
  for (const NodeView& node : input.view.nodes)
    if (is_reachable(node)) hosts.emplace(node.name, node.id);

  std::map<std::string, ServiceForecast> out;
  HostLoss loss(input);
  for (const auto& [host, id] : hosts) {
    std::map<std::string, std::vector<TaskFate>> by_service;
    for (TaskFate& fate : loss.without({id}))
      if (const auto at = serving.find(fate.slot.service);
          at != serving.end() && at->second.contains(fate.slot))
        by_service[fate.slot.service].push_back(std::move(fate));
    for (const auto& [name, fates] : by_service) {
      ServiceForecast& service = out[name];
      const TaskFate* worst = nullptr;
      const Survival survival = survival_of(fates, serving.at(name).size(), worst);
      if (survival > service.survival) {
        const std::string task = worst->slot.node.none() ? worst->slot.text() : "its task there";
        service = {
            survival, {}, "If " + std::string(host) + " fails, " + task + " " + worst->reason};
      }
      if (survival == service.survival && survival != Survival::kYes)
        service.critical_hosts.emplace_back(host);
    }
  }
  return out;
}

}  // namespace kith
