// What Terraform, docker-py and the tools that manage a swarm ask of the API.

#include "server_fixture.h"
#include "state/service_spec.h"

namespace kith::test::swarm_tools_test {
namespace {

Json created(Bench& bench, const std::string& task, const std::string& more = "") {
  const HttpResponse made =
      bench.ask("POST", "/services/create", R"({"Name":"web","TaskTemplate":)" + task + more + "}");
  CAPTURE(made.body);
  REQUIRE(made.status == 201);
  return *parse_json(made.body);
}

Json posted_back(Bench& bench, const std::string& query) {
  const Json shown = bench.get("/services/web" + query);
  const HttpResponse answer =
      bench.ask("POST", "/services/web/update?version=" + dump(shown["Version"]["Index"]),
                dump(shown["Spec"]));
  REQUIRE(answer.status == 200);
  return *parse_json(answer.body);
}

}  // namespace

TEST_CASE("swarm tools: a spec is shown with Swarm's values, and posting it back changes nothing") {
  Bench bench;
  created(bench,
          R"({"ContainerSpec":{"Image":"i","Privileges":{},"Mounts":[{"Source":"/a","Target":"/a",)"
          R"("BindOptions":{"NonRecursive":true}}]},"RestartPolicy":{}})",
          R"(,"UpdateConfig":{})");
  const std::string stored = bench.cluster.service("web").doc.spec_json;
  Json spec = bench.get("/services/web")["Spec"];
  Json& container = spec["TaskTemplate"]["ContainerSpec"];
  CHECK(dump(spec["TaskTemplate"]["RestartPolicy"]) == R"({"Condition":"any","MaxAttempts":0})");
  CHECK(container["Isolation"] == "default");
  CHECK(container["Privileges"]["NoNewPrivileges"] == false);
  CHECK(container["Mounts"][0]["Type"] == "bind");
  CHECK(container["Mounts"][0]["BindOptions"]["Propagation"] == "rprivate");
  CHECK(spec["UpdateConfig"]["MaxFailureRatio"] == 0);
  CHECK_FALSE(spec.contains("RollbackConfig"));
  CHECK(bench.get("/services")[0]["Spec"] == spec);

  posted_back(bench, "");
  CHECK(bench.cluster.service("web").doc.spec_json == stored);
  CHECK(*task_template_of(dump(spec)) == *task_template_of(stored));
  CHECK(*task_template_of(dump(bench.get("/services/web?insertDefaults=1")["Spec"])) ==
        *task_template_of(stored));
}

TEST_CASE("swarm tools: whoever mounts Docker's socket on a manager is told the mount that works") {
  const auto warnings = [](const std::string& source, const std::string& constraint,
                           const std::string& more = "") {
    Bench bench;
    const Json made =
        created(bench,
                R"({"ContainerSpec":{"Image":"i","Mounts":[{"Type":"bind","Source":")" + source +
                    R"(","Target":"/var/run/docker.sock"}]},)" +
                    R"("Placement":{"Constraints":[")" + constraint + R"("]}})",
                more);
    const Json all = made.value("Warnings", Json::array());
    CHECK(posted_back(bench, "")["Warnings"] == all);
    return all.empty() ? "" : all[0].get<std::string>();
  };
  for (const char* constraint : {"node.role == manager", "node.role!=worker"})
    CHECK(warnings("/var/run/docker.sock", constraint)
              .find("mount /run/kith/docker.sock:/var/run/docker.sock") != std::string::npos);
  CHECK(warnings("/run/kith/docker.sock", "node.role==manager").empty());
  CHECK(warnings("/var/run/docker.sock", "node.role==worker").empty());
  CHECK(warnings("/var/run/docker.sock", "node.role==manager",
                 R"(,"Labels":{"io.kith.docker-socket":"cluster"})")
            .empty());
}

TEST_CASE("swarm tools: driver options and named resources are kept as they were posted") {
  Bench bench;
  const std::string resources = R"([{"DiscreteResourceSpec":{"Kind":"gpu","Value":1}},)"
                                R"({"NamedResourceSpec":{"Kind":"gpu","Value":"b"}}])";
  created(
      bench,
      R"({"ContainerSpec":{"Image":"i"},"Networks":[{"Target":"mine","DriverOpts":{"foo":"bar"}}],)"
      R"("Resources":{"Reservations":{"GenericResources":)" +
          resources + "}}}");
  Json task = bench.get("/services/web")["Spec"]["TaskTemplate"];
  CHECK(task["Networks"][0]["DriverOpts"] == Json{{"foo", "bar"}});
  CHECK(dump(task["Resources"]["Reservations"]["GenericResources"]) == resources);
  CHECK(bench.cluster.service("web").doc.spec.reservations.generic ==
        GenericCounts{{"gpu", 2}, {"gpu=b", 1}});
}

TEST_CASE("swarm tools: an overlay network is found in the scope swarm only") {
  Bench bench;
  REQUIRE(bench.ask("POST", "/networks/create", R"({"Name":"app","Driver":"overlay"})").status ==
          201);
  CHECK(bench.get("/networks/app?scope=swarm")["Name"] == "app");
  CHECK(bench.ask("GET", "/networks/app?scope=local").status == 404);
  CHECK(bench.get("/networks/mine?scope=local")["Scope"] == "local");
}

TEST_CASE("swarm tools: the ingress network is removed and created under any name") {
  for (const std::string name : {"ingress", "front"}) {
    Bench bench;
    const auto create = [&](const std::string& called, const std::string& more = "") {
      return bench.ask(
          "POST", "/networks/create",
          R"({"Driver":"overlay","Ingress":true,"Name":")" + called + '"' + more + "}");
    };
    CHECK(bench.ask("DELETE", "/networks/ingress").status == 204);
    CHECK(create(name, R"(,"Options":{"encrypted":""})").status == 400);
    REQUIRE(create(name).status == 201);
    Json shown = bench.get("/networks/" + name);
    CHECK(shown["Ingress"] == true);
    CHECK(shown["Name"] == name);
    CHECK(shown["Labels"].empty());
    CHECK(bench.words(create("second")).ends_with("docker network rm " + name));
    CHECK(bench.ask("DELETE", "/networks/" + name).status == 204);
    CHECK(bench.cluster.networks().empty());
  }
}

TEST_CASE("swarm tools: the start of an overlay's ID counts only once Docker denies that name") {
  Bench bench;
  REQUIRE(bench.ask("POST", "/networks/create", R"({"Driver":"overlay","Name":"app"})").status ==
          201);
  const std::string id = bench.cluster.networks().at(0).doc.id;
  const std::string start = id.substr(0, 2);
  const auto create = [&](const std::string& name, const std::string& network) {
    Json spec = *parse_json(kSpec);
    spec["Name"] = name;
    spec["TaskTemplate"]["Networks"] = Json::array({{{"Target", network}}});
    return bench.ask("POST", "/services/create", dump(spec)).status;
  };
  HttpResponse& local = bench.engine->scripted["/networks/" + start];
  local.status = 404;
  REQUIRE(create("first", start) == 201);
  CHECK(bench.get("/services/first")["Spec"]["TaskTemplate"]["Networks"][0]["Target"] == id);

  SUBCASE("Docker fails") {
    local.status = 500;
  }
  SUBCASE("Docker is down") {
    bench.engine.reset();
  }
  CHECK(create("second", start) >= 500);
  CHECK(bench.ask("GET", "/networks/" + start).status >= 500);
  CHECK(create("third", "app") == 201);
}

}  // namespace kith::test::swarm_tools_test
