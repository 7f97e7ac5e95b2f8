#include "node/tasks/start_queue.h"

#include <algorithm>

#include "engine/task_data.h"
#include "node/controller.h"
#include "node/engine_state.h"
#include "node/store/work.h"

namespace kith {

/// The files that the service asks for; false, with the fault, if one is not to be had here.
bool StartQueue::add_files(StartTask& start) const {
  const auto spec = parse_service_spec(start.spec_json);
  start.files.clear();
  start.fault.clear();
  if (!spec) return true;
  if (const NodeInfo* info = ctx_.catalog.info(ctx_.self()))
    start.platform = {info->engine.os, info->engine.architecture};
  start.host_nano_cpus = ctx_.engine.facts().nano_cpus;
  auto files = task_data(start, *spec, [this](const DataRef& ref) -> const DataDoc* {
    const auto at = ctx_.catalog.data().find(data_key(ref.kind, ref.name));
    const bool there =
        at != ctx_.catalog.data().end() && (ref.id.empty() || at->second->id == ref.id);
    return there ? at->second.get() : nullptr;
  });
  if (files)
    start.files = std::move(*files);
  else
    start.fault = files.error().message;
  return files.has_value();
}

/// All that it asks for is here, or cannot be: then the host is to say so.
bool StartQueue::can_start(StartTask& start) {
  if (!add_files(start)) return false;
  if (!ctx_.work.may_start(start.slot, ctx_.catalog)) return false;
  for (const auto& controller : ctx_.controllers) {
    const Result<bool> ready = controller->prepare_start(start);
    if (ready && *ready) continue;
    if (!ready) start.fault = ready.error().message;
    return !ready;
  }
  start.fault.clear();
  return true;
}

/// A service may come before the secret that was made before it.
void StartQueue::start_when_it_can(StartTask start, Now now) {
  if (can_start(start)) {
    ctx_.out.commands.emplace_back(std::move(start));
    return;
  }
  const auto spec = parse_service_spec(start.spec_json);
  const bool waits_for_network = spec && !spec->networks.empty();
  held_starts_.emplace_back(now.mono + (waits_for_network ? kNetworkOnItsWay : kDataOnItsWay),
                            std::move(start));
}

std::vector<std::string> StartQueue::unstartable() const {
  std::vector<std::string> ids;
  if (ctx_.pass.requested()) return ids;  // placement has yet to see the latest reports
  for (const auto& [until, start] : held_starts_)
    if (!ctx_.work.may_start(start.slot, ctx_.catalog)) ids.push_back(start.task_id);
  return ids;
}

void StartQueue::start_held(Now now) {
  // What was decided before this node lost touch may not hold any more.
  if (!held_starts_.empty() && (!ctx_.life.synced || !ctx_.engine.up())) return;
  for (auto at = held_starts_.begin(); at != held_starts_.end();) {
    auto& [until, start] = *at;
    if (!reconciler_.starting(start.task_id)) {
      at = held_starts_.erase(at);
      continue;
    }
    if (!can_start(start) && (now.mono < until || start.fault.empty())) {
      ++at;
      continue;
    }
    ctx_.out.commands.emplace_back(std::move(start));
    at = held_starts_.erase(at);
  }
}

/// What is told to a task whose start is held: it never began.
void StartQueue::command_behind_starts(HostCommand command) {
  if (const auto* keep = std::get_if<KeepTask>(&command))
    for (auto& [until, start] : held_starts_)
      if (start.task_id == keep->task_id) start.run_until = keep->run_until;
  std::string id;
  if (const auto* stop = std::get_if<StopTask>(&command)) id = stop->task_id;
  if (const auto* remove = std::get_if<RemoveTask>(&command)) id = remove->task_id;
  std::erase_if(held_starts_, [&](const auto& held) { return held.second.task_id == id; });
  ctx_.out.commands.push_back(std::move(command));
}

Instant StartQueue::next_deadline() const {
  Instant next = kNever;
  if (ctx_.life.synced && ctx_.engine.up())
    for (const auto& [until, start] : held_starts_)
      if (!start.fault.empty()) next = std::min(next, until);
  return next;
}

}  // namespace kith
