#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <map>

#include "agent/identity_file.h"
#include "copier/tree/files.h"
#include "gossip/shared_ring.h"
#include "setup/file_changes.h"
#include "setup/invitation.h"
#include "setup/joining.h"
#include "setup/layout.h"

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
          copier::read_file(entry.path()).value_or("folder");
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
  using enum EncryptSetting;
  for (const EncryptSetting setting : {kAuto, kAll, kPerNetwork}) {
    from.overlay.encrypt = setting;
    CHECK(read_config(write_invitation(from))->overlay.encrypt == setting);
  }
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

TEST_CASE("invitation: a single-use one needs an issuer, its addresses and the cluster's name") {
  const SingleUse whole = single_use();
  CHECK(std::get<SingleUse>(*read_invitation(write_invitation(whole))) == whole);
  std::vector<SingleUse> bad(5, whole);
  bad[0].issuer = {};
  bad[1].addresses.clear();
  bad[2].addresses.resize(kMaxIssuerAddresses + 1, whole.addresses.front());
  bad[3].addresses.front().port = 0;
  bad[4].cluster.clear();
  for (const SingleUse& one : bad) {
    const auto read = read_invitation(write_invitation(one));
    REQUIRE_FALSE(read);
    CHECK(read.error().message.starts_with("the invitation is damaged"));
  }
}

TEST_CASE("invitation: one in the format of kith 0.3.0 is still read") {
  const auto config = read_config(
      "kith1-"
      "Y2x1c3RlcjogImxhYiIKa2V5OiAzbGg4UTkyOEtwYUk1bytTNE9aSlRtSG1rMEExclZtQ3lWV1NoZlUvMWRrPQpq"
      "b2luOiBbIjEwLjc3LjAuMTo3MTE3Il0K9n9E40dV6Fg=");
  REQUIRE(config);
  CHECK(config->cluster == "lab");
  CHECK(config->join.front() == "10.77.0.1:7117");
}

TEST_CASE("joining: a removed host keeps its state and settings, and gets the cluster's key") {
  const Folder folder;
  const std::string data = folder.path;
  const std::string path = folder.path / "kith.yaml";
  const std::string before = "cluster: home\nkey_file: /gone\njoin: []\nnode: {name: '007'}\n";
  const NodeId old = load_identity(data)->id();
  const ClusterKey first = ClusterKey::generate();
  REQUIRE(save_ring(data, SharedRing(first).encode()));
  REQUIRE(copier::replace_file(folder.path / "state.db", "rows"));
  const Config shared = inviting();
  const auto kept = retire_identity(data, "removed");
  REQUIRE(kept);
  CHECK(load_identity(*kept)->id() == old);
  CHECK(load_identity(data)->id() != old);
  CHECK(copier::read_file(*kept + "/state.db").value_or("") == "rows");
  CHECK(load_ring(data).empty());
  CHECK(load_backup_keys(data) == std::vector{first});
  REQUIRE(copier::replace_file(path, rejoined_config(before, shared, false).value_or("")));
  const auto after = load_config(path);
  REQUIRE(after);
  CHECK(after->key == shared.key);
  CHECK(after->join == shared.join);
  CHECK(after->node.name == "007");
}

TEST_CASE("prefix: it is normalised, and refused where a unit or a script would misread it") {
  CHECK(parse_prefix("/mnt//pool/x/../kith/").value_or("") == "/mnt/pool/kith");
  for (const char* bad : {"", "/", "opt", "/a b", "/a%h", "/$a", "/a'", "/a\nb", "/tmp",
                          "/var/tmp/a", "/opt/../tmp/a"})
    CHECK_FALSE_MESSAGE(parse_prefix(bad), bad);
  for (const Init init : {Init::kSystemd, Init::kOpenRc})
    for (const ServiceFile& unit : Layout{init, "/opt/kith"}.units())
      CHECK(unit.text.find("/usr/local/bin") == std::string::npos);
}

TEST_CASE("file changes: undoing restores every file and folder, and keeping leaves no spare") {
  const Folder folder;
  REQUIRE(copier::replace_file(folder.path / "program", "old"));
  REQUIRE(copier::replace_file(folder.path / "unit", "unit"));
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
  std::vector<ServiceFile> all = Layout{}.units();
  all.push_back(Layout{Init::kSystemd, "/opt/kith"}.units().front());
  all.push_back(Layout{Init::kOpenRc}.units().front());
  for (const ServiceFile& unit : all) {
    CHECK(is_unedited_unit(unit.text));
    CHECK_FALSE(is_unedited_unit("# mine\n" + unit.text));
    CHECK_FALSE(is_unedited_unit(unit.text + "Alias=mine.service\n"));
  }
  CHECK_FALSE(is_unedited_unit(""));
}

}  // namespace kith::setup
