#include "probes/host_evidence.h"

#include <algorithm>
#include <utility>

namespace kith {

HostEvidence::HostEvidence(Loop& loop, Cluster& cluster)
    : loop_(loop),
      cluster_(cluster),
      timer_(loop, [this] { release(); }),
      start_timer_(loop, [this] {
        if (const auto waiting = std::exchange(after_start_, std::nullopt))
          for (const auto& then : *waiting) then();
      }) {
  start_timer_.start(kWait);
}

void HostEvidence::after_start(std::function<void()> then) {
  after_start_ ? after_start_->push_back(std::move(then)) : then();
}

void HostEvidence::end_start() {
  if (after_start_) start_timer_.start({});
}

void HostEvidence::refresh(const std::set<NodeId>& hosts, Duration age,
                           std::function<void()> done) {
  const Instant now = read_now().mono;
  std::erase_if(hosts_, [&](const auto& one) { return !hosts.contains(one.first); });
  for (const NodeId& host : hosts) {
    Entry& entry = hosts_[host];
    if (age == Duration{}) entry.answered = Instant::min();
    // A question that has failed is repeated sooner.
    if (entry.survey ||
        entry.asked > now - (entry.awaited_since == kNever ? age : std::min(age, kWait)))
      continue;
    entry.asked = now;
    entry.awaited_since = std::min(entry.awaited_since, now);
    const auto take = [this, &entry](Survey::Outcome outcome) {
      entry.survey.reset();
      if (!outcome.answers.empty())
        entry = {{std::move(outcome.answers.begin()->second), entry.asked}, entry.asked};
      timer_.start({});
    };
    entry.survey = std::make_unique<Survey>(
        loop_, cluster_, StorageQuestion{.items = {}, .users = true, .host = true}, take, kPatience,
        host);
  }
  waiting_.push_back(std::move(done));
  release();
}

void HostEvidence::set_primaries(std::vector<NodeId> primaries) {
  if (primaries != primaries_) hosts_.clear();
  primaries_ = std::move(primaries);
}

void HostEvidence::release() {
  const Instant now = read_now().mono;
  Instant until = now;
  for (const auto& [host, entry] : hosts_)
    if (entry.survey)
      until = std::max(
          until, entry.asked + (entry.answered > entry.asked - kPatience ? kShortWait : kWait));
  if (until > now && waiting_.size() < kMaxWaiting) return timer_.start(until - now);
  for (const auto& done : std::exchange(waiting_, {})) done();
}

const HostAnswer* HostEvidence::find(const NodeId& host) const {
  const auto at = hosts_.find(host);
  return at == hosts_.end() ? nullptr : &at->second;
}

}  // namespace kith
