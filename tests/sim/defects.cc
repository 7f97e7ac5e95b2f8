#include "defects.h"

#include <algorithm>

namespace kith::sim {
namespace {

using namespace std::chrono_literals;
using enum FaultKind;

RunShape chaos(std::vector<FaultKind> kinds, size_t hosts = 6) {
  RunShape shape;
  shape.hosts = hosts;
  shape.length = 2min;
  shape.kinds = std::move(kinds);
  return shape;
}

/// Until an update that goes back should have, too.
RunShape patient(RunShape shape) {
  shape.calm = 5min;
  return shape;
}

/// For several jumps of the calendar.
RunShape lasting(RunShape shape) {
  shape.length = 8min;
  return shape;
}

/// Only the creation of the services, before the crashes at the end.
RunShape brief(RunShape shape) {
  shape.length = 600ms;
  return shape;
}

RunShape life() {
  return chaos({kLife}, 3);
}

/// Among faults of copiers, so that a standby is ready and takes over before the next one comes.
std::vector<FaultKind> seldom(FaultKind kind) {
  std::vector<FaultKind> kinds(11, kCopier);
  kinds.push_back(kind);
  return kinds;
}

const std::vector<FaultKind> kGoing = {kKill, kCrash, kFreeze, kPartition};
const std::vector<FaultKind> kApart = {kPartition, kOneWay, kLoss};

std::vector<DefectCase> all() {
  return {
      {Defect::kNoSuspicion, "no-suspicion", "membership", chaos(kGoing)},
      {Defect::kNoNewIncarnation, "no-new-incarnation", "membership", chaos({kFreeze, kPartition})},
      {Defect::kHoldDownIgnored, "hold-down-ignored", "membership", chaos({kFreeze}, 4)},
      {Defect::kTombstoneForgotten, "tombstone-forgotten", "documents", chaos(kGoing)},
      {Defect::kAbsenceDeletes, "absence-deletes", "objects", lasting(chaos({kPast}, 5))},
      {Defect::kMergeKeepsMine, "merge-keeps-mine", "documents", chaos(kApart)},
      {Defect::kMergeByArrival, "merge-by-arrival", "documents", chaos(kApart)},
      {Defect::kNoAntiEntropy, "no-anti-entropy", "documents", chaos({kPartition, kLoss})},
      {Defect::kEditBeforeDisk, "edit-before-disk", "documents", chaos({kCrash})},
      {Defect::kFlushBehindEdit, "flush-behind-edit", "documents", chaos(kApart, 10)},
      {Defect::kEpochForgotten, "epoch-forgotten", "growth", chaos({kKill, kCrash})},
      {Defect::kEditsWithoutLimit, "edits-without-limit", "limits", chaos({kFlood})},
      {Defect::kPlacementOfSelf, "placement-of-self", "placement", chaos(kGoing)},
      {Defect::kMovesWithoutGain, "moves-without-gain", "moves", chaos({kKill, kCrash})},
      {Defect::kLoadMovesAlways, "load-moves-always", "moves", chaos({kEdit})},
      {Defect::kNoBootPause, "no-boot-pause", "starts", chaos({kKill, kCrash})},
      {Defect::kTakeoverNever, "takeover-never", "takeovers", chaos(usual_faults(), 10)},
      {Defect::kStopUnconfirmed, "stop-unconfirmed", "stops", chaos(kApart)},
      {Defect::kConfirmAnyNonce, "confirm-any-nonce", "stops", chaos(kApart)},
      {Defect::kStopUnsynced, "stop-unsynced", "stops", chaos({kLoseDisk, kKill})},
      {Defect::kTermNotAdvanced, "term-not-advanced", "starts", chaos(kGoing)},
      {Defect::kRolloutStuck, "rollout-stuck", "slots", chaos({})},
      {Defect::kRolloutAllAtOnce, "rollout-all-at-once", "rollouts", chaos({})},
      {Defect::kRolloutNeverPauses, "rollout-never-pauses", "rollouts", chaos({})},
      {Defect::kTakeoverRunsNew, "takeover-runs-new", "rollouts", chaos(kGoing)},
      {Defect::kFailureUnnoted, "failure-unnoted", "rollouts", patient(chaos({}))},
      {Defect::kStartUnleased, "start-unleased", "leases", chaos(kApart)},
      {Defect::kRollbackByWriter, "rollback-by-writer", "rollouts", chaos({})},
      {Defect::kClaimNotReread, "claim-not-reread", "addresses", chaos({kPartition, kLoseDisk}),
       60},
      {Defect::kDataIgnored, "data-ignored", "storage", chaos({kStorage})},
      {Defect::kLostDataIgnored, "lost-data-ignored", "storage", chaos({kStorage, kWipe}, 3)},
      {Defect::kGroupsIgnored, "groups-ignored", "storage", chaos({kStorage})},
      {Defect::kUncapturedWritesIgnored, "unimaged-writes-ignored", "lineage",
       chaos({kCopier, kCrash, kPartition}, 3)},
      {Defect::kAnyCopyOverwritten, "any-copy-overwritten", "lineage",
       chaos({kCopier, kCrash, kPartition}, 3)},
      {Defect::kPartialCopyPromoted, "partial-copy-promoted", "lineage",
       chaos({kCopier, kCrash, kPartition}, 3), 60},
      {Defect::kForecastIgnoresVoters, "forecast-ignores-voters", "forecast",
       brief(chaos({kCopier}, 3))},
      {Defect::kUninformedVotersCount, "uninformed-voters-count", "lineage",
       chaos(seldom(kWorn), 3), 150},
      {Defect::kActsBeforeStoring, "acts-before-storing", "operations", chaos({kOperation}, 3)},
      {Defect::kFreshContainerIgnored, "fresh-container-ignored", "unit", chaos({kOwner}, 3)},
      {Defect::kStopsBeforePromotion, "stops-before-promotion", "succession", chaos({kCopier}, 3)},
      {Defect::kStartUnleased, "gate-unleased", "unit",
       chaos({kOwner, kKill, kPartition, kOneWay}, 3)},
      {Defect::kGateOpenForAll, "gate-open-for-all", "unit", life()},
      {Defect::kLastRoundAssumed, "last-round-assumed", "unit", life(), 40},
      {Defect::kUnseenProjectDropped, "unseen-project-dropped", "unit", life()},
      {Defect::kAbsentProjectRemoved, "absent-project-removed", "unit", life()},
      {Defect::kOneHoldsAll, "one-holds-all", "unit", life()},
      {Defect::kReaderSharesFate, "reader-shares-fate", "unit", life()},
      {Defect::kParentTakesItems, "parent-takes-items", "unit", life()},
      {Defect::kOwnFilesIgnored, "own-files-ignored", "choices", life()},
      {Defect::kRestoreTakesAllMounts, "restore-takes-all-mounts", "unit", life()},
      {Defect::kLeftVolumesPrunable, "left-volumes-prunable", "unit", life()},
      {Defect::kHomeWaitsForLeft, "home-waits-for-left", "unit", life()},
      {Defect::kOnCopyUnchecked, "on-copy-unchecked", "unit", life()},
      {Defect::kRemovedVolumeReturns, "removed-volume-returns", "choices", life()},
      {Defect::kNewHomeTakesAll, "new-home-takes-all", "choices", life()},
      {Defect::kRemovedWitnessCounts, "removed-witness-counts", "choices", life()},
      {Defect::kWitnessMailUnread, "witness-mail-unread", "unit", life()},
      {Defect::kPreparationUnrecorded, "preparation-unrecorded", "unit", life()},
      {Defect::kLossEndsAtSuspicion, "loss-ends-at-suspicion", "history", life()},
      {Defect::kLossOfAnchor, "loss-of-anchor", "history", life()},
      {Defect::kTakeoverLosesNothing, "takeover-loses-nothing", "history", life()},
      {Defect::kRepliesGoUnannounced, "replies-go-unannounced", "commits",
       lasting(chaos({kCommits}, 3))},
      {Defect::kListOutlivesItsTerm, "list-outlives-its-term", "commits",
       lasting(chaos({kCommits}, 3))},
  };
}

}  // namespace

const std::vector<DefectCase>& defect_cases() {
  static const std::vector<DefectCase> kAll = all();
  return kAll;
}

std::optional<Defect> defect_of(std::string_view name) {
  for (const DefectCase& known : defect_cases())
    if (known.name == name) return known.defect;
  return std::nullopt;
}

std::string_view name_of(Defect defect) {
  for (const DefectCase& known : defect_cases())
    if (known.defect == defect) return known.name;
  return "none";
}

bool plant(Defect defect) {
#ifdef KITH_DEFECTS
  seeded_defect = defect;
  return true;
#else
  return defect == Defect::kNone;
#endif
}

}  // namespace kith::sim
