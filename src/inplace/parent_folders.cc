#include "inplace/parent_folders.h"

#include <algorithm>

#include "base/hash.h"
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

class ParentLister {
 public:
  ParentLister(Step& step, const Surroundings& around, const std::string& project,
               const std::string& top)
      : step_(step), around_(around), unit_(around.unit), project_(project), top_(top) {}

  std::optional<ParentEntries> list(bool writes) {
    for (const auto& [name, other] : unit_.projects) note_listed(name, other);
    for (const auto& [id, seen] : step_.sight.docker.containers)
      if (seen.recordable() && !unit_.skipped.contains(seen.project)) note_container(seen);
    // Projects that write to the same new data are copied at one instant, with their hard links.
    if (writes ? !holds_others_ && !holds_project_ : listed_.empty() && written_.empty())
      return std::nullopt;
    add_entries(top_);
    if (out_.too_many && listed_.empty()) return std::nullopt;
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
    }
    for (const StorageItem& file : other.files)
      if (name != project_) note(file, claimed_);
  }

  /// Its project may be about to be listed.
  void note_container(const Inspected& seen) {
    if (seen.folder.starts_with('/') &&
        note({StorageItem::Kind::kPath, clean_path(seen.folder)}, written_))
      holds_project_ = holds_project_ || seen.project != project_;
    for (const auto& [item, writes] : seen.mounts)
      if (writes) note(item, written_);
  }

  /// What lay in the folder when a host that stands in first saw it is that host's own.
  void mark_hosts_own(const std::string& folder, const PathFacts& found) {
    if (around_.at_home || is_marked(folder + "/")) return;
    for (const auto* names : {&found.entries, &found.links})
      for (const std::string& path : *names)
        if (!listed_.contains(path)) mark(path);
    mark(folder + "/");
  }

  [[nodiscard]] static std::string mark_of(const std::string& path) {
    return "@" + std::to_string(stable_hash(path));
  }
  void mark(const std::string& path) {
    step_.mark(unit_.name, UnitMarks::Kind::kEarlier, mark_of(path), true);
  }
  [[nodiscard]] bool is_marked(const std::string& path) const {
    return !around_.at_home &&
           step_.sight.marks[unit_.name][UnitMarks::Kind::kEarlier].contains(mark_of(path));
  }

  [[nodiscard]] bool is_free(const std::string& path) const {
    return !claimed_.contains(path) && !is_left_out(unit_, {StorageItem::Kind::kPath, path}) &&
           (listed_.contains(path) || (!written_.contains(path) && !is_marked(path)));
  }

  [[nodiscard]] bool must_divide(const StorageItem& entry) const {
    const auto holds_one_of = [&](const Paths& paths) {
      return std::ranges::any_of(paths, [&](const std::string& path) {
        return path != entry.name && path_within(path, entry.name);
      });
    };
    return !covers(around_.checked, entry) && !claimed_.contains(entry.name) &&
           !written_.contains(entry.name) && !is_left_out(unit_, entry) &&
           (holds_one_of(listed_) ||
            (!is_marked(entry.name) && (holds_one_of(claimed_) || holds_one_of(written_))));
  }

  void add_entries(const std::string& folder) {
    const PathFacts& found = step_.path(folder, PathQuestion::Detail::kLinks);
    if (found.kind != PathFacts::Kind::kFolder) return;
    mark_hosts_own(folder, found);
    for (const std::string& path : found.entries) {
      const StorageItem entry{StorageItem::Kind::kPath, path};
      const bool divide = must_divide(entry);
      if (divide) add_entries(path);
      if (divide || claimed_.contains(path))
        out_.passed.insert(entry);
      else if (is_free(path) && has_room())
        out_.own.push_back(entry);
    }
    for (const std::string& link : found.links)
      if (is_free(link) && !listed_.contains(link) && !step_.path(link).real.empty() && has_room())
        out_.links[link] = step_.path(link).real;
  }

  bool has_room() {
    out_.too_many = out_.own.size() + out_.links.size() >= kMaxParentEntries;
    return !out_.too_many;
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
  bool holds_others_ = false;   ///< another project's item
  bool holds_project_ = false;  ///< another project's folder
  ParentEntries out_;
};

}  // namespace

std::optional<ParentEntries> parent_entries(Step& step, const Surroundings& around,
                                            const std::string& project, const StorageItem& folder,
                                            bool writes) {
  if (!around.unit.by_writers || folder.kind != StorageItem::Kind::kPath ||
      covers(around.checked, folder) || step.path(folder.name).kind != PathFacts::Kind::kFolder)
    return std::nullopt;
  return ParentLister(step, around, project, folder.name).list(writes);
}

}  // namespace kith::inplace
