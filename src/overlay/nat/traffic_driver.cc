#include "overlay/nat/traffic_driver.h"

#include <fcntl.h>
#include <net/if.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <tuple>
#include <utility>

#include "io/handover.h"
#include "overlay/bpf/shortcut.h"
#include "overlay/nat/conntrack.h"
#include "overlay/nat/docker_nftables.h"
#include "overlay/nat/host_firewall.h"
#include "overlay/nat/nft_table.h"
#include "overlay/netlink/bridge_settings.h"
#include "overlay/netlink/host_listeners.h"
#include "overlay/plan/occupied_ports.h"

namespace kith {
namespace {

/// Of `some`, those that the rules lead to. Few are asked for, of thousands.
std::set<Ipv4> led_to(const Ruleset& rules, const std::set<Ipv4>& some) {
  std::set<Ipv4> out;
  if (some.empty()) return out;
  const auto look = [&](const Target& target) {
    for (const Ipv4 backend : target.backends)
      if (some.contains(backend)) out.insert(backend);
  };
  for (const auto& [address, target] : rules.services) look(target);
  for (const auto& [key, target] : rules.ports) look(target);
  for (const auto& [key, target] : rules.relayed) look(target);
  for (const auto& [key, target] : rules.outside) look(target);
  return out;
}

/// Whom `before` led to, and `after` does not.
std::set<Ipv4> no_longer_led_to(const Ruleset& before, const Ruleset& after) {
  std::set<Ipv4> out;
  const auto look = [&](const auto& targets, const auto& targets_after) {
    for (const auto& [key, target] : targets) {
      const auto at = targets_after.find(key);
      if (at == targets_after.end() || at->second.backends != target.backends)
        out.insert(target.backends.begin(), target.backends.end());
    }
  };
  look(before.services, after.services);
  look(before.ports, after.ports);
  look(before.relayed, after.relayed);
  look(before.outside, after.outside);
  for (const Ipv4 kept : led_to(after, out)) out.erase(kept);
  return out;
}

NewlyLed newly_led(const std::optional<Ruleset>& before, const Ruleset& rules) {
  NewlyLed out;
  const auto led = [](const auto& targets, const auto& key) {
    const auto at = targets.find(key);
    return at != targets.end() && !at->second.backends.empty();
  };
  for (const auto& [address, target] : rules.services)
    if (!target.backends.empty() && !(before && led(before->services, address)))
      out.addresses.insert(address);
  for (const auto& [key, target] : rules.ports)
    if (!target.backends.empty() && !(before && led(before->ports, key))) out.ports.insert(key);
  if (before)
    for (const auto& [listener, key] : before->occupied)
      if (!rules.occupied.contains(listener)) out.ports.insert(key);
  for (const Ipv4 resolver : rules.resolvers)
    if (!before || !before->resolvers.contains(resolver)) out.addresses.insert(resolver);
  return out;
}

/// Or one of their rootless containers. systemd's dynamic users and `nobody` lie in the gap.
bool is_login_user(uint32_t id) {
  return (id >= 1000 && id < 61184) || id > 65535;
}

bool is_reserved(const std::set<PortKey>& reserved, const HostListener& listener) {
  return std::ranges::any_of(reserved, [&](const PortKey& key) {
    return key.protocol == listener.protocol && key.port <= listener.port &&
           listener.port <= key.last();
  });
}

/// The rule for a listener on all addresses names one address if the port is published on that one.
bool has_kept_port(const Occupants& before, const HostListener& listener, uint32_t user) {
  const bool on_all =
      listener.address.none() && listener.address6.value_or(Ipv6Bytes{}) == Ipv6Bytes{};
  return std::ranges::any_of(before, [&](const auto& one) {
    const auto& [had, its_user] = one;
    return had.protocol == listener.protocol && had.port == listener.port &&
           its_user.value_or(user) == user &&
           (had == listener ||
            (on_all && had.address6.has_value() == listener.address6.has_value()));
  });
}

/// A container can change its addresses, but not the namespace that its port leads to.
Status find_ingress_ports(NetlinkSocket& socket, const std::string& ingress,
                          IngressIsolation& isolation) {
  const auto ports = bridge_ports(socket);
  if (!ports) return fail(ports.error());
  std::map<uint32_t, const IngressContainer*> by_namespace;
  for (const auto& [path, container] : isolation.containers) {
    const BoundSocket space(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (space.fd() < 0) continue;  // it has just ended
    if (const auto id = namespace_id(socket, space.fd())) by_namespace[*id] = &container;
  }
  const auto bridge = static_cast<int>(if_nametoindex(ingress.c_str()));
  for (const BridgePort& port : *ports) {
    if (port.kind != "veth") continue;
    if (port.bridge != bridge)
      isolation.other_ports.insert(port.name);
    else if (port.peer_namespace && by_namespace.contains(*port.peer_namespace))
      isolation.ports[port.name] = *by_namespace.at(*port.peer_namespace);
  }
  return {};
}

/// Adds the devices that the rules name.
Status find_devices(Ruleset& rules) {
  if (!rules.guard && !rules.isolation) return {};
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  if (rules.guard) {
    auto bridges = container_bridges(*socket);
    if (!bridges) return fail(bridges.error());
    rules.guard->container_bridges = std::move(*bridges);
  }
  return rules.isolation ? find_ingress_ports(*socket, rules.ingress, *rules.isolation) : Status{};
}

Passage passage_of(const Ruleset& rules) {
  Passage out;
  for (const OverlayBridge& bridge : rules.bridges) {
    out.bridges.emplace_back(bridge.name, bridge.subnet);
    if (!bridge.address.none() && !bridge.subnet.contains(bridge.address))  // a small subnet's
      out.bridges.emplace_back(bridge.name, Ipv4Prefix{bridge.address, 32});
  }
  out.ingress = rules.ingress;
  out.on_docker_bridges = rules.on_docker_bridges;
  return out;
}

}  // namespace

/// What waits for the kernel and for programs.
class TrafficDriver::Kernel {
 public:
  Kernel(Result<NftSocket> socket, bool shortcut) : socket_(std::move(socket)) {
    if (shortcut)
      shortcut_.emplace();
    else if (auto closed = Shortcut::close(); !closed)  // an agent before may have opened it
      not_as_set_ =
          "TCP between containers still bypasses this host's firewall: " + closed.error().message;
  }
  [[nodiscard]] uint32_t port() const { return socket_ ? socket_->port() : 0; }

