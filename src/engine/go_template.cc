#include "engine/go_template.h"

#include "state/swarm_import.h"

namespace kith {

TemplateScope template_scope(const TemplateTask& task) {
  const auto label_or = [](const std::map<std::string, std::string>& labels, const char* key,
                           const std::string& own) {
    const auto found = labels.find(key);
    return found == labels.end() || found->second.empty() ? own : found->second;
  };
  TemplateScope out;
  const auto put = [&](const char* field, const std::string& value) {
    if (!value.empty()) out.fields[field] = value;
  };
  put(".Service.ID", label_or(task.service_labels, kSwarmIdLabel, task.service_id));
  put(".Service.Name", task.service_name);
  out.labels = task.service_labels;
  std::erase_if(*out.labels, [](const auto& label) {
    return label.first.starts_with(kSwarmLabelPrefix) || label.first == kEndedLabel ||
           label.first == kManagerSocketLabel;
  });

  std::string node_id;
  if (const TemplateHost* host = task.host) {
    node_id = label_or(host->labels, kSwarmIdLabel, host->node.docker_id());
    put(".Node.ID", node_id);
    put(".Node.Hostname", label_or(host->labels, kSwarmHostnameLabel, host->name));
    put(".Node.Platform.Architecture", host->platform.architecture);
    put(".Node.Platform.OS", host->platform.os);
  }
  const std::string slot = !task.slot ? "" : *task.slot == 0 ? node_id : std::to_string(*task.slot);
  put(".Task.Slot", slot);
  put(".Task.ID", task.task_id);
  if (!slot.empty() && !task.task_id.empty())
    put(".Task.Name", task.service_name + "." + slot + "." + task.task_id);
  return out;
}

}  // namespace kith
