#include "node/tasks/start_queue.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "engine/task_data.h"
#include "node/controller.h"
#include "node/engine_state.h"
#include "node/store/failover_input.h"
#include "node/store/template_hosts.h"
#include "node/store/work.h"

namespace kith {

/// The files that the service asks for; false, with the fault, if one is not to be had here.
bool StartQueue::add_files(StartTask& start) const {
  const auto spec = parse_service_spec(start.spec_json);
  start.files.clear();
  start.fault.clear();
  if (!spec) return true;
  TemplateHost host = template_host(ctx_.catalog, ctx_.self());
  start.platform = std::move(host.platform);
  start.node_labels = std::move(host.labels);
  start.host_nano_cpus = ctx_.engine.facts().nano_cpus;
  std::deque<DataDoc> overwritten;
  auto files = task_data(start, *spec, [&](const DataRef& ref) -> const DataDoc* {
    const auto at = ctx_.catalog.data().find(data_key(ref.kind, ref.name));
    const bool there =
        at != ctx_.catalog.data().end() && (ref.id.empty() || at->second->id == ref.id);
    if (there) return at->second.get();
    auto kept = overwritten_data(ref, ctx_);
    return kept ? &overwritten.emplace_back(std::move(*kept)) : nullptr;
  });
  if (files)
    start.files = std::move(*files);
  else
    start.fault = files.error().message;
  return files.has_value();
}

/// No reason: all that it asks for is here, or `start.fault` says why it cannot be.
Reason StartQueue::hold_of(StartTask& start) {
  const auto lacks = [&] {
    return Reason{ReasonCode::kStartLacks, start.slot, ctx_.setup.name, {start.fault}};
  };
  const auto fails = [&](const Error& error) {
    start.fault = error.message;
    return Reason{};
  };
  if (!add_files(start)) return lacks();
  if (!ctx_.work.may_start(start.slot, ctx_.catalog))
    return {ReasonCode::kChecking, start.slot, ctx_.setup.name};
  for (const auto& controller : ctx_.controllers) {
    const Result<Reason> hold = controller->hold_start(start);
    if (!hold) return fails(hold.error());
    if (*hold) return *hold;
    const Result<bool> ready = controller->prepare_start(start);
    if (!ready) return fails(ready.error());
    if (!*ready) return lacks();
  }
  start.fault.clear();
  return {};
}

/// A service may come before the secret that was made before it.
void StartQueue::start_when_it_can(StartTask start, Now now) {
  Reason reason = hold_of(start);
  if (!reason) {
    ctx_.out.commands.emplace_back(std::move(start));
    return;
  }
  const auto spec = parse_service_spec(start.spec_json);
  const bool waits_for_network = spec && !spec->networks.empty();
  const Instant until = now.mono + (waits_for_network ? kNetworkOnItsWay : kDataOnItsWay);
  held_starts_.push_back({std::move(start), until, std::move(reason), now.mono + kWorthShowing});
}

std::vector<std::string> StartQueue::unstartable() const {
  std::vector<std::string> ids;
  if (ctx_.pass.requested()) return ids;  // placement has yet to see the latest reports
  for (const Held& held : held_starts_)
    if (!ctx_.work.may_start(held.start.slot, ctx_.catalog)) ids.push_back(held.start.task_id);
  return ids;
}

void StartQueue::start_held(Now now) {
  // What was decided before this node lost touch may not hold any more.
  if (!held_starts_.empty() && (!ctx_.life.synced || !ctx_.engine.up())) return;
  for (auto at = held_starts_.begin(); at != held_starts_.end();) {
    StartTask& start = at->start;
    if (!reconciler_.starting(start.task_id)) {
      at = held_starts_.erase(at);
      continue;
    }
    at->reason = hold_of(start);
    if (at->reason && (now.mono < at->until || start.fault.empty())) {
      ++at;
      continue;
    }
    ctx_.out.commands.emplace_back(std::move(start));
    at = held_starts_.erase(at);
  }
}

std::vector<TaskProgress> StartQueue::take_progress(Now now) {
  std::vector<TaskProgress> out;
  for (Held& held : held_starts_) {
    if (now.mono < held.show_at) continue;
    held.show_at = now.mono + kWorthShowing;
    const std::string text = held.reason.text();
    if (reconciler_.starting(held.start.task_id) && std::exchange(held.shown, text) != text)
      out.push_back({held.start.task_id, TaskState::kPreparing, text, {}, 0, {}, {}});
  }
  return out;
}

/// What is told to a task whose start is held: it never began.
void StartQueue::command_behind_starts(HostCommand command) {
  if (const auto* keep = std::get_if<KeepTask>(&command))
    for (Held& held : held_starts_)
      if (held.start.task_id == keep->task_id) {
        held.start.run_until = keep->run_until;
        held.start.freezes = keep->freezes;
      }
  std::string id;
  if (const auto* stop = std::get_if<StopTask>(&command)) id = stop->task_id;
  if (const auto* remove = std::get_if<RemoveTask>(&command)) id = remove->task_id;
  std::erase_if(held_starts_, [&](const auto& held) { return held.start.task_id == id; });
  ctx_.out.commands.push_back(std::move(command));
}

Instant StartQueue::next_deadline() const {
  Instant next = kNever;
  if (ctx_.life.synced && ctx_.engine.up())
    for (const Held& held : held_starts_)
      next = std::min({next, held.show_at, held.start.fault.empty() ? kNever : held.until});
  return next;
}

}  // namespace kith
