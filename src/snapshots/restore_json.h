#pragma once

// Heavy: for .cc files only.

#include "snapshots/restore_record.h"
#include "state/points_json.h"

namespace kith {

KITH_JSON_ENUM(RestoreRecord::Phase, kStarting)
KITH_JSON_FUNCTIONS(RestorePart,
                    if (!nlohmann_json_t.points.empty())
                        nlohmann_json_j["points"] = nlohmann_json_t.points,
                    nlohmann_json_t.points = nlohmann_json_j.value("points",
                                                                   std::vector<PointRef>{}),
                    restic_id, from, host)

struct StoredRestore : RestoreRecord {};
KITH_JSON(StoredRestore, project, serial, phase, id, snapshot, parts, renames, running, mixed,
          decisions, spared, needs_images, written, kept, path, undoes, skips, incomplete, member,
          stops, of_host, second)

/// A record without a member is written as 0.4.0 wrote it.
inline void to_json(Json& out, const RestoreRecord& record) {
  out = StoredRestore{record};
  if (!record.of_host) out.erase("of_host");
  if (!record.second) out.erase("second");
  if (record.member.empty()) out.erase("member"), out.erase("stops");
}
inline void from_json(const Json& in, RestoreRecord& record) {
  record = in.get<StoredRestore>();
}

}  // namespace kith