  State carry_out(Ruleset rules, Todo todo) {
    State out;
    const auto note = [&](const Status& status) {
      if (!status && out.fault.empty()) out.fault = status.error().message;
    };
    const Ruleset before = rules_.value_or(Ruleset{});
    note(add_devices(rules, before, todo.bridges || todo.whole));
    if (!rules_ || passage_of(before) != passage_of(rules)) todo.firewall = true;
    if (todo.unnoticed && firewall_.changed()) todo.firewall = true;
    const bool newcomer =
        !std::ranges::includes(led_to(before, rules.own), led_to(rules, rules.own));
    if (!rules_ || before.bridges != rules.bridges || newcomer) todo.bridges = true;
    NewlyLed led = newly_led(rules_, rules);
    // What is only to be as it was needs nothing else first, and programs take their time.
    if (todo.whole && rules_ == rules && write(rules, true)) todo.whole = false;
    // Before anything is sent over it.
    if (todo.bridges) {
      note(set_bridges(rules));
      cut_short(rules);
    }
    out.shortcut = not_as_set_;
    if (todo.firewall && socket_ && !rules.ingress.empty())
      for (const OverlayBridge& bridge : rules.bridges)
        note(open_docker_nftables(*socket_, bridge.name));
    if (todo.firewall && socket_)
      for (const auto& [replica, bridge] : rules.on_docker_bridges)
        note(open_docker_nftables(*socket_, bridge));
    if (todo.firewall) note(set_firewall(rules));
    const Status written = write(rules, todo.whole);
    out.leads = written.has_value();
    if (!written) out.fault = written.error().message;  // before all else: nothing leads anywhere
    out.refused = refused_;
    out.written = true;
    if (todo.bridges || before.ingress != rules.ingress || before.masked != rules.masked ||
        !out.leads)
      note(set_loopback(before, rules, out.leads && !rules.ingress.empty()));
    if (!out.leads) return out;
    out.rules.emplace();
    if (rules.isolation) out.rules->confined = rules.isolation->confined;
    for (const auto& [listener, key] : rules.occupied)
      out.rules->occupied.insert(PortKey{key.protocol, listener.port, 1, key.address});
    if (todo.bridges && !rules.bridges.empty()) keep_half_closed_connections();
    look_who_is_gone(before, rules);
    led_.addresses.merge(led.addresses);
    led_.ports.merge(led.ports);
    led_.released.merge(released_udp_ports(before, rules));
    std::ranges::set_difference(before.relay_targets, rules.relay_targets,
                                std::inserter(led_.unrelayed, led_.unrelayed.end()));
    if (forget_failed_) note(forget());
    return out;
  }
  /// Besides what the next round does by itself.
  [[nodiscard]] bool has_to_forget() const {
    return !forget_failed_ && (!gone_.empty() || !led_.empty());
  }
  Status forget(const std::set<PortKey>& bound = {}) {
    static const Ruleset kNone;
    led_.bound.insert(bound.begin(), bound.end());
    const auto forgotten = forget_connections(gone_, led_, rules_ ? *rules_ : kNone);
    forget_failed_ = !forgotten;
    if (!forgotten) return fail(forgotten.error());
    gone_.clear();
    led_ = {};
    return {};
  }
  [[nodiscard]] bool firewall_tells() const { return firewall_.tells(); }

