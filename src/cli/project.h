#pragma once

// What the commands in a project's folder share.

#include <optional>
#include <string>

#include "api/json.h"
#include "cli/client.h"
#include "cli/stack_commands.h"
#include "state/protection.h"

namespace kith {

/// The name that was given, or else that of the Compose files.
[[nodiscard]] Result<std::string> project_name(const AgentClient& agent, const StackChoice& choice);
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
/// objections once they last, or after `patience` without progress.
[[nodiscard]] Result<Json> await_protected(const AgentClient& agent, const std::string& name,
                                           Duration patience = std::chrono::minutes(5));

/// Asks on standard input, unless `yes`. Says that nothing was changed if it returns false.
[[nodiscard]] bool confirm(const std::string& question, bool yes);

/// `route`: such as `/configs`. `label`: `KEY=VALUE`.
[[nodiscard]] Result<Json> list_by_label(const AgentClient& agent, const std::string& route,
                                         const std::string& label);

}  // namespace kith
