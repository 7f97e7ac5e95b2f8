#include "inplace/parent_folders.h"

#include <algorithm>

#include "base/defects.h"
#include "failover/storage_groups.h"
#include "state/host_paths.h"

namespace kith::inplace {
namespace {

using Paths = std::set<std::string>;

/// Whether the project writes that item for itself, and not as an entry, which all writers of the
/// parent share.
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

bool holds_one_of(const std::string& folder, const Paths& paths) {
  return std::ranges::any_of(
      paths, [&](const std::string& path) { return path != folder && path_within(path, folder); });
}

class ParentLister {
 public:
  ParentLister(Step& step, const Surroundings& around, const std::string& project,
               const std::string& top, Paths hosts_entries)
      : step_(step),
        around_(around),
        unit_(around.unit),
        project_(project),
        top_(top),
        spared_(std::move(hosts_entries)) {}

  std::optional<ParentEntries> list(bool writes) {
    for (const auto& [name, other] : unit_.projects) note_listed(name, other);
    for (const auto& [id, seen] : step_.sight.docker.containers)
      if (seen.recordable()) note_container(seen);
    // Projects that write to the same new data are copied at one instant, with their hard links.
    if (writes ? !holds_others_ && !holds_project_ : listed_.empty() && written_.empty())
      return std::nullopt;
    add_entries(top_);
    if (out_.own.size() > kMaxParentEntries && !holds_copy_) return std::nullopt;
    return std::move(out_);
  }

 private:
  /// Adds the name that the item has below the top folder, if it lies there.
  bool note(const StorageItem& item, Paths& into) {
    if (item.kind != StorageItem::Kind::kPath || item.name.empty() || is_left_out(unit_, item))
      return false;
    std::string name = item.name;
    if (!path_within(name, top_) && Coverage{}.role_of(name, true) == MountRole::kData)
      if (const std::string& real = step_.path(name).real, &top = step_.path(top_).real;
          !real.empty() && path_within(real, top))
        name = top_ + real.substr(top.size());
    if (name == top_ || !path_within(name, top_)) return false;
    into.insert(std::move(name));
    return true;
  }

  void note_listed(const std::string& name, const UnitProject& other) {
    for (const StorageItem& item : other.items) {
      if (!note(item, listed_) || name == project_) continue;
      holds_others_ = true;
      if (is_claimed_by(other, item)) note(item, claimed_);
      // Another mount of this folder lists the same entries, and gives them up too.
      if (covers(around_.checked, item) &&
          (!other.parents.contains(top_) || item.name == other.folder))
        holds_copy_ = true;
    }
    for (const StorageItem& file : other.files)
      if (name != project_) note(file, claimed_);
  }

  /// Any other container's folders are entries like the rest, since nothing else would copy them.
  [[nodiscard]] bool is_spared(const Inspected& seen) const {
    const Paths& earlier = step_.sight.marks[unit_.name][UnitMarks::Kind::kEarlier];
    const bool is_hosts = !around_.at_home && earlier.contains(seen.project);
    const bool joins = unit_.all && seen.kind == Inspected::Kind::kCompose &&
                       !unit_.skipped.contains(seen.project);
    return !unit_.behind.contains(seen.project) && (is_hosts || joins);
  }

  void note_container(const Inspected& seen) {
    const StorageItem folder{StorageItem::Kind::kPath,
                             seen.folder.starts_with('/') ? clean_path(seen.folder) : ""};
    // As an entry, it would move away from under a project that keeps running.
    if (unit_.skipped.contains(seen.project)) note(folder, spared_);
    for (Paths* into : {&written_, &spared_}) {
      if (into == &spared_ ? !is_spared(seen) : unit_.skipped.contains(seen.project)) continue;
      if (note(folder, *into) && seen.project != project_) holds_project_ = true;
      for (const auto& [item, writes] : seen.mounts)
        if (writes) note(item, *into);
    }
  }

  [[nodiscard]] bool is_free(const std::string& path) const {
    const auto holds_it = [&](const std::string& spared) { return path_within(path, spared); };
    return !claimed_.contains(path) && !is_left_out(unit_, {StorageItem::Kind::kPath, path}) &&
           (listed_.contains(path) || defective(Defect::kOwnFilesIgnored) ||
            std::ranges::none_of(spared_, holds_it));
  }