 private:
  /// Those of `before` stay while nothing suggests others, or if they cannot be listed.
  static Status add_devices(Ruleset& rules, const Ruleset& before, bool may_differ) {
    const bool same =
        rules.bridges == before.bridges && rules.guard.has_value() == before.guard.has_value() &&
        rules.isolation.has_value() == before.isolation.has_value() &&
        (!rules.isolation || rules.isolation->containers == before.isolation->containers);
    Status found;
    if (may_differ || !same) {
      found = find_devices(rules);
      if (found) return found;
    }
    if (rules.guard && before.guard)
      rules.guard->container_bridges = before.guard->container_bridges;
    if (rules.isolation && before.isolation) {
      rules.isolation->ports = before.isolation->ports;
      rules.isolation->other_ports = before.isolation->other_ports;
    }
    return found;
  }
  void look_who_is_gone(const Ruleset& before, const Ruleset& after) {
    const auto add = std::inserter(gone_, gone_.end());
    gone_.merge(no_longer_led_to(before, after));
    std::ranges::set_difference(before.spared, after.spared, add);
    std::ranges::set_difference(after.doubted, before.doubted, add);
    if (gone_.empty()) return;
    std::vector<Ipv4> stay;
    std::ranges::set_difference(after.spared, after.doubted, std::back_inserter(stay));
    for (const Ipv4 replica : stay) gone_.erase(replica);
    for (const Ipv4 replica : led_to(after, gone_)) gone_.erase(replica);
  }
  Status set_bridges(const Ruleset& rules) {
    for (const OverlayBridge& bridge : rules.bridges)
      if (auto set = set_bridge(bridge.name); !set && set.error().code != ErrorCode::kNotFound)
        return set;
    return rules.isolation ? filter_lldp(rules.ingress) : Status{};
  }
  static Status set_loopback(const Ruleset& before, const Ruleset& rules, bool on) {
    Status all;
    const auto set = [&](const std::string& bridge, bool routes) {
      if (auto done = route_loopback(bridge, routes); !done) all = done;
    };
    for (const OverlayBridge& bridge : before.bridges)
      if (std::ranges::count(rules.bridges, bridge.name, &OverlayBridge::name) == 0)
        set(bridge.name, false);
    for (const OverlayBridge& bridge : rules.bridges) {
      const auto on_it = [&](Ipv4 replica) { return bridge.subnet.contains(replica); };
      set(bridge.name, on && (!bridge.internal || std::ranges::any_of(rules.masked, on_it)));
    }
    return all;
  }

  /// Not on the ingress: what comes there is translated on other hosts, or comes from them.
  void cut_short(const Ruleset& rules) {
    if (!shortcut_) return;
    std::vector<std::string> names;
    std::vector<std::string> others;
    for (const OverlayBridge& bridge : rules.bridges)
      (bridge.tracked && bridge.name != rules.ingress ? names : others).push_back(bridge.name);
    const Status opened = shortcut_->open(names, others);
    not_as_set_ = opened || names.empty()
                      ? ""
                      : "packets between containers pass this host's firewall, which is slower: " +
                            opened.error().message;
  }
  Status set_firewall(const Ruleset& rules) {
    if (!rules.bridges.empty()) return firewall_.ensure(passage_of(rules));
    return firewall_.remove();
  }
  Status write(const Ruleset& rules, bool whole) {
    if (!socket_) return rules.empty() ? Status{} : Status{fail(socket_.error())};
    if (rules_ && !whole) {
      const Status changed = send(write_change(*rules_, rules));
      if (changed) rules_ = rules;
      if (changed || changed.error().code != ErrorCode::kNotFound) return changed;
    }
    const Status written = send(write_whole(rules));
    if (written) {
      rules_ = rules;
    } else if (rules.empty()) {
      rules_ = rules;
      return {};  // there is nothing of it where there are no nf_tables
    } else {
      rules_.reset();
    }
    return written;
  }
  Status send(const std::vector<NftTransaction>& transactions) {
    for (const NftTransaction& one : transactions) {
      Status sent = socket_->send(one.bytes, one.acknowledged);
      if (!sent && !one.optional) return sent;
      refused_.erase(one.extra);
      if (!sent && one.extra != NftExtra::kNone && !one.removes)
        refused_[one.extra] = sent.error().message;
    }
    return {};
  }

