#include "alerts/tester.h"

#include <algorithm>

namespace kith::alerts {

void Tester::follow(const Site& site, Known& known) {
  std::erase_if(known, [&](const auto& one) {
    const auto to = std::ranges::find(site.receivers, one.first, &Receiver::name);
    return to == site.receivers.end() || to->id != one.second.setting;
  });
  std::erase_if(plans_, [&](const auto& one) { return !known.contains(one.first); });
  for (const Receiver& to : site.receivers) {
    const bool tested = to.tested_by == site.self.hex();
    known.try_emplace(to.name,
                      Access{to.id, tested ? Access::Proof::kDelivered : Access::Proof::kNone});
  }
}

void Tester::retry_soon(const Known& known, Instant now) {
  for (auto& [name, plan] : plans_)
    if (known.at(name).last.kind == Outcome::Kind::kUnreachable) plan = {.next = now};
}

std::optional<Request> Tester::due(const Site& site, const Receiver& to, const Known& known,
                                   Instant now) {
  Plan& plan = plans_[to.name];
  if (now < plan.next) return std::nullopt;
  plan.next = now + plan.retry;  // unless the outcome is noted
  const Access& access = known.at(to.name);
  const bool owed = !to.tested_by.empty() && access.proof != Access::Proof::kDelivered &&
                    site.hosts.size() <= kMaxTesters;
  if (owed || plan.in_doubt || access.last.kind >= Outcome::Kind::kRefused)
    return Request{Request::Kind::kTest, to, test_message(site)};
  return Request{Request::Kind::kCheck, to};
}

void Tester::note(const Request& request, const Outcome& outcome, Known& known, Instant now) {
  const auto found = known.find(request.to.name);
  if (found == known.end() || found->second.setting != request.to.id) return;
  Access& access = found->second;
  Plan& plan = plans_[request.to.name];
  // A refusal stands until the server has accepted more than a probe.
  const bool refused = access.last.kind >= Outcome::Kind::kRefused;
  if (refused && request.is_probe()) return;
  if (request.kind == Request::Kind::kCheck && outcome.kind == Outcome::Kind::kRefused) {
    if (access.refuses_probes) access.last = {};
    plan = access.refuses_probes ? Plan{now + kInterval} : Plan{.next = now, .in_doubt = true};
    return;
  }
  if (outcome.accepted() && request.kind == Request::Kind::kCheck) access.refuses_probes = false;
  if (outcome.accepted() && !request.is_probe() && plan.in_doubt) access.refuses_probes = true;
  if (!refused || outcome.kind != Outcome::Kind::kUnreachable) access.last = outcome;
  if (!outcome.accepted()) {
    plan = {now + plan.retry, std::min(2 * plan.retry, kMaxRetry)};
    return;
  }
  const auto shown = request.is_probe() ? Access::Proof::kConnected : Access::Proof::kDelivered;
  access.proof = std::max(access.proof, shown);
  // A message waits for such a probe. If another host sends that, a test may still be owed.
  if (request.kind != Request::Kind::kProbe) plan = {.next = now + kInterval};
}

}  // namespace kith::alerts
