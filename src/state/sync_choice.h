#pragma once

// How users write a SyncChoice: in a label, a protection's setting and a request.

#include <optional>
#include <string_view>

#include "state/storage.h"

namespace kith {

constexpr const char* kSyncLabel = "io.kith.volume-sync";
constexpr std::string_view kSyncFeature = "sync-choice";

/// From `auto`, `true` or `false`.
[[nodiscard]] inline std::optional<SyncChoice> sync_choice_from(std::string_view word) {
  if (word == "auto") return SyncChoice::kAuto;
  if (word == "true") return SyncChoice::kOn;
  if (word == "false") return SyncChoice::kOff;
  return std::nullopt;
}

}  // namespace kith
