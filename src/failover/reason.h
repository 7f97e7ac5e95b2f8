#pragma once

// Why a service waits, or is not protected. Code branches on the code, and only reason.cc words it.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "state/storage.h"
#include "state/subject.h"

namespace kith {

/// Each has a row in reason.cc, in this order.
enum class ReasonCode : uint8_t {
  kNone,
  // A host holds the start of its task. These count as passing.
  kStartLacks,
  kRecordingHome,
  kStackArriving,
  kAnnouncingStart,
  kStartingElsewhere,
  kCopierSilent,
  kCheckingCopy,
  kAwaitingFiles,
  kAwaitingLease,
  kAwaitingHosts,
  kAwaitingPrimary,
  kCopyTooOld,
  kRecentlyFenced,
  kComparingWrites,
  kAwaitingRoom,
  // Passing states, which end within moments.
  kChecking,
  kChoosingHost,
  kGroupChoosingHost,
  kHandingOver,
  kFencing,
  kSwitching,
  // A host lacks what the service mounts.
  kFileSystemHangs,
  kOtherVolumeOptions,
  kDiskNotMounted,
  kSourceMissing,
  kSourceElsewhere,
  kOtherShare,
  kDataGone,
  kOnlyStandbyLeft,
  // The data is on another host.
  kDataElsewhere,
  kDataMayBeElsewhere,
  kDataRuledOut,
  kDataHostUnable,
  kDataHostUnusable,
  kDataHostDown,
  kDataScattered,
  kLatestDataScattered,
  kSeveralCopies,
  kHomeDown,
  kHomeRemoved,
  kHomeReinstalled,
  kWriterUnreachable,
  // After `kith restore`.
  kRestoredMissing,
  kRestoredEmpty,
  kRestoredOutdated,
  kRestoredUnmovable,
  kRestoredReplica,
  // Services that must run on one host.
  kGroupContradicts,
  kGroupRuledOut,
  kGroupWithoutHost,
  kGroupFitsNowhere,
  kGroupHostUnable,
  kGroupHostUnusable,
  kGroupHostGone,
  // A service with standby copies does not run.
  kPrimaryDown,
  kPrimaryDownPartlyCopied,
  kPrimaryDownStandbyUnfit,
  kPrimaryDownUncopied,
  kSuccessorDown,
  kFailoverDelayed,
  kStandbyUnheard,
  kNoMajority,
  // Its data is not protected as its labels ask.
  kNothingToCopy,
  kMixedPolicy,
  kPolicyChanging,
  kPrimariesSplit,
  kRunsAlone,
  kVotersUninformed,
  kCannotStore,
  kCopierTrouble,
  kPrimaryUnfit,
  kNoStandby,
  kTooFewCopies,
  kStandbyDown,
  kStandbyIncomplete,
  kStandbyLags,
  kStandbyStale,
  kStandbyUnfit,
  // What would become of a task if a host were lost.
  kStarts,
  kStartsOnStandby,
  kAlreadyRuns,
  kNotReplaced,
  kStartsWithoutData,
  kStandbyLacksData,
  kStandbyBehind,
  kCopyInDoubt,
  kStandbyInDoubt,
  kFilesNotCurrent,
  kStorageUnchecked,
  kImageUnconfirmed,
  kDependencyInDoubt,
  kDependencyLost,
  kOnlyHost,
  kPinned,
  kDataOnlyThere,
  kManualFailover,
  kNoQuorum,
  kVotersDown,
  kVoterRestarted,
  kUnplaceable,
  kDisplaced,
  kNamedObjectGone,
  kCpusetTooWide,
  kFloatingAddressLost,
  kPortInUse,
  // A container outside kith runs. The worst is last.
  kOutsideWriter,
  kSecondInstance,
  kSecondWriter,
  kCount,
};

/// Code, slot and host identify a problem. The details may change while it lasts.
struct Reason {
  ReasonCode code = ReasonCode::kNone;
  SlotKey slot = {};
  std::string host = {};  ///< a name
  std::vector<std::string> details = {};
  StorageItem item = {};

  explicit operator bool() const { return code != ReasonCode::kNone; }
  [[nodiscard]] bool passing() const { return *this && code <= ReasonCode::kSwitching; }
  /// It stays until something changes on a host, or a user acts.
  [[nodiscard]] bool lasting() const { return code > ReasonCode::kSwitching; }
  /// `disk_not_mounted`. It is part of the API, and never changes.
  [[nodiscard]] std::string_view name() const;
  [[nodiscard]] Subject subject() const { return Subject::of(slot); }
  /// It follows the subject. Empty for kNone.
  [[nodiscard]] std::string text() const;
  /// The text for a service that is not deployed yet: `would wait for volume db`.
  [[nodiscard]] std::string draft_text() const;
};

}  // namespace kith
