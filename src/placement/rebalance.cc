#include "placement/rebalance.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "base/defects.h"
#include "placement/bounds.h"
#include "placement/eligibility.h"
#include "placement/node_index.h"
#include "placement/preference.h"
#include "placement/priority.h"

namespace kith {
namespace {

/// More preference groups than this are not evened out: comparing all pairs would cost too much.
constexpr uint32_t kMaxGroups = 256;

/// A fraction with a positive denominator below 2^32, or a product of two such.
struct Fraction {
  SignedWide over = 0;
  SignedWide under = 1;
};
int compare(const Fraction& a, const Fraction& b) {
  const SignedWide left = a.over * b.under;
  const SignedWide right = b.over * a.under;
  return left < right ? -1 : left > right ? 1 : 0;
}

/// What the load term loses when a node of this load gives up a slot, and gains when it takes one.
Fraction given_up(uint64_t load, uint64_t weight) {
  return {2 * static_cast<SignedWide>(load) - 1, static_cast<SignedWide>(weight)};
}
Fraction taken_on(uint64_t load, uint64_t weight) {
  return {2 * static_cast<SignedWide>(load) + 1, static_cast<SignedWide>(weight)};
}
Fraction level_with_one_more(uint64_t load, uint64_t weight) {
  return {static_cast<SignedWide>(load) + 1, static_cast<SignedWide>(weight)};
}
Fraction minus(const Fraction& a, const Fraction& b) {
  return {a.over * b.under - b.over * a.under, a.under * b.under};
}

struct Gain {
  Unmet wishes;
  int64_t violated = 0;
  int64_t spread = 0;
  Fraction load;
};
/// Lexicographic.
int compare(const Gain& a, const Gain& b) {
  if (a.wishes != b.wishes) return a.wishes < b.wishes ? -1 : 1;
  if (a.violated != b.violated) return a.violated < b.violated ? -1 : 1;
  if (a.spread != b.spread) return a.spread < b.spread ? -1 : 1;
  return compare(a.load, b.load);
}

MoveCause cause_of(const Gain& gain) {
  if (gain.wishes.prefer > 0) return MoveCause::kPreferred;
  if (gain.wishes.apart > 0) return MoveCause::kApart;
  return gain.violated > 0 || gain.spread > 0 ? MoveCause::kSpread : MoveCause::kShare;
}

/// What gives a move its reason.
enum class Occasion : uint8_t {
  kOwnGain,      ///< the service itself is better off, whatever other services there are
  kInvited,      ///< the destination has joined or returned
  kProvisional,  ///< the same, of a single replica after a blackout
  kAsked,
};

/// A service as rebalancing sees it.
struct Standing {
  const ServiceDoc* doc = nullptr;
  const ServiceTargets* targets = nullptr;
  std::vector<std::optional<uint32_t>> where;  // by slot: the node its copy is on, or moves to
  std::vector<WallTime> created;               // by slot
  std::vector<const ServiceDoc*> avoided;
  bool movable = false;
  bool wishes = false;       // some concern it
  uint32_t setbacks = 0;     // the most of its copies
  bool provisional = false;  // a single replica, and no label says that it stays
  bool refused = false;      // some node refuses some slot
  uint32_t under_way = 0;
};

struct Choice {
  Gain gain;
  WallTime created;
  uint64_t hash = 0;
  size_t service = 0;
  size_t slot = 0;
  uint32_t from = 0;
  uint32_t to = 0;
};

/// Of equal gain the youngest copy moves: what took a lost node's work a moment ago, rather than
/// one that others have been connected to for long.
bool better(const Choice& a, const Choice& b) {
  const int order = compare(a.gain, b.gain);
  if (order != 0) return order > 0;
  const auto tie = [](const Choice& c) { return std::tie(c.hash, c.service, c.slot, c.to); };
  return a.created != b.created ? a.created > b.created : tie(a) < tie(b);
}

class Rebalancer {
 public:
  Rebalancer(const PlacementView& view, const Assignment& assignment)
      : view_(view),
        assignment_(assignment),
        eligibility_(view),
        index_(view),
        use_(assignment.use),
        steady_(view.nodes.size(), 0) {
    for (NodeUse& use : use_) use.slots = 0;
    for (const ServiceDoc& doc : view.services) stand(doc);
    const auto wishes = [](const ServiceDoc& doc) { return has_wishes(doc.spec); };
    if (std::ranges::none_of(view.services, wishes)) return;
    for (Standing& standing : standings_) {
      standing.avoided = avoided_by(view, *standing.doc);
      standing.wishes = !standing.avoided.empty() || !standing.doc->spec.prefer.empty();
    }
  }

