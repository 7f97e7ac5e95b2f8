// WireGuard in the kernel: linux/wireguard.h.

#include <netinet/in.h>

#include <linux/genetlink.h>
#include <linux/wireguard.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "io/address.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/vxlan/kernel_entries.h"
#include "overlay/wireguard/wireguard.h"

namespace kith {
namespace {

template <class T>
T value_in(ByteView bytes) {
  T out{};
  if (!bytes.empty()) std::memcpy(&out, bytes.data(), std::min(bytes.size(), sizeof out));
  return out;
}

/// A peer with many addresses goes on in the next message.
void read_kernel_peer(ByteView attributes, std::vector<WireguardPeer>& peers) {
  const auto key = value_in<WireguardKey>(find_attribute(attributes, WGPEER_A_PUBLIC_KEY));
  if (peers.empty() || peers.back().key != key) peers.push_back({key});
  WireguardPeer& peer = peers.back();
  for_attributes(attributes, [&](uint16_t type, ByteView value) {
    if (type == WGPEER_A_RX_BYTES) peer.received = value_in<uint64_t>(value);
    if (type == WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL) peer.keepalive = value_in<uint16_t>(value);
    if (type == WGPEER_A_ENDPOINT) {
      const auto address = value_in<sockaddr_storage>(value);
      peer.endpoint = from_sockaddr(reinterpret_cast<const sockaddr*>(&address));
    }
    if (type == WGPEER_A_ALLOWEDIPS)
      for_attributes(value, [&](uint16_t, ByteView allowed) {
        peer.addresses.insert(ipv4_of(find_attribute(allowed, WGALLOWEDIP_A_IPADDR)));
      });
  });
}

void add_kernel_peer(const WireguardChange& change, NetlinkBytes& request) {
  const size_t peers = request.open(WGDEVICE_A_PEERS);
  const size_t peer = request.open(0);
  uint32_t flags = 0;
  if (change.remove) flags |= WGPEER_F_REMOVE_ME;
  if (change.replace_addresses) flags |= WGPEER_F_REPLACE_ALLOWEDIPS;
  request.attribute(WGPEER_A_PUBLIC_KEY, change.key).u32(WGPEER_A_FLAGS, flags);
  if (const auto to = to_sockaddr(change.endpoint); to && !change.endpoint.none()) {
    const size_t size = to->ss_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    request.attribute(WGPEER_A_ENDPOINT, bytes_of(*to).first(size));
  }
  if (change.keepalive)
    request.attribute(WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL, bytes_of(*change.keepalive));
  const size_t allowed = request.open(WGPEER_A_ALLOWEDIPS);
  for (const Ipv4 address : change.addresses) {
    const size_t one = request.open(0);
    const uint16_t family = AF_INET;
    request.attribute(WGALLOWEDIP_A_FAMILY, bytes_of(family))
        .be32(WGALLOWEDIP_A_IPADDR, address.value)
        .u8(WGALLOWEDIP_A_CIDR_MASK, 32);
    request.close(one);
  }
  request.close(allowed);
  request.close(peer);
  request.close(peers);
}

class KernelWireguard final : public Wireguard {
 public:
  KernelWireguard(NetlinkSocket socket, uint16_t family, std::string device)
      : socket_(std::move(socket)), family_(family), device_(std::move(device)) {}

  Result<Device> read() override {
    Device out;
    const Status dumped = socket_.dump(request(WG_CMD_GET_DEVICE), [&](const nlmsghdr&,
                                                                       ByteView rest) {
      (void)head_of<genlmsghdr>(rest);
      for_attributes(rest, [&](uint16_t type, ByteView value) {
        if (type == WGDEVICE_A_PRIVATE_KEY) out.private_key = value_in<WireguardKey>(value);
        if (type == WGDEVICE_A_LISTEN_PORT) out.port = value_in<uint16_t>(value);
        if (type == WGDEVICE_A_PEERS)
          for_attributes(value, [&](uint16_t, ByteView one) { read_kernel_peer(one, out.peers); });
      });
    });
    if (!dumped) return fail(dumped.error());
    return out;
  }

  Status write(const Update& update) override {
    std::vector<NetlinkBytes> requests;
    const auto next = [&]() -> NetlinkBytes& {
      return requests.emplace_back(request(WG_CMD_SET_DEVICE));
    };
    if (update.private_key) next().attribute(WGDEVICE_A_PRIVATE_KEY, *update.private_key);
    if (update.port) next().attribute(WGDEVICE_A_LISTEN_PORT, bytes_of(*update.port));
    for (const WireguardChange& change : update.peers) add_kernel_peer(change, next());
    const auto refused = socket_.ask_all(std::move(requests));
    if (refused.empty()) return {};
    const int error = refused.front().second;
    return fail(error == EADDRINUSE ? ErrorCode::kConflict : ErrorCode::kFailed,
                socket_.describe(error));
  }

 private:
  [[nodiscard]] NetlinkBytes request(uint8_t command) const {
    NetlinkBytes out(family_, 0);
    out.body(genlmsghdr{command, WG_GENL_VERSION, 0}).text(WGDEVICE_A_IFNAME, device_);
    return out;
  }

  NetlinkSocket socket_;
  uint16_t family_;
  std::string device_;
};

}  // namespace

Result<std::unique_ptr<Wireguard>> kernel_wireguard(const std::string& device) {
  auto socket = NetlinkSocket::open(NETLINK_GENERIC);
  if (!socket) return fail(socket.error());
  NetlinkBytes by_name(GENL_ID_CTRL, 0);
  by_name.body(genlmsghdr{CTRL_CMD_GETFAMILY, 1, 0}).text(CTRL_ATTR_FAMILY_NAME, WG_GENL_NAME);
  (void)socket->ask(std::move(by_name));  // loads the module
  NetlinkBytes all(GENL_ID_CTRL, 0);
  all.body(genlmsghdr{CTRL_CMD_GETFAMILY, 1, 0});
  uint16_t family = 0;
  const Status listed = socket->dump(all, [&](const nlmsghdr&, ByteView rest) {
    (void)head_of<genlmsghdr>(rest);
    if (text_of(find_attribute(rest, CTRL_ATTR_FAMILY_NAME)) == WG_GENL_NAME)
      family = value_in<uint16_t>(find_attribute(rest, CTRL_ATTR_FAMILY_ID));
  });
  if (!listed) return fail(listed.error());
  if (family == 0) return fail(ErrorCode::kNotFound, "this kernel has no WireGuard");
  return std::unique_ptr<Wireguard>(
      std::make_unique<KernelWireguard>(std::move(*socket), family, device));
}

}  // namespace kith
