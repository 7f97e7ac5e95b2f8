// A task that runs is replaced on another host only for a reason of its own service, of its host or
// of the new host, or because a user asks. Once faults have ended, wishes that can be met are met.

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "checker.h"
#include "placement/constraint.h"
#include "placement/eligibility.h"
#include "placement/wishes.h"
#include "world.h"

namespace kith::sim {
namespace {

/// After so long without anything to do, a host's arrival explains no move any more.
constexpr Duration kArrivalOver = std::chrono::seconds(10);
constexpr Duration kWishPatience = std::chrono::seconds(40);

bool is_available(const NodeView& node) {
  return node.liveness == Liveness::kAlive && node.ready && node.runs_tasks &&
         node.availability == Availability::kActive;
}

ptrdiff_t tasks_on(const PlacementView& view, const ServiceDoc& doc, const NodeId& node) {
  return std::ranges::count_if(
      view.seats, [&](const Seat& seat) { return seat.service_id == doc.id && seat.node == node; });
}

bool is_whole(const PlacementView& view, const ServiceDoc& doc) {
  for (uint32_t index = 1; index <= doc.spec.replicas; ++index) {
    const auto seats = seats_of(view, doc, {doc.name, index, {}});
    if (seats.size() != 1 || !seats[0]->healthy || seats[0]->generation != doc.generation)
      return false;
  }
  return true;
}

/// Counted from the tasks that exist. The simulator's services are in no stack.
std::pair<bool, ptrdiff_t> unmet_on(const PlacementView& view, const ServiceDoc& doc,
                                    const NodeView& node) {
  ptrdiff_t neighbours = 0;
  for (const ServiceDoc& other : view.services)
    if (other.name != doc.name && !is_job(other.spec) && !is_scheduled(other.spec) &&
        std::ranges::count(doc.spec.apart, other.name) +
                std::ranges::count(other.spec.apart, doc.name) !=
            0)
      neighbours += tasks_on(view, other, node.id);
  return {first_unmet(doc.spec.prefer, node).has_value(), neighbours};
}

class MoveChecker final : public Checker {
 public:
  MoveChecker() : Checker("moves") {}

  void stepped(World& world, size_t host) override {
    const SimHost& at = world.host(host);
    if (!at.agent_up() || at.is_clone()) return;
    Known& known = known_[host];
    if (std::exchange(known.life, at.lives()) != at.lives()) known = {.life = at.lives()};
    if (std::exchange(known.placed, at.node().work().changes()) != at.node().work().changes())
      follow_arrival(world, at, known);
    if (std::exchange(known.tasks, world.tasks_changes(host)) == world.tasks_changes(host)) return;
    std::set<SlotKey> slots;
    for (const TaskRecord& task : world.tasks_of(host)) {
      slots.insert(task.slot);
      if (task.ask != 0 && !has_planned_successor(at, task)) known.arrived[task.slot.service] = {};
      if (task.moving && !known.slots.contains(task.slot) && task.container_id.empty())
        look_at_start(world, at, task, known);
    }
    known.slots = std::move(slots);
  }

  /// A task under a lease stops before its successor starts.
  void said(World& world, size_t host, const ClusterEvent& event) override {
    if (event.type != "task" || event.action != "stop" || !event.text.ends_with(": it moves") ||
        !world.host(host).agent_up() || world.host(host).is_clone() ||
        world.host(host).node().leaving())
      return;
    const Work& work = world.host(host).node().work();
    const auto self = find_node(work.view(), world.host(host).id());
    const ServiceDoc* doc = service_of(work.view(), event.name.substr(0, event.name.find('.')));
    if (doc == nullptr || !self) return;
    const NodeView& node = work.nodes()[*self];
    expect(world, "tasks that make way", must_leave(*doc, node) || wish_unmet(work, *doc, node),
           [&] { return node.name + " stops " + event.name + " for a move without a reason"; });
  }

