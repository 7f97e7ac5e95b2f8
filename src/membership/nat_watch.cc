#include "membership/nat_watch.h"

#include <algorithm>
#include <utility>

namespace kith {

void NatWatch::remember(const NodeId& node, const Endpoint& address, Finding finding) {
  peers_[node] = {address, finding};
}

void NatWatch::know(const NodeId& node, const Endpoint& address, uint64_t boot, bool present,
                    Instant now) {
  Peer& peer = peers_[node];
  if (peer.address != address) {
    peer = {address};
    ++changes_;
  }
  const bool restarted = std::exchange(peer.boot, boot) != boot;
  const bool returned = !std::exchange(peer.present, present) && present;
  if (restarted) peer.current = false;
  if (!restarted && (!returned || peer.proven_direct())) return;
  peer.asks = 0;
  peer.ask_at = now;
}

void NatWatch::forget(const NodeId& node) {
  changes_ += peers_.erase(node);
}

const NatWatch::Peer* NatWatch::find(const NodeId& node) const {
  const auto at = peers_.find(node);
  return at == peers_.end() ? nullptr : &at->second;
}

void NatWatch::conclude(Peer& peer, Finding finding) {
  peer.current = true;
  if (std::exchange(peer.finding, finding) != finding) ++changes_;
}

void NatWatch::datagram_from(const NodeId& node, const Endpoint& source) {
  const auto at = peers_.find(node);
  if (at == peers_.end() || at->second.proven_direct()) return;
  Peer& peer = at->second;
  if (source.host == peer.address.host) return;
  if (std::exchange(peer.seen_at, source) != source) ++changes_;
  conclude(peer, {Verdict::kTranslated, peer.finding.hides_self, true});
}

void NatWatch::answered(const NodeId& node, const Endpoint& source, const std::string& seen_as) {
  const auto at = peers_.find(node);
  if (at == peers_.end() || at->second.proven_direct()) return;
  Peer& peer = at->second;
  const bool foreign = source.host != peer.address.host;
  if (foreign || seen_as != own_) {
    datagram_from(node, source);
    return conclude(peer, {Verdict::kTranslated, seen_as != own_, foreign});
  }
  // This outranks answers that two neighbours get through their router's outside address.
  peer.seen_at = {};
  peer.ask_at = kNever;
  conclude(peer, {Verdict::kDirect});
}

std::vector<NodeId> NatWatch::advance(Instant now) {
  std::vector<NodeId> ask;
  for (auto& [node, peer] : peers_) {
    if (peer.ask_at > now) continue;
    const Verdict verdict = peer.finding.verdict;
    if (peer.asks >= kQuickAsks && verdict == Verdict::kDirect && !peer.present) {
      peer.ask_at = kNever;  // its silence says nothing about the path
      continue;
    }
    if (peer.asks >= kQuickAsks && verdict != Verdict::kTranslated)
      conclude(peer, {Verdict::kSilent});
    const bool quick = peer.asks < kQuickAsks;
    peer.asks += quick ? 1 : 0;
    peer.ask_at = now + (quick ? kQuickPause : kSlowPause);
    // After two, its outside address is worth a try; after all, its silence counts.
    if (quick && (peer.asks == 2 || peer.asks == kQuickAsks)) ++changes_;
    ask.push_back(node);
  }
  return ask;
}

Instant NatWatch::next_deadline() const {
  Instant next = kNever;
  for (const auto& [node, peer] : peers_) next = std::min(next, peer.ask_at);
  return next;
}

}  // namespace kith
