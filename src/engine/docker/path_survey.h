#pragma once

// Blocking looks at the host's file systems. Call them from a thread that may hang.

#include <string>
#include <string_view>

#include "base/instant.h"
#include "state/storage.h"

namespace kith {

/// One line of /proc/PID/mountinfo.
struct MountEntry {
  std::string point;
  std::string device;  ///< major:minor
  std::string root;    ///< the folder of that device which is mounted
  std::string type;
  std::string source = {};  ///< `/dev/sda1`
};
/// The mount that an absolute path without links is under; an empty `point` if there is none.
[[nodiscard]] MountEntry mount_of(std::string_view path, std::string_view mountinfo);

/// Whether the process has at `target` what the host has at `source`. It reads only /proc, so it
/// never hangs, and it follows no link.
[[nodiscard]] bool has_mounted(uint32_t pid, const std::string& source, const std::string& target);

/// kAssumed if this process sees another file system there than the host does, as under systemd's
/// PrivateTmp. With a `budget` above zero it also measures, for at most that long. `compare`: that
/// includes StorageFacts::content.
[[nodiscard]] StorageFacts survey_path(const std::string& path, Duration budget,
                                       bool compare = false);

}  // namespace kith
