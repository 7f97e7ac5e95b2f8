#include "engine/docker/docker_images.h"

#include <fstream>

#include "image_engine.h"
#include "state/in_place.h"

using namespace kith;
using namespace kith::test;

namespace {

using Outcome = ImageFetched::Outcome;

struct TwoEngines {
  TempDir dir;
  Loop loop;
  ImageEngine here{loop, dir.path("a")};
  ImageEngine peer{loop, dir.path("b")};
  DockerImages images{{loop,
                       HttpClient(loop, StreamAddress::local(dir.path("a"))),
                       {},
                       {},
                       [this](const std::string&) {
                         return std::vector<ImagePeer>{
                             {"away", [] { return Result<ByteStream>(fail("it is not here")); }},
                             {"peer", [this] { return peer.reach(); }}};
                       }}};
  const FakeImage build{'1', {"app:1"}};
  const FakeImage pushed{'2', {"app:1"}, {"app@" + sha('d')}};
  const ImagePin built_pin = pin_to_image("app:1", build.info(), {}, "linux/x86_64");
  const ImagePin digest_pin = pin_to_digest("app:1", sha('d'));

  Result<std::string> obtain(const ImageRequest& request) {
    std::optional<Result<std::string>> outcome;
    const auto ticket = images.obtain(
        request, [](const std::string&, bool) {}, [&](const auto& got) { outcome = got; });
    REQUIRE(loop.run_until([&] { return outcome.has_value(); }, kPatience));
    return outcome.value_or(fail("no answer"));
  }
  template <class Event>
  Event run(const ImageCommand& command) {
    std::vector<ImageEvent> events;
    images.report_to([&](const ImageEvent& event) { events.push_back(event); });
    images.run(command);
    REQUIRE(loop.run_until([&] { return !events.empty(); }, kPatience));
    return std::get<Event>(events.front());
  }
};

}  // namespace

TEST_CASE("docker images: the user's image is used under its own name and gets no tag") {
  TwoEngines t;
  t.here.images = {t.build};
  CHECK(t.obtain({t.built_pin}) == "app:1");
  t.here.images[0].tags.clear();  // the tag was built again
  CHECK(t.obtain({t.built_pin}) == sha('1'));
  CHECK(t.here.count("POST") == 0);
}

TEST_CASE("docker images: a pull by digest leaves the user's older tag alone") {
  TwoEngines t;
  t.here.images = {t.build};
  t.here.registry = {t.pushed};
  t.here.password = "secret";
  CHECK(t.obtain({t.digest_pin}).error().message == "no basic auth credentials");
  CHECK(t.obtain({t.digest_pin, "secret"}) == "app:1@" + sha('d'));
  CHECK(t.here.count("fromImage=app@") == 2);
  CHECK(t.here.find("app:1")->id == sha('1'));
  CHECK(t.here.find(sha('2'))->tags == std::vector<std::string>{"app:1-kith-dddddddddddddddd"});
}

TEST_CASE("docker images: another host's copy serves, whatever its image store calls it") {
  TwoEngines t;
  ImagePin pin = t.built_pin;
  t.peer.images = {t.build};
  SUBCASE("a build") {}
  SUBCASE("a digest, while the registry does not have it") {
    pin = t.digest_pin;
    t.peer.images = {t.pushed};
  }
  t.here.loaded_id = sha('e');
  CHECK(t.obtain({pin}) == pin.fetched_tag());
  CHECK(t.here.find(pin.fetched_tag())->id == sha('e'));
  CHECK(t.obtain({pin}) == pin.fetched_tag());
  CHECK(t.here.count("/images/load") == 1);
}

TEST_CASE("docker images: another image of the same name is never a substitute") {
  TwoEngines t;
  t.here.images = t.peer.images = t.here.registry = {t.pushed};
  const auto outcome = t.obtain({t.built_pin});
  REQUIRE_FALSE(outcome);
  CHECK(outcome.error().message.starts_with("no reachable host has the build of app:1"));
}

TEST_CASE("docker images: the registry decides for a pending pin and for io.kith.pull=always") {
  TwoEngines t;
  t.here.images = {t.build};
  for (const ImageRequest& request : {ImageRequest{{"app:1"}}, {t.built_pin, {}, true}}) {
    t.here.registry.clear();
    CHECK(t.obtain(request) == (request.always ? "app:1" : ""));
    t.here.registry = {t.pushed};
    CHECK(t.obtain(request) == "app:1@" + sha('d'));
  }
}

TEST_CASE("docker images: without the registry, a restart runs what was fetched since the deploy") {
  TwoEngines t;
  ImagePin deployed = t.built_pin;
  deployed.resolved = WallTime{1'700'000'000'000};
  t.here.images = {t.build, {'3', {"app:1-kith-3333333333333333"}}};
  CHECK(t.obtain({{"app:1"}}) == sha('3'));
  SUBCASE("it does not answer") {}
  SUBCASE("its tag has moved to an image that it does not give") {
    t.here.registry = {t.pushed};
    t.here.rate_limited = true;
  }
  t.here.images[1].tagged = "2024-01-01T00:00:00Z";
  CHECK(t.obtain({deployed, {}, true}) == sha('3'));
  t.here.images[1].tagged = "2023-01-01T00:00:00Z";
  CHECK(t.obtain({deployed, {}, true}) == "app:1");
  ImagePin update = t.digest_pin;
  update.resolved = deployed.resolved;
  CHECK_FALSE(t.obtain({update, {}, true}));
}

