#include "protected_host/definition.h"

#include <doctest/doctest.h>

#include "base/json.h"
#include "protected_host/ailments.h"
#include "protected_host/translation.h"

namespace kith::protected_host {
namespace {

using State = Inspected::State;

Inspected seen(const std::string& id, State state, int64_t created = 1) {
  Inspected out;
  out.id = out.body = id;
  out.replica = "app/1";
  out.state = state;
  out.created = {created};
  return out;
}

std::vector<Container> after(const std::vector<Container>& before,
                             const std::vector<Inspected>& now, bool owner_decides = true) {
  std::vector<const Inspected*> all;
  all.reserve(now.size());
  for (const Inspected& one : now) all.push_back(&one);
  return follow(before, all, [&](const std::string&) { return owner_decides; });
}

TEST_CASE("in place: only the owner's stop or removal changes what is meant to run") {
  const auto running = after({}, {seen("a", State::kRunning)});
  REQUIRE(running.at(0).wanted);
  CHECK(stops_one(running, after(running, {seen("a", State::kExited)})));
  CHECK(stops_one(running, after(running, {})));
  CHECK(after(running, {seen("a", State::kExited)}, false) == running);
  CHECK(after(running, {}, false) == running);
  CHECK_FALSE(stops_one(running, after(running, {seen("a", State::kRestarting)})));
  Inspected refused = seen("a", State::kExited);
  refused.error = "kith: refused";
  CHECK_FALSE(stops_one(running, after(running, {refused})));
}

TEST_CASE("in place: half of a recreation records the new container as meant to run") {
  auto running = after({}, {seen("old", State::kRunning)});
  running[0].twins = {"elsewhere"};
  CHECK(after(running, {seen("old", State::kRunning)}) == running);
  for (const bool owner_decides : {true, false}) {
    const auto next = after(running, {seen("new", State::kCreated, 2), seen("old", State::kExited)},
                            owner_decides);
    REQUIRE(next.size() == 1);
    CHECK(next[0].id == "new");
    CHECK(next[0].wanted);
    CHECK(next[0].twins.empty());
  }
  CHECK_FALSE(after({}, {seen("new", State::kCreated)}).at(0).wanted);
}

TEST_CASE("in place: a round waits for the image of a removed container, and not for a pull") {
  const auto exists = [](const std::string&) { return true; };
  Definition shop{
      .containers = {{.id = "a", .image = {"shop:latest", "old"}, .tag = "shop:latest"}},
      .tags = {{"shop:latest", {"shop:latest", "new"}}}};
  CHECK(shop.needed_images(exists) == std::set<std::string>{"old"});
  shop.containers.clear();
  CHECK(shop.needed_images(exists) == std::set<std::string>{"new"});
}

TEST_CASE("in place: a crash loop is one ailment until a run has lasted") {
  Ailments ailments;
  Instant now;
  const auto step = [&](State state, int exit_code, int seconds) {
    Inspected one = seen("a", state);
    one.exit_code = exit_code;
    ailments.update({{one.id, one}}, now += std::chrono::seconds(seconds));
    return ailments.of(one);
  };
  CHECK_FALSE(step(State::kRestarting, 0, 1));
  CHECK(step(State::kRestarting, 1, 1) == Ailment::kRestarting);
  CHECK(step(State::kRunning, 0, 60) == Ailment::kRestarting);
  CHECK(ailments.next_deadline() == now + Ailments::kRecoveredAfter);
  CHECK_FALSE(step(State::kRunning, 0, 10));
  CHECK(step(State::kRestarting, 1, 1) == Ailment::kRestarting);
  CHECK(step(State::kExited, 1, 1) == Ailment::kStopped);
  CHECK_FALSE(step(State::kRunning, 0, 1));
}

/// One container of a project, and the summary that its keeper publishes.
struct Failing {
  Ailments ailments;
  DockerView docker{.containers = {{"a", seen("a", State::kRunning)}}};
  Inspected& one = docker.containers.at("a");
  UnitProject summary;
  Instant now;

