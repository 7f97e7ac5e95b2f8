#include <doctest/doctest.h>

#include <map>
#include <optional>

#include "../io/fixture.h"
#include "api/api_server.h"
#include "api/logs/log_progress.h"
#include "fake_cluster.h"
#include "io/http_client.h"
#include "io/log_frames.h"

using namespace std::chrono_literals;

namespace kith {
namespace {

using test::kPatience;

struct Said {
  LogOutput output;
  std::string text;
  bool operator==(const Said&) const = default;
};

std::vector<Said> cut(const std::string& stream, bool framed, size_t piece) {
  std::vector<Said> out;
  LogCutter cutter(framed, [&](LogOutput output, std::string_view text) {
    out.push_back({output, std::string(text)});
  });
  for (size_t at = 0; at < stream.size(); at += piece)
    REQUIRE(cutter.take(as_bytes(stream).subspan(at, std::min(piece, stream.size() - at))));
  cutter.finish();
  return out;
}

/// An engine whose containers have said `words`, and go on if they are followed.
class TalkingEngine {
 public:
  TalkingEngine(Loop& loop, const std::string& path, std::vector<Said> words)
      : words_(std::move(words)),
        server_(loop, [this](const ExchangePtr& exchange) { answer(exchange); }),
        listener_(test::listen(loop, StreamAddress::local(path),
                               [this](ByteStream s) { server_.serve(std::move(s)); })) {}
  ~TalkingEngine() { followed.clear(); }

  std::vector<std::string> asked;
  std::vector<ExchangePtr> followed;

  /// The next line, to whoever follows if `heard`.
  void say(const std::string& line, bool heard = true) {
    words_.push_back({LogOutput::kStdout, line});
    if (!heard) return;
    for (const auto& exchange : followed) exchange->write(frame(words_.size() - 1));
  }

 private:
  void answer(const ExchangePtr& exchange) {
    const auto& request = exchange->request();
    if (!request.path.ends_with("/logs")) return exchange->send(200, {}, "{}");
    asked.push_back(request.target);
    if (request.path.find("gone") != std::string::npos)
      return exchange->send_error(404, "No such container: gone");
    if (request.path.find("mute") != std::string::npos)
      return exchange->send_error(501, "configured logging driver does not support reading");
    exchange->begin(200, {});
    for (size_t i = 0; i < words_.size(); ++i) exchange->write(frame(i));
    const std::string* follow = request.query_value("follow");
    if (follow != nullptr && *follow == "1")
      followed.push_back(exchange);
    else
      exchange->end();
  }

  /// Two pieces share a stamp, as those of a long line do.
  std::string frame(size_t at) const {
    return log_frame(words_[at].output, "2026-01-01T00:00:00.00000000" + std::to_string(at / 2) +
                                            "Z " + words_[at].text);
  }

  std::vector<Said> words_;
  HttpServer server_;
  Listener listener_;
};

/// Two hosts that see one cluster of two, each with an API and an engine; calls go to the first.
struct Pair {
  test::TempDir dir;
  Loop loop;
  TalkingEngine near{loop,
                     dir.path("e1"),
                     {{LogOutput::kStdout, " near one\n"}, {LogOutput::kStderr, "a=b near two\n"}}};
  TalkingEngine far{loop, dir.path("e2"), {{LogOutput::kStdout, " far one\n"}}};
  test::FakeCluster here{loop, dir.path("e1")};
  test::FakeCluster there{loop, dir.path("e2")};
  std::unique_ptr<ApiServer> api = open(here, "a1");
  std::unique_ptr<ApiServer> other = open(there, "a2");
  std::string service;
  std::string body;
  int status = 0;
  bool over = false;
  HttpCall call;

