#pragma once

#include <string>
#include <vector>

#include "node/store/keys.h"
#include "schedules/runs.h"
#include "snapshots/records.h"
#include "snapshots/setting.h"

namespace kith {

/// The keys of the only documents that a refused peer gets begin with these. Without them it would
/// serve from an outdated copy, repeat scheduled runs, and remove snapshots by its own rules.
[[nodiscard]] inline const std::vector<std::string>& prefixes_for_refused_peers() {
  static const std::vector<std::string> kPrefixes = {
      std::string(kActionPrefix).append(kScheduleActions),
      std::string(kActionPrefix).append(kControlAction),
      std::string(kActionPrefix).append(kUpkeepAction), std::string(kCopiesPrefix),
      data_key(DataKind::kSecret, kSnapshotSecretPrefix)};
  return kPrefixes;
}

}  // namespace kith
