#pragma once

#include <array>
#include <vector>

#include "cluster/cluster.h"
#include "history/recorder.h"
#include "io/loop.h"
#include "io/timer.h"
#include "node/history_sight.h"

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

 private:
  void look();
  void store(int64_t now);

  Cluster& cluster_;
  const Node& node_;
  HistorySight sight_;
  history::Recorder recorder_;
  std::array<uint64_t, 4> changes_{};  ///< of the node, at the last `refresh`
  std::vector<uint64_t> pages_;        ///< the versions that the recorder has read
  bool look_due_ = false;
  Instant store_at_ = Instant::min();
  Timer timer_;
};

}  // namespace kith
