#include <unistd.h>

#include <doctest/doctest.h>

#include "server_fixture.h"

namespace kith {
namespace {

using test::Bench;
using test::kPatience;
using test::kSpec;

TEST_CASE("api: the ping is the engine's, with every node a manager") {
  Bench bench;
  const HttpResponse get = bench.ask("GET", "/_ping");
  CHECK(get.body == "OK");
  CHECK(get.headers.get("Api-Version") == "1.44");
  CHECK(get.headers.get("Swarm") == "active/manager");
  CHECK_FALSE(get.headers.find("Builder-Version"));
  const HttpResponse head = bench.ask("HEAD", "/_ping");
  CHECK(head.status == 200);
  CHECK(head.body.empty());
  CHECK(head.headers.get("Swarm") == "active/manager");
}

TEST_CASE("api: with the engine dead the host still answers for the cluster") {
  Bench bench(false);
  CHECK(bench.ask("GET", "/_ping").headers.get("Api-Version") == "1.50");
  CHECK(bench.get("/v1.41/info")["Swarm"]["ControlAvailable"] == true);
  CHECK(bench.get("/version")["Components"][0]["Name"] == "kith");
  CHECK(bench.get("/nodes").size() == 3);
  CHECK(bench.get("/nodes/self")["Status"]["State"] == "down");
  const HttpResponse passed = bench.ask("GET", "/containers/json");
  CHECK(passed.status == 502);
}

TEST_CASE("api: what was known of the engine outlives it") {
  Bench bench;
  CHECK(bench.get("/info")["ID"] == "E");
  CHECK(bench.get("/version")["Version"] == "27.0");
  bench.engine.reset();
  CHECK(bench.get("/info")["ID"] == "E");
  CHECK(bench.get("/info")["Warnings"].size() == 1);
  CHECK(bench.get("/version")["Version"] == "27.0");
}

TEST_CASE("api: a service's life, from create to remove") {
  Bench bench;
  const std::string id = bench.create();
  CHECK(bench.get("/services").size() == 1);
  CHECK(bench.get("/services?status=true")[0]["ServiceStatus"]["DesiredTasks"] == 2);
  CHECK(bench.get("/v1.30/services/web")["ID"] == id);
  CHECK(bench.get("/tasks").size() == 2);
  const auto again = bench.ask("POST", "/services/create", kSpec);
  CHECK(again.status == 409);
  CHECK(bench.words(again) ==
        "rpc error: code = AlreadyExists desc = name conflicts with an existing object: service "
        "web already exists");
  const std::string index = dump(bench.get("/services/web")["Version"]["Index"]);
  const auto rolled = bench.ask("POST", "/services/web/update?rollback=previous&version=" + index);
  CHECK(rolled.status == 400);
  CHECK(bench.words(rolled).ends_with("does not have a previous spec"));
  std::string spec = kSpec;
  spec.replace(spec.find("nginx"), 5, "httpd");
  CHECK(bench.ask("POST", "/services/web/update?version=" + index, spec).status == 200);
  CHECK(bench.get("/services/web")["UpdateStatus"]["State"] == "updating");
  const auto stale = bench.ask("POST", "/services/web/update?version=" + index, spec);
  CHECK(stale.status == 500);
  CHECK(bench.words(stale) == "rpc error: code = Unknown desc = update out of sequence");
  CHECK(bench.ask("POST", "/services/web/update?version=x", spec).status == 400);
  CHECK(bench.ask("DELETE", "/services/web").status == 200);
  CHECK(bench.ask("DELETE", "/services/web").status == 404);
  CHECK(bench.words(bench.ask("GET", "/services/web")) == "service web not found");
}

TEST_CASE("api: an update with rollback=none, as client 29 sends it, is a plain update") {
  Bench bench;
  bench.create();
  const std::string target =
      "/services/web/update?version=" + dump(bench.get("/services/web")["Version"]["Index"]);
  std::string spec = kSpec;
  spec.replace(spec.find("nginx"), 5, "httpd");
  CHECK(bench.words(bench.ask("POST", target + "&rollback=next", spec)) ==
        "unrecognized rollback option next");
  CHECK(bench.ask("POST", target + "&rollback=none", spec).status == 200);
  CHECK(bench.cluster.service("web").doc.spec.image == "httpd");
}

TEST_CASE("api: the registry's credentials are kept for the hosts and shown to nobody") {
  Bench bench;
  const std::string auth = "eyJ1c2VybmFtZSI6InUiLCJwYXNzd29yZCI6InAifQ==";
  const std::string target = "/v1.41/services/create";
  std::string spec(kSpec);
  REQUIRE(bench.ask("POST", target, spec, {{"Host", "d"}, {"X-Registry-Auth", auth}}).status ==
          201);
  const auto kept = [&](bool previous = false) {
    const ServiceDoc& doc = bench.cluster.service("web").doc;
    const auto json = parse_json(previous ? doc.previous_json : doc.spec_json);
    return text_of(member(*json, "KithRegistryAuth"));
  };
  CHECK(kept() == auth);
  const auto update = [&](const std::string& query, const std::string& header) {
    const uint64_t index = bench.cluster.service("web").version_index;
    HttpHeaders headers = {{"Host", "d"}};
    if (!header.empty()) headers.add("X-Registry-Auth", header);
    return bench
        .ask("POST", "/v1.41/services/web/update?version=" + std::to_string(index) + query, spec,
             headers)
        .status;
  };
  CHECK(update("&registryAuthFrom=spec", "e30=") == 200);  // no news
  CHECK(kept() == auth);
  CHECK(update("", "bmV3") == 200);
  CHECK(kept() == "bmV3");
  CHECK(kept(true) == auth);
  CHECK(update("&registryAuthFrom=previous-spec", "") == 200);
  CHECK(kept() == auth);
  // What lost an edit is a whole document; one that cannot be read may hold them as well.
  ConflictEntry conflict{"service/web", {}, "ant", {}, "bee", {}, "edited on both sides"};
  conflict.lost_body = to_json(bench.cluster.service("web").doc);
  REQUIRE(conflict.lost_body.find("bmV3") != std::string::npos);
  bench.cluster.lost.push_back(conflict);
  conflict.lost_body.insert(1, R"("deep":)" + std::string(100, '[') + std::string(100, ']') + ",");
  bench.cluster.lost.push_back(conflict);
  for (const char* shown : {"/services", "/services/web", "/services/web?insertDefaults=true",
                            "/tasks", "/kith/v1/services", "/kith/v1/tasks",
                            "/kith/v1/explain?slot=web.1", "/kith/v1/conflicts"}) {
    const std::string body = bench.ask("GET", shown).body;
    CAPTURE(shown);
    CHECK(body.find(auth) == std::string::npos);
    CHECK(body.find("bmV3") == std::string::npos);
    CHECK(body.find("RegistryAuth") == std::string::npos);
  }
  CHECK(bench.get("/services/web").contains("PreviousSpec"));
  CHECK(bench.get("/kith/v1/conflicts")[0]["lost"]["spec"]["Name"] == "web");
  CHECK(bench.get("/kith/v1/conflicts")[0]["lost"]["previous"]["Name"] == "web");
  // Nobody writes it by the spec, and what is no base64 or too long is refused.
  spec.insert(1, R"("KithRegistryAuth":"mine",)");
  CHECK(update("", "") == 200);
  CHECK(kept() == auth);
  CHECK(update("", "a b") == 400);
  CHECK(update("", std::string(5000, 'a')) == 400);
}

TEST_CASE("api: a node is drained and labelled, under its lock") {
  Bench bench;
  const char* drain = R"({"role":"manager","availability":"drain","labels":{"a":"b"}})";
  CHECK(bench.ask("POST", "/nodes/bee/update?version=2", drain).status == 200);
  CHECK(bench.get("/nodes/bee")["Spec"]["Availability"] == "drain");
  CHECK(bench.get("/nodes/bee")["Spec"]["Labels"]["a"] == "b");
  CHECK(bench.ask("POST", "/nodes/bee/update?version=2", drain).status == 500);
  CHECK(bench
            .ask("POST", "/nodes/ant/update?version=1",
                 R"({"Role":"worker","Availability":"active"})")
            .status == 501);
  bench.cluster.node(0).view.role = NodeRole::kWorker;
  const std::string stale_role =
      R"({"Role":"manager","Availability":"active","Labels":{"kith.swarm.role":"worker"}})";
  CHECK(bench
            .ask("POST",
                 "/nodes/ant/update?version=" + dump(bench.get("/nodes/ant")["Version"]["Index"]),
                 stale_role)
            .status == 200);
  CHECK(bench.get("/nodes/ant")["Spec"]["Labels"]["kith.swarm.role"] == "worker");
  const HttpResponse alive = bench.ask("DELETE", "/nodes/cat");
  CHECK(alive.status == 400);
  CHECK(bench.words(alive) == "rpc error: code = FailedPrecondition desc = node " +
                                  bench.cluster.node(2).view.id.docker_id() +
                                  " is not down and can't be removed");
  bench.cluster.node(2).view.liveness = Liveness::kDead;
  CHECK(bench.ask("DELETE", "/nodes/cat").status == 200);
  CHECK(bench.get("/nodes").size() == 2);
  CHECK(bench.ask("DELETE", "/nodes/bee?force=0").status == 400);
  CHECK(bench.ask("DELETE", "/nodes/bee?force=1&ban=1").status == 200);
  CHECK(bench.get("/nodes").size() == 1);
}

TEST_CASE("api: a node that is up is removed by force once it has left, and is not banned") {
  Bench bench;
  CHECK(bench.ask("DELETE", "/nodes/bee?force=1").status == 400);  // it cannot be asked
  test::FakeCluster& cluster = bench.cluster;
  cluster.doors[cluster.node(1).view.id] = [&](const ByteStream&) {
    cluster.node(1).view.liveness = Liveness::kLeft;
  };
  CHECK(bench.ask("DELETE", "/nodes/bee?force=1").status == 200);
  CHECK(bench.get("/nodes").size() == 2);
}

TEST_CASE("api: everything else is the engine's, body and query as they came") {
  Bench bench;
  const HttpResponse got = bench.ask("GET", "/v1.41/containers/json?all=1&filters=%7B%7D");
  CHECK(got.headers.get("X-Engine") == "yes");
  CHECK(got.body == "GET /v1.41/containers/json?all=1&filters=%7B%7D 0");
  const HttpResponse posted =
      bench.ask("POST", "/v1.41/containers/create?name=x", std::string(5'000'000, 'x'));
  CHECK(posted.body == "POST /v1.41/containers/create?name=x 5000000");
  CHECK(bench.ask("POST", "/networks/create", R"({"Name":"n","Driver":"bridge"})").body ==
        "POST /networks/create 30");
}

TEST_CASE("api: another host's engine is asked in the version that it has") {
  Bench bench;
  bench.create();
  bench.cluster.step();
  bench.cluster.step();
  NodeEntry& bee = bench.cluster.node(1);
  TaskRecord& task = bench.cluster.raw_tasks().front();
  task.node = bee.view.id;
  HttpServer other(bench.loop, [](const ExchangePtr& exchange) {
    exchange->send(200, {}, exchange->request().target);
  });
  bench.cluster.doors[bee.view.id] = [&](ByteStream stream) { other.serve(std::move(stream)); };
  const std::string logs = "/containers/" + task.container_id + "/logs?tail=1";
  CHECK(bench.ask("GET", "/v1.41" + logs).body == "/v1.41" + logs);
  CHECK(bench.ask("GET", "/v1.52" + logs).body == "/v1.50" + logs);
  bee.view.engine.api_version = "1.44";
  CHECK(bench.ask("GET", "/v1.50" + logs).body == "/v1.44" + logs);
  CHECK(bench.ask("GET", logs).body == logs);
}

TEST_CASE("api: the lives of a secret and a config") {
  Bench bench;
  const auto make = [&](const std::string& kind, const std::string& body) {
    return bench.ask("POST", "/v1.41/" + kind + "s/create", body);
  };
  for (const std::string kind : {"secret", "config"}) {
    CAPTURE(kind);
    const std::string all = "/v1.41/" + kind + "s";
    const HttpResponse made =
        make(kind, R"({"Name":"word","Labels":{"a":"b"},"Data":"b3BlbiBzZXNhbWU="})");
    REQUIRE(made.status == 201);
    const std::string id = (*parse_json(made.body))["ID"];
    const Json shown = bench.get(all + "/word");
    CHECK(shown["ID"] == id);
    CHECK(shown["Spec"]["Labels"]["a"] == "b");
    CHECK(shown["Spec"].contains("Data") == (kind == "config"));
    CHECK(bench.get(all).size() == 1);
    CHECK(bench.get(all + "?filters=%7B%22name%22:[%22wo%22]%7D").size() == 1);
    CHECK(bench.get(all + "?filters=%7B%22label%22:[%22a=c%22]%7D").empty());
    CHECK(bench.words(make(kind, R"({"Name":"word","Data":"eA=="})")) ==
          "rpc error: code = AlreadyExists desc = " + kind + " word already exists");
    struct Row {
      std::string body;
      const char* words;
    };
    for (const Row& row : std::vector<Row>{
             {R"({"Name":"bad name","Data":"eA=="})", "invalid name"},
             {R"({"Name":"a","Data":""})", "larger than 0"},
             {R"({"Name":"a","Data":"?"})", "base64"},
             {R"({"Name":"a","Data":")" + std::string(700'000, 'A') + "\"}",
              "at most 512000 bytes"},
             {R"({"Name":"a","Data":"eA==","Driver":{"Name":"vault"}})",
              "does not support drivers"},
             {R"({"Name":"a","Data":"eA==","Templating":{"Name":"jinja"}})",
              "unrecognized template type 'jinja'"},
             {R"({"Name":"a","Data":"eA==","Templating":{"Name":"golang","Options":{"a":"b"}}})",
              "golang has no options"},
             {R"({"Name":"a","Data":"CnsgeyB7e2lmfX0=","Templating":{"Name":"golang"}})",
              "template: line 2: a value is missing"},
             {"{", "invalid JSON"}}) {
      const HttpResponse refused = make(kind, row.body);
      CAPTURE(refused.body);
      CHECK(refused.status >= 400);
      CHECK(bench.words(refused).find(row.words) != std::string::npos);
    }
    const std::string index = std::to_string(shown["Version"]["Index"].get<uint64_t>());
    const auto update = [&](const std::string& version, const std::string& body) {
      return bench.ask("POST", all + "/" + id + "/update?version=" + version, body);
    };
    CHECK(bench.words(update(index, R"({"Name":"word","Data":"eA=="})"))
              .find("only updates to Labels") != std::string::npos);
    CHECK(update("999", R"({"Name":"word"})").status == 500);
    CHECK(update(index, R"({"Name":"word","Labels":{"c":"d"}})").status == 200);
    CHECK(bench.get(all + "/word")["Spec"]["Labels"]["c"] == "d");
    CHECK(bench.ask("DELETE", all + "/" + id).status == 204);
    CHECK(bench.words(bench.ask("GET", all + "/word")) == kind + " word not found");
  }
  const HttpResponse lacking = bench.ask(
      "POST", "/services/create",
      R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i","Secrets":[{"SecretID":"x",)"
      R"("SecretName":"word","File":{"Name":"word","UID":"0","GID":"0","Mode":292}}]}}})");
  CHECK(bench.words(lacking) == "rpc error: code = InvalidArgument desc = secret not found: word");
}

TEST_CASE("api: a stack is checked whole, and nothing of it is made") {
  Bench bench;
  const auto check = [&](const Json& parts) {
    const HttpResponse answer = bench.ask("POST", "/kith/v1/check/stack", dump(parts));
    REQUIRE_MESSAGE(answer.status == 200, answer.body);
    std::vector<std::string> out;
    const auto said = parse_json(answer.body);
    for (const Json& one : *said) out.push_back(text_of(member(one, "error")));
    return out;
  };
  const auto part = [](const char* what, const std::string& body) {
    return Json{{"what", what}, {"id", ""}, {"body", body}};
  };
  const std::string page = to_base64(as_bytes("{{.Service.Labels.tier}}"));
  const std::string service =
      R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i","Configs":[{"ConfigID":)"
      R"("to-be-made","ConfigName":"page","File":{"Name":"/page"}}]}}})";
  const auto said = check(
      Json::array({part("network", R"({"Name":"a","Driver":"overlay"})"),
                   part("network", R"({"Name":"b","Driver":"overlay","Options":{"parent":""}})"),
                   part("network", R"({"Name":"c","Driver":"overlay","EnableIPv6":true})"),
                   part("config", R"({"Name":"page"})"), part("service", service)}));
  REQUIRE(said.size() == 5);
  CHECK(said[0].empty());
  CHECK(said[1].starts_with("option parent: "));
  CHECK(said[2].starts_with("EnableIPv6: "));
  CHECK(said[3].empty());
  CHECK(said[4].empty());
  const auto lacks = check(Json::array(
      {part("config", R"({"Name":"page","Templating":{"Name":"golang"},"Data":")" + page + "\"}"),
       part("service", service)}));
  REQUIRE(lacks.size() == 2);
  CHECK(lacks[1].find("tier") != std::string::npos);
  CHECK(check(Json::array({part("service", service)}))[0].ends_with("config not found: page"));
  CHECK(bench.cluster.networks().empty());
  bench.cluster.refused["a"] = "taken";
  CHECK(check(Json::array({part("network", R"({"Name":"a","Driver":"overlay"})")}))[0] == "taken");
  const HttpResponse named =
      bench.ask("POST", "/kith/v1/check/secrets", R"({"Name":"a b","Data":"eA=="})");
  CHECK(named.status == 400);
  CHECK(bench.words(named).find("invalid name") != std::string::npos);
}

