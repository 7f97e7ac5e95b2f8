#pragma once

#include <sys/stat.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "volumes/tree/files.h"
#include "volumes/tree/manifest.h"

namespace kith::volumes {

/// How the copier left each name of one standby copy. It reveals changes by other programs without
/// reading any file. A difference is only a suspicion: the copy's digest decides. Safe for any
/// thread.
class Inventory {
 public:
  /// Of a tree that `scan` has just added to the manifest.
  Inventory(Manifest& scanned, uint8_t item);

  /// False for good once a check has failed.
  [[nodiscard]] bool trusted() const { return trusted_; }
  /// Checks the file that the op would patch or link to, if any. Returns `trusted()`.
  bool check_base(int root, const Op& op);
  /// Checks every name. Returns `trusted()`.
  bool check_all(int root);

  /// The copier has written the name, and `info` is what it left.
  void note(const std::string& path, const Entry& written, const struct stat& info);
  /// With all below it.
  void note_removal(const std::string& path);

 private:
  void put(const std::string& path, const Manifest::Known& known);
  [[nodiscard]] bool unchanged(int parent, const std::string& path);

  std::mutex mutex_;
  /// Links move a file's ctime, so a file that has had several names has no stamp here.
  Manifest names_{{0}};
  std::atomic<bool> trusted_ = true;
};

/// By item. Null: nothing is known of that tree.
using Inventories = std::vector<std::shared_ptr<Inventory>>;

}  // namespace kith::volumes
