#pragma once

#include <memory>
#include <vector>

#include "cluster/cluster.h"

namespace kith {

/// Finds second instances of services among this host's containers, for which it has to ask Docker.
class WriterWatch {
 public:
  static constexpr Duration kInterval = std::chrono::minutes(1);

  /// What it found last. It asks again if it last did kInterval ago.
  [[nodiscard]] const std::vector<Symptom>& symptoms(Cluster& cluster, Instant now);

 private:
  std::shared_ptr<std::vector<Symptom>> found_ = std::make_shared<std::vector<Symptom>>();
  Instant next_ = Instant::min();
};

}  // namespace kith
