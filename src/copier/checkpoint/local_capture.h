#pragma once

// Copies of one instant on the same host, for checkpoints and `kith volume export`.

#include <functional>
#include <string>
#include <vector>

#include "copier/engine.h"
#include "copier/file_mounts.h"
#include "copier/session.h"
#include "copier/tree/capturer.h"
#include "copier/tree/freezer.h"

namespace kith::copier {

struct LocalTree {
  StorageItem item;
  std::string path;  ///< of `from`
  Root from;
  int into;
  Manifest& manifest;  ///< of what `into` has
  /// With it, `into` is made for a view: checkpoint_view.h.
  Pass::Leaves leaves = {};
  std::function<void(const Op&)> before_op = {};
};

struct LocalCapture {
  WallTime taken = {};
  Duration pause{};  ///< the longest
};

struct LocalCaptureSetup {
  const Engine& engine;
  const Freezer& freezer;
  std::string spill_folder;
  Session& session;
  std::function<Status()> at_instant = {};  ///< may refuse the capture
  /// The instant is one at which the definitions among these describe Docker's containers.
  std::vector<StorageItem> cleared = {};
  /// With it, a pause reads only the changed ranges of large files.
  RangeSupport* ranges = nullptr;
  /// With it, the capture also waits for a transaction of a container that has stopped.
  FileMounts* file_mounts = nullptr;
  /// Gets the item that is the cause of a failure, if one is.
  std::optional<StorageItem>* blamed = nullptr;
};

/// Of the containers that write to the item. `path`: where it really is.
[[nodiscard]] Result<OpenFiles> open_files_in(const Engine& engine, const StorageItem& item,
                                              const std::string& path);

/// Makes each `into` what its tree was at one instant, durably. It may freeze every container that
/// writes to one. kTooLarge: it has stopped short of filling a disk. After a failure, the manifests
/// no longer describe the copies.
[[nodiscard]] Result<LocalCapture> take_local_capture(const LocalCaptureSetup& setup,
                                                      std::vector<LocalTree> trees);

}  // namespace kith::copier
