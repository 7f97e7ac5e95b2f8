#pragma once

// Runs restic in a container of this host's engine: docs/design/snapshots.md.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/shell_word.h"
#include "cluster/cluster.h"
#include "io/loop.h"
#include "snapshots/layout.h"
#include "snapshots/setting.h"

namespace kith {

/// Of its containers and volumes.
constexpr const char* kResticLabel = "io.kith.restic";
constexpr const char* kResticCacheVolume = "kith-restic-cache";

struct ResticMount {
  std::string source;  ///< an absolute path that exists, or the name of a volume
  std::string target;
  bool writes = false;
};

/// A file that is only in the container's memory.
struct ResticFile {
  std::string path;  ///< below /kith or /run/kith
  std::string content;
  uint32_t mode = 0600;
  uint32_t uid = 0;
  uint32_t gid = 0;
};

struct ResticJob {
  /// Of the container, after `kith-restic-`. An earlier container with that name is removed first.
  /// Empty: a unique one.
  std::string name = {};
  /// For `sh -e`, with the repository's variables. `restic` is a function that adds the setting's
  /// options. Quote words with `shell_word`.
  std::string script;
  std::vector<ResticMount> mounts = {};
  std::vector<ResticFile> files = {};
  /// It fails after this long without new output. A status line of `--json` counts only if it shows
  /// progress.
  Duration stall = std::chrono::minutes(30);
  /// Until its first output, a few failed requests end it. restic would retry for 15 minutes.
  bool impatient = false;
  /// The script reads what `write` sends.
  bool reads_input = false;
  /// From the status lines of `backup --json` and `restore --json`, which are not collected.
  std::function<void(int64_t bytes, int64_t total)> on_progress = {};
  /// Takes standard output as it comes, instead of the result.
  std::function<void(std::string_view)> on_output = {};
  std::function<void()> on_drain = {};
  /// Success is reported without waiting for the container to end.
  bool hurried = false;
  /// Of `impatient`: how much longer they may fail, as while a server restarts.
  Duration grace = {};
  /// The script has called `ask`, which returns after `answer`.
  std::function<void()> on_question = {};
  /// For a repository that may not be stored yet: hears of rclone's renewed configuration.
  std::function<void(const std::string&)> on_rclone_config = {};
};

/// Destroying it interrupts restic, which then removes its lock. So does the agent's death. Any
/// callback may destroy it, and none comes from within a call.
class ResticRun {
 public:
  static constexpr size_t kMaxOutput = size_t{64} << 20;
  /// Standard output, once the script has ended with status 0. An error quotes no secret.
  /// kNotFound: there is no repository. kUnauthentic: wrong password. kConflict: it is locked.
  using Done = std::function<void(Result<std::string>)>;

  ResticRun() = default;
  ResticRun(Loop& loop, Cluster& cluster, Repository repository, ResticJob job, Done done);
  /// Calls back once no container of a job with that name is left, and so none of its mounts.
  [[nodiscard]] static ResticRun remove(Loop& loop, Cluster& cluster, const std::string& name,
                                        std::function<void(Status)> done);

  // Of `on_output`. No time limit runs meanwhile.
  void pause();
  void resume();
  /// Only after the first output. False: hold back until `on_drain`.
  bool write(ByteView bytes);
  void end_input();
  void answer() { (void)write(as_bytes(std::string_view("\n"))); }

 private:
  class Impl;
  struct Cancel {
    void operator()(Impl* impl) const;
  };
  std::unique_ptr<Impl, Cancel> impl_;
};

/// Oldest first, also those that are not good. It takes no lock.
[[nodiscard]] ResticRun list_snapshots(Loop& loop, Cluster& cluster, Repository repository,
                                       std::function<void(Result<std::vector<Snapshot>>)> done);

}  // namespace kith
