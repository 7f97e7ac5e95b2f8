#include "overlay/plan/forwarding.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/hash.h"
#include "overlay/plan/reserved_addresses.h"
#include "state/ingress.h"

namespace kith {
namespace {

constexpr size_t kIdInName = 10;

uint32_t link_mtu(const OverlayConfig& config, uint32_t underlay_mtu) {
  return config.mtu != 0 ? config.mtu : underlay_mtu != 0 ? underlay_mtu : kEthernetMtu;
}

bool usable(const Mac& mac) {
  return !mac.none() && (mac.bytes[0] & 1) == 0;  // the low bit: a group, not one
}

std::optional<Ipv4Prefix> slice_in(const NetworkDoc& network, const OverlayHost& host) {
  return host.index ? slice_of(network, *host.index) : std::nullopt;
}

/// Another host that packets can go to.
struct Peer {
  const OverlayHost* host;
  UnderlayAddress address;
  const HostRecords* records;  ///< null: it runs nothing
};

/// In the order of their slices. What a host says of itself is not checked before, and the kernel
/// refuses a whole network for one entry: only addresses of the family of `local`.
std::vector<Peer> peers_of(const OverlayView& view, const UnderlayAddress& local, bool encrypted) {
  std::vector<Peer> out;
  for (const auto& [node, host] : view.hosts) {
    const bool tunnelled = encrypted || view.ways.tunnelled(node);
    const UnderlayAddress address =
        UnderlayAddress::parse(tunnelled ? mesh_address(node).text() : host.address);
    if (node == view.self || host.address.empty() || address.size == 0 ||
        address.size != local.size || (!tunnelled && view.ways.of(node) == Way::kUnknown))
      continue;
    const auto records = view.records.find(node);
    out.push_back(
        {&host, address, records == view.records.end() ? nullptr : records->second.get()});
  }
  std::ranges::sort(out, {},
                    [](const Peer& peer) { return std::tie(peer.host->index, peer.address); });
  return out;
}

/// Somebody who says to have an address. Of those that say it of one, the first of these counts.
struct Claim {
  /// The loser of an index goes on using its addresses until it has others, and whoever owns that
  /// slice now goes before.
  /// A fixed address goes to the task that serves, wherever its slice is.
  enum Kind : uint8_t { kBridge, kServing, kInSlice, kElsewhere, kOnLostHost };
  RemoteEntry entry;
  Kind kind;
  bool operator<(const Claim& other) const {
    return std::tie(entry.address, kind, entry.peer, entry.mac) <
           std::tie(other.entry.address, other.kind, other.entry.peer, other.entry.mac);
  }
};

Claim::Kind fixed_claim(const OverlayHost& host, const Attached& task) {
  if (host.liveness != Liveness::kAlive || task.unconfirmed) return Claim::kOnLostHost;
  return task.running && !task.stopping ? Claim::kServing : Claim::kElsewhere;
}

/// The fixed addresses that containers of this host use.
std::set<Ipv4> fixed_here(const OverlayView& view, uint64_t network,
                          const ReservedAddresses& fixed) {
  std::set<Ipv4> out;
  const auto own = view.records.find(view.self);
  if (fixed.empty() || own == view.records.end()) return out;
  for (const Attached& one : own->second->attached)
    if (one.network == network && one.running && !one.stopping && fixed.contains(one.address))
      out.insert(one.address);
  return out;
}

std::vector<Claim> claims_in(const OverlayView& view, const NetworkDoc& network,
                             const OverlayHost& self, const std::vector<Peer>& peers) {
  std::vector<Claim> out;
  const uint64_t id = stable_hash(network.id);
  const auto own = slice_in(network, self);
  const ReservedAddresses fixed = reserved_on_overlay(view.services, network);
  const std::set<Ipv4> here = fixed_here(view, id, fixed);
  for (const Peer& peer : peers) {
    const auto slice = slice_in(network, *peer.host);
    if (slice && peer.host->liveness != Liveness::kLeft) {
      const Ipv4 bridge = bridge_address(*slice);
      out.push_back({{bridge, Mac::of(bridge), peer.address}, Claim::kBridge});
    }
    if (peer.records == nullptr) continue;
    for (const Attached& one : peer.records->attached) {
      if (one.network != id || !network.subnet.contains(one.address) || !usable(one.mac)) continue;
      if (fixed.contains(one.address)) {
        if (!here.contains(one.address))
          out.push_back({{one.address, one.mac, peer.address}, fixed_claim(*peer.host, one)});
        continue;
      }
      // What the loser of our index still uses may be given to a container of ours.
      if (own && own->contains(one.address)) continue;
      const bool in_slice = slice && slice->contains(one.address);
      out.push_back(
          {{one.address, one.mac, peer.address}, in_slice ? Claim::kInSlice : Claim::kElsewhere});
    }
  }
  return out;
}

/// By address, each once.
std::vector<RemoteEntry> entries_of(std::vector<Claim> claims) {
  // They mostly come in order.
  if (!std::is_sorted(claims.begin(), claims.end())) std::sort(claims.begin(), claims.end());
  std::vector<RemoteEntry> out;
  out.reserve(claims.size());
  for (const Claim& claim : claims)
    if (out.empty() || out.back().address != claim.entry.address) out.push_back(claim.entry);
  return out;
}

/// See HostNetwork::source.
std::string source_of(const OverlayView& view, bool encrypted) {
  if (encrypted || view.ways.all_tunnelled) return mesh_address(view.self).text();
  const auto tunnelled = [&](const auto& one) { return view.ways.tunnelled(one.first); };
  return std::ranges::any_of(view.ways.to, tunnelled) ? kSourceByRoute : "";
}

std::string device(std::string_view prefix, const std::string& network_id) {
  return std::string(prefix) + network_id.substr(0, kIdInName);
}

}  // namespace

UnderlayAddress UnderlayAddress::of(ByteView bytes) {
  UnderlayAddress out;
  if (bytes.size() != 4 && bytes.size() != 16) return out;
  std::ranges::copy(bytes, out.bytes.begin());
  out.size = static_cast<uint8_t>(bytes.size());
  return out;
}

UnderlayAddress UnderlayAddress::parse(const std::string& text) {
  UnderlayAddress out;
  if (inet_pton(AF_INET, text.c_str(), out.bytes.data()) == 1)
    out.size = 4;
  else if (inet_pton(AF_INET6, text.c_str(), out.bytes.data()) == 1)
    out.size = 16;
  return out;
}

std::string UnderlayAddress::text() const {
  char text[INET6_ADDRSTRLEN] = {};
  if (size != 0) inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes.data(), text, sizeof text);
  return text;
}

