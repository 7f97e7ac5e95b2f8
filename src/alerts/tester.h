#pragma once

#include <map>
#include <optional>
#include <string>

#include "alerts/request.h"

namespace kith::alerts {

/// Finds out whether this host can deliver to each receiver before an alert depends on it. Names,
/// routes and certificates differ between hosts, so no other host's success counts.
class Tester {
 public:
  using Known = std::map<std::string, Access>;  ///< by receiver

  static constexpr Duration kInterval = std::chrono::hours(1);  ///< between probes that succeed
  static constexpr Duration kFirstRetry = std::chrono::seconds(30);
  static constexpr Duration kMaxRetry = std::chrono::minutes(5);
  /// In a larger cluster, the hosts only probe a new receiver, and send it no test message each.
  static constexpr size_t kMaxTesters = 8;

  /// Starts afresh for each receiver that is new or has changed, and forgets those that are gone.
  void follow(const Site& site, Known& known);
  /// The network may have changed, so what has failed is due again.
  void retry_soon(const Known& known, Instant now);
  /// A test if the receiver has yet to accept one or has refused a request, and otherwise a probe.
  [[nodiscard]] std::optional<Request> due(const Site& site, const Receiver& to, const Known& known,
                                           Instant now);
  /// Takes the outcome of any request.
  void note(const Request& request, const Outcome& outcome, Known& known, Instant now);

 private:
  struct Plan {
    Instant next = Instant::min();
    Duration retry = kFirstRetry;
    bool in_doubt = false;  ///< a probe was refused, so a test has to decide
  };

  std::map<std::string, Plan> plans_;
};

}  // namespace kith::alerts
