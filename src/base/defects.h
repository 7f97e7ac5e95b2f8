#pragma once

#include <cstdint>

namespace kith {

/// Mistakes that the simulator plants, one at a time, to see that its checkers find them
/// (tests/sim/defects.cc). Only a build with -Ddefects=true can be given one; in every other
/// `defective` is false at compile time and nothing is left of the branch.
enum class Defect : uint8_t {
  kNone,
  kNoSuspicion,              ///< a failed probe is a death
  kNoNewIncarnation,         ///< a refutation under the number that was accused
  kHoldDownIgnored,          ///< who flaps stays ready
  kTombstoneForgotten,       ///< a removal leaves nothing behind for long
  kAbsenceDeletes,           ///< tombstones go after 30 days, and what a peer then lacks is deleted
  kMergeKeepsMine,           ///< of two concurrent edits the one that is here stays
  kMergeByArrival,           ///< ... the one that comes last wins
  kNoAntiEntropy,            ///< only rumors carry news
  kEditBeforeDisk,           ///< acknowledged before it is stored
  kFlushBehindEdit,          ///< what was merged meanwhile is written over an edit
  kEpochForgotten,           ///< not on disk before it is used
  kEditsWithoutLimit,        ///< as many wait as are handed in
  kPlacementOfSelf,          ///< who computes shows in the result
  kMovesWithoutGain,         ///< rebalancing does not ask what a move is good for
  kLoadMovesAlways,          ///< ... moves for load although no host has joined or returned
  kNoBootPause,              ///< row 0 is left out
  kTakeoverNever,            ///< row 2 is left out
  kStopUnconfirmed,          ///< row 5 stops because another runs
  kConfirmAnyNonce,          ///< row 5 takes an old confirmation for its own
  kStopUnsynced,             ///< row 7 takes what it has not heard of yet for removed
  kTermNotAdvanced,          ///< a start under the highest term known
  kRolloutStuck,             ///< an update does not go beyond its third batch
  kRolloutAllAtOnce,         ///< ... or waits for no batch
  kRolloutNeverPauses,       ///< ... or goes on over failures
  kTakeoverRunsNew,          ///< a slot that is not open runs the new spec
  kFailureUnnoted,           ///< nobody hears of what failed in an update
  kRollbackByWriter,         ///< an automatic rollback is stamped by whoever writes it
  kStartUnleased,            ///< a majority service's slot starts without its lease
  kThawUnconfirmed,          ///< any new lease thaws, whoever has held it in between
  kClaimNotReread,           ///< who has claimed an index keeps it, whoever else has
  kDataIgnored,              ///< a new slot is placed without looking for its data
  kLostDataIgnored,          ///< a slot starts on its home although its data is gone
  kGroupsIgnored,            ///< services that share storage are placed separately
  kUncapturedWritesIgnored,  ///< an old primary counts as its last capture, whatever it has written
                             ///< since
  kAnyCopyOverwritten,       ///< a copy follows a primary without being its ancestor
  kPartialCopyPromoted,      ///< a copy that is still being made can become the primary
  kForecastIgnoresVoters,    ///< the forecast takes a majority of the voters for granted
  kUninformedVotersCount,    ///< a voter that cannot store which copy is the newest counts like any
  kActsBeforeStoring,        ///< an operation acts on a step before its record is on disk
  kFreshContainerIgnored,    ///< a round is taken before the agent has recorded a new container
  kStopsBeforePromotion,     ///< a primary stops as soon as a user has chosen another host
  kGateOpenForAll,           ///< the permit also covers a project that is left on another host
  kLastRoundAssumed,         ///< a project follows a shutdown without its last writes
  kUnseenProjectDropped,     ///< the keeper takes a project that it cannot see for removed
  kAbsentProjectRemoved,   ///< ... removes the containers of a project that the unit does not list
  kOneHoldsAll,            ///< ... starts no project while one is held
  kReaderSharesFate,       ///< a read-only mount joins two projects' parts
  kParentTakesItems,       ///< a parent folder replaces the items inside it
  kOwnFilesIgnored,        ///< a standby's folder counts as empty if it holds a copy
  kRestoreTakesAllMounts,  ///< a restore also replaces what the project only reads
  kLeftVolumesPrunable,    ///< nothing keeps a prune from the volumes of a left project
  kHomeWaitsForLeft,       ///< the way home waits for a project that waits for the way home
  kOnCopyUnchecked,        ///< a start on the copy gives up data without the rehearsal
  kRemovedVolumeReturns,   ///< the way home brings back a volume that its owner has removed
  kNewHomeTakesAll,        ///< a new home's own projects join without a question
  kWitnessMailUnread,      ///< members do not learn from a witness who has the newest data
  kRemovedWitnessCounts,   ///< two hosts keep the lease after their witness was removed
  kPreparationUnrecorded,  ///< a standby creates networks ahead, and stores no note of that
  kLossEndsAtSuspicion,    ///< the history forgets what a primary writes while it is cut off
  kLossOfAnchor,           ///< ... gives each project the lag of the anchor
  kTakeoverLosesNothing,   ///< ... takes a copy that is recent for one with the last write
  kRepliesGoUnannounced,   ///< replies go at the bound, before the voters know
  kListOutlivesItsTerm,    ///< a voter keeps the synchronous parts of an earlier term or agent

  // Of leases: tests/models finds these.
  kLeaseTimedFromReply,        ///< it begins when the majority has answered
  kLeaseGrantsAfterRestart,    ///< a voter that has forgotten what it granted grants at once
  kLeaseAcceptsUnpromised,     ///< ... takes a proposal that it did not promise in this life
  kLeaseNoClockMargin,         ///< a container runs for L, whatever the clocks do
  kLeaseAnyReplyIsContact,     ///< a refusal counts as contact
  kLeaseCountsReplies,         ///< one voter's reply that comes twice counts twice
  kLeaseMixesLists,            ///< replies between unequal lists count
  kLeaseAnyRoundsReply,        ///< a reply to an earlier round counts in this one
  kLeaseHalfIsEnough,          ///< two of four
  kLeaseUnguarded,             ///< only the agent stops the container
  kLeaseNeverExpires,          ///< what a voter granted stays granted
  kLeasePromisesWhileGranted,  ///< whoever asks takes the promise from under the holder's renewal
  kLeaseAnyRelease,            ///< what an earlier life of the holder gave back is free
  kLeaseRenewsLapsed,          ///< a renewal counts after the lease has lapsed
  kLeaseKeepsPromise,          ///< a renewal leaves a promise to another host standing
  kLeaseShortened,             ///< a short renewal replaces a long grant
  kLeaseVouchesBeforeStart,    ///< a voter confirms a term for the time before its start
  kVotersByWriter,             ///< the next list is whoever's writes one: each half may
  kVotersTwoAtOnce,            ///< a list differs from the one before by two
  kVotersAtOnce,               ///< voters take part in a change before they had their list for L
  kVotesForgotten,             ///< what a voter said about lists is gone with its database
};

#ifdef KITH_DEFECTS
extern Defect seeded_defect;
[[nodiscard]] inline bool defective(Defect defect) {
  return seeded_defect == defect;
}
#else
[[nodiscard]] constexpr bool defective(Defect) {
  return false;
}
#endif

}  // namespace kith
