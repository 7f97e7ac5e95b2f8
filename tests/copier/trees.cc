#include "trees.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <set>

#include "base/escape.h"
#include "base/hash.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

namespace fs = std::filesystem;

std::string temporary_folder() {
  const char* base = std::getenv("TMPDIR");
  std::string path = std::string(base != nullptr ? base : "/var/tmp") + "/kith-trees-XXXXXX";
  REQUIRE(mkdtemp(path.data()) != nullptr);
  return path;
}

std::vector<std::string> paths_in(const std::string& root) {
  std::vector<std::string> out = {root};
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(root))
    out.push_back(entry.path().string());
  std::ranges::sort(out);
  return out;
}

std::string xattrs_of(const std::string& path) {
  std::array<char, 4096> names{};
  std::set<std::string> all;
  const ssize_t size = llistxattr(path.c_str(), names.data(), names.size());
  for (const char* name = names.data(); name < names.data() + size;
       name += std::string_view(name).size() + 1) {
    if (std::string_view(name).starts_with("trusted.SGI_ACL_")) continue;  // XFS repeats the ACLs
    std::array<char, 4096> value{};
    const ssize_t length = lgetxattr(path.c_str(), name, value.data(), value.size());
    all.insert(name + ("=" + to_hex(as_bytes({value.data(), static_cast<size_t>(length)}))));
  }
  std::string out;
  for (const std::string& one : all) out += " " + one;
  return out;
}

void write_randomly(const std::string& path, Rng& rng) {
  const Fd fd(open(path.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK, 0644));
  constexpr std::array<uint64_t, 6> kScales = {1, 100, kBlock, 3 * kBlock, kChunk, 3 * kChunk};
  const auto offset = static_cast<off_t>(rng.below(kScales.at(rng.below(kScales.size())) + 1) &
                                         (rng.chance(1, 3) ? ~(kBlock - 1) : ~size_t{0}));
  const uint64_t length = rng.below(kScales.at(rng.below(4)) + 1);
  const uint64_t how = rng.below(6);
  if (how == 0) (void)!ftruncate(fd.get(), offset);
  if (how == 1)
    (void)fallocate(fd.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset,
                    static_cast<off_t>(length + 1));
  if (how > 1)
    (void)write_at(fd.get(), Bytes(length, how == 2 ? 0 : static_cast<uint8_t>(rng.next())),
                   static_cast<uint64_t>(offset));
}

void set_attribute(const std::string& path, Rng& rng) {
  // An ACL for user 1000, and the capability to bind low ports.
  const Bytes acl = *from_hex(
      "02000000"
      "01000700ffffffff"
      "02000500e8030000"
      "04000500ffffffff"
      "10000500ffffffff"
      "20000000ffffffff");
  const Bytes capability = *from_hex("0100000200040000000000000000000000000000");
  const std::array<std::pair<const char*, Bytes>, 6> attributes = {
      {{"user.a", Bytes(rng.below(200), 0)},
       {"user.b", {1, 2}},
       {"trusted.c", {3}},
       {"system.posix_acl_access", acl},
       {"system.posix_acl_default", acl},
       {"security.capability", capability}}};
  const auto& [name, value] = attributes.at(rng.below(attributes.size()));
  (void)(rng.chance(1, 4) ? lremovexattr(path.c_str(), name)
                          : lsetxattr(path.c_str(), name, value.data(), value.size(), 0));
}

}  // namespace

Trees::Trees() : top(temporary_folder()) {
  for (const std::string& folder : {source, copy, outside}) fs::create_directory(folder);
  REQUIRE(replace_file(outside + "/a", "untouched"));
  source_fd = std::move(*open_root(source));
  copy_fd = std::move(*open_root(copy));
}

Trees::~Trees() {
  (void)remove_tree(top);
}

void must(const Status& status) {
  REQUIRE_MESSAGE(status, (status ? "" : status.error().message));
}

void list_open_files(Changes& changes) {
  if (const Now now = read_now(); changes.wants_open_files(now))
    changes.set_open_files(open_files_of({getpid()}), now);
}

void put_file(const std::string& path, const std::string& text, uint64_t offset) {
  fs::create_directories(parent_of(path));
  must(write_at(Fd(open(path.c_str(), O_WRONLY | O_CREAT, 0644)).get(), as_bytes(text), offset));
}

std::string random_text(size_t size, uint64_t seed) {
  std::string out(size + sizeof seed, '\0');
  Rng rng(seed);
  for (size_t at = 0; at < size; at += sizeof seed)
    std::memcpy(&out[at], &(seed = rng.next()), sizeof seed);
  out.resize(size);
  return out;
}

int64_t bytes_read() {
  return std::stoll(read_file("/proc/self/io")->substr(std::string_view("rchar:").size()));
}

Mapping::Mapping(const std::string& path)
    : at_(mmap(nullptr, kSize, PROT_READ | PROT_WRITE, MAP_SHARED,
               Fd(open(path.c_str(), O_RDWR)).get(), 0)) {
  REQUIRE(at_ != MAP_FAILED);
}

Mapping::~Mapping() {
  munmap(at_, kSize);
}

