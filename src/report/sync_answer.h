#pragma once

// The object `sync` of the HTTP API. The names of the fields are its JSON keys.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/json_fwd.h"
#include "report/entries.h"

namespace kith {

struct SyncAnswer {
  bool synchronous = false;
  std::string cause = {};  ///< AsyncCause as a word; empty if it is synchronous
  std::string text = {};   ///< as in SyncEntry
  int64_t since_ms = 0;
  uint64_t fallbacks = 0;
  bool mostly_waits = false;

  /// What stands beside the lag: `text`, unless the cause ends in a moment, or the project's
  /// `protection` says the same.
  [[nodiscard]] std::string remark(std::string_view protection) const;
};

/// As by KITH_FIELDS, for the answers that contain it.
template <class Self, class Visit>
void each_field(const SyncAnswer*, Self& self, const Visit& visit) {
  visit("synchronous", self.synchronous);
  visit("cause", self.cause);
  visit("text", self.text);
  visit("since_ms", self.since_ms);
  visit("fallbacks", self.fallbacks);
  visit("mostly_waits", self.mostly_waits);
}

[[nodiscard]] SyncAnswer sync_answer(const SyncEntry& entry);
/// Null for nothing.
[[nodiscard]] Json sync_json(const std::optional<SyncEntry>& entry);
[[nodiscard]] std::optional<SyncAnswer> sync_answer_from(const Json& json);

}  // namespace kith
