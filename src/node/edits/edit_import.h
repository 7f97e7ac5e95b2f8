#pragma once

#include "node/edits/edit.h"

namespace kith {

/// Moves kHomesField from a new service's spec into its document, so that no task starts without
/// it. A job with kEndedLabel gets the record of a completed run.
[[nodiscard]] Status take_import(ServiceDoc& doc, const Catalog& catalog, Drafted& out);

/// The spec that an update stores. It is still stopped if `old` has kEndedLabel, and the update is
/// a deploy that changes neither its task nor its replicas.
[[nodiscard]] std::string with_kept_end(std::string spec_json, const ServiceDoc& old);

/// kSwarmEndedLabel holds until the first new task template, and no rollback brings it back.
[[nodiscard]] std::string without_outdated_ends(std::string spec_json, const ServiceDoc& old);

}  // namespace kith
