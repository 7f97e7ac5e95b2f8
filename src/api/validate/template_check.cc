#include "api/validate/template_check.h"

#include "api/validate/posted_json.h"
#include "base/json.h"
#include "engine/task_data.h"

namespace kith {

Answer<void> check_spec_templates(const Json& spec) {
  TemplateTask task{.service_name = text_of(member(spec, "Name"))};
  for (const auto& [key, value] : field(spec, "Labels").items())
    task.service_labels.emplace(key, text_of(&value));
  const TemplateScope scope = template_scope(task);
  Json container = field(field(spec, "TaskTemplate"), "ContainerSpec");
  std::string fault;
  each_template(container, [&](const std::string& what, const std::string& text) {
    if (!fault.empty()) return;
    if (const auto good = check_template(text, scope, kMaxExpandedText); !good)
      fault = "expanding " + what + " failed: " + good.error().message;
  });
  if (fault.empty()) return {};
  return invalid(fault + "; to keep {{ as it is, write {{\"{{\"}}");
}

Answer<std::string> templating_of(const Json& posted) {
  const Json& templating = field(posted, "Templating");
  if (templating.is_null()) return "";
  const std::string driver = text_of(member(templating, "Name"));
  if (driver != kGoTemplates)
    return invalid("unrecognized template type '" + driver + "': only golang is supported");
  if (!field(templating, "Options").empty())
    return invalid("template driver golang has no options");
  TemplateScope scope;
  scope.look_up = [](std::string_view, const std::string&) -> Result<std::string> {
    return fail(ErrorCode::kNotFound, "no service uses it yet");
  };
  const auto data = from_base64(text_of(member(posted, "Data")));
  const auto good = check_template(as_text(data.value_or(Bytes())), scope, kMaxExpandedData);
  if (!good) return invalid("template: " + good.error().message);
  return driver;
}

}  // namespace kith
