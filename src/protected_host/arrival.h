#pragma once

// How the recorded containers of a project become this host's own.

#include "protected_host/effects.h"
#include "protected_host/orders.h"

namespace kith::protected_host {

/// Adds all containers of a definition by another author to `out`, and those that they replace.
/// `served`: an earlier turn may have left containers of the project here. Gives the reason if
/// nothing of the project can be created.
[[nodiscard]] std::string plan_arrival(const DockerView& docker, const UnitOrder& order,
                                       const std::string& project, const Definition& definition,
                                       bool served, Create& out);

/// The same for those of `owed` in a definition of this host that are gone, or have lost a network,
/// as by a prune.
void plan_repair(const DockerView& docker, const UnitOrder& order, const std::string& project,
                 const Definition& definition, const std::set<std::string>& owed, Create& out);

/// Gives the definition the IDs of the containers that were created. Gives the first failure.
[[nodiscard]] std::string adopt_created(const Sight& sight, const std::string& project,
                                        Definition& definition);

/// Whether no container of the project is left here that the definition does not know.
[[nodiscard]] bool has_only_recorded(const DockerView& docker, const std::string& project,
                                     const Definition& definition);

/// Completes `out` with its networks, volumes and tags. A project for which this host has the wrong
/// volume is taken out of it, and returned with the reason.
[[nodiscard]] std::map<std::string, std::string> provide(const DockerView& docker,
                                                         const UnitOrder& order,
                                                         const std::set<std::string>& arriving,
                                                         const UnitMemory& memory, Create& out);

/// Brings UnitMemory::own_tags up to date. After `docker compose down`, Docker has no trace of
/// them.
void note_own_tags(const DockerView& docker, const HostUnit& unit, UnitMemory& memory);

/// Notes what `done` has translated, so that the owner's networks and tags stay in the definition.
void adopt_provisions(const DockerView& docker, const Create& done, bool arrives,
                      Definition& definition);

/// False while a volume of an earlier turn leads to other data than the recorded one.
[[nodiscard]] bool has_recorded_volumes(const DockerView& docker, const HostUnit& unit,
                                        const Definition& definition);

}  // namespace kith::protected_host
