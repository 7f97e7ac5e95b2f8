#include "api/projects/stack_settings.h"

#include <utility>

#include "probes/cluster_view.h"
#include "snapshots/definitions.h"

namespace kith {

StackSettings::StackSettings(const Cluster& cluster)
    : cluster_(cluster), settings_(protection_settings(cluster.data(DataKind::kConfig))) {}

const Protection* StackSettings::find(const std::string& stack) const {
  const auto at = settings_.find(stack);
  return at == settings_.end() ? nullptr : &at->second;
}

void StackSettings::assume(const std::string& stack, Protection protection) {
  settings_[stack] = std::move(protection);
}

Answer<CheckedSpec> StackSettings::apply(Answer<CheckedSpec> checked) const {
  if (!checked || (settings_.empty() && checked->json.find(kProtectedLabel) == std::string::npos))
    return checked;
  const auto spec = parse_service_spec(checked->json);
  if (!spec) return refuse(400, spec.error().message);
  const std::string stack = stack_of(*spec);
  const Protection* protection = find(stack);
  const auto json = with_protection(
      checked->json, protection,
      protection != nullptr && is_witnessed(stack, cluster_.nodes(), cluster_.services()));
  if (!json) return refuse(400, json.error().message);
  return *json == checked->json ? checked : check_new_service(*json, {});
}

Status may_start(const Cluster& cluster, const std::string& spec_json) {
  const auto spec = parse_service_spec(spec_json);
  if (!spec || is_stopped(*spec)) return {};
  return operations_of(cluster).check(Activity::kStart, project_of(spec->labels));
}

}  // namespace kith