TEST_CASE("docker images: tasks share a fetch, which goes on while one of them waits") {
  TwoEngines t;
  t.here.registry = {t.pushed};
  auto first = t.images.obtain(
      {t.digest_pin}, [](const std::string&, bool) {}, [](const auto&) { FAIL("it was dropped"); });
  bool done = false;
  const auto second = t.images.obtain(
      {t.digest_pin}, [&](const std::string&, bool) { first.reset(); },
      [&](const auto& reference) { done = reference.has_value(); });
  CHECK(t.loop.run_until([&] { return done; }, kPatience));
  CHECK(t.here.count("/images/create") == 1);
}

TEST_CASE("docker images: a background fetch needs room under the limit and on the disk") {
  TwoEngines t;
  t.here.registry = t.peer.images = {t.pushed};
  const auto over = t.run<ImageFetched>(FetchImage{{t.digest_pin}, 999});
  CHECK(over.outcome == Outcome::kOverLimit);
  CHECK(over.size == 1000);
  ImageStore store{t.dir.path(""), true, t.dir.path("containerd.sock"), t.dir.path("config.toml")};
  SUBCASE("the classic store") {
    store = {"/proc"};  // has no free space
  }
  SUBCASE("the system's containerd") {
    std::ofstream(store.system_config) << "#root = \"/\"\nroot_x = '/'\n\n  root='/proc' # full\n";
  }
  SUBCASE("Docker's own containerd") {
    std::ofstream(store.system_config) << "root = \"/\"\n";
    std::ofstream(t.dir.path("containerd.toml")) << "root = \"/proc\"\n[plugins]\nroot = \"/\"\n";
  }
  t.images.set_store(store);
  const auto full = t.run<ImageFetched>(FetchImage{{t.digest_pin}, 1000});
  CHECK(full.error.starts_with("only 0 MiB are free in /proc"));
  CHECK(t.here.images.empty());
  t.images.set_store({t.dir.path("unknown")});
  CHECK(t.run<ImageFetched>(FetchImage{{t.digest_pin}, 1000}).outcome == Outcome::kFetched);
  CHECK(t.run<ImageFetched>(FetchImage{{t.digest_pin}, 0}).outcome == Outcome::kPresent);
}

TEST_CASE("docker images: the list has only what kith fetched, and says who else needs it") {
  TwoEngines t;
  const std::string tag = "app:1-kith-0123456789abcde";
  t.here.images = {t.build, {'2', {tag + "2", "app@" + sha('2')}}, {'3', {tag + "3", "mine:1"}}};
  t.here.containers["users"] = sha('2');
  const auto list = t.run<ImageList>(ListImages{}).images.value_or(std::vector<FetchedImage>{});
  REQUIRE(list.size() == 2);
  CHECK((list[0].tag == tag + "2" && list[0].used && !list[0].shared));
  CHECK((list[1].tag == tag + "3" && !list[1].used && list[1].shared));
  CHECK(t.run<ImageRemoved>(RemoveImage{tag + "3"}).removed);
  CHECK(t.here.asked.back() == "DELETE /images/" + tag + "3?noprune=1");
  t.here.broken = true;
  CHECK_FALSE(t.run<ImageList>(ListImages{}).images);
}

TEST_CASE("docker images: an image without layers counts only if a container can be made from it") {
  TwoEngines t;
  FakeImage partial = t.build;
  partial.stored = FakeImage::Stored::kUnpacked;
  t.here.images = {partial};
  CHECK(t.obtain({t.built_pin}) == "app:1");

  t.here.images[0].stored = FakeImage::Stored::kIndexOnly;
  CHECK_FALSE(t.obtain({t.built_pin}));
}

TEST_CASE("docker images: what another host exports in part comes from the registry, by its ID") {
  TwoEngines t;
  t.peer.images = {{.tags = {"app:1"}, .digests = {"app@" + sha('1')}}};
  t.peer.images[0].stored = FakeImage::Stored::kUnpacked;
  const ImagePin pin = UnitImage{"app:1", std::string(16, '1'), sha('1')}.pin();
  const auto refused = t.obtain({pin});
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.starts_with("Docker on peer has not kept all of its layers"));
  CHECK(t.here.images.empty());

  t.here.registry = {{.digests = {"app@" + sha('1')}, .id = sha('c')}};
  CHECK(t.obtain({pin}) == pin.fetched_tag());
  CHECK(t.here.find(pin.fetched_tag()) != nullptr);
}

TEST_CASE(
    "docker images: a name with a digest is pulled, unless the registry gives another image") {
  TwoEngines t;
  t.peer.images = {t.pushed};
  const std::string name = "app:1@" + sha('d');
  const ImagePin pin = UnitImage{name, t.pushed.info().content.substr(0, 16), t.pushed.id}.pin();
  size_t loads = 1;
  SUBCASE("the same") {
    t.here.registry = {t.pushed};
    loads = 0;
  }
  SUBCASE("that of another platform") {
    t.here.registry = {{'3', {}, t.pushed.digests}};
  }
  SUBCASE("no registry") {}
  REQUIRE(t.obtain({pin}) == pin.fetched_tag());
  CHECK(t.here.find(pin.fetched_tag())->digit == '2');
  CHECK(t.here.count("/images/load") == loads);
}

TEST_CASE("docker images: an image that could not be unpacked does not stay") {
  TwoEngines t;
  t.peer.images = {t.build};
  t.here.full = true;
  const auto refused = t.obtain({t.built_pin});
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.ends_with("no space left"));
  CHECK(t.here.images.empty());
}
