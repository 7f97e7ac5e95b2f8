#include "copier/send/rest.h"

#include <algorithm>
#include <cassert>

namespace kith::copier {

Rest::Rest(SendState& state, SendConnection& connection, Plan plan)
    : state_(state),
      connection_(connection),
      until_(read_now().mono + plan.time),
      still_(std::move(plan.still)) {
  for (size_t i = 0; plan.ends_at_write && i < state.job.items.size(); ++i)
    // A new definition has to wait for its clearance anyway.
    if (!is_definition(state.job.items[i]))
      state.items.trackers[i]->changes.set_alarm([this] {
        written_ = true;
        state_.job.session.wake();
      });
}

Rest::~Rest() {
  for (const TrackerHold& tracker : state_.items.trackers) tracker->changes.set_alarm({});
}

Status Rest::run() {
  // Scrubs commit the manifests, which must stay what the standby has.
  assert(!state_.job.exact() || !connection_.has_ops());
  SentItems& items = state_.items;
  // A sleep within the round may have taken the wake-up of a new order.
  while (!written_ && !state_.is_awaited() && state_.job.stands() && !items.replaced()) {
    const auto wait = state_.job.exact() && !items.displaced() ? state_.scrubs.advance()
                                                               : Duration(std::chrono::seconds(1));
    // The next round deals with an item that has just gone.
    if (!wait) return items.open() && items.displaced() ? Status{} : fail(wait.error());
    if (*wait != Scrubs::kIdle) still_.reset(), state_.whole_round_at = Instant::min();
    if (const auto dozed = doze(); !dozed || *dozed) return dozed ? Status{} : fail(dozed.error());
    const Duration left = until_ - read_now().mono;
    if (left <= Duration{}) break;
    if (Status slept = state_.job.session.sleep(std::min(*wait, left)); !slept) return slept;
    if (Status silent = connection_.check_silent(); !silent) return silent;
  }
  return {};
}

/// Leaves the looks to the lookout, if the last one was quiet. True: a round is due now.
Result<bool> Rest::doze() {
  const Assignment& job = state_.job;
  for (bool dozed = false; still_; dozed = true) {
    // Between two looks, so that it misses none.
    const auto end =
        job.host.lookout.doze(connection_.post(*still_), state_.confirm_at + job.order.interval / 2,
                              [&] { return !written_ && !state_.is_awaited() && job.stands(); });
    if (!end) return still_.reset(), dozed;
    state_.marked = end->current_at;
    if (Status silent = connection_.check_silent(); !silent) return fail(silent.error());
    const auto goes_on = end->timed_out ? renew_mark() : false;
    if (!goes_on) return fail(goes_on.error());
    if (!*goes_on) return true;
  }
  return false;
}

/// Has the standby show that it still follows this host. False: that takes a whole round.
Result<bool> Rest::renew_mark() {
  const Instant now = read_now().mono;
  if (now >= state_.whole_round_at ||
      state_.scrubs.advance().value_or(Duration{}) != Scrubs::kIdle ||
      std::ranges::any_of(state_.items.trackers,
                          [](const TrackerHold& one) { return one->changes.has_unconfirmed(); }))
    return false;
  auto renewed = connection_.renew_mark();
  if (renewed.value_or(false)) state_.confirmed(now);
  return renewed;
}

}  // namespace kith::copier
