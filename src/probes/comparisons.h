#pragma once

#include <functional>
#include <list>
#include <map>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "failover/kept_data.h"

namespace kith {

// POST /kith/v1/storage/compare, and its answer.
[[nodiscard]] Result<std::vector<CopyComparison>> comparisons_from_json(std::string_view json);
[[nodiscard]] std::string differences_json(const Differences& found);

/// Has each host compare some of its copies with their primaries. Destroying it cancels it.
class Comparisons {
 public:
  static constexpr Duration kPatience = std::chrono::hours(6);

  using Wanted = std::map<NodeId, std::vector<CopyComparison>>;
  using Found = std::map<NodeId, Differences>;  ///< has every copy that was wanted
  /// `wanted` is not empty. `done` is never called from inside this, and may destroy it.
  Comparisons(Loop& loop, Cluster& cluster, const Wanted& wanted, std::function<void(Found)> done);

 private:
  void answered(const NodeId& holder, Differences found);

  size_t hosts_;
  std::function<void(Found)> done_;
  Found found_;
  std::list<HttpCall> calls_;
  CallbackGuard guard_;
};

}  // namespace kith
