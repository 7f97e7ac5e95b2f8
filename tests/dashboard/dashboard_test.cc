#include "dashboard/dashboard.h"

#include "../api/server_fixture.h"
#include "api/registry_auth.h"
#include "dashboard/assets.h"
#include "dashboard/host_move.h"
#include "dashboard/log_relay.h"
#include "dashboard/page_json.h"
#include "dashboard/shared_answers.h"
#include "probes/cluster_view.h"
#include "projects/hosts/unit_plan.h"

namespace kith::test {
namespace {

using namespace std::chrono_literals;

constexpr const char* kPrivateSpec =
    R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"nginx","Env":["A=PRIVATE"]}},)"
    R"("Mode":{"replicated":{"replicas":2}}})";

/// A dashboard at nas.lan:7118 on a cluster that runs `web`.
struct Site : Bench {
  explicit Site(bool public_routes = true) {
    server.reset();
    ApiConfig config;
    config.socket = dir.path("a");
    config.listen = Endpoint{"127.0.0.1", 0};
    config.public_routes = public_routes;
    config.names = {"NAS.lan"};
    server = std::move(*ApiServer::open(loop, cluster, config));
    restart();
    REQUIRE(ask("POST", "/services/create", kPrivateSpec, {{"X-Registry-Auth", "CREDENTIALS0"}})
                .status == 201);
    cluster.step();
    cluster.step();
  }

  void restart() {
    dashboard.reset();
    dashboard.emplace(loop, cluster, *server, saved, [this](const std::string& text) -> Status {
      if (disk_full) return fail("no space left");
      saved = text;
      return {};
    });
  }
  HttpResponse browse(const std::string& method, const std::string& target,
                      const std::string& token, const HttpHeaders& more = {}) {
    HttpHeaders headers{{"Host", "nas.lan:7118"}, {"X-Kith-Login", token}};
    for (const auto& [name, value] : more.fields) headers.set(name, value);
    return ask(method, target, {}, headers, true);
  }
  std::string link(const std::string& query = "") {
    return Json::parse(ask("POST", "/kith/v1/ui/links" + query).body).at("token");
  }
  std::string log_in(const std::string& query = "") {
    return Json::parse(browse("POST", "/ui/api/login", link(query)).body).at("token");
  }
  bool admits(const std::string& token) {
    return browse("GET", "/ui/api/state", token).status == 200;
  }
  std::string web_version() { return std::to_string(cluster.service("web").version_index); }

  std::string saved;
  bool disk_full = false;
  std::optional<Dashboard> dashboard;
};

/// A request that the route would carry out.
std::string example_of(const Route& route, Site& site) {
  std::string out;
  const bool of_host = route.path.find("/hosts/") != std::string::npos;
  for (const std::string& segment : path_segments(route.path))
    out += "/" + (!segment.starts_with('{') ? segment : of_host ? "bee" : "web");
  return out + "?replicas=9&tail=1&slot=web.1&to=" + (of_host ? "drain" : "ant") +
         "&version=" + (of_host ? "2" : site.web_version());
}

/// Follows the log of `web` as a browser does.
struct LogReader {
  LogReader(Site& site, const std::string& token) {
    HttpClient::StreamCallbacks callbacks;
    callbacks.on_head = [this](const HttpResponseHead& head) { status = head.status; };
    callbacks.on_data = [](ByteView) {};
    callbacks.on_end = [this](const Status&) { ended = true; };
    call = HttpClient(site.loop, StreamAddress::at(*site.server->network_address()))
               .stream({"GET",
                        "/ui/api/services/web/logs?tail=1",
                        {{"Host", "nas.lan"}, {"X-Kith-Login", token}},
                        {}},
                       {}, std::move(callbacks));
    REQUIRE(site.loop.run_until([&] { return status != 0; }, kPatience));
  }
  int status = 0;
  bool ended = false;
  HttpCall call;
};

TEST_CASE("dashboard: without a login, or from another origin, every route is refused") {
  Site site;
  const std::string token = site.log_in();
  const std::string version = site.web_version();
  std::vector<std::string> open;
  for (const Route& route : Dashboard::browser_routes()) {
    if (route.access == Access::kPublic) {
      open.emplace_back(route.path);
      continue;
    }
    const std::string method(route.method);
    const std::string target = example_of(route, site);
    CAPTURE(target);
    for (const std::string& wrong : {std::string(), token + "0", site.link()})
      CHECK(site.browse(method, target, wrong).status == 401);
    for (const char* origin :
         {"http://other.lan:7118", "http://nas.lan:8080", "http://nas.lan", "null"})
      CHECK(site.browse(method, target, token, {{"Origin", origin}}).status == 403);
    CHECK(site.browse(method, target, token, {{"Sec-Fetch-Site", "same-site"}}).status == 403);
    CHECK(site.browse(method, target, token, {{"Host", "other.lan:7118"}}).status == 403);
    CHECK(site.browse("OPTIONS", target, token).status == 405);
  }
  CHECK(open == std::vector<std::string>{"/", "/ui/assets/{name}", "/ui/api/login"});
  CHECK(site.web_version() == version);
  CHECK(site.cluster.moved.empty());
  CHECK(site.cluster.node(1).view.availability == Availability::kActive);
  CHECK(site.admits(token));
}

