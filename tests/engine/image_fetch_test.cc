#include "engine/docker/image_fetch.h"

#include <fstream>
#include <iterator>
#include <map>
#include <memory>
#include <optional>

#include "../io/fixture.h"
#include "image_engine.h"

using namespace kith;
using namespace kith::test;
using std::chrono::milliseconds;

namespace {

/// As much of an engine as has to do with archives: what is loaded is `id=ID` and padding, and is
/// then an image of that id.
struct Engine {
  Engine(Loop& loop, const std::string& path)
      : server(loop, [this](const ExchangePtr& exchange) { answer(exchange); }),
        listener(listen(loop, StreamAddress::local(path),
                        [this](ByteStream stream) { server.serve(std::move(stream)); })) {}

  std::map<std::string, std::string> images;  ///< ids by name
  size_t size = 100;                          ///< as it says
  size_t real_size = 100;
  std::string made;         ///< more of what it says of an image
  std::string loads_as;     ///< another id than what came
  std::string load_error;   ///< within an answer of 200
  bool breaks_off = false;  ///< in the middle of an archive
  std::string described;    ///< its whole answer about any image that it has
  std::string exported;     ///< instead of the archive
  int export_status = 200;
  bool mute = false;  ///< says nothing of an archive
  size_t loads = 0;
  std::string sending;
  std::string_view unsent;
  std::vector<ExchangePtr> held;
  HttpServer server;
  Listener listener;

  void answer(const ExchangePtr& exchange) {
    std::string path = exchange->request().path;
    if (path.starts_with("/v1.41")) path = path.substr(6);
    if (path == "/images/load") return load(exchange);
    if (path == "/images/get") return archive(exchange, *exchange->request().query_value("names"));
    const std::string name = path.substr(8, path.size() - 8 - 5);
    if (!images.contains(name)) return exchange->send_error(404, "No such image: " + name);
    if (!described.empty()) return exchange->send_json(200, described);
    exchange->send_json(
        200, R"({"Id":")" + images[name] + R"(","Size":)" + std::to_string(size) + made + "}");
  }
  void archive(const ExchangePtr& exchange, const std::string& name) {
    if (mute) return held.push_back(exchange);
    if (!exported.empty()) return exchange->send(export_status, {}, exported);
    exchange->begin(200, {});
    sending = image_archive("id=" + images[name] + ";" + name + ";", true, real_size);
    unsent = sending;
    held.push_back(exchange);
    exchange->on_drain([this, to = exchange.get()] { send(*to); });
    send(*exchange);
  }
  void send(HttpExchange& exchange) {
    while (!unsent.empty()) {
      const std::string_view piece = unsent.substr(0, 1 << 20);
      unsent.remove_prefix(piece.size());
      if (!exchange.write(piece) && !unsent.empty()) return;
    }
    exchange.on_drain([] {});
    breaks_off ? exchange.abort() : exchange.end();
  }
  void load(const ExchangePtr& exchange) {
    ++loads;
    auto got = std::make_shared<std::string>();
    auto bytes = std::make_shared<size_t>(0);
    exchange->stream(
        [got, bytes](ByteView piece) {
          *bytes += piece.size();
          if (got->size() < 1000) *got += as_text(piece);
        },
        [this, exchange, got, bytes] {
          if (!load_error.empty())
            return exchange->send_json(
                200, "{\"stream\":\"Loading\"}\n{\"errorDetail\":{\"message\":\"" + load_error +
                         "\"}}\n");
          got->erase(0, 512);
          const size_t end = got->find(';');
          const size_t second = got->find(';', end + 1);
          images[got->substr(end + 1, second - end - 1)] =
              loads_as.empty() ? got->substr(3, end - 3) : loads_as;
          last_load = *bytes;
          exchange->send_json(200, "{\"stream\":\"Loaded\"}\n");
        });
  }
  size_t last_load = 0;
};

struct Three {
  TempDir dir;
  Loop loop;
  Engine here{loop, dir.path("a")};
  Engine first{loop, dir.path("b")};
  Engine second{loop, dir.path("c")};
  std::string told;
  std::optional<Result<std::string>> outcome;
  std::unique_ptr<ImageFetch> work;
  ImageFetch::Patience patience;

