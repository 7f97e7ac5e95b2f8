#include "snapshots/restore_scope.h"

#include <algorithm>

#include "base/defects.h"
#include "base/shell_word.h"
#include "failover/storage_groups.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"
#include "state/unit_service.h"

namespace kith {
namespace {

using ProjectsByName = std::map<std::string, UnitProject>;

std::string folder_above(const std::string& path) {
  const size_t slash = path.rfind('/');
  return slash == std::string::npos ? "" : path.substr(0, slash);
}

/// The project has it with a parent folder that it writes to.
bool is_shared_entry(const UnitProject& project, const StorageItem& item) {
  return std::ranges::any_of(project.parents, [&](const auto& parent) {
    return parent.second && path_within(item.name, parent.first);
  });
}

const std::string& project_name(const StorageUser& user) {
  return user.project.empty() ? user.name : user.project;
}

/// A container of `docker run` that the unit does not know may have done some job once.
bool is_project(const StorageUser& user, const HostUnit& unit) {
  return user.service.empty() &&
         (!user.project.empty() || unit.projects.contains(user.name) ||
          unit.skipped.contains(user.name) || unit.behind.contains(user.name));
}

/// The mounts that Docker shows, of the unit's projects and of all others.
ProjectsByName mounts_on(const StorageAnswer& host, const HostUnit& unit) {
  ProjectsByName out;
  for (const StorageUser& user : host.users) {
    if (!is_project(user, unit)) continue;
    UnitProject& project = out[project_name(user)];
    project.containers.insert(user.name);
    for (const StorageItem& item : user.reads)
      if (project.items.insert(item).second) project.read_only.insert(item);
    for (const StorageItem& item : user.writes) {
      project.items.insert(item);
      project.read_only.erase(item);
    }
  }
  return out;
}

/// A unit lists only a project's outermost folders. So a backup tool seems to write all of the
/// folder that it reads, if its own data lies in there.
ProjectsByName as_mounted(ProjectsByName projects, const ProjectsByName& mounted) {
  for (auto& [name, project] : projects) {
    if (!mounted.contains(name)) continue;
    for (const StorageItem& read : mounted.at(name).read_only) {
      const auto has_some = [&](const auto& one) { return one.second.has_data_in(read); };
      if (!project.items.contains(read) || std::ranges::count_if(projects, has_some) < 2) continue;
      project.read_only.insert(read);
      for (const StorageItem& item : mounted.at(name).items)
        if (lies_in(item, read) && mounted.at(name).waits_for(item)) project.items.insert(item);
    }
  }
  return projects;
}

class RestoreScope {
 public:
  RestoreScope(RestoreRecord& record, const RestoreSource& source, const HostUnit& then,
               const HostUnit& now, const StorageAnswer& host)
      : record_(record),
        source_(source),
        old_unit_(then),
        unit_(now),
        host_(host),
        mounted_(mounts_on(host, now)),
        then_(as_mounted(then.projects, mounted_)),
        now_(as_mounted(now.projects, mounted_)) {
    then_.insert(then.behind_data.begin(), then.behind_data.end());
    now_.insert(now.behind_data.begin(), now.behind_data.end());
    now_.insert(mounted_.begin(), mounted_.end());
  }

  Status run() {
    if (Status known = check_outer_folders(); !known) return known;
    const bool is_new_host = record_.member.empty() && unit_.projects.empty();
    if (record_.path.empty() && !record_.undoes.empty())
      spare_newer_projects();
    else if (record_.path.empty() && !is_new_host)
      spare_all_but(choose());
    const Selection replaced = source_.without_spared(record_).selection();
    for (const auto& [name, project] : now_)
      for (const std::string& path : own_data(now_, name))
        if (!is_restored(name) && still_uses(name, path) && !owns(then_, name, path))
          if (Status free = check_newer(name, path, replaced); !free) return free;
    find_stops(replaced);
    return check_other_users(host_, replaced, [this](const std::string& name) {
      return unit_.projects.contains(name) || is_restored(name);
    });
  }

