#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <map>

#include "agent/setup/file_changes.h"
#include "agent/setup/invitation.h"
#include "agent/setup/layout.h"
#include "gossip/key_ring.h"
#include "volumes/tree/files.h"

namespace kith::setup {
namespace {

namespace fs = std::filesystem;

Config inviting() {
  Config config;
  config.cluster = "a \"b\": #c\\\n\xc3\xa9";
  config.key = ClusterKey::generate().secret;
  config.join = {"10.0.0.1:7200", "[fd00::1]:7200"};
  config.data_dir = "/srv/kith";
  config.node.name = "nas";
  config.node.address = "10.0.0.1";
  config.engine.docker_socket.clear();
  config.gossip = {7200, "wan", {{"suspicion_min_ms", 4000}}};
  config.overlay.pool = *Ipv4Prefix::parse("172.28.0.0/14");
  config.overlay.port = 7201;
  return config;
}

SingleUse single_use() {
  return {ClusterKey::generate(),
          Identity::generate().id(),
          WallTime{1'800'000'000'000},
          {{"nas.example.org", 7117}, {"fd00::1", 7200}},
          "a, b\nc"};
}

Result<Config> read_config(std::string_view line) {
  const auto read = read_invitation(line);
  if (!read) return fail(read.error());
  return std::get<Config>(*read);
}

struct Folder {
  Folder() { fs::create_directory(path); }
  ~Folder() { fs::remove_all(path); }
  [[nodiscard]] std::map<std::string, std::string> contents() const {
    std::map<std::string, std::string> all;
    for (const auto& entry : fs::recursive_directory_iterator(path))
      all[entry.path().lexically_relative(path)] =
          volumes::read_file(entry.path()).value_or("folder");
    return all;
  }
  fs::path path = fs::temp_directory_path() / ("kith-setup-" + std::to_string(getpid()));
};

}  // namespace

TEST_CASE("invitation: it carries what all hosts share, and nothing of the inviting host") {
  Config from = inviting();
  const auto got = read_config(write_invitation(from));
  REQUIRE(got);
  CHECK(got->cluster == from.cluster);
  CHECK(got->key == from.key);
  CHECK(got->join == from.join);
  CHECK(got->gossip.port == 7200);
  CHECK(got->gossip.profile == "wan");
  CHECK(got->gossip.knobs == from.gossip.knobs);
  CHECK(got->overlay.pool == from.overlay.pool);
  CHECK(got->overlay.port == 7201);
  CHECK(got->node.name == "auto");
  CHECK(got->node.address == "auto");
  CHECK(got->data_dir == "/var/lib/kith");
  CHECK_FALSE(got->engine.docker_socket.empty());
  from.node.address = "10.0.0.0/24";
  CHECK(read_config(write_invitation(from))->node.address == "10.0.0.0/24");
}

TEST_CASE("invitation: wrapped lines are read, and every truncation or typo is refused") {
  std::string line;
  SUBCASE("with the key") {
    line = write_invitation(inviting());
  }
  SUBCASE("single use") {
    line = write_invitation(single_use());
  }
  CHECK(read_invitation(" " + line.substr(0, 80) + "\r\n" + line.substr(80) + "\n"));
  line.erase(line.find_last_not_of('=') + 1);
  for (size_t size = 1; size < line.size(); ++size) {
    const auto cut = read_invitation(line.substr(0, size));
    REQUIRE_FALSE(cut);
    CHECK(cut.error().message.starts_with("the invitation is truncated"));
    std::string typo = line;
    typo[size - 1] = typo[size - 1] == 'A' ? 'B' : 'A';
    CHECK_FALSE(read_invitation(typo));
  }
  CHECK(read_invitation("\n").error().message.starts_with("the invitation is empty"));
  CHECK(read_invitation("SWMTKN-1-abc")
            .error()
            .message.starts_with("the input is not an invitation"));
}

TEST_CASE("file changes: undoing restores every file and folder, and keeping leaves no spare") {
  const Folder folder;
  REQUIRE(volumes::replace_file(folder.path / "program", "old"));
  REQUIRE(volumes::replace_file(folder.path / "unit", "unit"));
  const auto before = folder.contents();
  const auto change = [&](FileChanges& files) {
    REQUIRE(files.write(folder.path / "program", "new", 0755));
    REQUIRE(files.write(folder.path / "etc/kith/config", "key", 0600));
    REQUIRE(files.remove(folder.path / "unit"));
    REQUIRE(files.remove(folder.path / "absent"));
    CHECK_FALSE(files.write(folder.path / "program/below", "", 0600));
  };
  FileChanges files;
  change(files);
  CHECK(files.undo());
  CHECK(folder.contents() == before);
  change(files);
  files.keep();
  CHECK(folder.contents() == std::map<std::string, std::string>{{"program", "new"},
                                                                {"etc", "folder"},
                                                                {"etc/kith", "folder"},
                                                                {"etc/kith/config", "key"}});
  CHECK(fs::status(folder.path / "etc/kith/config").permissions() == fs::perms(0600));
}

TEST_CASE("units: an edit is recognised wherever it is") {
  for (const Unit& unit : own_units()) {
    CHECK(is_unedited_unit(unit.text));
    CHECK_FALSE(is_unedited_unit("# mine\n" + unit.text));
    CHECK_FALSE(is_unedited_unit(unit.text + "Alias=mine.service\n"));
  }
  CHECK_FALSE(is_unedited_unit(""));
}

}  // namespace kith::setup
