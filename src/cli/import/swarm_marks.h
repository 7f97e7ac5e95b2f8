#pragma once

// How the import stops a service in Swarm, and what it records there: src/cli/import/README.md.

#include <optional>
#include <set>
#include <string>

#include "cli/import/swarm_plan.h"

namespace kith::swarm {

/// Of a Swarm node: its availability before the import. Of a Swarm service: its `Record`.
/// Of a Swarm secret: the ID of its copy in kith.
constexpr const char* kMarkLabel = "kith.import";
/// Of a Swarm node: kith has had every service, so one that it lacks was removed there.
constexpr const char* kDoneLabel = "kith.import.done";
/// No Swarm node meets it.
constexpr const char* kHoldConstraint = "node.id==moved-to-kith";

/// Nothing if no import has written that.
[[nodiscard]] std::optional<Record> record_from(const std::string& mark);
/// The start of a refusal.
[[nodiscard]] std::string damaged_mark(const std::string& mark);

/// For Swarm: the service with its record, and a constraint that stops its tasks.
[[nodiscard]] Json held_spec(const Service& service, uint32_t replicas);
/// The replicas with which the import holds it.
[[nodiscard]] uint32_t held_replicas(const Service& service);
/// Whether Swarm gives the service's tasks to that node on the way back. `node` may be null.
[[nodiscard]] bool takes_tasks(const Node* node, const Service& service);
/// Whether each of its slots has to be given to its own node.
[[nodiscard]] bool has_several_homes(const Service& service);
/// Adds a constraint that every node meets. Swarm forgets a pending task at each update of its
/// service, unless another task template makes it replace that task.
[[nodiscard]] Json renewing_pending(Json spec, const Service& service);
/// For Swarm: the service with its record, and free to run where it could before.
[[nodiscard]] Json unbound_spec(const Service& service, uint32_t replicas);
/// For Swarm: the service with its record, kept to the homes of its first `replicas` slots.
[[nodiscard]] Json returning_spec(const Plan& plan, const Service& service, uint32_t replicas);
/// The nodes to pause, so that Swarm gives the service's next task to `home`. It chooses the node
/// with the fewest of them. The others stay active, and so get their own failed tasks back.
[[nodiscard]] std::set<std::string> rivals_of(const std::string& home, const Facts& facts,
                                              const Service& service, uint32_t slot);

enum class Side : uint8_t { kSwarm, kKith };
[[nodiscard]] bool is_task_of(const Json& container, const Service& service, Side side);
/// Empty once no task of the service runs or can still start on that side. Otherwise the host that
/// has one, or that has not answered.
[[nodiscard]] std::string still_on(const Plan& plan, const Facts& facts, const Service& service,
                                   Side side);
/// Adds the anonymous volumes of the service's containers on that side to the plan's `kept`.
/// Returns where those of its running containers will be, for a note.
[[nodiscard]] std::string keep_volumes(Plan& plan, const Facts& facts, const Service& service,
                                       Side side);

}  // namespace kith::swarm
