#pragma once

// The field names are part of the repository's format, the records and the API. Heavy: for the .cc
// files of this folder only.

#include "snapshots/plan.h"
#include "snapshots/records.h"
#include "state/copies_json.h"

namespace kith {

KITH_JSON_ENUM(SnapshotKind, kDeploy)
KITH_JSON_ENUM(SnapshotControl::State, kPaused)
KITH_JSON(SlotVolume, name, service, slot, target)
KITH_JSON(SnapshotRun, project, series, token, kind, at, parts)
KITH_JSON(PlannedPart, host, host_name, items, live, if_small, anonymous, read_only, excluded,
          if_local)
KITH_JSON(PartOrder, run, index, repository_id, part, left_out, gaps)
KITH_JSON(SnapshotControl, sequence, repository_id, state, series, since)
KITH_JSON(Setback, count, at, control, error, host, locked, costly)
KITH_JSON(GoodSnapshot, id, at, left_out, gaps)
KITH_JSON(SnapshotRecord, sequence, repository_id, good, scheduled_at, setback)
KITH_JSON(UpkeepRecord, sequence, repository_id, expired_after, control, unpruned, pruned_at,
          checked_at, checks, expiry, check)
KITH_JSON(VerifiedShare, snapshot, at, bytes, total_bytes, files, total_files)
KITH_JSON(Damage, snapshot, files, more)
KITH_JSON(VerifyRecord, sequence, repository_id, passed, cursor, tried, setback, damage)

}  // namespace kith
