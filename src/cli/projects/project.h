#pragma once

// What the commands in a project's folder share.

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/client.h"
#include "cli/stack_commands.h"
#include "state/protection.h"

namespace kith {

/// The name that was given, or else that of the Compose files.
[[nodiscard]] Result<std::string> project_name(const AgentClient& agent, const StackChoice& choice);
/// Otherwise a name that the cluster has takes precedence over the project in this folder.
[[nodiscard]] bool names_project(const StackChoice& choice);

// A plain name. A service of this folder or of the cluster takes precedence over a project, and
// each error has the command to type. `command`: such as `stop`.

/// Moves a lone project's name from `services` to `choice`, except in another project's folder.
[[nodiscard]] Status take_project_name(const AgentClient& agent, const std::string& command,
                                       StackChoice& choice, std::vector<std::string>& services);
/// For a command that needs a service, which `rest` follows. Fails if `name` is a project's.
[[nodiscard]] Status check_service_name(const AgentClient& agent, const std::string& command,
                                        const StackChoice& choice, const std::string& name,
                                        std::vector<std::string> rest);
/// For `kith down`, whose argument is a service in Compose. `name` may be empty.
[[nodiscard]] Status take_whole_project(const AgentClient& agent, StackChoice& choice,
                                        const std::string& name);
/// The host among the one or two words of `kith move`. If a project is to move, `choice` names it.
[[nodiscard]] Result<std::string> move_target(const AgentClient& agent, StackChoice& choice,
                                              bool whole, const std::string& first,
                                              const std::string& second);

/// The stack's services, as GET /services lists them.
[[nodiscard]] Result<Json> project_services(const AgentClient& agent, const std::string& name);

/// Nothing: the stack is not protected.
[[nodiscard]] Result<std::optional<Protection>> read_protection(const AgentClient& agent,
                                                                const std::string& name);
/// Each service follows it from its next update on.
[[nodiscard]] Status write_protection(const AgentClient& agent, const std::string& name,
                                      const Protection& protection);
/// Fails while a service is protected by it. No setting is no fault.
[[nodiscard]] Status remove_protection(const AgentClient& agent, const std::string& name);

/// The stack's entry in GET /kith/v1/projects, with the lag that its primary knows. kNotFound: it
/// has neither services nor a setting.
[[nodiscard]] Result<Json> project_state(const AgentClient& agent, const std::string& name);
/// Shows the progress until the project has no objection, and returns its state. Fails with the
/// objections once they last, or after `patience` without progress. Those with a code in `borne` do
/// not count, and then neither do those about a project that waits for its owner.
[[nodiscard]] Result<Json> await_protected(const AgentClient& agent, const std::string& name,
                                           Duration patience = std::chrono::minutes(5),
                                           const std::set<std::string>& borne = {});
/// The codes of a protected host's objections about projects that are left or held.
[[nodiscard]] inline std::set<std::string> stranded_codes() {
  return {"project_left", "project_held", "files_unavailable"};
}
/// `state`: from `await_protected`.
void warn_of_objections(const Json& state);

/// Asks on standard input, unless `yes`. Says that nothing was changed if it returns false.
[[nodiscard]] bool confirm(const std::string& question, bool yes);

/// `route`: such as `/configs`. `label`: `KEY=VALUE`.
[[nodiscard]] Result<Json> list_by_label(const AgentClient& agent, const std::string& route,
                                         const std::string& label);

}  // namespace kith
