// The API of the cluster socket, over a cluster in memory whose hosts share one scripted engine.

#include "api/cluster_socket/discovery_api.h"

#include <set>

#include "server_fixture.h"

namespace kith::test {
namespace {

using namespace std::chrono_literals;

class CountingCluster final : public FakeCluster {
 public:
  using FakeCluster::FakeCluster;
  std::vector<TaskRecord> tasks() const override {
    ++reads;
    return FakeCluster::tasks();
  }
  mutable size_t reads = 0;
};

/// The word PRIVATE stands wherever a user's private text can be.
Json inspected(const std::string& id, const std::string& name) {
  Json out = Json::parse(R"({"Created":"2024-01-01T00:00:00.123456789Z","Image":"sha256:1",
    "Path":"PRIVATE","Args":["PRIVATE"],"Mounts":[{"Source":"/PRIVATE"}],
    "State":{"Status":"running","StartedAt":"2024-01-01T00:00:01Z",
             "Health":{"Status":"starting","Log":[{"Output":"PRIVATE"}]}},
    "HostConfig":{"NetworkMode":"app","LogConfig":{"Config":{"token":"PRIVATE"}}},
    "Config":{"Image":"nginx:1","Cmd":["PRIVATE"],"Healthcheck":{"Test":["PRIVATE"]},
              "Env":["PASSWORD=PRIVATE","HSTS_KEY=PRIVATE","VIRTUAL_HOST=a.test"],
              "ExposedPorts":{"80/tcp":{}},
              "Labels":{"from-image":"yes","com.docker.stack.namespace":"shop"}},
    "NetworkSettings":{"Ports":{"80/tcp":null},"Networks":{
      "app":{"NetworkID":"of-one-engine","IPAddress":"10.192.1.1"},
      "ingress":{"NetworkID":"other","IPAddress":"10.193.1.1"},
      "bridge":{"NetworkID":"b","IPAddress":"172.17.0.2"}}}})");
  out["Id"] = id;
  out["Name"] = "/" + name;
  return out;
}

struct Discovery {
  TempDir dir;
  Loop loop;
  CountingCluster cluster{loop, dir.path("engine")};
  std::string local_network = "bridge";
  std::map<std::string, Json> containers;  ///< what the engines answer, by ID
  Json local_list = Json::array();
  std::vector<ContainerRecord> standalone;
  bool synced = true;
  std::vector<std::string> engine_requests;
  ExchangePtr engine_events;
  TestServer engine{loop, dir.path("engine"), [this](const ExchangePtr& e) { answer(e); }};
  DiscoveryApi api;
  Listener listener = listen(loop, StreamAddress::local(dir.path("api")),
                             [this](auto s) { api.serve(std::move(s)); });

  /// Task N of the service `shop_web` is the container `cN` on host N. Host 0 is this one.
  explicit Discovery(const DiscoveryTimes& times = {})
      : api(loop, cluster, {[this] { return synced; }, [this] { return standalone; }}, times) {
    NewNetwork app;
    app.name = "app";
    cluster.create_network(app, [](auto) {});
    cluster.create_service(R"({"Name":"shop_web","TaskTemplate":{"ContainerSpec":{"Image":"i"}},)"
                           R"("EndpointSpec":{"Ports":[{"TargetPort":90,"PublishedPort":9090}]}})",
                           [](auto) {});
    cluster.raw_tasks().clear();
    for (uint32_t host = 0; host < 3; ++host) {
      const NodeId node = cluster.node(host).view.id;
      cluster.doors[node] = [this](ByteStream stream) { engine.server.serve(std::move(stream)); };
      TaskRecord task = make_task(cluster.service("shop_web").doc, host + 1, node);
      task.container_id = "c" + std::to_string(host);
      task.attachments = {attachment(host)};
      containers[task.container_id] = inspected(task.container_id, task.slot.text());
      cluster.raw_tasks().push_back(task);
    }
  }

