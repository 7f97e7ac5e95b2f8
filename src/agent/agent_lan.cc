#include "agent/agent_lan.h"

#include <algorithm>

#include "overlay/netlink/default_route.h"
#include "overlay/plan/relay_ports.h"
#include "state/network_options.h"

namespace kith {
namespace {

constexpr Duration kArpTime = std::chrono::seconds(1);

/// A host behind a public one must route a reply before it can hand it back.
void report_route_to_clients(const Catalog& catalog, StatusReport& report) {
  const auto is_public = [&](const NodeId& node) {
    const NodeInfo* info = catalog.info(node);
    return info != nullptr &&
           std::ranges::any_of(info->addresses, is_public_client, &LanAddress::address);
  };
  const auto is_relayed_to = [&](const auto& task) {
    const auto service = catalog.services().find(task.second.record->slot.service);
    return task.second.record->state == TaskState::kRunning &&
           service != catalog.services().end() && shows_public_clients(service->second->spec);
  };
  const auto tasks = catalog.tasks().find(report.node);
  if (tasks == catalog.tasks().end() || is_public(report.node) ||
      std::ranges::none_of(catalog.roster(),
                           [&](const auto& one) { return is_public(one.first); }) ||
      std::ranges::none_of(tasks->second, is_relayed_to) || has_default_route())
    return;
  report.warn_here(
      "no_default_route", {},
      std::string("this host has no default route, so its tasks cannot answer clients with public "
                  "addresses that connect to another host; add one. ") +
          kHideClientsFix);
}

}  // namespace

AgentLan::AgentLan(Loop& loop, const Catalog& catalog, const std::string& engine_socket,
                   std::function<void(const OverlayEvent&)> tell)
    : catalog_(catalog),
      tell_(std::move(tell)),
      floating_(loop, tell_),
      networks_(loop, engine_socket, tell_) {}

void AgentLan::carry_out(NodeEffects& effects) {
  if (effects.floating) floating_.want(std::move(*effects.floating));
  if (!effects.arp.empty())
    floating_.search(std::move(effects.arp), kArpTime, kArpTime / 2,
                     [this](const FloatingDriver::Found& found) { tell_(ArpAnswers{found}); });
  if (effects.lans) networks_.want(std::move(*effects.lans));
  if (effects.traffic && effects.traffic->ports6 != ports6_) serve_ipv6(effects.traffic->ports6);
}

void AgentLan::serve_ipv6(const std::set<Ipv6Port>& ports) {
  ports6_ = ports;
  proxy_fault_.clear();
  if (ports.empty()) return proxy_.reset();
  if (!proxy_) {
    auto opened = Ipv6Proxy::open();
    if (!opened && opened.error().code != ErrorCode::kNotFound)
      proxy_fault_ = opened.error().message;
    if (!opened) return;
    proxy_ = std::move(*opened);
  }
  proxy_->serve(ports);
}

void AgentLan::check_floating(const std::string& spec_json, std::function<void(Status)> done) {
  std::vector<Ipv4> fresh;
  if (spec_json.find(kFloatingLabel) != std::string::npos)
    if (const auto spec = parse_service_spec(spec_json)) fresh = spec->floating;
  for (const auto& [name, service] : catalog_.services())
    for (const Ipv4 address : service->spec.floating) std::erase(fresh, address);
  if (fresh.empty()) return done({});
  auto judge = [this, then = std::move(done)](FloatingDriver::Found found) {
    // A member may not have given the address of a removed service up yet.
    for (const auto& [node, entry] : catalog_.roster())
      if (const NodeInfo* info = catalog_.info(node))
        std::erase_if(found, [&](const auto& one) {
          return std::ranges::count(info->addresses, one.second, &LanAddress::mac) != 0;
        });
    if (found.empty()) return then({});
    then(fail(ErrorCode::kInvalid, std::string(kFloatingLabel) + ": another device (" +
                                       found.begin()->second.text() + ") answers for " +
                                       found.begin()->first.text() +
                                       "; choose an unused address, outside the DHCP range"));
  };
  floating_.search(std::move(fresh), FloatingClaim::kFirstProbing, FloatingClaim::kProbeEvery,
                   std::move(judge));
}

void AgentLan::report(StatusReport& report) const {
  report_route_to_clients(catalog_, report);
  if (const std::string fault = floating_.fault(); !fault.empty())
    report.warn_here("floating_failed", {}, "floating addresses: " + fault);
  if (!proxy_fault_.empty())
    report.warn_here("ipv6_ports_failed", {},
                     "published ports do not answer over IPv6: " + proxy_fault_);
  for (const auto& [name, why] : networks_.refused())
    report.notes.push_back("no task on network " + name +
                           " can run on this host, because Docker cannot create it: " + why);
}

}  // namespace kith
