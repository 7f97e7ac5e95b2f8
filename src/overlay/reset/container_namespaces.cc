#include "overlay/reset/container_namespaces.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/socket.h>

#include <linux/rtnetlink.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <thread>

#include "io/handover.h"
#include "overlay/netlink/bridge_settings.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/plan/forwarding.h"
#include "overlay/vxlan/kernel_entries.h"

namespace kith {
namespace {

/// The ids of the namespaces at the other end of the ports of kith's bridges.
Result<std::set<uint32_t>> namespaces_on_bridges(NetlinkSocket& socket) {
  std::set<uint32_t> bridges;
  std::multimap<uint32_t, uint32_t> by_bridge;
  NetlinkBytes request(RTM_GETLINK, 0);
  request.body(ifinfomsg{});
  const Status listed = socket.dump(request, [&](const nlmsghdr&, ByteView link) {
    const auto index = static_cast<uint32_t>(head_of<ifinfomsg>(link).ifi_index);
    if (text_of(find_attribute(link, IFLA_IFNAME)).starts_with(kBridgePrefix))
      bridges.insert(index);
    if (const ByteView id = find_attribute(link, IFLA_LINK_NETNSID); !id.empty())
      by_bridge.emplace(u32_of(find_attribute(link, IFLA_MASTER)), u32_of(id));
  });
  if (!listed) return fail(listed.error());
  std::set<uint32_t> out;
  for (const auto& [bridge, id] : by_bridge)
    if (bridges.contains(bridge)) out.insert(id);
  return out;
}

/// Docker mounts each container's network namespace on a file.
std::vector<std::string> mounted_namespaces() {
  std::vector<std::string> out;
  std::ifstream mounts("/proc/self/mounts");
  for (std::string line; std::getline(mounts, line);) {
    std::string source;
    std::string path;
    std::string type;
    std::istringstream(line) >> source >> path >> type;
    if (type == "nsfs") out.push_back(path);
  }
  return out;
}

}  // namespace

Status in_overlay_containers(const std::function<void()>& visit) {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  auto wanted = namespaces_on_bridges(*socket);
  if (!wanted) return fail(wanted.error());
  Status status;
  std::thread([&] {
    for (const std::string& path : mounted_namespaces()) {
      const BoundSocket space(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
      const auto id = namespace_id(*socket, space.fd());
      if (!id || wanted->erase(*id) == 0) continue;
      if (::setns(space.fd(), CLONE_NEWNET) == 0)
        visit();
      else
        status = fail("cannot enter " + path + " (" + std::strerror(errno) +
                      "); install the current kith.service, which allows that");
    }
  }).join();
  return status;
}

}  // namespace kith
