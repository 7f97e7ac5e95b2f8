#include "api/projects/stack_settings.h"

#include <algorithm>
#include <utility>

namespace kith {

std::string stack_of(const ServiceSpec& spec) {
  const auto label = spec.labels.find(kStackNameLabel);
  return label == spec.labels.end() ? "" : label->second;
}

StackSettings::StackSettings(const Cluster& cluster) : cluster_(cluster) {
  for (const DataEntry& config : cluster.data(DataKind::kConfig)) {
    const auto stack = config.doc->labels.find(kProtectedStackLabel);
    if (stack == config.doc->labels.end() ||
        config.doc->name != protection_config_name(stack->second))
      continue;
    if (auto protection = protection_in(config.doc->labels))
      settings_[stack->second] = std::move(*protection);
  }
}

const Protection* StackSettings::find(const std::string& stack) const {
  const auto at = settings_.find(stack);
  return at == settings_.end() ? nullptr : &at->second;
}

void StackSettings::assume(const std::string& stack, Protection protection) {
  settings_[stack] = std::move(protection);
}

bool StackSettings::witnessed(const std::string& stack) const {
  const auto member = [](const NodeEntry& node) { return node.view.liveness != Liveness::kLeft; };
  return std::cmp_greater_equal(std::ranges::count_if(cluster_.nodes(), member),
                                kHostsForMajority) ||
         std::ranges::any_of(cluster_.services(), [&](const ServiceEntry& service) {
           const ServiceSpec& spec = service.doc.spec;
           return spec.failover == Failover::kMajority && stack_of(spec) == stack;
         });
}

Answer<CheckedSpec> StackSettings::apply(Answer<CheckedSpec> checked) const {
  if (!checked || (settings_.empty() && checked->json.find(kProtectedLabel) == std::string::npos))
    return checked;
  const auto spec = parse_service_spec(checked->json);
  if (!spec) return refuse(400, spec.error().message);
  const std::string stack = stack_of(*spec);
  const Protection* protection = find(stack);
  const auto json =
      with_protection(checked->json, protection, protection != nullptr && witnessed(stack));
  if (!json) return refuse(400, json.error().message);
  return *json == checked->json ? checked : check_new_service(*json, {});
}

}  // namespace kith