  void now_and_then(World& world) override {
    for (const size_t host : world.live()) end_arrivals(world, world.host(host), known_[host]);
    if (world.settled_since() == kNever || world.live().empty()) return unmet_since_.clear();
    if (world.now() < next_look_) return;
    next_look_ = world.now() + std::chrono::seconds(1);
    const PlacementView& view = world.host(world.live().front()).node().work().view();
    const auto before = std::exchange(unmet_since_, {});
    for (const ServiceDoc& doc : view.services) {
      if (!could_do_better(view, doc)) continue;
      const Instant since = before.contains(doc.name) ? before.at(doc.name) : world.now();
      const bool moves = std::ranges::any_of(view.seats, &Seat::moving);
      unmet_since_[doc.name] = moves ? world.now() : since;
      expect(world, "wishes", world.now() - since <= kWishPatience,
             [&] { return doc.name + " stays although a stable host would meet its wish"; });
    }
  }

 private:
  struct Known {
    uint64_t life = 0;
    uint64_t placed = 0;
    uint64_t tasks = 0;
    uint64_t members = 0;
    Instant available_since = kNever;
    std::set<SlotKey> slots = {};
    /// The services that may still move here since it was away, and since when each is quiet.
    std::map<std::string, std::optional<Instant>> arrived = {};
  };

  static const ServiceDoc* service_of(const PlacementView& view, const std::string& name) {
    const auto at = std::ranges::find(view.services, name, &ServiceDoc::name);
    return at == view.services.end() ? nullptr : &*at;
  }

  static bool has_planned_successor(const SimHost& at, const TaskRecord& task) {
    return std::ranges::any_of(
        at.node().catalog().tasks_by_slot()->of(task.slot),
        [](const auto& other) { return other.record->moving && present(*other.record); });
  }

  static void follow_arrival(const World& world, const SimHost& at, Known& known) {
    const Work& work = at.node().work();
    const auto self = std::ranges::find(work.nodes(), at.id(), &NodeView::id);
    if (self == work.nodes().end() || !is_available(*self)) {
      known.available_since = kNever;
    } else if (known.available_since == kNever) {
      known.available_since = world.now();
      for (const auto& [name, doc] : at.node().catalog().services()) known.arrived[name] = {};
    }
  }

  static void end_arrivals(const World& world, const SimHost& at, Known& known) {
    if (known.arrived.empty()) return;
    const Work& work = at.node().work();
    const uint64_t members = at.node().membership().changes();
    const bool quiet = std::exchange(known.members, members) == members &&
                       known.available_since != kNever && work.moves().empty() &&
                       std::ranges::none_of(work.view().seats, &Seat::moving);
    for (auto& [name, since] : known.arrived) {
      const ServiceDoc* doc = service_of(work.view(), name);
      const bool rests =
          quiet && (doc == nullptr || is_global(*doc) || is_whole(work.view(), *doc));
      since = rests ? std::optional(since.value_or(world.now())) : std::nullopt;
    }
    std::erase_if(known.arrived, [&](const auto& one) {
      return one.second && world.now() - *one.second > kArrivalOver;
    });
  }

  static bool must_leave(const ServiceDoc& doc, const NodeView& node) {
    const auto home = doc.homes.find(1);
    return node.availability == Availability::kDrain || first_unmet(doc.spec.constraints, node) ||
           too_small(node, doc.spec.reservations) ||
           std::ranges::count(doc.spec.storage.unfit, node.id) != 0 ||
           (doc.spec.failover == Failover::kPinned && home != doc.homes.end());
  }

  /// Or it will be, once a move that is due has been made.
  static bool wish_unmet(const Work& work, const ServiceDoc& doc, const NodeView& node) {
    const auto comes = [&](const ServiceDoc* other) {
      return std::ranges::any_of(work.moves(),
                                 [&](const Move& move) {
                                   return move.slot.service == other->name && move.to == node.id;
                                 }) ||
             std::ranges::count(work.assignment().services.at(other->name).slots, node.id,
                                &SlotTarget::target) != 0;
    };
    return unmet_on(work.view(), doc, node) != std::pair<bool, ptrdiff_t>{} ||
           std::ranges::any_of(avoided_by(work.view(), doc), comes);
  }

