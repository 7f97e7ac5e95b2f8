#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "io/http_client.h"
#include "io/timer.h"
#include "projects/project.h"

namespace kith {

/// A volume's name, or a folder's absolute path.
[[nodiscard]] StorageItem item_named(const std::string& name);

// POST /kith/v1/storage/probe, and its answer.
[[nodiscard]] Json to_json(const StorageItem& item);
[[nodiscard]] std::string question_json(const StorageQuestion& question);
[[nodiscard]] Result<StorageQuestion> question_from(const std::string& body);
[[nodiscard]] std::string answer_json(const StorageAnswer& answer);
[[nodiscard]] Result<StorageAnswer> answer_from(const std::string& body);

/// Puts one question to every host that has an engine. Destroying it cancels it.
class Survey {
 public:
  static constexpr Duration kPatience = std::chrono::seconds(30);

  using Outcome = SurveyOutcome;
  /// `done` is never called from inside the constructor, and may destroy this. With `only`, no
  /// other host is asked.
  Survey(Loop& loop, Cluster& cluster, const StorageQuestion& question,
         std::function<void(Outcome)> done, Duration patience = kPatience, const NodeId& only = {});

 private:
  void answered(const NodeId& node, Result<StorageAnswer> answer);
  void finish_if_done();

  std::function<void(Outcome)> done_;
  Timer own_deadline_;  ///< only for less than kPatience: the probe has limits of its own
  Outcome outcome_;
  size_t open_ = 1;
  std::vector<HttpCall> calls_;
  std::shared_ptr<bool> here_ = std::make_shared<bool>(true);
};

}  // namespace kith
