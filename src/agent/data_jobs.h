#pragma once

#include <functional>
#include <list>
#include <string>
#include <vector>

#include "agent/copier_link.h"

namespace kith {

class Node;
struct CopySet;

/// Gives the copier's checkpoints and replacements what only the cluster knows: whose data is the
/// latest, and which rank wins. ClusterCopies describes the calls.
class DataJobs {
 public:
  using Items = std::vector<StorageItem>;
  struct Replacing {
    std::string id;
    Items items;
    std::function<void(Result<std::vector<KeptCopy>>)> done;
    Instant in_place = kNever;
    Instant published = kNever;
  };

  DataJobs(Loop& loop, const Node& node, CopierLink& link)
      : node_(node), link_(link), poll_(loop, [this] { poll(); }) {}

  void checkpoint(const CheckpointOrder& order, std::function<void(Result<Checkpoint>)> done);
  void stage(const std::string& id, std::vector<DataTree> trees, StageOrder order,
             std::function<void(Result<Staging>)> done);
  void replace(Replacing one);
  void run(copier::DataJob job, std::function<void(Status)> done);

 private:
  [[nodiscard]] std::vector<const CopySet*> sets_of(const Items& items) const;
  /// Fails unless this host is the primary of those with standbys, and stays it.
  [[nodiscard]] Status check_primary(const Items& items) const;
  [[nodiscard]] copier::Expectation expectation(const StorageItem& item) const;
  /// This host's documents show the restore.
  [[nodiscard]] bool published(const Items& items) const;
  [[nodiscard]] bool awaits_standby(const Items& items) const;
  void at_next_poll(std::function<void()> action);
  void poll();

  const Node& node_;
  CopierLink& link_;
  std::list<CheckpointOrder> checkpoints_;  ///< under way
  std::vector<std::function<void()>> due_;
  Timer poll_;  ///< runs only for those two
};

}  // namespace kith
