#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/projects/eject_containers.h"
#include "compose/stack.h"
#include "state/protection.h"

namespace kith {

/// A service that kith has, or that only the Compose file still names.
struct EjectedService {
  std::string name;
  std::string key;
  std::string id = {};  ///< empty: kith does not have it
  Json spec = {};
  Json place = {};  ///< projects/places.h
  VolumesByPath anonymous = {};
};

/// What is left to do for `kith eject`. It is read from the cluster and from Docker, and is stored
/// nowhere, so an interrupted command finds the rest.
struct EjectPlan {
  std::string name;
  std::string host = {};  ///< this one
  std::optional<Protection> setting = {};
  std::vector<EjectedService> services = {};
  std::vector<ComposeContainer> containers = {};
  std::set<std::string> elsewhere = {};  ///< `volume db is on nas`
  /// Some of that belongs to a service which has to run before it can move.
  bool needs_deploy = false;
  std::vector<std::string> refusals = {};
  std::vector<std::string> notes = {};

  [[nodiscard]] bool deployed() const;
  /// Whether it is a leftover of an adoption or of an interrupted eject, and so is in Compose's
  /// way.
  [[nodiscard]] bool replaces(const ComposeContainer& container) const;
};

/// Changes nothing.
[[nodiscard]] Result<EjectPlan> plan_eject(const AgentClient& agent, const compose::Stack& stack);

}  // namespace kith
