#include "node/service_index.h"

#include <set>
#include <unordered_map>
#include <utility>

#include "overlay/plan/address_plan.h"

namespace kith {

void ServiceIndex::refresh() {
  if (std::exchange(layout_changes_, catalog_.layout_changes()) == catalog_.layout_changes())
    return;
  names_.clear();
  addresses_.clear();
  std::unordered_map<std::string, Services> attached;  // by network id
  for (const auto& service : catalog_.services()) {
    names_.emplace(service.second->id, service.first);
    for (const NetworkRef& network : service.second->spec.networks)
      attached[network.target].insert(service);
  }
  for (const auto& [name, network] : catalog_.networks())
    for (const auto& [service, address] : service_addresses(*network, attached[network->id]))
      addresses_[service][network->id] =
          address.text() + "/" + std::to_string(network->subnet.bits);
}

std::vector<std::string> ServiceIndex::matching(std::string_view key) {
  refresh();
  std::set<std::string> names;
  if (catalog_.services().contains(std::string(key))) names.emplace(key);
  // A name takes precedence over the beginning of an id, but not over a whole one.
  const bool named = !names.empty();
  for (auto at = names_.lower_bound(key);
       at != names_.end() && (named ? at->first == key : at->first.starts_with(key)); ++at)
    names.insert(at->second);
  return {names.begin(), names.end()};
}

std::map<std::string, std::string> ServiceIndex::addresses(const std::string& service_id) {
  refresh();
  const auto found = addresses_.find(service_id);
  return found == addresses_.end() ? std::map<std::string, std::string>() : found->second;
}

}  // namespace kith