 private:
  [[nodiscard]] bool is_restored(const std::string& name) const {
    // The restore that is undone may be of 0.5.0, in which further projects went back.
    return source_.has_project(old_unit_, name) &&
           !record_.spared.contains(old_unit_.definition(name).name) &&
           (record_.member.empty() || record_.member == name || !record_.undoes.empty());
  }

  /// Only its containers tell a backup tool from a writer of the whole folder: see `as_mounted`.
  [[nodiscard]] Status check_outer_folders() const {
    const std::string& name = record_.member;
    if (!record_.path.empty() || !record_.undoes.empty() || !then_.contains(name) ||
        mounted_.contains(name) || (now_.contains(name) && !now_.at(name).containers.empty()))
      return {};
    const UnitProject& project = then_.at(name);
    for (const StorageItem& outer : project.items) {
      const auto lies_inside = [&](const auto& other) {
        return other.first != name && other.second.has_data_in(outer) &&
               !other.second.items.contains(outer);
      };
      if (!is_rest(outer) && outer.name != project.folder && project.waits_for(outer) &&
          (!old_unit_.by_writers || path_within(project.folder, outer.name)) &&
          !record_.spared.contains(outer.name) && std::ranges::any_of(then_, lies_inside))
        return fail(ErrorCode::kConflict,
                    "the snapshot does not say which files in " + outer.name + " belong to " +
                        name + ". Run `docker compose create` in " + project.folder +
                        ", and then this command again. If that folder is gone, get it first with "
                        "`kith snapshot restore " +
                        name + " " + record_.snapshot + " --path " + shell_word(project.folder) +
                        " --into FOLDER`");
    }
    return {};
  }

  /// Its folder, what it writes, and its writable mounts in there. An entry of a parent folder may
  /// be anybody's.
  [[nodiscard]] std::set<std::string> own_data(const ProjectsByName& projects,
                                               const std::string& name) const {
    std::set<std::string> out;
    if (!projects.contains(name)) return out;
    const UnitProject& project = projects.at(name);
    const UnitProject mounts = mounted_.contains(name) ? mounted_.at(name) : UnitProject{};
    for (const StorageItem& item : project.items) {
      if (path_within(project.folder, item.name)) out.insert(project.folder);
      if (!project.waits_for(item)) continue;
      if (!is_shared_entry(project, item)) out.insert(item.name);
      for (const StorageItem& mount : mounts.items)
        if (lies_in(mount, item) && mounts.waits_for(mount)) out.insert(mount.name);
    }
    return out;
  }

  [[nodiscard]] bool owns(const ProjectsByName& projects, const std::string& name,
                          const std::string& path) const {
    return own_data(projects, name).contains(path);
  }

  /// A project that is down has given way to one that returns, but not to one that it shares the
  /// path with now. Without any data of its own, it was removed.
  [[nodiscard]] bool still_uses(const std::string& name, const std::string& path) const {
    const auto is_shared = [&](const std::string& data) {
      return std::ranges::any_of(now_, [&](const auto& other) {
        return other.first != name && owns(now_, other.first, data);
      });
    };
    const auto returns_to_it = [&](const auto& old) {
      return is_restored(old.first) && owns(then_, old.first, path) && !owns(now_, old.first, path);
    };
    return !now_.at(name).containers.empty() ||
           (is_shared(path) && std::ranges::none_of(then_, returns_to_it) &&
            !std::ranges::all_of(own_data(now_, name), is_shared));
  }

  /// The host has nothing there, and no other project writes there. An entry goes by its parent.
  [[nodiscard]] bool is_vacant(const UnitProject& reader, const StorageItem& item) const {
    auto found = host_.items.find(item);
    for (const auto& [parent, writes] : reader.parents)
      if (path_within(item.name, parent)) found = host_.items.find({item.kind, parent});
    const auto writes_there = [&](const auto& other) {
      return !is_restored(other.first) &&
             std::ranges::any_of(own_data(now_, other.first), [&](const std::string& path) {
               return path_within(item.name, path);
             });
    };
    return found != host_.items.end() &&
           (found->second.presence == Presence::kMissing ||
            found->second.presence == Presence::kEmpty) &&
           std::ranges::none_of(now_, writes_there);
  }

