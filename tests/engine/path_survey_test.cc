#include "engine/docker/path_survey.h"

#include <doctest/doctest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>

#include "engine/docker/path_pool.h"

namespace kith {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

struct Folder {
  Folder() { REQUIRE(mkdtemp(path.data()) != nullptr); }
  ~Folder() { fs::remove_all(path); }
  Folder(const Folder&) = delete;
  Folder& operator=(const Folder&) = delete;
  std::string path = (fs::temp_directory_path() / "kith-survey-XXXXXX").string();
};

}  // namespace

TEST_CASE("path survey: tells a missing path, an empty folder, data and a file apart") {
  const Folder top;
  const auto found = [&](const std::string& below) {
    return survey_path(top.path + below, {}).presence;
  };
  CHECK(found("/none") == Presence::kMissing);
  fs::create_directory(top.path + "/lost+found");
  CHECK(found("") == Presence::kEmpty);
  std::ofstream(top.path + "/.rows") << "12345";
  CHECK(found("") == Presence::kData);
  CHECK(found("/.rows") == Presence::kFile);
  CHECK(found("/.rows/below") == Presence::kMissing);
  CHECK(survey_path(top.path, {}).bytes == -1);
}

TEST_CASE("path survey: a measurement follows no link") {
  const Folder top;
  fs::create_directories(top.path + "/a/b");
  std::ofstream(top.path + "/a/b/rows") << std::string(1000, 'x');
  fs::create_directory_symlink("..", top.path + "/a/loop");
  const StorageFacts facts = survey_path(top.path, 10s);
  CHECK(facts.bytes >= 1000);
  CHECK(facts.bytes < 1100);
  CHECK_FALSE(facts.partial);
  CHECK(survey_path(top.path, 1ns).partial);
}

TEST_CASE("path survey: checkouts have the same content, whatever their times and clones") {
  const Folder a;
  const Folder b;
  for (const std::string& top : {a.path, b.path}) {
    fs::create_directories(top + "/.git");
    fs::create_directories(top + "/html");
    std::ofstream(top + "/.git/index") << top;
    std::ofstream(top + "/html/index") << "12345";
    fs::create_symlink("html", top + "/current");
  }
  fs::last_write_time(a.path + "/html/index", fs::file_time_type::clock::now() - 24h);
  const auto content = [](const std::string& path) { return survey_path(path, 10s, true).content; };
  REQUIRE(content(a.path) != 0);
  REQUIRE(content(a.path) == content(b.path));
  CHECK(content(a.path + "/html/index") == content(b.path + "/html/index"));
  CHECK(survey_path(a.path, 10s).content == 0);
  CHECK(survey_path(a.path, 1ns, true).content == 0);
  SUBCASE("another byte") std::ofstream(b.path + "/html/index") << "12346";
  SUBCASE("another name") fs::rename(b.path + "/html", b.path + "/site");
  SUBCASE("another file") std::ofstream(b.path + "/empty").close();
  SUBCASE("repositories without a working tree") {
    for (const std::string& top : {a.path, b.path})
      for (const char* name : {"/html", "/current"}) fs::remove_all(top + name);
  }
  CHECK(content(a.path) != content(b.path));
}

TEST_CASE("path survey: a volume is written to by a new file, and not by those of an image") {
  const Folder top;
  const std::string data = top.path + "/_data";
  fs::create_directories(data + "/conf");
  std::ofstream(data + "/conf/default") << "of the image";
  fs::last_write_time(data + "/conf/default", fs::file_time_type::clock::now() - 24h);
  std::ofstream(data + "/conf/mount-point").close();
  CHECK_FALSE(survey_path(data, 10s).written);
  SUBCASE("a new file") std::ofstream(data + "/conf/rows") << "x";
  SUBCASE("an old file that has arrived long after the volume's creation") {
    fs::last_write_time(top.path, fs::file_time_type::clock::now() - 1h);
  }
  CHECK(survey_path(data, 10s).written);
}

TEST_CASE("path survey: cluster file systems and virtiofs are shared storage") {
  for (const char* type : {"nfs4", "cifs", "ceph", "fuse.ceph-fuse", "fuse.glusterfs", "virtiofs"})
    CHECK(network_file_system(type));
  for (const char* type : {"ext4", "zfs", "none", "fuse.mergerfs", "fuse."})
    CHECK_FALSE(network_file_system(type));
}

TEST_CASE("path survey: finds the innermost mount, also with a space in its name") {
  const std::string table =
      "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
      "2 1 0:40 / /mnt/my\\040nas rw shared:3 - nfs4 nas:/export rw\n"
      "3 1 8:17 /sub /mnt/my rw - xfs /dev/sdb1 rw\n"
      "5 1 0:50 / /tmp rw - tmpfs tmpfs rw\n"
      "6 5 8:1 /x /tmp/x rw - ext4 /dev/sda1 rw\n"
      "7 5 0:50 /private /tmp rw - tmpfs tmpfs rw\n";
  CHECK(mount_of("/tmp/x/y", table).root == "/private");
  CHECK(mount_of("/mnt/my nas/films", table).type == "nfs4");
  CHECK(mount_of("/mnt/my/films", table).root == "/sub");
  CHECK(mount_of("/mnt/mystery", table).point == "/");
  CHECK(mount_of("/mnt", "not a table").point.empty());
}

TEST_CASE("path pool: hung mounts delay no other path, and take one thread each") {
  Loop loop;
  std::promise<void> repair;
  const auto looks = std::make_shared<std::atomic<size_t>>(0);
  bool recovered = false;
  PathPool pool(
      loop,
      [repaired = repair.get_future().share(), looks](const std::string& path, Duration, bool) {
        if (path.starts_with("/nfs")) {
          ++*looks;
          repaired.wait();
        }
        return StorageFacts{Presence::kData};
      },
      200ms, [&] { recovered = true; });
  const auto look_at = [&](const std::vector<std::string>& paths) {
    std::map<std::string, Presence> found;
    for (const std::string& path : paths)
      pool.look(path, {}, [&found, path](const StorageFacts& one) { found[path] = one.presence; });
    REQUIRE(loop.run_until([&] { return found.size() == paths.size(); }, 20s));
    return found;
  };
  std::vector<std::string> paths;
  for (size_t i = 0; i <= PathPool::kMaxRunning; ++i) paths.push_back("/nfs/" + std::to_string(i));
  paths.emplace_back("/local");
  for (int round = 0; round < 3; ++round) {
    const auto found = look_at(paths);
    CHECK(found.at("/nfs/0") == Presence::kSlow);
    CHECK(found.at("/local") == Presence::kData);
  }
  CHECK(*looks == PathPool::kMaxRunning + 1);
  repair.set_value();
  REQUIRE(loop.run_until([&] { return recovered; }, 20s));
  size_t tries = 0;
  while (look_at(paths).at("/nfs/0") != Presence::kData) REQUIRE(++tries < 100'000);
}

}  // namespace kith
