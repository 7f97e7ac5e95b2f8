#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "node/node_io.h"
#include "node/store/catalog.h"
#include "overlay/lan/floating_driver.h"
#include "overlay/lan/lan_networks.h"
#include "overlay/proxy/ipv6_proxy.h"

namespace kith {

/// What the agent does for clients on the LAN: floating addresses, macvlan networks, and published
/// ports over IPv6.
class AgentLan {
 public:
  /// `catalog` must outlive it.
  AgentLan(Loop& loop, const Catalog& catalog, const std::string& engine_socket,
           std::function<void(const OverlayEvent&)> tell);

  void engine_up(const std::string& api_version) { networks_.engine_up(api_version); }
  /// Takes the effects that are its own, and reads the traffic rules.
  void carry_out(NodeEffects& effects);
  [[nodiscard]] bool removing() const { return networks_.busy(); }

  /// Fails if another device answers for a floating address that the spec is the first to name.
  /// `done` is called from inside only if there is nothing to ask.
  void check_floating(const std::string& spec_json, std::function<void(Status)> done);

  void report(StatusReport& report) const;

 private:
  void serve_ipv6(const std::set<Ipv6Port>& ports);

  const Catalog& catalog_;
  std::function<void(const OverlayEvent&)> tell_;
  FloatingDriver floating_;
  LanNetworks networks_;
  std::set<Ipv6Port> ports6_;
  std::unique_ptr<Ipv6Proxy> proxy_;
  std::string proxy_fault_;
};

}  // namespace kith
