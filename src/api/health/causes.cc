#include "api/health/causes.h"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "failover/policy.h"
#include "projects/hosts/unit_status.h"
#include "projects/service_view.h"
#include "report/copy_warning.h"
#include "state/protection.h"

namespace kith {
namespace {

/// These name no host, and the loss of any host can cause them.
constexpr std::array<std::string_view, 9> kOfAnyLostHost = {
    "voters_down", "no_quorum",        "only_host",   "unplaceable", "floating_address_lost",
    "port_in_use", "address_not_held", "seed_silent", "cut_off"};
/// A host passes through these when it returns, so they keep the key of its failure.
constexpr std::array<std::string_view, 10> kOfReturningHost = {
    "standby_down",      "standby_incomplete", "standby_lags", "standby_stale", "voter_restarted",
    "storage_unchecked", "image_unconfirmed",  "not_synced",   "host_flapped",  "docker_silent"};

/// A host that was shut down should be back within this.
constexpr Duration kRebootTime = std::chrono::minutes(10);
/// A move should have started its services again within this.
constexpr Duration kMoveTime = std::chrono::minutes(2);

void add_once(std::vector<std::string>& names, const std::string& name) {
  if (!name.empty() && std::ranges::count(names, name) == 0) names.push_back(name);
}

/// It is gone, and a host that is up has its name.
bool is_replaced(const NodeView& host, std::span<const NodeEntry> nodes) {
  return !is_reachable(host) && std::ranges::any_of(nodes, [&](const NodeEntry& other) {
    return other.view.name == host.name && is_reachable(other.view);
  });
}

/// Nothing if the host is well. The symptom of a failed host is its fix.
std::optional<Fault> fault_of_host(const NodeEntry& node, std::span<const NodeEntry> nodes) {
  const NodeView& host = node.view;
  const std::string& name = host.name;
  const auto fault = [&](const char* code, const std::string& title, const std::string& fix,
                         Urgency urgency = Urgency::kLasting) {
    const Symptom symptom{.code = code,
                          .subject = name,
                          .text = fix.empty() ? title : fix,
                          .host = name,
                          .urgency = urgency};
    return Fault{.key = {},
                 .code = code,
                 .title = title,
                 .symptoms = {symptom},
                 .host = name,
                 .urgency = urgency};
  };
  if (host.liveness == Liveness::kDead && is_replaced(host, nodes))
    return fault(
        "host_down", "The earlier " + name + " is down",
        "If the new " + name + " replaces it, run `kith node rm " + host.id.docker_id() + "`.");
  if (was_shut_down(node)) {
    Fault out = fault("host_down", name + " was shut down",
                      "Unless " + name + " is rebooting, switch it on.");
    out.planned = kRebootTime;
    return out;
  }
  if (host.liveness == Liveness::kDead)
    return fault("host_down", name + " is down",
                 "Check the power, the network and the agent of " + name + ".");
  if (host.liveness == Liveness::kLeft)
    return fault("host_left", name + " has left the cluster", "Start " + name + " and its agent.");
  if (has_failed(host))
    return fault(
        "docker_down", "Docker is down on " + name,
        "Restart Docker on " + name + ". If it only hangs, its containers may still be serving.");
  if (host.engine.present && !host.ready)
    return fault("host_not_ready",
                 name + " takes no new tasks yet. If that lasts, run `kith doctor` there", {});
  if (host.liveness == Liveness::kSuspect)
    return fault("host_suspect", name + " does not answer", {}, Urgency::kPassing);
  return {};
}

class CauseFinder {
 public:
  explicit CauseFinder(const Evidence& evidence) : in_(evidence) {}

  std::vector<Fault> run() {
    add_hosts();
    for (size_t i = 0; i < in_.health.size(); ++i) {
      indexes_[in_.health[i].name] = i;
      if (in_.health[i].problem != ServiceProblem::kNone) troubled_[in_.health[i].name].index = i;
    }
    for (auto& [name, service] : troubled_) trace(service);
    add_warnings();
    for (size_t i = 0; i < in_.health.size(); ++i)
      if (guarded(i)) add_risk(in_.health[i]);
    for (const Symptom& symptom : in_.others) add(symptom);
    std::erase_if(
        out_, [](const Fault& one) { return one.code == "host_left" && one.symptoms.size() == 1; });
    for (Fault& one : out_) {
      one.outage =
          !one.services.empty() || std::ranges::any_of(one.symptoms, [](const Symptom& it) {
            return is_outage({it.code, {}});
          });
      // A shutdown is meant to hand the host's work over, and no move needs a crash loop.
      const bool unserved =
          std::ranges::count(one.symptoms, "address_not_held", &Symptom::code) != 0;
      if (one.code == "host_down" ? one.outage || unserved : one.urgency == Urgency::kAtOnce)
        one.planned = {};
    }
    // No other host may miss it.
    for (Fault& one : out_)
      if (one.code == "host_left" &&
          std::all_of(one.symptoms.begin() + 1, one.symptoms.end(), std::mem_fn(&Symptom::local))) {
        one.local = true;
        one.key += "@" + in_.status.node_name;
      }
    return std::move(out_);
  }

