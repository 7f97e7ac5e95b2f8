#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/result.h"
#include "engine/go_template.h"
#include "engine/host.h"
#include "state/data_doc.h"

namespace kith {

/// The one driver that fills templates in, as `Templating` names it.
constexpr std::string_view kGoTemplates = "golang";
/// What the templates among one task's secrets and configs may come to, all together.
constexpr size_t kMaxExpandedData = 1024 * 1024;

/// `web.2.<task id>`, as Swarm names containers.
[[nodiscard]] std::string container_name(const StartTask& task);

/// What templates see of a task that starts. `labels` are its service's.
[[nodiscard]] TemplateScope start_scope(const StartTask& task,
                                        const std::map<std::string, std::string>& labels);

/// Null: there is none.
using FindData = std::function<const DataDoc*(const DataRef&)>;

/// The secrets and configs of a task's spec as its container gets them. Of a template, `env` gives
/// what the spec says, `config` and `secret` what another file of the task holds, as it was made.
/// An error names the secret or config, and nothing that is in it.
[[nodiscard]] Result<std::vector<TaskFile>> task_data(const StartTask& task,
                                                      const ServiceSpec& spec,
                                                      const FindData& find);

/// The faults that `task_data` would find for every task of the service.
[[nodiscard]] Status check_task_data(const std::string& spec_json, const ServiceSpec& spec,
                                     const FindData& find);

}  // namespace kith