TEST_CASE("dashboard: a login opens none of the socket's routes, and public ones need none") {
  Site site;
  const std::string token = site.log_in();
  for (const auto& table : {Dashboard::socket_routes(), NativeApi::routes(), DockerApi::routes()})
    for (const Route& route : table) {
      if (route.access == Access::kPublic) continue;
      const std::string method(route.method == "*" ? "POST" : route.method);
      const std::string target = example_of(route, site);
      CAPTURE(target);
      CHECK(site.browse(method, target, token).status == (method == "GET" ? 404 : 405));
    }
  CHECK(site.browse("GET", "/metrics", "").status == 200);
  CHECK(site.browse("GET", "/kith/v1/status", "").status == 200);
}

TEST_CASE("dashboard: by default the listener serves only the dashboard and the check") {
  Site site(ApiConfig{}.public_routes);
  const std::string token = site.log_in();
  CHECK(site.browse("GET", "/", "").status == 200);
  CHECK(site.admits(token));
  CHECK_FALSE(site.admits(""));
  for (const auto& table : {Dashboard::socket_routes(), NativeApi::routes(), DockerApi::routes()})
    for (const Route& route : table) {
      const std::string method(route.method == "*" ? "POST" : route.method);
      const std::string target = example_of(route, site);
      CAPTURE(target);
      CHECK(site.browse(method, target, "").status ==
            (route.path == "/kith/v1/monitor" ? 200 : 403));
    }
  CHECK(site.browse("GET", "/kith/v1/monitor", "").body == "ok\n");
  CHECK(site.browse("GET", "/metrics", "").body.find("`api.listen: 127.0.0.1:7118`") !=
        std::string::npos);
  CHECK(site.ask("GET", "/metrics").status == 200);
}

TEST_CASE("dashboard: it works behind a proxy that passes Host on, and names the missing setting") {
  Site site;
  const std::string token = site.log_in();
  for (const char* host : {"nas.lan", "nas.lan:443"})
    CHECK(
        site.browse("GET", "/ui/api/state", token, {{"Host", host}, {"Origin", "https://nas.lan"}})
            .status == 200);
  CHECK(site.words(site.browse("GET", "/", "", {{"Host", "pi.lan"}})).find("api.names") !=
        std::string::npos);
}

TEST_CASE("dashboard: logins outlive a restart until they are revoked or expire") {
  Site site;
  const std::string first = site.log_in();
  const std::string second = site.log_in();
  const std::string third = site.log_in();
  const std::string id = site.get("/kith/v1/ui/logins").at(0).at("id");
  CHECK(site.ask("DELETE", "/kith/v1/ui/logins/" + id).status == 200);
  CHECK(site.ask("DELETE", "/kith/v1/ui/logins/").status == 404);
  CHECK(site.browse("POST", "/ui/api/logout", second).status == 200);
  site.restart();
  CHECK_FALSE(site.admits(first));
  CHECK_FALSE(site.admits(second));
  CHECK(site.admits(third));

  const std::string unused = site.link();
  CHECK(site.ask("DELETE", "/kith/v1/ui/logins").status == 200);
  CHECK_FALSE(site.admits(third));
  CHECK(site.browse("POST", "/ui/api/login", unused).status == 403);

  const std::string brief = site.log_in("?seconds=2");
  const LogReader reader(site, brief);
  CHECK(reader.status == 200);
  CHECK(site.loop.run_until([&] { return reader.ended; }, kPatience));
  CHECK_FALSE(site.admits(brief));
}

TEST_CASE("dashboard: a full disk allows a login, and a revocation says that it was not saved") {
  Site site;
  site.disk_full = true;
  const std::string token = site.log_in();
  CHECK(site.admits(token));
  const HttpResponse revoked = site.ask("DELETE", "/kith/v1/ui/logins");
  CHECK(revoked.status == 500);
  CHECK(site.words(revoked).find("no space left") != std::string::npos);
  CHECK_FALSE(site.admits(token));
}

