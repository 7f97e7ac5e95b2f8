#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "base/instant.h"
#include "state/leave.h"

namespace kith {

/// Whether an agent may speak under its node's identity.
enum class Tenure : uint8_t {
  kHeld,
  kProbation,  ///< its data_dir comes from another machine, whose agent may still run
  kYielded,    ///< another agent has the identity
};

/// Where a node stands between its start and its goodbye. Every component reads it; only Node
/// changes it.
struct Lifecycle {
  /// How long a node waits for peers that it has not heard from.
  static constexpr Duration kLonely = std::chrono::seconds(3);

  Instant started;
  WallTime started_wall;
  Instant unsynced_since;
  /// Unless it is kHeld, the node sends nothing but greetings, and is not in sync.
  Tenure tenure = Tenure::kHeld;
  bool synced = false;
  bool booted = false;        ///< after this start all have said what they run, or had their time
  bool others_known = false;  ///< after this start, once

  struct Handover {
    Leave then;
    Instant began;
    Instant until;  ///< it moves on while containers use their grace periods
  };
  std::optional<Handover> handover = {};  ///< meanwhile it is a member as any other
  std::optional<Leave> leaving = {};
  Instant leave_at = kNever;

  [[nodiscard]] bool ends_by(Leave how) const { return handover && handover->then == how; }
  /// It has said goodbye, and nothing of this host's is to stay.
  [[nodiscard]] bool left_clean() const { return leaving == Leave::kClean && leave_at != kNever; }
};

}  // namespace kith
