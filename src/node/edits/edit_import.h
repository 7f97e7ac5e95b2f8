#pragma once

#include "node/edits/edit.h"

namespace kith {

/// Takes kImportField out of a new service's spec, and writes what it says into the document and
/// its first rollout record. Both are part of the create, so no task starts without them.
[[nodiscard]] Status take_import(ServiceDoc& doc, const Catalog& catalog, Drafted& out);

}  // namespace kith