TEST_CASE("dashboard: a log ends with its login or its reader, and their number is limited") {
  Site site;
  const std::string token = site.log_in();
  const size_t idle = site.cluster.subscribers();
  std::list<LogReader> readers;
  for (size_t i = 0; i < LogRelay::kMaxStreams; ++i)
    CHECK(readers.emplace_back(site, token).status == 200);
  CHECK(LogReader(site, token).status == 503);
  while (readers.size() > 1) readers.pop_back();
  CHECK(site.loop.run_until([&] { return site.cluster.subscribers() == idle + 1; }, kPatience));
  CHECK_FALSE(readers.front().ended);
  site.ask("DELETE", "/kith/v1/ui/logins");
  CHECK(site.loop.run_until(
      [&] { return readers.front().ended && site.cluster.subscribers() == idle; }, kPatience));
}

TEST_CASE("dashboard: actions change only what they name, and only the version that was seen") {
  Site site;
  const std::string token = site.log_in();
  const ServiceDoc& web = site.cluster.service("web").doc;
  const auto act = [&](const std::string& action) {
    return site
        .browse("POST", "/ui/api/services/web/" + action + "version=" + site.web_version(), token)
        .status;
  };
  CHECK(act("rollback?") == 400);
  for (const char* bad : {"", "-1", "1.5", "10001"})
    CHECK(act(std::string("scale?replicas=") + bad + "&") == 400);
  const std::string seen = site.web_version();
  const std::string containers = *task_template_of(web.spec_json);
  CHECK(act("scale?replicas=5&") == 200);
  CHECK(web.spec.replicas == 5);
  CHECK(*task_template_of(web.spec_json) == containers);
  CHECK(registry_auth_of(web.spec_json) == "CREDENTIALS0");
  CHECK(site.browse("POST", "/ui/api/services/web/rollback?version=" + seen, token).status == 409);
  CHECK(act("rollback?") == 200);
  CHECK(web.spec.replicas == 2);
  CHECK(act("restart?") == 200);
  CHECK(*task_template_of(web.spec_json) != containers);

  site.cluster.node(1).view.labels = {{"disk", "ssd"}};
  CHECK(site.browse("POST", "/ui/api/hosts/bee/availability?version=2&to=off", token).status ==
        400);
  CHECK(site.browse("POST", "/ui/api/hosts/bee/availability?version=2&to=drain", token).status ==
        200);
  CHECK(site.cluster.node(1).view.availability == Availability::kDrain);
  CHECK(site.cluster.node(1).view.labels.at("disk") == "ssd");
  CHECK(site.browse("POST", "/ui/api/move?slot=web.2&to=ant", token).status == 200);
  CHECK(site.cluster.moved.at(0).first.text() == "web.2");
}

TEST_CASE("dashboard: a spec is shown without environment values and registry credentials") {
  Site site;
  const std::string body = site.browse("GET", "/ui/api/services/web", site.log_in()).body;
  CHECK(body.find("A=(hidden)") != std::string::npos);
  CHECK(body.find("PRIVATE") == std::string::npos);
  CHECK(body.find("CREDENTIALS") == std::string::npos);
}

/// The host `ant` is protected in place, with the container `wiki-app-1`.
struct ProtectedSite : Site {
  ProtectedSite() {
    HostUnit unit{"host-ant"};
    unit.projects["wiki"].containers = {"wiki-app-1"};
    cluster.create_service(unit_spec(unit), [](const Result<std::string>&) {});
    cluster.step();
  }
  const std::string token = log_in();
};

TEST_CASE("dashboard: the service that stands for a protected host is not among the services") {
  ProtectedSite site;
  const Json state = Json::parse(site.browse("GET", "/ui/api/state", site.token).body);
  CHECK(state.at("protects") == true);
  CHECK(state.at("services").size() == 1);
  CHECK(dump(state.at("tasks")).find("_containers") == std::string::npos);
}

TEST_CASE("dashboard: only a protected container's log is shown, and without Docker's details") {
  ProtectedSite site;
  const auto log_of = [&](const std::string& name) {
    return site.browse("GET", "/ui/api/containers/" + name + "/logs?host=ant&tail=5&details=1",
                       site.token);
  };
  const std::string asked = log_of("wiki-app-1").body;  // the engine echoes the request
  CHECK(asked.find("/containers/wiki-app-1/logs?") != std::string::npos);
  CHECK(asked.find("details") == std::string::npos);
  for (const char* other : {"vault", "wiki-app-1%2Fjson%3F"}) CHECK(log_of(other).status == 404);
}

TEST_CASE("dashboard: a protected host moves only with the consequences that were shown") {
  ProtectedSite site;
  const auto ask = [&](const std::string& method, const std::string& rest) {
    return site.browse(method, "/ui/api/protected/" + rest, site.token);
  };
  const std::string version = Json::parse(ask("GET", "host-ant/move?to=bee").body).at("version");
  CHECK(ask("POST", "web/move?to=bee&version=" + version).status == 404);
  CHECK(ask("POST", "host-ant/move?to=nobody&version=" + version).status == 404);
  CHECK(ask("POST", "host-ant/move?to=ant&version=" + version).status == 409);
  CHECK(ask("POST", "host-ant/move?to=bee").status == 409);
  CHECK(operations_of(site.cluster).all.empty());
  CHECK(ask("POST", "host-ant/move?to=bee&version=" + version).status == 200);
  CHECK(operations_of(site.cluster).all.at(0).move.to_name == "bee");
}