  /// A path belongs to the project with the innermost claim. Of two on one path, the first counts.
  [[nodiscard]] Selection choose() const {
    Selection out;
    ProjectsByName restored = then_;
    std::erase_if(restored, [&](const auto& one) { return !is_restored(one.first); });
    for (const auto& [name, project] : restored) {
      out.emplace(old_unit_.definition(name).name, true);
      for (const std::string& path : own_data(then_, name)) out.emplace(path, true);
      for (const auto* items : {&project.items, &project.files})
        for (const StorageItem& item : *items)
          if (is_vacant(project, item) || defective(Defect::kRestoreTakesAllMounts))
            out.emplace(item.name, true);
    }
    for (const auto* projects : {&then_, &now_})
      for (const auto& [name, project] : *projects) {
        if (is_restored(name)) continue;
        for (const std::string& path : own_data(*projects, name)) out.emplace(path, false);
        out.emplace(project.folder, false);
      }
    for (const auto& [name, project] : restored)
      for (const StorageItem& item : project.items)
        if (project.waits_for(item)) out.emplace(item.name, true);
    // A project that is not protected, or was not then, has its data in a rest.
    for (const DataTree& tree : source_.parts.front().trees)
      for (const auto& [path, replaced] : is_rest(tree.item) ? out : Selection{})
        if (const std::string parent = on_disk(tree.item.name);
            !replaced && path != parent && path_within(path, parent) && on_disk(path) == path &&
            !(covers(unit_.items(), {tree.item.kind, path}) &&
              covers(old_unit_.items(), {tree.item.kind, path})))
          out.emplace(name_in(tree.item, path), false);
    return out;
  }

  /// What is spared already stays so, with all that is in it.
  void spare_all_but(Selection chosen) {
    std::erase_if(record_.spared, [](const auto& name) { return name.starts_with(kNotSpared); });
    for (const std::string& name : record_.spared) {
      std::erase_if(chosen, [&](const auto& entry) { return path_within(entry.first, name); });
      chosen[name] = false;
    }
    for (const DataTree& tree : source_.parts.front().trees) {
      if (!replaces(chosen, tree.item.name)) record_.spared.insert(tree.item.name);
      for (const auto& [path, replaced] : chosen)
        if (path.starts_with(tree.item.name + "/") &&
            replaced != replaces(chosen, folder_above(path)))
          record_.spared.insert(replaced ? kNotSpared + path : path);
    }
    // So that the plan names the newer entries, and no keeper stops the reader of a newer folder.
    for (const auto& [name, project] : now_)
      for (const StorageItem& item : project.items)
        if (is_restored(name) && !replaces(chosen, item.name) &&
            (is_shared_entry(project, item) ||
             (project.waits_for(item) && has_reader(item) && !disturbs(chosen, item.name, true))))
          record_.spared.insert(item.name);
  }

  [[nodiscard]] bool has_reader(const StorageItem& item) const {
    return std::ranges::any_of(now_, [&](const auto& one) {
      return one.second.has_data_in(item) && !one.second.writes(item);
    });
  }

  /// An undo replaces what its restore has, but for the data of projects that have come since.
  void spare_newer_projects() {
    const Selection replaced = source_.without_spared(record_).selection();
    for (const auto& [name, project] : now_)
      for (const std::string& path : own_data(now_, name))
        if (!is_restored(name) && !owns(then_, name, path) && !replaced.contains(path) &&
            replaces(replaced, path))
          record_.spared.insert(path);
  }

