#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "io/handover.h"
#include "io/loop.h"
#include "io/readable.h"
#include "io/timer.h"
#include "io/udp.h"
#include "overlay/plan/echo_probe.h"
#include "overlay/plan/path_peers.h"
#include "overlay/plan/path_port.h"
#include "overlay/plan/path_probe.h"

namespace kith {

/// Tests the paths to other hosts, from bridge to bridge, and pings the containers of lost agents.
class PathDriver {
 public:
  using OnChange = std::function<void(const Reachability&)>;

  /// `on_change` is never called from inside `set`.
  PathDriver(Loop& loop, Rng rng, OnChange on_change);

  static constexpr Duration kRetry = std::chrono::seconds(10);

  void set(PathPlan plan);
  /// Tests every path now; `states` tells when it is done.
  void retest();
  [[nodiscard]] std::vector<PathState> states() const;
  /// Of this host's own: where it cannot listen. With the mend.
  [[nodiscard]] const std::map<Ipv4, std::string>& unheard() const { return unheard_; }

 private:
  [[nodiscard]] Result<UdpSocket> open(Ipv4 local);
  void open_all();
  void advance();
  void carry_out(std::vector<PathProbe::Send>& sends);
  void ping(Ipv4 address);
  void read_pings();
  void report();

  Loop& loop_;
  OnChange on_change_;
  PathProbe probe_;
  EchoProbe hosts_;
  EchoProbe containers_;
  std::map<Ipv4, PathPeer> peers_;  ///< by the address of their bridge
  std::map<Ipv4, Ipv4> stand_ins_;  ///< as in PathPlan
  Reachability reported_;
  BoundSocket icmp_;
  std::optional<Readable> icmp_watch_;
  Timer timer_;
  Timer retry_;
  PathSites sites_;
  std::map<Ipv4, UdpSocket> sockets_;
  std::map<Ipv4, std::string> unheard_;
};

}  // namespace kith
