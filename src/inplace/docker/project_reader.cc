#include "inplace/docker/project_reader.h"

#include <algorithm>
#include <filesystem>

#include "base/shell_word.h"
#include "failover/storage_groups.h"
#include "io/loop.h"
#include "state/host_paths.h"
#include "volumes/sqlite_file.h"
#include "volumes/tree/files.h"

namespace kith::inplace {
namespace {

namespace fs = std::filesystem;

/// A container without Compose or a restart policy is a passing one until then.
constexpr int64_t kLastsAfterMs = 30'000;

StorageItem path_item(const std::string& path) {
  return {StorageItem::Kind::kPath, path};
}

fs::file_type type_at(const std::string& path) {
  std::error_code unknown;
  const fs::file_type type = fs::status(path, unknown).type();
  return unknown ? fs::file_type::not_found : type;
}

/// Empty if nothing is there.
std::string without_links(const std::string& path) {
  std::error_code missing;
  return fs::canonical(path, missing).string();
}

bool within_any(const std::set<std::string>& names, const StorageItem& item) {
  return std::ranges::any_of(names, [&](const auto& one) { return path_within(item.name, one); });
}

class ProjectReader {
 public:
  ProjectReader(DockerState& docker, const HostUnit& unit, const std::vector<StorageItem>& placed,
                Definition& definition)
      : docker_(docker), unit_(unit), placed_(placed), before_(definition), now_(definition) {}

  Result<UnitCandidate> read(const std::string& project) {
    now_.items = now_.files = {};
    now_.writes_share = false;
    for (Container& container : now_.containers)
      if (const Observed* seen = docker_.find(container.id))
        add_container(container, *seen);
      else
        absent_ = true;
    add_own_volumes(project);
    add_folder();
    keep_what_remains();
    follow_links();
    check_exclusions();
    if (Status read = read_tags(); !read) return fail(read.error());
    const std::vector<StorageItem> outer = outermost(now_.items);
    std::erase_if(now_.files, [&](const StorageItem& file) { return covers(outer, file); });
    out_.summary = now_.summary();
    out_.summary.items = {outer.begin(), outer.end()};
    return std::move(out_);
  }

 private:
  [[nodiscard]] MountRole role_of(const StorageItem& item, bool writes) const {
    if (within_any(unit_.excluded, item)) return MountRole::kExcluded;
    return Coverage{}.role_of(item.name, writes);
  }

  void note(const StorageItem& item, MountRole role, const std::string& user = {}) {
    out_.mounts.push_back({item, item.name, user, role});
  }

  void copy(const StorageItem& item) {
    if (now_.items.insert(item).second) note(item, MountRole::kData);
  }

  void add_container(Container& container, const Observed& seen) {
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
      now_.networks[name] = network->second.request;
      out_.networks.insert(name);
      if (network->second.spans_hosts)
        out_.obstacles.push_back(seen.name + " is on " + name +
                                 ", a network of the whole cluster. Use a bridge network");
      if (seen.fixed_on.contains(name) && network->second.subnet)
        out_.fixed_subnets[name] = *network->second.subnet;
    }
    if (container.image.key.empty())
      out_.obstacles.push_back("Docker no longer has the image of " + seen.name +
                               ". Recreate that container");
    if (container.wanted) out_.partners.insert(seen.partners.begin(), seen.partners.end());
    out_.created = out_.created == WallTime{} ? seen.created : std::min(out_.created, seen.created);
    out_.lasts = out_.lasts || seen.kind == Observed::Kind::kCompose || seen.restarts ||
                 (seen.active() && read_now().wall.ms - seen.created.ms >= kLastsAfterMs);
    if (seen.folder.starts_with('/') && seen.created >= newest_) {
      newest_ = seen.created;
      now_.folder = clean_path(seen.folder);
    }
    compose_files_.insert(seen.compose_files.begin(), seen.compose_files.end());
  }

