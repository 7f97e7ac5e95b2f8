#include "state/selection.h"

#include <algorithm>

#include "state/host_paths.h"

namespace kith {

bool replaces(const Selection& selection, std::string path) {
  while (!selection.contains(path)) {
    const size_t slash = path.rfind('/');
    if (slash == std::string::npos) return false;
    path.resize(slash);
  }
  return selection.at(path);
}

bool divides(const Selection& selection, const std::string& path) {
  const auto next = selection.lower_bound(path + "/");
  return next != selection.end() && path_within(next->first, path);
}

bool disturbs(const Selection& selection, const std::string& mount, bool writes) {
  return (replaces(selection, mount) && (writes || !divides(selection, mount))) ||
         (writes && std::ranges::any_of(selection, [&](const auto& entry) {
            return entry.second && path_within(entry.first, mount);
          }));
}

Selection selection_of(const std::string& top, const std::string& below, const Selection& pieces) {
  if (!pieces.empty()) return pieces;
  return {{below.empty() ? top : top + "/" + below, true}};
}

}  // namespace kith
