#include "placement/assigner.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "state/job.h"
#include "state/swarm_import.h"

namespace kith {

namespace {

/// Of a global job: a node that was there when the run began, and has not completed.
bool concerns(const ServiceDoc& doc, const NodeView& node) {
  return !is_job(doc.spec) ||
         (node.enrolled < doc.rollout.stamp && !completed(doc, {doc.name, 0, node.id}));
}

/// Of a service with more, placing all again would be dear whenever one slot is left without a
/// copy.
constexpr size_t kMostAsNew = 256;

/// Nodes passed over, after which a walk asks whether it will find any: to meet the last of the
/// light ones takes it nearly round the ring, a hundred times the cost of asking each.
constexpr size_t kLongWalk = 1024;

bool unplaced(const SlotTarget& slot) {
  return slot.target.none() && slot.waiting == Waiting::kNo;
}

bool waits(const SlotTarget& slot) {
  return slot.waiting != Waiting::kNo;
}

}  // namespace

std::span<const Seat> seats_at(std::span<const Seat> seats, const SlotKey& slot) {
  const auto first =
      std::lower_bound(seats.begin(), seats.end(), slot,
                       [](const Seat& seat, const SlotKey& wanted) { return seat.slot < wanted; });
  auto last = first;
  while (last != seats.end() && last->slot == slot) ++last;
  return {first, last};
}

Assigner::Assigner(const PlacementView& view, const Ring& ring)
    : eligibility(view, &ring), index(view), view_(view), marked_(view.nodes.size(), 0) {
  out.use.resize(view.nodes.size());
}

Assignment Assigner::run() {
  uint64_t slots = 0;
  std::vector<Held> held;
  for (const ServiceDoc& doc : view_.services) {
    const auto first = std::lower_bound(
        view_.seats.begin(), view_.seats.end(), doc.name,
        [](const Seat& seat, const std::string& name) { return seat.slot.service < name; });
    auto last = first;
    while (last != view_.seats.end() && last->slot.service == doc.name) ++last;
    held.clear();
    if (!seat(doc, {first, last}, held)) continue;
    const Demand demand(doc.spec);
    const auto& targets = out.services.find(doc.name)->second.slots;
    slots += targets.size();
    for (const Held& copy : held) {
      charge(out.use[copy.node], demand, targets[copy.position].slot);
      out.use[copy.node].slots += copy.seated;
    }
  }
  set_bounds(slots);
  for (const ServiceDoc& doc : view_.services) place_rest(doc);
  place_by_priority();
  return std::move(out);
}

bool Assigner::seat(const ServiceDoc& doc, std::span<const Seat> seats, std::vector<Held>& held) {
  const auto [at, fresh] = out.services.try_emplace(doc.name);
  if (!fresh) return false;  // two documents of one name: the older counts
  ServiceTargets& service = at->second;
  service.service_id = doc.id;

  auto next = seats.begin();
  const auto add = [&](SlotKey slot, bool only_if_seated) {
    while (next != seats.end() && next->slot < slot) ++next;
    auto last = next;
    while (last != seats.end() && last->slot == slot) ++last;
    SlotTarget target;
    target.slot = std::move(slot);
    const auto position = static_cast<uint32_t>(service.slots.size());
    const size_t before = held.size();
    seat_slot(doc, {next, last}, target, position, held);
    next = last;
    if (!only_if_seated || target.seated)
      service.slots.push_back(std::move(target));
    else
      held.resize(before);
  };
  if (is_global(doc)) {
    const Candidates& candidates = eligibility.of(doc.spec);
    for (uint32_t i = 0; i < view_.nodes.size(); ++i)
      if (candidates.holds[i] != 0 && concerns(doc, view_.nodes[i]))
        add({doc.name, 0, view_.nodes[i].id},
            candidates.bar[i] != Bar::kNone && candidates.bar[i] != Bar::kHeldDown);
  } else if (is_job(doc.spec)) {
    for (const uint32_t i : open_slots(doc)) add({doc.name, i, {}}, false);
  } else {
    const uint32_t replicas = std::min(doc.spec.replicas, kMaxReplicas);
    service.slots.reserve(replicas);
    for (uint32_t i = 1; i <= replicas; ++i) add({doc.name, i, {}}, false);
  }
  return true;
}

/// A copy keeps the room that it has, but not on a node that could never run what it is updated to.
bool Assigner::may_stay(const ServiceDoc& doc, const Candidates& candidates, const Seat& seat,
                        uint32_t node) const {
  if (candidates.holds[node] == 0) return false;
  const StorageLimits& storage = doc.spec.storage;
  if ((storage.bound || seat.generation != doc.generation) &&
      std::ranges::binary_search(storage.unfit, seat.node))
    return false;
  return seat.generation == doc.generation || !too_small(view_.nodes[node], doc.spec.reservations);
}

void Assigner::seat_slot(const ServiceDoc& doc, std::span<const Seat> seats, SlotTarget& target,
                         uint32_t position, std::vector<Held>& held) {
  if (seats.empty() && doc.homes.empty()) return;
  const Candidates& candidates = eligibility.of(doc.spec);
  const Seat* best = nullptr;   // where it may stay
  const Seat* known = nullptr;  // wherever, the dead included
  bool fits = false;            // somewhere, as it is
  uint32_t best_node = 0;
  const size_t first = held.size();
  for (const Seat& seat : seats) {
    if (seat.service_id != doc.id || (is_global(doc) && seat.node != target.slot.node)) continue;
    if (known == nullptr || outranks(seat, *known)) known = &seat;
    const auto node = index.find(seat.node);
    if (!node) continue;
    const Liveness liveness = view_.nodes[*node].liveness;
    if (liveness == Liveness::kDead || liveness == Liveness::kLeft) continue;
    held.push_back({*node, position, false});
    target.move = true;
    fits = fits || candidates.holds[*node] != 0;
    if (may_stay(doc, candidates, seat, *node) && (best == nullptr || outranks(seat, *best))) {
      best = &seat;
      best_node = *node;
    }
  }
  if (is_replicated(doc) && doc.spec.failover == Failover::kPinned) {
    keep_home(doc, seats, known, candidates, target);
  } else if (best != nullptr) {
    target.target = best->node;
    target.at_node = best_node;
  }
  if (target.target.none()) {
    target.outgrown = fits;
    return;
  }
  target.seated = true;
  target.move = false;
  for (size_t i = first; i < held.size(); ++i) held[i].seated = held[i].node == target.at_node;
}

/// Leaves the home in `waits_for` if the slot has one and no seat there.
void Assigner::keep_home(const ServiceDoc& doc, std::span<const Seat> seats, const Seat* known,
                         const Candidates& candidates, SlotTarget& target) {
  const auto written = doc.homes.find(target.slot.index);
  NodeId home;
  if (written != doc.homes.end()) {
    home = written->second;
  } else if (known != nullptr) {
    home = known->node;
  }
  const auto node = index.find(home);
  const bool stays = node && std::any_of(seats.begin(), seats.end(), [&](const Seat& seat) {
                       return seat.service_id == doc.id && seat.node == home &&
                              may_stay(doc, candidates, seat, *node);
                     });
  if (stays) {
    target.target = home;
    target.at_node = *node;
  } else {
    target.waits_for = home;
  }
}

void Assigner::set_bounds(uint64_t slots) {
  load_ = {slots, 0};
  for (uint32_t i = 0; i < view_.nodes.size(); ++i)
    if (eligibility.bar(i) == Bar::kNone) load_.weight += weight_of(view_.nodes[i]);
  set_level(LoadBound::kLevel);
}

void Assigner::set_level(uint64_t level) {
  level_ = level;
  below_ = 0;
  bounds_.clear();
  for (uint32_t i = 0; i < view_.nodes.size(); ++i) {
    bounds_.push_back(load_.at(weight_of(view_.nodes[i]), level));
    below_ += eligibility.bar(i) == Bar::kNone && out.use[i].slots < bounds_[i];
  }
}

/// Once all nodes are full, at one level after the other, rather than slot by slot.
void Assigner::keep_level() {
  if (below_ != 0 || load_.weight == 0) return;
  uint64_t least = std::numeric_limits<uint64_t>::max();
  for (uint32_t i = 0; i < view_.nodes.size(); ++i)
    if (eligibility.bar(i) == Bar::kNone)
      least = std::min(least, load_.level_for(weight_of(view_.nodes[i]), out.use[i].slots));
  set_level(least);
}

std::vector<SlotTarget>* Assigner::slots_of(const ServiceDoc& doc) {
  const auto at = out.services.find(doc.name);
  return at == out.services.end() || at->second.service_id != doc.id ? nullptr : &at->second.slots;
}

void Assigner::place_by_priority() {
  const Priorities priorities(view_.services);
  if (!priorities.in_use()) return;
  std::multimap<int32_t, const ServiceDoc*, std::greater<>> waiting;
  for (const ServiceDoc& doc : view_.services)
    // A scheduled service has a target between its runs too.
    if (const auto* slots = slots_of(doc); slots != nullptr && takes_room(doc.spec) &&
                                           !is_scheduled(doc.spec) &&
                                           std::ranges::any_of(*slots, waits))
      waiting.emplace(priorities.of(doc.name), &doc);
  displacing_ = true;
  for (const auto& [priority, doc] : waiting) place_over_others(*doc, priorities);
  displacing_ = false;
}

/// Leaves out the less important slots step by step: first those without a task, then the others
/// from the least important one up.
void Assigner::place_over_others(const ServiceDoc& doc, const Priorities& priorities) {
  using Slot = std::pair<const ServiceDoc*, const SlotTarget*>;
  std::map<std::optional<int32_t>, std::vector<Slot>> steps;
  for (const ServiceDoc& other : view_.services) {
    const int32_t priority = priorities.of(other.name);
    const auto* theirs = slots_of(other);
    if (priority >= priorities.of(doc.name) || theirs == nullptr || !takes_room(other.spec))
      continue;
    for (const SlotTarget& slot : *theirs)
      if (!slot.target.none() && (!slot.seated || is_displaceable(other.spec)))
        steps[slot.seated ? std::optional(priority) : std::nullopt].emplace_back(&other, &slot);
  }
  std::vector<SlotTarget>& slots = *slots_of(doc);
  auto step = steps.begin();
  for (; step != steps.end() && std::ranges::any_of(slots, waits); ++step) {
    for (const auto& [other, slot] : step->second) {
      discharge(out.use[slot->at_node], Demand(other->spec), slot->slot);
      taken.push_back(slot->at_node);
    }
    // Less important tasks may have taken a host that is held down as their last resort.
    const Candidates& candidates = eligibility.of(doc.spec);
    const auto more = candidates.with_held_down();
    for (const Candidates* among : {&candidates, more ? &*more : nullptr}) {
      if (among == nullptr || std::ranges::none_of(slots, waits)) continue;
      for (SlotTarget& slot : slots) slot.waiting = Waiting::kNo;
      place_among(*among, false, doc, slots);
    }
  }
  for (auto left_out = steps.begin(); left_out != step; ++left_out)
    for (const auto& [other, slot] : left_out->second)
      charge(out.use[slot->at_node], Demand(other->spec), slot->slot);
}

void Assigner::place_rest(const ServiceDoc& doc) {
  if (slots_of(doc) == nullptr) return;
  auto& slots = *slots_of(doc);
  if (std::ranges::none_of(slots, unplaced)) return;
  const Candidates& candidates = eligibility.of(doc.spec);
  const auto more = candidates.with_held_down();
  place_among(candidates, !more, doc, slots);
  if (!more || std::ranges::none_of(slots, waits)) return;
  for (SlotTarget& slot : slots) slot.waiting = Waiting::kNo;
  place_among(*more, true, doc, slots);
}

void Assigner::place_among(const Candidates& candidates, bool refused_too, const ServiceDoc& doc,
                           std::vector<SlotTarget>& slots) {
  Placing placing(doc, candidates);
  placing.refused_too = refused_too;
  placing.unmet = unmet_wishes(view_, out, doc);
  placing.counts.assign(view_.nodes.size(), 0);
  placing.spread = spread_bound(slots.size(), placing.candidates.count);
  if (is_replicated(doc) && !doc.spec.spread_preferences.empty()) {
    std::vector<uint8_t> member;
    for (const Bar bar : placing.candidates.bar) member.push_back(bar == Bar::kNone);
    placing.tree.emplace(view_, doc.spec.spread_preferences, member);
  }
  if (place_as_new(placing, slots)) return;
  for (const SlotTarget& slot : slots) {
    if (slot.target.none()) continue;
    ++placing.counts[slot.at_node];
    if (placing.tree && placing.candidates.bar[slot.at_node] == Bar::kNone)
      placing.tree->add(placing.tree->leaf(slot.at_node), 1);
  }
  // A slot that has never run must not take the room of one that has its data on a host.
  const auto is_settled = [&](const SlotTarget& slot) {
    return doc.homes.contains(slot.slot.index) && !doc.storage.tentative.contains(slot.slot.index);
  };
  const bool exclusive = doc.spec.max_replicas_per_node != 0 ||
                         std::ranges::any_of(doc.spec.ports, &PortSpec::host_mode);
  std::set<NodeId> awaited;
  for (SlotTarget& slot : slots) {
    if (!unplaced(slot) || !is_settled(slot)) continue;
    place_slot(placing, slot);
    if (exclusive && !slot.waits_for.none()) awaited.insert(slot.waits_for);
  }
  for (SlotTarget& slot : slots) {
    if (!unplaced(slot) || is_settled(slot)) continue;
    if (awaited.contains(slot.waits_for))
      slot.waiting = Waiting::kHomeAway;
    else
      place_slot(placing, slot);
  }
}

/// While a new service's copies come up, each node knows of others: what it has not heard of yet
/// would go elsewhere on each. So a service whose copies are all where they would go if it had none
/// goes on in that way. False: they are not, and nothing is changed.
bool Assigner::place_as_new(Placing placing, std::vector<SlotTarget>& slots) {
  if (displacing_ || !is_replicated(placing.doc) || is_job(placing.doc.spec) ||
      slots.size() > kMostAsNew || !placing.doc.spec.storage.blocked.empty() ||
      !placing.doc.spec.storage.kept.empty() || is_as_imported(placing.doc))
    return false;
  if (std::ranges::none_of(slots, &SlotTarget::seated) ||
      !std::ranges::all_of(slots, [](const SlotTarget& slot) {
        return slot.seated || (unplaced(slot) && !slot.move && slot.waits_for.none());
      }))
    return false;
  std::vector<std::pair<uint32_t, NodeUse>> before;
  const auto keep = [&](uint32_t node) { before.emplace_back(node, out.use[node]); };
  for (const SlotTarget& slot : slots) {
    if (!slot.seated) continue;
    keep(slot.at_node);
    out.use[slot.at_node].slots -= 1;
  }
  set_level(LoadBound::kLevel);
  const bool same = std::ranges::all_of(slots, [&](SlotTarget& slot) {
    const uint32_t node = choose(placing, slot.slot);
    if (node == kNobody || (slot.seated && node != slot.at_node)) return false;
    keep(node);
    if (slot.seated)
      count(placing, node);
    else
      take(placing, slot, node);
    return true;
  });
  if (same) return true;
  for (; !before.empty(); before.pop_back())
    out.use[before.back().first] = std::move(before.back().second);
  for (SlotTarget& slot : slots)
    if (!slot.seated) slot.target = {};
  set_level(LoadBound::kLevel);
  return false;
}

void Assigner::place_slot(Placing& placing, SlotTarget& target) {
  if (is_global(placing.doc)) return place_at(placing, target, target.slot.node);
  if (place_with_volumes(placing, target)) return;
  if (!target.waits_for.none()) return place_at(placing, target, target.waits_for);
  const bool blocked = placing.doc.spec.storage.blocked.contains(target.slot.index);
  if (!blocked && place_as_imported(placing, target)) return;
  uint32_t node = blocked ? kNobody : choose(placing, target.slot);
  if (node == kNobody && placing.refused_too && !blocked) {
    node = first_refused(placing, target.slot);
    target.all_refused = node != kNobody;
  }
  if (node == kNobody) {
    target.waiting = Waiting::kNoSuitableNode;
  } else {
    take(placing, target, node);
  }
}

/// A slot returns to its anonymous volumes, and waits for their host while that is expected. A
/// single replica without a task also waits for a host that a user has drained or paused, since
/// only a running task's volumes can move. Once they hold data, their host is like a home. False:
/// it goes elsewhere.
bool Assigner::place_with_volumes(Placing& placing, SlotTarget& target) {
  const ServiceSpec& spec = placing.doc.spec;
  const auto kept = spec.storage.kept.find(target.slot.index);
  if (kept == spec.storage.kept.end()) return false;
  if (spec.storage.kept_written && !target.move) {
    target.waits_for = kept->second;
    place_at(placing, target, kept->second);
    return true;
  }
  const auto node = index.find(kept->second);
  if (!node) return false;
  const Bar bar = placing.candidates.bar[*node];
  const bool idle = bar == Bar::kDrained || bar == Bar::kPaused;
  // A displaced task may have written to them as it stopped.
  const bool displaced = bar == Bar::kNone && !target.move &&
                         !has_room(placing, *node, target.slot) &&
                         Priorities(view_.services).in_use();
  if (view_.nodes[*node].expected || displaced || (idle && !target.move && spec.replicas == 1)) {
    target.waiting = Waiting::kHomeAway;
    target.waits_for = kept->second;
    return true;
  }
  if (spec.failover != Failover::kPinned) target.waits_for = {};  // from an earlier pass
  return take_if_able(placing, target, *node);
}

/// An imported slot prefers the host that it had under Swarm, which has its image, its anonymous
/// volumes and the ports that its clients know.
bool Assigner::place_as_imported(Placing& placing, SlotTarget& target) {
  const auto home = placing.doc.homes.find(target.slot.index);
  if (home == placing.doc.homes.end() || !is_as_imported(placing.doc) || !placing.unmet.empty())
    return false;
  const auto node = index.find(home->second);
  return node && take_if_able(placing, target, *node);
}

/// Bounds do not apply.
bool Assigner::take_if_able(Placing& placing, SlotTarget& target, uint32_t node) {
  const Bar bar = placing.candidates.bar[node];
  if ((bar != Bar::kNone && bar != Bar::kHeldDown) || !has_room(placing, node, target.slot) ||
      refusal(view_, placing.doc, target.slot, view_.nodes[node].id) != nullptr)
    return false;
  take(placing, target, node);
  return true;
}

/// For a slot that can run on one node only. Bounds do not apply to it.
void Assigner::place_at(Placing& placing, SlotTarget& target, const NodeId& where) {
  const auto node = index.find(where);
  if (!node || placing.candidates.bar[*node] != Bar::kNone ||
      !has_room(placing, *node, target.slot) ||
      placing.doc.spec.storage.blocked.contains(target.slot.index) ||
      (displacing_ && refusal(view_, placing.doc, target.slot, where) != nullptr)) {
    target.waiting = is_global(placing.doc) ? Waiting::kNoSuitableNode : Waiting::kHomeAway;
    return;
  }
  target.all_refused = refusal(view_, placing.doc, target.slot, where) != nullptr;
  target.waits_for = {};  // last: `where` may be this
  take(placing, target, *node);
}

bool Assigner::has_room(const Placing& placing, uint32_t node, const SlotKey& slot) const {
  const uint32_t most = placing.doc.spec.max_replicas_per_node;
  if (is_replicated(placing.doc) && most != 0 && placing.counts[node] >= most) return false;
  return lacks(view_.nodes[node], out.use[node], placing.demand, slot) == Lack::kNothing;
}

void Assigner::count(Placing& placing, uint32_t node) {
  ++placing.counts[node];
  if (placing.tree) placing.tree->add(placing.tree->leaf(node), 1);
  out.use[node].slots += 1;
  below_ -= eligibility.bar(node) == Bar::kNone && out.use[node].slots == bounds_[node];
}

void Assigner::take(Placing& placing, SlotTarget& target, uint32_t node) {
  target.target = view_.nodes[node].id;
  target.at_node = node;
  count(placing, node);
  charge(out.use[node], placing.demand, target.slot);
  taken.push_back(node);
}

uint32_t Assigner::choose(Placing& placing, const SlotKey& slot) {
  if (placing.exhausted || placing.candidates.count == 0) return kNobody;
  if (is_job(placing.doc.spec)) return choose_in_turn(placing, slot);
  keep_level();
  const bool refusals = any_refusal(view_, placing.doc, slot);
  if (placing.tree || !placing.unmet.empty()) return choose_relaxed(placing, slot, refusals);
  const auto takes = [&](uint32_t node) {
    if (placing.candidates.bar[node] != Bar::kNone || placing.counts[node] >= placing.spread)
      return false;
    const uint64_t bound = placing.level <= level_
                               ? bounds_[node]
                               : load_.at(weight_of(view_.nodes[node]), placing.level);
    return out.use[node].slots < bound && has_room(placing, node, slot) &&
           !(refusals && refusal(view_, placing.doc, slot, view_.nodes[node].id) != nullptr);
  };
  const auto any_takes = [&] {
    for (uint32_t node = 0; node < view_.nodes.size(); ++node)
      if (takes(node)) return true;
    return false;
  };
  walk_.start(eligibility.ring(placing.candidates), slot.hash());
  size_t passed = 0;
  while (const auto met = walk_.next()) {
    if (takes(*met)) return *met;
    if (++passed == kLongWalk && !any_takes()) break;
  }
  return choose_relaxed(placing, slot, refusals);
}

/// A job's slots open one after the other, while each node's view of what else runs changes: where
/// one goes must not hang on that, or two would start it. So they go round the nodes in order.
uint32_t Assigner::choose_in_turn(const Placing& placing, const SlotKey& slot) {
  std::vector<uint32_t> order;
  walk_.start(eligibility.ring(placing.candidates), SlotKey{slot.service, 0, {}}.hash());
  while (const auto met = walk_.next())
    if (placing.candidates.bar[*met] == Bar::kNone) order.push_back(*met);
  uint32_t best = kNobody;
  for (size_t i = 0; i < order.size(); ++i) {
    const uint32_t node = order[(slot.index + i) % order.size()];
    if (!has_room(placing, node, slot) ||
        refusal(view_, placing.doc, slot, view_.nodes[node].id) != nullptr)
      continue;
    if (placing.unmet.empty()) return node;
    if (best == kNobody || placing.unmet[node] < placing.unmet[best]) best = node;
  }
  return best;
}

/// The first in the walk among the nodes that need the least relaxing, weighed as rebalancing
/// weighs them: wishes, preference groups, then the spread bound, then the load bound, which gives
/// way first.
uint32_t Assigner::choose_relaxed(Placing& placing, const SlotKey& slot, bool refusals) {
  struct Need {
    Unmet unmet;
    std::vector<uint64_t> groups;
    uint64_t count = 0;
    uint64_t level = 0;
    auto operator<=>(const Need&) const = default;
  };
  Need least;
  Need need;
  std::vector<uint32_t> best;
  bool room = false;
  for (uint32_t node = 0; node < view_.nodes.size(); ++node) {
    if (placing.candidates.bar[node] != Bar::kNone || !has_room(placing, node, slot)) continue;
    room = true;
    if (refusals && refusal(view_, placing.doc, slot, view_.nodes[node].id) != nullptr) continue;
    if (!placing.unmet.empty()) need.unmet = placing.unmet[node];
    need.groups.clear();
    for (size_t level = 0; placing.tree && level < placing.tree->levels(); ++level)
      need.groups.push_back(placing.tree->count(level, placing.tree->leaf(node)));
    need.level = std::max({load_.level_for(weight_of(view_.nodes[node]), out.use[node].slots),
                           placing.level, level_});
    need.count = placing.counts[node];
    if (best.empty() || need < least) {
      least = need;
      best.clear();
    }
    if (need == least) best.push_back(node);
  }
  placing.exhausted = !room;
  if (best.empty()) return kNobody;
  if (!placing.tree && placing.unmet.empty()) {
    placing.level = least.level;
    placing.spread = std::max(placing.spread, least.count + 1);
  }
  for (const uint32_t node : best) marked_[node] = 1;
  walk_.start(eligibility.ring(placing.candidates), slot.hash());
  auto first = walk_.next();
  while (first && marked_[*first] == 0) first = walk_.next();
  for (const uint32_t node : best) marked_[node] = 0;
  return first.value_or(kNobody);
}

/// Where every node that could run the slot has refused it: the first in the walk of those.
uint32_t Assigner::first_refused(Placing& placing, const SlotKey& slot) {
  if (placing.exhausted || !any_refusal(view_, placing.doc, slot)) return kNobody;
  walk_.start(eligibility.ring(placing.candidates), slot.hash());
  while (const auto node = walk_.next())
    if (placing.candidates.bar[*node] == Bar::kNone && has_room(placing, *node, slot)) return *node;
  return kNobody;
}

}  // namespace kith
