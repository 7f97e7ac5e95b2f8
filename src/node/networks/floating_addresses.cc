#include "node/networks/floating_addresses.h"

#include <algorithm>

#include "base/hash.h"
#include "engine/plan.h"
#include "failover/policy.h"
#include "node/store/voter_presence.h"
#include "node/store/work.h"
#include "state/ingress.h"
#include "state/unit_service.h"

namespace kith {
namespace {

FloatingState state_of_floating(const std::vector<FloatingState>& states, Ipv4 address) {
  const auto at = std::ranges::find(states, address, &FloatingState::address);
  return at == states.end() ? FloatingState{address} : *at;
}

/// These services and those that they can reach, also through others, by name.
std::map<std::string, const ServiceDoc*> services_behind(std::vector<const ServiceDoc*> open,
                                                         const Catalog& catalog) {
  std::map<std::string, std::vector<const ServiceDoc*>> by_network;
  for (const auto& [name, service] : catalog.services())
    for (const NetworkRef& network : service->spec.networks)
      by_network[network.target].push_back(service.get());
  std::map<std::string, const ServiceDoc*> found;
  while (!open.empty()) {
    const ServiceDoc* service = open.back();
    open.pop_back();
    if (!found.emplace(service->name, service).second) continue;
    for (const NetworkRef& network : service->spec.networks)
      std::ranges::copy(std::exchange(by_network[network.target], {}), std::back_inserter(open));
  }
  return found;
}

}  // namespace

void FloatingAddresses::handle(const LanFacts& facts) {
  const LanFacts before = std::exchange(facts_, facts);
  for (FloatingState& state : facts_.floating) {
    const uint64_t held_under = state_of_floating(before.floating, state.address).term;
    if (state.term == 0 || held_under != 0) {
      state.term = state.term == 0 ? 0 : held_under;
      continue;
    }
    for (const auto& [node, entry] : ctx_.catalog.roster())
      if (const NodeInfo* info = ctx_.catalog.info(node))
        state.term =
            std::max(state.term, state_of_floating(info->floating, state.address).term + 1);
    ctx_.events.note(
        "node", "floating", ctx_.self().docker_id(), ctx_.setup.name,
        "node " + ctx_.setup.name + " holds the floating address " + state.address.text(), ctx_.now,
        {{"address", state.address.text()}});
  }
}

void FloatingAddresses::describe(NodeInfo& info) const {
  info.addresses = facts_.addresses;
  info.floating = facts_.floating;
}

FloatingAddresses::Users FloatingAddresses::users() const {
  Users out;
  for (const auto& [name, service] : ctx_.catalog.services())
    for (const Ipv4 address : service->spec.floating)
      if (out.size() < kMaxFloating || out.contains(address)) out[address].push_back(service.get());
  return out;
}

/// Null unless the node is alive and has published it since its agent started.
const NodeInfo* FloatingAddresses::live_info(const NodeId& node) const {
  const NodeInfo* info = ctx_.catalog.info(node);
  const Member* member = ctx_.members.find(node);
  if (info == nullptr || member == nullptr || member->state != MemberState::kAlive) return nullptr;
  return info->inventory_epoch == 0 || info->inventory_epoch == member->epoch ? info : nullptr;
}

bool FloatingAddresses::serves(const NodeId& node, const ServiceDoc& service) const {
  const auto tasks = ctx_.catalog.tasks().find(node);
  // The other projects of a unit serve on while a slow one stops.
  const CopySet* set =
      is_unit(service.spec) ? ctx_.work.storage().copy_set_of({service.name, 1, {}}) : nullptr;
  const bool lingers = set != nullptr && set->host == node && !set->unfit.contains(node);
  return tasks != ctx_.catalog.tasks().end() &&
         std::ranges::any_of(tasks->second, [&](const auto& one) {
           const TaskRecord& task = *one.second.record;
           return task.service_id == service.id &&
                  (healthy(task) || (lingers && task.state == TaskState::kRunning && !task.frozen));
         });
}

/// The host has only frozen tasks behind the address, which would swallow its connections.
bool FloatingAddresses::frozen(const NodeId& node, const Users::value_type& floating) const {
  bool any = false;
  for (const ServiceDoc* service : floating.second) {
    const TaskRecord* task = running_task(ctx_.catalog, service->name, node);
    if (task != nullptr && !task->frozen) return false;
    any = any || task != nullptr;
  }
  return any;
}

/// `db runs on nas`, if a service whose ports answer only there runs on a live host without the
/// link. Otherwise empty.
std::string FloatingAddresses::stranded(const Users::value_type& floating) const {
  for (const auto& [node, entry] : ctx_.catalog.roster()) {
    const NodeInfo* info = live_info(node);
    if (info == nullptr || link_for(info->addresses, floating.first) != nullptr) continue;
    for (const ServiceDoc* service : floating.second)
      if (has_local_ports(service->spec) &&
          running_task(ctx_.catalog, service->name, node) != nullptr)
        return Subject::of(service->name).text() + " runs on " + info->name;
  }
  return {};
}

/// This host could only refuse the address's clients. While the services run nowhere, or on a lost
/// host, it may take the address ahead of them.
bool FloatingAddresses::would_refuse(const Users::value_type& floating) const {
  const auto answers_here = [&](const ServiceDoc* service) {
    return uses_ingress(service->spec) ||
           running_task(ctx_.catalog, service->name, ctx_.self()) != nullptr;
  };
  return std::ranges::none_of(floating.second, answers_here) && !stranded(floating).empty();
}

/// A task that is told to stop still has its connections.
bool FloatingAddresses::may_have_connections(const Users::value_type& floating) const {
  bool any = false;
  for (const ServiceDoc* service : floating.second) {
    any = any || uses_ingress(service->spec);
    ctx_.catalog.tasks_by_slot()->each_of(service->name, [&](const TaskIndex::Entry& entry) {
      any =
          any || (entry.record->node == ctx_.self() && entry.record->state == TaskState::kRunning);
    });
  }
  return any;
}

std::vector<FloatingCandidate> FloatingAddresses::candidates(
    const Users::value_type& floating) const {
  std::vector<FloatingCandidate> out;
  for (const auto& [node, entry] : ctx_.catalog.roster()) {
    const NodeInfo* info = live_info(node);
    const LanAddress* link = info ? link_for(info->addresses, floating.first) : nullptr;
    if (link == nullptr) continue;
    const uint64_t term = state_of_floating(info->floating, floating.first).term;
    const bool ready = (info->ready || info->held_down) && info->engine.up;
    // One that is starting, or whose Docker is down, takes no address over.
    const bool usable = ready || term != 0;
    const auto served = std::ranges::count_if(
        floating.second,
        [&, host = node](const ServiceDoc* service) { return usable && serves(host, *service); });
    const MeshRecord* mesh = ctx_.catalog.mesh(node);
    const bool passes_nothing_on =
        mesh != nullptr && mesh->encrypts_all && (mesh->cut_off || !mesh->fault.empty());
    const bool draining = info->hands_over || entry.availability == Availability::kDrain ||
                          !usable || passes_nothing_on;
    out.push_back({node, link->address, static_cast<size_t>(served), draining, ready, term});
  }
  return out;
}

uint64_t FloatingAddresses::round_of(const std::vector<FloatingCandidate>& all) const {
  uint64_t round = 0;
  for (const FloatingCandidate& one : all)
    if (one.node != ctx_.self())
      round = hash_combine(hash_combine(round, one.node.short_id()), one.term);
  return round | 1;
}

bool FloatingAddresses::has_waited(Ipv4 address, Wait wait, Now now) {
  const std::pair key(address, wait);
  const Instant since = waits_[key] = earlier_waits_.try_emplace(key, now.mono).first->second;
  const Instant until = since + (wait == Wait::kToTake    ? kHandoverAfter
                                 : wait == Wait::kToLeave ? kLinger
                                                          : kPartedAfter);
  if (now.mono < until) due_ = std::min(due_, until);
  return now.mono >= until;
}

std::vector<Mac> FloatingAddresses::rivals(Ipv4 address) const {
  std::vector<Mac> out;
  for (const NodeView& node : ctx_.work.nodes())
    if (const NodeInfo* info = ctx_.catalog.info(node.id); info && node.liveness == Liveness::kDead)
      for (const LanAddress& own : info->addresses)
        if (link_for({&own, 1}, address) != nullptr) out.push_back(own.mac);
  return out;
}

FloatingSide FloatingAddresses::side(const Users::value_type& floating) const {
  std::set<std::string_view> here;  // ids of services
  std::set<std::string_view> there;
  for (const auto& [node, tasks] : ctx_.catalog.tasks()) {
    const bool lost = ctx_.work.hidden(node);
    for (const auto& [id, task] : tasks)
      if (lost ? present(*task.record) : healthy(*task.record))
        (lost ? there : here).insert(task.record->service_id);
  }
  std::set<std::string_view> with_standby;  // names of services
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    for (const SlotKey& slot : set.members)
      if (set.fails_over()) with_standby.insert(slot.service);

  const Quorum quorum = quorum_of(ctx_.work.nodes());
  FloatingSide out{quorum == Quorum::kMajority, quorum == Quorum::kMinority,
                   std::ranges::any_of(floating.second, [&](const ServiceDoc* service) {
                     return here.contains(service->id);
                   })};
  for (const auto& [name, service] : services_behind(floating.second, ctx_.catalog)) {
    const ServiceSpec& spec = service->spec;
    if (spec.mode != ServiceMode::kReplicated || spec.replicas == 0 || is_scheduled(spec)) continue;
    const bool fails_over = spec.failover == Failover::kMajority || with_standby.contains(name);
    if (fails_over || spec.failover != Failover::kEager)
      out.backends.push_back({fails_over, here.contains(service->id), there.contains(service->id)});
  }
  return out;
}

/// A holder keeps its address until a better one has it too, so that there is no gap.
std::optional<FloatingWish> FloatingAddresses::wish_for(const Users::value_type& floating,
                                                        Now now) {
  const Ipv4 address = floating.first;
  if (frozen(ctx_.self(), floating) || would_refuse(floating)) return std::nullopt;
  // Clients may reach the host that serves as well as the witness does, although ARP finds none.
  for (const auto& [node, witness] : ctx_.catalog.witnesses())
    for (const auto& [id, member] : ctx_.members.members())
      if (witness.sight.up && bridges(witness.sight, member) && !side(floating).serves)
        return std::nullopt;
  const std::vector<FloatingCandidate> all = candidates(floating);
  std::vector<FloatingCandidate> holders;
  std::ranges::copy_if(all, std::back_inserter(holders), &FloatingCandidate::term);
  const FloatingCandidate* holder = best_holder(holders, address);
  FloatingWish wish{address, {}, round_of(all), all.size() == 1, !once_held_.contains(address)};
  wish.rivals = rivals(address);
  if (!wish.rivals.empty() && has_waited(address, Wait::kToPart, now))
    wish.stance = stance_of(side(floating));

  if (state_of_floating(facts_.floating, address).term != 0) {
    if (holder == nullptr || holder->node == ctx_.self()) return wish;
    // Until it lets go, it answers ARP too, and refuses the clients that believe it.
    if (!may_have_connections(floating)) return std::nullopt;
    wish.round = 0;
    return has_waited(address, Wait::kToLeave, now) ? std::optional<FloatingWish>() : wish;
  }
  const FloatingCandidate* best = best_holder(all, address);
  if (best == nullptr || best->node != ctx_.self()) return std::nullopt;
  if (holder == nullptr || holder->node == ctx_.self()) return wish;
  wish.from = holder->own_address;
  return has_waited(address, Wait::kToTake, now) ? wish : std::optional<FloatingWish>();
}

void FloatingAddresses::note_held(const Users& all) {
  if (all.empty()) return once_held_.clear();
  for (const auto& [node, entry] : ctx_.catalog.roster())
    if (const NodeInfo* info = ctx_.catalog.info(node))
      for (const FloatingState& state : info->floating)
        if (state.term != 0) once_held_.insert(state.address);
  std::erase_if(once_held_, [&](Ipv4 address) { return !all.contains(address); });
}

void FloatingAddresses::reconcile(bool serving, Now now) {
  due_ = kNever;
  earlier_waits_ = std::exchange(waits_, {});
  if (!ctx_.setup.has_engine || !ctx_.life.synced || !ctx_.life.others_known) return;
  FloatingPlan plan;
  const Users all = ctx_.life.leaving ? Users() : users();
  note_held(all);
  for (const Users::value_type& floating : all) {
    const bool held = state_of_floating(facts_.floating, floating.first).term != 0;
    if (const auto wish = wish_for(floating, now); wish && (held || serving))
      plan.wishes.push_back(*wish);
  }
  if (!plan.wishes.empty())
    for (const auto& [node, entry] : ctx_.catalog.roster())
      if (const NodeInfo* info = ctx_.catalog.info(node))
        for (const LanAddress& own : info->addresses) plan.members.push_back(own.mac);
  if (told_ == plan || (!told_ && plan.wishes.empty() && facts_.floating.empty())) return;
  told_ = plan;
  ctx_.out.floating = std::move(plan);
}

bool FloatingAddresses::expire(Now now) {
  if (now.mono < due_) return false;
  due_ = kNever;
  return true;
}

bool FloatingAddresses::hands_over() const {
  return std::ranges::any_of(users(), [&](const Users::value_type& floating) {
    return state_of_floating(facts_.floating, floating.first).term != 0 &&
           std::ranges::any_of(candidates(floating),
                               [](const FloatingCandidate& one) { return !one.draining; });
  });
}

void FloatingAddresses::report(StatusReport& report) const {
  for (const Users::value_type& floating : users()) report_one(floating, report);
}

void FloatingAddresses::report_one(const Users::value_type& floating, StatusReport& report) const {
  const Ipv4 address = floating.first;
  FloatingEntry entry{address.text(), {}, {}};
  for (const ServiceDoc* service : floating.second) entry.services.push_back(service->name);
  std::map<Mac, std::string> members;
  Mac other;
  for (const auto& [node, roster] : ctx_.catalog.roster()) {
    if (const NodeInfo* known = ctx_.catalog.info(node))
      for (const LanAddress& own : known->addresses) members[own.mac] = known->name;
    const NodeInfo* info = live_info(node);
    if (info == nullptr) continue;
    const FloatingState state = state_of_floating(info->floating, address);
    if (state.term != 0) entry.holders.push_back(info->name);
    if (!state.other.none()) other = state.other;
  }
  const std::string subject = "floating address " + address.text();
  if (!other.none() && !members.contains(other)) {
    report.warn("address_taken", address.text(),
                subject + " is used by another device (" + other.text() +
                    "); choose an unused address outside the DHCP range");
  } else if (entry.holders.empty() && !other.none()) {
    entry.holders.push_back(members[other]);
    report.warn("address_stuck", address.text(),
                subject + " stays on " + members[other] +
                    ", which answers on the LAN although its agent does not; start the agent there",
                members[other]);
  } else if (entry.holders.empty()) {
    const std::string where = stranded(floating);
    report.warn(
        "address_not_held", address.text(),
        subject + " is held by no host" +
            (candidates(floating).empty()
                 ? ", because no live host has a working link in its subnet"
             : where.empty() ? " yet"
                             : ", because " + where + ", which has no working link in its subnet"));
  }
  const std::vector<FloatingCandidate> all = candidates(floating);
  const auto far = std::ranges::find_if(all, [&](const FloatingCandidate& one) {
    // A host that accepts no connection counts as apart from its neighbours too.
    const MeshRecord* record = ctx_.catalog.mesh(one.node);
    return ctx_.peers->ways().of(one.node) == Way::kApart && ctx_.setup.advertise != kNoInbound &&
           record != nullptr && record->advertise != kNoInbound;
  });
  if (far != all.end() && std::ranges::count(all, ctx_.self(), &FloatingCandidate::node) != 0)
    report.warn_here(
        "subnet_at_two_sites", address.text(),
        subject + " can be taken by " + ctx_.catalog.name_of(far->node) +
            ", which has the same subnet at another site; give the sites different subnets");
  report.floating.push_back(std::move(entry));
}

}  // namespace kith
