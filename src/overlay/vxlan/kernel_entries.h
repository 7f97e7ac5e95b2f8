#pragma once

// What the kernel's tables hold of a network, for the sources of this folder only.

#include <linux/netlink.h>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <cstring>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/ipv4.h"
#include "overlay/netlink/netlink_bytes.h"
#include "overlay/plan/forwarding.h"

namespace kith {

constexpr uint16_t kReplace = NLM_F_CREATE | NLM_F_REPLACE;

/// Takes a family's own struct off the front of a message.
template <class Struct>
Struct head_of(ByteView& bytes) {
  Struct out{};
  if (bytes.size() < sizeof out) return out;
  std::memcpy(&out, bytes.data(), sizeof out);
  bytes = bytes.subspan(std::min<size_t>(NLMSG_ALIGN(sizeof out), bytes.size()));
  return out;
}

[[nodiscard]] Mac mac_of(ByteView value);
[[nodiscard]] Ipv4 ipv4_of(ByteView value);

/// One line of one network's in the kernel's tables.
struct KernelEntry {
  enum Kind : uint8_t {
    kFlood,      ///< of the port: frames to nobody in particular go to this peer too
    kRemote,     ///< of the port: frames to this MAC go to this peer
    kMaster,     ///< of the bridge: frames to this MAC go out by the port
    kNeighbour,  ///< of the bridge: this address has this MAC
  };
  Kind kind = kRemote;
  Mac mac{};
  Ipv4 address{};
  UnderlayAddress peer{};
  auto operator<=>(const KernelEntry&) const = default;
};
using KernelEntries = std::set<KernelEntry>;

[[nodiscard]] KernelEntries entries_of(const HostNetwork& network);
/// What leads from one to the other; `port` and `bridge` are indexes of devices.
[[nodiscard]] std::vector<NetlinkBytes> difference(const KernelEntries& from,
                                                   const KernelEntries& to, int port, int bridge);
/// Nothing: it is not of this network, or not of our making.
[[nodiscard]] std::optional<KernelEntry> read_entry(ByteView bytes, int port, int bridge);

}  // namespace kith
