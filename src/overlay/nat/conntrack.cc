#include "overlay/nat/conntrack.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sched.h>

#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <functional>
#include <map>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "io/handover.h"
#include "overlay/netlink/host_listeners.h"
#include "overlay/netlink/netlink_bytes.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith {
namespace {

constexpr size_t kFixedHeader = NLMSG_ALIGN(sizeof(nfgenmsg));

NetlinkBytes request(uint16_t type) {
  NetlinkBytes out(static_cast<uint16_t>(NFNL_SUBSYS_CTNETLINK << 8 | type), 0);
  nfgenmsg generic{};
  generic.nfgen_family = AF_INET;
  out.body(generic);
  return out;
}

uint32_t big_endian_at(ByteView value) {
  return ntohl(u32_of(value));
}

/// Whether it was sent to one of `gone`, and would not miss it.
bool is_forgotten(ByteView connection, const std::set<Ipv4>& gone,
                  const std::set<PortKey>& unrelayed, const std::vector<Ipv4>& doubted) {
  const uint32_t status = big_endian_at(find_attribute(connection, CTA_STATUS));
  if ((status & IPS_DST_NAT) == 0) return false;
  const ByteView reply = find_attribute(connection, CTA_TUPLE_REPLY);
  const Ipv4 replica{
      big_endian_at(find_attribute(find_attribute(reply, CTA_TUPLE_IP), CTA_IP_V4_SRC))};
  const ByteView ends = find_attribute(reply, CTA_TUPLE_PROTO);
  const ByteView port = find_attribute(ends, CTA_PROTO_SRC_PORT);
  const int number = port.size() < 2 ? 0 : port[0] << 8 | port[1];
  const auto was_relayed = [&](const PortKey& key) {
    return key.address == replica && key.port <= number && number <= key.last();
  };
  if (!gone.contains(replica) && std::ranges::none_of(unrelayed, was_relayed)) return false;
  if ((status & IPS_SEEN_REPLY) == 0) return true;
  const ByteView protocol = find_attribute(ends, CTA_PROTO_NUM);
  return !protocol.empty() && protocol[0] == IPPROTO_UDP &&
         !std::ranges::binary_search(doubted, replica);
}

/// Whether it came before the rule that would send it on, and still comes.
bool is_left_behind(ByteView connection, const NewlyLed& led) {
  const uint32_t status = big_endian_at(find_attribute(connection, CTA_STATUS));
  if ((status & (IPS_DST_NAT | IPS_SEEN_REPLY)) != 0) return false;
  const ByteView original = find_attribute(connection, CTA_TUPLE_ORIG);
  const ByteView ends = find_attribute(original, CTA_TUPLE_PROTO);
  const ByteView protocol = find_attribute(ends, CTA_PROTO_NUM);
  const ByteView port = find_attribute(ends, CTA_PROTO_DST_PORT);
  if (protocol.size() != 1 || protocol[0] == IPPROTO_TCP || port.size() < 2) return false;
  const Ipv4 to{
      big_endian_at(find_attribute(find_attribute(original, CTA_TUPLE_IP), CTA_IP_V4_DST))};
  const int number = port[0] << 8 | port[1];
  return led.addresses.contains(to) || std::ranges::any_of(led.ports, [&](const PortKey& key) {
           return static_cast<uint8_t>(key.protocol) == protocol[0] && key.port <= number &&
                  number <= key.last();
         });
}

NetlinkBytes deletion_of(ByteView connection) {
  NetlinkBytes one = request(IPCTNL_MSG_CT_DELETE);
  one.attribute(CTA_TUPLE_ORIG | NLA_F_NESTED, find_attribute(connection, CTA_TUPLE_ORIG));
  one.attribute(CTA_ID, find_attribute(connection, CTA_ID));  // not another that took its place
  return one;
}

Status send_deletions(NetlinkSocket& socket, std::vector<NetlinkBytes> deletions) {
  for (const auto& [place, error] : socket.ask_all(std::move(deletions)))
    if (error != ENOENT)  // it ended by itself meanwhile
      return fail("connections: " + socket.describe(error));
  return {};
}

/// `own` is the tuple's source.
TcpEnds ends_of_tuple(ByteView tuple) {
  const ByteView addresses = find_attribute(tuple, CTA_TUPLE_IP);
  const auto port = [&](uint16_t type) {
    const ByteView value = find_attribute(find_attribute(tuple, CTA_TUPLE_PROTO), type);
    return static_cast<uint16_t>(value.size() < 2 ? 0 : value[0] << 8 | value[1]);
  };
  return {{big_endian_at(find_attribute(addresses, CTA_IP_V4_SRC))},
          {big_endian_at(find_attribute(addresses, CTA_IP_V4_DST))},
          port(CTA_PROTO_SRC_PORT),
          port(CTA_PROTO_DST_PORT)};
}

/// Finds the UDP flows that keep a client from the new owner of one of this host's ports.
class StaleUdp {
 public:
  StaleUdp(const NewlyLed& led, const Ruleset& rules) : led_(led), rules_(rules) {}

