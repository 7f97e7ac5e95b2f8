#include "alerts/delivery/alert_facts.h"

#include <algorithm>
#include <cstdlib>

#include "base/listed.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/forecast.h"
#include "failover/homecoming.h"
#include "failover/part_fates.h"
#include "failover/policy.h"
#include "failover/terms.h"
#include "failover/unit_moves.h"
#include "probes/cluster_view.h"
#include "projects/hosts/unit_answer.h"
#include "projects/hosts/unit_fates.h"
#include "projects/hosts/unit_status.h"
#include "projects/overview.h"
#include "projects/project.h"
#include "projects/promotions.h"
#include "projects/starts.h"
#include "state/protection.h"
#include "state/unit_service.h"

namespace kith {
namespace {

/// A service outside any project stands for itself.
std::string project_or_service(const ServiceDoc& doc) {
  const auto stack = doc.spec.labels.find(kStackNameLabel);
  if (stack == doc.spec.labels.end()) return doc.name;
  return Subject::of(doc.name).whole(stack->second).text();
}

/// The protected projects that run, and would not survive the loss of one more host.
std::vector<std::string> last_legs(Cluster& cluster, const std::vector<Fault>& faults) {
  const Forecasts forecasts = forecast_services(cluster.storage()->placement());
  std::set<std::string> names;
  for (const ServiceEntry& service : cluster.services())
    if (const auto at = forecasts.find(service.doc.name);
        at != forecasts.end() && at->second.promised && at->second.survival >= Survival::kLosesData)
      names.insert(project_or_service(service.doc));
  for (const ServiceEntry& service : cluster.services())
    for (const Fault& fault : faults)
      if (fault.outage && std::ranges::count(fault.services, service.doc.name) != 0)
        names.erase(project_or_service(service.doc));
  return {names.begin(), names.end()};
}

/// Phones cut a long title, and the recovery repeats it. The rest stays in the symptoms.
void shorten_title(Fault& fault) {
  if (fault.code == "crash_loop" && !fault.services.empty()) {
    const std::string& service = fault.services.front();
    const Subject subject = Subject::of(service);
    fault.title = subject.text() + " keeps failing";
    fault.symptoms.push_back({.code = fault.code,
                              .subject = service,
                              .text = subject.logs_command() + " shows its output.",
                              .service = service});
    return;
  }
  size_t end = fault.title.find(". ");
  if (fault.key.starts_with("service/")) end = std::min(end, fault.title.find(": "));
  if (end == std::string::npos) return;
  for (Symptom& symptom : fault.symptoms)
    if (symptom.text == fault.title) symptom.text.erase(0, end + 2);
  fault.title.erase(end);
}

/// The one service of a protected host runs all of its projects.
void add_projects_in_place(const StoragePlan& plan, Fault& fault) {
  for (const std::string& service : fault.services)
    if (const CopySet* set = plan.copy_set_of({service, 1, {}}))
      for (const auto& [name, project] : unit_or_empty(set->policy).projects)
        fault.projects.push_back(name);
}

/// A failing container has one fault, whether its project is degraded or down by it.
void add_down_projects(Cluster& cluster, std::vector<Fault>& faults) {
  if (std::ranges::count(faults, kContainerFailing, &Fault::code) == 0) return;
  const auto no_clock = [](WallTime) { return std::string(); };
  for (const ProtectedHost& host : describe_protected_hosts(cluster_view(cluster), {}, no_clock))
    for (const ProtectedProject& project : host.projects)
      for (Fault& fault : faults)
        if (project.state == "down" && fault.code == kContainerFailing &&
            std::ranges::count(fault.projects, project.name) != 0)
          fault.down.push_back(project.name);
}

/// Status reminds the owner of such a project, but the move was planned work.
bool is_away_on_purpose(Cluster& cluster, const Fault& fault) {
  if (fault.code != "project_away" || fault.projects.empty()) return false;
  const ClusterView view = cluster_view(cluster);
  const CopySet* set = project_named(view, fault.projects.front()).set;
  return set != nullptr &&
         moved_on_purpose(*set, view.last_move(set->slot()), copies_on(view, set->primary));
}

/// As the new primary has recorded it.
WriteLoss recorded_loss(Cluster& cluster, const CopySet& set) {
  const auto copies = cluster.storage()->copies().records();
  const auto primary = copies.find(set.primary);
  Promotions current;
  for (const ActionRecord& record : cluster.actions(kPromotionsAction)) {
    if (record.host != set.primary || primary == copies.end()) continue;
    const Promotions all = promotions_in(record.body);
    for (const auto& [key, data] : workloads_of(set))
      if (const PublishedCopy* own = primary->second->find(data.lead);
          own != nullptr && all.contains(key) && !all.at(key).on_copy &&
          all.at(key).branch == own->copy.lineage.branch())
        current[key] = all.at(key);
  }
  return worst_loss(current);
}

/// Of two hosts' texts for one alert, the later in the alphabet counts. So "unknown" comes first.
std::string loss_details(WriteLoss loss, const std::string& from) {
  if (loss.is_none()) return "Writes on " + from + " were all copied, so none was lost.";
  if (loss.no_commit)
    return "Writes on " + from + " were copied up to the last commit, so no commit was lost.";
  return loss.bound() ? "Writes of the last " + loss.span() + " on " + from + " may be missing."
                      : "The last writes on " + from + " may be missing. How many is unknown.";
}

alerts::Event failover_event(const Cluster& cluster, const CopySet& set,
                             const std::string& generation, const std::string& from,
                             const std::string& to, WriteLoss loss) {
  std::set<std::string> names;
  for (const ServiceEntry& service : cluster.services())
    if (std::ranges::count(set.members, service.doc.name, &SlotKey::service) != 0)
      names.insert(project_or_service(service.doc));
  std::string details = loss_details(loss, from);
  if (const std::string back = return_text(set, from); !back.empty()) details += " " + back;
  if (const std::string left = left_projects_text(set); !left.empty())
    details += " " + left + ". `kith status` shows the choices.";
  const HostUnit& unit = unit_or_empty(set.policy);
  std::vector<std::string> unprotected;
  for (const auto& [name, why] : unit.behind)
    if (!unit.behind_on.contains(name) && is_home_of(set, from)) unprotected.push_back(name);
  if (!unprotected.empty()) details += " " + unprotected_text(unprotected) + ".";
  // The seed outlasts a change of the set's members, and differs for new data under an old name.
  return {.key = "failover/" + std::to_string(set.record.copy.lineage.seed) + "." + generation,
          .code = alerts::kFailover,
          .title = listed({names.begin(), names.end()}) + " failed over from " + from + " to " +
                   to + ".",
          .details = details,
          .host = from};
}

/// The host that the primary took over from, if it still claims the data. After a move, a drill or
/// a handover the commands differ.
const CopiesDoc* overtaken_primary(const ClusterCopies& copies, const CopySet& set) {
  const Copy& own = set.record.copy;
  for (const auto& [host, record] : copies.records())
    for (const StorageItem& item : set.items)
      if (const PublishedCopy* old = record->find(item);
          old != nullptr && host != set.primary && old->copy.role == CopyRole::kPrimary &&
          commands_in(old->copy.rank.decisions) == commands_in(own.rank.decisions) &&
          old->copy.rank.generation + 1 == own.rank.generation)
        return record.get();
  return nullptr;
}

}  // namespace

std::vector<Fault> faults_to_send(Cluster& cluster, std::vector<Fault> faults) {
  std::erase_if(faults, [&](const Fault& one) {
    return one.code == alerts::kRolledBack || is_away_on_purpose(cluster, one);
  });
  std::optional<std::vector<std::string>> exposed;
  for (Fault& fault : faults) {
    shorten_title(fault);
    if (cluster.storage() == nullptr) continue;
    add_projects_in_place(cluster.storage()->copies().plan(), fault);
    if (!alerts::is_host_failure(fault.code)) continue;
    if (!exposed) exposed = last_legs(cluster, faults);
    if (exposed->empty()) continue;
    fault.symptoms.insert(fault.symptoms.begin(), {fault.code, fault.host,
                                                   "Until it is back, " + listed(*exposed) +
                                                       " would not survive the next failure."});
  }
  add_down_projects(cluster, faults);
  add_starts(cluster.services(), cluster.tasks(), faults);
  if (cluster.storage() != nullptr) add_untested_gates(cluster_view(cluster), faults);
  return faults;
}

alerts::Muted muted_names(Cluster& cluster, WallTime now) {
  const auto mutes = alerts::mutes_in_force(cluster.actions(alerts::kMuteAction), now);
  alerts::Muted out;
  if (mutes.empty()) return out;
  const ClusterView view = cluster_view(cluster);
  NamedProjects projects = named_projects(view.services);
  for (const alerts::Mute& mute : mutes) {
    if (mute.kind == alerts::kOfHost) out.hosts.insert(mute.name);
    if (mute.kind != alerts::kOfProject) continue;
    out.projects.insert(mute.name);
    out.services.merge(projects[mute.name]);
  }
  // A lost majority is listed under one host, but all that are down have a part in it.
  std::set<std::string> down;
  for (const NodeEntry& node : view.nodes)
    if (!is_reachable(node.view)) down.insert(node.view.name);
  if (2 * down.size() >= view.nodes.size() && !std::ranges::includes(out.hosts, down))
    for (const std::string& name : down) out.hosts.erase(name);
  // Once protected projects have failed over, their faults are no longer part of the work on a
  // host.
  for (const CopySet& set : view.copy_sets()) {
    if (!set.policy.unit || !out.hosts.contains(view.name_of(set.primary))) continue;
    out.projects.insert(set.policy.unit->name);
    out.services.insert(set.policy.unit->service());
    for (const auto& [name, project] : set.policy.unit->projects) out.projects.insert(name);
  }
  return out;
}

std::vector<alerts::Event> events_to_send(Cluster& cluster, WallTime since) {
  std::vector<alerts::Event> out;
  for (const ServiceEntry& service : cluster.services())
    if (const ServiceDoc& doc = service.doc;
        doc.rolled_back && doc.rollout.step != 0 && doc.updated >= since)
      out.push_back(
          {"rollback/" + doc.name + "." + std::to_string(doc.rollout.stamp.value),
           alerts::kRolledBack,
           "The update of " + Subject::of(doc.name).text() + " failed and was rolled back.",
           Subject::of(doc.name).tasks_command() + " shows why.",
           {},
           doc.name});
  if (cluster.storage() == nullptr) return out;
  const ClusterCopies& copies = cluster.storage()->copies();
  for (const CopySet& set : copies.plan().copy_sets) {
    const CopiesDoc* old = overtaken_primary(copies, set);
    if (old == nullptr) continue;
    std::map<NodeId, std::string> names;
    for (const NodeEntry& node : cluster.nodes()) names[node.view.id] = node.view.name;
    // A reinstalled host takes over from its own former identity.
    if (names.contains(old->node) && names[old->node] != names[set.primary])
      out.push_back(failover_event(cluster, set, std::to_string(set.record.copy.rank.generation),
                                   names[old->node], names[set.primary],
                                   recorded_loss(cluster, set)));
  }
  return out;
}

std::optional<alerts::Event> failover_in(const ClusterEvent& event, Cluster& cluster) {
  if (event.action != "promoted" || !event.attributes.contains("from")) return std::nullopt;
  const auto& sets = cluster.storage()->copies().plan().copy_sets;
  const auto set = std::ranges::find(sets, event.name, &CopySet::name);
  if (set == sets.end()) return std::nullopt;
  const auto& about = event.attributes;
  WriteLoss loss;
  if (about.contains("lost_ms"))
    loss = WriteLoss::at_most(std::strtoll(about.at("lost_ms").c_str(), nullptr, 10),
                              about.contains("no_commit"));
  else if (about.contains("loss") && about.at("loss") == WriteLoss::none().code())
    loss = WriteLoss::none();
  return failover_event(cluster, *set, about.at("generation"), about.at("from"), about.at("node"),
                        loss);
}

}  // namespace kith
