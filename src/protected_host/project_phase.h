#pragma once

#include <cstdint>

namespace kith::protected_host {

/// Of one project of a unit, on one host: docs/design/in-place.md. Only kOpen can start containers.
enum class ProjectPhase : uint8_t {
  kAway,       ///< this host does not lead the unit
  kLeft,       ///< it does, and another host has the project's data
  kRestoring,  ///< its gate is shut, and a restore may replace its data and definition
  kHeld,       ///< the project's data or definition here cannot be used
  kArriving,   ///< its definition describes the containers of another host
  kReady,      ///< its containers are here, and wait for the permit
  kOpen,
};

/// A project gets the permit only after a step that has found its containers here.
[[nodiscard]] constexpr bool may_become(ProjectPhase from, ProjectPhase to) {
  return to != ProjectPhase::kOpen || from >= ProjectPhase::kReady;
}

}  // namespace kith::protected_host
