#include "overlay/dns/dns_responder.h"

#include <span>
#include <utility>

namespace kith {

void DnsResponder::set_resolvers(std::vector<Endpoint> resolvers) {
  if (resolvers == forward_.resolvers()) return;
  cache_.clear();
  forward_.set_resolvers(std::move(resolvers));
}

void DnsResponder::answer(const DnsAsker& asker, const DnsAnswer& answer, DnsEffects& out) {
  out.answers.push_back({asker.client, encode_dns_answer(asker.query, answer, limit(asker))});
}

void DnsResponder::query(const DnsClient& from, ByteView bytes, Instant now, DnsEffects& out) {
  ++counters_.queries;
  auto query = read_dns_query(bytes);
  if (!query) {
    ++counters_.malformed;
    return;
  }
  DnsAsker asker{from, std::move(*query)};
  const DnsQuestion& question = asker.query.question;
  if (asker.query.fault != DnsCode::kNoError) {
    ++(asker.query.fault == DnsCode::kRefused ? counters_.refused : counters_.malformed);
    return answer(asker, {asker.query.fault, false, true, 0, {}, {}}, out);
  }
  const auto client = Ipv4::parse(from.from.host);
  const auto name = dns_text_name(question.name);
  const bool pointer = question.type == dns_type::kPtr || question.type == dns_type::kAny;
  const bool addresses = question.type == dns_type::kA || question.type == dns_type::kAny;
  DnsFinding found = client ? zone_.find(*client, name.value_or(""), pointer)
                            : DnsFinding{DnsFinding::kStranger, {}, {}};
  switch (found.what) {
    case DnsFinding::kKnown:
      ++counters_.known;
      if (!addresses) found.addresses.clear();
      rng_.shuffle(std::span(found.addresses));
      return answer(asker,
                    {DnsCode::kNoError, true, true, kDnsTtl_s, std::move(found.addresses),
                     std::move(found.pointer)},
                    out);
    case DnsFinding::kNoSuchName:
      ++counters_.no_such_name;
      return answer(asker, {DnsCode::kNoSuchName, true, true, 0, {}, {}}, out);
    case DnsFinding::kElsewhere:
      return from_elsewhere(std::move(asker), now, out);
    case DnsFinding::kClosed:
    case DnsFinding::kStranger:
      ++counters_.refused;
      return answer(asker, {DnsCode::kRefused, false, false, 0, {}, {}}, out);
  }
}

void DnsResponder::from_elsewhere(DnsAsker asker, Instant now, DnsEffects& out) {
  const DnsKey key{asker.query.question, asker.query.edns, asker.query.dnssec_ok,
                   asker.query.checking_disabled};
  if (const auto* kept = cache_.find(key, now)) {
    ++counters_.cached;
    out.answers.push_back({asker.client, pass_on(kept->bytes, kept->reply, asker.query,
                                                 kept->age_s(now), limit(asker))});
    return;
  }
  ++counters_.forwarded;
  if (!forward_.ask(key, asker, now, forwarding_)) {
    ++counters_.unanswered;
    answer(asker, {DnsCode::kServFail, false, true, 0, {}, {}}, out);
  }
  carry_on(now, out);
}

void DnsResponder::replied(uint64_t attempt, const Endpoint& from, ByteView bytes, Instant now,
                           DnsEffects& out) {
  forward_.replied(attempt, from, bytes, now, forwarding_);
  carry_on(now, out);
}

void DnsResponder::failed(uint64_t attempt, Instant now, DnsEffects& out) {
  forward_.failed(attempt, now, forwarding_);
  carry_on(now, out);
}

void DnsResponder::advance(Instant now, DnsEffects& out) {
  forward_.advance(now, forwarding_);
  carry_on(now, out);
}

void DnsResponder::carry_on(Instant now, DnsEffects& out) {
  DnsForwardEffects todo = std::exchange(forwarding_, {});
  for (DnsAttempt& attempt : todo.attempts) out.attempts.push_back(std::move(attempt));
  out.closed.insert(out.closed.end(), todo.closed.begin(), todo.closed.end());
  for (DnsOutcome& outcome : todo.outcomes) {
    for (const DnsAsker& asker : outcome.askers) {
      if (outcome.bytes.empty()) {
        ++counters_.unanswered;
        answer(asker, {DnsCode::kServFail, false, true, 0, {}, {}}, out);
        continue;
      }
      out.answers.push_back(
          {asker.client, pass_on(outcome.bytes, outcome.reply, asker.query, 0, limit(asker))});
    }
    if (!outcome.bytes.empty())
      cache_.put(outcome.key, std::move(outcome.bytes), std::move(outcome.reply), now);
  }
}

}  // namespace kith
