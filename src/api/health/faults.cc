#include "api/health/faults.h"

#include <algorithm>
#include <array>

#include "api/health/causes.h"
#include "api/health/unattended.h"
#include "api/native/public_view.h"
#include "cluster/cluster_storage.h"
#include "failover/policy.h"
#include "probes/cluster_view.h"
#include "projects/protection_checks.h"
#include "report/answers.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

void add_spec_symptoms(const ClusterView& view, std::span<const ServiceEntry> services,
                       std::vector<Symptom>& out) {
  const auto settings = protection_settings(view.configs);
  for (const ServiceEntry& service : services) {
    const ServiceDoc& doc = service.doc;
    const std::string stack = stack_of(doc.spec);
    if (settings.contains(stack) && !doc.spec.labels.contains(kProtectedLabel) &&
        !doc.spec.labels.contains(kOneOffLabel))
      out.push_back(
          {.code = "service_uncovered",
           .subject = stack,
           .text = doc.name + " is not covered. Run `kith protect` in the folder of " + stack,
           .service = doc.name});
    if (doc.rolled_back && doc.rollout.step != 0)
      out.push_back({.code = "rolled_back",
                     .subject = doc.name,
                     .text = "The last update of " + Subject::of(doc.name).text() +
                             " failed and was rolled back. `kith status` says why",
                     .output = service.rollout ? service.rollout->cause.error : "",
                     .service = doc.name,
                     .urgency = Urgency::kAtOnce});
  }
}

/// `kith status` warns of it only on a host that has schedules.
void add_clock_skew(const StatusReport& status, std::vector<Symptom>& out) {
  const std::string code = "clock_skewed";
  if (status.clock_skew.count() == 0 ||
      std::ranges::count(status.symptoms, code, &Symptom::code) != 0)
    return;
  out.push_back(
      {.code = code,
       .subject = {},
       .text = "this host's clock differs from those of the others. Run `timedatectl set-ntp true`",
       .local = true});
}

}  // namespace

Examination::Examination(const ClusterReader& view, const ClusterStorage* storage, WallTime now)
    : status(view.status()), nodes(view.nodes()), services(view.services()), tasks(view.tasks()) {
  if (!std::ranges::all_of(nodes, is_reachable, &NodeEntry::view)) history = view.history();
  if (storage != nullptr) placement.emplace(storage->placement());
  health = service_health(services, tasks, nodes, placement ? &*placement : nullptr, now);
}

std::vector<Fault> Examination::faults(std::span<const Symptom> others) const {
  const Assignment unassigned;
  const StoragePlan unplanned;
  return find_causes({nodes, services, health, known_tasks(), status,
                      placement ? placement->assignment : unassigned,
                      placement ? placement->plan : unplanned, others});
}

std::vector<Fault> current_faults(Cluster& cluster, Audience audience, WallTime now,
                                  std::span<const Symptom> probed) {
  const PublicView filtered(cluster);
  const ClusterReader& everything = cluster;
  Examination seen(audience == Audience::kAdmin ? everything : filtered, cluster.storage(), now);
  if (seen.placement && !seen.placement->plan.copy_sets.empty()) {
    seen.placement->storage.promoting = true;  // a manual failover is a choice, not a fault
    add_survival(seen.health, *seen.placement);
  }
  std::vector<Symptom> others = unattended_symptoms(cluster, now);
  others.insert(others.end(), probed.begin(), probed.end());
  const ClusterView view = cluster_view(cluster);
  add_spec_symptoms(view, seen.services, others);
  std::ranges::move(project_symptoms(view), std::back_inserter(others));
  add_clock_skew(seen.status, others);

  std::vector<Fault> faults = seen.faults(others);
  if (audience == Audience::kPublic)
    for (Fault& fault : faults)
      for (Symptom& symptom : fault.symptoms) symptom.output.clear();
  return faults;
}

SymptomAnswer answer_of(const Symptom& symptom) {
  return {symptom.code, symptom.text, symptom.output, symptom.service, symptom.project};
}

FaultAnswer answer_of(const Fault& fault) {
  constexpr std::array kWords = {"passing", "lasting", "at_once"};
  FaultAnswer out{.key = fault.key,
                  .code = fault.code,
                  .title = fault.title,
                  .host = fault.host,
                  .services = fault.services,
                  .projects = fault.projects,
                  .local = fault.local,
                  .urgency = kWords.at(static_cast<size_t>(fault.urgency))};
  for (const Symptom& symptom : fault.symptoms) out.symptoms.push_back(answer_of(symptom));
  return out;
}

}  // namespace kith
