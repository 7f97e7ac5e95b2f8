#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/instant.h"
#include "base/result.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/wireguard/wireguard.h"

namespace kith {

struct MeshSetup {
  NodeId self;
  WireguardKey private_key = {};  ///< clamped, as a device reports it
  uint16_t port = 0;
  uint16_t vxlan_port = 0;  ///< of plain networks
  bool ipv6 = false;        ///< of the host's own address
};

/// This host's WireGuard device with its addresses, routes and guard. What is right already is not
/// touched, and all of it stays when this is destroyed. Calls may block.
class MeshDevice {
 public:
  /// As in MeshPlan.
  struct Wish {
    uint32_t mtu = 0;
    bool complete = false;
    bool closed = false;
    bool carries_plain = false;

    bool operator==(const Wish&) const = default;
  };
  struct State {
    bool guarded = false;
    bool addressed = false;
    bool userspace = false;
    unsigned index = 0;
    std::string fault = {};
    std::vector<WireguardPeer> peers = {};  ///< as they were before this call's changes
  };

  [[nodiscard]] static Result<std::unique_ptr<MeshDevice>> open(const MeshSetup& setup);

  /// Why this host could not encrypt if it were asked to; empty: it could.
  [[nodiscard]] std::string lack(Instant now);
  /// An earlier agent has left something behind.
  [[nodiscard]] bool left_over();
  [[nodiscard]] State keep(const Wish& wish, const std::vector<WireguardPeer>& peers, Instant now);
  /// Does nothing, and is false, while a VXLAN port may need it: one of an encrypted network, or
  /// with `any_port` one of any network.
  [[nodiscard]] bool remove(bool any_port);

 private:
  MeshDevice(const MeshSetup& setup, NetlinkSocket netlink, NftSocket nft);

  [[nodiscard]] Status guard(const Wish& wish);
  [[nodiscard]] Status set_up(uint32_t mtu, const std::vector<WireguardPeer>& peers, bool prune,
                              Instant now, State& out);
  [[nodiscard]] Status raise(int index, uint32_t mtu);
  [[nodiscard]] Status add_addresses(int index);
  void remove_addresses(int index, bool all);
  [[nodiscard]] std::string port_in_use() const;

  MeshSetup setup_;
  NetlinkSocket netlink_;
  NftSocket nft_;
  std::unique_ptr<Wireguard> kernel_;  ///< null: this kernel has none
  std::unique_ptr<Wireguard> userspace_;
  Instant ask_kernel_at_ = Instant::min();
  std::optional<size_t> guard_rules_;  ///< as written
  Wish guarded_for_;
  int prepared_ = 0;  ///< the index of the device whose settings were made
};

}  // namespace kith
