#pragma once

// A protected project's Compose files, env files and mounted configuration, which the cluster keeps
// on each of its data hosts: src/copier/project/README.md.

#include <cstdint>
#include <string>
#include <vector>

#include "cli/client.h"
#include "compose/stack.h"
#include "state/file_bundle.h"
#include "state/protection.h"

namespace kith {

struct ProjectFiles {
  std::vector<std::string> mounted;  ///< bind sources, which become Protection::files
  size_t count = 0;
  uint64_t bytes = 0;
  FileBundle bundle;     ///< as they are on this host
  FileBundle published;  ///< as the cluster had them then
};

/// Reads the files, and decides which bind sources are configuration. `setting`: the current one,
/// or the planned one.
[[nodiscard]] Result<ProjectFiles> collect_project_files(const AgentClient& agent,
                                                         const compose::Stack& stack,
                                                         const Protection& setting);

/// One refusal for each outdated file, and for each of `hosts` (names) that has other files at
/// these paths. Changes nothing. `force` accepts both.
[[nodiscard]] std::vector<std::string> check_project_files(const AgentClient& agent,
                                                           const ProjectFiles& files,
                                                           const std::vector<std::string>& hosts,
                                                           bool force);

/// Returns once every reachable data host has them. Call it after the setting is written, and
/// before services change. With `force`, a host sets aside other files that it has there.
[[nodiscard]] Status publish_project_files(const AgentClient& agent, const ProjectFiles& files,
                                           bool force = false);

/// Waits until this host has the current ones, or a user's edit of those.
[[nodiscard]] Status await_project_files(const AgentClient& agent, const std::string& name);

/// The cluster forgets them. The files stay on every host.
[[nodiscard]] Status remove_project_files(const AgentClient& agent, const std::string& name);

}  // namespace kith
