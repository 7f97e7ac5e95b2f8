#include "volumes/copier/privacy.h"

#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <sstream>

#include "io/standby_marker.h"
#include "state/copies_json.h"
#include "state/host_paths.h"
#include "state/in_place.h"
#include "volumes/parents.h"

namespace kith::volumes {
namespace {

/// The mode, the owner and the group that a closed top has had, in decimal. It travels with the
/// data.
constexpr const char* kClosedAttribute = "trusted.kith.closed";
/// Above this, those without a copy are forgotten.
constexpr size_t kMaxPrivacyRecords = 2 * kMaxInPlaceItems;

// The fields of inplace/definition.h that say which paths containers use.
struct DefinedContainer {
  std::map<StorageItem, bool> mounts;
};
KITH_JSON(DefinedContainer, mounts)
struct DefinedVolume {
  std::map<std::string, std::string> DriverOpts;  // NOLINT(readability-identifier-naming)
};
KITH_JSON(DefinedVolume, DriverOpts)
struct DefinedProject {
  std::string folder;
  std::vector<DefinedContainer> containers;
  std::set<std::string> files;
  std::map<std::string, std::string> volumes;
  std::map<std::string, std::string> links;
};
KITH_JSON(DefinedProject, folder, containers, files, volumes, links)

bool is_users_path(const StorageItem& item) {
  return !is_volume(item) && !is_definition(item);
}

/// It has nothing but standby copies and the stages of a restore.
bool is_unused(const std::string& folder) {
  const auto opened = open_root(folder);
  return opened && each_name(opened->get(), [&](const char* name) -> Status {
           const std::string path = folder + "/" + name;
           return is_beside_data(name) || is_standby_marker(path) || holds_only_standbys(path)
                      ? Status{}
                      : fail("it has files");
         });
}

/// The path whose parent folders count. A rest gives its mode to a folder that has nothing else.
std::string guarded_path(const StorageItem& item, const ParentFolders& source) {
  const std::string folder = on_disk(item.name);
  const bool opens = is_rest(item) && source.contains(folder) &&
                     (source.at(folder).mode & S_IXOTH) != 0 && is_unused(folder);
  return opens ? folder : item.name;
}

/// For a copy that no offer has been noted for.
bool is_original(const CopyHost& host, const StorageItem& item, const Copy& own) {
  const ReceiveOrder order = host.links.source_of(item);
  const auto definition = std::ranges::find_if(order.items, is_definition);
  return definition == order.items.end()
             ? own.role != CopyRole::kStandby || !own.mount.empty()
             : UnitFiles::of(*definition).top == UnitFiles(unit_name_of(order.own_name)).top;
}

/// Invalid if there is none.
Fd open_top(const std::string& path, bool file, struct stat& info) {
  auto root = open_copy(path, {.file = file});
  if (!root) return Fd();
  Fd top = root->only.empty() ? std::move(root->fd) : open_file(root->fd.get(), root->only);
  return top && fstat(top.get(), &info) == 0 ? std::move(top) : Fd();
}

/// None unless the top is closed.
std::optional<ParentFolder> before_closing(const Fd& top) {
  std::array<char, 64> text{};
  if (fgetxattr(top.get(), kClosedAttribute, text.data(), text.size() - 1) <= 0)
    return std::nullopt;
  ParentFolder out;
  std::istringstream fields(text.data());
  return fields >> out.mode >> out.uid >> out.gid ? std::optional(out) : std::nullopt;
}

bool set_access(const Fd& top, const ParentFolder& like) {
  return fchown(top.get(), like.uid, like.gid) == 0 &&
         fchmod(top.get(), like.mode & ALLPERMS) == 0 && fsync(top.get()) == 0;
}

void close_top(const Fd& top, const struct stat& info, const ParentFolder& guard) {
  const ParentFolder now{info.st_mode & ALLPERMS, info.st_uid, info.st_gid};
  const std::string text =
      std::to_string(now.mode) + " " + std::to_string(now.uid) + " " + std::to_string(now.gid);
  if (!before_closing(top))
    (void)fsetxattr(top.get(), kClosedAttribute, text.data(), text.size(), 0);
  (void)set_access(top, closed_like(now, guard));
}

/// `shut_out`: those whom this host's parent folders keep out.
void reopen_top(const Fd& top, const struct stat& info, mode_t shut_out) {
  const auto before = before_closing(top);
  if (before && (before->mode & ~info.st_mode & (S_IRWXG | S_IRWXO) & ~shut_out) == 0 &&
      set_access(top, *before))
    (void)fremovexattr(top.get(), kClosedAttribute);
}

}  // namespace

ParentFolders parents_to_match(const StorageItem& item, const ParentFolders& source) {
  ParentFolders out;
  if (!is_users_path(item) || exposed_to(guarded_path(item, source), source) == 0) return out;
  for (const auto& [key, folder] : source)
    if (path_within(item.name, key) || path_within(key, item.name)) out[key] = folder;
  return out;
}

void note_parents(CopyHost& host, const StorageItem& item, const ParentFolders& source) {
  if (!is_users_path(item)) return;
  const auto own = host.ledger.find(item);
  const auto before = host.ledger.ask([&](const LedgerState& state) {
    return state.privacy.contains(item) ? std::optional(state.privacy.at(item)) : std::nullopt;
  });
  PrivacyRecord now{own && (before ? before->original : is_original(host, item, *own))};
  if (!now.original && !(own && own->at_own_path)) {
    close_parents(guarded_path(item, source), source);
    now.source = parents_to_match(item, source);
  }
  if (now == before) return;
  const auto note = [&](LedgerState& state) {
    if (state.privacy.size() >= kMaxPrivacyRecords)
      std::erase_if(state.privacy,
                    [&](const auto& one) { return !state.copies.contains(one.first); });
    return state.privacy[item] = now, Status{};
  };
  // A new copy is about to be stored.
  (void)host.ledger.change(note, own ? Ledger::Write::kIfPossible : Ledger::Write::kLater);
}

ParentFolders CopyTops::noted(const StorageItem& item) const {
  return host_.ledger.ask([&](const LedgerState& state) {
    return state.privacy.contains(item) ? state.privacy.at(item).source : ParentFolders{};
  });
}

void CopyTops::read_definitions() {
  if (std::exchange(read_, true)) return;
  for (const auto& [item, copy] : host_.ledger.state().copies)
    if (is_definition(item)) folders_.push_back(host_.places.locate(item, copy));
  for (const std::string& folder : folders_) {
    const auto text = folder.empty() ? fail("it is gone") : read_file(folder + "/containers.json");
    const auto project = from_json_text<DefinedProject>(text.value_or(""), "");
    if (!project) continue;
    compose_paths_.insert(project->folder);
    compose_paths_.insert(project->files.begin(), project->files.end());
    for (const DefinedContainer& container : project->containers)
      for (const auto& [mount, writes] : container.mounts) mounted_.insert(mount.name);
    for (const auto& [link, place] : project->links) mounted_.insert(place);
    for (const auto& [name, request] : project->volumes)
      if (const auto volume = from_json_text<DefinedVolume>(request, ""))
        for (const auto& [key, value] : volume->DriverOpts) mounted_.insert(clean_path(value));
  }
}

/// Docker reaches a path in the item as root. But a container that mounts the top, or a folder
/// above it, may run as any user.
bool CopyTops::may_close(const StorageItem& item, const ParentFolders& source) {
  read_definitions();
  const auto needs_top = [&](const std::string& mount) {
    // Whoever gets through that folder also gets through the closed top.
    const auto has_to_pass = [&](const auto& one) {
      const auto& [key, folder] = one;
      return path_within(key, mount) && path_within(item.name, key) &&
             (folder.mode & (S_IXGRP | S_IXOTH)) == 0;
    };
    return mount.size() > 1 && path_within(item.name, mount) &&
           std::ranges::none_of(source, has_to_pass);
  };
  return compose_paths_.contains(item.name) && std::ranges::none_of(mounted_, needs_top);
}

/// A container that mounts a folder above it would see the link. A backup or a sync tool would then
/// take the data for deleted.
bool CopyTops::may_link(const StorageItem& item) {
  read_definitions();
  return !is_rest(item) && std::ranges::none_of(mounted_, [&](const std::string& mount) {
    return mount.size() > 1 && mount != item.name && path_within(item.name, mount);
  });
}

std::string CopyTops::exposure(const StorageItem& item) {
  const ParentFolders source = noted(item);
  if (source.empty()) return {};
  const auto copy = host_.ledger.find(item);
  // The offer has said what the top of a move is like.
  return copy && copy->whole()
             ? exposure(item, host_.places.locate(item, *copy), copy->file, source)
             : exposure(item, {}, false, source);
}

std::string CopyTops::exposure(const StorageItem& item, const std::string& path, bool file,
                               const ParentFolders& source) {
  const std::string guarded = guarded_path(item, source);
  mode_t users = exposed_to(guarded, source);
  if (users == 0 || may_link(item)) return {};
  if (struct stat top{}; !is_rest(item) && open_top(path, file, top))
    users = may_close(item, source) ? 0 : users & ~shut_out_by(top);
  if (users == 0) return {};
  return "other users could read " + on_disk(item.name) +
         " there, because the folder above it is more open than the original's. Run `" +
         closing_command(guarded, users) + "` there";
}

std::optional<ParentFolder> CopyTops::adjust(const StorageItem& item) {
  const auto copy = is_users_path(item) ? host_.ledger.find(item) : std::nullopt;
  return copy ? adjust(item, host_.places.locate(item, *copy), copy->file, noted(item))
              : std::nullopt;
}

std::optional<ParentFolder> CopyTops::adjust(const StorageItem& item, const std::string& path,
                                             bool file, const ParentFolders& source) {
  struct stat info {};
  const Fd top = is_users_path(item) && !is_rest(item) ? open_top(path, file, info) : Fd();
  if (!top) return std::nullopt;
  const mode_t users = exposed_to(item.name, source);
  const auto guard = guard_of(item.name, source);
  if (users == 0 || !guard) return reopen_top(top, info, shut_out_here(item.name)), std::nullopt;
  // The members of another group could not pass the source's folder.
  const mode_t strangers = info.st_gid == guard->gid ? users : users | S_IRWXG;
  if ((strangers & ~shut_out_by(info)) == 0) return std::nullopt;
  if (may_close(item, source)) return close_top(top, info, *guard), std::nullopt;
  return may_link(item) ? guard : std::nullopt;
}

}  // namespace kith::volumes
