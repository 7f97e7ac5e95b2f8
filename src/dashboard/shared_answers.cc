#include "dashboard/shared_answers.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "dashboard/http_reply.h"

namespace kith {
namespace {

constexpr Duration kSweepInterval = std::chrono::seconds(5);
constexpr Duration kFailureAge = std::chrono::seconds(2);

}  // namespace

std::string etag_of(std::string_view body) {
  return '"' + std::to_string(stable_hash(body)) + '"';
}

bool client_has(const HttpRequestHead& request, const std::string& etag) {
  return request.headers.get("If-None-Match").find(etag) != std::string::npos;
}

void SharedAnswers::answer(const ExchangePtr& exchange, const std::string& key, Duration max_age,
                           const Make& make) {
  if (entries_.size() >= kMaxKeys && !entries_.contains(key))
    return send_refusal(exchange, {503, "too many different pages are open; close some"});
  if (!sweep_.active()) sweep_.start(kSweepInterval);
  Entry& entry = entries_[key];
  const Instant begun = read_now().mono;
  if (begun < entry.fresh_until) return send(exchange, entry);
  std::erase_if(entry.waiting, [](const ExchangePtr& one) { return !one->open(); });
  entry.waiting.push_back(exchange);
  if (std::exchange(entry.making, true)) return;
  // `sweep` leaves an entry alone while it is being made.
  make([&entry, max_age](Answer<std::string> body) {
    entry.etag = body ? etag_of(*body) : std::string();
    entry.body = std::move(body);
    entry.making = false;
    entry.fresh_until = read_now().mono + (entry.body ? max_age : std::min(max_age, kFailureAge));
    for (const ExchangePtr& one : std::exchange(entry.waiting, {})) send(one, entry);
  });
  if (entry.making) return;
  const Instant now = read_now().mono;
  entry.fresh_until = now + std::max(max_age, std::min(kRestFactor * (now - begun), kMaxRest));
}

void SharedAnswers::expire(const std::string& key) {
  if (const auto at = entries_.find(key); at != entries_.end())
    at->second.fresh_until = Instant::min();
}

void SharedAnswers::send(const ExchangePtr& exchange, const Entry& entry) {
  if (!entry.body) return send_refusal(exchange, entry.body.error());
  HttpHeaders headers = private_headers();
  headers.add("ETag", entry.etag);
  if (client_has(exchange->request(), entry.etag)) return exchange->send(304, headers, {});
  exchange->send(200, std::move(headers), *entry.body);
}

void SharedAnswers::sweep() {
  const Instant now = read_now().mono;
  std::erase_if(entries_, [&](const auto& one) {
    return !one.second.making && now >= one.second.fresh_until;
  });
  if (!entries_.empty()) sweep_.start(kSweepInterval);
}

}  // namespace kith
