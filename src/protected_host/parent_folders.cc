#include "protected_host/parent_folders.h"

#include <algorithm>

#include "failover/storage_groups.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"

namespace kith::protected_host {
namespace {

/// Whether the project writes that item for itself, and not as a part of a parent folder, which all
/// writers of that share.
bool is_claimed_by(const UnitProject& project, const StorageItem& item) {
  const auto has_entry = [&](const auto& parent) {
    return parent.second && path_within(item.name, parent.first);
  };
  return project.waits_for(item) &&
         (item.name == project.folder || std::ranges::none_of(project.parents, has_entry));
}

bool writes_below(const Inspected& container, const std::string& folder) {
  const auto is_below = [&](const std::string& path) {
    return path != folder && path_within(path, folder);
  };
  return (container.folder.starts_with('/') && is_below(clean_path(container.folder))) ||
         std::ranges::any_of(container.mounts, [&](const auto& mount) {
           return mount.second && is_below(mount.first.name);
         });
}

}  // namespace

void release_read_folders(Step& step, Surroundings& around) {
  const HostUnit& unit = around.unit;
  // The home would have to make room for the writer in a folder that it keeps in place.
  if (!unit.has_rests || around.stands_in) return;
  for (const StorageItem& folder : unit.read_only()) {
    const auto will_write = [&](const auto& one) {
      const Inspected& seen = one.second;
      return seen.recordable() && lasts(seen, step.now.wall) &&
             !unit.skipped.contains(seen.project) && !unit.behind.contains(seen.project) &&
             writes_below(seen, folder.name);
    };
    const auto has_written = [&](const auto& one) { return one.second.writes_in(folder); };
    if (std::ranges::any_of(step.sight.docker.containers, will_write) &&
        std::ranges::none_of(unit.projects, has_written) && !covers(around.absent, folder))
      std::erase(around.checked, folder);
  }
}

ParentContents::ParentContents(Step& step, const Surroundings& around, const std::string& project,
                               const std::string& folder) {
  const HostUnit& unit = around.unit;
  // Adds the name that the item has below the folder, if it lies there.
  const auto note = [&](const StorageItem& item, Paths& into) {
    if (item.kind != StorageItem::Kind::kPath || item.name.empty() || is_left_out(unit, item))
      return false;
    std::string name = on_disk(item.name);
    if (!path_within(name, folder) && Coverage{}.role_of(name, true) == MountRole::kData)
      if (const std::string& real = step.path(name).real, &top = step.path(folder).real;
          !real.empty() && !top.empty() && real != top && path_within(real, top))
        name = folder + real.substr(top.size());
    if (name == folder || !path_within(name, folder)) return false;
    if (&into == &listed && name != on_disk(item.name)) aliased.insert(name);
    into.insert(std::move(name));
    return true;
  };
  for (const auto& [name, other] : unit.projects) {
    for (const StorageItem& item : other.items) {
      if (rest_around(item) == rest_of(unit, folder)) continue;
      if (!note(item, listed) || name == project) continue;
      holds_others = true;
      if (is_claimed_by(other, item)) note(item, claimed);
    }
    for (const StorageItem& file : other.files)
      if (name != project && !rest_around(file)) note(file, claimed);
  }
  const Paths& earlier = step.sight.marks[unit.name][UnitMarks::Kind::kEarlier];
  for (const auto& [id, seen] : step.sight.docker.containers) {
    if (!seen.recordable()) continue;
    const StorageItem own{StorageItem::Kind::kPath,
                          seen.folder.starts_with('/') ? clean_path(seen.folder) : ""};
    const auto note_written = [&, &container = seen](Paths& into) {
      if (note(own, into) && container.project != project) holds_others = true;
      for (const auto& [item, writes] : container.mounts)
        if (writes) note(item, into);
    };
    note(own, mounted);
    for (const auto& [item, writes] : seen.mounts) note(item, mounted);
    // It would move away from under a project that keeps running.
    if (unit.skipped.contains(seen.project))
      note(own, skipped);
    else
      note_written(written);
    // Any other container's folders are copied with the parent, since nothing else would copy them.
    if (unit.behind.contains(seen.project)) continue;
    if (!around.at_home && earlier.contains(seen.project))
      note_written(hosts);
    else if (unit.all && seen.kind == Inspected::Kind::kCompose &&
             !unit.skipped.contains(seen.project))
      note_written(coming);
  }
}

std::optional<StorageItem> rest_holding(const Surroundings& around, const StorageItem& item) {
  std::optional<StorageItem> out;
  if (item.kind != StorageItem::Kind::kPath || rest_around(item)) return out;
  for (const StorageItem& one : around.checked)
    if (is_rest(one) && path_within(item.name, on_disk(one.name)) &&
        !supersedes_entries(around.unit, one) && (!out || out->name.size() < one.name.size()))
      out = one;
  const auto spares_it = [&](const auto& project) {
    return std::ranges::any_of(project.second.spared,
                               [&](const auto& path) { return path_within(item.name, path); });
  };
  return out && item.name != on_disk(out->name) && !covers(around.unit.items(), item) &&
                 std::ranges::none_of(around.unit.projects, spares_it)
             ? out
             : std::nullopt;
}

}  // namespace kith::protected_host
