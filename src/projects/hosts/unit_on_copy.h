#pragma once

// `kith start --on-copy`: a project that was left on another host starts on this host's copy.

#include <string>

#include "projects/project.h"

namespace kith {

struct OnCopyStart {
  const ServiceEntry* service = nullptr;  ///< of the unit; it points into the view
  HostUnit next = {};
  std::string json = {};  ///< what it means: docs/reference/http-api.md
};

/// The host that serves the project's unit, and so has to plan the start. kNotFound: the project is
/// not protected in place. kConflict: it is not left, or cannot start now.
[[nodiscard]] Result<NodeId> on_copy_host(const std::string& project, const ClusterView& view);
/// What that host has to rehearse first, for Cluster::rehearse.
[[nodiscard]] std::string on_copy_rehearsal(const std::string& project, const ClusterView& view);
/// On that host. `verdicts`: the answer to that, which is newer than those in the unit.
[[nodiscard]] Result<OnCopyStart> plan_on_copy(const std::string& project, const ClusterView& view,
                                               const std::string& verdicts = {});

}  // namespace kith
