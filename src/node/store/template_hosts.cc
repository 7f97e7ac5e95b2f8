#include "node/store/template_hosts.h"

#include <algorithm>

namespace kith {

TemplateHost template_host(const Catalog& catalog, const NodeId& node) {
  TemplateHost out{node, catalog.name_of(node)};
  if (catalog.roster().contains(node)) out.labels = catalog.roster().at(node).labels;
  if (const NodeInfo* info = catalog.info(node)) {
    out.platform = {info->engine.os, info->engine.architecture};
    out.labels.insert(info->labels.begin(), info->labels.end());
  }
  return out;
}

std::vector<TemplateHost> hosts_in_mounts(const Catalog& catalog, const ServiceSpec& spec) {
  const auto may_name_host = [&](const std::string& text) {
    return text.find("{{") != text.npos && (is_global(spec) || text.find(".Node") != text.npos);
  };
  const auto differs = [&](const MountSpec& mount) {
    return may_name_host(mount.source) ||
           std::ranges::any_of(mount.driver_options,
                               [&](const auto& option) { return may_name_host(option.second); });
  };
  std::vector<TemplateHost> out;
  if (std::ranges::any_of(spec.mounts, differs))
    for (const auto& [node, entry] : catalog.roster()) out.push_back(template_host(catalog, node));
  return out;
}

}  // namespace kith