  std::vector<Move> moves(const RebalanceLimits& limits);
  Potential potential();

 private:
  void stand(const ServiceDoc& doc);
  struct Stood {
    std::optional<uint32_t> where;
    bool healthy = false;  // some copy of it is
    WallTime created;      // of the youngest
  };
  Stood stand_slot(Standing& standing, const SlotTarget& target,
                   std::vector<Seat>::const_iterator& next);
  void count(const Standing& standing);
  PreferenceTree tree_of(const Standing& standing, const Candidates& candidates) const;
  std::vector<Unmet> unmet_of(const Standing& standing) const;
  bool may_balance(const Standing& standing) const;
  bool may_follow_wishes(const Standing& standing) const;
  void look_at_all(const RebalanceLimits& limits, Occasion occasion, std::optional<Choice>& best);
  void look(size_t service, std::optional<Choice>& best);
  void look_plainly(size_t service, std::optional<Choice>& best);
  std::optional<Move> make_room();
  std::optional<Move> make_room_on(uint32_t node, const ServiceDoc& doc, const SlotKey& slot);
  std::optional<uint32_t> spare_node(const Standing& standing, uint32_t from);
  void rank_targets();
  std::optional<Choice> best_between(size_t service, const std::vector<uint32_t>& sources,
                                     const std::vector<uint32_t>& targets, Gain gain);
  bool refused_somewhere(const ServiceDoc& doc, uint32_t node) const;
  bool can_take(const Standing& standing, const Candidates& candidates, const Demand& demand,
                uint32_t node) const;

  uint64_t weight(uint32_t node) const { return weight_of(view_.nodes[node]); }
  bool load_allows(uint32_t from, uint32_t to) const {
    return (occasion_ != Occasion::kOwnGain || defective(Defect::kLoadMovesAlways)) &&
           (Wide{use_[to].slots} + 1) * weight(from) + weight(to) <=
               Wide{steady_[from]} * weight(to);
  }

