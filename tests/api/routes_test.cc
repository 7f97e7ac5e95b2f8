// Every row of both route tables, as an unauthenticated client sees it.

#include <set>

#include "server_fixture.h"

namespace kith::test {
namespace {

/// A cluster with the word PRIVATE wherever a user's private text can end up.
struct Marked : Bench {
  Marked() {
    const std::string spec =
        R"({"Name":"web","Labels":{"auth":"PRIVATE"},"TaskTemplate":{"ContainerSpec":{"Image":"i",)"
        R"("Env":["A=PRIVATE"],"Command":["PRIVATE"],"Args":["PRIVATE"],)"
        R"("Healthcheck":{"Test":["CMD","PRIVATE"]}}},"Mode":{"Replicated":{"Replicas":3}}})";
    REQUIRE(ask("POST", "/services/create", spec, {{"X-Registry-Auth", "PRIVATE0"}}).status == 201);
    for (const char* target : {"/secrets/create", "/configs/create"})
      REQUIRE(ask("POST", target, R"({"Name":"web","Data":"PRIVATE0"})").status == 201);
    cluster.step();
    cluster.step();
    mark_failures();
    for (const char* key : {"service/web", "config/web", "secret/web", "future/web"})
      for (const std::string& body :
           {to_json(cluster.service("web").doc), std::string(R"({"data":"PRIVATE"})"),
            std::string(R"({"data":"PRIVATE)")})
        cluster.lost.push_back({key, {}, "ant", {}, "bee", body, "edited on both sides"});
  }

  void mark_failures() {
    std::vector<TaskRecord>& tasks = cluster.raw_tasks();
    tasks.at(0).error = "PRIVATE: executable file not found";
    tasks.at(0).message = "stopping: PRIVATE";
    tasks.at(1).error = "no suitable node (nas and nuc: drained; pi: refused: PRIVATE)";
    tasks.at(1).message = kUnscheduledMessage;
    tasks.at(2).error = "task: non-zero exit (3)";
    tasks.at(2).exit_code = 3;
    ServiceEntry& web = cluster.service("web");
    RolloutDoc rollout;
    rollout.id = web.doc.rollout = {Stamp{1}, cluster.self(), 0};
    rollout.failed.indexes = {1};
    rollout.failure.error = "PRIVATE";
    web.rollout = std::make_shared<const RolloutDoc>(rollout);
    cluster.explanation = {"web.1",
                           tasks.at(1).error,
                           {{"ant", "ready", "term 1, failed: PRIVATE"}},
                           {{"ant", false, "refused: PRIVATE"}}};
    cluster.emit(
        {{1}, "task", "failed", "id", "web.1", "web.1 failed on ant: PRIVATE", {{"node", "ant"}}});
  }

  HttpResponse ask_public(const std::string& method, const std::string& target) {
    return ask(method, target, {}, {{"Host", "localhost"}}, true);
  }
};

std::vector<Route> routes_with(Access access) {
  std::vector<Route> out;
  for (const auto& table : {NativeApi::routes(), DockerApi::routes()})
    for (const Route& route : table)
      if (route.access == access) out.push_back(route);
  return out;
}

std::string example_of(const Route& route) {
  std::string out;
  for (const std::string& segment : path_segments(route.path))
    out += "/" + (segment == "{slot}" ? "web.1" : segment.starts_with('{') ? "web" : segment);
  return out;
}

bool is_marked(const HttpResponse& response) {
  return response.body.find("PRIVATE") != std::string::npos;
}

TEST_CASE("routes: no public route returns private text, and the socket still does") {
  Marked bench;
  std::set<std::string> on_socket;
  for (const Route& route : routes_with(Access::kPublic)) {
    const std::string path = example_of(route);
    CAPTURE(path);
    CHECK(route.method == "GET");
    for (const char* query : {"", "?service=web"}) {
      const HttpResponse response = bench.ask_public("GET", path + query);
      CHECK(response.status == (path == "/kith/v1/monitor" ? 503 : 200));  // its tasks fail
      CHECK_FALSE_MESSAGE(is_marked(response), response.body);
    }
    if (is_marked(bench.ask("GET", path))) on_socket.insert(path_segments(path).at(2));
  }
  CHECK(on_socket ==
        std::set<std::string>{"conflicts", "containers", "events", "explain", "services", "tasks"});
}

TEST_CASE("routes: every other route is refused on the public port") {
  Marked bench;
  const std::vector<Route> routes = routes_with(Access::kAdmin);
  REQUIRE_FALSE(routes.empty());
  for (const Route& route : routes)
    for (const std::string method : {"GET", "POST", "PUT", "DELETE"}) {
      if (!route.matches_method(method)) continue;
      for (const char* prefix : {"", "/v1.44"}) {
        const std::string path = prefix + example_of(route);
        CAPTURE(path);
        const HttpResponse response = bench.ask_public(method, path);
        CHECK(response.status == (method == "GET" ? 404 : 405));
        if (method == "GET") CHECK(bench.words(response) == "page not found");
      }
    }
}

TEST_CASE("routes: the public port still shows exit codes, placement and what conflicts") {
  Marked bench;
  const Json tasks = Json::parse(bench.ask_public("GET", "/kith/v1/tasks").body);
  CHECK(
      text_of(member(tasks.at(1), "error")).starts_with("no suitable node (nas and nuc: drained;"));
  CHECK(tasks.at(2).at("error") == "task: non-zero exit (3)");
  CHECK(Json::parse(bench.ask_public("GET", "/kith/v1/conflicts").body)[0]["lost"]["name"] ==
        "web");
}

TEST_CASE("routes: no row is hidden by an earlier one") {
  for (const auto& table : {NativeApi::routes(), DockerApi::routes()})
    for (const Route& route : table) {
      const auto first = std::ranges::find_if(table, [&](const Route& other) {
        return other.matches_method(route.method) &&
               other.matches_path(path_segments(example_of(route)));
      });
      CHECK_MESSAGE(std::to_address(first) == &route, example_of(route));
    }
}

}  // namespace
}  // namespace kith::test
