#include "protected_host/project_reader.h"

#include <algorithm>

#include "base/defects.h"
#include "base/shell_word.h"
#include "failover/storage_groups.h"
#include "protected_host/parent_entries.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"

namespace kith::protected_host {
namespace {

using Detail = PathQuestion::Detail;
using PathKind = PathFacts::Kind;

StorageItem path_item(const std::string& path) {
  return {StorageItem::Kind::kPath, path};
}

bool within_any(const std::set<std::string>& names, const StorageItem& item) {
  return std::ranges::any_of(
      names, [path = on_disk(item.name)](auto& one) { return path_within(path, one); });
}

/// Docker's and kith's own folders are each host's own, wherever they are.
MountRole role_here(Step& step, const Surroundings& around, const StorageItem& item, bool writes) {
  if (within_any(around.unit.excluded, item)) return MountRole::kExcluded;
  const MountRole role = Coverage{}.role_of(item.name, writes);
  if (role != MountRole::kData || item.kind != StorageItem::Kind::kPath) return role;
  for (const std::string& folder : {around.docker_root, around.data_dir})
    for (const std::string& own : {folder, step.path(folder).real})
      for (const std::string& path : {item.name, step.path(item.name).real}) {
        if (own.empty() || path.empty()) continue;
        if (path_within(path, own)) return MountRole::kHosts;
        if (path_within(own, path)) return writes ? MountRole::kTooBroad : MountRole::kHosts;
      }
  return role;
}

class ProjectReader {
 public:
  ProjectReader(Step& step, const Surroundings& around, const std::string& project, bool held,
                Definition& definition)
      : step_(step),
        around_(around),
        docker_(step.sight.docker),
        unit_(around.unit),
        placed_(around.placed),
        project_(project),
        listed_(unit_.projects.contains(project) ? unit_.projects.at(project) : UnitProject{}),
        held_(held),
        before_(definition),
        now_(definition) {}

  UnitCandidate read() {
    now_.items = now_.files = {};
    now_.writes_share = false;
    absent_ = std::ranges::any_of(
        now_.containers, [&](const Container& one) { return docker_.find(one.id) == nullptr; });
    if (!absent_) now_.links.clear();
    now_.entry_links.clear();
    if (!absent_) now_.hosts_own.clear();
    for (Container& container : now_.containers)
      if (const Inspected* seen = docker_.find(container.id))
        add_container(container, *seen);
      else
        add_absent(container);
    add_own_volumes(project_);
    add_folder();
    keep_what_remains();
    for (const StorageItem& item : std::set(now_.items)) divide_if_parent(item);
    follow_links();
    check_exclusions();
    read_tags();
    const std::vector<StorageItem> outer = outermost(now_.items);
    std::erase_if(now_.files, [&](const StorageItem& file) { return covers(outer, file); });
    out_.summary = now_.summary();
    if (absent_ || now_.containers.empty())
      parents_.insert(listed_.parents.begin(), listed_.parents.end());
    if (absent_) now_.entry_links = before_.entry_links;
    for (const StorageItem& item : now_.items)
      if (is_rest(item) && !divided_.contains(on_disk(item.name))) keep_holes(on_disk(item.name));
    out_.summary.parents = parents_;
    out_.summary.spared = spared_;
    out_.summary.superseded = superseded_;
    note_disks();
    out_.summary.items = {outer.begin(), outer.end()};
    for (const StorageItem& item : outer)
      if (only_read(item)) out_.summary.read_only.insert(item);
    for (const StorageItem& item : listed_.items)
      // The home's own programs may use what containers have only read.
      if (!now_.items.contains(item) &&
          (item.kind == StorageItem::Kind::kVolume
               ? !docker_.volumes.contains(item.name)
               : (!listed_.read_only.contains(item) || is_entry_at_home(item)) &&
                     is_deleted(item.name)))
        out_.deleted.insert(item);
    if (!silent_.empty()) {
      out_.unseen = true;
      out_.summary.trouble = silent_ + std::string(kSilentPath);
      out_.obstacles = {out_.summary.trouble};
      out_.mounts.clear();
    }
    return std::move(out_);
  }

 private:
  const PathFacts& look(const std::string& path, Detail detail = Detail::kNone) {
    const PathFacts& found = step_.path(path, detail);
    if (found.kind == PathKind::kSilent) silent_ = path;
    return found;
  }

