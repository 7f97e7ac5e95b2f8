#include "agent/address_watch.h"

#include <sodium.h>

#include <algorithm>
#include <utility>

#include "agent/identity_file.h"
#include "agent/log.h"
#include "failover/policy.h"
#include "io/handover.h"

namespace kith {
namespace {

/// A host that shares two LANs with the cluster has this long to meet it at its present address.
/// Up to as much again is added, so that two hosts do not both move to the other's LAN.
constexpr uint32_t kMeetingTimeMs = 1000;

/// While DHCP is silent there may be an address that nobody else uses.
bool can_replace(const std::string& candidate, const std::string& present) {
  const auto is_v6 = [](const std::string& address) { return address.find(':') != address.npos; };
  return is_v6(candidate) == is_v6(present) && !candidate.starts_with("169.254.");
}

bool keeps_address(const Config& config, const std::string& address) {
  if (config.node.address != "auto" || !address_is_kept(config.data_dir)) return false;
  const std::string last = load_address(config.data_dir);
  // A bridge of guests may only have had its address sooner than the LAN.
  return (last.empty() || last == address) &&
         std::ranges::none_of(host_addresses(), [&](const HostAddress& one) {
           return one.address == address && one.for_guests;
         });
}

/// A port forward leads to the address that the host has now.
bool may_follow_neighbours(const Config& config) {
  return config.node.address == "auto" && config.node.advertise.empty();
}

/// The address among these whose LAN has `peer`; null if there is none.
const HostAddress* beside(const std::vector<HostAddress>& addresses, const std::string& peer) {
  const auto at = std::ranges::find_if(addresses, [&](const HostAddress& one) {
    return one.broadcasts && one.shares_subnet_with(peer);
  });
  return at == addresses.end() ? nullptr : &*at;
}

bool is_met(const NodeEntry& node) {
  return !node.self && is_reachable(node.view);
}

}  // namespace

Result<std::string> starting_address(const Config& config) {
  return starting_address(config.node.address, config.join, load_address(config.data_dir),
                          address_is_kept(config.data_dir));
}

bool address_is_provisional(const Config& config, const std::string& address) {
  if (!may_follow_neighbours(config) || keeps_address(config, address)) return false;
  // Another host in `join` that is in its subnet confirms it.
  std::vector<std::string> seeds = config.join;
  std::erase_if(seeds, [&](const auto& one) { return one.substr(0, one.find(':')) == address; });
  std::vector<HostAddress> own = host_addresses();
  std::erase_if(own, [&](const HostAddress& one) { return one.address != address; });
  return std::ranges::none_of(seeds, [&](const std::string& one) {
    return beside(own, one.substr(0, one.find(':'))) != nullptr;
  });
}

AddressWatch::AddressWatch(Loop& loop, const Config& config, std::string address, Handlers handlers)
    : loop_(loop),
      config_(config),
      address_(std::move(address)),
      handlers_(std::move(handlers)),
      kept_(keeps_address(config, address_)),
      evidence_(address_evidence(address_, config.join)),
      device_(interface_with(address_)),
      former_device_(interface_with(load_address(config.data_dir))),
      gone_(device_.empty()),
      decision_(loop, [this] { follow_neighbours(); }) {}

Status AddressWatch::save() const {
  return save_address(config_.data_dir, address_, kept_);
}

std::vector<std::string> AddressWatch::devices() const {
  if (config_.node.address != "auto") return {device_, former_device_};
  return {device_, former_device_, interface_with(default_route_address(true))};
}

void AddressWatch::start() {
  follow_members();
}

void AddressWatch::refresh() {
  look_at_address();
  look_for_better_address();
  follow_members();
  if (!others_.empty()) members_changed();
}

// --- The host's addresses and routes -----------------------------------------------------------

/// Another lease of DHCP's, say: nobody reaches this host any more, and its sockets stay bound.
void AddressWatch::look_at_address() {
  const std::string device = interface_with(address_);
  const bool gone = device.empty();
  if (!gone) device_ = device;
  if (!std::exchange(gone_, gone) || !gone) return;  // not for a moment only
  const auto now = choose_address(config_.node.address, config_.join, address_);
  const bool usable = now && can_replace(*now, address_);
  if (usable && (device_.empty() || interface_with(*now) == device_))
    return handlers_.restart_at(*now);
  // The routes need not lead to the device of a kept address.
  for (const HostAddress& one : host_addresses())
    if (kept_ && one.interface == device_ && can_replace(one.address, address_))
      return move_for_good(one.address);
  // Another device will do if it is on the network of the cluster, as after a move to a bridge.
  std::vector<std::string> known = config_.join;
  for (const NodeEntry& node : handlers_.nodes()) known.push_back(node.address.host);
  if (usable && address_evidence(*now, known) == AddressEvidence::kOnLinkWithSeed)
    handlers_.restart_at(*now);
}

/// An agent that started before DHCP answered may have chosen another interface, such as virbr0.
void AddressWatch::look_for_better_address() {
  if (config_.node.address != "auto" || kept_ || evidence_ == AddressEvidence::kOnLinkWithSeed)
    return;
  evidence_ = std::max(evidence_, address_evidence(address_, config_.join));
  const auto better = choose_address(config_.node.address, config_.join, address_);
  if (!better || !can_replace(*better, address_) ||
      address_evidence(*better, config_.join) <= evidence_)
    return;
  for (const NodeEntry& node : handlers_.nodes())
    if (!node.self && routes_from(address_, node.address.host)) return;  // the cluster uses it
  handlers_.restart_at(*better);
}

// --- The other hosts ---------------------------------------------------------------------------

void AddressWatch::members_changed() {
  if (kept_ || config_.node.address != "auto" || decision_.active()) return;
  decision_.start(std::chrono::milliseconds(kMeetingTimeMs + randombytes_uniform(kMeetingTimeMs)));
}

bool AddressWatch::holds_back(const std::string& peer) {
  const HostAddress* other = beside(others_, peer);
  if (other == nullptr || handlers_.reached()) return false;
  if (std::exchange(dialled_from_, other->address).empty()) decision_.stop();
  members_changed();
  return true;
}

void AddressWatch::follow_members() {
  if (kept_ || config_.node.address != "auto") return;
  const std::vector<HostAddress> all = host_addresses();
  const auto own = std::ranges::find(all, address_, &HostAddress::address);
  kept_ = own != all.end() && std::ranges::any_of(handlers_.nodes(), [&](const NodeEntry& node) {
            return is_met(node) && node.address.host != address_ &&
                   own->shares_subnet_with(node.address.host);
          });
  if (const Status saved = kept_ ? save() : Status{}; !saved)
    log_line(LogLevel::kError, saved.error().message);
  std::vector<HostAddress> others = other_addresses(all, address_, default_route_address(true));
  if (!others.empty() &&
      (kept_ || !address_is_provisional(config_, address_) || handlers_.reached()))
    others.clear();
  listen_at(std::move(others));
}

void AddressWatch::follow_neighbours() {
  follow_members();
  const std::string dialled_from = std::exchange(dialled_from_, {});
  if (std::ranges::count(others_, dialled_from, &HostAddress::address) != 0)
    return move_for_good(dialled_from);
  for (const NodeEntry& node : handlers_.nodes()) {
    if (!is_met(node)) continue;
    const std::string& peer = node.address.host;
    if (const HostAddress* other = beside(others_, peer)) return move_for_good(other->address);
    // Anybody can connect, but only a host with the key becomes a member.
    if (listeners_.contains(called_at_) && (peer == address_ || routes_from(called_at_, peer)))
      return move_for_good(called_at_);
  }
}

void AddressWatch::listen_at(std::vector<HostAddress> others) {
  std::erase_if(listeners_, [&](const auto& one) {
    return std::ranges::count(others, one.first, &HostAddress::address) == 0;
  });
  for (const HostAddress& one : others) {
    if (listeners_.contains(one.address)) continue;
    auto port = BoundSocket::bind({one.address, config_.gossip.port}, true);
    if (!port) continue;
    auto listener =
        Listener::adopt(loop_, port->release(), [this, address = one.address](ByteStream stream) {
          called_at_ = address;
          handlers_.on_stream(std::move(stream));
        });
    if (listener) listeners_.emplace(one.address, std::move(*listener));
  }
  // The agent could not start at an address whose port is taken.
  std::erase_if(others, [&](const HostAddress& one) { return !listeners_.contains(one.address); });
  others_ = std::move(others);
  std::vector<std::string> announced;
  for (const HostAddress& one : others_)
    if (one.broadcasts) announced.push_back(one.address);
  handlers_.on_others(std::move(announced));
}

void AddressWatch::move_for_good(const std::string& address) {
  if (const Status saved = save_address(config_.data_dir, address, true); !saved)
    return log_line(LogLevel::kError, saved.error().message);
  handlers_.restart_at(address);
}

void AddressWatch::report(StatusReport& report) const {
  if (gone_ && interface_with(address_).empty())
    report.warn_here("address_changed", {},
                     "this host is not at " + address_ +
                         " any more, which is where the other hosts connect. Fix its network, "
                         "or correct node.address and restart kith");
  if (std::ranges::count(report.symptoms, "udp_blocked", &Symptom::code) == 0) return;
  const std::vector<HostAddress> others = other_addresses(host_addresses(), address_, {});
  for (const NodeEntry& node : handlers_.nodes()) {
    const HostAddress* other = beside(others, node.address.host);
    const auto blocked = std::ranges::find_if(report.symptoms, [&](const Symptom& one) {
      return one.code == "udp_blocked" && one.subject == node.view.name;
    });
    if (other == nullptr || blocked == report.symptoms.end()) continue;
    std::erase(report.warnings, blocked->text);
    report.symptoms.erase(blocked);
    report.warn_here("address_unreachable", {},
                     node.view.name + " does not reach this host at " + address_ +
                         ", and is on the LAN of " + other->interface + ". Set node.address to " +
                         other->address + " and restart kith");
  }
}

}  // namespace kith
