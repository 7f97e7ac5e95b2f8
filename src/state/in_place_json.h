#pragma once

// The field names are part of the formats of units and definitions. Heavy: for .cc files only.

#include "state/copies_json.h"
#include "state/in_place.h"

namespace kith {

KITH_JSON(UnitPort, protocol, number, address)
KITH_JSON(UnitImage, name, key, id, size, digest)

}  // namespace kith