  [[nodiscard]] bool is_entry_at_home(const StorageItem& item) const {
    return !around_.stands_in && may_be_entry(unit_, item);
  }

  /// Whether the path is missing from the disk that it was on.
  bool is_gone(const std::string& path) {
    const PathFacts& found = look(path);
    const auto known = before_.disks.find(path);
    // An item that has just arrived has no disk on record yet.
    return found.kind == PathKind::kMissing && !found.unmounted &&
           (known == before_.disks.end()
                ? !before_.items.contains(path_item(path)) || !covers(placed_, path_item(path))
                : known->second == found.mount);
  }

  /// A path that is missing with its disk may come back.
  bool is_deleted(const std::string& path) { return is_gone(path) && !held_; }

  /// While the project is held, a path may lead to a folder below a bare mount point.
  void note_disks() {
    now_.disks.clear();
    for (const StorageItem& item : now_.items) {
      if (item.kind != StorageItem::Kind::kPath) continue;
      const PathFacts& found = look(item.name);
      if (before_.disks.contains(item.name) && (held_ || found.kind == PathKind::kMissing))
        now_.disks[item.name] = before_.disks.at(item.name);
      else if (found.kind != PathKind::kMissing)
        now_.disks[item.name] = found.mount;
    }
  }

  [[nodiscard]] MountRole role_of(const StorageItem& item, bool writes) const {
    return role_here(step_, around_, item, writes);
  }

  /// The name under which the path is copied. Another host gets a link for the other one.
  StorageItem named(const StorageItem& item) {
    const auto alias = around_.aliases.find(item.name);
    if (alias == around_.aliases.end()) return item;
    now_.links.insert_or_assign(item.name, alias->second);
    return path_item(alias->second);
  }

  /// Its name in a rest, if the project has used it there before.
  [[nodiscard]] StorageItem as_before(const StorageItem& item) const {
    for (const StorageItem& old : before_.items)
      if (const auto rest = rest_around(old);
          rest && path_within(item.name, on_disk(old.name)) && rest_holding(around_, item) == rest)
        return path_item(name_in(*rest, item.name));
    return item;
  }

  /// A path in a rest stays there, as one in any other item does. But a new writer gets an item and
  /// a fate of its own if that costs only a brief first copy, and if no home keeps the rest in
  /// place.
  StorageItem placed_in(const StorageItem& item, bool writes) {
    const auto rest = rest_holding(around_, item);
    if (!rest) return item;
    const auto is_inside = [&](const StorageItem& one) {
      return path_within(on_disk(one.name), item.name);
    };
    const auto has_name = [&](const auto& other) {
      const StorageItem inner = path_item(name_in(*rest, item.name));
      return other.second.items.contains(inner) && other.second.waits_for(inner);
    };
    const auto writes_parent = [&](const auto& other) {
      const auto parent = other.second.parents.find(on_disk(rest->name));
      return parent != other.second.parents.end() && parent->second;
    };
    const bool stays = !writes || listed_.writes(*rest) ||
                       std::ranges::any_of(unit_.projects, has_name) ||
                       std::ranges::any_of(unit_.items(), is_inside) ||
                       (around_.stands_in && std::ranges::none_of(unit_.projects, writes_parent)) ||
                       look(item.name, Detail::kSize).large;
    return stays ? path_item(name_in(*rest, item.name)) : item;
  }

  /// It stays so while the project has no container that mounts it.
  [[nodiscard]] bool only_read(const StorageItem& item) const {
    const auto inside = [&](const StorageItem& one) { return lies_in(one, item); };
    return std::ranges::none_of(written_, inside) &&
           (listed_.read_only.contains(item) || (!absent_ && std::ranges::any_of(read_, inside)));
  }

  /// A prune or a shutdown has removed it, or it has yet to be created here.
  void add_absent(const Container& container) {
    for (const StorageItem& item : container.copied)
      if (covers(placed_, item) && !is_left_out(unit_, item)) copy(item);
  }

  void note(const StorageItem& item, MountRole role, const std::string& user = {}) {
    out_.mounts.push_back({item, on_disk(item.name), user, role});
  }

  void copy(const StorageItem& item) {
    if (now_.items.insert(item).second) note(item, MountRole::kData);
  }

