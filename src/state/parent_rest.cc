#include "state/parent_rest.h"

#include <algorithm>

#include "state/host_paths.h"

namespace kith {
namespace {

constexpr std::string_view kRestMark = "/.kith-rest-";

}  // namespace

StorageItem rest_of(const HostUnit& unit, const std::string& parent) {
  return {StorageItem::Kind::kPath,
          parent + std::string(kRestMark) + unit.name.substr(unit.name.find('-') + 1)};
}

std::optional<StorageItem> rest_around(const StorageItem& item) {
  const size_t mark = item.name.find(kRestMark);
  if (mark == std::string::npos) return std::nullopt;
  return StorageItem{item.kind, item.name.substr(0, item.name.find('/', mark + 1))};
}

std::string on_disk(const std::string& name) {
  const size_t mark = name.find(kRestMark);
  if (mark == std::string::npos) return name;
  return name.substr(0, mark) + name.substr(std::min(name.find('/', mark + 1), name.size()));
}

std::string name_in(const StorageItem& rest, const std::string& path) {
  return rest.name + path.substr(on_disk(rest.name).size());
}

bool supersedes_entries(const HostUnit& unit, const StorageItem& rest) {
  return is_rest(rest) && std::ranges::any_of(unit.projects, [&](const auto& project) {
           return project.second.superseded.contains(on_disk(rest.name));
         });
}

bool may_be_entry(const HostUnit& unit, const StorageItem& item) {
  return std::ranges::any_of(unit.projects, [&](const auto& project) {
    return std::ranges::any_of(project.second.parents, [&](const auto& parent) {
      return path_within(item.name, parent.first) &&
             !project.second.items.contains(rest_of(unit, parent.first));
    });
  });
}

}  // namespace kith
