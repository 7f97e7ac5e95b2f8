#include "engine/guard/guard.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>

#include "io/lease_alarm.h"
#include "io/loop.h"

namespace kith {
namespace {

Guarded sample(const std::string& gate) {
  return {"task1", std::string(64, 'e'), gate, 0, read_now().mono + std::chrono::hours(1)};
}

/// A guard in a process of its own, and a connection to it.
class GuardAtWork {
 public:
  GuardAtWork() {
    std::string name = (std::filesystem::temp_directory_path() / "kith-guard-XXXXXX").string();
    dir = mkdtemp(name.data());
    child = fork();
    if (child == 0) _exit(run_guard(dir));
    while ((fd = guard_socket(dir, false)) < 0) usleep(1'000);
  }
  ~GuardAtWork() {
    if (fd >= 0) close(fd);
    if (child > 0) waitpid(child, nullptr, 0);
    std::filesystem::remove_all(dir);
  }
  void say(const std::string& line) const {
    REQUIRE(send(fd, line.data(), line.size(), MSG_NOSIGNAL) > 0);
  }
  [[nodiscard]] std::string hear() const {
    std::array<char, kMaxGuardLine> text;
    pollfd answer{fd, POLLIN, 0};
    REQUIRE(poll(&answer, 1, 20'000) == 1);
    const ssize_t size = recv(fd, text.data(), text.size(), 0);
    return {text.data(), static_cast<size_t>(std::max<ssize_t>(size, 0))};
  }

  std::string dir;
  pid_t child = 0;
  int fd = -1;
};

}  // namespace

TEST_CASE("guard: what it is told is read back whole, and half an id is refused") {
  Guarded one = sample("/run/some where/0");
  one.pid = 77;
  const auto back = guarded_of(guard_line("watch", one));
  REQUIRE(back);
  CHECK(back->gate == one.gate);
  CHECK(back->pid == 77);
  CHECK(back->deadline == one.deadline);
  one.container.resize(12);
  CHECK_FALSE(guarded_of(guard_line("watch", one)));
  CHECK_FALSE(guarded_of("watch"));
}

TEST_CASE("guard: it alarms the copier before a deadline, but not for an order to end") {
  GuardAtWork guard;
  pollfd copier{listen_for_lease_alarms(guard.dir), POLLIN, 0};
  REQUIRE(copier.fd >= 0);
  Guarded one = sample(guard.dir + "/gate");
  for (const Instant deadline : {one.deadline, read_now().mono}) {
    one.deadline = deadline;
    guard.say(guard_line("watch", one));
    REQUIRE(guard.hear() == "ok task1");
    guard.say("alarms");
    REQUIRE(guard.hear() == "alarms");
  }
  CHECK(read_lease_alarms(copier.fd) == LeaseAlarm::kNone);
  one.deadline = read_now().mono + std::chrono::seconds(3);
  guard.say(guard_line("watch", one));
  CHECK(poll(&copier, 1, 20'000) == 1);
  CHECK(read_now().mono >= one.deadline - std::chrono::seconds(2));
  CHECK(read_lease_alarms(copier.fd) == LeaseAlarm::kEndsSoon);
  close(copier.fd);
}

TEST_CASE("guard: a scheduled run is in no list, which an agent would take for a lease") {
  GuardAtWork guard;
  guard.say(guard_line("limit", sample(kNoGate)));
  CHECK(guard.hear() == "ok task1");
  guard.say("list");
  CHECK_FALSE(guard.hear().starts_with("have"));
  guard.say("drop task1");
}

TEST_CASE("guard: it shuts the gate at the deadline, and ends when nothing is left to guard") {
  GuardAtWork guard;
  const std::string gate = guard.dir + "/gate";
  close(open(gate.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600));
  Guarded one = sample(gate);
  guard.say(guard_line("watch", one));
  CHECK(guard.hear() == "ok task1");
  guard.say("list");
  CHECK(guard.hear() == guard_line("have", one));
  CHECK(guard.hear() == "end");
  CHECK(std::filesystem::exists(gate));
  one.deadline = read_now().mono;
  guard.say(guard_line("watch", one));
  CHECK(guard.hear() == "ok task1");
  std::string left;
  while (left != "end") {
    guard.say("list");
    left = guard.hear();
    if (left != "end") CHECK(guard.hear() == "end");
  }
  CHECK_FALSE(std::filesystem::exists(gate));
}

}  // namespace kith
