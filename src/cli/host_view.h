#pragma once

// How commands ask for the protected hosts, and show them.

#include <span>
#include <string>
#include <vector>

#include "cli/commands.h"
#include "projects/hosts/protected_host.h"
#include "state/subject.h"

namespace kith {

/// An agent before 0.5.0 gives none. Its protected hosts are shown as other projects are.
[[nodiscard]] Result<std::vector<ProtectedHost>> ask_protected_hosts(const AgentClient& agent,
                                                                     bool with_containers = false);
/// With the containers only if the state of a project depends on them.
[[nodiscard]] Result<std::vector<ProtectedHost>> ask_host_states(const AgentClient& agent);

/// Of the host that has the project, or is called that. Null if there is none.
[[nodiscard]] const ProtectedHost* host_with(std::span<const ProtectedHost> hosts,
                                             const std::string& name);
[[nodiscard]] Subject project_subject(std::span<const ProtectedHost> hosts,
                                      const std::string& project);
/// The elements of /projects or /health that the hosts do not stand for.
[[nodiscard]] Json without_hosts(const Json& list, std::span<const ProtectedHost> hosts);
/// Whether a warning of /status is about a host's service, and so is in its story or its risks.
[[nodiscard]] bool is_told_by(std::span<const ProtectedHost> hosts, const std::string& warning);

/// `12 of nas, with 14 containers, on nas at 10.0.0.50. Standby: nuc`
[[nodiscard]] std::string host_summary(const ProtectedHost& host);
/// `dns is down. photos and wiki are at risk`; empty if no project has trouble of its own.
[[nodiscard]] std::string troubled_projects(const ProtectedHost& host);
/// A row for each project, or only for `only`. It ends with a blank line.
[[nodiscard]] std::string host_table(const ProtectedHost& host, Format format,
                                     const std::string& only = {});

/// `. Did you mean wiki?` for a slip of the name of a project, a service or a protected container.
/// Empty if none is near.
[[nodiscard]] std::string near_name_hint(const AgentClient& agent, const std::string& name);

}  // namespace kith
