#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "io/loop.h"
#include "snapshots/restore_record.h"

namespace kith {

class FileLines;

/// This host's part in restores: src/snapshots/README.md. Each step may be repeated.
class RestoreSteps {
 public:
  /// kUnavailable: repeat the step. So does an answer with `running`, whose `wait` is the progress.
  using Reply = std::function<void(const Result<Json>&)>;

  /// What some steps take beside the record.
  struct Options {
    std::string folder = {};  ///< where `export` writes
    std::string path = {};    ///< as the user has typed it, for `locate` and `files`
    std::string cwd = {};     ///< that `path` is relative to
    std::string image = {};   ///< that `pull` gets
    std::string registry_auth = {};
    int64_t budget = 0;  ///< of `verify`, in bytes; 0: the default
  };

  RestoreSteps(Loop& loop, Cluster& cluster);
  ~RestoreSteps();

  /// `name`: that of its route.
  void take(const std::string& name, const RestoreRecord& record, const Options& options,
            const Reply& reply);
  /// After the step `read`. `sink`: as in FileLines.
  [[nodiscard]] Result<std::shared_ptr<FileLines>> list_files(
      const RestoreRecord& record, const Options& options,
      std::function<bool(const std::string&, bool)> sink);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kith