  void add_volume(Container& container, const Observed& seen, const StorageItem& item,
                  bool writes) {
    const DockerState::Volume& volume = docker_.volumes.at(item.name);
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

  void add_bind(Container& container, const Observed& seen, const StorageItem& item, bool writes) {
    if (within_any(unit_.shares, item)) {
      now_.writes_share = now_.writes_share || writes;
      return;
    }
    if (item.name.ends_with("/docker.sock")) return;
    if (const MountRole role = role_of(item, writes); role != MountRole::kData)
      return note(item, role, seen.name);
    using enum fs::file_type;
    const fs::file_type type = type_at(item.name);
    // The copier reports the loss of a running container's folder.
    const bool lost = type == not_found && container.wanted && covers(placed_, item);
    for (const StorageItem& outer : before_.items)
      if (lost && lies_in(item, outer)) copy(outer);  // the owner may have renamed that
    if (type == directory || type == regular || lost)
      copy(*container.copied.insert(item).first);
    else if (type != not_found)
      note(item, MountRole::kHosts, seen.name);
    else if (seen.state == Observed::State::kRunning)
      out_.obstacles.push_back(seen.name + " mounts " + item.name +
                               ", which kith cannot find. Keep it outside /tmp, or leave it out "
                               "with --exclude " +
                               shell_word(item.name));
    if (type == regular && writes && volumes::is_sqlite_with_wal(item.name) &&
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
    const StorageItem file = path_item(without_links(path));
    const auto holds_it = [&](const StorageItem& item) {
      return item.kind == file.kind && lies_in(file, path_item(without_links(item.name)));
    };
    if (may_copy(file) && type_at(file.name) == fs::file_type::regular &&
        std::ranges::none_of(now_.items, holds_it) && now_.files.insert(file).second)
      note(file, MountRole::kData);
  }

  /// The whole folder. Of a home folder, or one with something excluded, only what Compose reads.
  void add_folder() {
    const StorageItem folder = path_item(now_.folder);
    if (now_.folder.empty() || is_left_out(unit_, folder)) return;
    const auto inside = [&](const std::string& name) { return path_within(name, now_.folder); };
    if (may_copy(folder) && std::ranges::none_of(unit_.excluded, inside) &&
        type_at(now_.folder) == fs::file_type::directory) {
      copy(folder);
      std::error_code ended;
      for (fs::directory_iterator at(now_.folder, ended), end; at != end; at.increment(ended))
        if (std::error_code gone; at->is_symlink(gone)) add_file(at->path());
    }
    add_file(now_.folder + "/.env");
    for (const std::string& path : compose_files_) {
      add_file(path);
      // Such as `env_file: ../common.env`.
      const std::string text = volumes::read_file(path).value_or("");
      for (size_t at = 0; (at = text.find("./", at)) != std::string::npos;) {
        const size_t begin = text.find_last_not_of('.', at) + 1;
        at = text.find_first_of(" \t\r\n\"':,]}", at);
        add_file(clean_path(now_.folder + "/" + text.substr(begin, at - begin)));
      }
    }
  }

  /// Nothing is taken for deleted because no container uses it.
  void keep_what_remains() {
    const auto volume_remains = [&](const std::string& name) {
      return docker_.volumes.contains(name) &&
             (absent_ || !docker_.volumes.at(name).anonymous || mounted_volumes_.contains(name));
    };
    for (const StorageItem& item : before_.items) {
      const auto inside = [&](const std::string& name) { return path_within(name, item.name); };
      if (may_copy(item) && covers(placed_, item) && std::ranges::none_of(unit_.excluded, inside) &&
          (item.kind == StorageItem::Kind::kVolume ? volume_remains(item.name)
                                                   : !without_links(item.name).empty()))
        copy(item);
    }
    for (const StorageItem& file : before_.files) add_file(file.name);
    if (absent_) return;
    std::erase_if(now_.volumes, [&](const auto& one) { return !volume_remains(one.first); });
    std::erase_if(now_.networks, [&](auto& one) { return !docker_.networks.contains(one.first); });
  }

  /// The copy of a folder has its links, and not what they lead to.
  void follow_links() {
    std::set<StorageItem> all = now_.items;
    std::ranges::copy(unit_.items(), std::inserter(all, all.end()));
    const std::vector<StorageItem> outer = outermost(all);
    for (const StorageItem& item : std::set(now_.items))
      for (const StorageItem& folder : outer) {
        if (item == folder || !lies_in(item, folder)) continue;
        const StorageItem real = path_item(without_links(item.name));
        if (real.name.empty() || lies_in(real, path_item(without_links(folder.name)))) continue;
        if (may_copy(real))
          copy(real);
        else if (!is_left_out(unit_, real))
          note(real, role_of(real, true), item.name);
      }
  }

  void check_exclusions() {
    for (const StorageItem& item : now_.items)
      for (const std::string& name : unit_.excluded)
        if (path_within(name, item.name))
          out_.obstacles.push_back(name + " cannot be excluded, because it lies in " + item.name +
                                   ", which is mounted. Exclude that too, or move it out");
  }

  Status read_tags() {
    std::set<std::string> names;
    for (const Container& container : now_.containers)
      if (!container.tag.empty()) names.insert(container.tag);
    // The next `compose up` needs the image of a removed container, unless it was updated.
    std::set<std::string> updated;
    for (const std::string& name : names)
      if (!now_.tags.contains(name)) updated.insert(ImageName::parse(name).repository);
    for (const auto& [name, image] : std::exchange(now_.tags, {}))
      if (!updated.contains(ImageName::parse(name).repository)) names.insert(name);
    for (const std::string& name : names) {
      const auto image = docker_.image(name, name);
      if (!image) return fail(image.error());
      if (!image->key.empty()) now_.tags[name] = *image;
    }
    return {};
  }

  DockerState& docker_;
  const HostUnit& unit_;
  const std::vector<StorageItem>& placed_;
  const Definition before_;
  Definition& now_;
  UnitCandidate out_;
  std::set<std::string> compose_files_;
  std::set<std::string> mounted_volumes_;
  WallTime newest_;
  bool absent_ = false;  ///< a recorded container has yet to be created here
};

}  // namespace

bool is_left_out(const HostUnit& unit, const StorageItem& item) {
  return within_any(unit.excluded, item) || within_any(unit.shares, item);
}

Result<UnitCandidate> read_project(DockerState& docker, const HostUnit& unit,
                                   const std::vector<StorageItem>& placed,
                                   const std::string& project, Definition& definition) {
  return ProjectReader(docker, unit, placed, definition).read(project);
}

}  // namespace kith::inplace
