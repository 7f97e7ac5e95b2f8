#pragma once

// How a copier's links are doing. The copier and the simulator keep them with this code.

#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "state/copier_io.h"

namespace kith {

struct LinkProgress {
  struct Part {
    CopyLink link;
    bool joining = false;
  };
  CopyLink whole;
  std::vector<Part> parts = {};

  /// Makes `whole` the sum of the parts.
  void add_up();
  /// Changes what the connection with these items reports to. `has_all`: it carries the whole set.
  void update(const std::vector<StorageItem>& connection, bool has_all,
              const std::function<void(CopyLink&)>& change);
};

/// By the items and the peer of each order.
using LinkTable = std::map<std::pair<std::vector<StorageItem>, NodeId>, LinkProgress>;

/// A link for each order, with the progress that it had before.
[[nodiscard]] LinkTable links_of(const CopyOrders& orders, const LinkTable& before);

}  // namespace kith
