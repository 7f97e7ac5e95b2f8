#pragma once

// Answers that the agent writes, and the command line or the dashboard reads. The names of the
// fields are the JSON keys. Times without `_ms` are in RFC 3339.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/json.h"

namespace kith {

/// See Symptom.
struct SymptomAnswer {
  std::string code = {};
  std::string text = {};
  std::string output = {};
  std::string service = {};
  std::string project = {};
};

/// An element of GET /kith/v1/faults. See Fault.
struct FaultAnswer {
  std::string key = {};
  std::string code = {};
  std::string title = {};
  std::string host = {};  ///< a name; for the dashboard, the ID of a host that has failed
  std::vector<std::string> services = {};
  std::vector<std::string> projects = {};
  bool local = false;
  std::string urgency = {};  ///< `passing`, `lasting` or `at_once`
  std::vector<SymptomAnswer> symptoms = {};
};

/// A line of GET /kith/v1/events. See ClusterEvent.
struct EventAnswer {
  std::string at = {};
  int64_t at_ms = 0;
  std::string type = {};
  std::string action = {};
  std::string id = {};
  std::string name = {};
  std::string text = {};
  std::map<std::string, std::string> attributes = {};
  std::string summary = {};  ///< see event_summary
};

/// What the dashboard gets of an event.
struct EventRow {
  int64_t at = 0;  ///< milliseconds since 1970
  std::string type = {};
  std::string action = {};
  std::string text = {};
  std::string summary = {};
};

/// An element of GET /kith/v1/conflicts. See ConflictEntry. An empty optional has no key.
struct ConflictAnswer {
  std::string key = {};
  std::string reason = {};
  std::string lost_at = {};
  std::string lost_author = {};
  std::string won_at = {};
  std::string won_author = {};
  Json lost = {};  ///< the overwritten document, or a KeptCopyAnswer
  // Only for administrators, and not from an agent of 0.1.0:
  std::optional<std::string> id = {};
  std::optional<bool> removal = {};
  std::optional<std::string> doubt = {};  ///< `held_back` or `kept_here`
  std::optional<bool> restorable = {};
  std::optional<std::string> obstacle = {};  ///< see `restore_obstacle`
  std::optional<std::string> in_use = {};    ///< why it cannot be dismissed
  std::optional<Json> current = {};          ///< only in GET /kith/v1/conflicts/ID
};

/// A copy that was set aside. See KeptCopy.
struct KeptCopyAnswer {
  std::string id = {};
  std::string name = {};
  std::string path = {};
  std::string volume = {};  ///< or a folder's path
  std::string form = {};    ///< `whole`, `differences` or `good_files`
  std::optional<int64_t> bytes = {};
  uint64_t files = 0;
  std::vector<std::string> names = {};  ///< of some of those
  bool partial = false;
  bool power_cut = false;
};

/// For the structs above. Only the dashboard reads an EventRow.
template <class Answer>
[[nodiscard]] Json answer_json(const Answer& answer);
template <class Answer>
[[nodiscard]] Answer answer_from(const Json& json);

/// Anything but a list gives none.
template <class Answer>
[[nodiscard]] std::vector<Answer> answers_from(const Json& list) {
  std::vector<Answer> out;
  if (list.is_array())
    for (const Json& one : list) out.push_back(answer_from<Answer>(one));
  return out;
}

}  // namespace kith
