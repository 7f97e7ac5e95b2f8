#pragma once

// An SQLite database that a container mounts as a single file has its rollback journal in that
// container, where no capture finds it: src/copier/tree/README.md.

#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "copier/mounts.h"
#include "copier/tree/instant_capture.h"

namespace kith::copier {

/// Remembers the files that containers have mounted alone for writing, also after those have
/// stopped. Safe for any thread.
class FileMounts {
 public:
  /// Of running containers.
  void note(const std::vector<std::string>& freezers);
  /// As InstantCapturer::Owner::torn. `stopped`: kith has stopped the containers, and rolls back a
  /// transaction that this has cut short. The next look finds that change.
  [[nodiscard]] std::string torn(const Source& source, bool stopped = false);
  /// The path of a database in that folder whose latest commits are in a container, if any.
  [[nodiscard]] std::string without_log(const Source& source);

 private:
  /// Those that have stopped are forgotten beyond this.
  static constexpr size_t kMaxContainers = 1000;

  /// A journal that has outlived its transaction's lock.
  struct Orphan {
    FileStamp database;
    FileStamp journal;
    bool witnessed = false;  ///< it was seen so soon that nothing else has written to the database
  };
  struct File {
    MountedFile mount;
    Instant locked_at = Instant::min();
    std::optional<Orphan> orphan = {};
  };
  struct Container {
    int pid = 0;
    std::string layer = {};
    std::vector<File> files = {};
  };
  /// A File of that tree.
  struct Found {
    std::string freezer;
    std::string layer;
    File file;
    std::string path;  ///< in the tree
    Fd fd;
    bool runs = false;
  };

  [[nodiscard]] std::vector<Found> find(const Source& source);
  /// `in_use`: a running container has that file.
  [[nodiscard]] static std::string examine(Found& found, bool stopped, bool in_use);

  std::mutex mutex_;                             ///< never held while a tree is read
  std::map<std::string, Container> containers_;  ///< by freezer
};

}  // namespace kith::copier