  [[nodiscard]] bool must_divide(const StorageItem& entry) const {
    if (covers(around_.checked, entry) || claimed_.contains(entry.name) ||
        is_left_out(unit_, entry))
      return false;
    // What a container mounts stays whole, unless it would become an item around another.
    if (written_.contains(entry.name))
      return is_free(entry.name) && holds_one_of(entry.name, listed_);
    return holds_one_of(entry.name, listed_) || holds_one_of(entry.name, claimed_) ||
           holds_one_of(entry.name, written_) || holds_one_of(entry.name, spared_);
  }

  void add_entries(const std::string& folder) {
    const PathFacts& found = step_.path(folder, PathQuestion::Detail::kEntries);
    for (const std::string& path : found.entries) {
      const StorageItem entry{StorageItem::Kind::kPath, path};
      const bool divide = must_divide(entry);
      if (divide) add_entries(path);
      if (divide || claimed_.contains(path))
        out_.passed.insert(entry);
      else if (is_free(path))
        out_.own.push_back(entry);
    }
    for (const auto& [link, text] : found.link_texts)
      if (is_free(link) && !listed_.contains(link)) out_.links[link] = text;
  }

  Step& step_;
  const Surroundings& around_;
  const HostUnit& unit_;
  const std::string& project_;
  const std::string& top_;
  // Below the top folder.
  Paths listed_;                ///< any project's items
  Paths claimed_;               ///< what other projects have listed for themselves
  Paths written_;               ///< by any container
  Paths spared_;                ///< the host's own, or about to be listed by another project
  bool holds_others_ = false;   ///< another project's item
  bool holds_project_ = false;  ///< another project's folder
  bool holds_copy_ = false;     ///< another project's item that would lose its standby copy
  ParentEntries out_;
};

}  // namespace

void release_read_folders(Step& step, Surroundings& around) {
  const HostUnit& unit = around.unit;
  // The home would have to make room for the writer in a folder that it keeps in place.
  if (!unit.by_writers || around.stands_in) return;
  const size_t room = kMaxInPlaceItems - std::min(kMaxInPlaceItems, unit.items().size());
  for (const StorageItem& folder : unit.read_only()) {
    const auto will_write = [&](const auto& one) {
      const Inspected& seen = one.second;
      return seen.recordable() && lasts(seen, step.now.wall) &&
             !unit.skipped.contains(seen.project) && !unit.behind.contains(seen.project) &&
             writes_below(seen, folder.name);
    };
    const auto has_written = [&](const auto& one) { return one.second.writes_in(folder); };
    if (std::ranges::any_of(step.sight.docker.containers, will_write) &&
        std::ranges::none_of(unit.projects, has_written) && !covers(around.absent, folder) &&
        step.path(folder.name, PathQuestion::Detail::kLinks).entries.size() <=
            std::min(kMaxParentEntries, room))
      std::erase(around.checked, folder);
  }
}

std::optional<ParentEntries> parent_entries(Step& step, const Surroundings& around,
                                            const std::string& project, const StorageItem& folder,
                                            bool writes,
                                            const std::set<std::string>& hosts_entries) {
  if (!around.unit.by_writers || defective(Defect::kParentTakesItems) ||
      folder.kind != StorageItem::Kind::kPath || covers(around.checked, folder) ||
      step.path(folder.name).kind != PathFacts::Kind::kFolder)
    return std::nullopt;
  return ParentLister(step, around, project, folder.name, hosts_entries).list(writes);
}

std::set<std::string> hosts_entries(Step& step, const HostUnit& unit, const std::string& project,
                                    const std::set<StorageItem>& served) {
  std::vector<std::string> folders;
  for (const auto& [parent, writes] : unit.projects.at(project).parents) folders.push_back(parent);
  if (folders.empty()) return {};
  Paths copied;
  for (const StorageItem& item : unit.items()) copied.insert(item.name);
  Paths out;
  for (size_t i = 0; i < folders.size(); ++i) {
    const PathFacts& found = step.path(folders[i], PathQuestion::Detail::kLinks);
    for (const auto& [link, text] : found.link_texts) out.insert(link);
    for (const std::string& path : found.entries)
      if (holds_one_of(path, copied))
        folders.push_back(path);
      else if (!copied.contains(path) && !served.contains({StorageItem::Kind::kPath, path}))
        out.insert(path);
  }
  return out;
}

}  // namespace kith::inplace
