#include "overlay/plan/path_peers.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/hash.h"
#include "overlay/plan/address_plan.h"

namespace kith {
namespace {

/// Nodes with running containers, by the network that these are on, as Attached has it.
std::map<uint64_t, std::set<NodeId>> users(const OverlayView& view) {
  std::map<uint64_t, std::set<NodeId>> out;
  for (const auto& [node, records] : view.records)
    for (const Attached& attached : records->attached)
      if (attached.running) out[attached.network].insert(node);
  return out;
}

}  // namespace

std::vector<PathPeer> path_peers(const OverlayView& view, const HostOverlay& overlay,
                                 const std::map<std::string, uint32_t>& mtus) {
  std::map<std::pair<NodeId, bool>, PathPeer> out;  // by node, and whether it is encrypted
  const auto used = users(view);
  for (const HostNetwork& network : overlay.networks) {
    const auto mtu = mtus.find(network.id);
    const auto nodes = used.find(stable_hash(network.id));
    const auto doc = network_by_id(view.networks, network.id);
    if (mtu == mtus.end() || nodes == used.end() || !doc || !network.fault.empty()) continue;
    for (const NodeId& node : nodes->second) {
      const auto host = view.hosts.find(node);
      if (node == view.self || host == view.hosts.end()) continue;
      if (host->second.liveness != Liveness::kAlive || !host->second.index) continue;
      const auto slice = slice_of(*doc, *host->second.index);
      if (!slice) continue;
      const bool tunnelled = network.encrypted || view.ways.tunnelled(node);

      // Containers from before the tunnel learn its smaller size by ICMP.
      const uint32_t size = tunnelled ? std::min(mtu->second, overlay.tunnelled_mtu) : mtu->second;
      out.try_emplace({node, network.encrypted},
                      PathPeer{node, host->second.name, network.name, bridge_address(network.slice),
                               bridge_address(*slice), size, tunnelled});
    }
  }
  std::vector<PathPeer> list;
  for (auto& [key, peer] : out) list.push_back(std::move(peer));
  return list;
}

std::set<Ipv4> doubtful_containers(const OverlayView& view,
                                   const std::map<std::string, uint32_t>& mtus) {
  std::map<uint64_t, Ipv4Prefix> subnets;
  for (const auto& [name, network] : view.networks)
    if (mtus.contains(network->id)) subnets[stable_hash(network->id)] = network->subnet;
  std::set<Ipv4> out;
  for (const auto& [node, records] : view.records) {
    const auto host = view.hosts.find(node);
    if (host == view.hosts.end() || host->second.liveness == Liveness::kLeft) continue;
    const bool alive = host->second.liveness == Liveness::kAlive;
    if (alive && records->unconfirmed.empty()) continue;
    for (const Attached& one : records->attached) {
      const auto subnet = subnets.find(one.network);
      if (one.running && (!alive || one.unconfirmed) && subnet != subnets.end() &&
          subnet->second.contains(one.address))
        out.insert(one.address);
    }
  }
  return out;
}

std::map<Ipv4, Ipv4> ping_stand_ins(const OverlayView& view, const std::set<Ipv4>& containers) {
  std::map<Ipv4, Ipv4> out;
  for (const auto& [name, network] : view.networks) {
    if (!network->small() || containers.empty()) continue;
    for (const auto& [node, host] : view.hosts) {
      const auto records = view.records.find(node);
      const auto slice = slice_of(*network, host.index.value_or(0));
      if (records == view.records.end() || !slice) continue;
      for (const Attached& one : records->second->attached)
        if (one.running && (host.liveness != Liveness::kAlive || one.unconfirmed) &&
            network->subnet.contains(one.address) && containers.contains(one.address))
          out[one.address] = bridge_address(*slice);
    }
  }
  return out;
}

PathSites path_sites(const HostOverlay& overlay, const std::map<std::string, uint32_t>& mtus) {
  PathSites out;
  for (const HostNetwork& network : overlay.networks)
    if (network.fault.empty() && mtus.contains(network.id))
      out[bridge_address(network.slice)] = network.sliced;
  return out;
}

std::string path_fault_text(const PathState& fault, uint16_t vxlan_port,
                            const std::string& underlay_address) {
  const PathPeer& peer = fault.peer;
  const std::string what = "the path to " + peer.name + " on network " + peer.network;
  const uint32_t overhead = peer.tunnelled ? vxlan_overhead(kSourceByRoute) + kWireguardOverhead
                                           : vxlan_overhead(underlay_address);
  if (fault.passes != 0)
    return what + " carries packets of up to " + std::to_string(fault.passes) +
           " bytes, and its containers send up to " + std::to_string(peer.mtu) +
           ": set overlay.mtu: " + std::to_string(fault.passes + overhead) +
           " (or its own MTU option) on every host, and create the network anew";
  if (fault.spoiled)
    return what +
           " carries only what has no checksum: a network card spoils them; on both hosts, for the "
           "device that leads to the other: ethtool -K DEVICE tx-checksum-ip-generic off";
  if (peer.tunnelled)
    return what + " carries nothing. If its WireGuard tunnel is up, let the firewalls of both " +
           "hosts accept what comes from the interface " + kMeshDevice;
  const std::string port = "UDP port " + std::to_string(vxlan_port);
  if (fault.hears)
    return what + " is one-way: what that host sends arrives here, and nothing comes back; open " +
           port + " on " + peer.name;
  return what + " carries nothing: open " + port + " between the two hosts, for VXLAN";
}

}  // namespace kith
