#pragma once

#include <memory>

#include "alerts/delivery/alert_driver.h"

namespace kith {

/// Runs an AlertDriver while there is a receiver, and sends tests.
class AlertDelivery {
 public:
  AlertDelivery(Loop& loop, Cluster& cluster, FaultSource faults);

  void send_test(const alerts::Receiver& to, Cluster::Done done);

 private:
  void start_or_stop();

  Loop& loop_;
  Cluster& cluster_;
  FaultSource faults_;
  CurlRunner curl_;
  std::shared_ptr<AlertDriver> driver_;
  Timer changed_;
  std::unique_ptr<Cluster::Subscription> subscription_;
};

}  // namespace kith
