#include "copier/privacy.h"

#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <sstream>

#include "copier/access.h"
#include "io/standby_marker.h"
#include "state/copies_json.h"
#include "state/host_paths.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

/// The mode, the owner and the group that a closed top has had, in decimal, and its ACLs in base64.
/// It travels with the data.
constexpr const char* kClosedAttribute = "trusted.kith.closed";
constexpr size_t kMaxClosedBytes = 2048;
/// Above this, those without a copy are forgotten.
constexpr size_t kMaxPrivacyRecords = 2 * kMaxInPlaceItems;

// The fields of protected_host/definition.h that say which paths containers use.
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

std::string exposure_text(const StorageItem& item, const Opening& opening, bool fails_over,
                          bool mounted) {
  const std::string data = on_disk(item.name);
  const bool own = opening.folder.empty();
  const std::string result =
      !fails_over ? ". Run `"
      : own
          ? ". A failover will close it to them, and to containers that run as one of them. To do "
            "that now, run `"
          : ". A failover will close " + opening.folder + " to them. To do that now, run `";
  return "other users could read " + data + " there, unlike its original" + result +
         closing_command(own ? data : opening.folder, opening.access, opening.original,
                         own || mounted) +
         (own ? "` where it is in use" : "` there");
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
  std::array<char, kMaxClosedBytes + 1> text{};
  if (fgetxattr(top.get(), kClosedAttribute, text.data(), kMaxClosedBytes) <= 0)
    return std::nullopt;
  ParentFolder out;
  std::istringstream fields(text.data());
  if (!(fields >> out.mode >> out.uid >> out.gid)) return std::nullopt;
  fields >> out.acl;
  return out;
}

bool set_access(const Fd& top, const ParentFolder& like) {
  return fchown(top.get(), like.uid, like.gid) == 0 && write_acl(top.get(), like.acl) &&
         fchmod(top.get(), like.mode & ALLPERMS) == 0 && fsync(top.get()) == 0;
}

/// `mounted`: its containers may run as its owner. False, with errno.
bool close_top(const Fd& top, const std::string& path, const ParentFolder& now,
               const ParentFolders& source, bool mounted) {
  const std::string text = std::to_string(now.mode) + " " + std::to_string(now.uid) + " " +
                           std::to_string(now.gid) + " " + now.acl;
  if (!before_closing(top) && text.size() <= kMaxClosedBytes)
    (void)fsetxattr(top.get(), kClosedAttribute, text.data(), text.size(), 0);
  if (const auto guard = guard_of(path, source)) {
    ParentFolder closed = closed_like(now, *guard);
    if (mounted && now.uid != 0) closed.uid = now.uid;
    if (!set_access(top, closed)) return false;
  }
  std::vector<ParentFolder> left;
  for (const Opening& one : openings(path, source, access_of(top.get())))
    left.push_back(one.original);
  return left.empty() || shut_out_strangers(top.get(), left, true);
}

void reopen_top(const Fd& top, const std::string& path) {
  const auto before = before_closing(top);
  if (before && is_guarded(path, access_of(top.get())) && set_access(top, *before))
    (void)fremovexattr(top.get(), kClosedAttribute);
}

}  // namespace

ParentFolders parents_to_match(const StorageItem& item, const ParentFolders& source) {
  ParentFolders out;
  // A rest may give its permissions to the folder that stands in now.
  const auto is_closed = [](const auto& one) { return is_private(one.second); };
  if (!is_users_path(item) || (is_rest(item) ? std::ranges::none_of(source, is_closed)
                                             : openings(item.name, source).empty()))
    return out;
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

/// Docker reaches a mount's source as root. A container may run as any user.
bool CopyTops::container_passes(const std::string& folder) {
  read_definitions();
  return std::ranges::any_of(mounted_, [&](const std::string& mount) {
    return mount.size() > 1 &&
           (path_within(folder, mount) || path_within(folder, resolved(mount).value_or(mount)));
  });
}

bool CopyTops::may_close(const StorageItem& item) {
  return !container_passes(item.name) && compose_paths_.contains(item.name);
}

std::vector<Opening> CopyTops::left_open(const StorageItem& item, const std::string& path,
                                         bool file, const ParentFolders& source) {
  if (source.empty()) return {};
  struct stat info {};
  const Fd top = is_rest(item) ? Fd() : open_top(path, file, info);
  std::vector<Opening> out = openings(guarded_path(item, source), source,
                                      top ? std::optional(access_of(top.get())) : std::nullopt);
  if (!out.empty() && top && may_close(item)) out.clear();
  return out;
}

std::vector<Opening> CopyTops::left_open(const StorageItem& item) {
  const ParentFolders source = noted(item);
  const auto copy = source.empty() ? std::nullopt : host_.ledger.find(item);
  // The offer has said what the top of a move is like.
  return copy && copy->whole()
             ? left_open(item, host_.places.locate(item, *copy), copy->file, source)
             : left_open(item, {}, false, source);
}

std::string CopyTops::exposure(const StorageItem& item, bool fails_over) {
  const std::vector<Opening> all = left_open(item);
  return all.empty()
             ? ""
             : exposure_text(item, all.front(), fails_over, container_passes(all.front().folder));
}

std::string CopyTops::exposure(const StorageItem& item, const std::string& path, bool file,
                               const ParentFolders& source) {
  for (const Opening& opening : left_open(item, path, file, source))
    if (!opening.folder.empty())
      return exposure_text(item, opening, false, container_passes(opening.folder));
  return {};
}

void CopyTops::keep_private(const Items& items) {
  // The parents first, since a folder that is closed for one item spares the tops of the others.
  for (const StorageItem& item : items)
    for (const Opening& opening : left_open(item))
      close_opening(guarded_path(item, noted(item)), opening, container_passes(opening.folder));
  for (const StorageItem& item : items)
    if (const auto copy = is_users_path(item) ? host_.ledger.find(item) : std::nullopt)
      adjust(item, host_.places.locate(item, *copy), copy->file, noted(item));
}

void CopyTops::adjust(const StorageItem& item, const std::string& path, bool file,
                      const ParentFolders& source, bool is_new) {
  struct stat info {};
  const Fd top = is_users_path(item) && !is_rest(item) ? open_top(path, file, info) : Fd();
  if (!top) return;
  if (openings(item.name, source, ParentFolder{ACCESSPERMS}).empty())
    return reopen_top(top, item.name);
  const std::vector<Opening> all = openings(item.name, source, access_of(top.get()));
  if (all.empty()) return;
  // A parent folder that could not be closed is no reason to keep a container out.
  const bool unnoticed = may_close(item);
  if (!unnoticed && (!is_new || std::ranges::none_of(all, &std::string::empty, &Opening::folder)))
    return;
  const ParentFolder before{info.st_mode & ALLPERMS, info.st_uid, info.st_gid, false,
                            read_acl(top.get()).value_or("")};
  const bool closed = close_top(top, item.name, before, source, !unnoticed);
  log_closing(item.name, item.name, before, closed ? 0 : errno);
}

}  // namespace kith::copier
