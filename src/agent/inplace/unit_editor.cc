#include "agent/inplace/unit_editor.h"

#include <sys/stat.h>

#include "agent/log.h"
#include "api/validate/service_validate.h"
#include "cluster/cluster_view.h"
#include "inplace/docker/host_keeper.h"
#include "io/standby_marker.h"
#include "volumes/tree/files.h"

namespace kith {
namespace {

constexpr Duration kFollowAgain = std::chrono::seconds(1);

}  // namespace

UnitEditor::UnitEditor(Loop& loop, Cluster& cluster, std::string data_dir, Look look,
                       std::function<void()> again)
    : loop_(loop),
      cluster_(cluster),
      data_dir_(std::move(data_dir)),
      look_(std::move(look)),
      again_(loop, std::move(again)) {}

void UnitEditor::survey(const StorageQuestion& question,
                        std::function<void(const SurveyOutcome&)> then) {
  const auto place = surveys_.emplace(surveys_.end());
  *place = std::make_unique<Survey>(
      loop_, cluster_, question, [this, place, next = std::move(then)](const SurveyOutcome& found) {
        const std::unique_ptr<Survey> over = std::move(*place);
        surveys_.erase(place);
        next(found);
      });
}

/// The copier takes on only what exists.
Status UnitEditor::make_folders(const HostUnit& before, const HostUnit& next) const {
  for (const auto& [name, project] : next.projects) {
    if (before.projects.contains(name)) continue;
    if (Status linked = inplace::link_definitions(data_dir_); !linked) return linked;
    const std::string folder = next.definition(name).name;
    remove_standby_marker(folder);
    if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST)
      return volumes::errno_fault("create", folder);
    // It would be from an earlier time in the unit.
    if (Status removed = volumes::remove_tree(folder + "/" + inplace::kDefinitionFile); !removed)
      return removed;
  }
  return {};
}

void UnitEditor::update(const HostUnit& before, HostUnit next, const Protection* setting,
                        const Cluster::Done& done) {
  const ClusterView view = cluster_view(cluster_);
  auto edited = edited_unit(before, std::move(next), view, cluster_.may_use(kProjectFatesFeature));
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

void UnitEditor::protect(const UnitRequest& request, const Cluster::Created& done) {
  const auto asked =
      UnitProposal::begin(request, cluster_view(cluster_), cluster_.may_use(kProjectFatesFeature));
  if (!asked) return done(fail(asked.error()));
  look_(asked->unit(), [this, proposal = *asked, dry = request.dry_run,
                        done](const Result<UnitCandidates>& found) mutable {
    if (!found) return done(fail(found.error()));
    const StorageQuestion question = proposal.take(*found, cluster_view(cluster_));
    survey(question, [this, proposal, dry, done](const SurveyOutcome& outcome) {
      const UnitDecision decision = proposal.decide(cluster_view(cluster_), outcome);
      if (dry || !decision.refusals.empty()) return done(decision.json);
      store(proposal.before(), decision, [json = decision.json, done](const Status& stored) {
        done(stored ? Result<std::string>(json) : fail(stored.error()));
      });
    });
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
  if (inquiry->changes.added.empty()) return update(unit, inquiry->changes.next, nullptr, ended);
  survey(inquiry->question(), [this, unit, asked = *inquiry, ended](const SurveyOutcome& outcome) {
    auto next = follower_.decide(asked, outcome, cluster_view(cluster_));
    next ? update(unit, std::move(*next), nullptr, ended) : ended(fail(next.error()));
  });
}

}  // namespace kith
