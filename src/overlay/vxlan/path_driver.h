#pragma once

#include <map>
#include <string>
#include <vector>

#include "io/loop.h"
#include "io/timer.h"
#include "io/udp.h"
#include "overlay/plan/path_peers.h"
#include "overlay/plan/path_port.h"
#include "overlay/plan/path_probe.h"

namespace kith {

/// Tests the paths to other hosts, from bridge to bridge.
class PathDriver {
 public:
  PathDriver(Loop& loop, Rng rng);

  static constexpr Duration kRetry = std::chrono::seconds(10);

  void set(PathPlan plan);
  [[nodiscard]] std::vector<PathState> states() const;
  /// Of this host's own: where it cannot listen. With the mend.
  [[nodiscard]] const std::map<Ipv4, std::string>& unheard() const { return unheard_; }

 private:
  [[nodiscard]] Result<UdpSocket> open(Ipv4 local);
  void open_all();
  void advance();
  void carry_out(std::vector<PathProbe::Send>& sends);

  Loop& loop_;
  PathProbe probe_;
  Timer timer_;
  Timer retry_;
  PathSites sites_;
  std::map<Ipv4, UdpSocket> sockets_;
  std::map<Ipv4, std::string> unheard_;
};

}  // namespace kith