  Attachment attachment(uint32_t host) {
    return {cluster.networks().at(0).doc.id,
            *Ipv4::parse("10.192." + std::to_string(host) + ".7"),
            {},
            {}};
  }
  TaskRecord& task(size_t host) { return cluster.raw_tasks().at(host); }

  void answer(const ExchangePtr& exchange) {
    const std::string& path = exchange->request().path;
    engine_requests.push_back(exchange->request().method + " " + path);
    if (path == "/events") return (engine_events = exchange)->begin(200, {});
    if (path == "/containers/json") return exchange->send_json(200, dump(local_list));
    if (path == "/networks") return exchange->send_json(200, R"([{"Name":"bridge"}])");
    if (path == "/networks/" + local_network)
      return exchange->send_json(200, dump({{"Name", local_network}}));
    const auto found = containers.find(path_segments(path).at(1));
    if (found == containers.end()) return exchange->send_error(404, "no such object");
    exchange->send_json(200, dump(found->second));
  }

  HttpResponse ask(const std::string& target, const std::string& method = "GET") {
    std::optional<Result<HttpResponse>> response;
    const HttpCall call =
        HttpClient(loop, listener.address())
            .request({method, target, {{"Host", "d"}}, {}}, {},
                     [&](Result<HttpResponse> got) { response = std::move(got); });
    REQUIRE(loop.run_until([&] { return response.has_value(); }, kPatience));
    REQUIRE(*response);
    return **response;
  }
  Json get(const std::string& target) {
    const HttpResponse response = ask(target);
    REQUIRE_MESSAGE(response.status == 200, response.body);
    return Json::parse(response.body);
  }
  /// The listed IDs in order, each followed by a space.
  std::string ids(const std::string& filters = {}) {
    std::set<std::string> sorted;
    for (const Json& one : get("/v1.44/containers/json?all=1&filters=" + percent_encode(filters)))
      sorted.insert(one.at("Id").get<std::string>());
    std::string out;
    for (const std::string& id : sorted) out += id + " ";
    return out;
  }
  std::unique_ptr<RawClient> follow(const std::string& filters = {}) {
    auto client = std::make_unique<RawClient>(loop, listener.address());
    client->say("GET /events?filters=" + percent_encode(filters) + " HTTP/1.1\r\nHost: d\r\n\r\n");
    REQUIRE(client->hears("200 OK"));
    return client;
  }
};

std::string event(const std::string& action, const std::string& id) {
  return R"("Action":")" + action + R"(","Actor":{"ID":")" + id + '"';
}

TEST_CASE("cluster socket: a task of another host has its overlay address and its image's data") {
  Discovery bench;
  CHECK(bench.ids() == "c0 c1 c2 ");
  const Json container = bench.get("/v1.24/containers/c2/json");
  const Json& networks = container["NetworkSettings"]["Networks"];
  CHECK(networks.size() == 1);
  CHECK(networks["app"]["IPAddress"] == "10.192.2.7");
  CHECK(networks["app"]["NetworkID"] == bench.get("/networks/app")["Id"]);
  CHECK(dump(container["NetworkSettings"]["Ports"]) ==
        R"({"80/tcp":null,"90/tcp":[{"HostIp":"0.0.0.0","HostPort":"9090"}]})");
  const Json& labels = container["Config"]["Labels"];
  CHECK(labels["from-image"] == "yes");
  CHECK(labels["com.docker.compose.project"] == "shop");
  CHECK(labels["com.docker.compose.service"] == "web");
  CHECK(container["Created"] == "2024-01-01T00:00:00.123Z");
  CHECK_FALSE(container["State"].contains("Health"));
  CHECK(bench.get("/containers/shop_web.3/json") == container);
  CHECK(bench.get("/networks/app")["Containers"].size() == 3);
}