  void add_container(Container& container, const Inspected& seen) {
    container.copied.clear();
    for (const auto& [item, writes] : container.mounts)
      if (item.kind == StorageItem::Kind::kPath)
        add_bind(container, seen, item, writes);
      else if (docker_.volumes.contains(item.name))
        add_volume(container, seen, item, writes);
    for (const std::string& device : seen.devices)
      if (!within_any(unit_.excluded, path_item(device)))
        note(path_item(device), MountRole::kHosts, seen.name);
    for (const std::string& name : seen.networks) {
      const auto network = docker_.networks.find(name);
      if (network == docker_.networks.end()) continue;
      record_network(docker_, name, now_);
      out_.networks.insert(name);
      if (network->second.spans_hosts)
        out_.obstacles.push_back(seen.name + " is on " + name +
                                 ", a network of the whole cluster. Use a bridge network");
    }
    if (container.image.key.empty())
      out_.obstacles.push_back("Docker no longer has the image of " + seen.name +
                               ". Recreate that container");
    if (container.wanted) out_.partners.insert(seen.partners.begin(), seen.partners.end());
    out_.created = out_.created == WallTime{} ? seen.created : std::min(out_.created, seen.created);
    if (container.wanted) out_.started = std::max(out_.started, seen.started);
    if (seen.pid > 0) out_.processes[seen.id] = static_cast<uint32_t>(seen.pid);
    out_.lasts = out_.lasts || lasts(seen, step_.now.wall);
    if (seen.folder.starts_with('/') && seen.created >= newest_) {
      newest_ = seen.created;
      now_.folder = clean_path(seen.folder);
    }
    compose_files_.insert(seen.compose_files.begin(), seen.compose_files.end());
  }

  void add_volume(Container& container, const Inspected& seen, const StorageItem& item,
                  bool writes) {
    const DockerView::Volume& volume = docker_.volumes.at(item.name);
    now_.volumes[item.name] = volume.request;
    mounted_volumes_.insert(item.name);
    now_.writes_share = now_.writes_share || (writes && volume.remote);
    if (is_left_out(unit_, item)) return;
    if (volume.folder.starts_with("/dev/"))
      out_.obstacles.push_back("Volume " + item.name + " is the disk " + volume.folder +
                               ", which cannot be copied. Leave it out with --exclude " +
                               item.name);
    else if (!volume.folder.empty())
      add_bind(container, seen, path_item(volume.folder), writes);
    else if (volume.plain)
      copy(*container.copied.insert(item).first);
    // `compose run` may write to a volume of the project itself.
    (writes || volume.anonymous || volume.project == project_ ? written_ : read_).insert(item);
  }

  /// Also those that only `compose run` uses, whose container may be gone before it is seen.
  void add_own_volumes(const std::string& project) {
    for (const auto& [name, volume] : docker_.volumes) {
      if (volume.project != project || volume.anonymous) continue;
      now_.volumes[name] = volume.request;
      if (const StorageItem item{StorageItem::Kind::kVolume, name};
          volume.plain && !is_left_out(unit_, item))
        copy(item);
    }
  }

