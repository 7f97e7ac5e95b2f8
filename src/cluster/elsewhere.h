#pragma once

// What other hosts have of this one's standby copies and images, and so whether those can go.

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "report/entries.h"
#include "state/copies.h"

namespace kith {

/// The answer of GET /kith/v1/storage/elsewhere. It has only what hosts have confirmed just now.
struct Elsewhere {
  /// The primary copy from which this host's standby copy was last updated.
  struct Source {
    StorageItem item;
    std::string host = {};  ///< its name
    uint64_t seed = 0;
    uint64_t generation = 0;
    bool has_data = false;
    int64_t bytes = -1;  ///< -1: it was not measured in full
    WallTime modified = {};
  };
  std::vector<Source> sources = {};
  /// The IDs of images that another host has under a name that kith never removes.
  std::set<std::string> images = {};

  void add_copies(const NodeId& self,
                  const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records,
                  const StorageSurvey& answers);
  /// `list`: another host's answer to GET /images/json.
  void add_images(const std::string& list);

  /// Why this host's standby copy may be the only or the newest one. Empty if it is neither.
  /// `bytes` and `written`: of its files.
  [[nodiscard]] std::string why_needed(const StorageItem& item, const Copy& own, int64_t bytes,
                                       WallTime written) const;
};

[[nodiscard]] std::string to_json(const Elsewhere& found);
[[nodiscard]] Result<Elsewhere> elsewhere_from_json(std::string_view json);

}  // namespace kith
