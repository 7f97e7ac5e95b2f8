#include "engine/guard/guard_link.h"

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <vector>

#include "io/loop.h"

namespace kith {
namespace {

using std::chrono::seconds;

/// An agent's link with one task to guard, whose gate shows whether it was ended.
struct Linked {
  explicit Linked(Loop& loop, std::string program = KITH_GUARD_PROGRAM)
      : link(
            loop, dir, [this](const std::string& line) { log.push_back(line); },
            std::move(program)) {
    std::ofstream{gate};
  }
  ~Linked() {
    // One that is starting just now makes its socket there yet.
    for (std::error_code fault; std::filesystem::exists(dir);
         std::filesystem::remove_all(dir, fault))
      if (const pid_t pid = guard(); pid > 0) kill(pid, SIGKILL);
  }
  Linked(const Linked&) = delete;
  Linked& operator=(const Linked&) = delete;

  void watch(Duration left = std::chrono::hours(1)) {
    link.watch({"task1", std::string(64, 'e'), gate, 0, read_now().mono + left},
               [this](const Status& status) { answer = status; });
    CHECK_FALSE(answer);
  }
  /// No guard can listen there from now on.
  void block() const {
    std::filesystem::remove(socket);
    std::filesystem::create_directory(socket);
  }
  /// 0: there is none.
  [[nodiscard]] pid_t guard() const {
    const int fd = guard_socket(dir, false);
    if (fd < 0) return 0;
    ucred peer{};
    socklen_t size = sizeof peer;
    (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size);
    close(fd);
    return peer.pid;
  }
  [[nodiscard]] bool ended() const { return !std::filesystem::exists(gate); }

  std::string dir = [] {
    std::string name = (std::filesystem::temp_directory_path() / "kith-link-XXXXXX").string();
    return std::string(mkdtemp(name.data()));
  }();
  std::string gate = dir + "/gate";
  std::string socket = dir + "/" + std::string(kGuardSocket);
  std::vector<std::string> log;
  std::optional<Status> answer;
  GuardLink link;
};

}  // namespace

TEST_CASE("guard link: a guard that is killed or hangs is started anew, and nothing is ended") {
  Loop loop;
  for (const int number : {SIGKILL, SIGSTOP}) {
    Linked one(loop);
    one.watch();
    REQUIRE(loop.run_until([&] { return one.answer.has_value(); }, seconds(10)));
    REQUIRE(*one.answer);
    const pid_t first = one.guard();
    REQUIRE(first > 0);
    kill(first, number);
    one.link.found("task1", 1);  // as a renewal does, it asks for an answer
    REQUIRE(loop.run_until(
        [&] {
          const pid_t second = one.guard();
          return second > 0 && second != first;
        },
        seconds(10)));
    CHECK(one.link.lost_guards() == 1);
    // The second knows what the first knew.
    REQUIRE(loop.run_until(
        [&] {
          GuardLink next(loop, one.dir, {});
          next.take_over();
          return next.guarded().contains("task1");
        },
        seconds(10)));
    CHECK(one.link.fault().empty());
    CHECK_FALSE(one.ended());
  }
}

TEST_CASE(
    "guard link: where no fencing watchdog can be started, the cause is told and nothing starts") {
  Loop loop;
  Linked missing(loop, "/nowhere/kith");
  Linked taken(loop);
  taken.block();
  missing.watch();
  taken.watch();
  REQUIRE(loop.run_until([&] { return missing.answer && taken.answer; },
                         GuardLink::kPatience + seconds(5)));
  REQUIRE_FALSE(*missing.answer);
  CHECK(
      missing.answer->error().message ==
      "no fencing watchdog can be started for its lease: /nowhere/kith: No such file or directory");
  REQUIRE_FALSE(*taken.answer);
  CHECK(taken.answer->error().message ==
        "no fencing watchdog can be started for its lease: kith guard: " + taken.socket +
            ": Address already in use");
  CHECK(taken.link.fault() == taken.answer->error().message);
  CHECK(taken.log.size() == 1);
  CHECK(taken.link.guarded().empty());
}

TEST_CASE("guard link: when no other guard can be had, what was guarded is ended, and in time") {
  Loop loop;
  Linked one(loop);
  Linked brief(loop);
  one.watch();
  brief.watch(seconds(3));
  REQUIRE(loop.run_until([&] { return one.answer && brief.answer; }, seconds(2)));
  for (Linked* linked : {&one, &brief}) {
    const pid_t guard = linked->guard();
    REQUIRE(guard > 0);
    linked->block();
    kill(guard, SIGKILL);
  }
  REQUIRE(loop.run_until([&] { return brief.ended(); }, GuardLink::kPatience));
  CHECK_FALSE(one.ended());  // there may be a guard yet
  REQUIRE(loop.run_until([&] { return one.ended(); }, GuardLink::kPatience + seconds(5)));
  CHECK(one.link.fault() == one.log.back());
}

}  // namespace kith
