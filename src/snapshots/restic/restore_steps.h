#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "io/loop.h"
#include "snapshots/restore_record.h"

namespace kith {

/// This host's part in restores: src/snapshots/README.md. Each step may be repeated.
class RestoreSteps {
 public:
  /// kUnavailable: repeat the step. So does an answer with `running`, whose `wait` is the progress.
  using Reply = std::function<void(const Result<Json>&)>;

  RestoreSteps(Loop& loop, Cluster& cluster);
  ~RestoreSteps();

  /// `name`: that of its route. `folder`: where the step `export` writes.
  void take(const std::string& name, const RestoreRecord& record, const std::string& folder,
            const Reply& reply);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kith