  void add_bind(Container& container, const Inspected& seen, const StorageItem& item, bool writes) {
    if (within_any(unit_.shares, item)) {
      now_.writes_share = now_.writes_share || writes;
      return;
    }
    if (item.name.ends_with("/docker.sock")) return;
    // Such a folder is Docker's to make, so the whole volume is copied.
    const std::string volumes = around_.docker_root + "/volumes/";
    if (item.name.starts_with(volumes)) {
      const std::string name =
          item.name.substr(volumes.size(), item.name.find('/', volumes.size()) - volumes.size());
      if (docker_.volumes.contains(name) && path_within(item.name, volumes + name + "/_data"))
        return add_volume(container, seen, {StorageItem::Kind::kVolume, name}, writes);
    }
    const MountRole role =
        before_.hosts_own.contains(item.name) ? MountRole::kHosts : role_of(item, writes);
    if (role == MountRole::kHosts && Coverage{}.role_of(item.name, writes) == MountRole::kData)
      now_.hosts_own.insert(item.name);
    if (role != MountRole::kData) return note(item, role, seen.name);
    const PathKind kind = look(item.name).kind;
    // The copier reports the loss of a running container's folder.
    const StorageItem place =
        before_.links.contains(item.name) ? path_item(before_.links.at(item.name)) : item;
    const StorageItem known = as_before(place);
    const StorageItem rest = rest_of(unit_, place.name);
    const auto has_it = [&](const auto& items) {
      return covers(items, known) || covers(items, rest);
    };
    const bool lost =
        kind == PathKind::kMissing &&
        (container.wanted || !is_deleted(before_.items.contains(rest) ? rest.name : known.name)) &&
        (has_it(placed_) || (!writes && has_it(around_.absent)) ||
         (writes && container.wanted && has_it(outermost(listed_.items))));
    for (const StorageItem& outer : before_.items)
      if (lost && lies_in(known, outer)) copy(outer);  // the owner may have renamed that
    if (lost && place != item) now_.links[item.name] = place.name;
    if (kind == PathKind::kFolder || kind == PathKind::kFile || lost) {
      const StorageItem copied = lost ? known : placed_in(named(item), writes);
      (writes ? written_ : read_).insert(copied);
      copy(*container.copied.insert(copied).first);
    } else if (kind != PathKind::kMissing) {
      note(item, MountRole::kHosts, seen.name);
    } else if (seen.state == Inspected::State::kRunning) {
      out_.obstacles.push_back(seen.name + " mounts " + item.name +
                               ", which kith cannot find. Keep it outside /tmp, or leave it out "
                               "with --exclude " +
                               shell_word(item.name));
    }
    // A twin may hold the journal of an old transaction, which SQLite would apply to the newer
    // data.
    if (kind == PathKind::kFile && writes && look(item.name, Detail::kDatabase).sqlite)
      container.twins.clear();
    if (kind == PathKind::kFile && writes && look(item.name, Detail::kDatabase).sqlite_with_wal &&
        !container.mounts.contains(path_item(item.name + "-wal")))
      out_.obstacles.push_back(item.name +
                               " is an SQLite database in WAL mode, so its latest commits are in "
                               "the container. Mount a folder that holds it");
  }

  [[nodiscard]] bool may_copy(const StorageItem& item) const {
    return !item.name.empty() && !is_left_out(unit_, item) &&
           role_of(item, true) == MountRole::kData;
  }

  void add_file(const std::string& path) {
    if (!path.starts_with('/') || is_left_out(unit_, path_item(path))) return;
    const PathFacts& found = look(path);
    const StorageItem file = placed_in(path_item(found.real), false);
    const auto holds_it = [&](const StorageItem& item) {
      return item.kind == file.kind && path_within(found.real, look(item.name).real) &&
             !look(item.name).real.empty();
    };
    if (found.kind == PathKind::kFile && may_copy(file) &&
        std::ranges::none_of(now_.items, holds_it) && now_.files.insert(file).second)
      note(file, MountRole::kData);
  }

  /// The whole folder. Of a home folder, or one with something excluded, only what Compose reads.
  void add_folder() {
    const StorageItem folder = path_item(now_.folder);
    if (now_.folder.empty() || is_left_out(unit_, folder) || has_passed_on(folder)) return;
    const auto inside = [&](const std::string& name) { return path_within(name, now_.folder); };
    if (may_copy(folder) && std::ranges::none_of(unit_.excluded, inside) &&
        look(now_.folder, Detail::kLinks).kind == PathKind::kFolder) {
      if (const StorageItem item = *written_.insert(placed_in(named(folder), true)).first;
          now_.items.insert(item).second)
        out_.mounts.push_back(
            {.item = item, .shown = on_disk(item.name), .service = {}, .mounted = false});
      for (const std::string& link : look(now_.folder, Detail::kLinks).links) add_file(link);
    }
    add_file(now_.folder + "/.env");
    for (const std::string& path : compose_files_) {
      add_file(path);
      // Such as `env_file: ../common.env`.
      if (!path.starts_with('/') || is_left_out(unit_, path_item(path))) continue;
      const std::string& text = look(path, Detail::kText).text;
      for (size_t at = 0; (at = text.find("./", at)) != std::string::npos;) {
        const size_t begin = text.find_last_not_of('.', at) + 1;
        at = text.find_first_of(" \t\r\n\"':,]}", at);
        add_file(clean_path(now_.folder + "/" + text.substr(begin, at - begin)));
      }
    }
  }

  /// Two projects that are removed together must not each leave their shared data to the other. The
  /// first by name keeps it.
  bool leaves_too(const std::string& other) {
    const std::string& folder = unit_.projects.at(other).folder;
    return other > project_ && covers(placed_, unit_.definition(other)) &&
           !docker_.projects().contains(other) &&
           (folder.empty() || look(folder).kind == PathKind::kMissing);
  }

