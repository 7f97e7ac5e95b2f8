#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "node/node_io.h"
#include "node/store/keys.h"

namespace kith {

/// Everything that a node writes to its disk. Staged rows are written in the background, and again
/// after a failure. A commit is one transaction whose caller waits for the outcome.
class DiskQueue {
 public:
  using Done = std::function<void(uint64_t persist, const Status& status, Now now)>;

  DiskQueue(Keys& keys, NodeEffects& out) : keys_(keys), out_(out) {}

  void stage(StoreBatch batch) { unsaved_.append(std::move(batch)); }
  /// An empty value deletes the row.
  void stage_meta(const std::string& key, Bytes value) { unsaved_.meta[key] = std::move(value); }
  /// Drops staged versions of these documents, since newer ones are on disk.
  void unstage(const std::set<std::string>& keys);
  /// Returns the transaction's number. It is not retried. An empty one only probes the disk.
  uint64_t commit(StoreBatch batch, Done done);

  /// Staged rows wait while an edit is under way: what was merged meanwhile may be older than it,
  /// and would take its place on disk after it was acknowledged. Nor may an edit's ring be written
  /// over.
  void hold(bool held) { held_ = held; }
  void flush(Now now);
  /// True if the keyring on disk has changed.
  bool written(uint64_t persist, const Status& status, Now now);
  [[nodiscard]] Instant next_deadline() const;

  /// Every staged row is on disk.
  [[nodiscard]] bool flushed() const { return saving_ == 0 && unsaved_.empty(); }
  /// Why the last write failed; empty if it did not.
  [[nodiscard]] const std::string& fault() const { return disk_fault_; }
  void set_fault(std::string why) { disk_fault_ = std::move(why); }

 private:
  [[nodiscard]] bool anything_to_save() const {
    return !held_ && (!unsaved_.empty() || keys_.unsaved);
  }

  Keys& keys_;
  NodeEffects& out_;
  StoreBatch unsaved_;
  uint64_t next_persist_ = 1;
  std::map<uint64_t, Done> commits_;
  bool held_ = false;
  uint64_t saving_ = 0;
  StoreBatch being_saved_;
  std::optional<SharedRing> ring_being_saved_;
  Instant save_not_before_ = Instant::min();
  std::string disk_fault_;
};

}  // namespace kith
