#pragma once

#include <functional>
#include <optional>
#include <string>

#include "agent/config.h"
#include "gossip/identity.h"
#include "io/stream.h"
#include "io/udp.h"
#include "overlay/wireguard/mesh_driver.h"
#include "report/entries.h"

namespace kith {

/// It follows from the node's identity, so there is no second secret to store.
[[nodiscard]] WireguardKey wireguard_public_key(const Identity& identity);

/// The agent's WireGuard tunnels, and its gossip sockets inside them.
class AgentMesh {
 public:
  struct Handlers {
    MeshDriver::OnFacts facts;
    UdpSocket::Receive datagram;
    Listener::Accept stream;
  };

  /// `address`: the host's own.
  AgentMesh(Loop& loop, const Config& config, const Identity& identity, const std::string& address,
            Rng rng, Handlers handlers);

  [[nodiscard]] MeshDriver& driver() { return driver_; }
  /// To a mesh address.
  void send(const Endpoint& to, ByteView datagram);
  /// Adds the tunnels' round trips to the node's report.
  void report(StatusReport& report) const;

 private:
  void listen();

  Loop& loop_;
  Endpoint inside_;
  Handlers handlers_;
  std::optional<UdpSocket> udp_;
  std::optional<Listener> listener_;
  std::string fault_;
  Timer retry_;
  MeshDriver driver_;
};

}  // namespace kith
