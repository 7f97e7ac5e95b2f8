#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "engine/host.h"

namespace kith {

/// Where on the host a file of a task lies, and where its container sees it.
struct PlacedFile {
  std::string source;
  std::string target;
};

/// What a file needs so that this engine's containers can read it.
struct FileAccess {
  uint32_t root_uid = 0;  ///< the host's ids for a container's root; not 0 with userns-remap
  uint32_t root_gid = 0;
  bool selinux = false;
};

/// The folder for TaskFiles: `preferred`, or one of the same name in `runtime_dirs` if `preferred`
/// is not in memory. `runtime_dirs` is systemd's RUNTIME_DIRECTORY, or null. A tmpfs mounted inside
/// the unit's sandbox would be invisible to the engine.
[[nodiscard]] std::string task_files_dir(const std::string& preferred, const char* runtime_dirs);

/// Secrets and configs of tasks, as files in memory: each task has a folder that containers are
/// given pieces of, and that goes with the task. Blocks for as long as a memory write does.
class TaskFiles {
 public:
  /// `dir` is made at first use, in a folder that exists; one that is not this agent's alone is
  /// refused. Unless it is in memory already, a tmpfs is mounted there. Empty: there is no place.
  explicit TaskFiles(std::string dir) : dir_(std::move(dir)) {}

  /// All of them, or none. Errors name the path and the cause.
  [[nodiscard]] Result<std::vector<PlacedFile>> place(const std::string& task_id,
                                                      const std::vector<TaskFile>& files,
                                                      const FileAccess& access = {}) const;
  void remove(const std::string& task_id) const;
  /// What is left of other tasks goes; nothing else that lies there.
  void keep_only(const std::set<std::string>& task_ids) const;
  /// The folder goes too, if nothing is in it.
  void dismantle() const;

 private:
  [[nodiscard]] Status prepare() const;
  std::string dir_;
};

}  // namespace kith
