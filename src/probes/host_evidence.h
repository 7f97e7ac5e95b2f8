#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "probes/survey.h"
#include "projects/project.h"

namespace kith {

/// The last answers of hosts about their containers, networks and kernels. A host is asked only
/// when somebody wants a verdict, and nothing is stored, so a dead disk cannot hold back bad news.
class HostEvidence {
 public:
  HostEvidence(Loop& loop, Cluster& cluster);

  /// An agent that has just started takes all other hosts for down. `then` is called once it knows
  /// better or has waited for that, possibly from within this call.
  void after_start(std::function<void()> then);
  void end_start();

  /// Asks those of `hosts` that were last asked `age` ago, and forgets all other hosts. `done` is
  /// called when they have answered or are late, possibly from within this call. An `age` of zero
  /// voids the earlier answers.
  void refresh(const std::set<NodeId>& hosts, Duration age, std::function<void()> done);
  /// Forgets all answers if these differ from the last call's. A host that has just become a
  /// standby gave its answer while it still ran the containers.
  void set_primaries(std::vector<NodeId> primaries);
  /// Null if it was never asked.
  [[nodiscard]] const HostAnswer* find(const NodeId& host) const;

 private:
  struct Entry : HostAnswer {
    Instant asked = Instant::min();
    std::unique_ptr<Survey> survey = {};
  };

  static constexpr Duration kPatience = std::chrono::seconds(15);
  /// A host is late after this, or after kShortWait if it has answered within kPatience before.
  static constexpr Duration kWait = std::chrono::seconds(4);
  static constexpr Duration kShortWait = std::chrono::milliseconds(500);
  static constexpr size_t kMaxWaiting = 256;

  void release();

  Loop& loop_;
  Cluster& cluster_;
  Timer timer_;
  Timer start_timer_;
  std::optional<std::vector<std::function<void()>>> after_start_{std::in_place};
  std::vector<NodeId> primaries_;
  std::map<NodeId, Entry> hosts_;
  std::vector<std::function<void()>> waiting_;
};

}  // namespace kith
