#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <vector>

#include "placement/assign.h"
#include "placement/bounds.h"
#include "placement/eligibility.h"
#include "placement/node_index.h"
#include "placement/preference.h"
#include "placement/priority.h"
#include "placement/wishes.h"

namespace kith {

/// How a service is being placed; the bounds of one service only rise, its candidates only fall.
struct Placing {
  Placing(const ServiceDoc& service, const Candidates& left)
      : doc(service), demand(service.spec), candidates(left) {}

  const ServiceDoc& doc;
  Demand demand;
  const Candidates& candidates;
  bool refused_too = false;      // better a node that refused than none
  std::vector<uint32_t> counts;  // copies of the service by node
  uint64_t spread = 0;
  uint64_t level = 0;      // if above that of all services
  bool exhausted = false;  // no node has room for any further slot
  std::optional<PreferenceTree> tree;
  std::vector<Unmet> unmet;  // by node; empty without wishes
};

/// A copy that exists takes room on a node.
struct Held {
  uint32_t node = 0;
  uint32_t position = 0;  ///< of its slot among the service's
  bool seated = false;    ///< it is also the slot's target, so it counts as load
};

/// The passes of `assign`, in pieces, so that Placer can do again only what has changed.
class Assigner {
 public:
  /// Both outlive this.
  Assigner(const PlacementView& view, const Ring& ring);

  /// The definition: pass 1 for every service, then pass 2 for every service, oldest first, then
  /// pass 3.
  [[nodiscard]] Assignment run();

  // Pass 1: what has a seat stays.

  /// Adds the service's slots to `out`, and to `held` the copies that take room; charges nothing.
  /// Of a job only those that may run now. False if an older document has its name. `seats`: of
  /// this name, in order.
  bool seat(const ServiceDoc& doc, std::span<const Seat> seats, std::vector<Held>& held);
  /// Where slot `target.slot`, at this place among its service's, stays, if anywhere. `seats`: its
  /// own.
  void seat_slot(const ServiceDoc& doc, std::span<const Seat> seats, SlotTarget& target,
                 uint32_t position, std::vector<Held>& held);

  // Pass 2: the rest walks.

  /// Before the first `place_rest`: the bounds follow from the number of slots.
  void set_bounds(uint64_t slots);
  /// Gives a target to each slot of the service that pass 1 left without, charges it, and notes
  /// the node in `taken`.
  void place_rest(const ServiceDoc& doc);

  // Pass 3: what still waits takes the room of less important slots.

  /// Their tasks keep their targets and their charges: a host stops them only when the more
  /// important task starts there.
  void place_by_priority();

  Eligibility eligibility;
  NodeIndex index;
  Assignment out;
  std::vector<uint32_t> taken;

 private:
  static constexpr uint32_t kNobody = std::numeric_limits<uint32_t>::max();

  [[nodiscard]] bool may_stay(const ServiceDoc& doc, const Candidates& candidates, const Seat& seat,
                              uint32_t node) const;
  void keep_home(const ServiceDoc& doc, std::span<const Seat> seats, const Seat* known,
                 const Candidates& candidates, SlotTarget& target);
  void place_among(const Candidates& candidates, bool refused_too, const ServiceDoc& doc,
                   std::vector<SlotTarget>& slots);
  void place_over_others(const ServiceDoc& doc, const Priorities& priorities);
  [[nodiscard]] std::vector<SlotTarget>* slots_of(const ServiceDoc& doc);
  bool place_as_new(Placing placing, std::vector<SlotTarget>& slots);
  void place_slot(Placing& placing, SlotTarget& target);
  bool place_with_volumes(Placing& placing, SlotTarget& target);
  bool place_as_imported(Placing& placing, SlotTarget& target);
  bool take_if_able(Placing& placing, SlotTarget& target, uint32_t node);
  void place_at(Placing& placing, SlotTarget& target, const NodeId& where);
  uint32_t choose(Placing& placing, const SlotKey& slot);
  uint32_t choose_in_turn(const Placing& placing, const SlotKey& slot);
  uint32_t choose_relaxed(Placing& placing, const SlotKey& slot, bool refusals);
  uint32_t first_refused(Placing& placing, const SlotKey& slot);
  void set_level(uint64_t level);
  void keep_level();
  bool has_room(const Placing& placing, uint32_t node, const SlotKey& slot) const;
  void count(Placing& placing, uint32_t node);
  void take(Placing& placing, SlotTarget& target, uint32_t node);

  const PlacementView& view_;
  LoadBound load_;
  uint64_t level_ = LoadBound::kLevel;  // the least at which some node may take a slot
  std::vector<uint64_t> bounds_;        // by node, at this level
  size_t below_ = 0;                    // how many open nodes are below theirs
  std::vector<uint8_t> marked_;         // by node: scratch of choose_relaxed
  Walk walk_;
  bool displacing_ = false;  // pass 3
};

/// Those of one slot, among some that are in order.
[[nodiscard]] std::span<const Seat> seats_at(std::span<const Seat> seats, const SlotKey& slot);

/// How long `node` holds back before it starts `slot`, in units of the takeover delay: 0 for the
/// target, then 1 to `last` for the other nodes that could run it, in the order of the walk.
/// Nothing if `node` cannot run it or the slot has no target; only the target has a place if the
/// slot is global or its service is pinned. O(nodes).
[[nodiscard]] std::optional<uint32_t> place(const PlacementView& view, Eligibility& eligibility,
                                            const Assignment& assignment, const SlotKey& slot,
                                            const NodeId& node, uint32_t last = UINT32_MAX);

}  // namespace kith
