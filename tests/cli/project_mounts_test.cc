#include "cli/projects/project_mounts.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "cli/projects/file_difference.h"

namespace kith::project_mounts_test {

using Names = std::vector<std::string>;

struct Project {
  Project() {
    REQUIRE(mkdtemp(folder.data()) != nullptr);
    stack.name = "blog";
    stack.directory = folder;
    stack.services.emplace_back();
    stack.read_files = {write("compose.yaml", "services:")};
  }
  ~Project() { std::filesystem::remove_all(folder); }

  std::string write(const std::string& name, const std::string& text) const {
    const std::filesystem::path path = folder + "/" + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
    return path;
  }
  void mount(const Names& names, bool read_only, Json* spec = nullptr) {
    for (const std::string& name : names)
      (spec != nullptr ? *spec : stack.services[0].spec)["TaskTemplate"]["ContainerSpec"]["Mounts"]
          .push_back({{"Type", "bind"},
                      {"Source", name.starts_with('/') ? name : folder + "/" + name},
                      {"Target", "/in"},
                      {"ReadOnly", read_only}});
  }
  /// Deploys it, and gives the mounts that are project files.
  Names deploy() {
    bundle = gather_files(stack, setting, bundle, deployed).value();
    ++bundle.version;
    Names out;
    for (const std::string& path : bundle.mounted) out.push_back(path.substr(path.rfind('/') + 1));
    return out;
  }

  std::string folder = "/var/tmp/kith-mounts-XXXXXX";
  compose::Stack stack;
  Protection setting;
  FileBundle bundle;
  Json deployed = Json::array();
};

TEST_CASE_FIXTURE(Project, "project mounts: only clear configuration is a project file") {
  for (const char* name : {"nginx.conf", "uploads.ini", "sites/a", "acme.json", "config/app.yml",
                           "own.conf", "certs/a.pem", "www/index", "www/up/a"})
    write(name, "text");
  write("empty.conf", "");
  write("media/film", {"\0", 1});
  write("large.conf", std::string(150'000, 'x'));
  mount({"nginx.conf", "sites", "config/app.yml", "media", "large.conf", "missing", "own.conf",
         "certs", "www", "/etc/hosts"},
        true);
  mount({"uploads.ini", "acme.json", "empty.conf", "config", "www/up"}, false);
  mount({"certs"}, false, &deployed[0]["Spec"]);
  setting.excluded = {folder + "/own.conf"};
  CHECK(deploy() == Names{"nginx.conf", "sites", "uploads.ini"});
  CHECK(bundle.files.size() == 5);

  mount({"."}, false);
  CHECK(deploy().empty());
  CHECK(bundle.files.empty());
}

TEST_CASE_FIXTURE(Project, "project mounts: a path keeps its class until it outgrows the limit") {
  write("a.conf", "text");
  write("b.conf", "");
  mount({"a.conf", "b.conf"}, false);
  CHECK(deploy() == Names{"a.conf"});
  write("b.conf", "text");
  std::filesystem::remove(folder + "/a.conf");
  CHECK(deploy() == Names{"a.conf"});
  CHECK(file_at(bundle.files, folder + "/a.conf").text() == "text");
  write("a.conf", std::string(kMaxProjectBytes + 1, 'x'));
  CHECK(deploy().empty());

  stack.read_files.insert(write("large.env", std::string(kMaxProjectBytes + 1, 'x')));
  const auto refused = gather_files(stack, setting, bundle, deployed);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.ends_with("--exclude " + folder + "/large.env`"));
}

TEST_CASE("file difference: it shows only the lines that differ") {
  const auto file = [](std::string_view text) {
    return ProjectFile{.kind = ProjectFile::Kind::kFile, .content = to_base64(as_bytes(text))};
  };
  CHECK(file_difference(file("a\nb\nc\n"), file("a\nB\nc\nd\n")) ==
        "\n    - 2: b\n    + 2: B\n    + 4: d");
  CHECK(file_difference(file(""), file(std::string(1000, '\n'))).ends_with("+ 40: \n    and more"));
}

}  // namespace kith::project_mounts_test
