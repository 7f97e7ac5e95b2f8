#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>

#include "io/readable.h"
#include "io/resolver.h"
#include "io/timer.h"
#include "io/worker.h"
#include "overlay/plan/mesh_paths.h"
#include "overlay/wireguard/mesh_device.h"
#include "overlay/wireguard/mesh_pinger.h"
#include "overlay/wireguard/mesh_proof.h"

namespace kith {

/// Keeps this host's WireGuard tunnels as a plan says, and repairs what others change. It has no
/// thread and no device until a plan wants them. The tunnels stay when it is destroyed.
class MeshDriver {
 public:
  using OnFacts = std::function<void(const MeshFacts&)>;

  static constexpr Duration kTick = std::chrono::seconds(1);
  static constexpr Duration kIdleTick = std::chrono::seconds(10);
  static constexpr Duration kResolvePause = std::chrono::seconds(10);
  static constexpr Duration kFirewallPause = std::chrono::seconds(60);
  /// So long a device that has worked may fail before that counts, as when wireguard-go restarts.
  static constexpr Duration kFaultPatience = std::chrono::seconds(5);

  /// `on_facts` is never called from inside `want`.
  MeshDriver(Loop& loop, const MeshSetup& setup, Rng rng, OnFacts on_facts);

  void want(MeshPlan plan);
  /// The host has left the cluster: removes the tunnels now, unless a network is still here.
  void leave();
  [[nodiscard]] std::optional<Duration> round_trip(const NodeId& node) const {
    return paths_.round_trip(node);
  }

 private:
  /// What only a host with tunnels needs.
  struct Running {
    explicit Running(MeshDriver& driver);
    MeshPinger pinger;
    std::optional<MeshProof> proof;
    std::optional<NftNews> news;
    std::optional<Readable> news_watch;
    Worker firewall;
    Worker device;
  };

  void tick();
  [[nodiscard]] bool is_quiet() const;
  void idle();
  void apply();
  void applied(const MeshDevice::State& state);
  void advance();
  void prove();
  void open_firewall();
  void read_news();
  void resolve();
  void report();

  Loop& loop_;
  MeshSetup setup_;
  Rng rng_;
  OnFacts on_facts_;
  MeshPlan plan_;
  MeshPaths paths_;
  MeshFacts facts_;
  std::optional<MeshFacts> reported_;
  Result<std::unique_ptr<MeshDevice>> device_;  ///< the worker's while `busy_`
  std::vector<WireguardPeer> handed_;           ///< to the device last
  bool busy_ = false;
  bool again_ = false;
  bool left_over_ = false;  ///< something may have to be removed
  Instant worked_at_ = Instant::min();
  Instant compared_at_ = Instant::min();  ///< the device with `plan_`
  unsigned compared_index_ = 0;           ///< of that device
  bool firewall_busy_ = false;
  Instant firewall_at_ = Instant::min();
  Timer tick_;
  Timer pings_;
  Timer resolve_;
  Resolver resolver_;
  std::unique_ptr<Running> running_;  ///< last: its threads end before what they touch is gone
};

}  // namespace kith
