#include "failover/aftermath.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/size_text.h"
#include "failover/copy_sets.h"
#include "failover/next_step.h"
#include "failover/policy.h"
#include "state/run_options.h"

namespace kith {
namespace {

using Code = ReasonCode;

bool is_anonymous_data(const MountSpec& mount) {
  return mount.type == "volume" && mount.source.empty() && !mount.driver_options.contains("device");
}

/// The service's cpuset if it names a CPU that the node lacks, for which Docker refuses it.
std::string missing_cpus(const ServiceSpec& spec, const NodeView& node) {
  const auto options = parse_run_options(spec.labels);
  if (!options || node.nano_cpus == 0) return {};
  const std::string& list = options->cpuset;
  for (const char *at = list.data(), *end = at + list.size(); at < end;) {
    int64_t cpu = 0;
    at = std::from_chars(at, end, cpu).ptr + 1;
    if (cpu >= node.nano_cpus / 1'000'000'000) return list;
  }
  return {};
}

}  // namespace

Aftermath::Aftermath(const FailoverInput& before, const PlacementView& view,
                     const StoragePlan& plan)
    : before_(before),
      view_(view),
      plan_(plan),
      assignment_(assign(view, before.ring)),
      explainer_(view, before.ring, assignment_) {}

void Aftermath::judge(const ServiceDoc& doc, TaskFate& fate) {
  using enum TaskFate::Kind;
  const auto is = [&](TaskFate::Kind kind, Reason why) {
    fate.kind = kind;
    fate.reason = std::move(why);
    return static_cast<bool>(fate.reason);
  };
  if (is_global(doc.spec)) return (void)is(kEnds, reason(Code::kNotReplaced, fate, fate.from));
  const SlotTarget* target = assignment_.find(fate.slot);
  if (target != nullptr && !target->all_refused) fate.to = target->target;
  const CopySet* copies = copies_of(fate.slot);
  if (target != nullptr && target->seated && copies == nullptr) {
    // That task's record may be from before its host failed.
    if (const auto node = find_node(view_, fate.to); node && !view_.nodes[*node].runs_tasks)
      is(kUnsure, reason(Code::kStandbyInDoubt, fate, fate.to, {"its Docker is down"}));
    else if (!before_.files_doubt || !is(kUnsure, before_.files_doubt(fate.slot, fate.to)))
      is(kMoves, reason(Code::kAlreadyRuns, fate, fate.to));
    return;
  }
  if (is(kWaits, stays_down(doc, fate)) || is(kMovesWithoutData, data_lost(doc, fate)) ||
      is(kUnsure, doubt(doc, fate)))
    return;
  const bool delayed = copies != nullptr && copies->phase == CopySet::Phase::kAwaitingDelay;
  is(kMoves, reason(copies != nullptr ? Code::kStartsOnStandby : Code::kStarts, fate, fate.to,
                    {delayed ? " after " + span_text(copies->policy.delay) : ""}));
}

void Aftermath::judge_displaced(const ServiceDoc& doc, const std::string& rival, TaskFate& fate) {
  if (const SlotTarget* target = assignment_.find(fate.slot);
      target == nullptr || target->target.none()) {
    fate.kind = TaskFate::Kind::kWaits;
    fate.reason = reason(Code::kDisplaced, fate, fate.from, {rival});
    return;
  }
  fate.to = assignment_.find(fate.slot)->target;
  fate.reason = data_lost(doc, fate);
  fate.kind = fate.reason ? TaskFate::Kind::kMovesWithoutData : TaskFate::Kind::kMoves;
  if (!fate.reason)
    fate.reason = reason(Code::kStarts, fate, fate.to, {", since " + rival + " needs its room"});
}

Reason Aftermath::stays_down(const ServiceDoc& doc, const TaskFate& fate) {
  if (view_.nodes.size() == 1) return reason(Code::kOnlyHost, fate, fate.from);
  if (const auto why = before_.unstartable.find(doc.name); why != before_.unstartable.end())
    return {why->second.code, fate.slot, {}, why->second.details};
  if (doc.policy_change != 0) return reason(Code::kPolicyChanging, fate, fate.from);
  const CopySet* copies = copies_of(fate.slot);
  if (copies != nullptr && copies->phase == CopySet::Phase::kAwaitingDelay &&
      !may_fail_over(quorum_of(view_.nodes)))
    return reason(Code::kNoQuorum, fate, copies->heir);
  if (const ServiceStorage* storage = plan_.find(doc.name);
      storage != nullptr && storage->wait_of(fate.slot.index).lasting())
    return storage->wait_of(fate.slot.index);
  if (copies == nullptr && waits_for_anonymous_volumes(doc, fate))
    return reason(Code::kDataOnlyThere, fate, fate.from, {"anonymous volumes"});
  if (fate.to.none() && is_pinned(doc.spec)) {
    const std::vector<std::string> data = uncopied(fate);
    return reason(data.empty() ? Code::kPinned : Code::kDataOnlyThere, fate, fate.from,
                  {listed(data)});
  }
  if (fate.to.none()) {
    const auto why = explainer_.explain(fate.slot);
    return reason(Code::kUnplaceable, fate, fate.from, {why ? why->error : why.error().message});
  }
  if (doc.spec.failover == Failover::kManual && !before_.storage.promoting)
    return reason(Code::kManualFailover, fate, fate.to,
                  {view_.nodes[*find_node(view_, fate.from)].name});
  if (const std::string cpus = missing_cpus(doc.spec, view_.nodes[*find_node(view_, fate.to)]);
      !cpus.empty())
    return reason(Code::kCpusetTooWide, fate, fate.to, {cpus});
  return {};
}

/// Or for those of its group. A draft counts as having written to the ones that it names.
bool Aftermath::waits_for_anonymous_volumes(const ServiceDoc& doc, const TaskFate& fate) const {
  const auto known = std::ranges::find(before_.view.services, doc.id, &ServiceDoc::id);
  if (known != before_.view.services.end() && known->spec.storage.kept_written) return true;
  return before_.storage.drafting && doc.spec.replicas == 1 && keeps_anonymous_volumes(doc.spec) &&
         (before_.anonymous_paths.contains(fate.slot) ||
          std::ranges::any_of(doc.spec.mounts, is_anonymous_data));
}

Reason Aftermath::data_lost(const ServiceDoc& doc, const TaskFate& fate) const {
  std::set<std::string> paths;
  for (const MountSpec& mount : doc.spec.mounts)
    if (is_anonymous_data(mount)) paths.insert(mount.target);
  std::vector<std::string> lost = uncopied(fate);
  if (const auto known = before_.anonymous_paths.find(fate.slot);
      known != before_.anonymous_paths.end()) {
    if (!known->second.empty()) paths = {known->second.begin(), known->second.end()};
    if (paths.empty()) lost.emplace_back("anonymous volumes");
  }
  const CopySet* copies = copies_of(fate.slot);
  for (const auto& [path, volume] : listed_volumes(doc, fate.slot.index))
    if (copies != nullptr && covers(copies->items, {StorageItem::Kind::kVolume, volume.name}))
      paths.erase(path);
  for (const std::string& path : paths) lost.push_back("anonymous volume at " + path);
  if (!lost.empty())
    return reason(copies != nullptr ? Code::kStandbyLacksData : Code::kStartsWithoutData, fate,
                  fate.to, {listed(lost)});
  if (copies == nullptr) return {};
  const auto standby = copies->record.standbys.find(fate.to);
  if (standby != copies->record.standbys.end() && standby->second != StandbyState::kCurrent)
    return reason(Code::kStandbyBehind, fate, fate.to);
  return {};
}

Reason Aftermath::doubt(const ServiceDoc& doc, const TaskFate& fate) const {
  const auto heir = std::ranges::find(before_.storage.hosts, fate.to, &StorageView::Host::id);
  if (const Unfit* doubt = heir == before_.storage.hosts.end() ? nullptr : start_doubt(heir->info))
    return reason(Code::kStandbyInDoubt, fate, fate.to, {doubt->cause});
  if (const CopySet* copies = copies_of(fate.slot)) {
    // The primary reports what goes wrong on its link to the standby.
    for (const StorageView::Host& host : before_.storage.hosts)
      if ((host.id == fate.to || host.id == fate.from) && host.copies != nullptr &&
          host.copies->troubles.contains(copies->name()))
        return reason(host.id == fate.to ? Code::kStandbyInDoubt : Code::kCopyInDoubt, fate,
                      fate.to, {host.copies->troubles.at(copies->name())});
  }
  if (const ServiceStorage* storage = plan_.find(doc.name);
      storage != nullptr && !storage->allows(fate.slot.index, fate.to))
    return reason(Code::kStorageUnchecked, fate, fate.to);
  for (const NodeId& host : {fate.to, fate.from})
    if (Reason why = before_.files_doubt ? before_.files_doubt(fate.slot, host) : Reason{})
      return why;
  if (const auto hosts = before_.devices.find(doc.name);
      hosts != before_.devices.end() && !hosts->second.contains(fate.to))
    return reason(Code::kStandbyInDoubt, fate, fate.to,
                  {"it has not confirmed that it has the GPU or CDI device"});
  const auto runs_there = [&](const Seat& seat) {
    return seat.node == fate.to && seat.service_id == doc.id && seat.generation == doc.generation &&
           seat.healthy;
  };
  if (before_.has_image && !before_.has_image(doc.name, fate.to) &&
      std::ranges::none_of(view_.seats, runs_there))
    return reason(Code::kImageUnconfirmed, fate, fate.to);
  return {};
}

std::vector<std::string> Aftermath::uncopied(const TaskFate& fate) const {
  std::vector<std::string> out;
  const CopySet* copies = copies_of(fate.slot);
  for (const StorageView::Service& service : before_.storage.services) {
    if (service.doc->name != fate.slot.service) continue;
    const auto report = service.reports.find(fate.from);
    for (const StorageNeed& need : service.needs->items) {
      if (!need.data || (need.slot != 0 && need.slot != fate.slot.index) ||
          (copies != nullptr && covers(copies->items, need.item)))
        continue;
      const auto* found =
          report == service.reports.end() ? nullptr : report->second->find(need.item);
      const Presence presence = found != nullptr ? found->presence : Presence::kUnknown;
      if (presence == Presence::kShared || (found != nullptr && found->share_id != 0)) continue;
      const bool path = need.item.kind == StorageItem::Kind::kPath;
      out.push_back((!path                         ? ""
                     : presence == Presence::kFile ? "file "
                                                   : "folder ") +
                    need.item.text());
    }
  }
  return out;
}

const CopySet* Aftermath::copies_of(const SlotKey& slot) const {
  const CopySet* set = plan_.copy_set_of(slot);
  return set != nullptr && !set->items.empty() && !set->primary.none() ? set : nullptr;
}

Reason Aftermath::reason(ReasonCode code, const TaskFate& fate, const NodeId& host,
                         std::vector<std::string> details) const {
  const auto node = find_node(view_, host);
  return {code, fate.slot, node ? view_.nodes[*node].name : host.docker_id(), std::move(details)};
}

}  // namespace kith
