#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "base/json.h"
#include "copier/tree/files.h"
#include "protected_host/gate_script.h"

namespace kith::protected_host {
namespace {

/// The real script in a folder of its own, in front of a runc that prints its arguments.
struct GateBench {
  GateBench() {
    REQUIRE(mkdtemp(top.data()) != nullptr);
    const GateRule rule{"host-nas",
                        {"blog"},
                        {"loose"},
                        {{StorageItem::Kind::kPath, "/srv/it's $(a) & \"b\""}},
                        "it runs on \"nuc\", see `kith status`",
                        {{"blog", {{StorageItem::Kind::kVolume, "blog_db"}}},
                         {"wiki", {{StorageItem::Kind::kPath, "/srv/wiki"}}}},
                        {"c9"}};
    units = gate_script({rule}, top + "/docker", top + "/run");
    put("gate/runc", units);
    put("real/runc", "#!/bin/sh\necho \"$@\"\n");
  }
  ~GateBench() { (void)copier::remove_tree(top); }
  GateBench(const GateBench&) = delete;
  GateBench& operator=(const GateBench&) = delete;

  void put(const std::string& name, const std::string& text = {}) const {
    const std::filesystem::path path = top + "/" + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
    std::filesystem::permissions(path, std::filesystem::perms::owner_all);
  }
  [[nodiscard]] bool has(const std::string& name) const {
    return std::filesystem::exists(top + "/run/host-nas/" + name);
  }
  /// What the real runc got; empty if the gate has refused.
  [[nodiscard]] std::string call(const std::string& verb) const {
    const std::string command = "cd " + top + " && PATH=$PWD/gate:$PWD/real:/usr/bin:/bin " +
                                "gate/runc --log log " + verb + " --bundle b c1 > out";
    const int status = std::system(command.c_str());  // NOLINT(cert-env33-c): it tests a script
    return status == 0 ? copier::read_file(top + "/out").value_or("") : "";
  }
  [[nodiscard]] bool creates(const std::string& record, const std::string& bundle = {}) const {
    put("docker/containers/c1/config.v2.json", record);
    put("b/config.json", bundle);
    return !call("create").empty();
  }

  std::string top = std::filesystem::temp_directory_path() / "kith-gate-XXXXXX";
  std::string units;
};

constexpr const char* kOfBlog = R"({"com.docker.compose.project":"blog"})";

TEST_CASE_FIXTURE(GateBench, "gate: without a permit it refuses just the unit's containers") {
  CHECK(call("create") == "--log log create --bundle b c1\n");
  CHECK(creates(R"({"com.docker.compose.project":"blog2","Name":"/loose2"})"));
  CHECK_FALSE(creates(kOfBlog));
  CHECK(copier::read_file(top + "/log").value_or("") ==
        R"({"level":"error","msg":"kith: it runs on \"nuc\", see `kith status`"})"
        "\n");
  CHECK(has("refused/c1"));
  CHECK_FALSE(call("kill").empty());
  CHECK_FALSE(creates(R"({"Name":"/loose"})"));
  CHECK_FALSE(creates(R"({"ID":"c9"})"));
  CHECK(creates(R"({"ID":"c91"})"));
  const std::string mount = R"({"source":"/srv/it's $(a) \u0026 \"b\")";
  CHECK_FALSE(creates("{}", mount + "/db\""));
  CHECK(creates("{}", mount + "2\""));
}

TEST_CASE_FIXTURE(GateBench, "gate: what passes is registered, and cannot start once it is shut") {
  for (const char* name : {"permit", "open/blog", "live/other", "fresh/other", "../exec-waits"})
    put(std::string("run/host-nas/") + name);
  for (const char* name : {"data/definitions/other", "data/fresh/host-nas/other"}) put(name);
  std::filesystem::create_symlink(top + "/data/definitions", top + "/run/definitions");
  REQUIRE(creates(kOfBlog));
  CHECK(has("live/c1"));
  CHECK(has("fresh/c1.blog"));
  CHECK(std::filesystem::remove(top + "/data/fresh/host-nas/c1.blog"));
  std::filesystem::remove(top + "/run/host-nas/live/c1");
  REQUIRE(creates(R"({"Source":"/volumes/blog_db/_data"})"));
  CHECK_FALSE(std::filesystem::exists(top + "/data/fresh/host-nas/c1.blog"));
  CHECK_FALSE(call("start").empty());
  CHECK(call("exec") == "--log log exec --ignore-paused --bundle b c1\n");
  std::filesystem::remove(top + "/run/host-nas/permit");
  CHECK(call("start").empty());
  CHECK(call("exec") == "--log log exec --bundle b c1\n");
}

