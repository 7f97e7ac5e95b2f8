#pragma once

// Heavy: for .cc files only.

#include "snapshots/restore_record.h"
#include "state/copies_json.h"

namespace kith {

KITH_JSON_ENUM(RestoreRecord::Phase, kStarting)
KITH_JSON(RestorePart, restic_id, from, host)
KITH_JSON(RestoreRecord, project, serial, phase, id, snapshot, parts, renames, running, mixed,
          decisions, spared, needs_images, written, kept, path, undoes, skips, incomplete)

}  // namespace kith