TEST_CASE("api: a config that is a template is checked with the service that uses it") {
  Bench bench;
  const std::string data = to_base64(as_bytes(R"({{.Service.Labels.tier}} {{config "/b"}})"));
  const std::string body =
      R"({"Name":"page","Data":")" + data + R"(","Templating":{"Name":"golang"}})";
  const HttpResponse made = bench.ask("POST", "/configs/create", body);
  REQUIRE(made.status == 201);
  const std::string id = (*parse_json(made.body))["ID"];
  const Json shown = bench.get("/configs/page");
  CHECK(shown["Spec"]["Templating"] == *parse_json(R"({"Name":"golang"})"));
  CHECK(shown["Spec"]["Data"] == data);
  const auto check = [&](const std::string& posted) {
    return (*parse_json(bench.ask("POST", "/kith/v1/check/configs", posted).body))["same"];
  };
  CHECK(check(body) == true);
  CHECK(check(R"({"Name":"page","Data":")" + data + "\"}") == false);

  // As `docker stack deploy` does with one that is there.
  const auto update = [&](const std::string& posted) {
    const auto index = bench.get("/configs/page")["Version"]["Index"].get<uint64_t>();
    return bench.ask("POST", "/configs/" + id + "/update?version=" + std::to_string(index), posted);
  };
  CHECK(update(body).status == 200);
  CHECK(update(R"({"Name":"page","Labels":{"c":"d"}})").status == 200);
  CHECK(bench.get("/configs/page")["Spec"]["Templating"]["Name"] == "golang");

  const auto serve = [&](const std::string& labels, const std::string& target) {
    return bench.ask("POST", "/services/create",
                     R"({"Name":"web","Labels":)" + labels +
                         R"(,"TaskTemplate":{"ContainerSpec":{"Image":"i","Configs":[)"
                         R"({"ConfigID":")" +
                         id + R"(","ConfigName":"page","File":{"Name":")" + target + R"("}}]}}})");
  };
  CHECK(bench.words(serve("{}", "/b")) ==
        "rpc error: code = InvalidArgument desc = config page: line 1: .Service.Labels.tier: the "
        "service has no such label");
  CHECK(bench.words(serve(R"({"tier":"1"})", "/a")).ends_with("has no config with target /b"));
  CHECK(serve(R"({"tier":"1"})", "/b").status == 201);
}