 private:
  using Found = std::optional<size_t>;  ///< in `out_`
  struct Troubled {
    size_t index = 0;
    bool visited = false;  ///< labels can state a cycle of dependencies
    Found cause;
  };

  size_t fault_at(const std::string& key, const std::string& host = {}, bool local = false) {
    const auto [at, fresh] = keys_.try_emplace(key, out_.size());
    if (fresh) out_.push_back({.key = key, .code = {}, .title = {}, .host = host, .local = local});
    return at->second;
  }

  void add_hosts() {
    for (const NodeEntry& node : in_.nodes) {
      std::optional<Fault> fault = fault_of_host(node, in_.nodes);
      if (!fault) continue;
      fault->key = host_fault_key(node.view, in_.nodes);
      const size_t at = fault_at(fault->key);
      out_[at] = std::move(*fault);
      if (has_failed(node.view)) failed_[node.view.id] = at;
    }
  }

  /// The first of the most urgent symptoms names the fault, unless a host's failure does.
  void attach(size_t cause, const std::string& own_key, Symptom symptom) {
    Fault& fault = out_[cause];
    if (own_key != fault.key) add_once(fault.absorbed, own_key);
    if (symptom.local) symptom.text.insert(0, in_.status.node_name + ": ");  // it says "this host"
    if (symptom.project.empty()) symptom.project = project_of(symptom.service);
    add_once(fault.projects, symptom.project);
    const bool leads = fault.symptoms.empty() ||
                       (fault.urgency == Urgency::kPassing && symptom.urgency != Urgency::kPassing);
    if (leads) {
      fault.code = symptom.code;
      fault.title = symptom.text;
      fault.urgency = symptom.urgency;
    }
    fault.symptoms.insert(leads ? fault.symptoms.begin() : fault.symptoms.end(),
                          std::move(symptom));
  }

  [[nodiscard]] std::string key_of(const Symptom& symptom) const {
    return symptom.code + (symptom.subject.empty() ? "" : "/" + symptom.subject) +
           (symptom.local ? "@" + in_.status.node_name : "");
  }

  size_t cause_of(const Symptom& symptom, const std::string& own_key) {
    if (const Found host = failed_named(symptom.host)) return *host;
    if (std::ranges::count(kOfAnyLostHost, symptom.code) != 0)
      if (const Found host = lost_host()) return *host;
    if (!symptom.host.empty() && std::ranges::count(kOfReturningHost, symptom.code) != 0)
      return fault_at("host/" + symptom.host, symptom.host);
    // One full disk stops the copies of all projects of a protected host, one after the other.
    if (symptom.code == "copier_trouble" && !symptom.project.empty())
      return fault_at(symptom.code + "/" + symptom.host);
    if (symptom.code == kContainerFailing) return fault_at(symptom.code + "/" + symptom.project);
    return fault_at(own_key, symptom.local ? in_.status.node_name : "", symptom.local);
  }

  size_t add(const Symptom& symptom) {
    const size_t cause = cause_of(symptom, key_of(symptom));
    attach(cause, key_of(symptom), symptom);
    return cause;
  }

  [[nodiscard]] std::string project_of(const std::string& service) const {
    const auto at = indexes_.find(service);
    return at == indexes_.end() ? "" : in_.health[at->second].stack;
  }

  /// A service is protected together with its project.
  [[nodiscard]] std::string risk_key(const std::string& service) const {
    const std::string project = project_of(service);
    return "at_risk/" + (project.empty() ? service : project);
  }

  [[nodiscard]] Found failed(const NodeId& host) const {
    const auto at = failed_.find(host);
    return at == failed_.end() ? Found() : at->second;
  }

  /// A reinstalled host is dead under its old identity, and well under the same name.
  [[nodiscard]] Found failed_named(const std::string& name) const {
    Found found;
    for (const NodeEntry& node : in_.nodes) {
      if (node.view.name != name) continue;
      found = failed(node.view.id);
      if (!found) break;
    }
    return found;
  }

  /// The last one to be lost. An earlier one may be muted, and the cluster has done without it.
  [[nodiscard]] Found lost_host() const {
    const NodeEntry* last = nullptr;
    for (const Liveness liveness : {Liveness::kDead, Liveness::kLeft})
      for (const NodeEntry& node : in_.nodes)
        if (node.view.liveness == liveness && failed(node.view.id) &&
            (last == nullptr || node.since > last->since))
          last = &node;
    return last == nullptr ? Found() : failed(last->view.id);
  }

