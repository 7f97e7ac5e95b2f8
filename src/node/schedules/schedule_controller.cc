#include "node/schedules/schedule_controller.h"

#include <algorithm>
#include <utility>

#include "base/size_text.h"
#include "node/edits/edit_queue.h"
#include "node/store/replica.h"

namespace kith {

void ScheduleController::document_changed(const std::string& key, const ServiceDoc*, Now) {
  if (key.starts_with(service_key({}))) loaded_ = tidy_ = false;
  if (key.starts_with(std::string(kActionPrefix).append(kScheduleActions))) loaded_ = false;
}

void ScheduleController::host_event(HostEvent& event, Now) {
  if (const auto* news = std::get_if<ExecNews>(&event))
    for (auto& [name, runner] : runners_) runner.handle(*news);
}

void ScheduleController::before_pass(Now now) {
  if (now.mono < wake_) return;
  wake_ = kNever;
  ctx_.pass.request();
}

void ScheduleController::load() {
  const auto& services = ctx_.catalog.services();
  std::erase_if(runners_, [&](const auto& one) {
    const auto service = services.find(one.first);
    return service == services.end() || service->second->id != one.second.service().id;
  });
  const std::vector<ActionRecord> records = action_records(ctx_.store.docs(), kScheduleActions);
  for (const auto& [name, service] : services)
    if (!service->spec.schedule.cron.empty() || runners_.contains(name))
      runners_.try_emplace(name, ctx_).first->second.load(service, records);
}

void ScheduleController::reconcile(Now) {
  if (!std::exchange(loaded_, true)) load();
  if (!ctx_.life.synced || !ctx_.life.booted) return;
  wake_ = kNever;
  if (ctx_.setup.has_engine && tasks_.listed())
    for (auto& [name, runner] : runners_) wake_ = std::min(wake_, runner.step());
  if (std::erase_if(runners_, [](const auto& one) { return one.second.obsolete(); }) != 0)
    tidy_ = false;
  if (!std::exchange(tidy_, true)) remove_old_records();
}

void ScheduleController::remove_old_records() {
  for (const ActionRecord& record : action_records(ctx_.store.docs(), kScheduleActions)) {
    const std::string service = service_of_runs(record.name);
    if (!runners_.contains(service) && !ctx_.catalog.unreadable().contains(service_key(service)) &&
        (record.host == ctx_.self() || !ctx_.catalog.roster().contains(record.host)))
      (void)ctx_.edits.submit(WriteAction{{record.name, record.host, {}}}, [](bool) {});
  }
}

void ScheduleController::amend(Situation& situation) const {
  for (const auto& [name, runner] : runners_) {
    if (runner.task_id().empty() || !is_scheduled(runner.service().spec)) continue;
    SlotFacts& facts = situation.slots[{name, 1, {}}];
    facts.run = runner.task_id();
    facts.target = ctx_.self();
    facts.unstartable = facts.unstartable || !runner.starts_task();
  }
}

void ScheduleController::report(StatusReport& report) const {
  if (runners_.empty() || !ctx_.setup.has_engine) return;
  for (const auto& [name, runner] : runners_)
    if (!runner.fault().empty())
      report.warn_here("schedule_unusable", name,
                       "this host cannot run " + name + " on its schedule: " + runner.fault());
  if (const auto skew = ctx_.peers->clock_skew(); skew.count() != 0)
    report.warn_here("clock_skewed", {},
                     "this host begins no scheduled runs, because its clock is " +
                         span_text(std::min<std::chrono::milliseconds>(std::chrono::abs(skew),
                                                                       std::chrono::years(100))) +
                         (skew.count() > 0 ? " ahead of" : " behind") +
                         " the other hosts'. Turn on time synchronization");
}

}  // namespace kith
