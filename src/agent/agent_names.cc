#include "agent/agent_names.h"

#include <utility>

#include "agent/engine_dns.h"
#include "overlay/plan/path_port.h"

namespace kith {

AgentNames::AgentNames(Loop& loop, const Config& config, const DnsZone& zone, Rng rng,
                       std::vector<BoundSocket> inherited)
    : loop_(loop),
      zone_(zone),
      rng_(rng),
      relay_(loop, zone),
      keeper_(loop, zone, config.api.socket + ".dns", config.data_dir,
              [this] { return serving(); }) {
  for (BoundSocket& socket : keeper_.take_over()) {
    inherited.push_back(std::move(socket));
    has_clients_ = true;
  }
  DnsServer::Options redirected{.port = kResolverUdpPort, .tcp_port = kResolverTcpPort};
  DnsServer::Options direct;
  for (BoundSocket& socket : inherited) {
    const bool on_53 = socket.address().port == kDnsPort;
    if (on_53) kept_on_53_.push_back(dns_socket_name(socket.address(), socket.is_tcp()));
    (on_53 ? direct : redirected).inherited.push_back(std::move(socket));
  }
  redirected_ = std::make_unique<DnsServer>(loop, zone, rng_.split(), std::move(redirected));
  if (!direct.inherited.empty())
    on_port_53_ = std::make_unique<DnsServer>(loop, zone, rng_.split(), std::move(direct));
}

void AgentNames::serve(NamesServed served) {
  served_ = std::move(served);
  redirected_->serve(served_.addresses, served_.known);
  if (on_port_53_) on_port_53_->serve(served_.addresses, served_.known);
  if (served_.known) relay_.update(containers_, served_.addresses);
}

void AgentNames::traffic_changed(const TrafficDriver::State& state) {
  if (state.leads && on_port_53_) {
    on_port_53_->serve({});
    on_port_53_.reset();
    for (const std::string& name : std::exchange(kept_on_53_, {})) forget_socket(name);
  } else if (!state.leads && !on_port_53_) {
    on_port_53_ = std::make_unique<DnsServer>(loop_, zone_, rng_.split(), DnsServer::Options{});
    on_port_53_->forward_to(engine_servers_);
    on_port_53_->serve(served_.addresses, served_.known);
  }
}

void AgentNames::containers_listed(std::vector<HostContainer> containers) {
  containers_ = std::move(containers);
  has_clients_ = !containers_.empty();
  if (served_.known) relay_.update(containers_, served_.addresses);
}

DnsKeeperLink::Serving AgentNames::serving() const {
  DnsKeeperLink::Serving out{{}, engine_servers_};
  for (const DnsServer* server : {redirected_.get(), on_port_53_.get()})
    if (server != nullptr && has_clients_ && !abandoned_) server->add_sockets(out.sockets);
  return out;
}

void AgentNames::refresh_keeper() {
  if (served_.known) keeper_.refresh();
}

void AgentNames::abandon() {
  abandoned_ = true;
  keeper_.dismiss();
}

void AgentNames::engine_down() {
  relay_.stand_in(containers_, served_.addresses);
}

void AgentNames::engine_up(const std::string& socket) {
  relay_.stand_down();
  engine_servers_ = engine_dns_servers(socket);
  redirected_->forward_to(engine_servers_);
  if (on_port_53_) on_port_53_->forward_to(engine_servers_);
}

std::vector<std::string> AgentNames::upstream_servers() const {
  std::vector<std::string> out;
  for (const Endpoint& one : (on_port_53_ ? on_port_53_ : redirected_)->responder().resolvers())
    out.push_back(one.host);
  return out;
}

void AgentNames::report(StatusReport& report) const {
  for (const DnsServer* server : {redirected_.get(), on_port_53_.get()}) {
    if (server == nullptr) continue;
    const DnsCounters& count = server->responder().counters();
    report.counters["dns_queries"] += count.queries;
    report.counters["dns_known"] += count.known;
    report.counters["dns_no_such_name"] += count.no_such_name;
    report.counters["dns_forwarded"] += count.forwarded;
    report.counters["dns_cached"] += count.cached;
    report.counters["dns_unanswered"] += count.unanswered;
    report.counters["dns_malformed"] += count.malformed;
    report.counters["dns_refused"] += count.refused;
    report.counters["dns_unsent"] += server->unsent();
    for (const auto& [address, fault] : server->faults())
      report.warn_here("dns_port_taken", {},
                       "containers cannot resolve names: " + fault +
                           ". Tell the program that has this port on all addresses to listen "
                           "only on the host's own");
  }
  if (!keeper_.fault().empty())
    report.warn_here(
        "dns_not_kept", {},
        "containers would not resolve names if this agent stopped: " + keeper_.fault());
  for (const std::string& fault : relay_.faults()) report.warn_here("dns_relay_failed", {}, fault);
}

}  // namespace kith
