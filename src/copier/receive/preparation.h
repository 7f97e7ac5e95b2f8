#pragma once

#include <optional>
#include <vector>

#include "copier/copy_host.h"
#include "copier/messages.h"
#include "copier/tree/keeper.h"

namespace kith::copier {

/// In a standby's manifest: the id of the kept copy that the origins belong to.
constexpr const char* kOwedNote = "owed";

/// A whole kept copy that the first round changes into the standby, keeping what differs.
struct Rewind {
  KeptCopy kept;
  bool repairs = false;  ///< it is a damaged standby, and its old tree is not wanted
};

/// The trees that the rounds of one connection change, by item.
struct Bases {
  std::vector<TrackerHold> trackers;
  std::vector<std::optional<Rewind>> rewinds;
  // As in InPlace.
  std::vector<bool> apart;
  std::vector<std::string> missing;
  std::vector<int64_t> arrived;  ///< the bytes of the arrivals that the primary knows
  /// How much larger the primary's data is. Empty unless that would fit in place of the copies.
  std::vector<int64_t> net_growth;
};

/// As `open_copies`, but a missing item has no descriptor.
[[nodiscard]] Result<std::vector<Root>> open_bases(const CopyHost& host, const Items& items,
                                                   const Bases& bases);

/// Makes each item a standby copy that the offer's primary may overwrite, setting aside what it may
/// not, and brings their manifests up to date. A refusal for lack of room changes no copy. The
/// caller holds the items.
[[nodiscard]] Result<Bases> prepare_standby(CopyHost& host, const Message& offer,
                                            const Message& sizes, OpSink& progress);

}  // namespace kith::copier