  const PlacementView& view_;
  const Assignment& assignment_;
  Eligibility eligibility_;
  NodeIndex index_;
  std::vector<NodeUse> use_;  // `slots` counts copies where they are or move to
  // Of these, the ones with a healthy copy. A node gives up slots by this count and takes them by
  // the other, so that work which does not come up drives away nothing that runs.
  std::vector<uint64_t> steady_;
  std::vector<Standing> standings_;
  Occasion occasion_ = Occasion::kOwnGain;  // of the search under way
  std::vector<const Seat*> seats_;          // of one slot
  std::vector<uint32_t> counts_;            // of one service, by node
  std::vector<uint32_t> by_gain_;   // all nodes, the one that takes a slot most lightly first
  std::vector<uint32_t> by_level_;  // all nodes, the one that is then loaded least first
};

void Rebalancer::stand(const ServiceDoc& doc) {
  const auto at = assignment_.services.find(doc.name);
  if (at == assignment_.services.end() || at->second.service_id != doc.id) return;
  Standing standing;
  standing.doc = &doc;
  standing.targets = &at->second;
  standing.movable =
      is_replicated(doc) && !is_job(doc.spec) &&
      (doc.spec.failover == Failover::kEager || doc.spec.failover == Failover::kMajority);
  const auto older = [](const auto& item, const std::string& name) {
    return item.slot.service < name;
  };
  const auto refusal =
      std::lower_bound(view_.refusals.begin(), view_.refusals.end(), doc.name, older);
  standing.refused = refusal != view_.refusals.end() && refusal->slot.service == doc.name;
  auto next = std::lower_bound(view_.seats.begin(), view_.seats.end(), doc.name, older);
  standing.where.reserve(at->second.slots.size());
  standing.created.reserve(at->second.slots.size());
  for (const SlotTarget& target : at->second.slots) {
    const Stood stood = stand_slot(standing, target, next);
    standing.where.push_back(stood.where);
    standing.created.push_back(stood.created);
    if (!stood.where) continue;
    use_[*stood.where].slots += 1;
    steady_[*stood.where] += stood.healthy ? 1 : 0;
  }
  standings_.push_back(std::move(standing));
}

/// Where a slot counts. A slot that lacks a healthy copy, or has more than one, or is not of the
/// current generation, keeps its whole service from moving. So does an anonymous volume, which a
/// move would leave behind.
Rebalancer::Stood Rebalancer::stand_slot(Standing& standing, const SlotTarget& target,
                                         std::vector<Seat>::const_iterator& next) {
  std::vector<const Seat*>& seats = seats_;
  seats.clear();
  while (next != view_.seats.end() && next->slot < target.slot) ++next;
  for (; next != view_.seats.end() && next->slot == target.slot; ++next) {
    if (next->service_id != standing.doc->id) continue;
    const auto node = index_.find(next->node);
    if (!node || view_.nodes[*node].liveness == Liveness::kDead ||
        view_.nodes[*node].liveness == Liveness::kLeft)
      continue;
    seats.push_back(&*next);
  }
  const bool settled = seats.size() == 1 && seats[0]->healthy && target.seated &&
                       seats[0]->generation == standing.doc->generation;
  if (!settled || seats[0]->exclusive_volumes) standing.movable = false;
  if (settled && seats[0]->provisional && !standing.doc->spec.rebalanced)
    standing.provisional = !standing.doc->spec.labels.contains(kRebalanceLabel);
  Stood out;
  for (const Seat* seat : seats) {
    standing.setbacks = std::max(standing.setbacks, seat->setbacks);
    out.healthy = out.healthy || seat->healthy;
    out.created = std::max(out.created, seat->created);
  }
  const Seat* moving = nullptr;
  for (const Seat* seat : seats)
    if (seat->moving && !settled &&
        (moving == nullptr ||
         std::tie(seat->term, seat->node) > std::tie(moving->term, moving->node)))
      moving = seat;
  if (moving != nullptr) {
    ++standing.under_way;
    out.where = index_.find(moving->node);
  } else if (!target.target.none()) {
    out.where = index_.find(target.target);
  }
  return out;
}

void Rebalancer::count(const Standing& standing) {
  counts_.assign(view_.nodes.size(), 0);
  for (const auto& node : standing.where)
    if (node) ++counts_[*node];
}

/// Groups are of the nodes that may keep copies, so that a copy's leaving removes no group. Needs
/// `count`.
PreferenceTree Rebalancer::tree_of(const Standing& standing, const Candidates& candidates) const {
  std::vector<uint8_t> member;
  for (uint32_t i = 0; i < view_.nodes.size(); ++i)
    member.push_back((candidates.holds[i] != 0 && view_.nodes[i].engine.present) || counts_[i] > 0);
  PreferenceTree tree(view_, standing.doc->spec.spread_preferences, member);
  if (tree.leaves() > kMaxGroups) tree = PreferenceTree(view_, {}, member);
  for (uint32_t i = 0; i < view_.nodes.size(); ++i)
    if (counts_[i] > 0) tree.add(tree.leaf(i), static_cast<int>(counts_[i]));
  return tree;
}

/// By node, with the copies that move at their destinations.
std::vector<Unmet> Rebalancer::unmet_of(const Standing& standing) const {
  std::vector<Unmet> out(view_.nodes.size());
  if (!standing.wishes) return out;
  for (uint32_t i = 0; i < out.size(); ++i)
    out[i].prefer = is_preferred(standing.doc->spec, view_.nodes[i]) ? 0 : 1;
  for (const Standing& other : standings_)
    if (std::ranges::count(standing.avoided, other.doc) != 0)
      for (const auto& node : other.where)
        if (node) ++out[*node].apart;
  return out;
}

bool Rebalancer::may_balance(const Standing& standing) const {
  const ServiceSpec& spec = standing.doc->spec;
  if (spec.failover != Failover::kEager) return false;
  switch (occasion_) {
    case Occasion::kOwnGain:
      return spec.rebalanced && !takes_room(spec);
    case Occasion::kInvited:
      return spec.rebalanced;
    case Occasion::kProvisional:
      return standing.provisional;
    case Occasion::kAsked:
      break;
  }
  return true;
}

bool Rebalancer::may_follow_wishes(const Standing& standing) const {
  if (!standing.wishes) return false;
  const WishHold hold = wish_hold(*standing.doc);
  if (occasion_ == Occasion::kAsked) return may_balance(standing) && hold != WishHold::kData;
  return occasion_ == Occasion::kOwnGain && hold == WishHold::kNone;
}

bool Rebalancer::refused_somewhere(const ServiceDoc& doc, uint32_t node) const {
  auto at = std::lower_bound(
      view_.refusals.begin(), view_.refusals.end(), doc.name,
      [](const Refusal& refused, const std::string& name) { return refused.slot.service < name; });
  for (; at != view_.refusals.end() && at->slot.service == doc.name; ++at)
    if (at->node == view_.nodes[node].id && at->generation == doc.generation) return true;
  return false;
}

bool Rebalancer::can_take(const Standing& standing, const Candidates& candidates,
                          const Demand& demand, uint32_t node) const {
  const NodeView& view = view_.nodes[node];
  if (candidates.bar[node] != Bar::kNone || view.liveness != Liveness::kAlive || !view.ready)
    return false;
  if ((occasion_ == Occasion::kInvited || occasion_ == Occasion::kProvisional) &&
      (view.invites.empty() ||
       !std::ranges::binary_search(view.invites, invite_mark(standing.doc->name))))
    return false;
  const uint32_t most = standing.doc->spec.max_replicas_per_node;
  if (most != 0 && counts_[node] >= most) return false;
  if (standing.doc->spec.uses_devices && view.lacks_device.contains(standing.doc->name))
    return false;
  // Any slot's name does: a host port is free only if nobody holds it, this service included.
  return lacks(view, use_[node], demand, {}) == Lack::kNothing &&
         !(standing.refused && refused_somewhere(*standing.doc, node));
}

/// A stable node that has room for a task of the service, and suits it no worse than `from`.
std::optional<uint32_t> Rebalancer::spare_node(const Standing& standing, uint32_t from) {
  const Candidates& candidates = eligibility_.of(standing.doc->spec);
  const Demand demand(standing.doc->spec);
  const std::vector<Unmet> unmet = unmet_of(standing);
  count(standing);
  std::optional<uint32_t> best;
  for (uint32_t node = 0; node < view_.nodes.size(); ++node)
    if (node != from && view_.nodes[node].stable > standing.setbacks &&
        unmet[node] <= unmet[from] && can_take(standing, candidates, demand, node) &&
        (!best || std::tie(unmet[node], counts_[node]) < std::tie(unmet[*best], counts_[*best])))
      best = node;
  return best;
}

/// The first of the moves after which the slot would fit on the node. Only a task without data
/// moves, which starts anew before it stops.
std::optional<Move> Rebalancer::make_room_on(uint32_t node, const ServiceDoc& doc,
                                             const SlotKey& slot) {
  const std::vector<std::string> rivals = outranked_on(node, doc, slot, view_, assignment_);
  if (rivals.empty()) return std::nullopt;
  const std::vector<NodeUse> before = use_;
  const auto fits = [&] {
    return lacks(view_.nodes[node], use_[node], Demand(doc.spec), slot) == Lack::kNothing;
  };
  std::optional<Move> first;
  for (Standing standing : standings_) {
    const ServiceDoc& other = *standing.doc;
    if (!standing.movable || wish_hold(other) != WishHold::kNone || other.shared_writer ||
        other.spec.failover != Failover::kEager || std::ranges::count(rivals, other.name) == 0)
      continue;
    for (size_t i = 0; i < standing.where.size() && !fits(); ++i) {
      const auto to = standing.where[i] == node ? spare_node(standing, node) : std::nullopt;
      if (!to) continue;
      const SlotKey& moved = standing.targets->slots[i].slot;
      discharge(use_[node], Demand(other.spec), moved);
      charge(use_[*to], Demand(other.spec), moved);
      standing.where[i] = to;
      if (!first) first = {moved, view_.nodes[node].id, view_.nodes[*to].id, MoveCause::kMakesRoom};
    }
  }
  if (!fits()) first.reset();
  use_ = before;
  return first;
}

/// For a slot that waits because more important tasks have the only room that it can use.
std::optional<Move> Rebalancer::make_room() {
  if (!Priorities(view_.services).in_use()) return std::nullopt;
  for (const Standing& standing : standings_) {
    const ServiceDoc& doc = *standing.doc;
    for (const SlotTarget& slot : standing.targets->slots) {
      if (!slot.target.none() || slot.move || doc.spec.storage.blocked.contains(slot.slot.index))
        continue;
      const NodeId& only = is_global(doc) ? slot.slot.node : slot.waits_for;
      for (uint32_t node = 0; node < view_.nodes.size(); ++node) {
        const NodeId& id = view_.nodes[node].id;
        const uint32_t most = doc.spec.max_replicas_per_node;
        if ((!only.none() && id != only) || eligibility_.of(doc.spec).bar[node] != Bar::kNone ||
            refusal(view_, doc, slot.slot, id) != nullptr ||
            (most != 0 && std::cmp_greater_equal(std::ranges::count(standing.where, node), most)))
          continue;
        if (auto move = make_room_on(node, doc, slot.slot)) return move;
      }
      if (only.none()) break;  // the other slots have the same choice
    }
  }
  return std::nullopt;
}

void Rebalancer::rank_targets() {
  const auto rank = [&](std::vector<uint32_t>& order, Fraction (*cost)(uint64_t, uint64_t)) {
    // However many nodes there are, their loads and weights are few.
    const auto less = [](const Fraction& a, const Fraction& b) { return compare(a, b) < 0; };
    std::map<Fraction, std::vector<uint32_t>, decltype(less)> alike;
    for (uint32_t i = 0; i < use_.size(); ++i) alike[cost(use_[i].slots, weight(i))].push_back(i);
    order.clear();
    for (const auto& [each, nodes] : alike) order.insert(order.end(), nodes.begin(), nodes.end());
  };
  rank(by_gain_, taken_on);
  rank(by_level_, level_with_one_more);
}

/// `look` for a service without preferences or wishes, where it has no copy on some node that can
/// take one: of these the two that would take it best are enough. Needs `rank_targets`, and
/// `counts_` zero.
void Rebalancer::look_plainly(size_t service, std::optional<Choice>& best) {
  const Standing& standing = standings_[service];
  const Candidates& candidates = eligibility_.of(standing.doc->spec);
  const Demand demand(standing.doc->spec);
  std::vector<uint32_t> sources;
  for (const auto& node : standing.where)
    if (node && counts_[*node]++ == 0) sources.push_back(*node);
  std::sort(sources.begin(), sources.end());
  std::vector<uint32_t> targets;
  for (const auto* const order : {&by_gain_, &by_level_}) {
    const auto found = std::find_if(order->begin(), order->end(), [&](uint32_t node) {
      return counts_[node] == 0 && can_take(standing, candidates, demand, node);
    });
    if (found != order->end()) targets.push_back(*found);
  }
  const bool searched = !targets.empty();
  if (searched && !sources.empty()) {
    const auto found = best_between(service, sources, targets, {});
    if (found && (!best || better(*found, *best))) best = found;
  }
  for (const uint32_t node : sources) counts_[node] = 0;
  if (!searched) look(service, best);
}

/// The best move of one service. What a move gains splits into a part of its source and a part of
/// its target, so the best of each group of nodes are enough.
void Rebalancer::look(size_t service, std::optional<Choice>& best) {
  const Standing& standing = standings_[service];
  const Candidates& candidates = eligibility_.of(standing.doc->spec);
  const Demand demand(standing.doc->spec);
  count(standing);
  PreferenceTree tree = tree_of(standing, candidates);
  const std::vector<Unmet> unmet = unmet_of(standing);
  using Groups = std::map<std::pair<uint32_t, Unmet>, std::vector<uint32_t>>;
  Groups sources;
  Groups targets;
  for (uint32_t i = 0; i < view_.nodes.size(); ++i) {
    if (counts_[i] > 0) sources[{tree.leaf(i), unmet[i]}].push_back(i);
    if (can_take(standing, candidates, demand, i)) targets[{tree.leaf(i), unmet[i]}].push_back(i);
  }
  const bool balances = may_balance(standing);
  const bool follows_wishes = may_follow_wishes(standing);
  const auto unstable = [&](uint32_t node) {
    return view_.nodes[node].stable <= standing.setbacks && occasion_ != Occasion::kAsked;
  };
  for (const auto& [from, in_from] : sources) {
    for (auto [to, in_to] : targets) {
      Gain gain;
      gain.wishes = from.second - to.second;
      gain.violated = tree.levels() == 0 ? 0 : tree.gain(from.first, to.first);
      if (gain.wishes > Unmet{} && follows_wishes)
        std::erase_if(in_to, unstable);
      else if (gain.wishes != Unmet{} || gain.violated < 0 || !balances)
        continue;
      if (in_to.empty()) continue;
      const auto found = best_between(service, in_from, in_to, gain);
      if (found && (!best || better(*found, *best))) best = found;
    }
  }
  counts_.assign(view_.nodes.size(), 0);
}

/// `gain`: its wishes and preferences, which all of these pairs share.
std::optional<Choice> Rebalancer::best_between(size_t service, const std::vector<uint32_t>& sources,
                                               const std::vector<uint32_t>& targets, Gain gain) {
  const auto source_order = [&](uint32_t a, uint32_t b) {  // < 0: b is the better source
    if (counts_[a] != counts_[b]) return counts_[a] < counts_[b] ? -1 : 1;
    return compare(given_up(steady_[a], weight(a)), given_up(steady_[b], weight(b)));
  };
  const auto target_order = [&](uint32_t a, uint32_t b) {  // < 0: a is the better target
    if (counts_[a] != counts_[b]) return counts_[a] < counts_[b] ? -1 : 1;
    return compare(taken_on(use_[a].slots, weight(a)), taken_on(use_[b].slots, weight(b)));
  };
  uint32_t from = *std::max_element(sources.begin(), sources.end(),
                                    [&](uint32_t a, uint32_t b) { return source_order(a, b) < 0; });
  uint32_t to = *std::min_element(targets.begin(), targets.end(),
                                  [&](uint32_t a, uint32_t b) { return target_order(a, b) < 0; });
  const int64_t spread =
      2 * (static_cast<int64_t>(counts_[from]) - static_cast<int64_t>(counts_[to]) - 1);
  const bool any =
      gain.wishes > Unmet{} || gain.violated > 0 || defective(Defect::kMovesWithoutGain);
  if (spread < 0 && !any) return std::nullopt;
  if (spread == 0 && !any && !load_allows(from, to)) {
    // With unequal weights the pair of least load sums need not be the one that the bar on small
    // gains lets through: look for the pair furthest apart.
    const auto left = [&](uint32_t node) {
      return Fraction{static_cast<SignedWide>(steady_[node]) - 1,
                      static_cast<SignedWide>(weight(node))};
    };
    const auto reached = [&](uint32_t node) {
      return Fraction{static_cast<SignedWide>(use_[node].slots) + 1,
                      static_cast<SignedWide>(weight(node))};
    };
    for (const uint32_t node : sources)
      if (counts_[node] == counts_[from] && compare(left(node), left(from)) > 0) from = node;
    for (const uint32_t node : targets)
      if (counts_[node] == counts_[to] && compare(reached(node), reached(to)) < 0) to = node;
    if (!load_allows(from, to)) return std::nullopt;
  }
  Choice choice;
  choice.gain = {
      gain.wishes, gain.violated, spread,
      minus(given_up(steady_[from], weight(from)), taken_on(use_[to].slots, weight(to)))};
  choice.service = service;
  choice.to = to;
  const Standing& standing = standings_[service];
  bool found = false;
  for (size_t slot = 0; slot < standing.where.size(); ++slot) {
    const auto node = standing.where[slot];
    if (!node || (*node != from && source_order(*node, from) != 0)) continue;
    if (!std::binary_search(sources.begin(), sources.end(), *node)) continue;
    if (spread == 0 && !any && !load_allows(*node, to)) continue;
    Choice other = choice;
    other.created = standing.created[slot];
    other.hash = standing.targets->slots[slot].slot.hash();
    other.slot = slot;
    other.from = *node;
    if (!found || better(other, choice)) choice = other;
    found = true;
  }
  return choice;
}

/// Needs `rank_targets`.
void Rebalancer::look_at_all(const RebalanceLimits& limits, Occasion occasion,
                             std::optional<Choice>& best) {
  occasion_ = occasion;
  counts_.assign(view_.nodes.size(), 0);
  for (size_t i = 0; i < standings_.size(); ++i) {
    const Standing& standing = standings_[i];
    if (!standing.movable || standing.under_way >= limits.per_service ||
        (!may_balance(standing) && !may_follow_wishes(standing)))
      continue;
    if (standing.doc->spec.spread_preferences.empty() && !standing.wishes) {
      look_plainly(i, best);
    } else {
      look(i, best);
    }
  }
}

std::vector<Move> Rebalancer::moves(const RebalanceLimits& limits) {
  std::vector<Move> out;
  uint32_t under_way = 0;
  for (const Standing& standing : standings_) under_way += standing.under_way;
  if (std::ranges::none_of(standings_, &Standing::movable)) return out;
  if (const auto move = under_way == 0 ? make_room() : std::nullopt) return {*move};
  const bool invites =
      std::ranges::any_of(view_.nodes, [](const NodeView& node) { return !node.invites.empty(); });
  while (under_way < limits.per_cluster) {
    rank_targets();
    std::optional<Choice> best;
    look_at_all(limits, limits.manual_too ? Occasion::kAsked : Occasion::kOwnGain, best);
    if (invites) look_at_all(limits, Occasion::kInvited, best);
    if (invites && !best && under_way == 0) look_at_all(limits, Occasion::kProvisional, best);
    if (!best) break;
    Standing& standing = standings_[best->service];
    const SlotKey& slot = standing.targets->slots[best->slot].slot;
    out.push_back(
        {slot, view_.nodes[best->from].id, view_.nodes[best->to].id, cause_of(best->gain)});
    standing.where[best->slot] = best->to;
    use_[best->from].slots -= 1;
    use_[best->to].slots += 1;
    steady_[best->from] -= 1;
    steady_[best->to] += 1;
    charge(use_[best->to], Demand(standing.doc->spec), slot);
    ++standing.under_way;
    ++under_way;
  }
  return out;
}

Potential Rebalancer::potential() {
  Potential out;
  for (const Standing& standing : standings_) {
    const std::vector<Unmet> unmet = unmet_of(standing);
    for (const auto& node : standing.where) {
      if (!node || is_job(standing.doc->spec)) continue;
      out.wishes.prefer += unmet[*node].prefer;
      out.wishes.apart += unmet[*node].apart;
    }
    if (!is_replicated(*standing.doc)) continue;
    count(standing);
    for (const uint64_t copies : counts_) out.spread += copies * copies;
    if (!standing.doc->spec.spread_preferences.empty())
      out.violated += tree_of(standing, eligibility_.of(standing.doc->spec)).violated();
  }
  out.wishes.apart /= 2;
  for (uint32_t i = 0; i < use_.size(); ++i) {
    const Wide load = use_[i].slots;
    out.load += static_cast<uint64_t>(load * load * (uint64_t{1} << 32) / weight(i));
  }
  return out;
}

}  // namespace

std::vector<Move> rebalance(const PlacementView& view, const Assignment& assignment,
                            const RebalanceLimits& limits) {
  assert(in_order(view));
  assert(assignment.use.size() == view.nodes.size());
  return Rebalancer(view, assignment).moves(limits);
}

bool would_move_back(PlacementView view, const SlotKey& slot, const NodeId& to) {
  for (NodeView& node : view.nodes) node.stable = kMaxSetbacks + 1;
  for (Seat& seat : view.seats) {
    if (seat.slot.service == slot.service) seat.healthy = true;
    if (seat.slot == slot) {
      seat.node = to;
      seat.created = WallTime{INT64_MAX};  // the youngest moves first
      seat.provisional = false;
    }
  }
  put_in_order(view);
  constexpr uint32_t kMost = 100;
  return std::ranges::any_of(rebalance(view, assign(view), {kMost, kMost}), [&](const Move& move) {
    return move.slot.service == slot.service && move.from == to;
  });
}

Potential potential(const PlacementView& view, const Assignment& assignment) {
  assert(in_order(view));
  return Rebalancer(view, assignment).potential();
}

}  // namespace kith
