#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "overlay/bpf/bpf.h"
#include "overlay/netlink/bridge_settings.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/reset/tcp_ends.h"

namespace kith {

/// The short way of TCP between containers of two hosts: past the host's firewall, once that let a
/// connection begin (shortcut_program.c). The programs stay on the devices, and go on, when the
/// agent ends or this is destroyed; the next one takes the connections over. They go with their
/// devices. Talks to the kernel and waits for nobody else.
class Shortcut {
 public:
  /// Opens it for all containers that are on these bridges and have none yet, and forgets
  /// connections that are over. What fails leaves all with the long way, or with what they had.
  /// On `others`, datagrams are only allowed to be fragmented.
  [[nodiscard]] Status open(const std::vector<std::string>& bridges,
                            const std::vector<std::string>& others = {});
  /// All packets go the long way from now on. Of the connections that knew the short one, those to
  /// a service with several replicas may end: the host has forgotten where it led them.
  [[nodiscard]] static Status close();
  /// The connections on the fast path that lead to one of `peers`. Those to one of `forget` are
  /// taken off it.
  [[nodiscard]] static Result<std::vector<TranslatedTcp>> connections_to(
      const std::set<Ipv4>& peers, const std::set<Ipv4>& forget);

 private:
  struct Programs {
    BpfObject connections, devices, in_hand;
    BpfObject from_container, to_tunnel, from_tunnel, long_way;
  };

  [[nodiscard]] static Result<Programs> load(NetlinkSocket& socket,
                                             const std::vector<BridgePort>& ports);
  [[nodiscard]] Status attach(NetlinkSocket& socket, const BridgePort& port, bool long_way) const;
  [[nodiscard]] Status look_after_connections(const std::vector<BridgePort>& ports) const;

  std::optional<Programs> programs_;
  std::string refused_;  ///< why there are none; the kernel will not think otherwise
};

}  // namespace kith
