#include "copier/scrubs.h"

#include "copier/content.h"
#include "copier/receive/read_only.h"
#include "copier/tree/instant_capture.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

bool has_files_to_scrub(const CopyHost& host, const StorageItem& item) {
  return !is_missing(host, item, host.ledger.find(item).value_or(Copy{}));
}

}  // namespace

Result<Scrubber::Step> Scrubs::step(size_t index) {
  const auto content = open_content(host_, items_[index]);
  if (!content) return fail(content.error());
  const Now now = read_now();
  auto done = trackers_[index]->scrubber.step(content->root, now);
  if (done && done->verified) ended_[items_[index]] = now.wall;
  return done;
}

Status Scrubs::audit(size_t index) {
  const auto content = open_content(host_, items_[index]);
  if (!content) return fail(content.error());
  trackers_[index]->changes.ranges().audit(content->root, read_now().mono);
  return {};
}

Result<Duration> Scrubs::advance_second_readings() {
  constexpr int kRestPerWork = 4;  // a fifth of a core, as for rounds
  for (size_t i = 1; i <= trackers_.size(); ++i) {
    const size_t index = (reread_ + i) % trackers_.size();
    Changes& changes = trackers_[index]->changes;
    if (changes.at_rest() || !changes.second_readings().busy()) continue;
    if (const Duration left = next_reading_ - read_now().mono; left > Duration{}) return left;
    const Duration before = thread_time();
    const auto content = open_content(host_, items_[reread_ = index]);
    if (!content) return fail(content.error());
    changes.second_readings().step(changes, content->root);
    next_reading_ = read_now().mono + kRestPerWork * (thread_time() - before);
    return Duration{};
  }
  return kIdle;
}

Result<Duration> Scrubs::advance() {
  const auto reading = advance_second_readings();
  auto wait = reading ? advance_scrub() : reading;
  if (wait) wait = std::min(*wait, *reading);
  for (size_t i = 1; wait && i <= trackers_.size(); ++i) {
    const size_t index = (audited_ + i) % trackers_.size();
    if (!trackers_[index]->changes.ranges().unaudited()) continue;
    if (const Duration left = next_audit_ - read_now().mono; left > Duration{})
      return std::min(*wait, left);
    if (Status done = audit(audited_ = index); !done) return fail(done.error());
    next_audit_ = read_now().mono + host_.audit_budget.reserve(kChunk);
    return Duration{};
  }
  return wait;
}

Result<Duration> Scrubs::advance_scrub() {
  const Now now = read_now();
  if (now.mono < next_step_) return std::min(kIdle, next_step_ - now.mono);
  for (size_t i = 0; i < trackers_.size(); ++i) {
    if (!trackers_[i]->scrubber.busy(now, host_.scrub_interval) ||
        !has_files_to_scrub(host_, items_[i]))
      continue;
    const auto done = step(i);
    if (!done) return fail(done.error());
    next_step_ = read_now().mono + host_.scrub_budget.reserve(static_cast<size_t>(done->cost));
    return Duration{};
  }
  return kIdle;
}

Status Scrubs::run_all(const Session& session) {
  for (size_t i = 0; i < trackers_.size(); ++i) {
    if (!has_files_to_scrub(host_, items_[i])) continue;
    ChangedRanges& ranges = trackers_[i]->changes.ranges();
    ranges.dismiss_miss();
    while (ranges.unaudited() && session.check())
      if (Status done = audit(i); !done) return done;
    trackers_[i]->scrubber.begin_scrub();
    trackers_[i]->changes.suspect_all();
    for (Result<Scrubber::Step> done; !done->verified;) {
      if (Status goes_on = session.check(); !goes_on) return goes_on;
      if (done = step(i); !done) return fail(done.error());
    }
  }
  return {};
}

void Scrubs::settle() {
  if (ended_.empty()) return;
  for (size_t i = 0; i < trackers_.size(); ++i)
    if (ended_.contains(items_[i])) trackers_[i]->after_crash = false;
  (void)host_.ledger.change([&](LedgerState& state) {
    for (const auto& [item, time] : std::exchange(ended_, {}))
      if (const auto copy = state.copies.find(item); copy != state.copies.end())
        copy->second.verified = time;
    return Status{};
  });
}

}  // namespace kith::copier
