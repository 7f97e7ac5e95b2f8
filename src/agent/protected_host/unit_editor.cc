#include "agent/protected_host/unit_editor.h"

#include <sys/stat.h>

#include <algorithm>

#include "agent/log.h"
#include "api/validate/service_validate.h"
#include "copier/tree/files.h"
#include "io/standby_marker.h"
#include "probes/cluster_view.h"
#include "protected_host/docker/host_keeper.h"
#include "state/host_facts.h"

namespace kith {
namespace {

constexpr Duration kFollowAgain = std::chrono::seconds(1);
/// For the projects that stay behind. The standby repeats no trial while nothing has changed.
constexpr Duration kRehearseAgain = std::chrono::seconds(20);

}  // namespace

UnitEditor::UnitEditor(Loop& loop, Cluster& cluster, std::string data_dir, Look look,
                       Describe describe, std::function<void()> again)
    : loop_(loop),
      cluster_(cluster),
      data_dir_(std::move(data_dir)),
      look_(std::move(look)),
      describe_(std::move(describe)),
      again_(loop, again),
      rehearse_again_(loop, std::move(again)) {}

void UnitEditor::survey(const StorageQuestion& question, Surveyed then) {
  const auto place = surveys_.emplace(surveys_.end());
  *place = std::make_unique<Survey>(
      loop_, cluster_, question, [this, place, next = std::move(then)](const SurveyOutcome& found) {
        const std::unique_ptr<Survey> over = std::move(*place);
        surveys_.erase(place);
        next(found);
      });
}

void UnitEditor::rehearse(const HostUnit& unit, const std::set<std::string>& projects,
                          std::vector<NodeId> hosts, std::function<void(Rehearsed)> then) {
  const std::vector<NodeEntry> up = docker_hosts(cluster_);
  std::erase_if(hosts, [&](const NodeId& host) {
    return std::ranges::none_of(up, [&](const NodeEntry& node) { return node.view.id == host; });
  });
  if (hosts.empty()) return then({});
  const auto answers = std::make_shared<Rehearsed>();
  const auto answered = [this, answers, count = hosts.size(), next = std::move(then)](
                            const NodeId& host, Result<protected_host::Verdicts> verdicts) {
    answers->emplace(host, std::move(verdicts));
    if (answers->size() < count) return;
    // It is enough that one standby could run a project.
    protected_host::Verdicts best;
    for (const auto& [node, answer] : *answers)
      for (const auto& [name, refusal] : answer.value_or(protected_host::Verdicts{}))
        if (refusal.empty() || !best.contains(name)) best[name] = refusal;
    follower_.note_rehearsal(best);
    next(std::move(*answers));
  };
  if (projects.empty()) {
    for (const NodeId& host : hosts) answered(host, protected_host::Verdicts{});
    return;
  }
  describe_(unit, projects, [this, hosts, answered](const Result<std::string>& body) {
    for (const NodeId& host : hosts) {
      if (!body) {
        answered(host, fail(body.error()));
        continue;
      }
      const auto call = calls_.emplace(calls_.end());
      *call = client_of_host(loop_, cluster_, host)
                  .request(json_request("POST", "/kith/v1/hosts/rehearse", *body),
                           {.timeout = 2 * Survey::kPatience},
                           [this, call, host, answered](const Result<HttpResponse>& response) {
                             const auto said = body_or_error(response);
                             const HttpCall over = std::move(*call);
                             calls_.erase(call);
                             answered(host, said ? protected_host::verdicts_from(*said)
                                                 : fail(said.error()));
                           });
    }
  });
}

void UnitEditor::inquire(const HostUnit& unit, const UnitCandidates& added,
                         std::vector<NodeId> standbys, const StorageQuestion& question,
                         Surveyed then) {
  const auto outcome = std::make_shared<std::optional<SurveyOutcome>>();
  const auto rehearsed = std::make_shared<std::optional<Rehearsed>>();
  const auto join = [outcome, rehearsed, next = std::move(then)] {
    if (!*outcome || !*rehearsed) return;
    SurveyOutcome& all = **outcome;
    for (const auto& [host, verdicts] : **rehearsed) {
      const auto at = all.answers.find(host);
      if (at == all.answers.end() || !at->second.host) continue;
      if (verdicts) {
        at->second.host->rehearsed = *verdicts;
        continue;
      }
      all.answers.erase(at);
      all.silent[host] = "has not tested the projects (" + verdicts.error().message + ")";
      all.complete = false;
    }
    next(all);
  };
  survey(question, [outcome, join](const SurveyOutcome& found) { *outcome = found, join(); });
  // A standby judges the others by its copies of their definitions.
  std::set<std::string> unproven;
  for (const auto& [name, candidate] : added)
    if (!unit.projects.contains(name) || unit.unchecked.contains(unit.definition(name)))
      unproven.insert(name);
  rehearse(unit, unproven, std::move(standbys),
           [rehearsed, join](Rehearsed found) { *rehearsed = std::move(found), join(); });
}

void UnitEditor::rehearse_behind(const HostUnit& unit, const UnitCandidates& found,
                                 const std::vector<NodeId>& standbys) {
  const std::set<std::string> projects = follower_.to_rehearse(unit, found);
  if (projects.empty()) return;
  const Instant now = read_now().mono;
  Instant& due = rehearse_at_.try_emplace(unit.name, now).first->second;
  if (now < due) return;
  due = kNever;
  rehearse(unit, projects, standbys, [this, name = unit.name](const Rehearsed& answers) {
    rehearse_at_[name] = read_now().mono + kRehearseAgain;
    rehearse_again_.start(kRehearseAgain);
    for (const auto& [host, verdicts] : answers)
      for (const auto& [project, refusal] : verdicts.value_or(protected_host::Verdicts{}))
        if (refusal.empty()) again_.start({});
  });
}

/// The copier takes on only what exists.
Status UnitEditor::make_folders(const HostUnit& before, const HostUnit& next) const {
  for (const auto& [name, project] : next.projects) {
    if (before.projects.contains(name)) continue;
    if (Status linked = protected_host::link_definitions(data_dir_); !linked) return linked;
    const std::string folder = next.definition(name).name;
    remove_standby_marker(folder);
    if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST)
      return copier::errno_fault("create", folder);
    // It would be from an earlier time in the unit.
    if (Status removed = copier::remove_tree(folder + "/" + protected_host::kDefinitionFile);
        !removed)
      return removed;
  }
  return {};
}

