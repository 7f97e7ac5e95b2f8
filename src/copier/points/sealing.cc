#include "copier/points/sealing.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>

#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

using Mirror = PointStore::Mirror;

constexpr size_t kRecentFiles = 4096;
/// They are opened before the containers start, which may rename or remove them.
constexpr size_t kOpenedAhead = 128;
/// Of one item without reflinks, apart from its mirrors. A media library is not copied for a day.
constexpr int64_t kMostCopied = int64_t{4} << 30;
constexpr int64_t kCostOfAName = 16 << 10;
/// A promotion copies this much before a database writes again.
constexpr int64_t kCopiedInTime = 96 << 20;
constexpr int64_t kMirrorStaysMs = 24 * 3'600'000;

bool can_clone(int file, int folder) {
  const Fd trial(openat(folder, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
  return trial && ioctl(trial.get(), FICLONE, file) == 0;
}

int64_t stale_bytes(const Mirror& mirror) {
  return mirror.begun() ? static_cast<int64_t>(mirror.stale_pages * PointStore::kPage)
                        : mirror.size;
}

/// About `most` pages at most.
Status copy_stale(Mirror& mirror, int from, int to, size_t most) {
  constexpr size_t kPagesAtOnce = 64;
  struct stat info {};
  if (fstat(from, &info) != 0 || ftruncate(to, info.st_size) != 0)
    return errno_fault("copy", mirror.path);
  Bytes buffer(kPagesAtOnce * PointStore::kPage);
  for (size_t copied = 0; mirror.stale_pages != 0 && copied < most;) {
    size_t& page = mirror.cursor;
    while (!mirror.stale[page %= mirror.stale.size()]) ++page;
    const uint64_t offset = page * PointStore::kPage;
    size_t count = 0;
    for (; count < kPagesAtOnce && page < mirror.stale.size() && mirror.stale[page]; ++count)
      mirror.stale[page++] = false;
    mirror.stale_pages -= count;
    copied += count;
    const auto got = read_at(from, std::span(buffer).first(count * PointStore::kPage), offset);
    if (!got) return fail(got.error());
    const ByteView data = ByteView(buffer).first(*got);
    if (data.empty()) continue;
    if (Status written = std::ranges::any_of(data, std::identity())
                             ? write_at(to, data, offset)
                             : write_zeros(to, offset, data.size());
        !written)
      return written;
  }
  return {};
}

/// Does nothing if it is there already, or does not fit.
Status copy_sealed(Sealing& sealing, int into, int file, uint64_t inode) {
  const std::string name = std::to_string(inode);
  struct stat info {};
  if (fstat(file, &info) != 0 || info.st_ino != inode) return {};
  const Fd copy(openat(into, name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!copy) return errno == EEXIST ? Status{} : errno_fault("create", name);
  sealing.copied += kCostOfAName;
  if (ioctl(copy.get(), FICLONE, file) == 0) return {};
  const int64_t bytes = int64_t{info.st_blocks} * 512;
  if (sealing.copied + bytes > kMostCopied || sealing.point.bytes + bytes > sealing.spare())
    return unlinkat(into, name.c_str(), 0), Status{};
  sealing.copied += bytes;
  sealing.point.bytes += bytes;
  if (ftruncate(copy.get(), info.st_size) != 0) return errno_fault("create", name);
  return copy_range(file, copy.get(), 0, static_cast<uint64_t>(info.st_size));
}

Fd open_in(const Root& root, const std::string& path) {
  return open_file_beneath(root.fd.get(), root.only.empty() ? path : root.only);
}

}  // namespace

int64_t mirrored_bytes(const PointStore& store) {
  int64_t sum = 0;
  for (const auto& [inode, mirror] : store.mirrors) sum += mirror.begun() ? mirror.size : 0;
  return sum;
}

Result<bool> refresh_mirrors(PointStore& store, int root, const SpareBytes& spare) {
  constexpr size_t kPagesAtOnce = 512;
  int64_t stale = 0;
  std::vector<uint64_t> inodes;
  for (const auto& [inode, mirror] : store.mirrors)
    inodes.push_back(inode), stale += stale_bytes(mirror);
  if (stale <= kCopiedInTime) return false;
  for (const uint64_t inode : inodes) {
    Mirror& mirror = store.mirrors.at(inode);
    if (stale_bytes(mirror) == 0) continue;
    const Fd file = open_file_beneath(root, mirror.path);
    struct stat info {};
    if (fstat(file.get(), &info) != 0 || info.st_ino != inode ||
        read_now().wall.ms > mirror.written + kMirrorStaysMs ||
        (!mirror.begun() && can_clone(file.get(), store.folder()))) {
      store.drop_mirror(inode);
      continue;
    }
    // Half of the room stays for the points themselves.
    if (!mirror.begun() && 2 * info.st_size + mirrored_bytes(store) > spare()) continue;
    const std::string path = PointStore::mirror_path(inode);
    if (const auto made = make_beneath(store.folder(), split_path(path).first); !made)
      return fail(made.error());
    const Fd copy(openat(store.folder(), path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    if (!copy) return errno_fault("create", path);
    if (!mirror.begun()) mirror.mark(0, static_cast<uint64_t>(info.st_size) + 1);
    if (Status copied = copy_stale(mirror, file.get(), copy.get(), kPagesAtOnce); !copied)
      return store.drop_mirror(inode), fail(copied.error());
    (void)sync_file_range(copy.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
    return true;
  }
  return false;
}

Status Sealing::copy_recent(Manifest& manifest) {
  struct Recent {
    Manifest::Row row;
    Fd file;
  };
  std::vector<Recent> recent;
  for (Manifest::Row& row : manifest.newest(kRecentFiles))
    if (row.known.is(Entry::Kind::kFile) && row.known.entry.size != 0) {
      Fd file = recent.size() < kOpenedAhead ? open_in(root, row.path) : Fd();
      recent.push_back({std::move(row), std::move(file)});
    }
  const std::lock_guard lock(store.mutex);
  if (Status opened = store.open(); !opened) return opened;
  const std::string folder = PointStore::sealed_folder(point.at);
  const auto into = make_beneath(store.folder(), folder);
  if (!into) return fail(into.error());
  for (auto& [inode, mirror] : std::exchange(store.mirrors, {})) {
    const std::string path = PointStore::mirror_path(inode);
    const auto row = manifest.file_with_inode(inode);
    const Fd file = row ? open_in(root, row->path) : Fd();
    const Fd copy(openat(store.folder(), path.c_str(), O_WRONLY | O_CLOEXEC));
    if (file && copy && copy_stale(mirror, file.get(), copy.get(), SIZE_MAX) &&
        renameat(store.folder(), path.c_str(), into->get(), std::to_string(inode).c_str()) == 0)
      point.bytes += mirror.size;
    unlinkat(store.folder(), path.c_str(), 0);
  }
  std::ranges::sort(
      recent, {}, [](const Recent& one) { return std::pair(!one.file, one.row.known.entry.size); });
  for (Recent& one : recent) {
    const Fd file = one.file ? std::move(one.file) : open_in(root, one.row.path);
    if (Status done = copy_sealed(*this, into->get(), file.get(), one.row.known.stamp.inode); !done)
      return done;
  }
  return {};
}

Status Sealing::list(Manifest& manifest) {
  constexpr int64_t kRowBytes = 200;
  const std::lock_guard lock(store.mutex);
  if (Status opened = store.open(); !opened) return opened;
  const auto add = [&](const std::string& path, const Manifest::Known& known) {
    const uint64_t inode = known.is(Entry::Kind::kFile) ? known.stamp.inode : 0;
    Database::Query(store.db(), "INSERT INTO names VALUES (?, ?, ?, ?)", point.at, path,
                    encode(known.entry), inode)
        .step();
    point.bytes += kRowBytes;
  };
  std::vector<std::pair<std::string, std::string>> links;
  Status done = manifest.each([&](const std::string& path, const Manifest::Known& known) {
    known.is(Entry::Kind::kHardLink) ? void(links.emplace_back(path, known.entry.target))
                                     : add(path, known);
    return Status{};
  });
  if (!done) return done;
  for (const auto& [path, target] : links)
    if (const auto known = manifest.find(target)) add(path, *known);
  // A container must not write to a file that a point holds.
  std::vector<uint64_t> in_use;
  for (Database::Query held(store.db(), "SELECT inode FROM held"); held.step();)
    if (const auto inode = static_cast<uint64_t>(held.number(0)); manifest.file_with_inode(inode))
      in_use.push_back(inode);
  for (const uint64_t inode : in_use) store.let_go(inode);
  if (done = manifest.health(); !done) return done;
  // Its files are checked by hashes with this seed.
  Database::Query(store.db(), "INSERT INTO seeds VALUES (?, ?)", point.at, manifest.seed()).step();
  store.add(point, store.root(), note);
  return store.commit();
}

Status Sealing::copy_rest() {
  constexpr size_t kBatch = 256;
  for (std::string after;;) {
    std::vector<std::pair<std::string, uint64_t>> files;
    Fd into;
    {
      const std::lock_guard lock(store.mutex);
      if (Status opened = store.open(); !opened) return opened;
      into = open_folder(store.folder(), PointStore::sealed_folder(point.at));
      for (Database::Query row(store.db(),
                               "SELECT path, inode FROM names WHERE point = ? AND path > ? AND "
                               "+inode != 0 ORDER BY path LIMIT ?",
                               point.at, after, kBatch);
           row.step();)
        files.emplace_back(row.text(0), static_cast<uint64_t>(row.number(1)));
    }
    if (!into) return {};
    if (files.empty() || spare() < 0 || copied > kMostCopied)
      return syncfs(into.get()) == 0 ? Status{} : errno_fault("sync", store.home());
    after = files.back().first;
    point.bytes = 0;
    Status done;
    for (const auto& [path, inode] : files)
      if (done) done = copy_sealed(*this, into.get(), open_in(root, path).get(), inode);
    const std::lock_guard lock(store.mutex);
    if (Status opened = store.open(); !opened) return opened;
    store.add_bytes(point.at, point.bytes);
    if (Status stored = store.commit(); !stored || !done) return done ? stored : done;
  }
}

}  // namespace kith::copier
