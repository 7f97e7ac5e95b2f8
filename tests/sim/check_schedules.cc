#include "check_schedules.h"

#include <algorithm>

#include "world.h"

namespace kith::sim {

ScheduleChecker::ScheduleChecker(World& world, std::string service)
    : Checker("schedules"), service_(std::move(service)) {
  for (size_t host = 0; host < world.size(); ++host)
    world.host(host).engine().began = [this, &world, host](const ContainerInfo& in, bool command) {
      if (in.slot.service == service_ && (command || !in.image.starts_with("server")))
        began(world, host, command);
    };
}

void ScheduleChecker::document_stored(World& world, size_t host, const Document& document) {
  const SimHost& at = world.host(host);
  const ActionRecord record{std::string(kScheduleActions) + service_, at.id(), document.body};
  if (document.key != action_key(record.name, at.id()) || document.deleted || !at.agent_up())
    return;
  const auto& services = at.node().catalog().services();
  if (services.contains(service_))
    claims_[host] = service_runs(*services.at(service_), {&record, 1}).hosts[at.id()].active;
}

void ScheduleChecker::began(World& world, size_t host, bool command) {
  const auto says = [&](const char* what) {
    return [&, what] { return world.host(host).name() + " runs " + service_ + what; };
  };
  expect(world, "claims", claims_[host].has_value(), says(" without a claim"));
  const WallTime due = claims_[host].value_or(ScheduledRun{}).due;
  expect(world, "times", due <= world.host(host).now().wall, says(" early"));
  expect(world, "repeats", due == WallTime{} || std::ranges::count(runs_, due, &Run::due) == 0,
         says(" twice for one due time"));
  size_t at_work = command ? 0 : world.running_count(service_);
  for (size_t other = 0; other < world.size(); ++other)
    at_work += world.host(other).engine().commands_running();
  expect(world, "overlaps", at_work == 1, says(" beside an earlier run"));
  runs_.push_back({due, host});
}

}  // namespace kith::sim
