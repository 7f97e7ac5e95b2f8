#include "projects/overview.h"

#include <algorithm>

#include "base/suggest.h"

namespace kith {

NamedProjects named_projects(std::span<const ServiceEntry> services) {
  NamedProjects out;
  for (const ServiceEntry& service : services) {
    const ServiceDoc& doc = service.doc;
    if (const auto& unit = doc.spec.unit) {
      for (const auto& [name, project] : unit->projects) out.try_emplace(name);
      for (const auto& [name, why] : unit->behind) out.try_emplace(name);
    } else {
      const std::string stack = stack_of(doc.spec);
      out[stack.empty() ? doc.name : stack].insert(doc.name);
    }
  }
  return out;
}

Error no_such_subject(const std::string& name, const NamedProjects& projects,
                      std::span<const NodeEntry> nodes) {
  std::vector<std::string> names;
  for (const auto& [project, services] : projects) {
    if (services.contains(name))
      return {ErrorCode::kNotFound, name + " is a service. Name its project, " + project};
    names.push_back(project);
  }
  for (const NodeEntry& node : nodes) names.push_back(node.view.name);
  const std::string near = nearest(name, names);
  return {ErrorCode::kNotFound,
          "'" + name + "' is no project and no host. " +
              (near.empty() ? "`kith status` lists them" : "Did you mean " + near + "?")};
}

}  // namespace kith