TEST_CASE("cluster socket: a task also has the name that Compose would give it") {
  Discovery bench;
  CHECK(bench.get("/containers/shop-web-2/json")["Id"] == "c1");
  const auto events = bench.follow();
  bench.cluster.service("shop_web").doc.spec.labels["io.kith.container-name"] = "front";
  bench.api.changed();
  REQUIRE(events->hears(event("start", "c0")));
  CHECK(bench.get("/containers/front/json")["Id"] == "c0");
  CHECK(dump(bench.get("/containers/json")[0]["Names"]) == R"(["/front","/shop_web.1"])");
}

TEST_CASE("cluster socket: only addresses that work on this host are shown") {
  Discovery bench;
  bench.containers["c0"]["NetworkSettings"]["Networks"]["ingress"]["NetworkID"] = kIngressId;
  bench.containers["c1"]["HostConfig"]["NetworkMode"] = "host";
  bench.cluster.node(1).view.address = "192.0.2.2";
  bench.task(2).attachments.clear();
  const Json local = bench.get("/containers/c0/json")["NetworkSettings"]["Networks"];
  CHECK(local["bridge"]["IPAddress"] == "172.17.0.2");
  CHECK(local["app"]["NetworkID"] == bench.attachment(0).network);
  CHECK_FALSE(local.contains("ingress"));
  const Json on_host = bench.get("/containers/c1/json");
  CHECK(on_host["HostConfig"]["NetworkMode"] != "host");
  CHECK(on_host["NetworkSettings"]["Networks"]["host"]["IPAddress"] == "192.0.2.2");
  CHECK(bench.get("/containers/c2/json")["NetworkSettings"]["Networks"].empty());
}

TEST_CASE("cluster socket: every route only reads, and none returns private text") {
  Discovery bench;
  for (const Route& route : DiscoveryApi::routes()) {
    std::string path;
    for (const std::string& segment : path_segments(route.path))
      path += "/" + (segment != "{id}" ? segment : path == "/networks" ? "app" : "c1");
    CAPTURE(path);
    CHECK(route.access == Access::kDiscovery);
    const HttpResponse response = bench.ask(path + "?since=1&until=2");
    CHECK(response.status == 200);
    CHECK_MESSAGE(response.body.find("PRIVATE") == std::string::npos, response.body);
    for (const char* method : {"POST", "PUT", "DELETE"})
      CHECK(bench.ask(path, method).status == 403);
  }
  CHECK(dump(bench.get("/containers/c1/json")["Config"]["Env"]) == R"(["VIRTUAL_HOST=a.test"])");
  CHECK(bench.get("/version")["ApiVersion"] ==
        bench.ask("/_ping", "HEAD").headers.get("Api-Version"));
  CHECK(bench.get("/info")["Swarm"]["LocalNodeState"] == "inactive");
}

TEST_CASE("cluster socket: other requests are refused, and never reach the engine") {
  Discovery bench;
  REQUIRE(bench.ids() == "c0 c1 c2 ");
  bench.engine_requests.clear();
  for (const char* path :
       {"/", "/secrets", "/configs", "/services", "/tasks", "/images/json", "/containers/c0/logs",
        "/containers/c0/archive", "/containers/c0/export", "/containers/create",
        "/containers/c0/exec", "/kith/v1/backup", "/metrics", "/networks/bridge/connect"})
    for (const char* method : {"GET", "POST"}) {
      const HttpResponse response = bench.ask(std::string("/v1.44") + path, method);
      CHECK(response.status == 403);
      CHECK(response.body.find("read-only cluster socket") != std::string::npos);
    }
  for (const char* path :
       {"/networks/..", "/networks/a%3Fb", "/networks/a%20b", "/containers/x/json"})
    CHECK(bench.ask(path).status == 404);
  CHECK(bench.engine_requests.empty());
}

