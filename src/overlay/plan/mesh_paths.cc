#include "overlay/plan/mesh_paths.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

/// Two handshakes that cross both fail, so the host with the higher id begins later.
constexpr Duration kGiveWay = std::chrono::milliseconds(300);
constexpr uint64_t kAttemptJitterMs = 800;
/// The first handshakes often arrive before the peer knows this host.
constexpr unsigned kEarlyAttempts = 3;
constexpr Duration kEarlyAttemptPause = std::chrono::milliseconds(900);

}  // namespace

bool MeshPaths::Probe::advance(Instant now) {
  if (now < due) return false;
  if (misses >= kMisses && (up || !tested)) {
    tested = true;
    up = false;
    since = now;
  }
  misses = std::min(misses + 1, kMisses);
  sent = now;
  due = now + kQuickPingPause;
  return true;
}

void MeshPaths::Probe::answered(Duration took, Duration pause, Instant now) {
  round_trip = up ? (3 * round_trip + took) / 4 : took;
  if (!up) since = now;
  tested = up = true;
  misses = 0;
  due = sent + pause;
}

void MeshPaths::set_peers(const std::vector<MeshPeer>& peers, Instant now) {
  std::map<NodeId, Path> before = std::exchange(paths_, {});
  by_address_.clear();
  pause_ = std::ranges::any_of(peers, &MeshPeer::apart) ? kPingPause : kLanPingPause;
  for (const MeshPeer& peer : peers) {
    const auto known = before.find(peer.node);
    const bool fresh = known == before.end() || known->second.peer.key != peer.key;
    Path& path = paths_[peer.node];
    if (!fresh) path = std::move(known->second);
    const bool other_endpoints = path.peer.endpoints != peer.endpoints;
    if (path.peer != peer && path.direct.up) path.direct.due = std::min(path.direct.due, now);
    path.peer = peer;
    by_address_[mesh_address(peer.node)] = peer.node;
    if (other_endpoints) path.attempts = 0;
    if (path.trying.none() && !peer.endpoints.empty()) path.trying = peer.endpoints.front();
    if (fresh) {
      path.direct.due = now + (self_ < peer.node ? Duration{} : kGiveWay);
      path.quiet_since = path.direct.due;
    }
    if (fresh) use_relay(path, peer.relay, now);
  }
  for (auto& [node, path] : paths_) {
    if (node < self_)
      follow_relay(path, now);
    else if (!may_relay(path, path.relay))
      use_relay(path, {}, now);
  }
}

void MeshPaths::answered(Ipv4 from, Duration round_trip, Instant now) {
  const auto node = by_address_.find({from.value & ~1U});
  if (node == by_address_.end()) return;
  Path& path = paths_.at(node->second);
  if (from != node->first) {
    path.direct.answered(round_trip, pause_, now);
    path.attempts = 0;
    path.reset = false;
    path.quiet_since = now;
  } else if (!path.relay.none()) {
    path.relayed.answered(round_trip, pause_, now);
  }
}

void MeshPaths::observe(const std::vector<WireguardPeer>& there, Instant now) {
  std::map<WireguardKey, const WireguardPeer*> by_key;
  for (const WireguardPeer& peer : there) by_key[peer.key] = &peer;
  for (auto& [node, path] : paths_) {
    const auto found = by_key.find(path.peer.key);
    // A new device has no sessions, and the peer sends into the old one until it hears of that.
    if (path.direct.up && (found == by_key.end() || found->second->received < path.received))
      path.direct.due = std::min(path.direct.due, now);
    if (found == by_key.end()) continue;
    const WireguardPeer& peer = *found->second;
    if (std::exchange(path.received, peer.received) >= peer.received) continue;
    path.quiet_since = now;
    path.trying = path.worked = peer.endpoint;  // only an authentic packet counts as received
  }
}

Instant MeshPaths::next_attempt(const Path& path) {
  if (path.direct.up) return kNever;
  const bool early = path.attempts < kEarlyAttempts && path.worked.none();
  const Duration pause = early               ? kEarlyAttemptPause
                         : path.peer.present ? kAttemptPause
                                             : kAbsentAttemptPause;
  // A host that was just lost is not absent for long, if only its address has changed.
  return path.quiet_since + path.jitter +
         (path.attempts < kEarlyAttempts ? std::min(pause, kAttemptPause) : pause);
}

// Adding a peer again also makes WireGuard forget the time of its last handshake, which would lock
// out a host whose clock went back.
void MeshPaths::attempt(Path& path, Instant now) {
  std::vector<Endpoint> endpoints = path.peer.endpoints;
  if (!path.worked.none() && std::ranges::count(endpoints, path.worked) == 0)
    endpoints.push_back(path.worked);
  if (!endpoints.empty()) path.trying = endpoints[path.attempts % endpoints.size()];
  ++path.attempts;
  path.reset = true;
  path.quiet_since = now;
  path.jitter = std::chrono::milliseconds(rng_.below(kAttemptJitterMs));
}

