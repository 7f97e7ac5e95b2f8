#include "projects/operations/operation_report.h"

#include <algorithm>

#include "base/json.h"

namespace kith {
namespace {

std::string subject_of(const Operation& operation) {
  return "T" + operation.title().substr(1);
}

/// A project that runs after a failed drill or move needs no help, except to go home, which has a
/// warning of its own. An unfinished restore has one too.
bool still_harms(const Operation& failed,
                 const std::function<std::vector<ServiceHealth>()>& health) {
  if (failed.by_command() || failed.kind == Operation::Kind::kUpdate) return true;
  if (failed.kind == Operation::Kind::kRestore)
    return failed.restore.record.phase == RestoreRecord::Phase::kOver;
  return std::ranges::any_of(health(), [&](const ServiceHealth& service) {
    return service.stack == failed.project &&
           (service.state == ServiceState::kDown || service.state == ServiceState::kDegraded);
  });
}

std::string repair_of(const Operation& failed) {
  const std::string dismiss = "`kith operation cancel -p " + failed.subject().name + "`";
  if (failed.kind == Operation::Kind::kEject)
    return "In its folder on " + failed.owner_name +
           ", run `kith eject` again, or `kith deploy` to stay with kith";
  if (failed.kind == Operation::Kind::kProtect)
    return "In its folder on " + failed.owner_name +
           ", run the command again. If it runs as you want it to, run " + dismiss;
  return "Once it runs again, " + dismiss + " ends this fault";
}

constexpr int64_t kUndoneUpdateShowsMs = 24 * 3'600'000;

Symptom undone_update(const Operation& update) {
  const UpdateOrder& order = update.update;
  return {.code = "update_undone",
          .subject = order.member,
          .text = subject_of(update) +
                  " was undone, and the old version runs again. `kith update " + order.member +
                  "` tries it again",
          .output = update.error + (order.log.empty() ? "" : ". " + order.log),
          .project = order.member,
          .urgency = Urgency::kAtOnce};
}

Symptom left_restore(const RestoreRecord& record) {
  const char* state = record.holds() ? ", so none of its services can be started"
                      : record.phase == RestoreRecord::Phase::kStarting
                          ? " its checks. The data is back, and is not replaced again"
                          : "";
  return {.code = "restore_unfinished",
          .subject = record.project,
          .text = "The restore of " + record.subject().text() + " has not finished" + state +
                  ". Run `" + record.command() + "` again, or add --abandon",
          .project = record.project,
          .urgency = record.holds() ? Urgency::kLasting : Urgency::kPassing};
}

}  // namespace

Json operation_json(const Operation& operation, const ClusterView& view,
                    const std::string& progress) {
  const bool stalled = operation.active() && !view.operations.live(operation);
  const std::string doing = !operation.active() ? std::string(to_string(operation.state))
                            : stalled           ? "waiting for that host"
                            : progress.empty()  ? operation.doing
                                                : operation.doing + " (" + progress + ")";
  const std::string kind(to_string(operation.kind));
  return {{"id", operation.id},
          {"project", operation.project},
          {"kind", kind},
          {"state", to_string(operation.state)},
          {"step", operation.step},
          {"host", operation.owner_name},
          {"stalled", stalled},
          {"summary", kind + " on " + operation.owner_name + ": " + doing},
          {"progress", progress},
          {"error", operation.error},
          {"started_ms", operation.started.ms}};
}

std::vector<Symptom> operation_symptoms(const Operations& operations,
                                        const std::function<std::vector<ServiceHealth>()>& health) {
  std::vector<Symptom> out;
  std::set<std::string> restoring;
  for (const Operation& one : operations.all) {
    if (operations.live(one) && one.kind == Operation::Kind::kRestore)
      restoring.insert(one.project);
    if (one.active() && !operations.live(one) && one.kind != Operation::Kind::kDeploy)
      out.push_back({.code = "operation_stalled",
                     .subject = one.project,
                     .text = subject_of(one) + " waits for " + one.owner_name + ", which was " +
                             one.doing +
                             ". If that host stays down, run `kith operation cancel -p " +
                             one.subject().name + "`",
                     .host = one.owner_name,
                     .project = one.project});
    // A service that has rolled back has a warning of its own.
    if (one.rolled_back() && one.update.stopped &&
        operations.now.ms - one.written.ms < kUndoneUpdateShowsMs &&
        operations.last_update(one.project, one.update.member) == &one)
      out.push_back(undone_update(one));
    if (one.state == Operation::State::kFailed && still_harms(one, health))
      out.push_back(
          {.code = "operation_failed",
           .subject = one.project,
           .text = subject_of(one) + " has failed while " + one.doing + ". " + repair_of(one),
           .output = one.error + (one.update.log.empty() ? "" : ". " + one.update.log),
           .project = one.project});
  }
  for (const auto& [project, record] : operations.restores)
    if (record.phase != RestoreRecord::Phase::kOver && !restoring.contains(project))
      out.push_back(left_restore(record));
  for (const UnreadableOperation& one : operations.unreadable)
    out.push_back({.code = "operation_unreadable",
                   .subject = one.project,
                   .text = "The record of an operation on " + one.project +
                           " is unreadable, so kith does not continue it. Upgrade this host if "
                           "another runs a newer kith. Otherwise check the project, and run `kith "
                           "operation cancel -p " +
                           one.project + "`",
                   .project = one.project});
  return out;
}

}  // namespace kith