TEST_CASE("cluster socket: bad parameters are named") {
  Discovery bench;
  const auto list = [](const char* filters) {
    return "/containers/json?filters=" + percent_encode(filters);
  };
  const std::map<std::string, std::string> cases = {
      {list("{"), "invalid filter"},
      {list(R"({"label":[1]})"), "invalid filter 'label'"},
      {list(R"({"volume":["a"]})"), "'volume': the cluster socket supports ancestor,"},
      {list(R"({"health":["fine"]})"), "'health=fine': use one of starting,"},
      {list(R"({"name":["a.*"]})"), "'name=a.*'"},
      {"/containers/json?limit=x", "invalid limit 'x'"},
      {"/containers/c/json", "ambiguous (3 matches found)"},
      {"/events?since=yesterday", "invalid since 'yesterday'"},
      {"/events?filters=x", "invalid filter"},
      {"/networks?filters=x", "invalid filter"},
      {"/v1.23/containers/json", "1.23 is too old"}};
  for (const auto& one : cases) {
    const HttpResponse response = bench.ask(one.first);
    CHECK_MESSAGE(response.status == 400, one.first);
    CHECK_MESSAGE(response.body.find(one.second) != std::string::npos, response.body);
  }
}

TEST_CASE("cluster socket: lists are filtered") {
  Discovery bench;
  bench.containers["c1"]["Config"]["Labels"]["traefik.enable"] = "true";
  bench.containers["c1"]["Created"] = "2025-01-01T00:00:00Z";
  bench.task(2).health = Health::kHealthy;
  CHECK(bench.ids(R"({"label":{"traefik.enable=true":true}})") == "c1 ");
  CHECK(bench.ids(R"({"health":["healthy"]})") == "c2 ");
  CHECK(bench.ids(R"({"network":["bridge"]})") == "c0 ");
  CHECK(bench.ids(R"({"name":["^/shop_web.1$","web.2"]})") == "c0 c1 ");
  CHECK(bench.ids(R"({"name":["^web"]})").empty());
  CHECK(bench.ids(R"({"id":["c2"],"ancestor":["nginx"],"status":["running"]})") == "c2 ");
  CHECK(bench.ids(R"({"status":["exited"]})").empty());
  const Json newest = bench.get("/containers/json?limit=1");
  REQUIRE(newest.size() == 1);
  CHECK(newest[0]["Id"] == "c1");
  CHECK(bench.get("/networks").size() == 2);
  CHECK(bench.get("/networks/bridge")["Name"] == "bridge");
}

TEST_CASE("cluster socket: a local network's name comes before the start of an overlay's ID") {
  Discovery bench;
  const std::string start = bench.cluster.networks().at(0).doc.id.substr(0, 2);
  CHECK(bench.get("/networks/" + start)["Name"] == "app");
  bench.local_network = start;
  CHECK(bench.get("/networks/" + start)["Name"] == start);
}

TEST_CASE("cluster socket: events follow health, stops and the loss of a host") {
  Discovery bench;
  bench.task(1).state = TaskState::kPreparing;
  REQUIRE(bench.ids() == "c0 c2 ");
  const auto all = bench.follow(R"({"type":["container"]})");
  const auto health = bench.follow(R"({"event":["health_status"],"container":["shop_web.2"]})");

  bench.task(1).state = TaskState::kStarting;
  bench.task(1).health = Health::kStarting;
  bench.api.changed();
  CHECK(all->hears(event("start", "c1")));
  CHECK(bench.get("/containers/c1/json")["State"]["Health"]["Status"] == "starting");
  bench.task(1).state = TaskState::kRunning;
  bench.task(1).health = Health::kHealthy;
  bench.api.changed();
  CHECK(health->hears(event("health_status: healthy", "c1")));
  CHECK(health->heard.find("start\"") == std::string::npos);

  bench.task(0).desired = TaskState::kShutdown;  // it still runs
  bench.api.changed();
  CHECK(all->hears(event("die", "c0")));
  CHECK(bench.ask("/containers/c0/json").status == 404);

  bench.cluster.node(1).view.liveness = Liveness::kSuspect;
  bench.cluster.node(2).view.liveness = Liveness::kDead;
  bench.cluster.emit({{1}, "node", "dead", "id", "cat", "", {}});
  CHECK(all->hears(event("die", "c2")));
  CHECK(bench.ids() == "c1 ");
}

