#pragma once

// The commands for a host that is protected in place.

#include <set>
#include <string>

#include "base/json_fwd.h"
#include "cli/stack_commands.h"
#include "state/subject.h"

namespace kith {

/// `kith protect --all` and `--in-place`
int protect_in_place(const AgentClient& agent, const StackChoice& choice);
/// Plain `kith protect`. It converts the project, unless the user at a terminal takes the offer to
/// protect it in place.
int protect_project(const AgentClient& agent, const StackChoice& choice);
/// `kith eject --all`
int eject_host(const AgentClient& agent, const StackChoice& choice, bool yes);
/// `kith move --all`
int move_host(const AgentClient& agent, const StackChoice& choice, const std::string& node,
              bool home, bool yes);

struct AwaitedProjects {
  std::set<std::string> only = {};     ///< empty: all of the unit
  std::set<std::string> staying = {};  ///< the user was told that these would be left
};
/// Waits until kith has started the containers of the unit. It fails for a project that is held or
/// left, and only warns of one in `staying`.
[[nodiscard]] Status await_containers(const AgentClient& agent, const std::string& unit,
                                      const AwaitedProjects& awaited = {});
/// The keys of `stays` in the preview of a move or of a start alone.
[[nodiscard]] std::set<std::string> staying_projects(const Json& preview);
[[nodiscard]] Subject project_subject(const AgentClient& agent, const std::string& project);
/// A unit keeps the name of the host where it began, and messages use that. So this is the host's
/// own unit, or else the only one whose home it has become. Without either, it is the name that
/// its own would have.
[[nodiscard]] std::string unit_of_host(const AgentClient& agent, const std::string& host);
/// For a name that the user has typed: the unit of the protected host that is called so, unless a
/// project is too. Otherwise the name itself.
[[nodiscard]] std::string project_meant(const AgentClient& agent, const std::string& name);
/// The slot of the unit or the protected host of that name, or else the name itself.
[[nodiscard]] std::string slot_called(const AgentClient& agent, const std::string& name);
/// The project of `choice`, or the name that Compose has given to the containers of this folder.
[[nodiscard]] Result<std::string> running_project(const AgentClient& agent,
                                                  const StackChoice& choice);

/// The entry in GET /kith/v1/hosts that a command on this host means. kNotFound: there is none.
[[nodiscard]] Result<Json> chosen_host(const AgentClient& agent, const StackChoice& choice);
/// The unit with the project of `choice`, or outside a project's folder that of `chosen_host`.
/// Empty if that is not protected in place.
[[nodiscard]] std::string unit_meant(const AgentClient& agent, const StackChoice& choice);
/// The name under which the project has its snapshots: that of its unit, or else its own.
[[nodiscard]] std::string unit_or_project(const AgentClient& agent, const std::string& project);
/// Fails for a project that Docker runs and kith only protects. `instead`: what to run for it.
[[nodiscard]] Status check_not_in_place(const AgentClient& agent, const std::string& project,
                                        const std::string& instead);
[[nodiscard]] inline std::string way_out_of_unit(const std::string& project) {
  return "`kith eject --all` for all of them, or add --skip " + project +
         " to `kith protect --all`";
}

}  // namespace kith
