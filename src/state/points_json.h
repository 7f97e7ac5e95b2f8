#pragma once

// Heavy: for .cc files only.

#include "state/copies_json.h"
#include "state/points.h"

namespace kith {

KITH_JSON(DataTree, item, path, file, live, files, bytes, labels, parents, below, stored, present,
          excluded, pieces)
KITH_JSON(PointNote, id, since, project, images, encrypted)
KITH_JSON(PointRef, host, at)
KITH_JSON(PointSeries, host, project, items, times)
KITH_JSON_ENUM(PointOrder::Step, kTake)
KITH_JSON(PointOrder, step, points, trees, folder, items, note)
KITH_JSON(PointAnswer, series, note, trees, journal, lost)

}  // namespace kith
