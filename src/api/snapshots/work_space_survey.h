#pragma once

#include <list>

#include "base/json.h"
#include "cluster/host_calls.h"

namespace kith {

/// Asks hosts how much disk their copiers use for checkpoints, restores and rounds.
class WorkSpaceSurvey {
 public:
  /// With the answer of `GET /kith/v1/snapshots/work-space`. It may destroy the survey.
  using Done = std::function<void(const std::string& json)>;

  /// `here`: this host may have some, although its copier does not run. `others`: ask them too.
  WorkSpaceSurvey(Loop& loop, Cluster& cluster, bool here, bool others, Done done);

 private:
  void add(const std::string& node, const Result<Json>& uses);

  Json uses_ = Json::array();
  Json unchecked_ = Json::array();
  size_t awaited_ = 1;
  Done done_;
  std::list<HttpCall> calls_;
  CallbackGuard guard_;
};

}  // namespace kith
