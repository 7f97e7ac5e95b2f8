#pragma once

// The files of a snapshot, from `restic ls`.

#include "snapshots/restic/restore_job.h"
#include "snapshots/restore_paths.h"

namespace kith {

struct ListedFile {
  size_t part = 0;
  std::string location;
  std::string type;  ///< `file`, `dir`, `symlink`, `fifo`, `dev`, `chardev`
  int64_t bytes = 0;
  std::string modified;  ///< RFC 3339
  std::string mode;      ///< `-rw-r--r--`
};

/// Lists the locations of each part that has some, and all in them. `shallow`: only the names
/// directly in them. `each` must not destroy the run.
[[nodiscard]] ResticRun list_files(const OpenSnapshot& snapshot,
                                   const std::map<size_t, std::vector<std::string>>& locations,
                                   bool shallow, std::function<void(const ListedFile&)> each,
                                   std::function<void(const Status&)> done);

/// Writes a line of JSON for each of the user's files in `path`, or in the project if that is
/// empty. The last line has `end`, and `error` unless all were listed.
class FileLines {
 public:
  /// False: hold back until `resume`. It may destroy this after the last line.
  using Sink = std::function<bool(const std::string& line, bool last)>;

  FileLines(OpenSnapshot snapshot, const std::string& path, Sink sink);
  void resume() { run_.resume(); }

 private:
  OpenSnapshot snapshot_;
  Sink sink_;
  ResticRun run_;
};

/// Answers with the `path` of its record and the `bytes` and `files` in it. kNotFound names the
/// near ones.
class PathSearch : public RestoreWork {
 public:
  explicit PathSearch(OpenSnapshot snapshot);

 private:
  void suggest();

  int64_t bytes_ = 0;
  int64_t files_ = 0;
  std::string journal_;  ///< of an SQLite database at the path
  std::optional<NearPaths> near_;
};

}  // namespace kith
