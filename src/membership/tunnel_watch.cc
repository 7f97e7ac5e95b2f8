#include "membership/tunnel_watch.h"

#include <algorithm>

namespace kith {

void TunnelWatch::follow(const std::set<NodeId>& nodes, Instant now) {
  std::erase_if(peers_, [&](const auto& one) { return !nodes.contains(one.first); });
  for (const NodeId& node : nodes) peers_.try_emplace(node, Peer{now});
}

void TunnelWatch::heard(const NodeId& node) {
  if (const auto at = peers_.find(node); at != peers_.end()) at->second.heard = true;
}

void TunnelWatch::answered(const NodeId& node) {
  if (blocked(node)) ++changes_;
  if (const auto at = peers_.find(node); at != peers_.end()) at->second = {at->second.ask_at};
}

std::vector<NodeId> TunnelWatch::advance(Instant now) {
  std::vector<NodeId> ask;
  for (auto& [node, peer] : peers_) {
    if (peer.ask_at > now) continue;
    if (peer.waits && peer.heard && peer.unanswered < kBlockedAfter &&
        ++peer.unanswered == kBlockedAfter)
      ++changes_;
    peer = {now + kPause, peer.unanswered, true};
    ask.push_back(node);
  }
  return ask;
}

Instant TunnelWatch::next_deadline() const {
  Instant next = kNever;
  for (const auto& [node, peer] : peers_) next = std::min(next, peer.ask_at);
  return next;
}

bool TunnelWatch::blocked(const NodeId& node) const {
  const auto at = peers_.find(node);
  return at != peers_.end() && at->second.unanswered == kBlockedAfter;
}

}  // namespace kith
