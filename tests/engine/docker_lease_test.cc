// DockerHost with a guard: the end of a leased container is told once nothing of it is left.
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "../skip.h"
#include "scripted_host.h"

namespace kith::test {
namespace {

/// A process in a control group named after a container. Killed, it is there until it is reaped, as
/// one that hangs in the kernel is until that lets it go.
class Leftover {
 public:
  explicit Leftover(const std::string& container) {
    for (const std::string root : {"/sys/fs/cgroup/", "/sys/fs/cgroup/unified/"}) {
      std::error_code fault;  // of the first version of groups none is known of who has ended
      if (std::filesystem::exists(root + "cgroup.controllers", fault) &&
          std::filesystem::create_directory(root + container, fault))
        group_ = root + container;
    }
    if (group_.empty()) return;
    pid_ = fork();
    if (pid_ == 0)
      for (;;) pause();
    std::ofstream(group_ + "/cgroup.procs") << pid_;
  }
  ~Leftover() {
    if (pid_ > 0) kill(pid_, SIGKILL);
    reap();
    if (!group_.empty()) rmdir(group_.c_str());
  }
  Leftover(const Leftover&) = delete;
  Leftover& operator=(const Leftover&) = delete;

  /// False: no control group can be made here.
  [[nodiscard]] bool there() const { return !group_.empty(); }
  [[nodiscard]] bool killed() const {
    siginfo_t info{};
    return waitid(P_PID, static_cast<id_t>(pid_), &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           info.si_pid == pid_;
  }
  void reap() {
    if (pid_ > 0) waitpid(std::exchange(pid_, 0), nullptr, 0);
  }

 private:
  std::string group_;
  pid_t pid_ = 0;
};

constexpr const char* kTask = "t1aaaaaaaaaaaaaaaaaaaaaaa";

std::string new_folder(const char* pattern) {
  std::string name = pattern;
  return mkdtemp(name.data());
}

}  // namespace

TEST_CASE("docker: a leased container has ended when nothing of it is left, whatever is said") {
  bool stopped = false;
  SUBCASE("it ended by itself") {}
  SUBCASE("it was stopped") {
    stopped = true;
  }
  const std::string dir = new_folder("/tmp/kith-leased-XXXXXX");
  const std::string files = new_folder("/dev/shm/kith-leased-XXXXXX");  // in memory already
  {
    Scripted s;
    GuardLink guard(
        s.loop, dir, [](const std::string&) {}, KITH_GUARD_PROGRAM);
    s.host.host().guard_with(guard);
    s.host.host().keep_files_in(files + "/tasks");
    StartTask start = start_of(kTask, service({"sleep"}));
    start.run_until = read_now().mono + std::chrono::hours(1);
    s.host.run(std::move(start));
    const std::string container = s.host.running(kTask).container_id;
    REQUIRE(guard.guarded().contains(kTask));

    Leftover leftover(container);
    if (!leftover.there()) {
      // One line for both subcases.
      if (!stopped) skipped("ending a leased container needs a writable cgroup v2 hierarchy");
    } else {
      const size_t asked = s.engine.asked.size();
      const auto told = [&] {
        return s.host.find<TaskExited>(kTask) != nullptr ||
               s.host.find<TaskGone>(kTask) != nullptr || s.host.find<Inventory>() != nullptr;
      };
      if (stopped)
        s.host.run(StopTask{kTask, Duration::zero()});
      else
        s.engine.die(container, 0);
      CHECK(s.host.until([&] { return leftover.killed(); }));
      CHECK(s.host.until([&] { return s.engine.asked.size() > asked + 4; }));
      CHECK_FALSE(told());
      CHECK(guard.guarded().contains(kTask));
      leftover.reap();
      CHECK(s.host.until(told));
    }
    s.host.run(StopTask{kTask, Duration::zero()});
    CHECK(s.host.sees<TaskGone>(kTask));
    CHECK(guard.guarded().empty());
    s.host.destroy();
  }
  std::filesystem::remove_all(dir);
  std::filesystem::remove_all(files);
}

}  // namespace kith::test
