#pragma once

#include <algorithm>
#include <chrono>
#include <optional>

#include "failover/input.h"
#include "node/context.h"
#include "node/networks/host_networks.h"
#include "overlay/plan/lost_containers.h"
#include "overlay/plan/overlay_view.h"

namespace kith {

/// Where connections to service addresses and published ports go, and which paths are tested.
class TrafficPlanner {
 public:
  /// What runs without a health check may not listen yet.
  static constexpr Duration kYoung = std::chrono::seconds(1);

  /// `told`: the networks that the driver was last asked for.
  TrafficPlanner(Context& ctx, const HostNetworks& host, const HostOverlay& told);

  void look_at_paths(const OverlayView& view, Now now);
  /// `confining`: more addresses for IngressIsolation::confined.
  void look_at_traffic(const OverlayView& view, const std::set<Ipv4>& confining, Now now);
  void describe(NodeInfo& info) const;
  /// Warns of published ports that programs keep, on any live host.
  void describe_failover(FailoverInput& input) const;
  void report(StatusReport& report) const;
  /// The driver has had rules since this start.
  [[nodiscard]] bool told() const { return traffic_told_.has_value(); }
  /// True once when `next_deadline` has come: the rules may be outdated.
  bool expire(Now now);
  [[nodiscard]] Instant next_deadline() const { return std::min(grown_at_, losses_due_); }

 private:
  /// By service, protocol and port: the names of the hosts where a program keeps that port.
  using PortHolders =
      std::map<std::tuple<std::string, std::string, uint16_t>, std::set<std::string>>;
  [[nodiscard]] PortHolders port_holders() const;
  [[nodiscard]] const NodeInfo* alive_info(const NodeId& node) const;

  Context& ctx_;
  const HostNetworks& host_;
  const HostOverlay& overlay_told_;
  std::set<PortKey> reserved_at_start_;
  Instant traffic_due_ = kNever;  ///< after a start
  std::optional<Ruleset> traffic_told_;
  Instant grown_at_ = kNever;  ///< when the next task is young no more
  PathPlan paths_told_;
  LostContainers lost_;
  Instant losses_due_ = kNever;
};

}  // namespace kith
