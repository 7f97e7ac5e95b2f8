#pragma once

#include <cstdint>
#include <string>

#include "base/defects.h"

namespace kith::model {

struct LeaseRun {
  std::string wrong;        ///< of the first rule broken: what, and when; empty: none was
  uint64_t terms = 0;       ///< containers started
  uint64_t renewals = 0;    ///< rounds won by who ran it already
  uint64_t kills = 0;       ///< by guards
  uint64_t lists = 0;       ///< changes of the voters
  uint64_t restarts = 0;    ///< of voters
  int64_t regained_ms = 0;  ///< after the faults, until a majority had it again
};

/// src/lease between 4 to 7 hosts for one slot: three minutes of faults, then a connected majority.
[[nodiscard]] LeaseRun run_lease(uint64_t seed, Defect defect = Defect::kNone);
/// A proposal to a voter that has restarted since it promised, which random faults hardly ever
/// make.
[[nodiscard]] LeaseRun forgotten_promise(Defect defect = Defect::kNone);
/// A voter's database is lost between two changes of the voters, and peers tell it of the list
/// before them. `unreadable`: the file that outlives it is damaged, too.
[[nodiscard]] LeaseRun forgotten_list(bool unreadable, Defect defect = Defect::kNone);
/// Of three voters one has forgotten: it counts for nobody until both others have heard it.
[[nodiscard]] LeaseRun forgotten_of_three();
/// What a holder gave back comes late to a voter that it has the lease from again, after a restart.
[[nodiscard]] LeaseRun late_release(Defect defect = Defect::kNone);
/// The voters hear the holder no more, and what they once answered reaches it again and again.
[[nodiscard]] LeaseRun old_replies(Defect defect = Defect::kNone);

}  // namespace kith::model