void UnitEditor::update(const HostUnit& before, HostUnit next, const Protection* setting,
                        const Cluster::Done& done) {
  const ClusterView view = cluster_view(cluster_);
  auto edited = edited_unit(before, std::move(next), view);
  if (!edited) return done(fail(edited.error()));
  next = std::move(*edited);
  if (next == before && setting == nullptr) return done({});
  if (Status made = make_folders(before, next); !made) return done(made);
  const ServiceEntry* service = project_named(view, next.name).service(next.service());
  const auto first = check_new_service(unit_spec({next.name}), {});
  if (!first) return done(fail(first.error().message));
  Result<std::string> spec =
      with_unit(service != nullptr ? service->doc.spec_json : first->json, next);
  if (setting != nullptr)
    spec = with_protection(*spec, setting, is_witnessed(next.name, view.nodes, view.services));
  if (!spec) return done(fail(spec.error()));
  if (service != nullptr)
    return cluster_.update_service(service->doc.id, service->version_index, *spec, false, done);
  cluster_.create_service(
      *spec, [done](const Result<std::string>& id) { done(id ? Status{} : fail(id.error())); });
}

/// The service first, since an address that is taken refuses it.
void UnitEditor::store(const HostUnit& before, const UnitDecision& decision,
                       const Cluster::Done& done) {
  const std::string& unit = decision.plan.unit.name;
  const std::map<std::string, std::string> labels = {{kProtectedStackLabel, unit},
                                                     {kProtectionLabel, to_json(decision.setting)}};
  const auto store_setting = [this, unit, labels, done](const Status& updated) {
    if (!updated) return done(updated);
    const std::string name = protection_config_name(unit);
    for (const DataEntry& config : cluster_.data(DataKind::kConfig))
      if (config.doc->name == name)
        return cluster_.update_data(DataKind::kConfig, config.doc->id, config.version_index, labels,
                                    done);
    cluster_.create_data(
        DataKind::kConfig, name, labels, to_base64(as_bytes(unit)), {},
        [done](const Result<std::string>& id) { done(id ? Status{} : fail(id.error())); });
  };
  update(before, decision.plan.unit, &decision.setting, guarded_(store_setting));
}

void UnitEditor::protect(const UnitRequest& request, const Cluster::Created& done, int tries) {
  const auto asked = UnitProposal::begin(request, cluster_view(cluster_));
  if (!asked) return done(fail(asked.error()));
  look_(asked->unit(), [this, proposal = *asked, request, tries,
                        done](const Result<UnitCandidates>& found) mutable {
    if (!found) return done(fail(found.error()));
    const StorageQuestion question = proposal.take(*found, cluster_view(cluster_));
    const auto decide = [this, proposal, request, tries, done](const SurveyOutcome& outcome) {
      const ClusterView view = cluster_view(cluster_);
      const UnitDecision decision = proposal.decide(view, outcome);
      if (request.dry_run || !decision.refusals.empty()) return done(decision.json);
      // Each project that the owner has just added or repaired changes the unit several times.
      if (proposal.is_outdated(view) && tries > 1) return protect(request, done, tries - 1);
      store(proposal.before(), decision, [json = decision.json, done](const Status& stored) {
        done(stored ? Result<std::string>(json) : fail(stored.error()));
      });
    };
    inquire(proposal.unit(), proposal.added(), proposal.possible_standbys(cluster_view(cluster_)),
            question, decide);
  });
}

void UnitEditor::follow(const HostUnit& unit, const UnitCandidates& found, const std::string& task,
                        WallTime since) {
  // One at a time, or two units on this host could both take a new project.
  if (!busy_.empty()) return again_.start(kFollowAgain);
  const auto inquiry = follower_.begin(unit, found, task, since, cluster_view(cluster_));
  if (!inquiry) return again_.start(kFollowAgain);
  busy_.insert(unit.name);
  const Cluster::Done ended = guarded_([this, unit](const Status& stored) {
    busy_.erase(unit.name);
    if (!stored && stored.error().code != ErrorCode::kConflict)
      log_line(LogLevel::kError, unit.name + ": " + stored.error().message);
    if (!stored || is_settling(unit)) again_.start(kFollowAgain);
  });
  if (inquiry->changes.added.empty()) {
    if (inquiry->reached) rehearse_behind(unit, found, inquiry->standbys);
    return update(unit, inquiry->changes.next, nullptr, ended);
  }
  inquire(inquiry->changes.next, inquiry->changes.added, inquiry->standbys, inquiry->question(),
          [this, unit, asked = *inquiry, ended](const SurveyOutcome& outcome) {
            auto next = follower_.decide(asked, outcome, cluster_view(cluster_));
            next ? update(unit, std::move(*next), nullptr, ended) : ended(fail(next.error()));
          });
}

}  // namespace kith
