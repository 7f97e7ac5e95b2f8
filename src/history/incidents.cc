#include "history/incidents.h"

#include <algorithm>
#include <cstdlib>
#include <tuple>
#include <utility>

namespace kith::history {
namespace {

/// Clocks that no jump has parted agree within this.
constexpr int64_t kSameLengthMs = 30'000;

/// Of two figures that are far apart, only one is from an agent that saw both ends. The other may
/// span two clocks.
bool is_better_timed(bool timed, bool other_timed, int64_t figure, int64_t other_figure) {
  return timed && !other_timed && std::abs(figure - other_figure) > kSameLengthMs;
}

bool is_better(const Outage& one, const Outage& other) {
  const auto weight = [](const Outage& of) {
    const bool only_loss = of.down_ms == 0 && of.ran_on.empty();
    return std::tuple(!only_loss, of.down_ms == 0, of.down_ms.has_value(),
                      // A witness that was away only knows when it saw the outage over.
                      of.first_hand && of.has_loss(), of.first_hand, -of.down_ms.value_or(0));
  };
  if (one.down_ms > 0 && other.down_ms > 0) {
    if (is_better_timed(one.timed, other.timed, *one.down_ms, *other.down_ms)) return true;
    if (is_better_timed(other.timed, one.timed, *one.down_ms, *other.down_ms)) return false;
  }
  return weight(one) > weight(other);
}

void add_return(Account& incident, const Account& other) {
  if (!other.back) return;
  if (incident.back && is_better_timed(incident.timed, other.timed, *incident.back, *other.back))
    return;
  if (incident.back && other.back >= incident.back &&
      !is_better_timed(other.timed, incident.timed, *incident.back, *other.back)) {
    incident.timed = incident.timed || other.timed;
    return;
  }
  incident.timed = other.timed || (incident.back && incident.timed);
  incident.back = other.back;
}

std::vector<Account> merged(std::vector<Account> accounts) {
  std::ranges::sort(accounts, {}, [](const Account& one) {
    return std::tie(one.host, one.episode, one.began, one.witness);
  });
  std::vector<Account> out;
  for (Account& one : accounts)
    if (out.empty() || !out.back().same_incident(one)) {
      out.push_back(std::move(one));
    } else {
      // A witness that was away has missed a jump of the clocks.
      if (std::abs(one.clock_set) > std::abs(out.back().clock_set)) out.back().align_with(one);
      one.align_with(out.back());
      add_account(out.back(), one);
    }
  return out;
}

/// Of two sides of equal size, the one that took something over was in service.
auto standing(const Account& one, const std::vector<Account>& accounts) {
  size_t taken = 0;
  size_t outages = 0;
  for (const Account& other : accounts)
    if (other.witness == one.witness && other.side == one.side && at_once(one, other))
      for (const auto& [name, outage] : other.outages) {
        ++outages;
        taken += !outage.ran_on.empty() && outage.ran_on != other.name ? 1 : 0;
      }
  return std::tuple(taken, outages, one.side, one.witness);
}

bool is_silence(const Account& one) {
  return one.cause == Cause::kHostDown || one.cause == Cause::kPartition;
}

bool coincide(const Account& one, const Account& other) {
  return one.began < other.back.value_or(INT64_MAX) && other.began < one.back.value_or(INT64_MAX);
}

/// Whether it was the witness that was cut off.
bool is_mistaken(const Account& one, const std::vector<Account>& accounts,
                 const std::vector<Account>& incidents) {
  if (!is_silence(one) || one.host == one.witness || one.has_loss()) return false;
  const auto outnumbers = [&](const Account& other) {
    return other.reach > one.reach && other.host == one.witness &&
           other.cause >= Cause::kHostDown && one.began >= other.began - kAtOnceMs &&
           (!other.back || one.began < *other.back);
  };
  const auto outranks = [&](const Account& other) {
    return at_once(one, other) && coincide(one, other) && other.reach == one.reach &&
           other.host == one.witness && other.witness == one.host && is_silence(other) &&
           standing(other, accounts) > standing(one, accounts);
  };
  return std::ranges::any_of(incidents, outnumbers) || std::ranges::any_of(accounts, outranks);
}

/// A takeover without a lease has presumed that the silent host was down.
void widen_presumed_losses(Account& incident, const std::vector<Account>& accounts) {
  const bool ran_on = incident.cause == Cause::kPartition || incident.cause == Cause::kAgentDown ||
                      std::ranges::any_of(accounts, [&](const Account& one) {
                        return one.witness == incident.host && one.host != one.witness &&
                               is_silence(one) && at_once(one, incident);
                      });
  for (auto& [key, outage] : incident.outages)
    if (outage.presumed && ran_on) outage.loss = WriteLoss{};
}

}  // namespace

bool at_once(const Account& one, const Account& other) {
  return std::abs(one.began - other.began) <= kAtOnceMs;
}

void add_account(Account& incident, const Account& other) {
  for (const auto& [name, outage] : other.outages) {
    const auto own = incident.outages.find(name);
    if (own == incident.outages.end()) {
      if (incident.outages.size() < kMaxOutages) incident.outages[name] = outage;
    } else if (is_better(outage, own->second)) {
      own->second.add_loss(std::exchange(own->second, outage));
    } else {
      own->second.add_loss(outage);
    }
  }
  incident.cause = std::max(incident.cause, other.cause);
  incident.action = std::max(incident.action, other.action);
  incident.operation = std::max(incident.operation, other.operation);
  incident.began = std::min(incident.began, other.began);
  incident.reach = std::max(incident.reach, other.reach);
  add_return(incident, other);
}

std::vector<Account> incidents_of(const std::vector<Account>& accounts) {
  const std::vector<Account> claimed = merged(accounts);
  std::vector<Account> credible;
  for (const Account& one : accounts)
    if (!is_mistaken(one, accounts, claimed)) credible.push_back(one);
  const std::vector<Account> all = merged(std::move(credible));
  std::vector<Account> out;
  for (const Account& one : all) {
    // That host may have started before its network.
    const auto explains = [&](const Account& other) {
      return other.explains_start(one.host, one.began);
    };
    if (one.cause == Cause::kAllDown && !one.has_loss() && std::ranges::any_of(all, explains))
      continue;
    out.push_back(one);
    if (one.has_loss()) widen_presumed_losses(out.back(), accounts);
  }
  std::ranges::sort(out, std::greater{},
                    [](const Account& one) { return std::tie(one.began, one.host, one.episode); });
  return out;
}

}  // namespace kith::history
