#pragma once

#include <map>
#include <string>

#include "state/lineage.h"

namespace kith::volumes {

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
  bool operator==(const Swap&) const = default;

  [[nodiscard]] std::string tree() const { return stage + "/tree"; }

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

}  // namespace kith::volumes
