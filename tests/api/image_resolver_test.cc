// Which image a create, an update and a deploy pin.

#include "../engine/image_engine.h"
#include "io/timer.h"
#include "probes/hub_answers.h"
#include "server_fixture.h"

namespace kith::test {
namespace {

constexpr const char* kFuture = "2200-01-01T00:00:00Z";

FakeImage built(char digit, const char* created = "2020-01-01T00:00:00Z") {
  return {digit, {"app:1"}, {}, created};
}
/// Its digest has the digit of its ID, as a letter.
FakeImage pushed(char digit, const char* created = "2020-01-01T00:00:00Z") {
  return {digit, {"app:1"}, {"app@" + sha(static_cast<char>(digit - '1' + 'a'))}, created};
}

/// This host, a reachable second host, and a service `web` of the image `app:1`.
struct Hosts {
  Bench bench{false};
  ImageEngine own{bench.loop, bench.engine_path};
  ImageEngine other{bench.loop, bench.dir.path("c")};

  Hosts() {
    bench.cluster.node(0).view.engine.up = true;
    bench.cluster.doors[bench.cluster.node(1).view.id] = [this](ByteStream stream) {
      other.serve(std::move(stream));
    };
  }
  static Json spec(const std::string& image = "app:1", int force = 0) {
    return {{"Name", "web"},
            {"TaskTemplate", {{"ContainerSpec", {{"Image", image}}}, {"ForceUpdate", force}}}};
  }
  void create(const Json& body = spec()) {
    const HttpResponse made = bench.ask("POST", "/services/create", dump(body));
    REQUIRE_MESSAGE(made.status == 201, made.body);
  }
  void update(const Json& body, const std::string& more = "") {
    const std::string version = std::to_string(bench.cluster.service("web").version_index);
    const HttpResponse made =
        bench.ask("POST", "/services/web/update?version=" + version + more, dump(body));
    REQUIRE_MESSAGE(made.status == 200, made.body);
  }
  Json resolve(const std::string& more = "", const std::string& login = "") {
    const bool exists = !bench.cluster.services().empty();
    const HttpResponse answer = bench.ask(
        "POST", "/kith/v1/images/resolve?image=app:1" + more + (exists ? "&service=web" : ""), {},
        {{"Host", "d"}, {"X-Registry-Auth", login}});
    REQUIRE_MESSAGE(answer.status == 200, answer.body);
    return parse_json(answer.body).value();
  }
  /// As `kith deploy`; whether the tag had moved.
  bool deploy(const std::string& more = "") {
    const Json answer = resolve(more);
    Json body = spec();
    body["KithImage"] = answer["pin"];
    if (bench.cluster.services().empty())
      create(body);
    else
      update(body);
    return answer["moved"];
  }
  ImagePin pin() {
    return image_pin_of(bench.cluster.service("web").doc.spec_json).value_or(ImagePin{});
  }
  bool runs(const FakeImage& image) { return pin().matches(image.info()); }
};

TEST_CASE(
    "images: a create takes this host's image without asking the registry, and hides the pin") {
  Hosts t;
  t.own.images = {pushed('1')};
  t.own.registry = {pushed('2')};
  t.create();
  CHECK(t.runs(pushed('1')));
  CHECK(t.own.count("/distribution") == 0);
  t.update(Hosts::spec());
  CHECK(t.bench.ask("GET", "/services/web").body.find("KithImage") == std::string::npos);
}

TEST_CASE("images: right after the agent's start, a create waits for this host's Docker") {
  Hosts t;
  t.own.images = {built('1')};
  NodeEntry& self = t.bench.cluster.node(0);
  const NodeEntry heard = self;
  SUBCASE("it has not answered") {
    self.info.reset();
  }
  SUBCASE("no reconcile pass has followed its answer") {
    self.info->engine.up = true;
  }
  self.view.engine.up = false;
  Timer docker_answers(t.bench.loop, [&] { self = heard; });
  docker_answers.start(std::chrono::milliseconds(100));
  t.create();
  CHECK(t.runs(built('1')));
}

TEST_CASE("images: without a local image, the registry precedes the other hosts") {
  Hosts t;
  t.other.images = {pushed('1')};
  SUBCASE("it answers") {
    t.own.registry = {pushed('2')};
    t.deploy();
    CHECK(t.runs(pushed('2')));
  }
  SUBCASE("it does not have the image") {
    t.deploy();
    CHECK(t.runs(pushed('1')));
  }
  SUBCASE("only a copy that kith fetched is left") {
    t.other.images = {{'1', {"app:1-kith-0123456789abcdef"}}};
    t.deploy();
    CHECK(t.pin().key == "0123456789abcdef");
  }
  SUBCASE("this host has no engine") {
    NodeEntry& self = t.bench.cluster.node(0);
    self.view.engine.up = self.info->engine.up = false;
    t.other.registry = {pushed('2')};
    t.deploy();
    CHECK(t.runs(pushed('2')));
  }
}

TEST_CASE("images: a create does not wait for a slow registry") {
  Hosts t;
  t.own.registry_silent = true;
  t.other.images = {pushed('1')};  // may be months old
  const Instant begun = read_now().mono;
  t.create();
  CHECK(read_now().mono - begun < std::chrono::seconds(4));  // the lookup itself takes 5 s
  CHECK((t.pin().name == "app:1" && t.pin().pending()));
}

TEST_CASE("images: only a deploy or a forced update picks up a new build") {
  Hosts t;
  t.own.images = {built('1')};
  t.create();
  t.own.images = {built('2')};
  Json scaled = Hosts::spec();
  scaled["Mode"]["Replicated"]["Replicas"] = 3;
  t.update(scaled, "&rollback=none");
  CHECK(t.runs(built('1')));
  SUBCASE("kith deploy") {
    CHECK(t.deploy());
  }
  SUBCASE("service update --force") {
    t.update(Hosts::spec("app:1", 1));
  }
  SUBCASE("service update --image of client 29") {
    Json same = t.bench.get("/services/web")["Spec"];
    same["TaskTemplate"]["Placement"] = Json::object();
    t.update(same, "&rollback=none");
  }
  SUBCASE("docker stack deploy") {
    t.bench.get("/distribution/app:1/json");
    t.update(Hosts::spec());
  }
  CHECK(t.runs(built('2')));
  t.own.images = {built('3')};
  t.update(t.bench.get("/services/web")["Spec"]);
  CHECK(t.runs(built('2')));
}

TEST_CASE("images: a deploy follows the registry, and an unchanged one keeps the template") {
  Hosts t;
  SUBCASE("this host has the image") {
    t.own.images = {pushed('1')};
  }
  SUBCASE("it has not") {}
  t.own.registry = {pushed('1')};
  t.deploy();
  const auto before = task_template_of(t.bench.cluster.service("web").doc.spec_json);
  CHECK_FALSE(t.deploy());
  t.own.registry.clear();
  CHECK_FALSE(t.deploy());
  CHECK(task_template_of(t.bench.cluster.service("web").doc.spec_json).value() == before.value());
  t.own.registry = {pushed('2')};
  CHECK(t.deploy());
  CHECK(t.runs(pushed('2')));
  t.own.registry.clear();
  CHECK_FALSE(t.deploy());  // not back to this host's tag
}

TEST_CASE("images: an image that is behind the registry stays until the user pulls") {
  Hosts t;
  t.own.images = {pushed('1')};
  t.own.registry = {pushed('2')};
  t.deploy();
  CHECK(t.runs(pushed('1')));
  t.own.registry = {pushed('3')};
  CHECK_FALSE(t.deploy());
  t.update(Hosts::spec("app:1", 1));
  CHECK(t.runs(pushed('1')));
  SUBCASE("docker pull") {
    t.own.images = {pushed('3')};
    CHECK(t.deploy());
  }
  SUBCASE("pull_policy: always") {
    CHECK(t.deploy("&pull=always"));
  }
  CHECK(t.runs(pushed('3')));
  CHECK_FALSE(t.pin().held);
}

TEST_CASE("images: a deploy on another host ignores the copy that was lying there") {
  Hosts t;
  t.other.images = {built('2', "2021-01-01T00:00:00Z")};
  t.deploy();
  const FakeImage pulled = pushed('3', "2022-01-01T00:00:00Z");
  FakeImage in_containerd = pulled;
  in_containerd.id = sha('c');
  for (const FakeImage& stale : {built('1'), pulled, in_containerd}) {
    t.own.images = {stale};
    CHECK_FALSE(t.deploy());
    t.update(Hosts::spec("app:1", 1));
    CHECK(t.runs(built('2')));
  }
  SUBCASE("but takes its new build") {
    t.own.images = {built('4', kFuture)};
    CHECK(t.deploy());
  }
  SUBCASE("and a new build on the first host") {
    t.other.images = {built('4')};
    CHECK(t.deploy());
  }
  SUBCASE("and, if forced, an older build once the deployed one is lost") {
    t.other.images.clear();
    t.own.images = {built('4')};
    CHECK_FALSE(t.deploy());
    t.update(Hosts::spec("app:1", 1));
  }
  CHECK(t.runs(built('4')));
}

TEST_CASE("images: the registry's image never replaces a local build") {
  Hosts t;
  FakeImage build = built('1');
  SUBCASE("classic image store") {}
  SUBCASE("containerd image store") {
    build.digests = {"app@" + build.id};
  }
  t.own.images = {build};
  t.own.registry = {pushed('2')};
  t.deploy();
  CHECK_FALSE(t.deploy());
  CHECK(t.pin().built);
  CHECK(t.resolve().dump().find("amd64") == std::string::npos);
}

TEST_CASE("images: a pull that first looked like a build does not follow the registry either") {
  Hosts t;
  FakeImage pulled = pushed('1');
  pulled.id = sha('a');  // as in the containerd image store
  t.own.images = {pulled};
  t.deploy();
  pulled.tags.clear();
  t.own.registry = {pulled, pushed('2')};
  CHECK_FALSE(t.deploy());
  CHECK((t.pin().held && !t.pin().built));
}

TEST_CASE("images: a digest is pinned only if the service's own credentials can pull it") {
  Hosts t;
  t.own.registry = {pushed('1')};
  t.own.password = "c2VjcmV0";
  Json answer = t.resolve("", "c2VjcmV0");
  CHECK_FALSE(answer["pin"].contains("Digest"));
  CHECK(answer["registry"]["platforms"].size() == 1);
  CHECK(t.resolve("&with_registry_auth=1", "c2VjcmV0")["pin"]["Digest"] == sha('a'));
}

TEST_CASE("images: a private image is pulled on the deploying host if it is missing, or always") {
  Hosts t;
  t.own.registry = {pushed('1')};
  t.own.password = "c2VjcmV0";
  CHECK(t.resolve("", "c2VjcmV0")["pull_first"] == true);
  CHECK(t.resolve("&with_registry_auth=1", "c2VjcmV0")["pull_first"] == false);
  CHECK(t.resolve("", "d3Jvbmc=")["pull_first"] == false);
  t.own.images = {pushed('1')};
  CHECK(t.resolve("&pull=always", "c2VjcmV0")["pin"]["Digest"] == sha('a'));
  t.own.registry = {pushed('2')};
  CHECK(t.resolve("", "c2VjcmV0")["pull_first"] == false);
  CHECK(t.resolve("&pull=always", "c2VjcmV0")["pull_first"] == true);
}

TEST_CASE("images: a diff reuses Docker Hub's last answer, and a deploy does not") {
  Hosts t;
  t.own.registry = {pushed('1')};
  t.deploy();
  t.own.registry = {pushed('2')};
  const Json cached = t.resolve("&registry=cached");
  CHECK((cached["moved"] == false && cached["registry"].contains("age_s")));
  CHECK(t.own.count("/distribution") == 1);
  SUBCASE("a dry run refreshes it") {
    CHECK(t.resolve()["moved"] == true);
    CHECK(t.resolve("&registry=cached")["moved"] == true);
  }
  SUBCASE("it is not held against a later deploy on another host") {
    ImagePin elsewhere = pin_to_digest("app:1", sha('b'));
    elsewhere.resolved = read_now().wall;
    t.update(parse_json(with_image_pin(dump(Hosts::spec()), elsewhere)).value());
    CHECK(t.resolve("&registry=cached")["moved"] == false);
  }
}

TEST_CASE("images: only Docker Hub's digests are reused, for six hours and the same login") {
  HubAnswers hub;
  for (const char* name : {"docker.io/me/app:1", "nas:5000/app:1", "localhost/app"})
    hub.keep(name, "me", {sha('a')}, {});
  hub.keep("failed", "me", {}, {});
  CHECK(hub.find("docker.io/me/app:1", "me", Instant{std::chrono::hours(5)}));
  CHECK_FALSE(hub.find("docker.io/me/app:1", "me", Instant{std::chrono::hours(6)}));
  CHECK_FALSE(hub.find("docker.io/me/app:1", "", {}));
  for (const char* name : {"nas:5000/app:1", "localhost/app", "failed"})
    CHECK_FALSE(hub.find(name, "me", {}));
}

TEST_CASE("images: a service without a pin gets that of its running container") {
  Hosts t;
  t.own.images = t.other.images = {pushed('1')};
  t.own.registry = {pushed('2')};
  Json unpinned = Hosts::spec();
  unpinned["TaskTemplate"]["Runtime"] = "container";
  t.bench.cluster.create_service(dump(unpinned), [](const auto& id) { REQUIRE(id); });
  t.bench.cluster.raw_tasks().clear();
  CHECK(t.resolve()["pin"].is_null());  // nothing says what it runs

  const ServiceDoc& doc = t.bench.cluster.service("web").doc;
  const TaskRecord task = make_task(doc, 1, t.bench.cluster.node(1).view.id);
  t.bench.cluster.raw_tasks() = {task};
  t.other.containers[task.container_id] = sha('1');
  const std::string before = task_template_of(doc.spec_json).value();
  CHECK(t.resolve()["unpinned"] == true);
  CHECK_FALSE(t.deploy());
  CHECK(t.runs(pushed('1')));
  CHECK(task_template_of(doc.spec_json).value() == before);
}

TEST_CASE("images: a client whose lookup fails restarts nothing") {
  Hosts t;
  t.own.images = {pushed('1')};
  t.create(Hosts::spec("app:1@" + sha('a')));
  t.bench.get("/distribution/app:1/json");
  t.update(Hosts::spec());
  CHECK(t.bench.cluster.service("web").doc.spec.image == "app:1@" + sha('a'));
}

TEST_CASE("images: a deploy learns the VOLUME paths from any host that has the image") {
  Hosts t;
  t.own.registry = {pushed('1')};
  CHECK(t.resolve()["volumes"].is_null());
  t.other.images = {pushed('1')};
  CHECK(t.resolve()["volumes"] == Json::array({"/data"}));
}

TEST_CASE("images: bad names, bad pins and a failing engine are refused") {
  Hosts t;
  CHECK(t.bench.ask("POST", "/kith/v1/images/resolve?image=../x").status == 400);
  Json body = Hosts::spec();
  body["KithImage"] = {{"Name", "other:1"}};
  CHECK(t.bench.words(t.bench.ask("POST", "/services/create", dump(body)))
            .starts_with("KithImage: not a pin of image app:1"));
  t.own.broken = true;
  CHECK(t.bench.words(t.bench.ask("POST", "/kith/v1/images/resolve?image=app:1")) ==
        "cannot inspect image app:1 on this host: the engine is unwell");
}

}  // namespace
}  // namespace kith::test