  /// Another project writes the item, and this one was renamed or removed. One that is only down
  /// still has its folder to itself.
  bool has_passed_on(const StorageItem& item) {
    if (!now_.containers.empty()) return false;
    return std::ranges::any_of(unit_.projects, [&](const auto& entry) {
      const auto& [name, other] = entry;
      return name != project_ && !other.containers.empty() && other.items.contains(item) &&
             other.waits_for(item) &&
             (now_.folder.empty() || other.folder == now_.folder || is_deleted(now_.folder)) &&
             !leaves_too(name);
    });
  }

  /// It only reads the item, or has it with a parent folder. Away from home, an item that
  /// no other project lists has yet to be taken back there.
  [[nodiscard]] bool is_borrowed(const StorageItem& item) {
    const auto holds_it = [&](const auto& parent) { return path_within(item.name, parent.first); };
    const auto lists_it = [&](const auto& other) {
      return other.first != project_ && other.second.writes(item) &&
             !(std::ranges::any_of(other.second.parents, holds_it) && leaves_too(other.first));
    };
    return (listed_.read_only.contains(item) ||
            (item.name != now_.folder && std::ranges::any_of(listed_.parents, holds_it))) &&
           (!around_.stands_in || std::ranges::any_of(unit_.projects, lists_it));
  }

  /// Nothing is taken for deleted because no container uses it.
  void keep_what_remains() {
    const auto volume_remains = [&](const std::string& name) {
      return docker_.volumes.contains(name) &&
             (absent_ || !docker_.volumes.at(name).anonymous || mounted_volumes_.contains(name));
    };
    for (const StorageItem& item : before_.items) {
      const auto inside = [&](const std::string& name) { return path_within(name, item.name); };
      if (may_copy(item) && covers(placed_, item) && !has_passed_on(item) &&
          std::ranges::none_of(unit_.excluded, inside) &&
          (item.kind == StorageItem::Kind::kVolume ? volume_remains(item.name)
                                                   : !is_deleted(item.name)))
        copy(named(item));
    }
    for (const StorageItem& item : before_.items)
      if ((held_ && now_.containers.empty() && covers(placed_, item)) ||
          (listed_.read_only.contains(item) && covers(around_.absent, item) &&
           !covers(placed_, item) && !is_left_out(unit_, item)))
        copy(item);
    // Others' data does not keep a removed project on the list.
    if (now_.containers.empty() && !held_ &&
        std::ranges::all_of(now_.items, [&](const auto& item) { return is_borrowed(item); }))
      for (const StorageItem& item : std::set(now_.items)) drop(item);
    for (const StorageItem& file : before_.files) add_file(file.name);
    if (absent_) return;
    std::erase_if(now_.volumes, [&](const auto& one) { return !volume_remains(one.first); });
    std::erase_if(now_.networks, [&](auto& one) {
      return !docker_.networks.contains(one.first) &&
             std::ranges::none_of(now_.containers, [&](const Container& container) {
               return container.wanted && container.networks.contains(one.first);
             });
    });
    std::erase_if(now_.origins,
                  [&](const auto& one) { return !now_.networks.contains(one.first); });
  }

  void drop(const StorageItem& item) {
    now_.items.erase(item);
    std::erase_if(out_.mounts, [&](const ProjectMount& mount) { return mount.item == item; });
  }

  [[nodiscard]] bool is_mounted(const StorageItem& item) const {
    return written_.contains(item) || read_.contains(item);
  }

  /// The project has it only because it lies in a parent folder.
  void borrow(const StorageItem& item, bool writes) {
    if (!is_mounted(item)) borrowed_.insert(item);
    copy(*(writes ? written_ : read_).insert(item).first);
  }

