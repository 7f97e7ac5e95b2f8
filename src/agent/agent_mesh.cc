#include "agent/agent_mesh.h"

#include <sodium.h>

#include <utility>

#include "gossip/crypto.h"

namespace kith {
namespace {

WireguardKey wireguard_private_key(const Identity& identity) {
  WireguardKey key = keyed_hash(identity.seed(), "kith wireguard 1", {});
  key.front() &= 248;  // RFC 7748, section 5
  key.back() = static_cast<uint8_t>((key.back() & 127) | 64);
  return key;
}

}  // namespace

WireguardKey wireguard_public_key(const Identity& identity) {
  WireguardKey key{};
  crypto_scalarmult_base(key.data(), wireguard_private_key(identity).data());
  return key;
}

AgentMesh::AgentMesh(Loop& loop, const Config& config, const Identity& identity,
                     const std::string& address, Rng rng, Handlers handlers)
    : loop_(loop),
      inside_{mesh_address(identity.id()).text(), config.gossip.port},
      handlers_(std::move(handlers)),
      retry_(loop, [this] { listen(); }),
      driver_(loop,
              {identity.id(), wireguard_private_key(identity), config.overlay.wireguard_port,
               config.overlay.port, address.find(':') != address.npos},
              rng, [this](const MeshFacts& facts) {
                if (facts.addressed) listen();
                handlers_.facts(facts);
              }) {}

/// The sockets stay bound while the device is away.
void AgentMesh::listen() {
  fault_.clear();
  if (!udp_) {
    if (auto opened = UdpSocket::open(loop_, inside_, handlers_.datagram))
      udp_.emplace(std::move(*opened));
    else
      fault_ = opened.error().message;
  }
  if (!listener_) {
    if (auto opened = Listener::open(loop_, StreamAddress::at(inside_), {}, handlers_.stream))
      listener_.emplace(std::move(*opened));
    else
      fault_ = opened.error().message;
  }
  if (!fault_.empty()) retry_.start(MeshDriver::kTick);
}

void AgentMesh::send(const Endpoint& to, ByteView datagram) {
  if (udp_) udp_->send(to, datagram);
}

void AgentMesh::report(StatusReport& report) const {
  if (!fault_.empty())
    report.warn_here("tunnel_gossip_failed", {}, "no gossip through the tunnels: " + fault_);
  for (LinkEntry& link : report.links)
    if (link.encrypts != LinkEntry::Encrypts::kNothing)
      link.round_trip = driver_.round_trip(link.id);
}

}  // namespace kith
