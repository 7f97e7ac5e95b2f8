#include "volumes/tree/inventory.h"

#include <fcntl.h>

namespace kith::volumes {
namespace {

Status each_entry(Manifest& manifest, const std::function<void(const Op&)>& each) {
  struct Visitor final : OpSink {
    explicit Visitor(const std::function<void(const Op&)>& call) : visit(call) {}
    Status put(const Op& op) override {
      if (op.kind == Op::Kind::kPut) visit(op);
      return {};
    }
    const std::function<void(const Op&)>& visit;
  } visitor(each);
  return manifest.describe(visitor);
}

}  // namespace

Inventory::Inventory(Manifest& scanned, uint8_t item) {
  const auto found = [&](const std::string& path) {
    return scanned.find(item, path).value_or(Manifest::Known{});
  };
  const Status listed = each_entry(scanned, [&](const Op& op) {
    if (op.item != item) return;
    if (!names_.find(0, op.path)) put(op.path, found(op.path));
    if (op.entry.kind == Entry::Kind::kHardLink)
      put(op.entry.target, {found(op.entry.target).entry});
  });
  trusted_ = listed && names_.health();
}

void Inventory::put(const std::string& path, const Manifest::Known& known) {
  names_.put(0, path, known, std::nullopt);  // its digest is not used
}

bool Inventory::unchanged(int parent, const std::string& path) {
  const auto known = names_.find(0, path);
  if (!known) return names_.health().has_value();  // the same round creates it
  struct stat info {};
  if (fstatat(parent, split_path(path).second.c_str(), &info,
              AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) != 0)
    return false;
  const Entry& entry = known->entry;
  if (entry.kind == Entry::Kind::kHardLink) return info.st_ino == known->stamp.inode;
  if (info.st_mtim.tv_sec != entry.mtime_s ||
      std::cmp_not_equal(info.st_mtim.tv_nsec, entry.mtime_ns) ||
      (info.st_mode & 07777U) != entry.mode || info.st_uid != entry.uid || info.st_gid != entry.gid)
    return false;
  if (entry.kind != Entry::Kind::kFile) return true;
  return known->stamp == Stamp{} ? std::cmp_equal(info.st_size, entry.size)
                                 : known->stamp == stamp_of(info);
}

bool Inventory::check_base(int root, const Op& op) {
  const bool links = op.entry.kind == Entry::Kind::kHardLink;
  if (op.kind != Op::Kind::kPut || (!links && op.entry.kind != Entry::Kind::kFile)) return trusted_;
  const std::string& path = links ? op.entry.target : op.path;
  const std::lock_guard lock(mutex_);
  if (!unchanged(open_beneath(root, split_path(path).first).get(), path)) trusted_ = false;
  return trusted_;
}

bool Inventory::check_all(int root) {
  const std::lock_guard lock(mutex_);
  std::optional<std::string> open_path;
  Fd parent;
  const Status listed = each_entry(names_, [&](const Op& op) {
    if (!trusted_) return;
    if (const std::string above = split_path(op.path).first;
        std::exchange(open_path, above) != above)
      parent = open_beneath(root, above);
    trusted_ = unchanged(parent.get(), op.path);
  });
  if (!listed) trusted_ = false;
  return trusted_;
}

void Inventory::note(const std::string& path, const Entry& written, const struct stat& info) {
  const std::lock_guard lock(mutex_);
  // Folders come last in a round, and one may be removed again before that.
  for (std::string above = split_path(path).first; !above.empty() && !names_.find(0, above);
       above = split_path(above).first)
    put(above, {});
  const bool link = written.kind == Entry::Kind::kHardLink;
  if (const auto first = link ? names_.find(0, written.target) : std::nullopt)
    put(written.target, {first->entry});
  // A file system may round the time, so what it has stored counts.
  const Entry entry{.kind = written.kind,
                    .mode = info.st_mode & 07777U,
                    .uid = info.st_uid,
                    .gid = info.st_gid,
                    .mtime_s = info.st_mtim.tv_sec,
                    .mtime_ns = static_cast<uint32_t>(info.st_mtim.tv_nsec),
                    .size = written.size,
                    .target = written.target};
  put(path, {entry, link || info.st_nlink == 1 ? stamp_of(info) : Stamp{}});
}

void Inventory::note_removal(const std::string& path) {
  const std::lock_guard lock(mutex_);
  names_.erase(0, path);
}

}  // namespace kith::volumes