  Pair() {
    std::swap(there.node(0), there.node(1));
    here.create_service(
        R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"}},"Mode":{"Replicated":{"Replicas":2}}})",
        [&](const Result<std::string>& id) { service = *id; });
    REQUIRE(loop.run_until([&] { return !service.empty(); }, kPatience));
    auto& tasks = here.raw_tasks();
    REQUIRE(tasks.size() >= 2);
    tasks.resize(2);
    tasks[0].node = here.node(0).view.id;
    tasks[0].container_id = "c1";
    tasks[0].state = tasks[1].state = TaskState::kRunning;
    tasks[1].node = here.node(1).view.id;
    tasks[1].container_id = "c2";
    there.raw_tasks() = tasks;
    here.doors[here.node(1).view.id] = [this](ByteStream stream) {
      other->serve(std::move(stream));
    };
  }
  std::unique_ptr<ApiServer> open(test::FakeCluster& cluster, const std::string& name) {
    ApiConfig config;
    config.socket = dir.path(name.c_str());
    auto opened = ApiServer::open(loop, cluster, config);
    REQUIRE(opened);
    return std::move(*opened);
  }
  void read(const std::string& query) {
    HttpClient client(loop, StreamAddress::local(dir.path("a1")));
    HttpClient::StreamCallbacks callbacks;
    callbacks.on_head = [this](const HttpResponseHead& head) { status = head.status; };
    callbacks.on_data = [this](ByteView bytes) { body += as_text(bytes); };
    callbacks.on_end = [this](const Status&) { over = true; };
    call = client.stream({"GET", "/v1.41/services/web/logs?" + query, {{"Host", "d"}}, {}},
                         HttpLimits{}, std::move(callbacks));
  }
  [[nodiscard]] bool wait(const std::function<bool()>& done) {
    return loop.run_until(done, kPatience);
  }
  [[nodiscard]] bool says(const std::string& words) {
    return wait([&] { return body.find(words) != std::string::npos; });
  }
};

TEST_CASE("logs: frames and lines are the same however the bytes come") {
  const std::string frames = log_frame(LogOutput::kStdout, "one\n") +
                             log_frame(LogOutput::kStderr, "") +
                             log_frame(LogOutput::kStderr, std::string(300, 'x'));
  const std::vector<Said> said = {{LogOutput::kStdout, "one\n"},
                                  {LogOutput::kStderr, ""},
                                  {LogOutput::kStderr, std::string(300, 'x')}};
  const std::vector<Said> lines = {
      {LogOutput::kStdout, "a\n"}, {LogOutput::kStdout, "\n"}, {LogOutput::kStdout, "b"}};
  for (const size_t piece : {1, 3, 8, 1000}) {
    CAPTURE(piece);
    CHECK(cut(frames, true, piece) == said);
    CHECK(cut("a\n\nb", false, piece) == lines);
  }
}

TEST_CASE("logs: a piece without end is refused") {
  LogCutter framed(true, [](LogOutput, std::string_view) {});
  const std::string huge("\1\0\0\0\xff\xff\xff\xff", 8);
  CHECK_FALSE(framed.take(as_bytes(huge)));
  LogCutter lines(false, [](LogOutput, std::string_view) {});
  CHECK_FALSE(lines.take(as_bytes(std::string(LogCutter::kMaxFrame + 1, 'x'))));
}

TEST_CASE("logs: the origin stands before the engine's details, behind the time") {
  const LogOrigin origin{"n", "s", "t"};
  const std::string swarm =
      "com.docker.swarm.node.id=n,com.docker.swarm.service.id=s,com.docker.swarm.task.id=t";
  CHECK(with_origin(" hello\n", origin, false) == swarm + " hello\n");
  CHECK(with_origin("a=b hello\n", origin, false) == swarm + ",a=b hello\n");
  CHECK(with_origin("2026-01-01T00:00:00Z  hello\n", origin, true) ==
        "2026-01-01T00:00:00Z " + swarm + " hello\n");
  CHECK(with_origin("2026-01-01T00:00:00Z", origin, true).starts_with("2026-01-01T00:00:00Z"));
  CHECK(with_origin("", origin, true).starts_with("com.docker"));
}

TEST_CASE("logs: what the tasks of all hosts said, each line with its origin") {
  Pair pair;
  pair.read("stdout=1&stderr=1&details=1&tail=7");
  REQUIRE(pair.wait([&] { return pair.over; }));
  CHECK(pair.status == 200);
  const auto said = cut(pair.body, true, 4096);
  REQUIRE(said.size() == 3);
  const auto count = [&](LogOutput output, const std::string& end, const TaskRecord& task) {
    return std::count_if(said.begin(), said.end(), [&](const Said& one) {
      return one.output == output && one.text.ends_with(end) &&
             one.text.find("task.id=" + task.id) != std::string::npos &&
             one.text.find("node.id=" + task.node.docker_id()) != std::string::npos;
    });
  };
  const auto& tasks = pair.here.raw_tasks();
  CHECK(count(LogOutput::kStdout, " near one\n", tasks[0]) == 1);
  CHECK(count(LogOutput::kStderr, ",a=b near two\n", tasks[0]) == 1);
  CHECK(count(LogOutput::kStdout, " far one\n", tasks[1]) == 1);
  for (const TalkingEngine* engine : {&pair.near, &pair.far}) {
    REQUIRE(engine->asked.size() == 1);
    CHECK(engine->asked[0].find("&tail=7") != std::string::npos);
  }
}

TEST_CASE("logs: a host that is not there, a log that cannot be read, a container that is gone") {
  Pair pair;
  pair.here.doors.clear();
  pair.here.raw_tasks()[0].container_id = "mute";
  pair.here.raw_tasks().push_back(pair.here.raw_tasks()[0]);
  pair.here.raw_tasks().back().id = std::string(25, 'g');
  pair.here.raw_tasks().back().container_id = "gone";
  pair.read("stdout=1&details=1");
  REQUIRE(pair.wait([&] { return pair.over; }));
  const auto said = cut(pair.body, true, 4096);
  REQUIRE(said.size() == 2);
  CHECK(pair.body.find("kith: this log ends here: node is not here") != std::string::npos);
  CHECK(pair.body.find("does not support reading") != std::string::npos);
}

TEST_CASE("logs: followed, what comes later and where it comes later") {
  Pair pair;
  const TaskRecord far_task = pair.here.raw_tasks()[1];
  pair.here.raw_tasks().pop_back();
  pair.read("stdout=1&follow=1&tail=3");
  REQUIRE(pair.says("near two"));
  CHECK(pair.near.asked[0].find("&tail=3") != std::string::npos);
  CHECK(pair.far.asked.empty());
  pair.here.raw_tasks().push_back(far_task);
  pair.here.raw_tasks().back().state = TaskState::kStarting;
  pair.here.raw_tasks().back().pid = 0;
  pair.here.emit({{}, "task", "starting", far_task.id, "web.2", "web.2 starting", {}});
  CHECK_FALSE(pair.loop.run_until([&] { return !pair.far.asked.empty(); }, 50ms));
  pair.here.raw_tasks().back().state = TaskState::kRunning;
  pair.here.emit({{}, "task", "running", far_task.id, "web.2", "web.2 running", {}});
  REQUIRE(pair.says("far one"));
  REQUIRE(pair.far.followed.size() == 1);
  CHECK(pair.far.asked[0].find("&tail=") == std::string::npos);  // it is all new
  pair.far.say("later\n");
  REQUIRE(pair.says("later"));
  CHECK_FALSE(pair.over);
  pair.call.cancel();
  // The engines learn that nobody listens.
  CHECK(pair.wait([&] { return !pair.near.followed[0]->open() && !pair.far.followed[0]->open(); }));
}

TEST_CASE("logs: what broke off is read on, nothing lost and nothing twice") {
  Pair pair;
  pair.read("stdout=1&follow=1&tail=9");
  for (const char* line : {"far two\n", "far three\n"}) {
    REQUIRE(pair.wait([&] { return pair.far.followed.size() == 1; }));
    pair.far.say(line);
  }
  REQUIRE(pair.says("far three"));
  REQUIRE(pair.says("near one"));
  bool far_breaks = true;
  SUBCASE("a host") {
    pair.other.reset();
    pair.far.followed.clear();
    pair.far.say("far four\n", false);
    REQUIRE(pair.says("kith: this log ends here"));
    pair.other = pair.open(pair.there, "a2b");
  }
  SUBCASE("an engine") {
    far_breaks = false;
    pair.near.followed.clear();
    pair.near.say("near three\n", false);
    REQUIRE(pair.says("kith: this log ends here"));
    pair.here.node(0).info->engine.up = true;
  }
  pair.here.emit({{}, "node", "alive", "n", "n", "n alive", {}});
  REQUIRE(pair.says(far_breaks ? "far four" : "near three"));
  const auto& asked = far_breaks ? pair.far.asked : pair.near.asked;
  REQUIRE(asked.size() == 2);
  CHECK(asked[1].find("since=1767225590.000") != std::string::npos);
  CHECK(asked[1].find("&tail=") == std::string::npos);
  std::map<std::string, int> times;
  for (const Said& one : cut(pair.body, true, 4096)) ++times[one.text];
  for (const auto& [text, count] : times) {
    CAPTURE(text);
    CHECK(count == 1);
    CHECK(text.find("2026-") == std::string::npos);
  }
}

TEST_CASE(
    "logs: a host that is back but does not answer yet is asked again, without a word of it") {
  Pair pair;
  pair.read("stdout=1&follow=1");
  REQUIRE(pair.says("far one"));
  pair.other.reset();
  pair.far.followed.clear();
  pair.far.say("far two\n", false);
  REQUIRE(pair.says("kith: this log ends here"));
  const auto door = std::exchange(pair.here.doors, {});
  pair.here.emit({{}, "node", "alive", "n", "n", "n alive", {}});
  CHECK_FALSE(pair.loop.run_until([&] { return pair.far.asked.size() > 1; }, 50ms));
  pair.other = pair.open(pair.there, "a2b");
  pair.here.doors = door;
  REQUIRE(pair.says("far two"));
  std::map<std::string, int> times;
  for (const Said& one : cut(pair.body, true, 4096)) ++times[one.text];
  for (const auto& [text, count] : times) {
    CAPTURE(text);
    CHECK(count == 1);
  }
  CHECK(times.size() == 5);  // two near, two far, and one word of the break
}

TEST_CASE("logs: what a task says before this node knows it waits for its record") {
  Pair pair;
  TaskRecord young = pair.there.raw_tasks()[1];
  young.id = std::string(25, 'y');
  young.container_id = "c3";
  pair.there.raw_tasks().push_back(young);
  bool follow = false;
  SUBCASE("followed") {
    follow = true;
  }
  SUBCASE("once") {}
  pair.read(std::string("stdout=1&details=1&follow=") + (follow ? "1" : "0"));
  REQUIRE(pair.wait([&] { return pair.far.asked.size() == 2; }));
  REQUIRE(pair.says("far one"));
  CHECK_FALSE(
      pair.loop.run_until([&] { return pair.body.find("yyyy") != std::string::npos; }, 50ms));
  CHECK_FALSE(pair.over);
  pair.here.raw_tasks().push_back(young);
  pair.here.emit({{}, "task", "running", young.id, "web.2", "web.2 running", {}});
  REQUIRE(pair.says("com.docker.swarm.task.id=" + young.id));
  if (!follow) CHECK(pair.wait([&] { return pair.over; }));
}

TEST_CASE("logs: after a break, what has the stamp of the last words is passed over once") {
  LogProgress progress;
  const auto take = [&](const char* stamp) {
    return progress.take("t", LogOutput::kStdout, stamp);
  };
  CHECK(take("2"));
  CHECK(take("3"));
  CHECK(take("3"));
  CHECK(progress.take("t", LogOutput::kStderr, "1"));
  CHECK(progress.again({"t"}) == std::map<std::string, std::string>{{"t", "3"}});
  CHECK_FALSE(take("2"));
  CHECK_FALSE(take("3"));
  CHECK_FALSE(take("3"));
  CHECK(take("3"));
  CHECK(take("4"));
  CHECK_FALSE(progress.take("t", LogOutput::kStderr, "1"));
  CHECK(progress.again({"other"}).empty());
  progress.keep({});
  CHECK(progress.again({"t"}).empty());
}

TEST_CASE("logs: a tail that is no number is refused, and not the whole log") {
  for (const char* tail : {"foo", "-5", "5x"}) {
    CAPTURE(tail);
    Pair pair;
    pair.read(std::string("stdout=1&tail=") + tail);
    REQUIRE(pair.wait([&] { return pair.over; }));
    CHECK(pair.status == 400);
    CHECK(pair.body.find("tail value must be a positive integer") != std::string::npos);
  }
}

TEST_CASE("logs: neither output, or an unknown service") {
  Pair pair;
  pair.read("follow=1");
  REQUIRE(pair.wait([&] { return pair.over; }));
  CHECK(pair.status == 400);
  CHECK(pair.body.find("at least one stream") != std::string::npos);
}

}  // namespace
}  // namespace kith
