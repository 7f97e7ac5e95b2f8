// How commands find the project that is meant.

#include <filesystem>
#include <fstream>

#include "scripted_agent.h"

namespace kith::project_name_test {

using doctest::Contains;
using Words = std::vector<std::string>;

/// The projects blog, db and shop. shop has a service that is also called db.
struct Projects {
  Projects() {
    for (const std::string name : {"blog_web", "db_main", "shop_db", "shop_web"}) {
      const std::string stack = name.substr(0, name.find('_'));
      const Json labels = {{"com.docker.stack.namespace", stack}};
      agent.answers["/services?" + stack].push_back(
          {{"ID", name}, {"Spec", {{"Name", name}, {"Labels", labels}}}});
      agent.answers["/kith/v1/containers"].push_back(
          {{"service", name}, {"slot", name + ".1"}, {"state", "running"}});
      agent.answers["/kith/v1/schedules"].push_back({{"service", name}, {"project", stack}});
    }
    agent.answers["/services"] = Json::array();
    std::filesystem::current_path(folder.path("."));
  }
  Projects(const Projects&) = delete;
  Projects& operator=(const Projects&) = delete;
  ~Projects() { std::filesystem::current_path(before); }

  static void enter_shop(const char* services = "{db: {image: a}, web: {image: a}}") {
    std::ofstream("compose.yaml") << "name: shop\nservices: " << services << "\n";
  }
  std::string error(const Words& words) { return agent.run(words).error; }

  std::filesystem::path before = std::filesystem::current_path();
  test::TempDir folder;
  test::ScriptedAgent agent;
};

TEST_CASE("project names: each command takes -p, and a plain name") {
  for (const Words& command : std::vector<Words>{{"protect"},
                                                 {"deploy"},
                                                 {"diff"},
                                                 {"drill"},
                                                 {"eject"},
                                                 {"down"},
                                                 {"stop"},
                                                 {"start"},
                                                 {"restart"},
                                                 {"ps"},
                                                 {"logs"},
                                                 {"snapshot", "create"},
                                                 {"snapshot", "ls"},
                                                 {"snapshot", "restore"},
                                                 {"schedule", "ls"}})
    for (const Words& name :
         std::vector<Words>{{"blog"}, {"-p", "blog"}, {"--project-name", "blog"}}) {
      Words words = command;
      words.insert(words.end(), name.begin(), name.end());
      CHECK_MESSAGE(test::kith(words, true).status == 0, command.back(), " ", name.front());
    }
  CHECK(test::kith({"drill", "blog", "-p", "shop"}, true).status == 2);
  CHECK(test::kith({"snapshot", "restore", "-p", "blog", "1a2b"}, true).status == 0);
  CHECK(test::kith({"snapshot", "restore", "-p", "blog", "shop", "1a2b"}, true).status == 2);
}

TEST_CASE_FIXTURE(Projects, "project names: outside a project's folder, a lone name is a project") {
  CHECK(error({"stop", "db"}).starts_with("Stopping db_main\n"));
  CHECK(error({"stop", "shop", "db"}).c_str() == Contains("`kith stop -p shop db`"));
  CHECK(error({"exec", "blog", "echo", "a b"}).c_str() ==
        Contains("`kith exec -p blog blog_web echo 'a b'`"));
  CHECK(error({"run", "blog", "web", "id"}).c_str() == Contains("`kith run -p blog web id`"));
}

TEST_CASE_FIXTURE(Projects, "project names: a service of this folder takes precedence") {
  enter_shop();
  CHECK(error({"stop", "db"}).starts_with("Stopping shop_db\n"));
  CHECK(error({"stop", "shop"}).starts_with("Stopping shop_"));
  CHECK(error({"stop", "blog"}).c_str() == Contains("`kith stop -p blog`"));
  CHECK(error({"down", "db"}).c_str() == Contains("`kith down -p db`"));
  CHECK(error({"down", "blog"}).starts_with("Stopping blog_web\n"));
  enter_shop("[broken");
  for (const char* command : {"stop", "down"})
    CHECK(error({command, "db"}).find("Stopping") == std::string::npos);
}

TEST_CASE_FIXTURE(Projects, "project names: listings show all projects unless one is named") {
  enter_shop();
  for (const Words& command : std::vector<Words>{{"ps"}, {"schedule", "ls"}}) {
    Words words = command;
    CHECK(agent.run(words).out.c_str() == Contains("blog_web"));
    words.emplace_back("db");
    const std::string out = agent.run(words).out;
    CHECK(out.c_str() == Contains("db_main"));
    CHECK(out.find("_web") == std::string::npos);
    words.back() = "nosuch";
    CHECK(agent.run(words).status == 1);
  }
  CHECK(error({"schedule", "logs", "web"}).c_str() == Contains("`kith schedule run shop_web`"));
  CHECK(error({"schedule", "logs", "-p", "blog", "web"}).c_str() ==
        Contains("`kith schedule run blog_web`"));
}

TEST_CASE_FIXTURE(Projects, "project names: operation tells the project from the action") {
  agent.answers["/kith/v1/projects"].push_back({{"name", "blog"}});
  agent.answers["/kith/v1/operations"] = Json::array();
  CHECK(agent.run({"operation", "blog"}).status == 0);
  CHECK(agent.last_target == "/kith/v1/operations?project=blog");
  CHECK(error({"operation", "abort"}).c_str() ==
        Contains("is not follow, cancel or a known project"));
  CHECK(agent.run({"operation", "blog", "-p", "shop"}).status == 2);
}

TEST_CASE_FIXTURE(Projects, "project names: move tells the project from the host") {
  const auto moves = [&](const Words& words) {
    agent.run(words);
    return agent.last_target.substr(agent.last_target.find('?') + 1);
  };
  enter_shop();
  CHECK(moves({"move", "--stack", "blog", "nas"}).starts_with("name=blog&to=nas"));
  CHECK(moves({"move", "-p", "blog", "nas"}).starts_with("name=blog&to=nas"));
  CHECK(moves({"move", "--stack", "nas"}).starts_with("name=shop&to=nas"));
  CHECK(error({"move", "--stack", "blog"}).c_str() == Contains("name the host after"));
  CHECK(error({"move", "blog", "nas"}).c_str() == Contains("`kith move --stack blog nas`"));
}

TEST_CASE("help: up points to deploy, backup to snapshot, and the parser's rules are hidden") {
  CHECK(test::kith({"up", "-d"}).error.c_str() == Contains("did you mean `kith deploy`?"));
  CHECK(test::kith({"backup", "--help"}).out.c_str() ==
        Contains("no volume data; `kith snapshot`"));
  const std::string help = test::kith({"--help"}).out;
  CHECK(help.find(" backup") > help.find("\n  An export of the definitions"));
  const std::string options = test::kith({"snapshot", "restore", "--help"}).out;
  for (const char* rule : {"Excludes", "Needs", "UINT"})
    CHECK(options.find(rule) == std::string::npos);
}

}  // namespace kith::project_name_test
