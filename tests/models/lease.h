#pragma once

#include <cstdint>
#include <string>

#include "base/defects.h"

namespace kith::model {

struct LeaseRun {
  std::string wrong;      ///< of the first rule broken: what, and when; empty: none was
  uint64_t terms = 0;     ///< containers started
  uint64_t renewals = 0;  ///< rounds won by who ran it already
  uint64_t kills = 0;     ///< by guards
  uint64_t freezes = 0;
  uint64_t thaws = 0;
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

/// A renewal of a frozen holder arrives after another host's whole term.
[[nodiscard]] LeaseRun late_renewal(Defect defect = Defect::kNone);
/// A rival gets a promise from each voter in turn, while the holder renews with the other two.
[[nodiscard]] LeaseRun collected_promises(Defect defect = Defect::kNone);
/// Another host has a term while the holder is frozen, and then every voter restarts.
[[nodiscard]] LeaseRun forgotten_term(Defect defect = Defect::kNone);
/// A slow holder renews by whole rounds, as 0.2.0 does, while six rivals ask.
[[nodiscard]] LeaseRun eager_rivals(Defect defect = Defect::kNone);
/// The voters of a short lease restart, a second after each other.
[[nodiscard]] LeaseRun restarting_voters();

}  // namespace kith::model
