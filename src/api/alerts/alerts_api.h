#pragma once

#include <memory>
#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

class AlertDelivery;
namespace alerts {
struct Receiver;
}

/// The routes under /kith/v1/alerts and /kith/v1/mutes.
class AlertsApi {
 public:
  AlertsApi(Loop& loop, Cluster& cluster);
  ~AlertsApi();

  void list(const ExchangePtr& exchange) const;
  /// Unless `?test=0`, it stores nothing before the receiver has accepted a test. The other
  /// hosts then send theirs, and `list` shows the results.
  void put(const ExchangePtr& exchange, const std::string& name);
  void remove(const ExchangePtr& exchange, const std::string& name);
  void test(const ExchangePtr& exchange, const std::string& name);
  /// `?for=2h[&kind=host|project]`. It replaces an earlier mute of that name.
  void mute(const ExchangePtr& exchange, const std::string& name);
  /// `[?kind=]`
  void unmute(const ExchangePtr& exchange, const std::string& name);

 private:
  void store(const ExchangePtr& exchange, const alerts::Receiver& receiver);

  Cluster& cluster_;
  std::unique_ptr<AlertDelivery> delivery_;
};

}  // namespace kith
