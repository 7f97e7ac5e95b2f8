#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "../io/fixture.h"
#include "agent/identity_file.h"
#include "lease/wire.h"
#include "state/voters_doc.h"
#include "store/persist.h"

namespace kith {
namespace {

std::set<std::string> names_in(const std::string& folder) {
  std::set<std::string> out;
  for (const auto& entry : std::filesystem::directory_iterator(folder))
    out.insert(entry.path().filename().string());
  return out;
}

}  // namespace

TEST_CASE("data_dir: the address of an earlier release is kept, and that of a new node is not") {
  const test::TempDir dir;
  const std::string data = dir.path("a");
  std::filesystem::create_directory(data);
  CHECK_FALSE(address_is_kept(data));
  REQUIRE(load_identity(data));
  CHECK(address_is_kept(data));  // 0.1.0 and 0.2.0 store no address
  std::ofstream(data + "/address") << "10.0.2.15\n";
  CHECK(address_is_kept(data));
  for (const bool kept : {false, true}) {
    REQUIRE(save_address(data, "10.0.2.15", kept));
    CHECK(load_address(data) == "10.0.2.15");
    CHECK(address_is_kept(data) == kept);
  }
}

TEST_CASE("data_dir: emptied of what is kith's, and of that alone") {
  test::TempDir dir;
  const std::string data = dir.path("b");
  const auto use = [&] {
    auto database = Database::open(data, "home", {});
    REQUIRE(database);
    REQUIRE(load_identity(data));
    REQUIRE(save_epoch(data, 3));
    REQUIRE(save_votes(data, {{voters_key(9), {1}}}));
    std::ofstream(data + "/state.db.corrupt-17") << "x";
    std::ofstream(data + "/key.new") << "half";
  };
  use();
  CHECK(names_in(data).size() >= 6);
  REQUIRE(empty_data_dir(data));
  CHECK_FALSE(std::filesystem::exists(data));

  use();
  std::ofstream(data + "/notes.txt") << "not kith's";
  std::ofstream(data + "/state.db.bak") << "nor that";
  std::ofstream(data + "/voters-of-1998") << "nor that";
  std::filesystem::create_directories(data + "/ring.new/full");
  REQUIRE(empty_data_dir(data));
  CHECK(names_in(data) ==
        std::set<std::string>{"notes.txt", "ring.new", "state.db.bak", "voters-of-1998"});
  std::filesystem::remove_all(data);

  const Status gone = empty_data_dir(dir.path("a"));
  REQUIRE_FALSE(gone);
  CHECK(gone.error().message.find(dir.path("a")) != std::string::npos);
}

TEST_CASE("data_dir: what a voter said outlives a lost database, and is not guessed") {
  test::TempDir dir;
  const std::string data = dir.path("a");
  std::filesystem::create_directories(data);
  const std::string key = voters_key(9);
  const auto state = [](uint64_t number, uint64_t promised) {
    SuccessionState out;
    out.base.number = number;
    for (uint8_t i = 1; i <= 3; ++i) out.base.voters.emplace_back().key[0] = i;
    out.promised.counter = promised;
    return encode(out);
  };
  using Meta = std::map<std::string, Bytes>;
  const auto restored = [&](Meta meta) {
    const auto unreadable = restore_votes(data, meta);
    REQUIRE(unreadable);
    CHECK(unreadable->empty());
    return meta;
  };
  CHECK(restored({}).empty());
  REQUIRE(save_votes(data, {{key, state(255, 7)}, {"epoch", {1}}}));
  CHECK(restored({}) == Meta{{key, state(255, 7)}});
  // The later of the two, and the other side has it from then on.
  CHECK(restored({{key, state(255, 6)}}) == Meta{{key, state(255, 7)}});
  CHECK(restored({{key, state(256, 1)}}) == Meta{{key, state(256, 1)}});
  CHECK(restored({}) == Meta{{key, state(256, 1)}});

  const std::string path = data + "/voters-" + key.substr(kVotersPrefix.size());
  std::string text;
  std::ifstream(path) >> text;
  text[15] = '7';  // of the list's number
  std::string_view now = text;
  SUBCASE("a digit is another") {}
  SUBCASE("half of it is there") {
    now = now.substr(0, 40);
  }
  SUBCASE("nothing is left in it") {
    now = {};
  }
  std::ofstream(path) << now;
  Meta meta;
  const auto unreadable = restore_votes(data, meta);
  REQUIRE(unreadable);
  CHECK(*unreadable == path);
  REQUIRE(meta.contains(key));
  CHECK_FALSE(meta[key].empty());
  CHECK_FALSE(decode_succession_state(meta[key]));
  // The database knows, and mends it.
  CHECK(restored({{key, state(3, 1)}}) == Meta{{key, state(3, 1)}});
  CHECK(restored({}) == Meta{{key, state(3, 1)}});
}

}  // namespace kith
