// The Docker API in front of engines of other versions, and of none.

#include "engine/api_version.h"
#include "server_fixture.h"

namespace kith::test {
namespace {

TEST_CASE("api: no version newer than kith knows is announced") {
  Bench bench;
  bench.engine->scripted = {{"/_ping", {200, {{"Api-Version", "1.99"}}, "OK"}},
                            {"/version", {200, {}, R"({"ApiVersion":"1.99"})"}}};
  CHECK(bench.ask("GET", "/_ping").headers.get("Api-Version") == kNewestApi.text());
  CHECK(bench.get("/version")["ApiVersion"] == kNewestApi.text());
}

TEST_CASE("api: a witness announces the newest version") {
  Bench bench(false, true);
  bench.cluster.node(0).view.engine = {};
  CHECK(bench.ask("GET", "/_ping").headers.get("Api-Version") == kNewestApi.text());
  CHECK(bench.get("/version")["ApiVersion"] == kNewestApi.text());
}

TEST_CASE("api: a host whose engine never answered announces the version of the other hosts") {
  Bench bench(false);
  bench.cluster.node(0).view.engine.api_version.clear();
  CHECK(bench.ask("GET", "/_ping").headers.get("Api-Version") == "1.50");
}

TEST_CASE("api: a client that is too old for the engine's events gets the engine's error") {
  Bench bench;
  bench.create();
  bench.engine->scripted["/v1.24/events"] = {
      400, {}, message_json("client version 1.24 is too old")};
  const HttpResponse refused = bench.ask("GET", "/v1.24/events?since=1");
  CHECK(refused.status == 400);
  CHECK(bench.words(refused) == "client version 1.24 is too old");

  RawClient reader(bench.loop, StreamAddress::local(bench.dir.path("a")));
  reader.say("GET /v1.24/events?since=1&filters=" + percent_encode(R"({"type":["service"]})") +
             " HTTP/1.1\r\nHost: d\r\n\r\n");
  CHECK(reader.hears(R"("Type":"service")"));
}

TEST_CASE("api: the cluster's events are sent while the engine is down") {
  Bench bench(false);
  bench.create();
  RawClient reader(bench.loop, StreamAddress::local(bench.dir.path("a")));
  reader.say("GET /events?since=1 HTTP/1.1\r\nHost: d\r\n\r\n");
  CHECK(reader.hears(R"("Type":"service")"));
}

TEST_CASE("api: with the containerd image store, a local build is not pinned to the registry") {
  Bench bench;
  auto& engine = bench.engine->scripted;
  HttpResponse& local = engine["/images/reg:5000/app:1/json"];
  HttpResponse& by_digest = engine["/distribution/reg:5000/app@sha256:1/json"];
  local = {200, {}, R"({"Id":"sha256:1","RepoDigests":["reg:5000/app@sha256:1"]})"};
  by_digest = {404, {}, message_json("manifest unknown")};
  engine["/distribution/reg:5000/app:1/json"] = {
      200, {}, R"({"Descriptor":{"Digest":"sha256:2"}})"};
  const auto digest = [&] {
    return bench.get("/distribution/reg:5000/app:1/json")["Descriptor"]["Digest"];
  };
  CHECK(digest() == "");
  SUBCASE("an image that the registry has follows its tag") {
    by_digest = {200, {}, R"({"Descriptor":{"Digest":"sha256:1"}})"};
  }
  SUBCASE("so does one that the engine reports as pulled") {
    local.body.insert(1, R"("Identity":{"Pull":[{"Repository":"reg:5000/app"}]},)");
  }
  CHECK(digest() == "sha256:2");
}

TEST_CASE("api: swap settings are validated and stored") {
  Bench bench;
  const auto create = [&](const std::string& resources) {
    return bench.ask(
        "POST", "/v1.52/services/create",
        R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"},"Resources":{)" + resources +
            "}}}");
  };
  const std::string limit = R"("Limits":{"MemoryBytes":8388608},)";
  CHECK(bench.words(create(R"("SwapBytes":1)")).ends_with("add --limit-memory"));
  for (const char* bad :
       {R"("SwapBytes":-2)", R"("SwapBytes":"1G")", R"("SwapBytes":18446744073709551615)",
        R"("MemorySwappiness":101)", R"("MemorySwappiness":-2)"})
    CHECK_MESSAGE(bench.words(create(limit + bad)).find("is not a number") != std::string::npos,
                  bad);
  REQUIRE(create(limit + R"("swapbytes":-1,"memoryswappiness":0)").status == 201);
  const Json stored = bench.get("/services/web")["Spec"]["TaskTemplate"]["Resources"];
  CHECK(stored.at("SwapBytes") == -1);
  CHECK(stored.at("MemorySwappiness") == 0);
}

}  // namespace
}  // namespace kith::test
