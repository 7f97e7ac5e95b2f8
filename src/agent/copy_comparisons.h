#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "failover/kept_data.h"
#include "io/loop.h"

namespace kith {

/// Finds out, file by file, whether a primary has all that a former standby or a closed copy
/// holds. The copy's host lists its files in pieces, and the primary's host looks each piece up.
/// Disks are read on threads that may hang. No callback comes from within a call.
class CopyComparisons {
 public:
  static constexpr size_t kMaxThreads = 32;

  CopyComparisons(Loop& loop, Cluster& cluster);
  ~CopyComparisons();

  /// As ClusterStorage::compare_copies. `own`: this host's ledger.
  void compare(std::vector<CopyComparison> wanted, Copies own, const std::string& docker_root,
               std::function<void(Differences)> done);
  /// As ClusterStorage::match_files.
  void match(const StorageItem& item, Bytes piece, const std::string& docker_root,
             std::function<void(Result<std::string>)> done);

 private:
  struct Shared;
  struct Run;
  using RunAt = std::list<Run>::iterator;

  template <class T>
  void on_thread(std::function<Result<T>()> work, std::function<void(Result<T>)> done);
  void next_copy(RunAt run);
  void next_piece(RunAt run);
  void send_piece(RunAt run, const Bytes& piece);
  void end_copy(RunAt run, std::string difference);

  Loop& loop_;
  Cluster& cluster_;
  std::shared_ptr<Shared> shared_;
  size_t threads_ = 0;
  std::list<Run> runs_;
};

}  // namespace kith
