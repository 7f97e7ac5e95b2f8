#include "wishes.h"

#include <algorithm>

namespace kith::sim {
namespace {

/// `leads_to`: whether that mount of one project brings the other project in.
template <class LeadsTo>
std::set<std::string> reached_from(const Wishes& wishes, const std::string& project,
                                   LeadsTo leads_to) {
  std::set<std::string> out = {project};
  for (std::vector<const Wish*> open = {&wishes.at(project)}; !open.empty();) {
    const auto& mounts = open.back()->file.mounts;
    open.pop_back();
    for (const auto& [item, writes] : mounts)
      for (const auto& [name, other] : wishes)
        if (leads_to(item, writes, other) && out.insert(name).second) open.push_back(&other);
  }
  return out;
}

}  // namespace

bool has_writer(const Wishes& wishes, const StorageItem& mount) {
  return std::ranges::any_of(wishes, [&](const auto& one) {
    return one.second.state != Wish::State::kRemoved && one.second.writes(mount);
  });
}

std::set<std::string> writers_with(const Wishes& wishes, const std::string& project) {
  return reached_from(wishes, project, [](const StorageItem& item, bool writes, const Wish& other) {
    return writes && other.writes(item);
  });
}

std::set<std::string> needed_by(const Wishes& wishes, const std::string& project) {
  const auto leads_to = [&](const StorageItem& item, bool writes, const Wish& other) {
    if (other.writes(item)) return true;
    if (other.state == Wish::State::kRemoved && other.settled) return false;
    if (item == kApps)
      return std::ranges::any_of(other.file.mounts, [](const auto& mount) {
        return mount.second && mount.first != kApps && lies_in(mount.first, kApps);
      });
    // A folder that its project has left behind is one of the files in the parent.
    return !writes && other.writes(kApps) && lies_in(item, kApps) && !has_writer(wishes, item);
  };
  return reached_from(wishes, project, leads_to);
}

}  // namespace kith::sim
