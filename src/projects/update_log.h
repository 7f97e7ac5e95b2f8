#pragma once

// The updates and deploys that have ended, for `kith history --updates`. Pure.

#include <optional>
#include <span>
#include <string>

#include "projects/project.h"

namespace kith {

/// Each host has one record, with the latest of its own operations that fit.
constexpr const char* kUpdateLogAction = "update-log";

/// This host's record with the operations that it lacks. Nothing if there are none.
[[nodiscard]] std::optional<std::string> extended_update_log(std::span<const ActionRecord> logs,
                                                             const ClusterView& view);
/// GET /kith/v1/updates/history: the entries of all hosts, the newest first.
[[nodiscard]] std::string update_history_json(std::span<const ActionRecord> logs);

}  // namespace kith
