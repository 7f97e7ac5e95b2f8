#include "protected_host/rehearsal_request.h"

#include "base/json.h"
#include "protected_host/trials.h"
#include "state/in_place_json.h"

namespace kith::protected_host {
namespace {

/// Each definition is the text of its file.
struct PostedRehearsal {
  std::string unit = {};
  std::set<std::string> excluded = {};
  std::map<std::string, std::string> projects = {};
  std::set<std::string> copies = {};  ///< instead of `projects`: see `on_copy_rehearsal`
};
KITH_JSON(PostedRehearsal, unit, excluded, projects, copies)

}  // namespace

std::string to_json(RehearsalRequest request) {
  PostedRehearsal out{request.unit, request.excluded};
  for (auto& [name, definition] : request.projects) {
    for (Container& one : definition.containers) {
      one.body = without_secrets(one.body);
      one.injected.clear();
    }
    // The options of a network share may have its password.
    for (auto& [volume, text] : definition.volumes)
      text = dump(
          {{"Name", volume}, {"Driver", text_at(Json::parse(text, nullptr, false), "Driver")}});
    out.projects[name] = to_json(definition);
  }
  return json_text(out);
}

Result<RehearsalRequest> rehearsal_request_from(std::string_view json) {
  const auto posted = from_json_text<PostedRehearsal>(json, "the request for a rehearsal");
  if (!posted) return fail(ErrorCode::kInvalid, posted.error().message);
  if (posted->projects.size() > kMaxInPlaceItems)
    return fail(ErrorCode::kInvalid, "a rehearsal of " + std::to_string(posted->projects.size()) +
                                         " projects was asked for, and the limit is " +
                                         std::to_string(kMaxInPlaceItems) +
                                         ". Leave projects out with --skip");
  RehearsalRequest out{posted->unit, posted->excluded, {}, !posted->copies.empty()};
  for (const std::string& name : posted->copies) out.projects[name];
  for (const auto& [name, text] : posted->projects) {
    auto definition = definition_from_json(text);
    if (!definition) return fail(ErrorCode::kInvalid, name + ": " + definition.error().message);
    out.projects[name] = std::move(*definition);
  }
  return out;
}

std::string verdicts_json(const Verdicts& verdicts) {
  return json_text(verdicts);
}

Result<Verdicts> verdicts_from(std::string_view json) {
  return from_json_text<Verdicts>(json, "its answer");
}

}  // namespace kith::protected_host
