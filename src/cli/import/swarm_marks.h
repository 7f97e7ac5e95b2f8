#pragma once

// How the import stops a service in Swarm, and what it records there: src/cli/import/README.md.

#include <optional>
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
/// For Swarm: the service with its record, kept to the hosts that have its data or its clients.
[[nodiscard]] Json returning_spec(const Plan& plan, const Service& service, uint32_t replicas);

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