TEST_CASE_FIXTURE(GateBench,
                  "gate: a container needs the permit of each project whose data it uses") {
  for (const char* name : {"permit", "open/blog", "live/other", "fresh/other"})
    put(std::string("run/host-nas/") + name);
  const std::string of_wiki = R"({"source":"/srv/wiki/pages"})";
  CHECK_FALSE(creates(kOfBlog, of_wiki));
  CHECK(copier::read_file(top + "/log").value_or("").find("project wiki waits") !=
        std::string::npos);
  CHECK(has("refused/c1"));
  CHECK_FALSE(has("live/c1"));
  put("run/host-nas/open/wiki");
  REQUIRE(creates("{}", of_wiki));
  CHECK(has("fresh/c1.wiki"));
  CHECK_FALSE(has("fresh/c1.blog"));
  std::filesystem::remove(top + "/run/host-nas/live/c1");
  REQUIRE(creates("{}", R"({"source":"/var/lib/docker/volumes/blog_db/_data"})"));
  CHECK(has("fresh/c1.blog"));
}

TEST_CASE_FIXTURE(GateBench, "gate: no permit covers a mount of a standby copy") {
  for (const char* name : {"permit", "open/blog", "live/other", "fresh/other"})
    put(std::string("run/host-nas/") + name);
  CHECK_FALSE(
      creates(kOfBlog, R"({"source":"/srv/.kith-standby-it's $(a) \u0026 \"b\"/copy/db"})"));
  CHECK(copier::read_file(top + "/log").value_or("").find("standby copy") != std::string::npos);
  CHECK_FALSE(has("refused/c1"));
}

std::string of_compose(const std::string& directory, const Json& changes = Json::object()) {
  Json labels = {{"com.docker.compose.oneoff", "False"},
                 {"com.docker.compose.project", "shop"},
                 {"com.docker.compose.project.config_files", directory + "/compose.yaml"},
                 {"com.docker.compose.project.working_dir", directory},
                 {"com.docker.compose.service", "my.db"}};
  labels.update(changes);
  return dump({{"Config", {{"Labels", labels}}}});
}

TEST_CASE_FIXTURE(GateBench, "gate: of a converted project it refuses only a second instance") {
  const std::string folder = top + "/it's $(a) \\ *";
  const std::string plain = top + "/shop";
  put("shop/compose.yaml");
  std::filesystem::create_directory_symlink("shop", top + "/link");
  const std::string bare = gate_script({}, top + "/docker", top + "/run");
  const std::string section = converted_section(
      {{"shop_my-db", plain}, {"odd_my-db", folder}, {"quoted_my-db", "/srv/\"a\"\nb"}});
  put("gate/runc", with_converted_section(bare, section));
  CHECK(creates("{}"));
  CHECK_FALSE(creates(of_compose(plain)));
  const Json said = parse_json(copier::read_file(top + "/log").value_or("")).value_or(Json());
  CHECK(text_of(member(said, "msg")).starts_with("kith: shop_my-db is a service of kith"));
  CHECK(call("exec") == "--log log exec --bundle b c1\n");
  CHECK_FALSE(creates(of_compose(top + "/link")));
  CHECK_FALSE(creates(of_compose(folder, {{"com.docker.compose.project", "odd"}})));
  CHECK_FALSE(creates(of_compose("/srv/\"a\"\nb", {{"com.docker.compose.project", "quoted"}})));
  CHECK(creates(of_compose(plain + "2")));
  CHECK(creates(of_compose(plain, {{"com.docker.compose.project", "shop2"}})));
  CHECK(creates(of_compose(plain, {{"com.docker.compose.service", "tool"}})));
  CHECK(creates(of_compose(plain, {{"com.docker.compose.oneoff", "True"}})));
  CHECK(creates(of_compose(plain, {{"io.kith.task", "t1"}})));
  put(std::string("run/") + kGivenBack + "c1");
  CHECK(creates(of_compose(plain)));
}

TEST_CASE_FIXTURE(GateBench, "gate: the rules of units and of converted projects change apart") {
  const std::string section = converted_section({{"shop_my-db", "/srv/shop"}});
  const std::string both = with_converted_section(
      with_converted_section(units, converted_section({{"old_db", "/srv/old"}})), section);
  CHECK(converted_section_in(both) == section);
  CHECK(guards_service(both, "shop_my-db"));
  CHECK_FALSE(guards_service(both, "shop_my"));
  CHECK_FALSE(guards_service(both, "old_db"));
  CHECK(with_converted_section(both, {}) == units);
  CHECK(with_converted_section(gate_script({}, "/docker", "/run"), {}).empty());
  put("gate/runc", both);
  CHECK_FALSE(creates(kOfBlog));
  CHECK_FALSE(creates(of_compose("/srv/shop")));
  CHECK(creates(of_compose("/srv/other")));
}

}  // namespace
}  // namespace kith::protected_host
