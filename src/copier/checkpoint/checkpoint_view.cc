#include "copier/checkpoint/checkpoint_view.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cerrno>

#include "base/escape.h"
#include "copier/tree/applier.h"
#include "copier/tree/capturer.h"
#include "copier/tree/file_moves.h"

namespace kith::copier {
namespace {

/// Documentation/filesystems/overlayfs.rst, "Metadata only copy up" and "Data-only lower layers".
constexpr std::string_view kOverlayXattrs = "trusted.overlay.";

Status mount_layers(ViewKind kind, std::initializer_list<int> layers, const std::string& point) {
  // xino keeps the inode numbers of folders the same from one mount to the next.
  std::string options = "metacopy=on,redirect_dir=on,xino=on,lowerdir=";
  const char* separator = "";
  for (const int layer : layers) {
    options += separator + ("/proc/self/fd/" + std::to_string(layer));
    separator = kind == ViewKind::kLazy ? "::" : ":";
  }
  if (const auto made = private_folder(point); !made) return fail(made.error());
  if (mount("kith-checkpoint", point.c_str(), "overlay",
            MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC, options.c_str()) != 0)
    return errno_fault("mount", point);
  return {};
}

void unmount_view(const std::string& point) {
  while (umount2(point.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0) continue;
}

ViewKind try_views(const std::string& folder, int source) {
  const std::string name = std::string(kCheckpointMark) + "probe";
  const std::string point = folder + "/view";
  const auto stubs = private_folder(folder, "stubs");
  const auto data = private_folder(folder, "data");
  if (!stubs || !data) return ViewKind::kNone;
  const Entry real{.kind = Entry::Kind::kFile, .mode = 0600, .size = name.size()};
  Entry stub = real;
  stub.content = kContentInPlace;
  stub.xattrs = xattrs_in_view(name, stub);
  Applier applier({stubs->get(), data->get()});
  if (!applier.put({Op::Kind::kPut, 0, name, stub}) ||
      !applier.put({Op::Kind::kPut, 1, name, real}) ||
      !applier.put({.kind = Op::Kind::kData, .item = 1, .bytes = as_bytes(name)}) ||
      !applier.close_file())
    return ViewKind::kNone;
  for (const ViewKind kind : {ViewKind::kLazy, ViewKind::kEager}) {
    if (!mount_layers(kind, {stubs->get(), data->get(), source}, point)) continue;
    const bool works = read_file(point + "/" + name).value_or("") == name;
    unmount_view(point);
    if (works) return kind;
  }
  return ViewKind::kNone;
}

/// While it had another name, its path may have led to other files. A rename changes the folder
/// above it, and leaves its own modification time alone.
bool may_have_been_renamed(Manifest& manifest, Finder& finder, const std::string& path,
                           const FileStamp& stamp, const struct stat& info) {
  if (path.empty() || stamp_of(info) == stamp ||
      (info.st_mtim.tv_sec == info.st_ctim.tv_sec && info.st_mtim.tv_nsec == info.st_ctim.tv_nsec))
    return false;
  const std::string above = split_path(path).first;
  const auto known = manifest.find(above);
  const auto now = finder.find(above).value_or(std::nullopt);
  return !known || !now || stamp_of(now->info) != known->stamp;
}

}  // namespace

ViewKind probe_view(const std::string& scratch, int source) {
  const std::string folder = scratch + "/probe";
  const ViewKind kind = private_folder(scratch) ? try_views(folder, source) : ViewKind::kNone;
  (void)remove_tree(folder);
  return kind;
}

Status mount_view(ViewKind kind, int stubs, int source, const std::string& point) {
  return mount_layers(kind, {stubs, source}, point);
}

Status remove_views(const std::string& folder) {
  const auto open = open_root(folder);
  if (!open) return open.error().code == ErrorCode::kNotFound ? Status{} : fail(open.error());
  unmount_view(folder + "/probe/view");
  (void)each_name(open->get(),
                  [&](const char* name) { return unmount_view(folder + "/" + name), Status{}; });
  return remove_tree(folder);
}

bool marks_layer(const Entry& entry) {
  if (entry.kind != Entry::Kind::kFolder) return entry.kind == Entry::Kind::kWhiteout;
  std::string name;
  for (std::string_view rest = entry.xattrs, value; next_xattr(rest, name, value);)
    if (name.starts_with(kOverlayXattrs)) return true;
  return false;
}

std::string xattrs_in_view(const std::string& path, const Entry& entry) {
  std::string out;
  std::string name;
  // A file that was taken out of a layer may still have some, which would act on the view.
  for (std::string_view rest = entry.xattrs, value; next_xattr(rest, name, value);)
    if (!name.starts_with(kOverlayXattrs)) add_xattr(out, name, value);
  if (entry.content != kContentInPlace) return out;
  add_xattr(out, std::string(kOverlayXattrs) + "metacopy", "");
  add_xattr(out, std::string(kOverlayXattrs) + "redirect", "/" + path);
  return out;
}

Status check_stubs(Manifest& manifest, const Root& source) {
  Finder finder(source);
  Suspects renamed;
  std::string first;
  int64_t count = 0;
  // A folder comes before what is in it.
  const Status walked = manifest.each([&](const std::string& path, const Manifest::Known& known) {
    const bool folder = known.is(Entry::Kind::kFolder);
    if (!folder && known.entry.content != kContentInPlace) return Status{};
    const auto name = finder.find(path);
    if (!name) return Status(fail(name.error()));
    if (folder) {
      if (*name && may_have_been_renamed(manifest, finder, path, known.stamp, (*name)->info))
        renamed[path] = true;
    } else if (!*name || stamp_of((*name)->info) != known.stamp ||
               (!renamed.empty() && covered(renamed, path))) {
      manifest.set_trust(path, Trust::kUnread);
      if (count++ == 0) first = path;
    }
    return Status{};
  });
  if (!walked || count == 0) return walked;
  return fail(ErrorCode::kConflict,
              escape_controls("/" + first) +
                  (count == 1 ? "" : " and " + std::to_string(count - 1) + " more") +
                  " changed during the upload");
}

}  // namespace kith::copier