void MeshPaths::use_relay(Path& path, const NodeId& relay, Instant now) {
  if (std::exchange(path.relay, relay) == relay) return;
  path.relayed = {.since = now, .due = relay.none() ? kNever : now};
}

bool MeshPaths::may_relay(const Path& path, const NodeId& relay) const {
  return path.peer.apart && paths_.contains(relay) && relay != path.peer.node;
}

// When the relay fails, the peer returns to a working direct path. Its record may have no other way
// to get here, so this host does the same without being told.
void MeshPaths::follow_relay(Path& path, Instant now) {
  if (!path.relay.none() && path.relayed.tested && !path.relayed.up) path.abandoned = path.relay;
  if (!path.direct.up || path.abandoned != path.peer.relay) path.abandoned = {};
  const bool follows = path.abandoned.none() && may_relay(path, path.peer.relay);
  use_relay(path, follows ? path.peer.relay : NodeId{}, now);
}

void MeshPaths::choose_relay(Path& path, Instant now) {
  const bool relayed = !path.relay.none();
  if (path.direct.up) {
    // An agent that is down would not follow.
    const bool proven = path.peer.present && now - path.direct.since >= path.proof;
    if (!relayed || !(proven || (path.relayed.tested && !path.relayed.up))) return;
    path.left_relay = now;
    return use_relay(path, {}, now);
  }
  if (!path.direct.tested || (relayed && path.relayed.up)) return;
  const auto usable = [&](const NodeId& relay) {
    const auto at = paths_.find(relay);
    return at != paths_.end() && at->second.direct.up &&
           std::ranges::count(path.peer.relays, relay) != 0;
  };
  if (relayed && usable(path.relay) && now - path.relayed.since < kRelayPatience) return;
  if (relayed && !path.relayed.tested && !paths_.at(path.relay).direct.tested) return;
  std::erase_if(path.shunned, [&](const auto& one) { return one.second <= now; });
  for (const NodeId& relay : path.peer.relays) {
    if (relay == path.relay || !usable(relay) || path.shunned.contains(relay)) continue;
    if (relayed && usable(path.relay)) path.shunned[path.relay] = now + kShunned;
    if (!relayed)
      path.proof =
          path.left_relay > now - kLongestProof ? std::min(2 * path.proof, kLongestProof) : kProven;
    return use_relay(path, relay, now);
  }
}

std::vector<MeshPaths::Ping> MeshPaths::advance(Instant now) {
  std::vector<Ping> pings;
  for (auto& [node, path] : paths_) {
    if (path.direct.advance(now)) pings.push_back({direct_address(self_), direct_address(node)});
    if (path.relayed.advance(now)) pings.push_back({mesh_address(self_), mesh_address(node)});
    if (now >= next_attempt(path)) attempt(path, now);
  }
  for (auto& [node, path] : paths_) {
    if (node < self_)
      follow_relay(path, now);
    else if (path.peer.apart)
      choose_relay(path, now);
  }
  return pings;
}

Instant MeshPaths::next_deadline() const {
  Instant next = kNever;
  for (const auto& [node, path] : paths_)
    next = std::min({next, path.direct.due, path.relayed.due, next_attempt(path)});
  return next;
}

std::vector<WireguardPeer> MeshPaths::wanted() const {
  std::map<NodeId, WireguardPeer> peers;
  for (const auto& [node, path] : paths_) {
    // A keepalive begins a handshake at once, so it waits until there has been one.
    const bool keep = path.peer.apart && !path.worked.none();
    peers[node] = {path.peer.key,          path.trying,
                   {direct_address(node)}, keep ? kKeepaliveSeconds : uint16_t{0},
                   path.received,          path.reset};
  }
  for (const auto& [node, path] : paths_)
    peers.at(path.relay.none() ? node : path.relay).addresses.insert(mesh_address(node));
  std::vector<WireguardPeer> out;
  for (auto& [node, peer] : peers) out.push_back(std::move(peer));
  return out;
}

void MeshPaths::resets_taken() {
  for (auto& [node, path] : paths_) path.reset = false;
}

std::map<NodeId, MeshLink> MeshPaths::links() const {
  std::map<NodeId, MeshLink> out;
  for (const auto& [node, path] : paths_)
    out[node] = {path.in_use().tested, path.in_use().up, path.direct.up, path.relay, path.worked};
  return out;
}

std::optional<Duration> MeshPaths::round_trip(const NodeId& node) const {
  const auto at = paths_.find(node);
  if (at == paths_.end() || !at->second.in_use().up) return std::nullopt;
  return at->second.in_use().round_trip;
}

}  // namespace kith
