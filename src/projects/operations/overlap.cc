#include "projects/operations/overlap.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "projects/operations/drill_record.h"
#include "projects/operations/plans.h"

namespace kith {
namespace {

enum class Overlap : uint8_t { kAllowed, kRefused, kReplaces };

/// What is there already. The first seven are operations, in the order of their kinds.
enum class Present : uint8_t {
  kDrill,
  kMove,
  kRestore,
  kDeploy,
  kProtect,
  kEject,
  kUpdate,
  kUpdateUndoes,   ///< it restores its point
  kRestoreHolds,   ///< its data may not match its images
  kRestoreChecks,  ///< data and images are back
  kLeftDownload,   ///< a restore that no agent performs
  kLeftHold,       ///< the same, and it holds the project
  kUnreadable,
};

Overlap rule_for(Present present, Activity activity) {
  constexpr Overlap kYes = Overlap::kAllowed;
  constexpr Overlap kNo = Overlap::kRefused;
  constexpr Overlap kEnds = Overlap::kReplaces;
  // clang-format off
  constexpr std::array<std::array<Overlap, 9>, 13> kTable = {{
      // drill move   restore deploy protect eject update start snapshot
      {  kNo,  kNo,   kNo,    kYes,  kNo,    kNo,  kNo,   kYes, kYes},  // kDrill
      {  kNo,  kEnds, kNo,    kYes,  kNo,    kNo,  kNo,   kYes, kYes},  // kMove
      {  kNo,  kNo,   kNo,    kNo,   kNo,    kNo,  kNo,   kYes, kNo},   // kRestore
      {  kYes, kYes,  kNo,    kEnds, kEnds,  kNo,  kNo,   kYes, kYes},  // kDeploy
      {  kNo,  kNo,   kNo,    kNo,   kNo,    kNo,  kNo,   kYes, kYes},  // kProtect
      {  kNo,  kNo,   kNo,    kNo,   kNo,    kNo,  kNo,   kYes, kYes},  // kEject
      {  kNo,  kNo,   kNo,    kNo,   kNo,    kNo,  kNo,   kYes, kYes},  // kUpdate
      {  kNo,  kNo,   kYes,   kNo,   kNo,    kNo,  kNo,   kYes, kYes},  // kUpdateUndoes
      {  kNo,  kNo,   kNo,    kNo,   kNo,    kNo,  kNo,   kNo,  kNo},   // kRestoreHolds
      {  kNo,  kYes,  kNo,    kYes,  kYes,   kNo,  kNo,   kYes, kYes},  // kRestoreChecks
      {  kYes, kYes,  kYes,   kYes,  kYes,   kYes, kYes,  kYes, kNo},   // kLeftDownload
      {  kNo,  kYes,  kYes,   kNo,   kNo,    kNo,  kNo,   kNo,  kNo},   // kLeftHold
      {  kNo,  kNo,   kNo,    kYes,  kNo,    kNo,  kNo,   kYes, kYes},  // kUnreadable
  }};
  // clang-format on
  return kTable.at(static_cast<size_t>(present)).at(static_cast<size_t>(activity));
}

Overlap rule_for(const Operation& present, Activity activity) {
  const RestoreOrder& restore = present.restore;
  if (present.kind == Operation::Kind::kRestore && restore.begun) {
    if (restore.record.holds()) return rule_for(Present::kRestoreHolds, activity);
    if (restore.record.phase == RestoreRecord::Phase::kStarting)
      return rule_for(Present::kRestoreChecks, activity);
  }
  // A failover may have left its project on the first host, and only a move brings that back.
  if (activity == Activity::kMove && !present.update.taken_from.empty()) return Overlap::kAllowed;
  if (present.kind == Operation::Kind::kUpdate && present.state == Operation::State::kUndoing)
    return rule_for(Present::kUpdateUndoes, activity);
  return rule_for(static_cast<Present>(present.kind), activity);
}

/// A newer kith may have added the step, and only that one knows how to go on from there.
bool knows_step(const Operation& one) {
  if (!one.active()) return true;
  const op::Plan plan = op::plan_of(one);
  return std::ranges::count(one.state == Operation::State::kUndoing ? plan.undo : plan.steps,
                            one.step, &op::PlannedStep::name) != 0;
}

bool makes_obsolete(const Operation& begun, const Operation& failed) {
  if (failed.kind != Operation::Kind::kUpdate) return begun.by_command() || !failed.by_command();
  return failed.update.member == begun.update.member ||
         failed.update.member == begun.restore.record.member;
}

/// The host to which a user moves a project takes over the update of the one that has failed.
bool go_on_together(const Operation& move, const Operation& update) {
  return move.kind == Operation::Kind::kMove && update.kind == Operation::Kind::kUpdate &&
         update.active() && (update.update.stopped || !update.update.taken_from.empty());
}

std::string in_the_way(const Operation& one) {
  const std::string of = " -p " + one.subject().name + "`";
  return one.title() + " is under way on " + one.owner_name + ": " + one.doing +
         ". `kith operation follow" + of + " follows it, and " +
         (one.attached() && one.kind != Operation::Kind::kDeploy
              ? "`kill " + std::to_string(one.way_back.pid) + "` on " + one.owner_name
              : "`kith operation cancel" + of) +
         " cancels it";
}

}  // namespace

Operations Operations::read(std::span<const ActionRecord> operations,
                            std::span<const ActionRecord> restores,
                            std::span<const DataEntry> configs, std::set<NodeId> reachable,
                            WallTime now) {
  Operations out{
      .restores = restore_records(restores, now), .reachable = std::move(reachable), .now = now};
  for (const ActionRecord& record : operations) {
    auto operation = operation_from_json(record.body);
    if (operation && operation->record_name() == record.name && operation->owner == record.host &&
        knows_step(*operation)) {
      out.all.push_back(std::move(*operation));
      continue;
    }
    const std::string rest = record.name.substr(std::string_view(kOperationAction).size());
    out.unreadable.push_back({rest.substr(0, rest.rfind('/')), record});
  }
  for (const auto& stored : stored_drills(configs)) {
    const Drill& drill = stored.second;
    const auto has_record = [&](const Operation& one) {
      return one.kind == Operation::Kind::kDrill && one.project == stored.first &&
             one.drill.id >= drill.id;
    };
    const auto damaged = [&](const UnreadableOperation& one) {
      return one.project == stored.first;
    };
    if (drill.step != Drill::Step::kDone && std::ranges::none_of(out.all, has_record) &&
        std::ranges::none_of(out.unreadable, damaged))
      out.all.push_back(op::operation_of(stored.first, drill));
  }
  std::ranges::sort(out.all, {},
                    [](const Operation& one) { return std::tie(one.started, one.id); });
  return out;
}

const Operation* Operations::latest(const std::string& project) const {
  const Operation* found = nullptr;
  for (const Operation& one : all)
    if (one.project == project && (found == nullptr || live(one) || !live(*found))) found = &one;
  return found;
}

const Operation* Operations::last_update(const std::string& project,
                                         const std::string& member) const {
  const Operation* found = nullptr;
  for (const Operation& one : all)
    if (one.kind == Operation::Kind::kUpdate && one.project == project &&
        one.update.member == member)
      found = &one;
  return found;
}

Status Operations::check(Activity activity, const std::string& project,
                         const std::string& within) const {
  const auto meant = [&](const std::string& name) { return project.empty() || name == project; };
  for (const Operation& one : all)
    if (meant(one.project) && live(one) && one.id != within &&
        rule_for(one, activity) == Overlap::kRefused)
      return fail(ErrorCode::kConflict, in_the_way(one));
  for (const auto& [name, record] : restores) {
    const bool downloads =
        record.phase == RestoreRecord::Phase::kDownloading && !record.lapsed(now);
    if (meant(name) && (record.holds() || downloads) &&
        rule_for(record.holds() ? Present::kLeftHold : Present::kLeftDownload, activity) ==
            Overlap::kRefused)
      return fail(ErrorCode::kConflict,
                  "the restore of " + record.subject().text() + " is unfinished" +
                      (record.holds() ? ", so its data may not match its images. `" : ". `") +
                      record.command() + "` finishes that, and --abandon gives it up");
  }
  for (const UnreadableOperation& one : unreadable)
    if (meant(one.project) && rule_for(Present::kUnreadable, activity) == Overlap::kRefused)
      return fail(ErrorCode::kConflict, "the record of an operation on " + one.project +
                                            " is unreadable. `kith operation cancel -p " +
                                            one.project + "` removes it");
  return {};
}

std::vector<Operation> Operations::replaced_by(const Operation& begun) const {
  std::vector<Operation> out;
  for (const Operation& one : all)
    if (one.project == begun.project && one.id != begun.within && !go_on_together(one, begun) &&
        !go_on_together(begun, one) &&
        ((one.state == Operation::State::kFailed && makes_obsolete(begun, one)) ||
         (one.active() && rule_for(one, activity_of(begun.kind)) != Overlap::kAllowed)))
      out.push_back(one);
  return out;
}

const Operation* Operations::rival_of(const Operation& own) const {
  // A command does not wait for rivals, so it may have changed something already.
  const auto rank = [](const Operation& one) {
    return std::tuple(!one.by_command(), one.started, one.id);
  };
  for (const Operation& other : all)
    if (other.project == own.project && other.owner != own.owner && live(other) &&
        rank(other) < rank(own) && rule_for(other, activity_of(own.kind)) != Overlap::kAllowed &&
        rule_for(own, activity_of(other.kind)) != Overlap::kAllowed)
      return &other;
  return nullptr;
}

}  // namespace kith
