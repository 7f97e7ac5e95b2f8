#include "overlay/lan/floating_driver.h"

#include <linux/rtnetlink.h>

#include <algorithm>

namespace kith {

FloatingDriver::FloatingDriver(Loop& loop, OnFacts on_facts)
    : loop_(loop),
      on_facts_(std::move(on_facts)),
      timer_(loop, [this] { advance(); }),
      reread_(loop,
              [this] {
                read_links();
                advance();
              }),
      news_(NetlinkSocket::open(NETLINK_ROUTE,
                                {RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV4_ROUTE})) {
  if (news_) watch_.emplace(loop, news_->fd(), [this] { read_news(); });
  read_links();
  for (const Ipv4 address : links_.floating) {
    const LanLink* link = links_.carrying(address);
    if (link == nullptr) continue;
    plan_.wishes.push_back({address, {}, 0, false});
    claims_.emplace(address, Claim{{plan_.wishes.back(), true, read_now().mono}, *link});
  }
  if (!claims_.empty()) forward_to_old_holders({});
  advance();
}

FloatingDriver::~FloatingDriver() {
  if (!forwarded_.empty()) forward_to_old_holders({});
  for (const auto& [address, claim] : claims_) {
    const FloatingWish& wish = claim.state.wished();
    if (claim.state.held() && wish.round != 0)
      (void)assign_floating(claim.link, address, wish.alone ? kAfterStopAlone : kAfterStop);
  }
}

void FloatingDriver::want(FloatingPlan plan) {
  plan_ = std::move(plan);
  match_claims(read_now().mono);
  timer_.start(Duration::zero());
}

void FloatingDriver::search(std::vector<Ipv4> addresses, Duration time, Duration every,
                            std::function<void(const Found&)> done) {
  auto vacant = time >= FloatingClaim::kFirstProbing ? addresses : std::vector<Ipv4>();
  searches_.push_back(
      {std::move(addresses), std::move(done), read_now().mono + time, every, std::move(vacant)});
  searches_.sort([](const Search& a, const Search& b) { return a.until < b.until; });
  timer_.start(Duration::zero());
}

std::string FloatingDriver::fault() const {
  if (arp_ && !arp_->fault().empty()) return arp_->fault();
  return claims_.empty() ? "" : refused_;
}

void FloatingDriver::read_news() {
  bool changed = false;
  const bool whole = news_->drain([&](const nlmsghdr& header, ByteView rest) {
    const bool renewal = header.nlmsg_type == RTM_NEWADDR && rest.size() >= sizeof(ifaddrmsg) &&
                         text_of(find_attribute(rest.subspan(sizeof(ifaddrmsg)), IFA_LABEL))
                             .ends_with(kFloatingSuffix);
    changed = changed || !renewal;
  });
  if ((changed || !whole) && !reread_.active()) reread_.start(FloatingClaim::kProbeEvery);
}

void FloatingDriver::read_links() {
  if (auto links = read_lan_links())
    links_ = std::move(*links);
  else
    reread_.start(FloatingClaim::kRenew);
}

/// An address whose link has lost its carrier is given up, and probed for again afterwards.
void FloatingDriver::match_claims(Instant now) {
  std::erase_if(claims_, [&](const auto& one) {
    const LanLink* link = links_.carrying(one.first);
    const bool stays = link != nullptr && link->index == one.second.link.index &&
                       std::ranges::count(plan_.wishes, one.first, &FloatingWish::address) != 0;
    if (!stays && one.second.state.held()) remove_floating(one.second.link, one.first);
    return !stays;
  });
  std::erase_if(vacant_until_, [&](const auto& one) { return now >= one.second; });
  for (FloatingWish wish : plan_.wishes) {
    wish.first = wish.first && !vacant_until_.contains(wish.address);
    const LanLink* link = links_.carrying(wish.address);
    if (link == nullptr || (wish.round == 0 && !claims_.contains(wish.address))) continue;
    Claim& claim =
        claims_.try_emplace(wish.address, Claim{{wish, false, now}, *link}).first->second;
    claim.link = *link;
    if (claim.state.wished() != wish) claim.state.wish(wish, now);
  }
}

void FloatingDriver::advance() {
  const Instant now = read_now().mono;
  match_claims(now);
  if (claims_.empty() && searches_.empty() && (!arp_ || arp_->fault().empty()))
    arp_.reset();
  else if (!arp_)
    arp_.emplace(loop_, [this](Ipv4 address, Mac from, int link) { heard(address, from, link); });

  Instant next = kNever;
  for (auto& [address, claim] : claims_) {
    if (!arp_->fault().empty()) break;
    carry_out(address, claim, now);
    next = std::min({next, claim.state.next_deadline(), claim.forward_until});
  }
  update_forwarding();
  advance_searches(now);
  for (const Search& search : searches_) next = std::min({next, search.probe_at, search.until});
  if (next != kNever) timer_.start(next - now);
  report();
}

void FloatingDriver::carry_out(Ipv4 address, Claim& claim, Instant now) {
  using enum FloatingClaim::Step;
  if (now >= claim.forward_until) claim.forward_until = kNever;
  for (const FloatingClaim::Step step : claim.state.advance(now)) {
    if (step == kProbe) arp_->probe(claim.link, address);
    if (step == kAnnounce && refused_.empty()) arp_->announce(claim.link, address);
    if (step == kRemove) remove_floating(claim.link, address);
    if (step == kForwardToOldHolder) {
      claim.forward_until = now + kForwardFor;
      forwarded_.emplace_back(address, claim.state.wished().from);
      forward_to_old_holders(forwarded_);
    }
    if (step == kAssign) {
      const Status assigned = assign_floating(claim.link, address, FloatingClaim::kLifetime);
      refused_ = assigned ? "" : address.text() + " cannot be added to " + assigned.error().message;
    }
  }
}

void FloatingDriver::update_forwarding() {
  const size_t ended = std::erase_if(forwarded_, [&](const auto& one) {
    const auto claim = claims_.find(one.first);
    return claim == claims_.end() || claim->second.forward_until == kNever;
  });
  if (ended != 0) forward_to_old_holders(forwarded_);
}

void FloatingDriver::advance_searches(Instant now) {
  while (!searches_.empty() && now >= searches_.front().until) {
    const Search over = std::move(searches_.front());
    searches_.pop_front();
    for (const Ipv4 address : over.vacant) vacant_until_[address] = now + kSearchCounts;
    over.done(over.found);
  }
  for (Search& search : searches_) {
    if (now < search.probe_at) continue;
    search.probe_at = now + search.every;
    for (const Ipv4 address : search.addresses)
      if (const LanLink* link = links_.carrying(address))
        arp_->probe(*link, address);
      else
        std::erase(search.vacant, address);
  }
}

void FloatingDriver::heard(Ipv4 address, Mac from, int link) {
  const auto is_own = [&](const LanLink& one) { return one.own.mac == from; };
  const LanLink* expected = links_.carrying(address);
  if (expected == nullptr || expected->index != link || std::ranges::any_of(links_.links, is_own))
    return;
  vacant_until_.erase(address);
  for (Search& search : searches_) {
    if (std::ranges::count(search.addresses, address) != 0) search.found[address] = from;
    std::erase(search.vacant, address);
  }
  const auto claim = claims_.find(address);
  if (claim == claims_.end()) return;
  claim->second.state.heard(from, std::ranges::count(plan_.members, from) != 0, read_now().mono);
  report();
}

void FloatingDriver::report() {
  LanFacts facts{links_.addresses(), {}, links_.unplugged(), links_.router};
  // Without ARP this host is no candidate, and another one takes over.
  if (arp_ && !arp_->fault().empty())
    for (LanAddress& own : facts.addresses) own.mac = {};
  for (const auto& [address, claim] : claims_)
    facts.floating.push_back(
        {address, claim.state.held() && refused_.empty(), claim.state.other()});
  if (facts == reported_) return;
  reported_ = facts;
  on_facts_(facts);
}

}  // namespace kith
