#include "volumes/tree/inventory.h"

#include <doctest/doctest.h>
#include <fcntl.h>

#include <filesystem>

#include "trees.h"

namespace kith::volumes {
namespace {

namespace fs = std::filesystem;

struct WatchedTrees : Trees {
  void watch() {
    Manifest scanned({7});
    Applier unused({});
    REQUIRE(scan(scanned, {copy_fd.get()}, unused));
    inventory = std::make_shared<Inventory>(scanned, 0);
  }
  void round() {
    Applier applier({copy_fd.get()}, {inventory});
    send(applier);
    REQUIRE(applier.sync());
  }
  std::shared_ptr<Inventory> inventory;
};

void overwrite_start(const std::string& path) {
  REQUIRE(write_at(Fd(open(path.c_str(), O_WRONLY)).get(), as_bytes(std::string("changed")), 0));
}

}  // namespace

TEST_CASE("inventory: the copier's own changes raise no suspicion") {
  for (uint64_t seed = 1; seed <= 15; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    WatchedTrees trees;
    change_randomly(trees, 60, rng);
    trees.copy_directly();
    trees.watch();
    for (int round = 0; round < 4; ++round) {
      change_randomly(trees, 25, rng);
      Applier applier({trees.copy_fd.get()}, {trees.inventory});
      REQUIRE(Imager(trees.manifest, {trees.source_fd.get()}).pass(applier, {}));
      change_randomly(trees, 25, rng);
      trees.send(applier);
      REQUIRE(applier.sync());
      REQUIRE(trees.inventory->check_all(trees.copy_fd.get()));
    }
  }
}

TEST_CASE("inventory: damage is found, and a patch does not hide it") {
  const std::map<std::string, void (*)(const std::string&)> damages = {
      {"removed", [](const std::string& path) { fs::remove(path); }},
      {"folder removed", [](const std::string& path) { fs::remove_all(split_path(path).first); }},
      {"truncated", [](const std::string& path) { fs::resize_file(path, kBlock); }},
      {"altered", overwrite_start},
      {"altered under its old time", [](const std::string& path) {
         const auto time = fs::last_write_time(path);
         overwrite_start(path);
         fs::last_write_time(path, time);
       }}};
  for (const auto& damage : damages)
    for (const bool patched : {false, true}) {
      CAPTURE(damage.first);
      CAPTURE(patched);
      WatchedTrees trees;
      fs::create_directory(trees.source + "/base");
      REQUIRE(replace_file(trees.source + "/base/rows", std::string(4 * kBlock, 'x')));
      trees.copy_directly();
      trees.watch();
      REQUIRE(trees.inventory->check_all(trees.copy_fd.get()));
      damage.second(trees.copy + "/base/rows");
      if (patched) overwrite_start(trees.source + "/base/rows");
      trees.round();
      CHECK(trees.inventory->trusted() == !patched);
      CHECK_FALSE(trees.inventory->check_all(trees.copy_fd.get()));
    }
}

}  // namespace kith::volumes