TEST_CASE("api: what this version has not is refused by name") {
  Bench bench;
  struct Row {
    const char* method;
    const char* target;
    const char* body;
    int status;
    const char* words;
  };
  const Row rows[] = {
      {"POST", "/networks/create", R"({"Name":"app","Scope":"swarm"})", 400, "overlay"},
      {"POST", "/networks/create", R"({"Name":"ingress","Driver":"overlay"})", 403, "predefined"},
      {"POST", "/networks/create", R"({"Name":"-a","Driver":"overlay"})", 400, "network name '-a'"},
      {"POST", "/networks/create", R"({"Name":"app","Driver":"overlay","EnableIPv6":true})", 400,
       "EnableIPv6"},
      {"POST", "/networks/create", R"({"Name":"app","Driver":"overlay","Options":{"parent":""}})",
       400, "option parent"},
      {"POST", "/networks/create",
       R"({"Name":"app","Driver":"overlay","Options":{"com.docker.network.driver.mtu":"9"}})", 400,
       "9 is not a number"},
      {"POST", "/networks/create",
       R"({"Name":"app","Driver":"overlay","IPAM":{"Config":[{"Subnet":"fd00::/64"}]}})", 400,
       "must be IPv4"},
      {"POST", "/networks/create",
       R"({"Name":"app","Driver":"overlay","IPAM":{"Config":[{"IPRange":"10.0.0.0/24"}]}})", 400,
       "IPRange"},
      {"POST", "/networks/create", R"({"Name":"app","Driver":"overlay","Options":{"my.own":"1"}})",
       400, "option my.own: "},
      {"POST", "/networks/create",
       R"({"Name":"app","Driver":"overlay","IPAM":{"Options":{"my.own":"1"}}})", 400,
       "IPAM.Options.my.own: "},
      {"POST", "/secrets/create", "{}", 400, "invalid name"},
      {"GET", "/secrets/x", "", 404, "secret x not found"},
      {"POST", "/swarm/init", "{}", 503, "already part of a swarm"},
      {"POST", "/swarm/join", "{}", 503, "already part of a swarm"},
      {"POST", "/swarm/leave", "", 501, "kith leave"},
      {"POST", "/swarm/update?version=1", "{}", 501, "kith.yaml"},
      {"GET", "/networks/nope?scope=swarm", "", 404, "network nope not found"},
      {"GET", "/v1.23/nodes", "", 400, "too old"},
      {"GET", "/services?filters=%7B%22bogus%22:[%22x%22]%7D", "", 400, "invalid filter 'bogus'"},
      {"PUT", "/nodes", "", 404, "page not found"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.target);
    const HttpResponse response = bench.ask(row.method, row.target, row.body);
    CHECK(response.status == row.status);
    CHECK(bench.words(response).find(row.words) != std::string::npos);
  }
  CHECK(bench.get("/networks?scope=swarm").empty());
  CHECK(bench.get("/secrets").empty());
  CHECK(bench.get("/swarm").contains("JoinTokens"));
}

