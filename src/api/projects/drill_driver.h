#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "api/error.h"
#include "api/projects/port_probe.h"
#include "cluster/cluster.h"

namespace kith {

/// A drill of a project whose primary is this host, or why there can be none now. Its ports are
/// still to be tried.
[[nodiscard]] Answer<Drill> plan_drill(Cluster& cluster, const std::string& project);
/// The set that holds a protected project's data; null if there is none.
[[nodiscard]] const CopySet* drilled_set(Cluster& cluster, const std::string& project);
void store_drill(Cluster& cluster, const std::string& project, const Drill& drill,
                 Cluster::Done done);

/// Gathers the facts for one DrillRun, performs its actions and stores its record.
class DrillDriver : public std::enable_shared_from_this<DrillDriver> {
 public:
  using Begun = std::function<void(const Answer<Drill>&)>;

  DrillDriver(Loop& loop, Cluster& cluster, std::string project);

  /// Tries the ports first. `begun` is called once the record is on disk, or with a refusal.
  void begin(Drill drill, Begun begun);
  /// Of a stored drill that has steps left.
  void resume(Drill drill);
  [[nodiscard]] bool active() const { return begun_ || timer_.active(); }

 private:
  static constexpr Duration kTick = std::chrono::milliseconds(100);

  struct Port {
    std::unique_ptr<PortProbe> probe = {};
    PortAnswer answer = PortAnswer::kClosed;
    Instant next_try = Instant::min();
  };

  void ports_tried();
  void tick();
  void store();
  [[nodiscard]] DrillFacts gather();
  void move(const CopySet& set);
  void probe(size_t index, const NodeId& host, PortAnswer enough);
  [[nodiscard]] Endpoint endpoint(size_t index, const NodeId& host) const;

  Loop& loop_;
  Cluster& cluster_;
  std::string project_;
  Timer timer_;
  Begun begun_;
  Drill stored_;
  std::optional<DrillRun> run_;
  bool editing_ = false;
  // Of the current step:
  std::map<size_t, Port> ports_;  ///< by index in Drill::ports
  std::optional<TransferDoc> move_;
  std::string refused_;
};

}  // namespace kith