  void look_at_start(World& world, const SimHost& at, const TaskRecord& begun, const Known& known) {
    const Work& work = at.node().work();
    const PlacementView& view = work.view();
    const ServiceDoc* doc = service_of(view, begun.slot.service);
    if (doc == nullptr) return;
    for (const Seat* old : seats_of(view, *doc, begun.slot)) {
      const auto index = find_node(view, old->node);
      if (old->node == at.id() || !old->healthy || !index) continue;
      const NodeView& from = view.nodes[*index];
      const bool for_wish = wish_unmet(work, *doc, from) && known.available_since != kNever &&
                            world.now() - known.available_since >= stable_wait(0) * 9 / 10;
      // Not by tasks: those of slots that were scaled away, and duplicates, are about to stop.
      const auto slots_on = [&](const NodeId& node) {
        return std::ranges::count(work.assignment().services.at(doc->name).slots, node,
                                  &SlotTarget::target);
      };
      const bool spreads = !takes_room(doc->spec) && (!doc->spec.spread_preferences.empty() ||
                                                      slots_on(from.id) >= slots_on(at.id()) + 2);
      const bool changed = old->generation != doc->generation;
      const bool asked = begun.moved.cause == MoveCause::kRequested;
      // Other services decide where one with reservations has room.
      const bool for_room =
          takes_room(doc->spec) &&
          (begun.moved.cause == MoveCause::kMakesRoom ||
           std::ranges::binary_search(view.nodes[*find_node(view, at.id())].invites,
                                      invite_mark(doc->name)));
      const auto what = [&] {
        return at.name() + " replaces " + begun.slot.text() + ", which runs on " + from.name;
      };
      expect(world, "replacements",
             must_leave(*doc, from) || changed || spreads || for_wish || asked || for_room ||
                 known.arrived.contains(doc->name),
             [&] { return what() + ", without a reason"; });
      expect(world, "causes", begun.moved.cause != MoveCause::kNone,
             [&] { return what() + ", and does not say why"; });
      return;
    }
  }

  static bool could_do_better(const PlacementView& view, const ServiceDoc& doc) {
    if (wish_hold(doc) != WishHold::kNone || doc.spec.storage.hosts || takes_room(doc.spec) ||
        doc.spec.max_replicas_per_node != 0 || !is_whole(view, doc) ||
        (!has_wishes(doc.spec) && avoided_by(view, doc).empty()))
      return false;
    uint32_t setbacks = 0;
    std::pair<bool, ptrdiff_t> worst;
    for (const Seat& seat : view.seats) {
      const auto node = find_node(view, seat.node);
      if (seat.service_id != doc.id || !node) continue;
      if (seat.exclusive_volumes) return false;
      setbacks = std::max(setbacks, seat.setbacks);
      worst = std::max(worst, unmet_on(view, doc, view.nodes[*node]));
    }
    return std::ranges::any_of(view.nodes, [&](const NodeView& node) {
      const auto refuses = [&](const Refusal& one) {
        return one.node == node.id && one.slot.service == doc.name;
      };
      return is_available(node) && node.stable > setbacks && unmet_on(view, doc, node) < worst &&
             !first_unmet(doc.spec.constraints, node) &&
             std::ranges::none_of(view.refusals, refuses);
    });
  }

  ByHost<Known> known_;
  std::map<std::string, Instant> unmet_since_;
  Instant next_look_ = Instant::min();
};

}  // namespace

std::unique_ptr<Checker> check_moves() {
  return std::make_unique<MoveChecker>();
}

}  // namespace kith::sim