TEST_CASE("api: overlay networks are the cluster's, and the engine's stay among them") {
  Bench bench;
  const HttpResponse made =
      bench.ask("POST", "/networks/create",
                R"({"Name":"app","Driver":"overlay","Attachable":true,"Labels":{"a":"b"}})");
  CHECK(made.status == 201);
  const std::string id = Json::parse(made.body)["Id"];
  CHECK(bench.ask("POST", "/networks/create", R"({"Name":"app","Driver":"bridge"})").status == 409);
  const Json list = bench.get("/networks?scope=swarm");
  REQUIRE(list.size() == 1);
  CHECK(list[0]["Scope"] == "swarm");
  CHECK(bench.get("/v1.24/networks?filters=%7B%22scope%22:%7B%22swarm%22:true%7D%7D").size() == 1);
  const Json container = bench.get("/containers/one/json");
  CHECK(container["NetworkSettings"]["Networks"]["app"]["NetworkID"] == id);
  const std::string found = "filters=" + percent_encode(R"({"network":[")" + id + R"("]})");
  const std::string named = "filters=" + percent_encode(R"({"network":[")" + id + R"(","app"]})");
  CHECK(bench.ask("GET", "/containers/json?all=1&" + found).body ==
        "GET /containers/json?" + named + "&all=1&" + found + " 0");
  const Json shown = bench.get("/networks/app");
  CHECK(shown["Id"] == id);
  CHECK(shown["Peers"].empty());
  CHECK(shown["IPAM"]["Config"][0]["Subnet"] == "10.192.0.0/16");
  CHECK(bench.get("/networks/" + id.substr(0, 6))["Name"] == "app");
  CHECK(bench.ask("DELETE", "/networks/app").status == 204);
  CHECK(bench.ask("GET", "/networks/app?scope=swarm").status != 200);
}