  void divide_if_parent(const StorageItem& folder) {
    if (defective(Defect::kParentTakesItems) || folder.kind != StorageItem::Kind::kPath ||
        is_rest(folder) || borrowed_.contains(folder) ||
        !std::ranges::binary_search(outermost(now_.items), folder))
      return;
    const bool writes = written_.contains(folder) ||
                        !(read_.contains(folder) || listed_.read_only.contains(folder));
    const std::string path = on_disk(folder.name);
    const bool in_rest = path != folder.name;
    const bool has_rest = std::ranges::binary_search(unit_.items(), rest_of(unit_, path));
    if (!has_rest &&
        ((!in_rest && covers(around_.checked, folder)) || look(path).kind != PathKind::kFolder))
      return;
    const ParentContents contents(step_, around_, project_, path);
    if (!has_rest && !contents.is_parent(writes)) return;
    parents_[path] = writes;
    if (in_rest) return;
    drop(folder);
    divided_.insert(path);
    // Another project has listed it for itself since.
    for (const StorageItem& item : std::set(now_.items))
      if (!is_mounted(item) && contents.claimed.contains(item.name)) drop(item);
    // The home keeps what is only read in place, and could not tell the rest from a change.
    const bool waits = listed_.parents.contains(path) && !has_rest && !writes && around_.stands_in;
    unit_.has_rests && !waits ? add_rest(path, contents, writes, has_rest)
                              : add_entries(path, contents, writes);
  }

  /// `is_listed`: the unit has that rest already.
  void add_rest(const std::string& parent, const ParentContents& contents, bool writes,
                bool is_listed) {
    const StorageItem rest = rest_of(unit_, parent);
    const std::vector<StorageItem> items = unit_.items();
    if (is_listed ? listed_.superseded.contains(parent) : listed_.parents.contains(parent))
      supersede_entries(parent, contents, is_listed);
    // What other projects only read belongs to the folder too, and outlasts them.
    for (const StorageItem& item : items) {
      const auto is_claimed = [&](const std::string& path) {
        return path_within(path, on_disk(item.name));
      };
      const auto reads_it = [&](const auto& other) {
        return other.first != project_ && other.second.has_data_in(item) &&
               !other.second.parents.contains(parent);
      };
      if (item != rest && path_within(item.name, parent) &&
          std::ranges::any_of(unit_.projects, reads_it) &&
          std::ranges::none_of(contents.claimed, is_claimed) && !is_deleted(item.name))
        borrow(item, writes);
    }
    borrow(rest, writes);
    for (const auto* paths : {&contents.skipped, &contents.aliased}) spare(parent, *paths);
    // Only the host that lists a rest knows whose the other names are. Later the copier does.
    if (!is_listed && !defective(Defect::kOwnFilesIgnored)) spare(parent, contents.hosts);
    if (!around_.at_home) spare(parent, listed_.spared);
    spare(parent, now_.hosts_entries);
    if (!is_listed || around_.at_home) add_disks(parent, contents, writes);
  }

  void spare(const std::string& parent, const std::set<std::string>& paths) {
    for (const std::string& path : paths)
      if (path_within(path, parent)) spared_.insert(path);
  }

  /// An item is on one file system.
  void add_disks(const std::string& parent, const ParentContents& contents, bool writes) {
    for (const std::string& path : look(parent, Detail::kDisks).disks) {
      const StorageItem disk = path_item(path);
      if (is_left_out(unit_, disk) || within_any(spared_, disk) ||
          (within_any(contents.listed, disk) && !listed_.items.contains(disk)) ||
          within_any(contents.coming, disk) || covers(outermost(now_.items), disk) ||
          covers({now_.items.begin(), now_.items.end()}, rest_of(unit_, path)))
        continue;
      copy(*(writes ? written_ : read_).insert(disk).first);
      divide_if_parent(disk);
    }
  }

  /// The entries that 0.6.0 has listed are copied on until the standbys have the rest. A large one
  /// stays an item, since a standby may have no room for a second copy.
  void supersede_entries(const std::string& parent, const ParentContents& contents,
                         bool has_begun) {
    std::set<StorageItem> entries;
    const std::vector<std::string>& tops = look(parent, Detail::kDisks).disks;
    const std::set<std::string> disks(tops.begin(), tops.end());
    for (const StorageItem& item : now_.items) {
      const auto is_inside = [&](const std::string& path) { return path_within(path, item.name); };
      if (!path_within(item.name, parent) || rest_around(item) || is_mounted(item) ||
          std::ranges::any_of(contents.mounted, is_inside) ||
          std::ranges::any_of(contents.claimed, is_inside))
        continue;
      if (has_begun ? listed_.superseded.at(parent).contains(item)
                    : look(item.name).mount == look(parent).mount && !within_any(disks, item) &&
                          std::ranges::none_of(disks, is_inside) &&
                          look(item.name).kind != PathKind::kMissing &&
                          !look(item.name, Detail::kSize).large)
        entries.insert(item);
    }
    if (around_.arrived.contains(rest_of(unit_, parent))) {
      for (const StorageItem& item : entries) drop(item);
      return;
    }
    superseded_[parent] = std::move(entries);
    for (const auto& link : before_.entry_links)
      if (path_within(link.first, parent)) now_.entry_links.insert(link);
  }

