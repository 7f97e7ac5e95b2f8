#include "failover/preferred_move.h"

#include <algorithm>

#include "failover/copy_moves.h"
#include "failover/homecoming.h"
#include "failover/kept_data.h"
#include "placement/eligibility.h"
#include "placement/explain.h"
#include "placement/wishes.h"

namespace kith {
namespace {

class PreferredMovePlanner {
 public:
  PreferredMovePlanner(const CopySet& set, const StorageView& storage, const StoragePlan& plan,
                       const PlacementView& view, const Assignment& assignment)
      : set_(set), storage_(storage), plan_(plan), view_(view), assignment_(assignment) {
    for (const ServiceDoc& doc : view.services)
      if (std::ranges::count(set.members, doc.name, &SlotKey::service) != 0)
        members_.push_back(&doc);
  }

  [[nodiscard]] PreferredMove run() const {
    const auto primary = find_node(view_, set_.primary);
    if (!primary || set_.items.empty()) return {};
    PreferredMove best;
    std::pair<bool, ptrdiff_t> best_rank;
    // The order of the candidates puts those first that have a copy already.
    for (const NodeId& id : set_.candidates) {
      const auto node = find_node(view_, id);
      if (!node || objectors(*node) >= objectors(*primary)) continue;
      std::string why = obstacle(*node);
      if (const std::pair rank(!why.empty(), objectors(*node));
          best.to.none() || rank < best_rank) {
        best = {id, std::move(why)};
        best_rank = rank;
      }
    }
    return best;
  }

 private:
  /// The members that prefer another host.
  [[nodiscard]] ptrdiff_t objectors(uint32_t node) const {
    return std::ranges::count_if(members_, [&](const ServiceDoc* doc) {
      return !is_preferred(doc->spec, view_.nodes[node]);
    });
  }

  [[nodiscard]] bool user_chose_primary() const {
    const auto host = std::ranges::find(storage_.hosts, set_.primary, &StorageView::Host::id);
    return host != storage_.hosts.end() && host->copies != nullptr &&
           std::ranges::any_of(storage_.transfers, [&](const TransferDoc* move) {
             return set_.has(move->slot) && moved_on_purpose(set_, move, *host->copies);
           });
  }

  [[nodiscard]] std::string obstacle(uint32_t index) const {
    const NodeView& node = view_.nodes[index];
    const std::string command = ". `kith move " + set_.name() + " " + node.name + "` moves it";
    if (node.liveness != Liveness::kAlive || !node.ready || !node.runs_tasks ||
        node.availability != Availability::kActive)
      return node.name + " is down, drained or paused";
    if (set_.phase != CopySet::Phase::kServing) return "its data is changing hosts";
    if (user_chose_primary()) return "a user has moved it here" + command;
    if (set_.obstacles.contains(node.id))
      return "on " + node.name + ", " + set_.obstacles.at(node.id);
    if (set_.unlinked.contains(node.id))
      return node.name + " has no working link in the subnet of " +
             set_.unlinked.at(node.id).text();
    if (set_.record.flawed.contains(node.id))
      return "the copy on " + node.name + " has a flaw" + command;
    if (const auto host = std::ranges::find(storage_.hosts, node.id, &StorageView::Host::id);
        host != storage_.hosts.end() && host->copies != nullptr)
      if (std::string why = why_move_waits(*host->copies, set_.items); !why.empty()) return why;
    NodeUse use = assignment_.use[index];
    uint32_t setbacks = 0;
    for (const ServiceDoc* doc : members_) {
      if (is_moved_by_hand(doc->spec)) return doc->name + " has io.kith.rebalance=manual" + command;
      const auto placed = assignment_.services.find(doc->name);
      if (placed == assignment_.services.end()) continue;
      for (const SlotTarget& slot : placed->second.slots) {
        if (!set_.has(slot.slot) || is_job(doc->spec)) continue;
        const Demand demand(doc->spec);
        if (lacks(node, use, demand, slot.slot) != Lack::kNothing)
          return node.name + " lacks the reservations or ports of " + doc->name;
        charge(use, demand, slot.slot);
        if (const Refusal* refused = refusal(view_, *doc, slot.slot, node.id))
          return node.name + " has refused " + slot.slot.text() + ": " + refused->reason;
        const auto seats = seats_of(view_, *doc, slot.slot);
        if (seats.size() != 1 || !seats[0]->healthy || seats[0]->generation != doc->generation)
          return slot.slot.text() + " is down or being updated";
        setbacks = std::max(setbacks, seats[0]->setbacks);
      }
    }
    const auto transfer = plan_transfer(storage_, plan_, {set_.slot(), node.id});
    if (!transfer) return transfer.error().message;
    if (!*transfer || (*transfer)->mode != TransferDoc::Mode::kCarry)
      return "it cannot move with all its writes now";
    return node.stable > setbacks ? "" : waits_for_stable(node, setbacks);
  }

  const CopySet& set_;
  const StorageView& storage_;
  const StoragePlan& plan_;
  const PlacementView& view_;
  const Assignment& assignment_;
  std::vector<const ServiceDoc*> members_;
};

}  // namespace

PreferredMove plan_preferred_move(const CopySet& set, const StorageView& storage,
                                  const StoragePlan& plan, const PlacementView& view,
                                  const Assignment& assignment) {
  return PreferredMovePlanner(set, storage, plan, view, assignment).run();
}

}  // namespace kith