TEST_CASE("api: a prune removes the cluster's networks too") {
  Bench bench;
  for (const std::string name : {"app", "back"})
    CHECK(bench.ask("POST", "/networks/create", R"({"Name":")" + name + R"(","Driver":"overlay"})")
              .status == 201);
  const std::string unknown = "?filters=" + percent_encode(R"({"bogus":["1"]})");
  CHECK(bench.ask("POST", "/networks/prune" + unknown).body == R"({"NetworksDeleted":["mine"]})");
  CHECK(bench.ask("POST", "/networks/prune").body ==
        R"({"NetworksDeleted":["mine","app","back"]})");
  CHECK(bench.cluster.networks().empty());
}

TEST_CASE("api: of an image that came from a registry the digest is the one that is there now") {
  Bench bench;
  const auto digest = [&](const std::string& image) {
    return bench.get("/distribution/" + image + "/json")["Descriptor"]["Digest"];
  };
  CHECK(digest("pushed") == "sha256:2");
  CHECK(digest("offline") == "");
  CHECK(digest("local") == "");
}

TEST_CASE("api: a local network goes by its name, a local image without its digest") {
  Bench bench;
  const Json network = bench.get("/networks/mine?scope=swarm");
  CHECK(network["Id"] == "mine");
  CHECK(network["Scope"] == "swarm");
  const HttpResponse by_id = bench.ask("POST", "/services/create",
                                       R"({"Name":"web","TaskTemplate":{"ContainerSpec":
                                       {"Image":"nginx"},"Networks":[{"Target":"abc"},{"Target":"def"}]}})");
  REQUIRE(by_id.status == 201);
  const Json service = bench.get("/services/web");
  CHECK(service["Spec"]["TaskTemplate"]["Networks"][0]["Target"] == "mine");
  CHECK(service["Spec"]["TaskTemplate"]["Networks"][1]["Target"] == "other");
  CHECK(bench.get("/distribution/local/json")["Descriptor"]["Digest"] == "");
  CHECK(bench.ask("GET", "/distribution/away/json").headers.get("X-Engine") == "yes");
}