  /// Of a rest whose parent folder the project does not mount now.
  void keep_holes(const std::string& parent) {
    const ParentContents contents(step_, around_, project_, parent);
    for (const auto* paths : {&contents.skipped, &contents.aliased, &listed_.spared})
      spare(parent, *paths);
    if (!listed_.superseded.contains(parent)) return;
    std::ranges::set_intersection(listed_.superseded.at(parent), now_.items,
                                  std::inserter(superseded_[parent], superseded_[parent].end()));
  }

  void add_entries(const std::string& parent, const ParentContents& contents, bool writes) {
    const ParentEntries entries =
        parent_entries(step_, around_, contents, parent, now_.hosts_entries);
    (void)look(parent, Detail::kEntries);
    for (const StorageItem& item : std::set(now_.items))
      if (path_within(item.name, parent) && !is_mounted(item) && covers(placed_, item) &&
          !entries.own.empty() && is_gone(item.name))
        drop(item);
    for (const auto& [link, text] : entries.links) now_.entry_links[link] = {text, writes};
    if (entries.own.size() > kMaxParentEntries)
      return out_.obstacles.push_back(
          parent + " holds protected data, and over " + std::to_string(kMaxParentEntries) +
          " other files and folders. Upgrade every host to kith 0.7.0. `kith node ls` shows their "
          "versions");
    for (const StorageItem& item : entries.own) borrow(item, writes);
  }

  /// The copy of a folder has its links, and not what they lead to.
  void follow_links() {
    std::set<StorageItem> all = now_.items;
    std::ranges::copy(unit_.items(), std::inserter(all, all.end()));
    const std::vector<StorageItem> outer = outermost(all);
    for (const StorageItem& item : std::set(now_.items))
      for (const StorageItem& folder : outer) {
        if (item == folder || !lies_in(item, folder)) continue;
        const StorageItem real = path_item(look(item.name).real);
        if (real.name.empty() || lies_in(real, path_item(look(folder.name).real))) continue;
        if (may_copy(real)) {
          (written_.contains(item) ? written_ : read_).insert(real);
          copy(real);
        } else if (!is_left_out(unit_, real)) {
          note(real, role_of(real, true), item.name);
        }
      }
  }

  void check_exclusions() {
    for (const StorageItem& item : now_.items)
      for (const std::string& name : unit_.excluded)
        if (path_within(name, item.name))
          out_.obstacles.push_back(name + " cannot be excluded, because it lies in " + item.name +
                                   ", which is mounted. Exclude that too, or move it out");
  }

  void read_tags() {
    std::set<std::string> names;
    for (const Container& container : now_.containers)
      if (!container.tag.empty()) names.insert(container.tag);
    // The next `compose up` needs the image of a removed container, unless it was updated.
    std::set<std::string> updated;
    for (const std::string& name : names)
      if (!now_.tags.contains(name)) updated.insert(ImageName::parse(name).repository);
    for (const auto& [name, image] : std::exchange(now_.tags, {}))
      if (!updated.contains(ImageName::parse(name).repository)) names.insert(name);
    for (const std::string& name : names)
      if (UnitImage image = step_.tag(name); !image.key.empty() && !is_hosts(name, image))
        now_.tags[name] = std::move(image);
      else if ((absent_ || now_.hosts_tags.contains(name)) && before_.tags.contains(name))
        now_.tags[name] = before_.tags.at(name);
  }

  /// The tag means the image of this host's own project, and this one was not updated to that.
  [[nodiscard]] bool is_hosts(const std::string& tag, const UnitImage& image) const {
    return now_.hosts_tags.contains(tag) &&
           std::ranges::none_of(now_.containers, [&](const Container& one) {
             return one.tag == tag && one.image.key == image.key;
           });
  }

