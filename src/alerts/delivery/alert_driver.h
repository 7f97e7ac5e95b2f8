#pragma once

#include <memory>
#include <string>
#include <vector>

#include "alerts/alerter.h"
#include "alerts/delivery/curl_runner.h"
#include "alerts/delivery/writer_watch.h"
#include "cluster/cluster.h"

namespace kith {

/// The present faults, as anyone may see them. `probed` comes from WriterWatch.
using FaultSource =
    std::function<std::vector<Fault>(WallTime now, std::span<const Symptom> probed)>;

/// Gathers the facts for an Alerter, performs its requests and stores its record. It exists only
/// while there is a receiver.
class AlertDriver : public std::enable_shared_from_this<AlertDriver> {
 public:
  AlertDriver(Loop& loop, Cluster& cluster, FaultSource faults);

  void notice(const ClusterEvent& event);
  void tested(const alerts::Request& request, const alerts::Outcome& outcome);

 private:
  void tick();
  void store();
  void remove_orphans(const alerts::Site& site, const alerts::Records& records);

  Cluster& cluster_;
  FaultSource faults_;
  std::string cluster_name_;
  alerts::Record stored_;
  bool storing_ = false;
  alerts::Alerter alerter_;
  std::vector<ClusterEvent> promotions_;  ///< since the last tick
  WriterWatch writers_;
  CurlRunner curl_;
  Timer timer_;
};

}  // namespace kith
