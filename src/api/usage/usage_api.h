#pragma once

#include <functional>
#include <list>
#include <string>
#include <vector>

#include "api/exchange.h"
#include "api/usage/usage_meter.h"

namespace kith {

/// A host with its usage, or with the reason why that is unknown.
struct HostStats {
  NodeId id;
  std::string name;
  int64_t nano_cpus = 0;
  int64_t memory_bytes = 0;
  int64_t reserved_nano_cpus = 0;
  int64_t reserved_memory_bytes = 0;
  HostUsage usage = {};
};
using ClusterStats = std::vector<HostStats>;  ///< by name, without witnesses

/// GET /kith/v1/usage for this host, and GET /kith/v1/stats for all. Both take `span`, the longest
/// time in seconds over which processor use may be averaged.
class UsageApi {
 public:
  /// For all hosts together: a measurement, and less than a second more.
  static constexpr Duration kPatience = std::chrono::milliseconds(1150);
  /// Each question begins with a handshake, and a burst of those would delay the agent's probes.
  static constexpr size_t kHostsAtOnce = 64;
  static constexpr Duration kLongestSpan = std::chrono::minutes(5);

  using Done = std::function<void(const ClusterStats&)>;

  UsageApi(Loop& loop, Cluster& cluster)
      : loop_(loop), cluster_(cluster), meter_(loop, cluster), deadline_(loop, [this] { end(); }) {}

  void usage(const ExchangePtr& exchange);
  void stats(const ExchangePtr& exchange);
  /// A call during a survey shares it. `done` is never called from within this call.
  void survey(Duration span, Done done);

 private:
  void ask_next(Duration span);
  void end();

  Loop& loop_;
  Cluster& cluster_;
  UsageMeter meter_;
  std::vector<Done> waiting_;
  ClusterStats found_;
  std::vector<size_t> unasked_;  ///< in `found_`
  size_t unanswered_ = 0;
  uint64_t round_ = 0;
  std::list<HttpCall> calls_;
  Timer deadline_;
};

}  // namespace kith