TEST_CASE("cluster socket: a change between a list and the event stream is not lost") {
  Discovery bench;
  REQUIRE(bench.ids() == "c0 c1 c2 ");
  bench.task(1).desired = TaskState::kShutdown;
  bench.api.changed();
  const size_t reads = bench.cluster.reads;
  REQUIRE(bench.loop.run_until([&] { return bench.cluster.reads > reads; }, kPatience));
  CHECK(bench.follow()->hears(event("die", "c1")));
}

TEST_CASE("cluster socket: standalone containers of this host and of overlay networks are listed") {
  Discovery bench;
  for (const char* id : {"here", "there", "later"}) bench.containers[id] = inspected(id, id);
  bench.local_list = Json::parse(R"([{"Id":"here"},{"Id":"c0","Labels":{"io.kith.task":"t"}}])");
  bench.task(0).desired = TaskState::kShutdown;
  bench.standalone = {
      {bench.cluster.node(1).view.id, "there", "box", "", true, {bench.attachment(1)}}};
  REQUIRE(bench.ids() == "c1 c2 here there ");
  CHECK_FALSE(bench.get("/containers/box/json")["State"].contains("Health"));

  const auto events = bench.follow();
  const auto from_engine = [&](const std::string& action, const std::string& id) {
    const std::string line =
        R"({"Type":"container",)" + event(action, id) + ",\"Attributes\":{}}}\n";
    bench.engine_events->write(line.substr(0, 9));
    bench.engine_events->write(line.substr(9));
    CHECK(events->hears(event(action, id)));
  };
  bench.engine_events->write("no JSON\n");
  from_engine("start", "later");
  bench.containers["later"]["State"]["Health"]["Status"] = "healthy";
  from_engine("health_status: healthy", "later");
  from_engine("die", "later");

  bench.local_list = Json::array();  // the engine restarts
  bench.engine_events->abort();
  CHECK(events->hears(event("die", "here")));
}

TEST_CASE("cluster socket: a list waits for the cluster's state, and is never empty in its place") {
  Discovery bench({.load = 1s});
  bench.synced = false;
  CHECK(bench.ask("/containers/json").status == 503);
  CHECK(bench.ask("/_ping").status == 200);
  Timer sync(bench.loop, [&] {
    bench.synced = true;
    bench.api.changed();
  });
  sync.start(20ms);
  CHECK(bench.ids() == "c0 c1 c2 ");
}

TEST_CASE("cluster socket: a container that cannot be inspected is reported and tried again") {
  Discovery bench;
  bench.containers["c0"]["State"]["Status"] = "exited";  // its record is out of date
  bench.containers["c1"] = "garbage";
  const auto doors = std::exchange(bench.cluster.doors, {});
  bench.cluster.doors.insert(*doors.find(bench.task(1).node));
  CHECK(bench.ids().empty());
  CHECK(bench.get("/info")["Warnings"].size() == 2);
  const auto events = bench.follow();
  bench.cluster.doors = doors;
  CHECK(events->hears(event("start", "c2")));
  REQUIRE(bench.api.omissions().size() == 1);
  CHECK(bench.api.omissions()[0].starts_with("container c1 cannot be inspected"));
}

TEST_CASE("cluster socket: nothing is done without a client, or without a change") {
  Discovery bench({.linger = 200ms});
  const auto stays_idle = [&] {
    const auto work = [&] { return bench.cluster.reads + bench.engine_requests.size(); };
    return !bench.loop.run_until([&, before = work()] { return work() != before; }, 300ms);
  };
  bench.api.changed();
  CHECK(stays_idle());
  auto events = bench.follow();
  REQUIRE(bench.ids() == "c0 c1 c2 ");
  CHECK(stays_idle());
  CHECK(bench.cluster.subscribers() == 1);
  events.reset();
  CHECK(bench.loop.run_until([&] { return !bench.engine_events->open(); }, kPatience));
  CHECK(bench.cluster.subscribers() == 0);
}

}  // namespace
}  // namespace kith::test
