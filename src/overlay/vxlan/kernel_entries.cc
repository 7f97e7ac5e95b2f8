#include "overlay/vxlan/kernel_entries.h"

#include <arpa/inet.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>

#include <iterator>
#include <utility>

namespace kith {
namespace {

constexpr uint8_t kProtocol = 0x4b;  // of entries that are ours; any above RTPROT_STATIC

NetlinkBytes forwarding(uint16_t type, uint16_t flags, int index, uint8_t entry_flags,
                        uint16_t state, const Mac& mac) {
  ndmsg message{};
  message.ndm_family = AF_BRIDGE;
  message.ndm_ifindex = index;
  message.ndm_state = state;
  message.ndm_flags = entry_flags;
  NetlinkBytes request(type, flags);
  request.body(message).attribute(NDA_LLADDR, mac.bytes);
  return request;
}

NetlinkBytes to_kernel(const KernelEntry& entry, bool there, int port, int bridge) {
  const uint16_t type = there ? RTM_NEWNEIGH : RTM_DELNEIGH;
  const uint16_t replace = there ? kReplace : 0;
  switch (entry.kind) {
    case KernelEntry::kFlood: {
      const uint16_t append = there ? NLM_F_CREATE | NLM_F_APPEND : 0;
      NetlinkBytes request =
          forwarding(type, append, port, NTF_SELF, NUD_PERMANENT | NUD_NOARP, {});
      request.attribute(NDA_DST, entry.peer.view());
      return request;
    }
    case KernelEntry::kRemote: {
      NetlinkBytes request = forwarding(type, replace, port, NTF_SELF | NTF_EXT_LEARNED,
                                        NUD_REACHABLE | NUD_NOARP, entry.mac);
      request.attribute(NDA_DST, entry.peer.view());
      return request;
    }
    case KernelEntry::kMaster:
      return forwarding(type, replace, port, NTF_MASTER, NUD_NOARP, entry.mac);
    case KernelEntry::kNeighbour: {
      ndmsg message{};
      message.ndm_family = AF_INET;
      message.ndm_ifindex = bridge;
      message.ndm_state = NUD_PERMANENT;
      NetlinkBytes request(type, replace);
      request.body(message).be32(NDA_DST, entry.address.value);
      if (there) request.attribute(NDA_LLADDR, entry.mac.bytes).u8(NDA_PROTOCOL, kProtocol);
      return request;
    }
  }
  return {0, 0};
}

}  // namespace

Mac mac_of(ByteView value) {
  Mac out;
  if (value.size() == out.bytes.size()) std::copy(value.begin(), value.end(), out.bytes.begin());
  return out;
}

Ipv4 ipv4_of(ByteView value) {
  return {value.size() == 4 ? ntohl(u32_of(value)) : 0};
}

KernelEntries entries_of(const HostNetwork& network) {
  KernelEntries out;
  for (const UnderlayAddress& peer : network.flood) out.insert({KernelEntry::kFlood, {}, {}, peer});
  for (const RemoteEntry& remote : network.remotes) {
    out.insert({KernelEntry::kRemote, remote.mac, {}, remote.peer});
    out.insert({KernelEntry::kMaster, remote.mac, {}, {}});
    out.insert({KernelEntry::kNeighbour, remote.mac, remote.address, {}});
  }
  return out;
}

/// What goes first, then what comes: by then it may have taken its place.
std::vector<NetlinkBytes> difference(const KernelEntries& from, const KernelEntries& to, int port,
                                     int bridge) {
  std::vector<NetlinkBytes> out;
  std::set<std::pair<KernelEntry::Kind, uint64_t>> kept;
  const auto key_of = [](const KernelEntry& entry) {
    const bool neighbour = entry.kind == KernelEntry::kNeighbour;
    return std::pair(entry.kind, neighbour ? entry.address.value : entry.mac.number());
  };
  for (const KernelEntry& entry : to)
    if (entry.kind != KernelEntry::kFlood) kept.insert(key_of(entry));
  std::vector<KernelEntry> going;
  std::ranges::set_difference(from, to, std::back_inserter(going));
  for (const KernelEntry& entry : going)
    if (!kept.contains(key_of(entry))) out.push_back(to_kernel(entry, false, port, bridge));
  std::vector<KernelEntry> coming;
  std::ranges::set_difference(to, from, std::back_inserter(coming));
  for (const KernelEntry& entry : coming) out.push_back(to_kernel(entry, true, port, bridge));
  return out;
}

/// As the kernel has them, of one network.
std::optional<KernelEntry> read_entry(ByteView bytes, int port, int bridge) {
  const auto head = head_of<ndmsg>(bytes);
  KernelEntry entry;
  ByteView destination;
  for_attributes(bytes, [&](uint16_t type, ByteView value) {
    if (type == NDA_LLADDR) entry.mac = mac_of(value);
    if (type == NDA_DST) destination = value;
  });
  if (head.ndm_family == AF_INET) {
    if (head.ndm_ifindex != bridge || (head.ndm_state & NUD_PERMANENT) == 0) return std::nullopt;
    entry.kind = KernelEntry::kNeighbour;
    entry.address = ipv4_of(destination);
    return entry;
  }
  if (head.ndm_family != AF_BRIDGE || head.ndm_ifindex != port) return std::nullopt;
  if ((head.ndm_flags & NTF_SELF) != 0) {
    entry.peer = UnderlayAddress::of(destination);
    entry.kind = entry.mac.none() ? KernelEntry::kFlood : KernelEntry::kRemote;
    return entry;
  }
  // The port's own address, which the bridge keeps by itself, is permanent.
  if ((head.ndm_state & NUD_PERMANENT) != 0) return std::nullopt;
  entry.kind = KernelEntry::kMaster;
  return entry;
}

}  // namespace kith
