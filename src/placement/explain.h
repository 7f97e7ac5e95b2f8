#pragma once

#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/result.h"
#include "placement/assign.h"
#include "placement/bounds.h"
#include "placement/eligibility.h"
#include "placement/view.h"

namespace kith {

/// The reason of a node that storage rules out. The StoragePlan says more.
constexpr std::string_view kLacksStorage = "lacks what the service mounts";

/// One node as the slot's walk met it.
struct NodeVerdict {
  NodeId node;
  std::string name;
  bool target = false;
  bool seated = false;
  std::string
      reason;  ///< why it was passed over: `dead`, `needs 512 MiB, 100 MiB free`; else empty
};

/// A wish that the slot's host does not meet.
struct UnmetWish {
  std::string what;  ///< `io.kith.prefer=node.hostname==nuc is not met`
  std::string why;   ///< a clause
  bool preference = false;
  NodeId stored_apart;  ///< a host that would meet it, if only storage rules that one out
};

/// Why a task does not move to `node` yet, as a clause.
[[nodiscard]] std::string waits_for_stable(const NodeView& node, uint32_t setbacks);

struct SlotExplanation {
  SlotTarget slot;
  std::vector<Seat> seats;        ///< every known copy, highest rank first
  std::vector<NodeVerdict> walk;  ///< every node of the roster, in the order of the walk
  std::string verdict;            ///< one line: where it runs or should run, and why
  std::string error;              ///< empty if nothing keeps it waiting; else for the ERROR column:
                                  ///< `no suitable node (nas and nuc: drained; pi: ...)`
  std::vector<UnmetWish> wishes;
  /// For a plan: what has decided on the target, as a clause. Empty if any host would do.
  std::string choice;
};

/// Reasons are judged against the whole assignment, less what the slot itself takes.
/// kNotFound if the slot is not asked for. O(nodes + services + slots of the service).
[[nodiscard]] Result<SlotExplanation> explain(const PlacementView& view, const Ring& ring,
                                              const Assignment& assignment, const SlotKey& slot);

/// `explain` for many slots, at O(nodes) each if those of one service are asked for together.
/// The arguments must outlive it and stay unchanged.
class SlotExplainer {
 public:
  SlotExplainer(const PlacementView& view, const Ring& ring, const Assignment& assignment);
  [[nodiscard]] Result<SlotExplanation> explain(const SlotKey& slot);

 private:
  const PlacementView& view_;
  const Ring& ring_;
  const Assignment& assignment_;
  Eligibility eligibility_;
  LoadBound load_;
  std::unordered_map<std::string_view, const ServiceDoc*> docs_;  ///< by id
  const ServiceTargets* counted_ = nullptr;
  std::map<NodeId, uint32_t> counts_;  ///< slots of `counted_` on each node
};

}  // namespace kith