TEST_CASE("api: garbage and bodies too large are refused, and the next client is served") {
  Bench bench;
  CHECK(bench.ask("POST", "/services/create", "{bad").status == 400);
  CHECK(bench.ask("POST", "/services/create", std::string(kMaxApiBody + 1, 'x')).status == 413);
  {
    test::RawClient half(bench.loop, StreamAddress::local(bench.dir.path("a")));
    half.say("POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: 100\r\n\r\n{");
    REQUIRE(bench.loop.run_until([&] { return bench.server->connections() > 0; }, kPatience));
  }
  {
    // Gone before the answer, which takes another iteration.
    test::RawClient gone(bench.loop, StreamAddress::local(bench.dir.path("a")));
    gone.say("POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: " +
             std::to_string(std::string_view(kSpec).size()) + "\r\n\r\n" + kSpec);
    REQUIRE(bench.loop.run_until([&] { return bench.cluster.services().size() == 1; }, kPatience));
  }
  CHECK(bench.get("/nodes").size() == 3);
}

TEST_CASE("api: events of the engine and of the cluster in one stream, as long as it is read") {
  Bench bench;
  const size_t idle = bench.cluster.subscribers();
  {
    test::RawClient reader(bench.loop, StreamAddress::local(bench.dir.path("a")));
    reader.say("GET /v1.41/events HTTP/1.1\r\nHost: d\r\n\r\n");
    CHECK(reader.hears(R"({"Type":"container"})"));
    bench.create();
    CHECK(reader.hears(R"("Type":"service","Action":"create")"));
    CHECK(bench.cluster.subscribers() == idle + 1);
    bench.engine.reset();
    bench.engine.emplace(bench.loop, bench.engine_path);
    CHECK(reader.hears(R"({"Type":"since"})"));  // what it has said since it was lost
  }
  CHECK(bench.loop.run_until([&] { return bench.cluster.subscribers() == idle; }, kPatience));
}

