// Node: secrets and configs, for those who ask and for containers.

#include "engine/task_data.h"
#include "node/node.h"

namespace kith {

std::vector<DataEntry> Node::data(DataKind kind) const {
  std::vector<DataEntry> out;
  for (const auto& [key, doc] : catalog_.data())
    if (doc->kind == kind) out.push_back({doc, index_of(docs_, key)});
  return out;
}

/// The files that the service asks for; false, with the fault, if one is not to be had here.
bool Node::add_files(StartTask& start) const {
  const auto spec = parse_service_spec(start.spec_json);
  start.files.clear();
  start.fault.clear();
  if (!spec) return true;
  if (const NodeInfo* info = catalog_.info(self()))
    start.platform = {info->engine.os, info->engine.architecture};
  auto files = task_data(start, *spec, [this](const DataRef& ref) -> const DataDoc* {
    const auto at = catalog_.data().find(data_key(ref.kind, ref.name));
    const bool there = at != catalog_.data().end() && (ref.id.empty() || at->second->id == ref.id);
    return there ? at->second.get() : nullptr;
  });
  if (files)
    start.files = std::move(*files);
  else
    start.fault = files.error().message;
  return files.has_value();
}

/// All that it asks for is here, or cannot be: then the host is to say so.
bool Node::can_start(StartTask& start) {
  if (!add_files(start)) return false;
  const auto networks = add_networks(start);
  if (!networks)
    start.fault = networks.error().message;
  else if (*networks)
    start.fault.clear();
  return !networks || *networks;
}

/// A service may come before the secret that was made before it.
void Node::start_when_it_can(StartTask start, Now now) {
  if (can_start(start)) {
    out_.commands.emplace_back(std::move(start));
    return;
  }
  const auto spec = parse_service_spec(start.spec_json);
  const bool waits_for_network = spec && !spec->networks.empty();
  held_starts_.emplace_back(now.mono + (waits_for_network ? kNetworkOnItsWay : kDataOnItsWay),
                            std::move(start));
}

void Node::start_held(Now now) {
  // What was decided before this node lost touch may not hold any more.
  if (!held_starts_.empty() && (!synced_ || !engine_up_)) return;
  for (auto at = held_starts_.begin(); at != held_starts_.end();) {
    auto& [until, start] = *at;
    if (!reconciler_.starting(start.task_id)) {
      at = held_starts_.erase(at);
      continue;
    }
    if (!can_start(start) && now.mono < until) {
      ++at;
      continue;
    }
    out_.commands.emplace_back(std::move(start));
    at = held_starts_.erase(at);
  }
}

/// What is told to a task whose start is held: it never began.
void Node::command_behind_starts(HostCommand command) {
  if (const auto* keep = std::get_if<KeepTask>(&command))
    for (auto& [until, start] : held_starts_)
      if (start.task_id == keep->task_id) start.run_until = keep->run_until;
  std::string id;
  if (const auto* stop = std::get_if<StopTask>(&command)) id = stop->task_id;
  if (const auto* remove = std::get_if<RemoveTask>(&command)) id = remove->task_id;
  std::erase_if(held_starts_, [&](const auto& held) { return held.second.task_id == id; });
  out_.commands.push_back(std::move(command));
}

}  // namespace kith
