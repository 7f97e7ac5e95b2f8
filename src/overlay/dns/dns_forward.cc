#include "overlay/dns/dns_forward.h"

#include <algorithm>
#include <utility>

#include "io/address.h"

namespace kith {

void DnsForward::set_resolvers(std::vector<Endpoint> resolvers) {
  if (resolvers.size() > kMaxResolvers) resolvers.resize(kMaxResolvers);
  if (resolvers == resolvers_) return;
  resolvers_ = std::move(resolvers);
  preferred_ = 0;
}

bool DnsForward::ask(const DnsKey& key, DnsAsker asker, Instant now, DnsForwardEffects& out) {
  if (const auto same = by_key_.find(key); same != by_key_.end()) {
    auto& askers = lookups_.at(same->second).askers;
    if (askers.size() >= kMaxAskers) return false;
    askers.push_back(std::move(asker));
    return true;
  }
  if (resolvers_.empty() || lookups_.size() >= kMaxLookups) return false;
  const uint64_t number = next_number_++;
  Lookup& lookup = lookups_[number];
  lookup.key = key;
  lookup.askers.push_back(std::move(asker));
  lookup.first = preferred_;
  lookup.give_up = now + kGiveUp;
  by_key_.emplace(key, number);
  try_next(number, now, out);
  return true;
}

void DnsForward::try_next(uint64_t number, Instant now, DnsForwardEffects& out) {
  Lookup& lookup = lookups_.at(number);
  const size_t resolver = (lookup.first + lookup.tries++) % resolvers_.size();
  lookup.next_try = lookup.tries < kMaxTries ? now + kTryNext : kNever;
  attempt(number, resolver, false, out);
}

void DnsForward::attempt(uint64_t number, size_t resolver, bool tcp, DnsForwardEffects& out) {
  Lookup& lookup = lookups_.at(number);
  const uint64_t attempt = next_number_++;
  const uint16_t id = draw_id_();
  open_[attempt] = {number, id, resolver, tcp};
  lookup.attempts.push_back(attempt);
  out.attempts.push_back(
      {attempt, resolvers_[resolver], tcp, encode_dns_query(lookup.askers.front().query, id)});
}

void DnsForward::close(uint64_t attempt, DnsForwardEffects& out) {
  const auto at = open_.find(attempt);
  std::erase(lookups_.at(at->second.lookup).attempts, attempt);
  open_.erase(at);
  out.closed.push_back(attempt);
}

void DnsForward::replied(uint64_t attempt, const Endpoint& from, ByteView bytes, Instant now,
                         DnsForwardEffects& out) {
  const auto at = open_.find(attempt);
  if (at == open_.end()) return;
  const Open open = at->second;
  if (open.resolver >= resolvers_.size() || from != resolvers_[open.resolver]) return;
  auto reply = read_dns_reply(bytes);
  const Lookup& lookup = lookups_.at(open.lookup);
  if (!reply || reply->id != open.id || reply->question != lookup.key.question) return;
  Bytes kept(bytes.begin(), bytes.end());
  const bool good = reply->code == DnsCode::kNoError || reply->code == DnsCode::kNoSuchName;
  if (good && !reply->truncated) {
    preferred_ = open.resolver;
    return finish(open.lookup, std::move(kept), std::move(*reply), out);
  }
  Lookup& mine = lookups_.at(open.lookup);
  mine.fallback = std::move(kept);
  mine.fallback_reply = std::move(*reply);
  close(attempt, out);
  if (good && !open.tcp) {
    mine.next_try = kNever;
    return this->attempt(open.lookup, open.resolver, true, out);
  }
  gone_wrong(open.lookup, now, out);
}

void DnsForward::failed(uint64_t attempt, Instant now, DnsForwardEffects& out) {
  const auto at = open_.find(attempt);
  if (at == open_.end()) return;
  const uint64_t lookup = at->second.lookup;
  close(attempt, out);
  gone_wrong(lookup, now, out);
}

/// One of its attempts has come to nothing: on to a resolver that was not asked yet, or, if none is
/// left to answer, an end.
void DnsForward::gone_wrong(uint64_t number, Instant now, DnsForwardEffects& out) {
  Lookup& lookup = lookups_.at(number);
  if (lookup.tries < std::min(resolvers_.size(), kMaxTries) && lookup.next_try != kNever)
    return try_next(number, now, out);
  if (lookup.attempts.empty())
    finish(number, std::move(lookup.fallback), std::move(lookup.fallback_reply), out);
}

void DnsForward::finish(uint64_t number, Bytes bytes, DnsReply reply, DnsForwardEffects& out) {
  const auto at = lookups_.find(number);
  for (const uint64_t attempt : std::vector(at->second.attempts)) close(attempt, out);
  by_key_.erase(at->second.key);
  out.outcomes.push_back({std::move(at->second.key), std::move(at->second.askers), std::move(bytes),
                          std::move(reply)});
  lookups_.erase(at);
}

void DnsForward::advance(Instant now, DnsForwardEffects& out) {
  std::vector<uint64_t> due;
  for (const auto& [number, lookup] : lookups_)
    if (std::min(lookup.next_try, lookup.give_up) <= now) due.push_back(number);
  for (const uint64_t number : due) {
    Lookup& lookup = lookups_.at(number);
    if (lookup.give_up <= now || resolvers_.empty())
      finish(number, std::move(lookup.fallback), std::move(lookup.fallback_reply), out);
    else
      try_next(number, now, out);
  }
}

Instant DnsForward::next_deadline() const {
  Instant next = kNever;
  for (const auto& [number, lookup] : lookups_)
    next = std::min({next, lookup.next_try, lookup.give_up});
  return next;
}

std::vector<Endpoint> read_resolv_conf(std::string_view text,
                                       const std::set<std::string>& ourselves) {
  constexpr std::string_view kBlank = " \t\r";
  constexpr std::string_view kWord = "nameserver";
  std::vector<Endpoint> out;
  while (!text.empty() && out.size() < DnsForward::kMaxResolvers) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    line = line.substr(0, line.find_first_of("#;"));
    if (!line.starts_with(kWord)) continue;
    line.remove_prefix(kWord.size());
    const size_t begin = line.find_first_not_of(kBlank);
    if (begin == 0 || begin == std::string_view::npos) continue;
    line.remove_prefix(begin);
    Endpoint server{std::string(line.substr(0, line.find_first_of(kBlank))), kDnsPort};
    if (ourselves.contains(server.host) || !to_sockaddr(server)) continue;
    if (std::find(out.begin(), out.end(), server) == out.end()) out.push_back(std::move(server));
  }
  return out;
}

}  // namespace kith