  Step& step_;
  const Surroundings& around_;
  const DockerView& docker_;
  const HostUnit& unit_;
  const std::vector<StorageItem>& placed_;
  const std::string& project_;
  const UnitProject listed_;  ///< as the unit has it
  const bool held_;
  const Definition before_;
  Definition& now_;
  UnitCandidate out_;
  std::set<std::string> compose_files_;
  std::set<std::string> mounted_volumes_;
  std::set<StorageItem> read_;
  std::set<StorageItem> written_;
  std::map<std::string, bool> parents_;
  std::set<std::string> divided_;  ///< of `parents_`: those that a container mounts
  std::set<std::string> spared_;   ///< as in UnitProject
  std::map<std::string, std::set<StorageItem>> superseded_;  ///< the same
  std::set<StorageItem> borrowed_;  ///< not mounted themselves, so only their parent divides them
  std::string silent_;              ///< a path that does not answer
  WallTime newest_;
  bool absent_ = false;  ///< a recorded container does not exist here
};

}  // namespace

bool lasts(const Inspected& container, WallTime now) {
  return container.kind == Inspected::Kind::kCompose || container.restarts ||
         (container.active() && now.ms - container.created.ms >= kLastsAfterMs);
}

bool is_left_out(const HostUnit& unit, const StorageItem& item) {
  return within_any(unit.excluded, item) || within_any(unit.shares, item);
}

void find_aliases(Step& step, Surroundings& around) {
  const std::vector<StorageItem> copied = around.unit.items();
  std::set<StorageItem> paths(copied.begin(), copied.end());
  for (const auto& [id, seen] : step.sight.docker.containers) {
    if (!seen.recordable() || around.unit.skipped.contains(seen.project)) continue;
    if (seen.folder.starts_with('/')) paths.insert(path_item(clean_path(seen.folder)));
    for (const auto& [item, writes] : seen.mounts) paths.insert(item);
  }
  std::erase_if(paths, [&](const StorageItem& item) {
    return item.kind != StorageItem::Kind::kPath || item.name.empty() || is_definition(item) ||
           rest_around(item) || is_left_out(around.unit, item) ||
           role_here(step, around, item, true) != MountRole::kData ||
           step.path(item.name).real.empty();
  });
  // A parent folder is not copied whole, so the items in it keep their names.
  const auto is_parent = [&](const StorageItem& folder) {
    const auto lies_in_it = [&](const StorageItem& item) {
      const std::string& top = step.path(folder.name).real;
      return lies_in(item, folder) ||
             (item.kind == folder.kind && step.path(item.name).real != top &&
              path_within(step.path(item.name).real, top));
    };
    return !covers(copied, folder) && std::ranges::any_of(user_items(copied), lies_in_it);
  };
  // One folder has one rest.
  for (const StorageItem& rest : copied)
    for (const StorageItem& item : paths)
      if (const std::string parent = on_disk(rest.name);
          is_rest(rest) && item.name != parent &&
          !covers(copied, rest_of(around.unit, item.name)) &&
          step.path(item.name).identity == step.path(parent).identity)
        around.aliases[item.name] = parent;
  std::erase_if(paths, [&](const StorageItem& item) { return around.aliases.contains(item.name); });
  std::erase_if(paths, is_parent);
  // The copy of a folder has the links in it, so only the outermost names can collide.
  const std::vector<StorageItem> outer = outermost(paths);
  const auto rank = [&](const StorageItem& item) {
    return std::tuple(!std::ranges::binary_search(copied, item),
                      step.path(item.name).real != item.name, item.name);
  };
  const auto place_of = [&](const StorageItem& item) {
    const PathFacts& own = step.path(item.name);
    const StorageItem* best = &item;
    std::string below;
    for (const StorageItem& other : outer) {
      const PathFacts& theirs = step.path(other.name);
      if (theirs.identity == own.identity) {
        if (below.empty() && rank(other) < rank(*best)) best = &other;
      } else if (path_within(own.real, theirs.real)) {
        const std::string rest = own.real.substr(theirs.real.size());
        if (rest.size() > below.size() || (rest == below && rank(other) < rank(*best)))
          best = &other, below = rest;
      }
    }
    return best->name + below;
  };
  for (const StorageItem& item : outer) {
    const std::string place = place_of(item);
    for (const StorageItem& inner : paths)
      if (place != item.name && lies_in(inner, item))
        around.aliases[inner.name] = place + inner.name.substr(item.name.size());
  }
}

UnitCandidate read_project(Step& step, const Surroundings& around, const std::string& project,
                           bool held, Definition& definition) {
  return ProjectReader(step, around, project, held, definition).read();
}

}  // namespace kith::protected_host
