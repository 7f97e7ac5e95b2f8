#include "engine/task_data.h"
#include "state/swarm_import.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

std::string path_of(DataKind kind, const std::string& target) {
  if (target.starts_with('/')) return target;
  return (kind == DataKind::kSecret ? "/run/secrets/" : "/") + target;
}

Result<Bytes> content_of(const DataRef& ref, const FindData& find) {
  const DataDoc* doc = find(ref);
  auto bytes = doc == nullptr ? std::nullopt : from_base64(doc->data);
  if (bytes) return std::move(*bytes);
  return fail(ErrorCode::kNotFound, std::string(to_string(ref.kind)) + " not found: " + ref.name);
}

/// With what templates of secrets and configs have beyond others. It looks into its arguments.
TemplateScope data_scope(TemplateScope out, const std::string& spec_json, const ServiceSpec& spec,
                         const FindData& find) {
  out.look_up = [variables = variables_of(spec_json), of_spec = out, &spec, &find](
                    std::string_view function, const std::string& name) -> Result<std::string> {
    if (function == "env") {
      const auto variable = variables.find(name);
      if (variable == variables.end()) return "";
      auto value = expand_template(variable->second, of_spec, kMaxExpandedText);
      if (!value) return fail(value.error().code, "env " + name + ": " + value.error().message);
      return value;
    }
    const auto ref = std::ranges::find_if(spec.data, [&](const DataRef& one) {
      return to_string(one.kind) == function &&
             path_of(one.kind, one.target) == path_of(one.kind, name);
    });
    if (ref == spec.data.end())
      return fail(ErrorCode::kInvalid,
                  "the service has no " + std::string(function) + " with target " + name);
    const auto content = content_of(*ref, find);
    if (!content) return fail(content.error());
    return std::string(as_text(*content));
  };
  // Swarm leaves these empty in secrets and configs.
  if (spec.labels.contains(kSwarmIdLabel))
    for (const char* field : {".Node.Hostname", ".Node.Platform.Architecture", ".Node.Platform.OS"})
      out.fields[field] = "";
  return out;
}

/// `expand(text, room)` gives what a template becomes.
template <class Expand>
Result<std::vector<TaskFile>> files_of(const ServiceSpec& spec, const FindData& find,
                                       const Expand& expand) {
  std::vector<TaskFile> out;
  size_t room = kMaxExpandedData;
  for (const DataRef& ref : spec.data) {
    auto content = content_of(ref, find);
    if (!content) return fail(content.error());
    if (const std::string& driver = find(ref)->templating; !driver.empty()) {
      const std::string what = std::string(to_string(ref.kind)) + " " + ref.name + ": ";
      if (driver != kGoTemplates)
        return fail(ErrorCode::kInvalid, what + "unrecognized template type " + driver);
      const Result<std::string> text = expand(as_text(*content), room);
      if (!text) return fail(ErrorCode::kInvalid, what + text.error().message);
      room -= text->size();
      content->assign(text->begin(), text->end());
    }
    out.push_back({path_of(ref.kind, ref.target), ref.uid, ref.gid, ref.mode, std::move(*content)});
  }
  return out;
}

}  // namespace

std::string container_name(const StartTask& task) {
  return task.slot.text() + "." + task.task_id;
}

TemplateScope start_scope(const StartTask& task, const std::map<std::string, std::string>& labels) {
  const TemplateHost host{task.node, task.node_name, task.platform, task.node_labels};
  TemplateScope out = template_scope(
      {task.service_id, task.slot.service, labels, &host, task.slot.index, task.task_id});
  // Swarm takes a job's slot 0 for a global one. kith's own jobs have volumes named after the 0.
  if (task.slot.node.none() && !labels.contains(kSwarmIdLabel)) {
    out.fields[".Task.Slot"] = std::to_string(task.slot.index);
    out.fields[".Task.Name"] = container_name(task);
  }
  return out;
}

Result<std::vector<TaskFile>> task_data(const StartTask& task, const ServiceSpec& spec,
                                        const FindData& find) {
  return files_of(spec, find, [&](std::string_view text, size_t room) {
    return expand_template(
        text, data_scope(start_scope(task, spec.labels), task.spec_json, spec, find), room);
  });
}

Status check_task_data(const std::string& spec_json, const ServiceSpec& spec,
                       const FindData& find) {
  const TemplateScope scope =
      data_scope(template_scope({.service_name = spec.name, .service_labels = spec.labels}),
                 spec_json, spec, find);
  const auto files = files_of(spec, find, [&](std::string_view text, size_t room) {
    return check_template(text, scope, room);
  });
  if (!files) return fail(files.error());
  return {};
}

}  // namespace kith
