#pragma once

#include <set>

#include "node/edits/edit.h"

namespace kith {

/// Names what an edit of the service made now begins.
[[nodiscard]] RolloutId fresh_rollout(const std::string& service, const DocStore& docs,
                                      const NodeId& self, WallTime now);

/// Sets `doc.policy_change` if the edit has changed the policy to or from `majority`.
void note_policy_change(Failover before, const RolloutId& edit, ServiceDoc& doc);

/// How the rollout of a service that is edited stands, and what the edit makes of it.
struct Rolling {
  const RolloutDoc* known = nullptr;
  std::set<NodeId> nodes;  ///< of a global one
  RolloutId fresh;         ///< names what an edit made now begins

  Rolling(const ServiceDoc& service, const Catalog& catalog, const DocStore& docs, const Work& work,
          const NodeId& self, WallTime now);
  [[nodiscard]] bool over(const ServiceDoc& service) const;

  /// The edit leaves a rollout that is under way as it is, under another name: elsewhere it may
  /// have been rolled back or updated meanwhile, and where this edit wins, what was stable runs
  /// something else now. What is stable still says so anew; what failed is told here.
  void go_on(ServiceDoc& doc, Drafted& out) const;
  /// What the update comes to that is not the spec itself: which containers still do, which rollout
  /// it is, and what a rollback of it would go to.
  [[nodiscard]] Status settle(const ServiceDoc& old, bool rollback, ServiceDoc& doc,
                              Drafted& out) const;
};

}  // namespace kith
