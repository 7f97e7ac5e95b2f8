// The steps around a command that works by itself: `kith deploy`, `protect` and `eject`.

#include <algorithm>
#include <sstream>

#include "projects/operations/drill_record.h"
#include "projects/operations/steps.h"
#include "state/file_bundle.h"

namespace kith::op {
namespace {

constexpr Duration kLocalWorkAgain = std::chrono::milliseconds(300);
/// A command that another host has accepted at the same moment is known within this.
constexpr Duration kRivalShows = std::chrono::seconds(2);
constexpr const char* kCommandEnded = "its command has ended before it was done";

bool has_label(const std::map<std::string, std::string>& labels, const char* key,
               const std::string& value) {
  const auto label = labels.find(key);
  return label != labels.end() && label->second == value;
}

/// What RemoveObjects is to remove, of what exists, in order.
class Removals {
 public:
  explicit Removals(const Turn& turn)
      : turn_(turn),
        operation_(turn.operation),
        whole_(operation_.kind == Operation::Kind::kEject) {}

  [[nodiscard]] std::optional<Remove> next_service() const {
    for (const auto* list : {&turn_.project.one_offs, &turn_.project.services})
      for (const ServiceEntry* service : *list)
        if (whole_ || was_created("service", service->doc.name))
          return Remove{"service", service->doc.id};
    return std::nullopt;
  }

  /// The setting goes last, because it says which mounts are no data.
  [[nodiscard]] std::optional<Remove> next_other() const {
    const std::string& project = operation_.project;
    for (const NetworkEntry& network : turn_.view.networks)
      if (belongs("network", network.doc.name, network.doc.labels))
        return Remove{"network", network.doc.id};
    const bool unprotects = whole_ || (operation_.way_back.new_setting && !any_covered());
    for (const DataEntry& secret : turn_.view.secrets)
      if (belongs("secret", secret.doc->name, secret.doc->labels) ||
          (unprotects && has_label(secret.doc->labels, kBundleLabel, project)))
        return Remove{"secret", secret.doc->id};
    for (const DataEntry& config : turn_.view.configs)
      if (belongs("config", config.doc->name, config.doc->labels) ||
          (whole_ && describes(*config.doc)))
        return Remove{"config", config.doc->id};
    for (const DataEntry& config : turn_.view.configs)
      if (unprotects && config.doc->name == protection_config_name(project))
        return Remove{"config", config.doc->id};
    return std::nullopt;
  }

  /// Of a service that it has removed.
  [[nodiscard]] const TaskRecord* lingering_task() const {
    for (const std::string& name : operation_.services)
      if (const TaskRecord* task = unended_task(turn_.view, name);
          task != nullptr && turn_.project.service(name) == nullptr)
        return task;
    return nullptr;
  }

 private:
  [[nodiscard]] bool was_created(const std::string& kind, const std::string& name) const {
    return std::ranges::count(operation_.way_back.created, ClusterObject{kind, name}) != 0;
  }
  [[nodiscard]] bool belongs(const std::string& kind, const std::string& name,
                             const std::map<std::string, std::string>& labels) const {
    return whole_ ? has_label(labels, kStackNameLabel, operation_.project)
                  : was_created(kind, name);
  }
  [[nodiscard]] bool describes(const DataDoc& config) const {
    return has_label(config.labels, kDrillOfLabel, operation_.project) ||
           std::ranges::any_of(operation_.services, [&](const std::string& service) {
             return has_label(config.labels, kAdoptedByLabel, service);
           });
  }
  [[nodiscard]] bool any_covered() const {
    return std::ranges::any_of(turn_.project.services, [](const ServiceEntry* service) {
      return service->doc.spec.labels.contains(kProtectedLabel);
    });
  }

