#include "overlay/wireguard/mesh_device.h"

#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/if_link.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <utility>

#include "overlay/plan/mesh.h"
#include "overlay/vxlan/kernel.h"
#include "overlay/vxlan/kernel_entries.h"
#include "overlay/wireguard/mesh_guard.h"
#include "overlay/wireguard/mesh_sizes.h"

namespace kith {
namespace {

constexpr uint16_t kExclusive = NLM_F_CREATE | NLM_F_EXCL;
/// Each question to a kernel without the module runs modprobe.
constexpr Duration kAskKernelAgain = std::chrono::seconds(30);
constexpr uint32_t kUnreachableMetric = 4000;
constexpr const char* kNoWireguard =
    "its kernel has no WireGuard, and wireguard-go does not run there. Install a kernel with the "
    "module `wireguard`, or install the package wireguard-go and run `kith install`";

NetlinkBytes mesh_link(uint16_t type, uint16_t flags, int index, bool up = false) {
  ifinfomsg info{};
  info.ifi_index = index;
  if (up) info.ifi_flags = info.ifi_change = IFF_UP;
  NetlinkBytes request(type, flags);
  request.body(info);
  return request;
}

/// `index` 0: the route beneath the device's, which holds when the device is gone.
NetlinkBytes mesh_route(uint16_t type, int index, Ipv4 source = {}) {
  rtmsg route{};
  route.rtm_family = AF_INET;
  route.rtm_dst_len = kMeshRange.bits;
  route.rtm_table = RT_TABLE_MAIN;
  route.rtm_protocol = RTPROT_BOOT;
  route.rtm_scope = index == 0 ? RT_SCOPE_UNIVERSE : RT_SCOPE_LINK;
  route.rtm_type = index == 0 ? RTN_UNREACHABLE : RTN_UNICAST;
  NetlinkBytes request(type, type == RTM_NEWROUTE ? kExclusive : uint16_t{0});
  request.body(route).be32(RTA_DST, kMeshRange.base.value);
  if (index == 0)
    request.u32(RTA_PRIORITY, kUnreachableMetric);
  else
    request.u32(RTA_OIF, static_cast<uint32_t>(index)).be32(RTA_PREFSRC, source.value);
  return request;
}

NetlinkBytes mesh_host_address(uint16_t type, int index, Ipv4 address) {
  ifaddrmsg message{};
  message.ifa_family = AF_INET;
  message.ifa_prefixlen = 32;
  message.ifa_index = static_cast<uint32_t>(index);
  NetlinkBytes request(type, type == RTM_NEWADDR ? kExclusive : uint16_t{0});
  request.body(message).be32(IFA_LOCAL, address.value).be32(IFA_ADDRESS, address.value);
  return request;
}

/// Zeroes if there is no such device.
ifreq ask_device(int socket, unsigned long what) {
  ifreq request{};
  std::strncpy(request.ifr_name, kMeshDevice, IFNAMSIZ - 1);
  return ioctl(socket, what, &request) == 0 ? request : ifreq{};
}

void set_device(const char* family, const char* key, int value) {
  std::ofstream(std::string("/proc/sys/net/") + family + "/conf/" + kMeshDevice + "/" + key)
      << value;
}

}  // namespace

Result<std::unique_ptr<MeshDevice>> MeshDevice::open(const MeshSetup& setup) {
  auto netlink = NetlinkSocket::open(NETLINK_ROUTE);
  if (!netlink) return fail(netlink.error());
  auto nft = NftSocket::open();
  if (!nft) return fail(nft.error());
  return std::unique_ptr<MeshDevice>(new MeshDevice(setup, std::move(*netlink), std::move(*nft)));
}

MeshDevice::MeshDevice(const MeshSetup& setup, NetlinkSocket netlink, NftSocket nft)
    : setup_(setup),
      netlink_(std::move(netlink)),
      nft_(std::move(nft)),
      userspace_(userspace_wireguard(kMeshDevice)) {}

std::string MeshDevice::lack(Instant now) {
  if (setup_.vxlan_port == kEncryptedVxlanPort)
    return "its overlay.port is " + std::to_string(kEncryptedVxlanPort) +
           ", which encrypted networks need";
  if (!kernel_ && now >= ask_kernel_at_) {
    ask_kernel_at_ = now + kAskKernelAgain;
    if (auto opened = kernel_wireguard(kMeshDevice)) kernel_ = std::move(*opened);
  }
  return kernel_ || access(wireguard_socket(kMeshDevice).c_str(), F_OK) == 0 ? "" : kNoWireguard;
}

bool MeshDevice::left_over() {
  return (ask_device(netlink_.fd(), SIOCGIFFLAGS).ifr_flags & IFF_UP) != 0 ||
         mesh_guard_rules(nft_) != 0;
}

Status MeshDevice::guard(const Wish& wish) {
  if (const int error = netlink_.ask(mesh_route(RTM_NEWROUTE, 0)); error != 0 && error != EEXIST)
    return fail("cannot add a route to " + kMeshRange.text() + ": " + netlink_.describe(error));
  if (wish == guarded_for_ && guard_rules_ == mesh_guard_rules(nft_)) return {};
  const auto written = write_mesh_guard(nft_, setup_.vxlan_port, wish.closed);
  if (!written) return fail(written.error());
  if (wish.mtu != 0) fit_segments_to_tunnels(nft_, wish.carries_plain ? wish.mtu : 0);
  guarded_for_ = wish;
  guard_rules_ = *written;
  return {};
}

MeshDevice::State MeshDevice::keep(const Wish& wish, const std::vector<WireguardPeer>& peers,
                                   Instant now) {
  State out;
  if (setup_.vxlan_port == kEncryptedVxlanPort && !wish.closed) {
    out.fault = lack(now);  // the guard would close the plain networks
    return out;
  }
  Status done = guard(wish);
  out.guarded = done.has_value();
  if (done) done = set_up(wish.mtu, peers, wish.complete, now, out);
  if (!done) out.fault = done.error().message;
  return out;
}

std::string MeshDevice::port_in_use() const {
  return "another program has its UDP port " + std::to_string(setup_.port) +
         " (overlay.wireguard_port)";
}

Status MeshDevice::set_up(uint32_t mtu, const std::vector<WireguardPeer>& peers, bool prune,
                          Instant now, State& out) {
  if (std::string why = lack(now); !why.empty()) return fail(std::move(why));
  int index = ask_device(netlink_.fd(), SIOCGIFINDEX).ifr_ifindex;
  if (index == 0) {
    if (!kernel_) return fail(kNoWireguard);
    NetlinkBytes request = mesh_link(RTM_NEWLINK, kExclusive, 0);
    request.text(IFLA_IFNAME, kMeshDevice);
    const size_t info = request.open(IFLA_LINKINFO);
    request.text(IFLA_INFO_KIND, "wireguard");
    request.close(info);
    if (const int error = netlink_.ask(std::move(request)); error != 0)
      return fail(std::string("cannot create ") + kMeshDevice + ": " + netlink_.describe(error));
    index = ask_device(netlink_.fd(), SIOCGIFINDEX).ifr_ifindex;
  }
  auto device = kernel_ ? kernel_->read() : fail(kNoWireguard);
  out.userspace = !device;
  if (out.userspace) device = userspace_->read();
  if (!device) {
    if (kernel_) ask_kernel_at_ = now;  // a module that was loaded again has another family id
    kernel_.reset();
    return fail(device.error());
  }
  out.peers = device->peers;
  out.index = static_cast<unsigned>(index);

  Wireguard& wireguard = out.userspace ? *userspace_ : *kernel_;
  Wireguard::Update update;
  if (device->private_key != setup_.private_key) update.private_key = setup_.private_key;
  // First, or the first handshakes would tell the peers another port.
  const Status listens =
      device->port == setup_.port ? Status{} : wireguard.write({.port = setup_.port});
  update.peers = wireguard_changes(device->peers, peers, prune);
  if (update.private_key || !update.peers.empty())
    if (Status written = wireguard.write(update); !written) return written;
  if (!listens)
    return listens.error().code == ErrorCode::kConflict ? Status(fail(port_in_use())) : listens;
  if (Status raised = raise(index, mtu); !raised) return raised;
  Status addressed = add_addresses(index);
  out.addressed = addressed.has_value();
  return addressed;
}

Status MeshDevice::raise(int index, uint32_t mtu) {
  if (std::exchange(prepared_, index) != index) {
    set_device("ipv6", "disable_ipv6", 1);
    set_device("ipv4", "send_redirects", 0);
    set_device("ipv4", "accept_redirects", 0);
    remove_addresses(index, false);  // of an earlier identity of this host
  }
  set_device("ipv4", "forwarding", 1);  // to relay; a change of ip_forward overwrites it
  const bool up = (ask_device(netlink_.fd(), SIOCGIFFLAGS).ifr_flags & IFF_UP) != 0;
  const bool sized = mtu == 0 || std::cmp_equal(ask_device(netlink_.fd(), SIOCGIFMTU).ifr_mtu, mtu);
  if (up && sized) return {};
  NetlinkBytes request = mesh_link(RTM_SETLINK, 0, index, true);
  if (!sized) request.u32(IFLA_MTU, mtu);
  const int error = netlink_.ask(std::move(request));
  if (error == 0) return {};
  return fail(error == EADDRINUSE ? port_in_use()
                                  : std::string(kMeshDevice) + ": " + netlink_.describe(error));
}

Status MeshDevice::add_addresses(int index) {
  std::vector<NetlinkBytes> requests;
  for (const Ipv4 address : {mesh_address(setup_.self), direct_address(setup_.self)})
    requests.push_back(mesh_host_address(RTM_NEWADDR, index, address));
  requests.push_back(mesh_route(RTM_NEWROUTE, index, mesh_address(setup_.self)));
  for (const auto& [place, error] : netlink_.ask_all(std::move(requests)))
    if (error != EEXIST)
      return fail(std::string("addresses of ") + kMeshDevice + ": " + netlink_.describe(error));
  return {};
}

void MeshDevice::remove_addresses(int index, bool all) {
  ifaddrmsg any{};
  any.ifa_family = AF_INET;
  NetlinkBytes request(RTM_GETADDR, 0);
  request.body(any);
  std::vector<NetlinkBytes> removals;
  (void)netlink_.dump(request, [&](const nlmsghdr&, ByteView rest) {
    if (std::cmp_not_equal(head_of<ifaddrmsg>(rest).ifa_index, index)) return;
    const Ipv4 address = ipv4_of(find_attribute(rest, IFA_LOCAL));
    if (all || (address != mesh_address(setup_.self) && address != direct_address(setup_.self)))
      removals.push_back(mesh_host_address(RTM_DELADDR, index, address));
  });
  (void)netlink_.ask_all(std::move(removals));
}

bool MeshDevice::remove(bool any_port) {
  auto kernel = OverlayKernel::open();
  const auto links = kernel ? kernel->links() : fail(kernel.error());
  const auto needs_it = [&](const auto& link) {
    return link.first.starts_with(kPortPrefix) &&
           (any_port || link.second.port == kEncryptedVxlanPort ||
            link.second.local == kSourceByRoute || in_mesh(link.second.local));
  };
  if (!links || std::ranges::any_of(*links, needs_it)) return false;
  if (const auto at = links->find(kMeshDevice); at != links->end() && at->second.kind != "tun") {
    (void)kernel->remove(at->second);
  } else if (at != links->end()) {  // wireguard-go would exit without its device
    if (const auto device = userspace_->read())
      (void)userspace_->write({WireguardKey{}, 0, wireguard_changes(device->peers, {}, true)});
    remove_addresses(at->second.index, true);
    ifinfomsg down{};
    down.ifi_index = at->second.index;
    down.ifi_change = IFF_UP;
    NetlinkBytes request(RTM_SETLINK, 0);
    request.body(down);
    (void)netlink_.ask(std::move(request));
  }
  (void)netlink_.ask(mesh_route(RTM_DELROUTE, 0));
  guard_rules_.reset();
  fit_segments_to_tunnels(nft_, 0);
  return remove_mesh_guard(nft_).has_value();
}

}  // namespace kith