  Result<std::string> fetch(const std::string& image) {
    const auto reach = [this](Engine& engine) {
      return [this, &engine]() -> Result<ByteStream> {
        auto ends = stream_pair(loop);
        if (!ends) return fail(ends.error());
        engine.server.serve(std::move(ends->second));
        return std::move(ends->first);
      };
    };
    work = std::make_unique<ImageFetch>(
        loop, HttpClient(loop, StreamAddress::local(dir.path("a"))), "/v1.41", image,
        std::vector<ImagePeer>{{"away", [] { return Result<ByteStream>(fail("it is not here")); }},
                               {"first", reach(first)},
                               {"second", reach(second)}},
        patience,
        [this](const std::string& peer, uint32_t percent) {
          told = peer + " " + std::to_string(percent);
        },
        [this](Result<std::string> from) {
          outcome = std::move(from);
          work.reset();
        });
    REQUIRE(loop.run_until([&] { return outcome.has_value(); }, kPatience));
    return std::move(*outcome);
  }
};

std::string recorded_answer(const std::string& name) {
  std::ifstream file(KITH_ENGINE_SAMPLES "/" + name, std::ios::binary);
  REQUIRE(file);
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace

TEST_CASE("image fetch: from the first that has it, of any size") {
  Three t;
  t.second.images["own:1"] = "sha256:good";
  t.second.size = t.second.real_size = 24 << 20;
  const auto from = t.fetch("own:1");
  REQUIRE(from);
  CHECK(*from == "second");
  CHECK(t.here.images.at("own:1") == "sha256:good");
  CHECK(t.here.last_load > 24 << 20);
  CHECK(t.told == "second 99");
}

TEST_CASE("image fetch: an engine with another kind of ids knows the same image all the same") {
  Three t;
  t.first.images["own:1"] = "sha256:manifest";
  t.here.loads_as = "sha256:config";
  t.first.made =
      R"(,"Created":"2024-05-06T07:08:09.1Z","Os":"linux","RootFS":{"Layers":["sha256:1"]})";
  SUBCASE("the same") {
    t.here.made = t.first.made;
    CHECK(t.fetch("own:1"));
  }
  SUBCASE("made at another time") {
    t.here.made =
        R"(,"Created":"2024-05-06T07:08:10.1Z","Os":"linux","RootFS":{"Layers":["sha256:1"]})";
    CHECK_FALSE(t.fetch("own:1"));
  }
}

TEST_CASE("image fetch: nobody has it") {
  Three t;
  const auto from = t.fetch("own:1");
  REQUIRE_FALSE(from);
  CHECK(from.error().code == ErrorCode::kNotFound);
  CHECK(t.here.loads == 0);
}

TEST_CASE("image fetch: what goes wrong with one is tried with the next") {
  Three t;
  t.first.images["own:1"] = t.second.images["own:1"] = "sha256:good";
  SUBCASE("it breaks off") {
    t.first.breaks_off = true;
  }
  SUBCASE("it falls silent") {
    t.patience.silence = milliseconds(300);
    t.first.mute = true;
  }
  SUBCASE("it sends more than it has") {
    t.first.real_size = 80 << 20;
  }
  const auto from = t.fetch("own:1");
  REQUIRE(from);
  CHECK(*from == "second");
  CHECK(t.here.images.at("own:1") == "sha256:good");
}

TEST_CASE("image fetch: an engine that cannot take it, or makes something else of it") {
  Three t;
  t.first.images["own:1"] = "sha256:good";
  std::string words;
  SUBCASE("no room") {
    words = t.here.load_error = "no space left on device";
  }
  SUBCASE("something else") {
    t.here.loads_as = "sha256:other";
    words = "the received image is not the sha256:good that it has";
  }
  const auto from = t.fetch("own:1");
  REQUIRE_FALSE(from);
  CHECK(from.error().code == ErrorCode::kUnavailable);
  CHECK(from.error().message == "own:1 from node first: " + words);
}

TEST_CASE("image fetch: every engine and API version describes the same image") {
  const std::vector<std::string> answers = {"26-image", "28-image",          "28-containerd-image",
                                            "29-image", "29-image-api-1.45", "29-containerd-image"};
  for (const std::string& from : answers)
    for (const std::string& to : answers) {
      CAPTURE(from);
      CAPTURE(to);
      Three t;
      t.first.images["own:1"] = "sha256:good";
      t.first.described = recorded_answer(from + ".json");
      t.here.described = recorded_answer(to + ".json");
      CHECK(t.fetch("own:1"));
      CHECK(parse_image_info(t.first.described)->content ==
            parse_image_info(t.here.described)->content);
    }
}

TEST_CASE(
    "image fetch: an archive may have several platforms, which the stated size does not count") {
  Three t;
  t.first.images["own:1"] = "sha256:good";
  t.first.size = 30 << 20;
  t.first.real_size = 120 << 20;
  CHECK(t.fetch("own:1"));
}

TEST_CASE("image fetch: an image that Docker does not export whole is not loaded") {
  Three t;
  t.first.images["own:1"] = "sha256:good";
  t.first.described = recorded_answer("28-containerd-image-partial.json");
  std::string words;
  SUBCASE("it lacks the layers") {
    t.first.exported = recorded_answer("29-containerd-save-partial.tar");
    words = "`echo FROM 127.0.0.1:5000/films@sha256:d3ad6674";
  }
  SUBCASE("an error follows its beginning") {
    t.first.exported = tar_member("config", "{}") + R"({"errorDetail":{"message":"checksum"}})";
    words = "Docker on first cannot export it: the archive ends early, as when a layer is damaged";
  }
  SUBCASE("Docker refuses") {
    t.first.export_status = 404;
    t.first.exported = R"({"message":"unable to create manifests file"})";
    words = "Docker on first cannot export it: unable to create manifests file";
  }
  const auto from = t.fetch("own:1");
  REQUIRE_FALSE(from);
  CHECK_MESSAGE(from.error().message.find(words) != std::string::npos, from.error().message);
  CHECK(t.here.images.empty());
}

TEST_CASE("image fetch: the index of an image is not the image") {
  Three t;
  t.here.images["own:1"] = t.first.images["own:1"] = "sha256:good";
  t.here.described = t.first.described = recorded_answer("29-containerd-image-index-only.json");
  CHECK(t.fetch("own:1"));
  CHECK(t.here.loads == 1);
}
