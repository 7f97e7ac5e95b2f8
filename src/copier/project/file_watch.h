#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "base/instant.h"
#include "state/file_bundle.h"

namespace kith::copier {

/// The copier's thread for project files. It syncs a project when its order changes, and when its
/// files have changed and are at rest again. It lives as long as the process.
class FileWatch {
 public:
  using Reports = std::map<std::string, FileReport>;

  /// `changed` is called from that thread.
  FileWatch(std::string folder, const NodeId& self, std::function<void(Reports)> changed);

  /// Replaces the orders before.
  void follow(std::vector<FileOrder> orders);
  /// Blocks; from any thread.
  [[nodiscard]] FileCheck check(const FileBundle& bundle) const;

 private:
  struct Watched {
    FileOrder order;
    uint64_t stamps = 0;  ///< of its files at the last poll
    int restless = 0;     ///< polls since they began to change
    Instant due = Instant::min();
  };

  [[noreturn]] void run();
  void await_orders();
  /// Whether to sync it now.
  [[nodiscard]] static bool poll(Watched& project);

  const std::string folder_;
  const NodeId self_;
  const std::function<void(Reports)> changed_;
  std::mutex mutex_;  ///< of `orders_`
  std::condition_variable ordered_;
  std::optional<std::vector<FileOrder>> orders_;
  std::map<std::string, Watched> projects_;
};

}  // namespace kith::copier
