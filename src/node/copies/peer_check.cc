#include "node/copies/peer_check.h"

#include <algorithm>
#include <utility>

namespace kith {

void PeerCheck::doubt() {
  proven_ = false;
  trial_at_ = Instant::min();
}

void PeerCheck::set_router(Ipv4 router) {
  if (!router.none() && std::exchange(router_, router) != router) doubt();
}

std::vector<Ipv4> PeerCheck::update(const std::vector<LanAddress>& peer, bool lost, Instant now) {
  if (!peer.empty() && std::exchange(peer_, peer) != peer) doubt();
  if (peer.empty() || !lost || !proven_)
    verdict_ = last_ = Verdict::kNone;
  else if (verdict_ == Verdict::kNone)
    verdict_ = Verdict::kAsking;
  // A peer that is the router would take both answers with it.
  if (asked_ || peer.empty() || router_.none() ||
      std::ranges::count(peer, router_, &LanAddress::address) != 0 ||
      (proven_ ? !lost : now < trial_at_))
    return {};
  asked_ = true;
  trial_at_ = now + kTrialEvery;
  std::vector<Ipv4> addresses = {router_};
  for (const LanAddress& one : peer) addresses.push_back(one.address);
  return addresses;
}

void PeerCheck::handle(const ArpAnswers& answers) {
  asked_ = false;
  const bool router = answers.found.contains(router_);
  // Another device may answer for it: a proxy, or one with the same address at this site.
  const bool peer = std::ranges::any_of(answers.found, [&](const auto& answer) {
    return std::ranges::count(peer_, answer.second, &LanAddress::mac) != 0;
  });
  proven_ = proven_ || (router && peer);
  if (verdict_ == Verdict::kNone) return;
  const Verdict seen = peer     ? Verdict::kPeerAnswers
                       : router ? Verdict::kPeerOff
                                : Verdict::kIsolated;
  agreeing_ = std::exchange(last_, seen) == seen ? std::min(agreeing_ + 1, kToAgree) : 1;
  if (peer || agreeing_ == kToAgree) verdict_ = seen;
}

}  // namespace kith
