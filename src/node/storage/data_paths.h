#pragma once

#include <string>
#include <vector>

#include "state/host_paths.h"
#include "state/records.h"
#include "state/service_spec.h"

namespace kith {

/// The paths of the task's anonymous volumes that outlast it, which those in memory do not.
[[nodiscard]] inline std::vector<std::string> anonymous_data_paths(const TaskRecord& task,
                                                                   const ServiceSpec& spec) {
  std::vector<std::string> out = task.anonymous_paths;
  for (const MountSpec& mount : spec.mounts)
    if (const auto type = mount.driver_options.find("type");
        type != mount.driver_options.end() && type->second == "tmpfs")
      std::erase_if(out, [&](const std::string& path) { return clean_path(mount.target) == path; });
  return out;
}

}  // namespace kith
