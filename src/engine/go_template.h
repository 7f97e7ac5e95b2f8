#pragma once

// What templates see of a task. Whatever expands one takes its scope from here.

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/ids.h"
#include "base/spec_templates.h"
#include "base/text_template.h"
#include "state/service_spec.h"

namespace kith {

struct TemplateHost {
  NodeId node;
  std::string name;
  Platform platform = {};
  std::map<std::string, std::string> labels = {};
};

/// What is empty here is not known yet, and is left out of the scope.
struct TemplateTask {
  std::string service_id = {};
  std::string service_name = {};
  std::map<std::string, std::string> service_labels = {};
  const TemplateHost* host = nullptr;
  std::optional<uint32_t> slot = {};  ///< 0 in a global service
  std::string task_id = {};
};

/// A service or host that was imported keeps the ID and host name that it had under Swarm.
[[nodiscard]] TemplateScope template_scope(const TemplateTask& task);

}  // namespace kith
