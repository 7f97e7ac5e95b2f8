#pragma once

#include <set>
#include <string>

#include "copier/tree/ops.h"
#include "copier/tree/root.h"

namespace kith::copier {

/// Keeps the TreeSize of a checkpoint while ops change a few of its names, which spares a walk.
/// TreeSize::written is not kept.
class CheckpointTally {
 public:
  /// `size`: of `tree`, which must outlive this.
  CheckpointTally(const Root& tree, const TreeSize& size) : tree_(tree), size_(size) {}

  /// Before the op is applied.
  void note(const Op& op);
  /// The tree changes in some other way.
  void lose_track() { exact_ = false; }
  /// Once all ops are applied.
  [[nodiscard]] Result<TreeSize> finish() const;

 private:
  const Root& tree_;
  TreeSize size_;
  TreeSize before_;  ///< of `paths_`
  std::set<std::string> paths_;
  bool exact_ = true;
};

}  // namespace kith::copier
