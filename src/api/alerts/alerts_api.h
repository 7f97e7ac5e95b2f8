#pragma once

#include <memory>
#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"
#include "io/timer.h"

namespace kith {

namespace alerts {
struct Receiver;
}
class AlertDriver;
class CurlRunner;

/// The routes under /kith/v1/alerts. It runs an AlertDriver while there is a receiver.
class AlertsApi {
 public:
  AlertsApi(Loop& loop, Cluster& cluster);
  ~AlertsApi();

  void list(const ExchangePtr& exchange) const;
  /// Unless `?test=0`, it stores nothing before the receiver has accepted a test.
  void put(const ExchangePtr& exchange, const std::string& name);
  void remove(const ExchangePtr& exchange, const std::string& name);
  void test(const ExchangePtr& exchange, const std::string& name);

 private:
  void start_or_stop();
  void send_test(const alerts::Receiver& to, Cluster::Done done);
  void store(const ExchangePtr& exchange, const std::string& name, const Bytes& setting);

  Loop& loop_;
  Cluster& cluster_;
  std::unique_ptr<CurlRunner> curl_;
  std::shared_ptr<AlertDriver> driver_;
  Timer changed_;
  std::unique_ptr<Cluster::Subscription> subscription_;
};

}  // namespace kith
