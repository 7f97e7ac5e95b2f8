// `kith deploy` against the real API, with a cluster in memory behind it.

#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <future>
#include <thread>

#include "../api/fake_cluster.h"
#include "../io/fixture.h"
#include "api/api_server.h"
#include "api/registry_auth.h"
#include "base/bytes.h"
#include "base/json.h"
#include "cli/registry_login.h"
#include "run.h"

namespace kith {
namespace {

using test::FakeCluster;
using test::Said;

/// An agent on a thread of its own, since the command line waits for each
/// answer.
class Agent {
 public:
  Agent() : thread_([this] { serve(); }) { REQUIRE(ready_.get_future().get()); }
  ~Agent() {
    loop_->post([this] { loop_->stop(); });
    thread_.join();
  }
  Agent(const Agent&) = delete;
  Agent& operator=(const Agent&) = delete;

  template <class Look>
  auto with(Look look) {
    std::promise<decltype(look(*cluster_))> found;
    loop_->post([&] { found.set_value(look(*cluster_)); });
    return found.get_future().get();
  }
  Said deploy(const std::string& yaml, std::vector<std::string> more = {}) {
    std::ofstream(dir_.path("b")) << yaml;
    std::vector<std::string> words = {"--socket", dir_.path("a"), "deploy", "-d",
                                      "-f",       dir_.path("b"), "s"};
    words.insert(words.end(), more.begin(), more.end());
    return test::kith(words);
  }
  [[nodiscard]] std::string file() const { return dir_.path("b"); }
  size_t objects() {
    return with([](FakeCluster& cluster) {
      return cluster.services().size() + cluster.networks().size() +
             cluster.data(DataKind::kSecret).size() + cluster.data(DataKind::kConfig).size();
    });
  }

 private:
  /// Of the host's Docker, what its registries say of any image.
  static void answer_as_engine(const ExchangePtr& exchange) {
    if (!exchange->request().path.starts_with("/distribution/"))
      return exchange->send_error(404, "no such thing");
    exchange->send_json(200, R"({"Platforms":[{"architecture":"arm64","os":"linux"},)"
                             R"({"architecture":"arm","os":"linux","variant":"v6"},)"
                             R"({"architecture":"arm","os":"linux","variant":"v7"},)"
                             R"({"architecture":"unknown","os":"unknown"}]})");
  }
  /// The cluster in memory has no storage.
  static bool place_anywhere(const ExchangePtr& exchange, Access) {
    if (exchange->request().path != "/kith/v1/storage/plan") return false;
    exchange->collect(1 << 20, [exchange](const Bytes& body) {
      Json plan = Json::parse(R"({"services":[],"containers":[],"unchecked":[]})");
      for (const Json& spec : Json::parse(as_text(body)))
        plan["services"].push_back(
            {{"name", Json::parse(spec.get<std::string>())["Name"]}, {"nodes", {"n1"}}});
      exchange->send_json(200, dump(plan));
    });
    return true;
  }
  void serve() {
    Loop loop;
    HttpServer engine(loop, answer_as_engine);
    const auto listener = test::listen(loop, StreamAddress::local(dir_.path("e")),
                                       [&](ByteStream stream) { engine.serve(std::move(stream)); });
    FakeCluster cluster(loop, dir_.path("e"));
    ApiConfig config;
    config.socket = dir_.path("a");
    const auto server = ApiServer::open(loop, cluster, config);
    if (server) (*server)->mount(place_anywhere);
    loop_ = &loop;
    cluster_ = &cluster;
    ready_.set_value(server.has_value());
    if (server) loop.run();
  }

