#pragma once

#include <map>
#include <string>

#include "state/file_bundle.h"
#include "state/lineage.h"
#include "state/selection.h"

namespace kith::copier {

/// The renames that put one staged tree in its item's place. Each step is durable when it returns,
/// and each undoing can be repeated, however far its step got.
struct Swap {
  StorageItem item;
  std::string place = {};  ///< where containers find the item
  std::string stage = {};  ///< a private folder that holds `tree()`
  std::string aside = {};  ///< where the old content goes; empty: there is none
  bool file = false;
  bool inside = false;  ///< `place` cannot be renamed, so the names in it are
  bool has_files = false;
  std::map<std::string, std::string> labels = {};
  std::string below = {};  ///< as in DataTree
  /// What is renamed in the item: `below`, or the outermost missing folder above it. An undo takes
  /// such a folder away again only if it holds nothing else. Empty: all.
  std::string at = {};
  std::string stored = {};  ///< as in DataTree
  /// The item's files are compared with the snapshot from this ctime on. 0: they are not.
  int64_t compared_ns = 0;
  std::string kept = {};     ///< the id of the KeptCopy at `aside`, if that is one
  bool undoes = false;       ///< `tree()` is made of `returns` and `download()`
  std::string returns = {};  ///< the kept copy of the swap that it undoes; empty: there was nothing
  std::vector<std::string> excluded = {};  ///< as in DataTree: these paths stay as they are
  Selection pieces = {};  ///< as in DataTree: what stays is never renamed, nor is a folder above it
  ParentFolders parents = {};  ///< as in DataTree, if this host's are more open
  bool operator==(const Swap&) const = default;

  [[nodiscard]] Selection selection() const { return selection_of(item.name, below, pieces); }
  /// By `pieces`. `path`: relative.
  [[nodiscard]] bool spares(const std::string& path) const {
    return !pieces.empty() && !disturbs(pieces, item.name + "/" + path, true);
  }
  [[nodiscard]] std::string tree() const { return stage + "/tree"; }
  /// The folder that restic fills.
  [[nodiscard]] std::string download() const { return undoes ? stage + "/snapshot" : tree(); }
  [[nodiscard]] bool removes() const { return undoes && returns.empty() && (file || !at.empty()); }
  /// The value for `at`. Fails if a link or a file is in the place of a folder above `below`.
  [[nodiscard]] Result<std::string> find_at() const;
  /// Whether `clear` would have nothing to do.
  [[nodiscard]] bool vacant() const;

  /// Before `clear`. It leaves the item alone.
  [[nodiscard]] Status prepare() const;
  [[nodiscard]] Status clear() const;
  [[nodiscard]] Status fill() const;
  [[nodiscard]] Status undo_fill() const;
  [[nodiscard]] Status undo_clear() const;
  [[nodiscard]] Status remove_stage() const;
};

/// It follows no link at the end.
[[nodiscard]] bool name_exists(const std::string& path);
/// Removes a stage or a kept copy, and the folder of kith's that held nothing else.
[[nodiscard]] Status remove_set_aside(const std::string& path);

}  // namespace kith::copier