  /// `other` writes to the path, and did not in the snapshot.
  [[nodiscard]] Status check_newer(const std::string& other, const std::string& path,
                                   const Selection& replaced) const {
    // A project that was left out of the protection then has shared that data knowingly.
    const bool was_known = old_unit_.skipped.contains(other) || old_unit_.behind.contains(other);
    const bool loses = (unit_.projects.contains(other) || !was_known) && replaces(replaced, path);
    const std::string lacks =
        "this would replace " + path + " of " + other + ", which the snapshot lacks. ";
    if (loses && !record_.path.empty() && record_.path != path)
      return fail(ErrorCode::kConflict, lacks + "Name a folder inside " + record_.path +
                                            ", or get the files with --into FOLDER");
    for (const auto& [name, project] : then_) {
      if (!is_restored(name) || !owns(then_, name, path)) continue;
      const std::string only_data = "`kith snapshot restore " + name + " " + record_.snapshot +
                                    " --path " + shell_word(path) +
                                    (record_.second ? " --second`" : "`");
      if (!owns(now_, name, path))
        return fail(ErrorCode::kConflict, name + " would run on " + path + ", which " + other +
                                              " uses now. Run `docker compose -p " + other +
                                              " down` first, or give " + other +
                                              " the old data with " + only_data);
      if (loses)
        return fail(ErrorCode::kConflict, lacks + "Leave it as it is with `--keep " +
                                              shell_word(path) + "`, or replace it with " +
                                              only_data);
    }
    return {};
  }

  void find_stops(const Selection& replaced) {
    record_.stops = {record_.member};
    for (const auto& [name, project] : then_)
      if (is_restored(name)) record_.stops.insert(name);
    for (const auto& [name, project] : now_) {
      if (!unit_.projects.contains(name)) continue;
      for (const StorageItem& item : project.items)
        if (disturbs(replaced, item.name, project.waits_for(item))) record_.stops.insert(name);
    }
    for (const auto& [name, project] : mounted_)
      for (const StorageItem& item : project.items)
        if (unit_.projects.contains(name) && disturbs(replaced, item.name, false))
          record_.stops.insert(name);
  }

  RestoreRecord& record_;
  const RestoreSource& source_;
  const HostUnit& old_unit_;
  const HostUnit& unit_;
  const StorageAnswer& host_;
  const ProjectsByName mounted_;
  // With the projects that are not protected.
  ProjectsByName then_;
  ProjectsByName now_;
};

}  // namespace

StorageQuestion restore_question(const RestoreSource& source) {
  std::set<StorageItem> read;
  for (const PartContents& part : source.parts)
    read.insert(part.read_only.begin(), part.read_only.end());
  for (const auto& [key, service] : source.definitions.services)
    for (const auto& [name, project] : unit_or_empty(service.spec).projects) {
      read.insert(project.read_only.begin(), project.read_only.end());
      read.insert(project.files.begin(), project.files.end());
      for (const auto& [parent, writes] : project.parents)
        read.insert({StorageItem::Kind::kPath, parent});
    }
  return {.items = {read.begin(), read.end()}, .users = true};
}

Status check_other_users(const StorageAnswer& host, const Selection& replaced,
                         const std::function<bool(const std::string& project)>& kith_stops) {
  for (const StorageUser& user : host.users) {
    if ((user.state != "running" && user.state != "paused" && user.state != "restarting") ||
        !user.service.empty() || user.name.starts_with("kith-restic-") ||
        (kith_stops && kith_stops(project_name(user))))
      continue;
    for (const auto* mounts : {&user.writes, &user.reads})
      for (const StorageItem& item : *mounts)
        if (disturbs(replaced, item.name, false))
          return fail(ErrorCode::kConflict,
                      "this would replace " + item.name + ", which " + user.name +
                          " uses. kith would not start it again, so it does not stop it. Run "
                          "`docker stop " +
                          user.name + "` first, or add --into FOLDER to get the files");
  }
  return {};
}

Status scope_restore(RestoreRecord& record, const RestoreSource& source, const HostUnit& then,
                     const HostUnit& now, const StorageAnswer& host) {
  return RestoreScope(record, source, then, now, host).run();
}

}  // namespace kith
