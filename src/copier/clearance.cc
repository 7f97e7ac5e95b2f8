#include "copier/clearance.h"

#include "copier/tree/files.h"

namespace kith::copier {

namespace {

/// The gate of 0.4.0 names no project.
bool has_fresh(const UnitFiles& files, const std::string& project) {
  bool found = false;
  if (const auto folder = open_root(files.fresh))
    (void)each_name(folder->get(), [&](std::string_view name) {
      const size_t dot = name.find('.');
      found = found || dot == std::string_view::npos || name.substr(dot + 1) == project;
      return Status{};
    });
  return found;
}

}  // namespace

Result<std::vector<uint64_t>> read_clearances(const std::vector<StorageItem>& items,
                                              const std::optional<NodeId>& peer) {
  std::vector<uint64_t> serials;
  for (const StorageItem& item : project_definitions(items)) {
    const UnitFiles files = UnitFiles::of(item);
    const std::string project = project_defined_by(item);
    // In this order: the agent withdraws a clearance before it takes a container off that list.
    const bool fresh = has_fresh(files, project);
    const auto clearance = clearance_from_json(read_file(files.clearance(item)).value_or(""));
    if (!clearance || !clearance->allows(peer, items, fresh))
      return fail(!clearance || fresh
                      ? "the containers of " + project + " are not recorded yet"
                      : (peer ? "an image or a mount of " : "a mount of ") + project +
                            (peer ? " has not arrived there yet" : " was added meanwhile"));
    serials.push_back(clearance->serial);
  }
  return serials;
}

std::vector<std::string> clearance_files(const std::vector<StorageItem>& items) {
  std::vector<std::string> paths;
  for (const StorageItem& item : project_definitions(items)) {
    const UnitFiles files = UnitFiles::of(item);
    paths.insert(paths.end(), {files.fresh, files.clearance(item)});
  }
  return paths;
}

}  // namespace kith::copier