TEST_CASE("api: a reader that stops reading is cut off") {
  Bench bench;
  const size_t idle = bench.cluster.subscribers();
  test::RawClient reader(bench.loop, StreamAddress::local(bench.dir.path("a")));
  reader.say("GET /kith/v1/events?follow=1 HTTP/1.1\r\nHost: d\r\n\r\n");
  REQUIRE(bench.loop.run_until([&] { return bench.cluster.subscribers() == idle + 1; }, kPatience));
  reader.stream.pause();
  const std::string long_text(10'000, 'x');
  for (int i = 0; i < 5'000; ++i)
    bench.cluster.emit({{1'700'000'000'000}, "node", "join", "id", "dog", long_text, {}});
  CHECK(bench.loop.run_until([&] { return bench.cluster.subscribers() == idle; }, kPatience));
}

TEST_CASE("native api: what the commands read") {
  Bench bench;
  bench.create();
  bench.cluster.step();
  bench.cluster.step();
  CHECK(bench.get("/kith/v1/status")["node_states"]["ready"] == 3);
  CHECK(bench.get("/kith/v1/nodes")[0]["self"] == true);
  CHECK(bench.get("/kith/v1/services")[0]["running"] == 2);
  CHECK(bench.get("/kith/v1/tasks?service=web").size() == 2);
  CHECK(bench.get("/kith/v1/containers")[1]["node"] == "bee");
  CHECK(bench.get("/kith/v1/explain/web.2")["verdict"] == "runs on ant");
  CHECK(bench.get("/kith/v1/conflicts").empty());
  CHECK(bench.get("/kith/v1/dns/web?network=app")["meanings"][0]["candidates"][0]["why"] ==
        "serves");
  CHECK(bench.get("/kith/v1/dns/web")["meanings"][0]["answer"][0] == "10.192.1.2");
  CHECK(bench.ask("GET", "/kith/v1/dns/web?network=nope").status == 404);
  CHECK(bench.ask("GET", "/kith/v1/explain/web").status == 400);
  CHECK(bench.ask("GET", "/kith/v1/explain/web.0").status == 400);
  CHECK(bench.ask("GET", "/kith/v1/tasks?service=nope").status == 404);
  CHECK(bench.ask("GET", "/kith/v1/events?since=yesterday").status == 400);
  CHECK(bench.ask("GET", "/kith/v1/events").body.find("service web: create") != std::string::npos);
  CHECK(bench.ask("GET", "/metrics").body.find("kith_nodes{state=\"ready\"} 3\n") !=
        std::string::npos);
  CHECK(bench.ask("GET", "/kith/v1/leave").status == 405);
  CHECK_FALSE(bench.cluster.left);
  CHECK(bench.ask("POST", "/kith/v1/leave").status == 200);
  CHECK(bench.cluster.left);
}

TEST_CASE("native api: who moves a pinned slot, or leaves its host, hears where its data is") {
  Bench bench;
  bench.create();
  ServiceDoc& web = bench.cluster.service("web").doc;
  web.spec.failover = Failover::kPinned;
  web.homes = {{1, bench.cluster.node(0).view.id}, {2, bench.cluster.node(1).view.id}};
  const auto move = [&](const std::string& to) {
    return *parse_json(bench.ask("POST", "/kith/v1/move?slot=web.1&to=" + to).body);
  };
  CHECK(move("bee")["home"] == "ant");
  CHECK_FALSE(move("ant").contains("home"));
  const HttpResponse left = bench.ask("POST", "/kith/v1/leave");
  CHECK(left.body == R"({"pinned":["web.1"]})");
}

TEST_CASE("native api: keys by their ids, or the beginning of one") {
  Bench bench;
  CHECK(bench.get("/kith/v1/keys").empty());
  const HttpResponse fresh = bench.ask("POST", "/kith/v1/keys");
  CHECK(fresh.status == 200);
  CHECK((*parse_json(fresh.body))["id"] == "00000000000000ff");
  CHECK(bench.ask("POST", "/kith/v1/keys", "bm90IGEga2V5").status == 200);
  CHECK(bench.ask("POST", "/kith/v1/keys", "no key").status == 400);
  CHECK(bench.ask("POST", "/kith/v1/keys", std::string(5'000, 'x')).status == 413);
  CHECK(bench.ask("POST", "/kith/v1/keys/ad/use").status == 200);
  CHECK(bench.get("/kith/v1/keys")[1]["primary"] == true);
  bench.cluster.ring[0].lacking = {"bee"};
  CHECK(bench.get("/kith/v1/keys")[0]["lacking"][0] == "bee");
  CHECK(bench.words(bench.ask("POST", "/kith/v1/keys/00/use")) == "bee lacks it");
  CHECK(bench.ask("POST", "/kith/v1/keys/00/use?force=1").status == 200);
  CHECK(bench.ask("POST", "/kith/v1/keys/cc/use").status == 404);
  CHECK(bench.ask("POST", "/kith/v1/keys/rotate").status == 200);
  CHECK(bench.words(bench.ask("DELETE", "/kith/v1/keys/ad")) ==
        "key ad is ambiguous; `kith key ls` lists the keys");
  CHECK(bench.ask("DELETE", "/kith/v1/keys/00").status == 200);
  CHECK(bench.get("/kith/v1/keys").size() == 2);
  CHECK(bench.ask("DELETE", "/kith/v1/keys").status == 404);
}

TEST_CASE("native api: a node fetches an image of another, and tells how far it is") {
  Bench bench;
  const auto ask = [&](const std::string& at, const std::string& query) {
    return bench.ask("POST", "/kith/v1/nodes/" + at + "/images?" + query);
  };
  const std::string bee = bench.cluster.node(1).view.id.docker_id();
  CHECK(ask("ant", "image=own:1&from=bee").body == "{\"percent\":50}\n{\"done\":true}\n");
  CHECK(bench.cluster.fetched == std::vector<std::string>{"own:1 from " + bee});
  CHECK(ask("ant", "image=no:1&from=" + bee).body == "{\"error\":\"no other host has no:1\"}\n");
  CHECK(ask("ant", "image=own:1&from=ant").status == 400);
  CHECK(ask("ant", "from=bee").status == 400);
  CHECK(ask("ant", "image=own:1&from=nobody").status == 404);
  CHECK(ask("nobody", "image=own:1&from=bee").status == 404);
  CHECK(ask("bee", "image=own:1&from=ant").status == 502);  // nobody is there
  CHECK(bench
            .ask("POST", "/kith/v1/nodes/ant/images?image=own:1&from=bee", "",
                 {{"Host", "127.0.0.1:7118"}}, true)
            .status == 405);
}

TEST_CASE("native api: over TCP it reads only, and tells other web sites nothing") {
  Bench bench;
  const auto over_tcp = [&](const char* method, const char* target, HttpHeaders headers) {
    return bench.ask(method, target, "", std::move(headers), true).status;
  };
  CHECK(over_tcp("GET", "/kith/v1/status", {{"Host", "127.0.0.1:7118"}}) == 200);
  CHECK(over_tcp("GET", "/kith/v1/status", {{"Host", "[::1]:7118"}}) == 200);
  CHECK(over_tcp("GET", "/kith/v1/status", {{"Host", "ant:7118"}}) == 200);
  CHECK(over_tcp("GET", "/kith/v1/status", {{"Host", "evil.example"}}) == 403);
  CHECK(over_tcp("GET", "/metrics", {{"Host", "ant"}, {"Origin", "http://ant:7118"}}) == 200);
  CHECK(over_tcp("GET", "/metrics", {{"Host", "ant"}, {"Origin", "http://evil"}}) == 403);
  CHECK(over_tcp("GET", "/metrics", {{"Host", "ant"}, {"Origin", "null"}}) == 403);
  CHECK(over_tcp("POST", "/kith/v1/leave", {{"Host", "ant"}}) == 405);
  CHECK(over_tcp("GET", "/nodes", {{"Host", "ant"}}) == 404);
  CHECK(over_tcp("GET", "/containers/json", {{"Host", "ant"}}) == 404);
  CHECK_FALSE(bench.cluster.left);
}

TEST_CASE("api: a socket that somebody answers on is not taken over") {
  Bench bench;
  ApiConfig config;
  config.socket = bench.dir.path("a");
  const auto second = ApiServer::open(bench.loop, bench.cluster, config);
  REQUIRE_FALSE(second);
  CHECK(second.error().message.find(config.socket) != std::string::npos);
}

}  // namespace
}  // namespace kith
