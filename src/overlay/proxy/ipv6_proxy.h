#pragma once

#include <chrono>
#include <memory>
#include <mutex>
#include <set>
#include <thread>

#include "base/result.h"
#include "io/loop.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

/// Passes TCP connections and UDP flows that arrive over IPv6 at a published port on to the same
/// port over IPv4, because containers have only IPv4. nft_ipv6_ports.h hands them to it. It runs on
/// a thread of its own, so that no traffic delays the agent.
class Ipv6Proxy {
 public:
  static constexpr size_t kMaxConnections = 2048;
  static constexpr size_t kMaxFlows = 2048;  ///< beyond, the one idle for longest goes
  static constexpr Duration kIdleFlow = std::chrono::seconds(60);

  /// kNotFound: the host has no IPv6.
  [[nodiscard]] static Result<std::unique_ptr<Ipv6Proxy>> open();
  ~Ipv6Proxy();
  Ipv6Proxy(const Ipv6Proxy&) = delete;
  Ipv6Proxy& operator=(const Ipv6Proxy&) = delete;

  void serve(std::set<Ipv6Port> ports);

 private:
  class Relay;
  struct Sockets;

  explicit Ipv6Proxy(Sockets sockets);

  // Both belong to the thread, and live as long as it does.
  Loop* loop_ = nullptr;
  Relay* relay_ = nullptr;
  std::mutex stopping_;  ///< keeps the loop until the request to stop it has been posted
  std::thread thread_;
};

}  // namespace kith