std::string bridge_name(const std::string& network_id) {
  return device(kBridgePrefix, network_id);
}
std::string port_name(const std::string& network_id) {
  return device(kPortPrefix, network_id);
}

uint32_t vxlan_overhead(const std::string& underlay_address) {
  return underlay_address.find(':') == std::string::npos ? 50 : 70;
}

uint32_t network_mtu(const NetworkDoc& network, const OverlayConfig& config, uint32_t underlay_mtu,
                     const std::string& underlay_address, bool tunnelled) {
  const auto asked = network.options.find(std::string(kMtuOption));
  uint32_t mtu = 0;
  if (asked != network.options.end()) {
    const std::string& text = asked->second;
    std::from_chars(text.data(), text.data() + text.size(), mtu);
  }
  if (mtu != 0) return mtu;
  if (network.max_link_mtu != 0) underlay_mtu = std::min(underlay_mtu, network.max_link_mtu);
  if (tunnelled) return mesh_mtu(config, underlay_mtu) - vxlan_overhead(kSourceByRoute);
  return link_mtu(config, underlay_mtu) - vxlan_overhead(underlay_address);
}

std::string oversize_text(const NetworkDoc& network, const OverlayConfig& config, uint32_t mtu,
                          const NodeInfo& peer) {
  if (peer.mtu < kLeastMtu) return {};
  const uint32_t fits = peer.mtu - vxlan_overhead(peer.host_address);
  if (mtu <= fits) return {};
  const auto own_name = network.labels.find(kIngressNameLabel);
  const bool ingress = network.id == kIngressId;
  const std::string& name =
      ingress && own_name != network.labels.end() ? own_name->second : network.name;
  const bool by_option = network.options.contains(std::string(kMtuOption));
  return "network " + name + " has an MTU of " + std::to_string(mtu) + " on this host, but the " +
         "link of " + peer.name + " carries only " + std::to_string(fits) +
         ", so larger packets are lost. " +
         (!by_option && config.mtu > peer.mtu
              ? "Set overlay.mtu: auto on every host, and restart its agent. Then remove "
              : "Remove ") +
         (ingress ? "the services that publish ports" : "its services and containers") +
         ". Once no host shows this warning, run `docker network rm " + name +
         "` through kith's socket, and create them again" +
         (by_option ? " without the option " + std::string(kMtuOption) : "");
}

