#pragma once

// What other hosts have of this one's standby copies and images, and so whether those can go.

#include <set>
#include <string>
#include <vector>

#include "failover/kept_data.h"

namespace kith {

/// The answer of GET /kith/v1/storage/elsewhere. It has only what hosts have confirmed just now.
struct Elsewhere {
  /// The primary copies from which this host's standby copies were last updated.
  std::vector<CopySource> sources = {};
  Differences differences = {};  ///< of those standby copies
  /// The IDs of images that another host has under a name that kith never removes.
  std::set<std::string> images = {};

  /// `list`: another host's answer to GET /images/json.
  void add_images(const std::string& list);

  /// See `why_copy_is_needed`.
  [[nodiscard]] std::string why_needed(const StorageItem& item, const Copy& own) const;
};

[[nodiscard]] std::string to_json(const Elsewhere& found);
[[nodiscard]] Result<Elsewhere> elsewhere_from_json(std::string_view json);

}  // namespace kith