  Result<NftSocket> socket_;
  HostFirewall firewall_;
  std::optional<Shortcut> shortcut_;
  std::map<NftExtra, std::string> refused_;
  std::string not_as_set_;        ///< the shortcut
  std::optional<Ruleset> rules_;  ///< as written last; none: not known
  std::set<Ipv4> gone_;           ///< whose connections are to be forgotten
  NewlyLed led_;                  ///< likewise
  bool forget_failed_ = false;    ///< so it is tried with all the rest
};

void TrafficDriver::explain(std::vector<std::string>& warnings,
                            std::vector<std::string>& notes) const {
  std::map<uint16_t, uint32_t> users;  // by port
  for (const auto& [listener, user] : latecomers_)
    if (!occupied_ports(*wanted_, {listener}, host_has_address).empty())
      users[listener.port] = user;
  for (const auto& [port, user] : users)
    warnings.push_back("a program of user " + std::to_string(user) + " listens on port " +
                       std::to_string(port) +
                       " of this host and gets no traffic, because a service had published that "
                       "port before; give one of them another port");
  for (const auto& [table, why] : state_.refused) {
    if (table == NftExtra::kIpv6Ports)
      notes.push_back(
          "published ports do not answer over IPv6, which needs the kernel modules nft_tproxy and "
          "nft_fib_ipv6: " +
          why);
    if (table == NftExtra::kRelay)
      warnings.push_back(
          "tasks on this host cannot answer outside clients that connect to another host (" + why +
          "); install the kernel module nft_dup_ipv4, then restart kith");
    if (table == NftExtra::kBridgeIsolation && !sees_bridged_packets())
      warnings.push_back("containers that publish ports can reach each other on this host (" + why +
                         "); run `modprobe br_netfilter`, then restart kith");
    else if (table == NftExtra::kBridgeIsolation)
      warnings.push_back("containers that publish ports can forge addresses on this host (" + why +
                         "); use a kernel with CONFIG_NF_TABLES_BRIDGE, or give them "
                         "`cap_drop: [NET_RAW]`");
  }
}

TrafficDriver::TrafficDriver(Loop& loop, bool shortcut, std::function<void(const State&)> on_state)
    : loop_(loop),
      on_state_(std::move(on_state)),
      kernel_(std::make_unique<Kernel>(NftSocket::open(), shortcut)),
      port_(kernel_->port()),
      gather_(loop, [this] { go(); }),
      tick_(loop, [this] { tick(); }),
      handover_tick_(loop, [this] { poll_handovers(); }),
      forget_pause_(loop,
                    [this] {
                      if (state_.fault.empty()) go();
                    }),
      worker_(loop) {
  if (auto socket = NftSocket::open()) listeners_ = read_occupants(*socket);
}

TrafficDriver::~TrafficDriver() = default;

void TrafficDriver::want(Ruleset rules) {
  for (OverlayBridge& bridge : rules.bridges)
    bridge.tracked = bridge.tracked && sees_bridged_packets();
  const auto same_port = [](const auto& a, const auto& b) { return a.first == b.first; };
  if (!wanted_ || wanted_->reserved != rules.reserved ||
      !std::ranges::equal(wanted_->ports, rules.ports, same_port))
    list_listeners(rules);
  add_occupied(rules);
  if (wanted_ == rules) return;
  if (wanted_)
    for (const PortKey& port : released_udp_ports(*wanted_, rules)) watch_udp_port(port);
  wanted_ = std::move(rules);
  watch();
  go();
}

/// The kernel announces no new listener, so this is polled. A system program may take a port that
/// is published already, because it restarts and may boot after kith.
void TrafficDriver::list_listeners(const Ruleset& rules) {
  const bool none = rules.ports.empty() && rules.reserved.empty();
  const auto listed = none ? Result<ListenerOwners>() : host_listeners();
  if (!listed) return;
  const std::set<PortKey>& reserved = wanted_ ? wanted_->reserved : rules.reserved_at_start;
  const Occupants before = std::exchange(listeners_, {});
  latecomers_.clear();
  for (const auto& [listener, user] : *listed) {
    if (!is_login_user(user) || !is_reserved(reserved, listener) ||
        has_kept_port(before, listener, user))
      listeners_.emplace(listener, user);
    else if (latecomers_.size() < kMaxOccupied)
      latecomers_.emplace(listener, user);
  }
}

void TrafficDriver::add_occupied(Ruleset& rules) const {
  std::map<std::optional<uint32_t>, std::set<HostListener>> by_user;
  for (const auto& [listener, user] : listeners_) by_user[user].insert(listener);
  rules.occupied.clear();
  rules.occupants.clear();
  for (const auto& [user, listeners] : by_user)
    for (const auto& [listener, key] : occupied_ports(rules, listeners, host_has_address))
      if (rules.occupied.size() < kMaxOccupied && rules.occupied.emplace(listener, key).second &&
          user)
        rules.occupants.emplace(listener, *user);
}

void TrafficDriver::watch_udp_port(const PortKey& port) {
  handovers_.watch(port, read_now().mono);
  if (!handover_tick_.active()) handover_tick_.start_repeating(kTick);
}

void TrafficDriver::poll_handovers() {
  if (const auto listed = host_listeners()) bound_.merge(handovers_.poll(*listed, read_now().mono));
  if (handovers_.empty()) handover_tick_.stop();
  if (state_.fault.empty()) go();
}

void TrafficDriver::look_at_bridges() {
  if (!wanted_ || wanted_->empty()) return;
  todo_.bridges = true;
  if (!gather_.active()) gather_.start(kGather);
}

bool TrafficDriver::settled() const {
  return written() && !busy_ && !forget_;
}

bool TrafficDriver::written() const {
  return !todo_.any() && wanted_ == done_;
}

void TrafficDriver::go() {
  if (busy_) return;
  if ((forget_ || !bound_.empty()) && !forget_pause_.active()) return forget();
  if (!wanted_ || written()) return;
  const Todo todo = std::exchange(todo_, {});
  busy_ = worker_.submit(
      [kernel = kernel_.get(), rules = *wanted_, todo] {
        State state = kernel->carry_out(rules, todo);
        return std::tuple(rules, std::move(state), kernel->firewall_tells(),
                          kernel->has_to_forget());
      },
      [this](const std::tuple<Ruleset, State, bool, bool>& end) {
        firewall_tells_ = std::get<2>(end);
        forget_ = std::get<3>(end);
        done_ = std::get<0>(end);
        done(std::get<1>(end));
      });
  if (busy_) return;
  todo_ = todo;
  gather_.start(kRetry);
}

/// All connections of the host are looked through, which takes longer than a change of the rules.
void TrafficDriver::forget() {
  busy_ = worker_.submit([kernel = kernel_.get(), bound = bound_] { return kernel->forget(bound); },
                         [this](const Status& end) {
                           forget_ = false;
                           if (!end) return done({end.error().message, state_.leads});
                           busy_ = false;
                           go();
                         });
  if (busy_) bound_.clear();
  forget_pause_.start(kForgetPause);
}

void TrafficDriver::done(const State& state) {
  busy_ = false;
  if (state != state_) {
    state_ = state;
    on_state_(state_);
  }
  if (state_.fault.empty()) {
    pause_ = kRetry;
    return go();
  }
  done_.reset();
  todo_.whole = todo_.firewall = todo_.bridges = true;
  gather_.start(pause_);
  pause_ = std::min<Duration>(2 * pause_, kLongestRetry);
}

// --- What others change ------------------------------------------------------------------------

void TrafficDriver::watch() {
  if (wanted_->empty()) {
    watch_.reset();
    news_.reset();
    tick_.stop();
    return;
  }
  if (!tick_.active()) tick_.start_repeating(kTick);
  if (news_) return;
  auto opened = NftNews::open();
  if (!opened) return;  // the socket's fault is told of, and the slow timer looks
  news_.emplace(std::move(*opened));
  watch_.emplace(loop_, news_->fd(), [this] { read_news(); });
}

void TrafficDriver::read_news() {
  const NftNews::Seen seen = news_->read(port_);
  if (seen.ours || seen.missed) todo_.whole = true;
  if (seen.filters || seen.missed) todo_.firewall = true;
  if (todo_.any() && !gather_.active()) gather_.start(kGather);
}

void TrafficDriver::tick() {
  ++ticks_;
  list_listeners(*wanted_);
  add_occupied(*wanted_);
  if (!firewall_tells_) todo_.unnoticed = true;
  if (ticks_ % kTicksToBridges == 0) todo_.bridges = true;
  if (ticks_ % kTicksToFirewall == 0) todo_.firewall = true;
  if (state_.fault.empty()) go();  // else it waits for its next try
}

}  // namespace kith
