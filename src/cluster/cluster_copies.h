#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "failover/storage.h"
#include "state/copier_io.h"
#include "state/data_jobs.h"
#include "state/points.h"

namespace kith {

/// Standby copies and moves with data, as the API sees them; the agent implements it. Callbacks
/// never come from within the call.
class ClusterCopies {
 public:
  virtual ~ClusterCopies() = default;

  [[nodiscard]] virtual const StoragePlan& plan() const = 0;
  /// Also of nodes that were removed.
  [[nodiscard]] virtual const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records()
      const = 0;
  /// Null: the slot was never moved with its data.
  [[nodiscard]] virtual const TransferDoc* last_move(const SlotKey& slot) const = 0;
  /// What this host's copier has said last.
  [[nodiscard]] virtual const CopierFacts& copier() const = 0;

  /// See MoveSlot. Gives nothing if the slot has got its new home at once.
  virtual void move(const SlotKey& slot, const NodeId& to, bool no_copy,
                    std::vector<std::string> binds, std::set<std::string> leaves,
                    std::function<void(Result<std::optional<TransferDoc>>)> done) = 0;
  /// See StartAlone.
  virtual void start_alone(const SlotKey& slot, std::function<void(Status)> done) = 0;
  /// Deletes this host's standby copies of the items, or else its kept copy with that id.
  virtual void discard(std::vector<StorageItem> items, const std::string& kept,
                       std::function<void(Status)> done) = 0;
  /// Turns the IgnoredData of the item on this host into kept data.
  virtual void vacate(const StorageItem& item, std::function<void(Status)> done) = 0;
  /// See CopierLink::verify.
  [[nodiscard]] virtual uint64_t verify(const StorageItem& item) = 0;
  /// Whether the copier has been asked for that verification since it started.
  [[nodiscard]] virtual bool verifies(const StorageItem& item, uint64_t number) const = 0;

  /// Of version 0 if the cluster has none.
  [[nodiscard]] virtual Result<FileBundle> project_files(const std::string& project) const = 0;
  /// See PublishFiles.
  virtual void publish_files(FileBundle bundle, bool force, std::function<void(Status)> done) = 0;
  /// Compares them with this host's.
  virtual void check_files(FileBundle bundle, std::function<void(Result<FileCheck>)> done) = 0;

  // Snapshots and restores. kUnavailable: try again, as after a restart of the copier.

  /// Brings this host's checkpoint of that name to one instant. Its trees can be read until its
  /// release, or the next call with that name, which also cancels this one. kTooLarge: there is no
  /// room. kConflict: it needs Copying::kAll.
  virtual void checkpoint(CheckpointOrder order, std::function<void(Result<Checkpoint>)> done) = 0;
  /// Succeeds only if all that was read from `trees` so far is of the checkpoint's instant.
  /// kConflict: a file that was not copied has changed.
  virtual void release_checkpoint(const CheckpointOrder& order, std::vector<DataTree> trees,
                                  std::function<void(Status)> done) = 0;
  virtual void measure_work_space(std::function<void(Result<std::vector<WorkSpace>>)> done) = 0;
  /// Cancels and deletes all of this host's checkpoints but those named.
  virtual void drop_checkpoints(std::vector<std::string> except,
                                std::function<void(Status)> done) = 0;
  /// Prepares a replacement of `trees`, on each item's file system. kTooLarge: there is no room.
  virtual void stage(const std::string& id, std::vector<DataTree> trees, StageOrder order,
                     std::function<void(Result<Staging>)> done) = 0;
  /// Puts all staged trees in their items' places, or none, and gives what was there. Another call
  /// with that ID gives the same answer. After any error but kUnavailable, nothing has changed.
  /// `items`: those that were staged.
  virtual void replace(const std::string& id, std::vector<StorageItem> items,
                       std::function<void(Result<std::vector<KeptCopy>>)> done) = 0;
  /// Deletes what is staged under that ID, if anything. kConflict: it is in place already.
  virtual void unstage(const std::string& id, std::function<void(Status)> done) = 0;
  /// `name`: the ID of the replacement, or of other work that a later order with it is to stop.
  virtual void points(const std::string& name, PointOrder order,
                      std::function<void(Result<PointAnswer>)> done) = 0;
};

}  // namespace kith
