#include "overlay/bpf/shortcut.h"

#include <net/if.h>
#include <netinet/in.h>

#include <linux/bpf.h>
#include <linux/rtnetlink.h>

#include <time.h>
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <set>

#include "overlay/bpf/bpf_hook.h"
#include "overlay/bpf/shortcut_ends.h"
#include "overlay/shortcut_programs.h"

namespace kith {
namespace {

constexpr std::string_view kTunnel = "vxlan";

constexpr uint32_t kMostEntries = 65'536;  // two a connection; what finds no room goes the long way
constexpr uint32_t kMostDevices = 4096;
constexpr BpfMapShape kConnections{SHORTCUT_MAP,           BPF_MAP_TYPE_HASH, sizeof(shortcut_key),
                                   sizeof(shortcut_value), kMostEntries,      BPF_F_NO_PREALLOC};
constexpr uint32_t kMostFlows = 4096;  // a flow that is pushed out goes the long way once
constexpr BpfMapShape kFlows{"kith_flows_1",       BPF_MAP_TYPE_LRU_HASH,
                             sizeof(shortcut_key), sizeof(shortcut_flow),
                             kMostFlows,           0};
// The kernel takes out what is gone.
constexpr BpfMapShape kDevices{"kith_devices", BPF_MAP_TYPE_DEVMAP_HASH, 4, 4, kMostDevices, 0};
constexpr BpfMapShape kInHand{
    "kith_in_hand", BPF_MAP_TYPE_PERCPU_ARRAY, 4, sizeof(shortcut_syn), 1, 0};

/// How long the host keeps a connection in mind that is silent.
std::chrono::seconds longest_silence() {
  int64_t seconds = 432'000;
  std::ifstream("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established") >> seconds;
  return std::chrono::seconds(seconds);
}

std::chrono::nanoseconds monotonic_clock() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);  // the programs' clock too
  return std::chrono::seconds(now.tv_sec) + std::chrono::nanoseconds(now.tv_nsec);
}

/// 0: there is none.
uint32_t attached_program(NetlinkSocket& socket, const std::vector<BridgePort>& ports) {
  uint32_t id = 0;
  for (const BridgePort& port : ports)
    if (id == 0) id = BpfHook(socket, port.index, BpfSide::kIn).program_id();
  return id;
}

Result<std::vector<ShortcutEntry>> read_shortcuts(const BpfObject& map) {
  Bytes keys;
  Bytes values;
  if (auto read = map.read(sizeof(shortcut_key), sizeof(shortcut_value), keys, values); !read)
    return fail(read.error());
  std::vector<ShortcutEntry> all(keys.size() / sizeof(shortcut_key));
  for (size_t number = 0; number < all.size(); ++number) {
    std::memcpy(&all[number].key, &keys[number * sizeof(shortcut_key)], sizeof(shortcut_key));
    std::memcpy(&all[number].value, &values[number * sizeof(shortcut_value)],
                sizeof(shortcut_value));
  }
  return all;
}

}  // namespace

Status Shortcut::open(const std::vector<std::string>& bridges,
                      const std::vector<std::string>& others) {
  if (bridges.empty() && others.empty()) return {};
  if (!refused_.empty()) return fail(refused_);
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  const auto ports = bridge_ports(*socket);
  if (!ports) return fail(ports.error());
  if (!programs_) {
    auto loaded = load(*socket, *ports);
    if (!loaded) {
      refused_ = loaded.error().message;
      (void)close();  // nobody looks after what is there
      return fail(refused_);
    }
    programs_ = std::move(*loaded);
  }
  std::map<int, bool> long_way;  // by bridge
  for (const auto* names : {&bridges, &others})
    for (const std::string& name : *names)
      long_way[static_cast<int>(if_nametoindex(name.c_str()))] = names == &others;
  Status all;
  for (const BridgePort& port : *ports)
    if (const auto at = long_way.find(port.bridge); at != long_way.end())
      if (auto done = attach(*socket, port, at->second); !done) all = done;
  if (auto done = look_after_connections(*ports); !done) return done;
  return all;
}

Status Shortcut::close() {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  const auto ports = bridge_ports(*socket);
  if (!ports) return fail(ports.error());
  int error = 0;
  for (const BpfSide side : {BpfSide::kOut, BpfSide::kIn})
    for (const BridgePort& port : *ports)
      if (const int refused = BpfHook(*socket, port.index, side).detach();
          refused != 0 && refused != ENODEV)
        error = refused;
  if (error == 0) return {};
  return fail(std::string("cannot detach the eBPF programs, which needs CAP_SYS_ADMIN: ") +
              std::strerror(error));
}