  Found host_behind(const Reason& reason) {
    if (const Found host = failed_named(reason.host)) return host;
    const CopySet* set = in_.plan.copy_set_of(reason.slot);
    if (set == nullptr) return {};
    if (const Found host = failed(set->owner())) return host;
    if (reason.code == ReasonCode::kTooFewCopies) return missing_standby(*set);
    // A new standby replaces one that is lost.
    if (reason.code == ReasonCode::kStandbyIncomplete)
      for (const NodeId& candidate : set->candidates)
        if (const Found host = failed(candidate); host && out_[*host].code == "host_down")
          return host;
    return {};
  }

  /// It has failed, or is back and has not been made a standby again yet.
  Found missing_standby(const CopySet& set) {
    for (const NodeId& candidate : set.candidates)
      if (const Found host = failed(candidate)) return host;
    for (const NodeEntry& node : in_.nodes)
      if (const NodeId& id = node.view.id; id != set.primary && !set.record.standbys.contains(id) &&
                                           std::ranges::count(set.candidates, id) != 0)
        return fault_at(host_fault_key(node.view, in_.nodes), node.view.name);
    // A host that has left is no candidate.
    const Found lost = lost_host();
    return lost && out_[*lost].code == "host_left" ? lost : Found();
  }

  /// The failed host that a slot waits for, or the last one that could run it.
  [[nodiscard]] Found host_behind(const ServiceDoc& doc) const {
    for (const TaskRecord& task : tasks_of(doc, in_.tasks)) {
      const SlotTarget* slot = in_.assignment.find(task.slot);
      if (slot == nullptr || task.service_id != doc.id) continue;
      NodeId host = slot->waiting == Waiting::kHomeAway ? slot->waits_for : slot->target;
      if (host.none() && task.state == TaskState::kRunning) host = task.node;
      if (const Found found = failed(host)) return found;
    }
    return {};
  }

  [[nodiscard]] static Symptom symptom_of(const Reason& reason, std::string text) {
    // What one host lacks is one cause, whichever slots need it.
    std::string subject = reason.host;
    if (reason.host.empty())
      subject = reason.slot.text();
    else if (reason.code != ReasonCode::kPrimaryUnfit)
      subject += "/" + (reason.item.name.empty() ? reason.slot.text() : reason.item.name);
    return {.code = std::string(reason.name()),
            .subject = std::move(subject),
            .text = std::move(text),
            .host = reason.host,
            .service = reason.slot.service,
            .urgency = ends_by_itself(reason) ? Urgency::kPassing : Urgency::kLasting};
  }

  /// A service's wait is also a warning, and the members of a group share theirs.
  size_t add_reason(const Reason& reason, std::string text) {
    const Symptom symptom = symptom_of(reason, std::move(text));
    const Found host = host_behind(reason);
    const size_t cause = host ? *host : cause_of(symptom, key_of(symptom));
    if (said_.emplace(reason.slot, reason.text()).second) attach(cause, key_of(symptom), symptom);
    explain_risk(reason.slot.service, cause);
    if (const CopySet* set = in_.plan.copy_set_of(reason.slot))
      for (const SlotKey& member : set->members) explain_risk(member.service, cause);
    return cause;
  }

  /// The forecast would only repeat this cause in other words.
  void explain_risk(const std::string& service, size_t cause) {
    explained_.insert(risk_key(service));
    add_once(out_[cause].absorbed, risk_key(service));
    add_once(out_[cause].projects, project_of(service));
  }

  Found add_wait(const ServiceDoc& doc) {
    const ServiceStorage* storage = in_.plan.find(doc.name);
    if (storage == nullptr) return {};
    const Reason* wait = &storage->waits;
    for (const auto& [index, slot] : storage->slots)
      if (!wait->lasting()) wait = &slot.waits;
    if (!wait->lasting()) return {};
    return add_reason(*wait, Subject::of(doc.name).text() + " " + wait->text());
  }

  /// The members of a copy set stop and start together, in a failover as in a move.
  Found of_copy_set(const ServiceDoc& doc) {
    const CopySet* set = in_.plan.copy_set_of({doc.name, 1, {}});
    if (set == nullptr) return {};
    if (const Found host = failed(set->owner())) return host;
    for (const Reason& problem : in_.status.problems)
      if (problem.code == ReasonCode::kPrimaryUnfit && problem.slot == set->slot())
        return fault_at(key_of(symptom_of(problem, {})), problem.host);
    if (const Found host = failed(set->rival)) return host;
    if (const Found host = lost_host(); host && set->leased() && outvoted()) return host;
    const size_t own = fault_at("service/" + set->slot().service);
    // A move stops nothing while it copies.
    if (set->transfer && set->transfer->mode == TransferDoc::Mode::kCarry &&
        !set->transfer->for_link && set->phase != CopySet::Phase::kCopying)
      out_[own].planned = kMoveTime;
    return own;
  }