  test::TempDir dir_;
  std::promise<bool> ready_;
  Loop* loop_ = nullptr;
  FakeCluster* cluster_ = nullptr;
  std::thread thread_;
};

constexpr const char* kStack =
    "services:\n"
    "  a:\n"
    "    image: reg.example:5000/a:1\n"
    "  b:\n"
    "    image: b:1\n"
    "    networks: [low, high]\n"
    "    configs: [motd]\n"
    "networks:\n"
    "  low: {}\n"
    "  high: {}\n"
    "configs:\n"
    "  motd: {content: hello}\n";

}  // namespace

TEST_CASE("deploy: a proxy that mounts the Docker socket is told of the cluster socket") {
  Agent agent;
  const Said said = agent.deploy(
      "services: {p: {image: traefik, volumes: ['/var/run/docker.sock:/var/run/docker.sock']}}");
  CHECK(said.error.find("add the label io.kith.docker-socket=cluster") != std::string::npos);
}

TEST_CASE(
    "deploy: what cannot stand with the rest is said with its line, and "
    "nothing is made") {
  Agent agent;
  agent.with([](FakeCluster& cluster) {
    cluster.refused = {{"s_high", "subnet 10.5.0.0/16 overlaps network s_low"},
                       {"s_b", "port '80' is already in use by service 's_a'"}};
    return true;
  });
  const Said refused = agent.deploy(kStack);
  CHECK(refused.status == 1);
  CHECK(refused.error ==
        agent.file() + ":10: networks.high: subnet 10.5.0.0/16 overlaps network s_low\n" +
            agent.file() + ":4: services.b: port '80' is already in use by service 's_a'\n");
  CHECK(agent.objects() == 0);
  std::string two = std::string(kStack) + "  again: {name: s_motd, content: bye}\n";
  two.replace(two.find("[motd]"), 6, "[motd, again]");
  const Said twice = agent.deploy(two);
  CHECK(twice.error.find(":12: configs.motd: config s_motd appears twice") != std::string::npos);
  CHECK(agent.objects() == 0);
  agent.with([](FakeCluster& cluster) { return cluster.refused.clear(), true; });
  const Said done = agent.deploy(kStack);
  CHECK_MESSAGE(done.status == 0, done.error);
  CHECK(agent.objects() == 6);
}

TEST_CASE(
    "deploy: the registries' credentials reach the hosts, if that is "
    "asked for") {
  Agent agent;
  const test::TempDir home;
  const auto keep = [&](const std::string& text) {
    std::ofstream(home.path("config.json")) << text;
  };
  keep(R"({"auths":{"https://reg.example:5000/v1/":{"auth":")" + to_base64(as_bytes("me:s:1")) +
       "\"}}}");
  setenv("DOCKER_CONFIG", home.path("").c_str(), 1);
  const auto kept = [&](const char* name) {
    return agent.with([&](FakeCluster& cluster) {
      const auto auth = from_base64(registry_auth_of(cluster.service(name).doc.spec_json));
      return std::string(as_text(*auth));
    });
  };
  REQUIRE(agent.deploy(kStack).status == 0);
  CHECK(kept("s_a").empty());
  const Said done = agent.deploy(kStack, {"--with-registry-auth"});
  CHECK_MESSAGE(done.status == 0, done.error);
  CHECK(done.out.ends_with("\nUpdating service s_a\n"));
  CHECK(kept("s_a") == R"({"serveraddress":"reg.example:5000","username":"me","password":"s:1"})");
  CHECK(kept("s_b").empty());
  // A helper that cannot tell is named before anything is written.
  keep(R"({"credsStore":"that-nobody-has"})");
  const Said none = agent.deploy(kStack, {"--with-registry-auth"});
  CHECK(none.status == 1);
  CHECK(none.error.find("docker-credential-that-nobody-has") != std::string::npos);
  CHECK(none.out.empty());
  unsetenv("DOCKER_CONFIG");
  unlink(home.path("config.json").c_str());
}

TEST_CASE("deploy: an edited secret gets a new version, and only the one before it is kept") {
  Agent agent;
  const auto after = [&](const char* word) {
    setenv("KITH_TEST_WORD", word, 1);
    const Said said = agent.deploy(
        "services: {a: {image: 'a:1', secrets: [w]}}\nsecrets: {w: {environment: KITH_TEST_WORD}}");
    CHECK_MESSAGE(said.status == 0, said.error);
    return agent.with([](FakeCluster& cluster) {
      std::string names = cluster.service("s_a").doc.spec.data.at(0).name + " of";
      for (const DataEntry& one : cluster.data(DataKind::kSecret)) names += " " + one.doc->name;
      return names;
    });
  };
  CHECK(after("one") == "s_w of s_w");
  CHECK(after("two") == "s_w.v2 of s_w s_w.v2");
  CHECK(after("two") == "s_w.v2 of s_w s_w.v2");
  CHECK(after("three") == "s_w.v3 of s_w.v2 s_w.v3");
  CHECK(after("two") == "s_w.v2 of s_w.v2 s_w.v3");
  CHECK(after("one") == "s_w.v4 of s_w.v2 s_w.v4");
  unsetenv("KITH_TEST_WORD");
}

TEST_CASE("deploy: a service goes only where its image can run") {
  Agent agent;
  const auto platforms = [&](const char* name) {
    return agent.with([&](FakeCluster& cluster) {
      const Json spec = *parse_json(cluster.service(name).doc.spec_json);
      return dump(spec["TaskTemplate"].value("Placement", Json())["Platforms"]);
    });
  };
  REQUIRE(agent.deploy(kStack).status == 0);
  CHECK(platforms("s_b") ==
        R"([{"Architecture":"arm64","OS":"linux"},{"Architecture":"","OS":"linux"}])");
  const Said again = agent.deploy(kStack);
  CHECK(again.status == 0);
  CHECK_MESSAGE(again.out.empty(), again.out);
  const Said said = agent.deploy("services: {b: {image: 'b:1', platform: linux/amd64}}");
  CHECK(said.status == 0);
  CHECK(platforms("s_b") == R"([{"Architecture":"amd64","OS":"linux"}])");
}

TEST_CASE(
    "deploy: a registry is known by what stands before the image's first "
    "slash") {
  const std::string hub = "https://index.docker.io/v1/";
  for (const auto& [image, registry] : {std::pair<std::string, std::string>{"nginx", hub},
                                        {"me/nginx:1", hub},
                                        {"docker.io/me/nginx", hub},
                                        {"nginx:1.2", hub},
                                        {"localhost/a", "localhost"},
                                        {"ghcr.io/a/b@sha256:0", "ghcr.io"},
                                        {"nas:5000/a", "nas:5000"}})
    CHECK(registry_key(image) == registry);
}

}  // namespace kith