TEST_CASE("dashboard: a move's version changes with what it loses, and not with the time") {
  const auto preview = [](const std::string& fields) {
    return move_preview_from("{" + fields + "}", "nuc");
  };
  const MovePreview lossy = preview(R"("discards":"nas has the newest data.","age_ms":3000)");
  CHECK(lossy.discards);
  CHECK(lossy.warnings.at(0).find("last updated 3 s ago") != std::string::npos);
  CHECK(lossy.version == preview(R"("discards":"nas has the newest data.","age_ms":9000)").version);
  std::set<std::string> versions = {lossy.version, preview(R"("discards":"")").version};
  for (const char* fields : {R"("stays":{"wiki":"wiki stays"})", R"("displaces":["/srv/wiki"])"}) {
    CHECK(preview(fields).warnings.size() == 1);
    CHECK_FALSE(preview(fields).discards);
    CHECK(versions.insert(preview(fields).version).second);
  }
  CHECK(versions.size() == 4);
}

TEST_CASE("dashboard: load comes from each host that is up, and an older one is named as such") {
  Site site;
  HttpServer older(site.loop, [](const ExchangePtr& one) {
    one->send_json(200, R"({"memory":{"used":1,"total":2}})");
  });
  site.cluster.doors[site.cluster.node(1).view.id] = [&](ByteStream s) {
    older.serve(std::move(s));
  };
  site.cluster.node(2).view.liveness = Liveness::kDead;
  const Json hosts =
      Json::parse(site.browse("GET", "/ui/api/stats", site.log_in()).body).at("hosts");
  REQUIRE(hosts.size() == 3);
  CHECK(hosts[0].at("memory").at("used") > 0);
  CHECK(hosts[0].at("cpu").at("total") > 0);
  CHECK(hosts[1].at("memory").at("total") == 2);
  CHECK(text_at(hosts[1], "error").starts_with("upgrade kith"));
  CHECK(hosts[2].at("error") == "it is down");
}

TEST_CASE("dashboard: the client is below 200 KB compressed, and may load only from its agent") {
  Site site;
  size_t size = 0;
  for (const Asset& asset : dashboard_assets()) {
    const std::string path = "/ui/assets/" + std::string(asset.name);
    CHECK(site.browse("GET", path, "").body == as_text(asset.plain));
    const HttpResponse packed = site.browse("GET", path, "", {{"Accept-Encoding", "br, gzip"}});
    CHECK(packed.headers.get("Content-Encoding") == "gzip");
    size += packed.body.size();
  }
  CHECK(size < 200'000);
  const HttpResponse page = site.browse("GET", "/", "", {{"Sec-Fetch-Site", "cross-site"}});
  CHECK(page.headers.get("Content-Security-Policy").starts_with("default-src 'none';"));
  CHECK(site.browse("GET", "/", "", {{"If-None-Match", page.headers.get("ETag")}}).status == 304);
}

TEST_CASE("shared answers: fifty tabs cause the work of one") {
  Loop loop;
  SharedAnswers answers(loop);
  std::vector<SharedAnswers::Done> made;
  size_t asked = 0;
  HttpServer server(loop, [&](const ExchangePtr& exchange) {
    ++asked;
    answers.answer(exchange, "key", 1h,
                   [&](SharedAnswers::Done done) { made.push_back(std::move(done)); });
  });
  HttpClient client(loop, "server", [&]() -> Result<ByteStream> {
    auto ends = stream_pair(loop);
    server.serve(std::move(ends->first));
    return std::move(ends->second);
  });
  std::vector<HttpCall> calls;
  std::vector<int> statuses;
  const auto poll = [&](const std::string& etag) {
    calls.push_back(
        client.request({"GET", "/", {{"If-None-Match", etag}}, {}}, {},
                       [&](const Result<HttpResponse>& got) { statuses.push_back(got->status); }));
    REQUIRE(loop.run_until([&] { return asked == calls.size(); }, kPatience));
  };
  for (int tab = 0; tab < 49; ++tab) poll("\"old\"");
  made.at(0)("[]");
  poll("W/" + etag_of("[]"));
  REQUIRE(loop.run_until([&] { return statuses.size() == 50; }, kPatience));
  CHECK(std::ranges::count(statuses, 200) == 49);
  CHECK(std::ranges::count(statuses, 304) == 1);
  CHECK(made.size() == 1);
  answers.expire("key");
  poll("\"old\"");
  CHECK(made.size() == 2);
}

}  // namespace
}  // namespace kith::test
