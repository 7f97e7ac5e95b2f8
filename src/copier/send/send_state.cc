#include "copier/send/send_state.h"

#include <algorithm>

namespace kith::copier {

Status SendState::read_order() {
  const auto order = job.latest();
  if (!order) return fail("it was cancelled");
  if (job.order != *order) std::ranges::for_each(items.watches, &ItemWatch::retry);
  job.order = *order;
  job.freeze_alarms = job.host.freeze_alarms;
  return {};
}

bool SendState::stopped() const {
  return job.order.idle && last_capture.idle && job.order.hand_over == 0 &&
         job.latest() == job.order;
}

void SendState::report_failure(const Error& error, const Setback& setback) {
  if (setback.refused_pause && report.refused_pause(error, *setback.refused_pause)) return;
  using enum Backlog::Cause;
  // The standby checks its room before each pass. Another refusal may come again at that point.
  report.failed(error, setback.no_room ? kNoRoom : setback.refused_pause.value_or(kFault),
                is_lasting(error) && !setback.no_room ? refused.bytes : 0);
}

void SendState::confirmed(Instant now) {
  confirm_at = now + kConfirmEvery - now.time_since_epoch() % kConfirmEvery;
}

}  // namespace kith::copier