  const Turn& turn_;
  const Operation& operation_;
  bool whole_;
};

/// The setting that the command was to store, with the project's files.
bool has_setting(const Turn& turn) {
  const auto is_bundle = [&](const DataEntry& secret) {
    return has_label(secret.doc->labels, kBundleLabel, turn.project.name);
  };
  return !turn.operation.way_back.new_setting ||
         (turn.project.setting && std::ranges::any_of(turn.view.secrets, is_bundle));
}

/// Compose's containers would start on outdated data after a failover, and so would Compose after
/// an ejection.
Status check_data_here(const Turn& turn) {
  const Operation& operation = turn.operation;
  if (operation.kind != Operation::Kind::kEject && !operation.way_back.takes_over) return {};
  const CopySet* set = turn.project.set;
  if (set == nullptr || set->primary.none() || set->items.empty() ||
      set->owner() == operation.owner)
    return {};
  return fail("its data is on " + turn.view.name_of(set->owner()) + " by now");
}

}  // namespace

Next advance(const Command& /*step*/, Turn& turn) {
  using enum OperationSignal;
  Operation& operation = turn.operation;
  const bool works = !turn.signal || turn.signal == kCancel;
  const Operation* rival = works ? turn.view.operations.rival_of(operation) : nullptr;
  if (works && rival == nullptr) return Wait{.idle = turn.overdue(kRivalShows)};
  if (turn.signal == kDone) return operation.way_back.checked = true, Done{};
  if (turn.signal == kDrop || operation.kind == Operation::Kind::kDeploy)
    return Fail{kCommandEnded, Operation::State::kInterrupted};
  // Nothing shows which of its updates a repeated `kith protect` has made, as with a deployment.
  if (const WayBack& way = operation.way_back; operation.kind == Operation::Kind::kProtect &&
                                               turn.signal == kGone && !way.new_setting &&
                                               way.containers.empty() && !way.takes_over)
    return Fail{kCommandEnded, Operation::State::kInterrupted};
  const auto exists = [&](const std::string& name) {
    return turn.project.service(name) != nullptr;
  };
  if (operation.kind == Operation::Kind::kEject)
    operation.services = operation.way_back.stopped;
  else if (turn.signal == kGone && has_setting(turn) &&
           std::ranges::all_of(operation.services, exists))
    return Done{};  // it was only waiting for them
  if (rival != nullptr) return Fail{rival->title() + " had begun on " + rival->owner_name};
  return Fail{turn.signal == kGone ? kCommandEnded : "its command has failed"};
}

Next advance(const Cover& /*step*/, Turn& turn) {
  if (auto next = retry_edit(turn)) return std::move(*next);
  const Project& project = turn.project;
  if (!project.setting || turn.operation.way_back.checked) return Done{};
  for (const ServiceEntry* service : project.services) {
    // An update would run a job again.
    if (service->doc.spec.labels.contains(kProtectedLabel) || is_job(service->doc.spec)) continue;
    const auto spec =
        with_protection(service->doc.spec_json, &*project.setting,
                        is_witnessed(project.name, turn.view.nodes, turn.view.services));
    if (!spec) return Fail{spec.error().message};
    return SetSpec{service->doc.id, service->version_index, *spec};
  }
  return Done{};
}

Next advance(const RemoveObjects& /*step*/, Turn& turn) {
  if (auto next = retry_edit(turn)) return std::move(*next);
  const Removals removals(turn);
  if (const auto service = removals.next_service()) {
    if (const Status here = check_data_here(turn); !here) return Fail{here.error().message};
    return *service;
  }
  if (const TaskRecord* task = removals.lingering_task()) {
    const std::string runs = task->slot.text() + " still runs on " + turn.view.name_of(task->node);
    return turn.overdue(std::max<Duration>(turn.operation.patience, std::chrono::minutes(5)))
               ? Next(Fail{runs})
               : Wait{runs};
  }
  if (const auto other = removals.next_other()) return *other;
  return Done{};
}

// After a boot, Docker may not answer yet.
Next advance(const OnThisHost& step, Turn& turn) {
  Operation& operation = turn.operation;
  Memory& memory = turn.memory;
  // The last request of a command that was killed can take effect late.
  if (step.job == LocalWork::Job::kGiveBack && Removals(turn).next_service()) return Redo{"remove"};
  if (turn.answer && *turn.answer) {
    std::istringstream lines(**turn.answer);
    for (std::string line; std::getline(lines, line);) operation.add_note(line);
    return Done{};
  }
  if (turn.answer) {
    memory.refused = turn.answer->error().message;
    if (turn.answer->error().code != ErrorCode::kUnavailable ||
        turn.overdue(std::max<Duration>(operation.patience, std::chrono::minutes(5))))
      return Fail{memory.refused};
  }
  if (memory.asked && turn.since(*memory.asked) < kLocalWorkAgain) return Wait{memory.refused};
  std::vector<std::string> services = operation.services;
  // Those that were there before the command stay.
  if (step.job == LocalWork::Job::kGiveBack)
    std::erase_if(services,
                  [&](const std::string& name) { return turn.project.service(name) != nullptr; });
  return LocalWork{step.job, std::move(services), operation.way_back};
}

}  // namespace kith::op
