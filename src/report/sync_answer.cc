#include "report/sync_answer.h"

#include "base/json_fields.h"

namespace kith {

std::string SyncAnswer::remark(std::string_view protection) const {
  const bool has_objection = protection != "protected" && protection != "manual";
  const bool is_told = cause == to_string(AsyncCause::kNoCurrentCopy) && has_objection;
  return is_told || cause == to_string(AsyncCause::kStarting) ? "" : text;
}

SyncAnswer sync_answer(const SyncEntry& entry) {
  return {.synchronous = entry.synchronous(),
          .cause = std::string(to_string(entry.state.cause)),
          .text = entry.text,
          .since_ms = entry.state.since.ms,
          .fallbacks = entry.state.fallbacks,
          .mostly_waits = entry.state.mostly_waits};
}

Json sync_json(const std::optional<SyncEntry>& entry) {
  return entry ? json_fields::write(sync_answer(*entry)) : Json();
}

std::optional<SyncAnswer> sync_answer_from(const Json& json) {
  std::optional<SyncAnswer> out;
  if (json.is_object()) json_fields::read(json, out);
  return out;
}

}  // namespace kith