uint32_t mesh_mtu(const OverlayConfig& config, uint32_t underlay_mtu) {
  return link_mtu(config, underlay_mtu) - kWireguardOverhead;
}

HostOverlay host_overlay(const OverlayView& view, const OverlayConfig& config,
                         const std::set<std::string>& needed, uint32_t underlay_mtu) {
  HostOverlay out;
  const auto found = view.hosts.find(view.self);
  if (found == view.hosts.end() || found->second.address.empty()) return out;
  const OverlayHost& self = found->second;
  out.local = self.address;
  out.port = config.port;
  if (!self.index) return out;
  out.tunnelled_mtu = network_mtu({}, config, underlay_mtu, out.local, true);
  std::array<std::optional<std::vector<Peer>>, 2> known_peers;  // plain, encrypted
  const auto vnis = settle_vnis(view.networks);
  for (const std::string& id : needed) {
    const auto known = network_by_id(view.networks, id);
    const auto vni = vnis.find(id);
    if (!known || vni == vnis.end()) continue;
    const NetworkDoc& doc = *known;
    HostNetwork network;
    network.id = doc.id;
    network.name = doc.name;
    network.bridge = bridge_name(doc.id);
    network.port = port_name(doc.id);
    network.vni = vni->second;
    network.subnet = doc.subnet;
    network.internal = doc.internal;
    network.encrypted = doc.encrypted();
    network.source = source_of(view, network.encrypted);
    network.mtu =
        network_mtu(doc, config, underlay_mtu, out.local,
                    network.encrypted || doc.fits_tunnels.value_or(view.ways.older_fit_tunnels));
    auto& cached = known_peers[network.encrypted ? 1 : 0];
    if (!cached)
      cached = peers_of(view,
                        UnderlayAddress::parse(network.source.empty() ? out.local : network.source),
                        network.encrypted);
    const std::vector<Peer>& peers = *cached;
    network.sliced = doc.sliced();
    if (doc.small())
      network.shared_gateway = doc.gateway;
    else
      network.addresses = {doc.gateway, resolver_address(doc)};
    for (const auto& [service, address] : service_addresses(doc, view.services))
      network.addresses.push_back(address);
    if (const auto slice = slice_of(doc, *self.index))
      network.slice = *slice;
    else
      network.fault = "network " + doc.name + ": its subnet " + doc.subnet.text() +
                      " has no slice for node index " + std::to_string(*self.index) +
                      ": only for up to " + std::to_string(last_index(doc)) +
                      "; recreate it with a larger --subnet";
    for (const Peer& peer : peers)
      if (peer.host->liveness != Liveness::kLeft && slice_in(doc, *peer.host))
        network.flood.push_back(peer.address);
    std::ranges::sort(network.flood);
    const auto [first, last] = std::ranges::unique(network.flood);
    network.flood.erase(first, last);
    network.remotes = entries_of(claims_in(view, doc, self, peers));
    out.networks.push_back(std::move(network));
  }
  return out;
}

}  // namespace kith