void Mapping::store(char value) const {
  // The kernel makes the store, so a missing page is an error and no signal.
  std::array<int, 2> ends{};
  REQUIRE(pipe(ends.data()) == 0);
  REQUIRE(write(Fd(ends[1]).get(), &value, 1) == 1);
  (void)!read(Fd(ends[0]).get(), at_, 1);
}

void Trees::send(OpSink& sink) {
  list_open_files(changes);
  must(scan(changes, source_root, sink));
}

bool Trees::moved() {
  list_open_files(changes);
  return changes.look(source_root).value().any;
}

void Trees::copy_directly() {
  Applier applier({copy_fd.get()}, {stage});
  send(applier);
  REQUIRE(applier.put({Op::Kind::kBarrier}));  // completes the last file
}

Description describe(const std::string& root) {
  Description out;
  std::map<ino_t, std::string> first_names;
  for (const std::string& path : paths_in(root)) {
    struct stat info {};
    // A copier has just renamed it. No other tree has this description.
    if (lstat(path.c_str(), &info) != 0) return {{path, "is gone"}};
    const std::string name = path.substr(root.size());
    std::string& text = out[name];
    for (const int64_t number : {int64_t{info.st_mode}, int64_t{info.st_uid}, int64_t{info.st_gid},
                                 int64_t{info.st_mtim.tv_sec}, int64_t{info.st_mtim.tv_nsec}})
      text += std::to_string(number) + " ";
    if (S_ISLNK(info.st_mode)) text += fs::read_symlink(path).string();
    if (S_ISREG(info.st_mode))
      text += std::to_string(info.st_size) + " " + std::to_string(stable_hash(*read_file(path))) +
              " is " + first_names.try_emplace(info.st_ino, name).first->second;
    text += xattrs_of(path);
  }
  return out;
}

std::string difference(const Description& a, const Description& b) {
  const auto [x, y] = std::ranges::mismatch(a, b);
  if (x == a.end() && y == b.end()) return {};
  return escape_controls((x == a.end() ? "nothing" : x->first + ": " + x->second) + " <> " +
                         (y == b.end() ? "nothing" : y->first + ": " + y->second));
}

int64_t blocks_of(const std::string& path) {
  struct stat info {};
  REQUIRE(stat(path.c_str(), &info) == 0);
  return info.st_blocks;
}

std::multimap<std::string, ino_t> change_randomly(const Trees& trees, size_t count, Rng& rng) {
  std::multimap<std::string, ino_t> links;
  const std::array<std::string, 8> names = {"a",        "b",     "c",   "line\nbreak",
                                            "\xff\xfe", "-rf *", "..a", std::string(255, 'n')};
  for (size_t i = 0; i < count; ++i) {
    const std::vector<std::string> paths = paths_in(trees.source);
    std::vector<std::string> folders = paths;
    std::erase_if(folders, [](const std::string& path) {
      return !fs::is_directory(fs::symlink_status(path)) || path.size() > 2000;
    });
    const std::string& old = paths[rng.below(paths.size())];
    const std::string fresh =
        folders[rng.below(folders.size())] + "/" + names.at(rng.below(names.size()));
    const std::array<timespec, 2> times = {
        {{0, UTIME_OMIT},
         {static_cast<time_t>(rng.below(3'000'000'000)) - 1'000'000'000,
          static_cast<long>(rng.below(1'000'000'000))}}};
    const bool root = geteuid() == 0;
    switch (rng.below(16)) {
      case 0:
      case 1:
        (void)mkdir(fresh.c_str(), 0755);
        break;
      case 2:
        (void)!symlink((rng.chance(1, 2) ? trees.outside : "../" + names.at(rng.below(3))).c_str(),
                       fresh.c_str());
        break;
      case 3:
      case 4:
        if (struct stat info{}; lstat(old.c_str(), &info) == 0 && S_ISREG(info.st_mode) &&
                                link(old.c_str(), fresh.c_str()) == 0)
          links.emplace(fresh, info.st_ino);
        break;
      case 5:
        (void)mknod(fresh.c_str(), (rng.chance(1, 2) ? S_IFIFO : S_IFCHR) | 0600, 0);
        break;
      case 6:
      case 7:
        (void)std::rename(old.c_str(), fresh.c_str());
        break;
      case 8:
        if (old != trees.source) (void)remove_tree(old);
        break;
      case 9:
        if (root)
          (void)!lchown(old.c_str(), static_cast<uid_t>(rng.below(70'000)),
                        static_cast<gid_t>(rng.below(70'000)));
        break;
      case 10:
        if (!fs::is_symlink(old))
          (void)chmod(old.c_str(), static_cast<mode_t>(rng.below(010000) | (root ? 0 : 0700)));
        break;
      case 11:
        set_attribute(old, rng);
        break;
      case 12:
        (void)utimensat(AT_FDCWD, old.c_str(), times.data(), AT_SYMLINK_NOFOLLOW);
        break;
      case 13:
        write_randomly(old, rng);
        break;
      default:
        write_randomly(fresh, rng);
    }
  }
  return links;
}

}  // namespace kith::copier