  std::string after(int seconds) {
    ailments.update(docker.containers, now += std::chrono::seconds(seconds), docker.exits);
    std::vector<Container> recorded;
    for (const auto& [id, container] : docker.containers)
      recorded.emplace_back(container).wanted = container.active();
    summary.failures = ailments.failures(recorded, docker, summary);
    summary.not_up.clear();
    if (const auto ailment = ailments.of(one)) summary.not_up[one.name] = *ailment;
    return summary.failures.contains(one.name) ? summary.failures.at(one.name) : "";
  }
  /// Docker has restarted it by the time of the next pass.
  std::string crash(int seconds, int code, bool memory = false) {
    const WallTime at{++one.restart_count * 60'000};
    docker.exits["a"] = {code, at, memory ? at : docker.exits["a"].memory_kill};
    return after(seconds);
  }
  std::string end(int code, bool by_owner) {
    one.state = State::kExited, one.exit_code = code, one.was_stopped = by_owner;
    one.crashed = !by_owner && code == 1;
    return after(1);
  }
};

TEST_CASE_FIXTURE(Failing, "in place: slow crashes and a kill for memory outlast a restart") {
  after(0);
  SUBCASE("three crashes") {
    CHECK(crash(300, 3) + crash(300, 3) == "");
    CHECK(crash(300, 3) == "keeps crashing with status 3");
    CHECK(crash(800, 3) == "keeps crashing with status 3");
    CHECK(ailments.next_deadline() == now + Ailments::kCrashesCountFor);
    CHECK(after(900) == "");
  }
  SUBCASE("also a restart of the agent") {
    for (int i = 0; i < 3; ++i) crash(300, 3);
    ailments = {};
    CHECK(after(1) == "keeps crashing with status 3");
    CHECK(crash(800, 3) == "keeps crashing with status 3");
    CHECK(after(800) == "keeps crashing with status 3");
    CHECK(after(100) == "");
  }
  SUBCASE("memory, behind a script that ends with 0") {
    CHECK(crash(11, 0, true) == "was killed for lack of memory");
  }
  SUBCASE("a loop with status 0, unless its runs last") {
    one.state = State::kRestarting, one.restart_count = 3, one.finished.ms = one.started.ms + 5'000;
    after(1);
    CHECK_FALSE(ailments.of(one));
    one.finished = one.started;
    after(1);
    CHECK(ailments.of(one) == Ailment::kRestarting);
  }
  SUBCASE("memory, until its owner restarts it") {
    CHECK(crash(1, 137, true) == "was killed for lack of memory");
    CHECK(after(600) == "was killed for lack of memory");
    one.restart_count = 0;
    CHECK(after(1) == "");
  }
  SUBCASE("a wait for a database, a job, and rare crashes are none") {
    for (const auto& [seconds, code] : {std::pair(2, 1), {60, 0}, {500, 1}})
      for (int i = 0; i < 5; ++i) CHECK(crash(seconds, code) == "");
  }
}

TEST_CASE_FIXTURE(Failing,
                  "in place: a container that stays down has failed, unless that is meant") {
  CHECK(end(255, false) == "");  // of an earlier power cut
  one.state = State::kRunning;
  after(1);
  CHECK(end(0, false) + end(1, true) + end(143, false) == "");
  one.out_of_memory = true;
  CHECK(end(0, false) == "was killed for lack of memory");
  one.out_of_memory = false;
  CHECK(end(137, false) == "has exited with status 137");
  CHECK(end(1, false) == "has exited with status 1");
  SUBCASE("it stays so on the next host") {
    ailments = {};
    one = seen("a", State::kCreated);
    CHECK(after(1) == "has exited with status 1");
    one.state = State::kRunning;
    CHECK(after(1) == "");
  }
  SUBCASE("the owner then stops the rest of the project") {
    Inspected& other = docker.containers["b"] = seen("b", State::kExited);
    other.name = "b";
    other.was_stopped = true;
    one.finished = {2000}, other.finished = {1000};
    CHECK(after(1) != "");
    other.finished = {3000};
    CHECK(after(1) == "");
  }
}

TEST_CASE("in place: a container is unproven until its check passes, also after a stop") {
  const Ailments ailments;
  Inspected one = seen("a", State::kRunning);
  one.restarts = true;
  one.health = Health::kStarting;
  CHECK(ailments.is_unproven(one, false));
  one.health = Health::kHealthy;
  CHECK_FALSE(ailments.is_unproven(one, true));
  one.state = State::kExited;
  CHECK(ailments.is_unproven(one, true));
  CHECK_FALSE(ailments.is_unproven(one, false));
  one.restarts = false;
  CHECK_FALSE(ailments.is_unproven(one, true));
  one.crashed = true;
  CHECK(ailments.is_unproven(one, false));
}

TEST_CASE("in place: an unhealthy container that is restarted has yet to pass its check") {
  Ailments ailments;
  Instant now;
  const auto step = [&](State state, Health health, int seconds) {
    Inspected one = seen("a", state);
    one.health = health;
    ailments.update({{one.id, one}}, now += std::chrono::seconds(seconds));
    return ailments.of(one);
  };
  CHECK_FALSE(step(State::kRunning, Health::kStarting, 1));
  CHECK(step(State::kRunning, Health::kUnhealthy, 1) == Ailment::kUnhealthy);
  CHECK(step(State::kExited, Health::kUnhealthy, 1) == Ailment::kStopped);
  CHECK(step(State::kRunning, Health::kStarting, 1) == Ailment::kUnhealthy);
  CHECK(step(State::kRunning, Health::kStarting, 60) == Ailment::kUnhealthy);
  CHECK_FALSE(step(State::kRunning, Health::kHealthy, 1));
  CHECK(step(State::kRunning, Health::kUnhealthy, 1) == Ailment::kUnhealthy);
  CHECK(step(State::kExited, Health::kUnhealthy, 1) == Ailment::kStopped);
  CHECK_FALSE(step(State::kRunning, Health::kStarting, 600));
}

constexpr const char* kInspection = R"({
  "Id": "0123456789abcdef", "Name": "/fedcba987654_shop-app-1", "Image": "sha256:aa",
  "Created": "2026-01-02T03:04:05.123456789Z", "State": {"Status": "running"},
  "Config": {"Image": "shop", "Hostname": "vpn", "Labels": {
    "com.docker.compose.config-hash": "h", "com.docker.compose.project": "shop",
    "com.docker.compose.service": "app", "com.docker.compose.image": "sha256:aa",
    "com.docker.compose.depends_on": "db:service_healthy:false"}},
  "HostConfig": {"NetworkMode": "container:999999999999", "Binds": ["rows:/rows:rw"],
    "Links": ["/db:/shop-app-1/store"],
    "PortBindings": {"80/tcp": [{"HostIp": "10.0.0.1", "HostPort": "8080"}]}},
  "Mounts": [{"Type": "volume", "Name": "rows", "Destination": "/rows", "RW": true},
             {"Type": "volume", "Name": "f00d", "Destination": "/cache", "RW": true}]})";

TEST_CASE("in place: a container is created again with the other host's IDs and address") {
  const auto one = read_container(kInspection, {{"9999999999990000", "vpn"}});
  REQUIRE(one);
  CHECK(one->name == "shop-app-1");
  CHECK(one->created.ms == 1'767'323'045'123);
  CHECK(one->partners == std::set<std::string>{"db", "vpn"});
  const auto stored = definition_from_json(to_json(Definition{.containers = after({}, {*one})}));
  REQUIRE(stored);
  const Json body = Json::parse(create_request(stored->containers.at(0), {.address = "10.0.0.2"},
                                               {{{"vpn", "77"}}, "sha256:bb", "10.0.0.1"})
                                    .body);
  CHECK(text_at(body, "Image") == "shop");
  CHECK_FALSE(body.contains("Hostname"));
  CHECK(text_at(body["Labels"], "com.docker.compose.image") == "sha256:bb");
  const Json& host = body["HostConfig"];
  CHECK(text_at(host, "NetworkMode") == "container:77");
  CHECK(dump(host["Links"]) == R"(["db:store"])");
  CHECK(text_at(host["PortBindings"]["80/tcp"][0], "HostIp") == "10.0.0.2");
  CHECK(dump(host["Mounts"]) ==
        R"([{"Type":"volume","Target":"/cache","ReadOnly":false,"Source":"f00d"}])");
}

TEST_CASE("in place: a container's sites are the plain host names in its labels") {
  Json inspection = Json::parse(kInspection);
  inspection["Config"]["Labels"].update(
      {{"traefik.http.routers.a.rule", "Host(`a.lan`) || (Host(`b.lan`, `c.lan`) && Path(`/x`))"},
       {"traefik.http.routers.b.rule", "HostRegexp(`d.lan`) || Host(`-o`) || Host("},
       {"caddy_1", "https://e.lan, *.f.lan"},
       {"caddy_1.reverse_proxy", "g.lan"}});
  CHECK(read_container(dump(inspection), {})->sites ==
        std::set<std::string>{"a.lan", "b.lan", "c.lan", "e.lan"});
}

TEST_CASE("in place: garbage and a newer format are errors") {
  for (const char* text : {"", "[]", R"({"Config":1})"}) CHECK_FALSE(read_container(text, {}));
  for (const char* text : {"", R"({"containers":3})", R"({"format":2})"})
    CHECK_FALSE(definition_from_json(text));
}

}  // namespace
}  // namespace kith::protected_host
