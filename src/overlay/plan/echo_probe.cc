#include "overlay/plan/echo_probe.h"

#include <algorithm>

namespace kith {
namespace {

/// The next multiple of kEvery, so that one wake-up serves all targets.
Instant next_echo_round(Instant now) {
  return now + EchoProbe::kEvery - now.time_since_epoch() % EchoProbe::kEvery;
}

}  // namespace

void EchoProbe::set_targets(const std::set<Ipv4>& targets, Instant now) {
  std::erase_if(targets_, [&](const auto& one) { return !targets.contains(one.first); });
  for (const Ipv4 address : targets)
    if (targets_.size() < kMaxTargets) targets_.try_emplace(address, Target{now});
}

void EchoProbe::answered(Ipv4 from, Instant now) {
  if (const auto at = targets_.find(from); at != targets_.end())
    at->second = {next_echo_round(now), 0, Verdict::kAnswers};
}

std::vector<Ipv4> EchoProbe::advance(Instant now) {
  std::vector<Ipv4> ask;
  for (auto& [address, target] : targets_) {
    if (now < target.due) continue;
    if (target.unanswered < kMisses)
      ++target.unanswered;
    else
      target.verdict = Verdict::kSilent;
    target.due = target.verdict == Verdict::kSilent ? next_echo_round(now) : now + kRetry;
    ask.push_back(address);
  }
  return ask;
}

Instant EchoProbe::next_deadline() const {
  Instant next = kNever;
  for (const auto& [address, target] : targets_) next = std::min(next, target.due);
  return next;
}

std::set<Ipv4> EchoProbe::with(Verdict verdict) const {
  std::set<Ipv4> out;
  for (const auto& [address, target] : targets_)
    if (target.verdict == verdict) out.insert(out.end(), address);
  return out;
}

}  // namespace kith
