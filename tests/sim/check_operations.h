#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "fake_calls.h"
#include "projects/operations/plans.h"

namespace kith::sim {

/// What holds at every moment of an operation:
/// - No action is taken whose step is not on the owner's disk.
/// - No task runs on replaced data with the definitions from before, or the other way round.
/// - Compose's containers do not run beside the project's tasks.
/// - The restores of a batch take each stage together.
class OperationChecker final : public Checker {
 public:
  /// A moment at which to crash an operation's owner.
  struct Moment {
    size_t host = 0;
    Operation record;
    std::string action;    ///< that it has just taken; empty: `record` is on its way to the disk
    bool on_disk = false;  ///< the action is an edit, and is on its way to the disk too
  };

  OperationChecker(World& world, FakeCopiers& copiers, FakeCalls& calls);

  void stepped(World& world, size_t host) override;
  void now_and_then(World& world) override;
  void persisted(World& world, size_t host, const StoreBatch& batch) override;

  /// Once for each step, and for each kind of action in it.
  std::function<void(const Moment&)> reached;
  /// Its owner has found it at a new step, or at its end.
  std::function<void(const Operation&)> storing;

 private:
  void writing(size_t host, const StoreBatch& batch);
  void called(size_t host, const op::Action& action);
  /// Its own active operations, as they are on its disk.
  [[nodiscard]] std::vector<const Operation*> stored_on(size_t host) const;
  void check_stored(size_t host, const std::string& action, const RestoreRecord* record);
  void acted(size_t host, const std::string& action, bool on_disk);
  void check_batch(size_t host, const Operation& one, const std::string& action);

  World& world_;
  FakeCopiers& copiers_;
  FakeCalls& calls_;
  std::vector<std::map<std::string, Operation>> disks_;  ///< by host and key
  ByHost<uint64_t> engine_changes_;
  std::set<std::string> seen_;  ///< moments
};

/// `restore stop`, `undoing restore start`, `finished restore`
[[nodiscard]] std::string position_of(const Operation& operation);

}  // namespace kith::sim