  bool contains(ByteView connection) {
    const ByteView original = find_attribute(connection, CTA_TUPLE_ORIG);
    const ByteView protocol =
        find_attribute(find_attribute(original, CTA_TUPLE_PROTO), CTA_PROTO_NUM);
    if (protocol.empty() || protocol[0] != IPPROTO_UDP) return false;
    const uint32_t status = big_endian_at(find_attribute(connection, CTA_STATUS));
    // If a container sent first, masquerading kept its port, and the client's packets are replies.
    const bool outbound = (status & IPS_NAT_MASK) == IPS_SRC_NAT;
    const TcpEnds first = ends_of_tuple(original);
    const TcpEnds reply = ends_of_tuple(find_attribute(connection, CTA_TUPLE_REPLY));
    const TcpEnds& asked = outbound ? reply : first;
    const Ipv4 server = outbound ? first.own : reply.own;
    const auto covers = [&](const PortKey& key) {
      return key.protocol == PortProtocol::kUdp && key.port <= asked.peer_port &&
             asked.peer_port <= key.last() && (key.address.none() || key.address == asked.peer);
    };
    const auto is_taken = [&](const PortKey& key) { return covers(key) && !serves(key, server); };
    return (std::ranges::any_of(led_.ports, is_taken) ||
            std::ranges::any_of(led_.released, covers) ||
            ((status & IPS_NAT_MASK) == 0 && std::ranges::any_of(led_.bound, covers))) &&
           publishes_at(asked.peer);
  }

 private:
  [[nodiscard]] bool serves(const PortKey& key, Ipv4 server) const {
    const auto in = [&](const std::map<PortKey, Target>& targets) {
      const auto at = targets.find(key);
      return at != targets.end() && std::ranges::binary_search(at->second.backends, server);
    };
    return in(rules_.ports) || in(rules_.outside) ||
           std::ranges::binary_search(rules_.spared, server);
  }
  bool publishes_at(Ipv4 address) {
    const auto on_it = [&](const OverlayBridge& bridge) {
      return bridge.subnet.contains(address) || bridge.address == address;
    };
    const auto [at, unknown] = addresses_.try_emplace(address);
    if (unknown)
      at->second =
          std::ranges::none_of(rules_.bridges, on_it) && host_has_address({.address = address});
    return at->second;
  }