  [[nodiscard]] bool outvoted() const {
    return 2 * std::ranges::count_if(in_.nodes, is_reachable, &NodeEntry::view) <=
           std::ssize(in_.nodes);
  }

  Found lost_dependency(const ServiceDoc& doc) {
    for (const Dependency& dependency : doc.spec.dependencies)
      if (const auto other = troubled_.find(dependency.service);
          other != troubled_.end() && in_.health[other->second.index].running == 0)
        if (const Found found = trace(other->second)) return found;
    return {};
  }

  Found trace(Troubled& service) {
    if (std::exchange(service.visited, true)) return service.cause;
    const ServiceDoc& doc = in_.services[service.index].doc;
    const ServiceHealth& health = in_.health[service.index];
    const std::string key = "service/" + doc.name;
    const bool waits = health.problem == ServiceProblem::kWaiting;
    Found cause = waits ? add_wait(doc) : Found();
    if (cause) {
      add_once(out_[*cause].absorbed, key);
    } else {
      if (waits) cause = host_behind(doc);
      if (!cause) cause = lost_dependency(doc);
      if (!cause && waits) cause = of_copy_set(doc);
      if (!cause) cause = fault_at(key);
      const bool loops = health.problem == ServiceProblem::kCrashLoop;
      attach(*cause, key,
             {.code = std::string(to_string(health.problem)),
              .subject = doc.name,
              .text = health.reason,
              .service = doc.name,
              .urgency = loops ? Urgency::kAtOnce : Urgency::kLasting});
    }
    out_[*cause].services.push_back(doc.name);
    if (health.state == ServiceState::kDown && !doc.spec.unit)
      out_[*cause].down.push_back(doc.name);
    explain_risk(doc.name, *cause);
    return service.cause = cause;
  }

  /// StatusReport::warn keeps problems and symptoms in the order of their warnings.
  void add_warnings() {
    auto problem = in_.status.problems.begin();
    auto symptom = in_.status.symptoms.begin();
    for (const std::string& warning : in_.status.warnings) {
      const Reason* reason = nullptr;
      if (problem != in_.status.problems.end() && warning.ends_with(problem->text()))
        reason = &*problem++;
      if (symptom != in_.status.symptoms.end() && symptom->text == warning) {
        if (symptom->code != kProjectCopyWarning) add(*symptom);
        ++symptom;
      } else if (reason != nullptr) {
        add_reason(*reason, warning);
      } else {
        add({.code = "warning", .subject = {}, .text = warning, .local = true});
      }
    }
  }

  /// A user has asked for it to survive the loss of a host.
  [[nodiscard]] bool guarded(size_t service) const {
    return in_.health[service].forecast.promised ||
           in_.services[service].doc.spec.labels.contains(kProtectedLabel);
  }

  void add_risk(const ServiceHealth& health) {
    using enum ReasonCode;
    const Reason& reason = health.forecast.reason;
    const std::string key = risk_key(health.name);
    if (health.forecast.survival <= Survival::kDegraded || explained_.contains(key)) return;
    if (reason.code == kDependencyLost || reason.code == kDependencyInDoubt) {
      const auto needed = indexes_.find(reason.details.front());
      if (needed != indexes_.end() && guarded(needed->second)) return;
    }
    if (!risks_.emplace(key, reason.code).second) return;
    const Subject whole =
        Subject::of(health.name).whole(health.stack.empty() ? health.name : health.stack);
    Symptom symptom = symptom_of(reason, whole.text() + " is at risk. ");
    symptom.service = health.name;
    // These quote a host's refusal of a task, or the paths of secrets.
    const bool quotes = reason.code == kUnplaceable || reason.code == kFilesNotCurrent;
    symptom.text += quotes ? "`kith status` says why" : health.forecast.sentence();
    if (quotes) symptom.output = health.forecast.sentence();
    attach(cause_of(symptom, key), key, symptom);
  }

  const Evidence& in_;
  std::vector<Fault> out_;
  std::map<std::string, size_t> keys_;
  std::map<NodeId, size_t> failed_;
  std::map<std::string_view, size_t> indexes_;  ///< in `in_.health`
  std::map<std::string, Troubled> troubled_;
  std::set<std::pair<SlotKey, std::string>> said_;
  std::set<std::string> explained_;  ///< keys of risks
  std::set<std::pair<std::string, ReasonCode>> risks_;
};

}  // namespace

std::vector<Fault> find_causes(const Evidence& evidence) {
  return CauseFinder(evidence).run();
}

std::string host_fault_key(const NodeView& host, std::span<const NodeEntry> nodes) {
  return "host/" + (is_replaced(host, nodes) ? host.id.docker_id() : host.name);
}

}  // namespace kith
