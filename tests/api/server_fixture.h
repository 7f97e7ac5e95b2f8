#pragma once

#include <doctest/doctest.h>

#include "../io/fixture.h"
#include "api/api_server.h"
#include "base/json.h"
#include "fake_cluster.h"
#include "io/http_client.h"

namespace kith::test {

constexpr const char* kSpec = R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"nginx"}},)"
                              R"("Mode":{"replicated":{"replicas":2}}})";

// An engine that knows a few answers and echoes every other request.
class FakeEngine {
 public:
  FakeEngine(Loop& loop, const std::string& path)
      : server_(loop,
                [this](const ExchangePtr& exchange) {
                  const auto found = scripted.find(exchange->request().path);
                  if (found == scripted.end()) return answer(exchange);
                  exchange->send(found->second.status, found->second.headers, found->second.body);
                }),
        listener_(test::listen(loop, StreamAddress::local(path),
                               [this](ByteStream s) { server_.serve(std::move(s)); })) {}

  std::map<std::string, HttpResponse> scripted;  ///< by path; replaces the usual answer

 private:
  static void answer(const ExchangePtr& exchange) {
    const auto& request = exchange->request();
    if (request.path == "/_ping")
      return exchange->send(200, {{"Api-Version", "1.44"}, {"Ostype", "linux"}}, "OK");
    if (request.path == "/info") return exchange->send_json(200, R"({"ID":"E","Swarm":{}})");
    if (request.path == "/version") return exchange->send_json(200, R"({"Version":"27.0"})");
    if (request.path == "/images/local/json") return exchange->send_json(200, "{}");
    if (request.path == "/images/pushed/json")
      return exchange->send_json(200, R"({"RepoDigests":["pushed@sha256:1"]})");
    if (request.path == "/images/offline/json")
      return exchange->send_json(200, R"({"RepoDigests":["offline@sha256:1"]})");
    if (request.path == "/distribution/pushed/json")
      return exchange->send_json(200, R"({"Descriptor":{"Digest":"sha256:2)" +
                                          request.headers.get("X-Registry-Auth") + R"("}})");
    if (request.path == "/distribution/offline/json")
      return exchange->send_error(500, "no such host");
    if (request.path == "/networks/mine" || request.path == "/networks/abc")
      return exchange->send_json(200, R"({"Name":"mine","Id":"abc","Scope":"local"})");
    if (request.path == "/networks/def")
      return exchange->send_json(200, R"({"Name":"other","Id":"def","Scope":"local"})");
    if (request.path == "/containers/one/json")
      return exchange->send_json(200,
                                 R"({"NetworkSettings":{"Networks":{"app":{"NetworkID":"e"}}}})");
    if (request.path == "/networks/prune")
      return exchange->send_json(200, R"({"NetworksDeleted":["mine"]})");
    if (request.path.ends_with("/events")) {
      exchange->begin(200, {});
      exchange->write("{\"Type\":\"container\"}\n");
      if (request.target.find("?since=1") != std::string::npos)
        exchange->write("{\"Type\":\"since\"}\n");
      held().push_back(exchange);
      return;
    }
    if (request.path.starts_with("/images/") || request.path.starts_with("/networks/nope"))
      return exchange->send_error(404, "no such thing");
    exchange->collect(64u << 20, [exchange](const Bytes& body) {
      exchange->send(200, {{"X-Engine", "yes"}},
                     exchange->request().method + " " + exchange->request().target + " " +
                         std::to_string(body.size()));
    });
  }
  static std::vector<ExchangePtr>& held() {
    static std::vector<ExchangePtr> out;
    return out;
  }

  HttpServer server_;
  Listener listener_;

 public:
  ~FakeEngine() { held().clear(); }
};

// Both APIs on real sockets, over a cluster in memory.
struct Bench {
  test::TempDir dir;
  Loop loop;
  std::string engine_path = dir.path("b");
  std::optional<FakeEngine> engine;
  FakeCluster cluster;
  std::unique_ptr<ApiServer> server;

  explicit Bench(bool with_engine = true, bool witness = false)
      : cluster(loop, witness ? "" : engine_path) {
    if (with_engine) engine.emplace(loop, engine_path);
    cluster.node(0).view.engine.up = with_engine;
    ApiConfig config;
    config.socket = dir.path("a");
    config.listen = Endpoint{"127.0.0.1", 0};
    config.public_routes = true;
    auto opened = ApiServer::open(loop, cluster, config);
    REQUIRE_MESSAGE(opened, (opened ? "" : opened.error().message));
    server = std::move(*opened);
  }
  HttpResponse ask(const std::string& method, const std::string& target, std::string body = {},
                   HttpHeaders headers = {{"Host", "d"}}, bool network = false) {
    HttpClient client(loop, network ? StreamAddress::at(*server->network_address())
                                    : StreamAddress::local(dir.path("a")));
    std::optional<Result<HttpResponse>> answer;
    const HttpCall call =
        client.request({method, target, std::move(headers), std::move(body)}, HttpLimits{},
                       [&](Result<HttpResponse> got) { answer = std::move(got); });
    REQUIRE(loop.run_until([&] { return answer.has_value(); }, kPatience));
    REQUIRE_MESSAGE(*answer, (*answer ? "" : answer->error().message));
    return **answer;
  }
  Json get(const std::string& target) {
    const HttpResponse response = ask("GET", target);
    CAPTURE(response.body);
    REQUIRE(response.status == 200);
    return *parse_json(response.body);
  }
  std::string words(const HttpResponse& response) {
    return text_of(member(*parse_json(response.body), "message"));
  }
  std::string create() {
    const HttpResponse made = ask("POST", "/v1.41/services/create", kSpec);
    REQUIRE(made.status == 201);
    return (*parse_json(made.body))["ID"];
  }
};

}  // namespace kith::test
