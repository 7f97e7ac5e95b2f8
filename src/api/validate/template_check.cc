#include "api/validate/template_check.h"

#include "api/validate/posted_json.h"
#include "base/json.h"
#include "engine/task_data.h"

namespace kith {
namespace {

/// Text, or all texts of a list or an object.
Answer<void> check_texts(const Json& value, const char* what, const TemplateScope& scope) {
  if (value.is_string())
    if (const auto good = expand_template(text_of(&value), scope, kMaxExpandedText); !good)
      return invalid("expanding " + std::string(what) + " failed: " + good.error().message +
                     "; to keep {{ as it is, write {{\"{{\"}}");
  if (value.is_structured())
    for (const Json& one : value)
      if (one.is_string())
        if (auto good = check_texts(one, what, scope); !good) return good;
  return {};
}

}  // namespace

Answer<void> check_spec_templates(const Json& spec) {
  TemplateScope scope = template_scope({});
  scope.labels.emplace();
  for (const auto& [key, value] : at(spec, "Labels").items())
    scope.labels->emplace(key, text_of(&value));
  const Json& container = at(at(spec, "TaskTemplate"), "ContainerSpec");
  if (auto good = check_texts(at(container, "Hostname"), "hostname", scope); !good) return good;
  if (auto good = check_texts(at(container, "Env"), "env", scope); !good) return good;
  for (const Json& mount : at(container, "Mounts")) {
    const Json& volume = at(mount, "VolumeOptions");
    for (const Json* one : {&at(mount, "Source"), &at(mount, "Target"), &at(volume, "Labels"),
                            &at(at(volume, "DriverConfig"), "Options")})
      if (auto good = check_texts(*one, "mounts", scope); !good) return good;
  }
  return {};
}

Answer<std::string> templating_of(const Json& posted) {
  const Json& templating = at(posted, "Templating");
  if (templating.is_null()) return "";
  const std::string driver = text_of(member(templating, "Name"));
  if (driver != kGoTemplates)
    return invalid("unrecognized template type '" + driver + "': only golang is supported");
  if (!at(templating, "Options").empty()) return invalid("template driver golang has no options");
  TemplateScope scope = template_scope({});
  scope.look_up = [](std::string_view, const std::string&) { return std::string(); };
  const auto data = from_base64(text_of(member(posted, "Data")));
  const auto good = expand_template(as_text(data.value_or(Bytes())), scope, kMaxExpandedData);
  if (!good) return invalid("template: " + good.error().message);
  return driver;
}

}  // namespace kith