  const NewlyLed& led_;
  const Ruleset& rules_;
  std::map<Ipv4, bool> addresses_;
};

/// `is_stale` is given each flow of the calling thread's network namespace. How many were deleted.
Result<size_t> delete_flows(const std::function<bool(ByteView)>& is_stale) {
  auto socket = NetlinkSocket::open(NETLINK_NETFILTER);
  if (!socket) return fail(socket.error());
  std::vector<NetlinkBytes> deletions;
  const auto list = [&](const nlmsghdr&, ByteView message) {
    if (message.size() < kFixedHeader) return;
    const ByteView connection = message.subspan(kFixedHeader);
    if (is_stale(connection)) deletions.push_back(deletion_of(connection));
  };
  if (auto listed = socket->scan(request(IPCTNL_MSG_CT_GET), list); !listed)
    return fail(listed.error());
  const size_t count = deletions.size();
  if (auto sent = send_deletions(*socket, std::move(deletions)); !sent) return fail(sent.error());
  return count;
}

/// Swarm balances its ingress ports in a namespace of its own. A flow that it remembers there from
/// before still expects its answers from the old task.
Result<size_t> delete_in_swarms_ingress(const std::set<PortKey>& ports) {
  const BoundSocket space(::open("/run/docker/netns/ingress_sbox", O_RDONLY | O_CLOEXEC));
  const auto is_stale = [&](ByteView connection) {
    const ByteView original = find_attribute(connection, CTA_TUPLE_ORIG);
    const ByteView protocol =
        find_attribute(find_attribute(original, CTA_TUPLE_PROTO), CTA_PROTO_NUM);
    return !protocol.empty() && protocol[0] == IPPROTO_UDP &&
           std::ranges::count(ports, ends_of_tuple(original).peer_port, &PortKey::port) != 0;
  };
  Result<size_t> out = 0;
  std::thread([&] {
    if (::setns(space.fd(), CLONE_NEWNET) != 0) return;
    // Without it, IPVS drops a flow to a removed task for five minutes.
    std::ofstream("/proc/sys/net/ipv4/vs/expire_nodest_conn") << 1;
    out = delete_flows(is_stale);
  }).join();
  return out;
}

/// TCP that is open, or that only the client has closed.
bool client_waits(ByteView connection) {
  const ByteView tcp = find_attribute(find_attribute(connection, CTA_PROTOINFO), CTA_PROTOINFO_TCP);
  const ByteView state = find_attribute(tcp, CTA_PROTOINFO_TCP_STATE);
  const ByteView client = find_attribute(tcp, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL);
  if (state.empty() || client.empty()) return false;
  if (state[0] == TCP_CONNTRACK_FIN_WAIT || state[0] == TCP_CONNTRACK_CLOSE_WAIT)
    return (client[0] & IP_CT_TCP_FLAG_CLOSE_INIT) != 0;
  return state[0] == TCP_CONNTRACK_ESTABLISHED;
}

}  // namespace

void keep_half_closed_connections() {
  constexpr const char* kSetting = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait";
  constexpr int kSeconds = 3600;
  int now = kSeconds;
  std::ifstream(kSetting) >> now;
  if (now < kSeconds) std::ofstream(kSetting) << kSeconds;
}

Result<size_t> forget_connections(const std::set<Ipv4>& gone, const NewlyLed& led,
                                  const Ruleset& rules) {
  if (gone.empty() && led.empty()) return 0;
  StaleUdp stale(led, rules);
  const auto count = delete_flows([&](ByteView connection) {
    return is_forgotten(connection, gone, led.unrelayed, rules.doubted) ||
           is_left_behind(connection, led) || stale.contains(connection);
  });
  if (!count || led.bound.empty()) return count;
  const auto more = delete_in_swarms_ingress(led.bound);
  return more ? *count + *more : more;
}

Result<std::vector<TrackedTcp>> tracked_connections_to(const std::set<Ipv4>& backends) {
  auto socket = NetlinkSocket::open(NETLINK_NETFILTER);
  if (!socket) return fail(socket.error());
  std::vector<TrackedTcp> out;
  const auto list = [&](const nlmsghdr&, ByteView message) {
    if (message.size() < kFixedHeader) return;
    const ByteView connection = message.subspan(kFixedHeader);
    const TcpEnds reply = ends_of_tuple(find_attribute(connection, CTA_TUPLE_REPLY));
    if (!backends.contains(reply.own) || !client_waits(connection)) return;
    out.push_back({{ends_of_tuple(find_attribute(connection, CTA_TUPLE_ORIG)),
                    {reply.peer, reply.own, reply.peer_port, reply.own_port}},
                   Bytes(connection.begin(), connection.end())});
  };
  if (auto listed = socket->scan(request(IPCTNL_MSG_CT_GET), list); !listed)
    return fail(listed.error());
  return out;
}

Status forget_tracked(const std::vector<TrackedTcp>& connections) {
  if (connections.empty()) return {};
  auto socket = NetlinkSocket::open(NETLINK_NETFILTER);
  if (!socket) return fail(socket.error());
  std::vector<NetlinkBytes> deletions;
  for (const TrackedTcp& one : connections) deletions.push_back(deletion_of(one.entry));
  return send_deletions(*socket, std::move(deletions));
}

}  // namespace kith
