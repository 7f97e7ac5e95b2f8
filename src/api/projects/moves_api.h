#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"
#include "io/timer.h"

namespace kith {

class DrillDriver;

/// The routes of `kith drill`, `kith move --stack` and `kith eject`. It owns this host's drills.
class MovesApi {
 public:
  using Forward = std::function<void(const ExchangePtr&, const NodeId&)>;

  MovesApi(Loop& loop, Cluster& cluster, Forward forward);

  /// POST projects/drill?name=: begins a drill on the project's primary, unless one runs.
  void drill(const ExchangePtr& exchange);
  /// GET projects/drill?name=: the last one, or null.
  void last_drill(const ExchangePtr& exchange) const;
  /// GET projects/places?name=[&to=NODE]: project_places.h.
  void places(const ExchangePtr& exchange) const;

 private:
  static constexpr size_t kMaxDrills = 16;  ///< at one time
  /// An agent that has just started hears from the others within this.
  static constexpr Duration kToResume = std::chrono::seconds(5);

  void resume_drills();
  void begin_drill(const ExchangePtr& exchange);

  Loop& loop_;
  Cluster& cluster_;
  Forward forward_;
  Timer resume_;
  std::map<std::string, std::shared_ptr<DrillDriver>> drills_;  ///< by project
};

}  // namespace kith
