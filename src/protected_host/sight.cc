#include "protected_host/sight.h"

#include <algorithm>

namespace kith::protected_host {

const Inspected* DockerView::find(const std::string& id) const {
  const auto at = containers.find(id);
  return at == containers.end() ? nullptr : &at->second;
}

std::map<std::string, std::vector<const Inspected*>> DockerView::projects() const {
  std::map<std::string, std::vector<const Inspected*>> out;
  for (const auto& [id, one] : containers)
    if (one.recordable()) out[one.project].push_back(&one);
  return out;
}

bool DockerView::has_networks_of(const Inspected& container) const {
  return std::ranges::all_of(container.network_ids, [&](const std::string& id) {
    return std::ranges::any_of(networks, [&](const auto& one) { return one.second.id == id; });
  });
}

void Sight::forget_answers() {
  paths.clear();
  tags.clear();
  images.clear();
  definitions.clear();
  injected.clear();
  listeners.reset();
  addresses.clear();
  plugins.reset();
  devices.reset();
  shutting_down.reset();
}

}  // namespace kith::protected_host