Result<std::vector<TranslatedTcp>> Shortcut::connections_to(const std::set<Ipv4>& peers,
                                                            const std::set<Ipv4>& forget) {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  const auto ports = bridge_ports(*socket);
  if (!ports) return fail(ports.error());
  std::vector<TranslatedTcp> out;
  const uint32_t id = attached_program(*socket, *ports);
  if (id == 0) return out;
  const auto map = BpfObject::map_of(BpfObject::program(id), kConnections);
  if (!map) return fail(map.error());
  const auto all = read_shortcuts(*map);
  if (!all) return fail(all.error());
  for (const auto& [key, value] : *all) {
    const Ipv4 own{ntohl(key.own)};
    const Ipv4 peer{ntohl(key.way == SHORTCUT_OUT ? value.peer : key.peer)};
    if (key.way == SHORTCUT_OUT && peers.contains(peer))
      out.push_back({{own, {ntohl(key.peer)}, ntohs(key.own_port), ntohs(key.peer_port)},
                     {own, peer, ntohs(value.own_port), ntohs(key.peer_port)}});
    if (forget.contains(peer)) (void)map->erase(bytes_of(key));
  }
  return out;
}

/// Connections that another agent's programs know go on.
Result<Shortcut::Programs> Shortcut::load(NetlinkSocket& socket,
                                          const std::vector<BridgePort>& ports) {
  // Without this each agent would put its own beside those of the one before.
  if (auto may = BpfObject::may_find(); !may) return fail(may.error());
  const uint32_t id = attached_program(socket, ports);
  const BpfObject before = id == 0 ? BpfObject::none() : BpfObject::program(id);
  const auto map = [&](const BpfMapShape& shape) -> Result<BpfObject> {
    if (id != 0) {
      auto there = BpfObject::map_of(before, shape);
      if (there || there.error().code != ErrorCode::kNotFound) return there;
    }
    return BpfObject::make_map(shape);
  };
  auto connections = map(kConnections);
  if (!connections) return fail(connections.error());
  auto devices = map(kDevices);
  if (!devices) return fail(devices.error());
  auto in_hand = map(kInHand);
  if (!in_hand) return fail(in_hand.error());
  auto flows = map(kFlows);
  if (!flows) return fail(flows.error());
  const BpfObject::Maps maps = {{"connections", &*connections},
                                {"flows", &*flows},
                                {"devices", &*devices},
                                {"in_hand", &*in_hand}};
  auto from_container = BpfObject::load("kith_container", kFromContainer, kFromContainerMaps, maps);
  if (!from_container) return fail(from_container.error());
  auto to_tunnel = BpfObject::load("kith_to_tunnel", kToTunnel, kToTunnelMaps, maps);
  if (!to_tunnel) return fail(to_tunnel.error());
  auto from_tunnel = BpfObject::load("kith_tunnel", kFromTunnel, kFromTunnelMaps, maps);
  if (!from_tunnel) return fail(from_tunnel.error());
  auto long_way = BpfObject::load("kith_long_way", kLongWay, {}, maps);
  if (!long_way) return fail(long_way.error());
  return Programs{std::move(*connections),    std::move(*devices),   std::move(*in_hand),
                  std::move(*from_container), std::move(*to_tunnel), std::move(*from_tunnel),
                  std::move(*long_way)};
}

Status Shortcut::attach(NetlinkSocket& socket, const BridgePort& port, bool long_way) const {
  const bool tunnel = port.kind == kTunnel;
  // A virtual machine's port, say, has no other end.
  if (!tunnel && (long_way || port.kind != "veth")) return {};
  const auto index = static_cast<uint32_t>(port.index);
  int error = programs_->devices.set(bytes_of(index), bytes_of(index));
  if (error == EINVAL) return {};  // it went meanwhile
  const auto put = [&](BpfSide side, const BpfObject& program) {
    const BpfHook hook(socket, port.index, side);
    if (error == 0 && hook.program_id() != program.program_id()) error = hook.attach(program);
  };
  if (!long_way) put(BpfSide::kIn, tunnel ? programs_->from_tunnel : programs_->from_container);
  // Last, and only where answers will be understood: with it connections begin to go by it.
  if (tunnel) put(BpfSide::kOut, long_way ? programs_->long_way : programs_->to_tunnel);
  if (error == 0 || error == ENODEV) return {};
  return fail(std::string("cannot attach eBPF programs, which needs the kernel module cls_bpf: ") +
              std::strerror(error));
}

/// Forgets those that are over, and has the others go by the tunnel that is there now.
Status Shortcut::look_after_connections(const std::vector<BridgePort>& ports) const {
  const auto& map = programs_->connections;
  auto read = read_shortcuts(map);
  if (!read) return fail(read.error());
  std::vector<ShortcutEntry>& all = *read;
  std::set<uint32_t> devices;
  std::map<int, uint32_t> tunnels;  // by bridge
  for (const BridgePort& port : ports) {
    devices.insert(static_cast<uint32_t>(port.index));
    if (port.kind == kTunnel) tunnels[port.bridge] = static_cast<uint32_t>(port.index);
  }
  for (ShortcutEntry& one : all) {
    if (devices.contains(one.value.tunnel)) continue;
    const auto container =
        std::ranges::find(ports, static_cast<int>(one.value.container), &BridgePort::index);
    if (container == ports.end() || !tunnels.contains(container->bridge)) continue;
    one.value.tunnel = tunnels[container->bridge];
    (void)map.set(bytes_of(one.key), bytes_of(one.value));
  }
  for (const shortcut_key& key :
       ended_shortcuts(all, devices, monotonic_clock(), longest_silence()))
    (void)map.erase(bytes_of(key));  // gone already
  return {};
}

}  // namespace kith
