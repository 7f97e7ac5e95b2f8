#pragma once

#include <array>
#include <map>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "history/recorder.h"
#include "io/loop.h"
#include "io/timer.h"

namespace kith {

class AgentInPlace;
class Node;

/// Shows the recorder of the history what this host sees, and stores its pages.
class AgentHistory {
 public:
  /// `in_place`: null on a witness.
  AgentHistory(Loop& loop, Cluster& cluster, const Node& node, const AgentInPlace* in_place,
               history::Start start);

  /// After each turn of the node.
  void refresh();
  void notice(const ClusterEvent& event);

 private:
  [[nodiscard]] int64_t cluster_time(WallTime own) const;
  void look();
  void store(Now now);
  void see_hosts(history::Sight& sight, Now now) const;
  void see_failures(const history::Sight& sight);
  void see_service(history::Sight& sight, const ServiceDoc& service);

  Cluster& cluster_;
  const Node& node_;
  const AgentInPlace* in_place_;
  history::Recorder recorder_;
  Instant started_ = read_now().mono;
  std::array<uint64_t, 4> changes_{};    ///< of the node, at the last `refresh`
  std::vector<uint64_t> pages_;          ///< the versions that the recorder has read
  std::map<std::string, int64_t> lost_;  ///< milliseconds of writes, by workload
  /// By host and workload: since when its data has failed. Without a workload: its Docker.
  std::map<std::pair<NodeId, std::string>, int64_t> failed_;
  bool look_due_ = false;
  Instant store_at_ = Instant::min();
  Timer timer_;
};

}  // namespace kith
