#include "copier/tree/freezer.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <sstream>
#include <thread>

#include "copier/tree/exec_hold.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr std::string_view kV1 = "/freezer.state";
constexpr std::string_view kV2 = "/cgroup.freeze";

bool write_text(const std::string& path, std::string_view text, int flags = 0) {
  const Fd fd(open(path.c_str(), O_WRONLY | O_CLOEXEC | flags, 0600));
  return fd && write(fd.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size());
}

bool set_frozen(const std::string& freezer, bool frozen) {
  if (freezer.ends_with(kV1)) return write_text(freezer, frozen ? "FROZEN" : "THAWED");
  return freezer.ends_with(kV2) && write_text(freezer, frozen ? "1" : "0");
}

/// As `docker pause` does.
bool asked_to_freeze(const std::string& freezer) {
  const std::string state = read_file(freezer).value_or("");
  return state.starts_with("FR") || state.starts_with("1");
}

/// A group that is gone has no writers either.
bool is_frozen(const std::string& freezer) {
  const bool v1 = freezer.ends_with(kV1);
  const auto state =
      read_file(v1 ? freezer : freezer.substr(0, freezer.size() - kV2.size()) + "/cgroup.events");
  if (!state) return state.error().code == ErrorCode::kNotFound;
  return state->find(v1 ? "FROZEN" : "frozen 1") != std::string::npos;
}

/// False: there was no note.
bool thaw_noted(const std::string& note) {
  const auto text = read_file(note);
  std::istringstream lines(text.value_or(""));
  for (std::string freezer; std::getline(lines, freezer);) set_frozen(freezer, false);
  return text && unlink(note.c_str()) == 0;
}

void thaw_abandoned(const std::string& note) {
  if (access(note.c_str(), F_OK) != 0) return;
  const auto alone = lock_file(note + ".lock");
  thaw_noted(note);
}

/// Against the other lane. A round that gives up here finds its files at rest.
Result<std::vector<Fd>> lock_groups(const std::vector<std::string>& freezers, Duration patience) {
  const Instant until = read_now().mono + patience;
  std::vector<Fd> locks;
  for (const std::string& freezer : freezers) {
    const Fd& lock = locks.emplace_back(open(freezer.c_str(), O_RDONLY | O_CLOEXEC));
    while (lock && flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
      if (read_now().mono > until)
        return fail(ErrorCode::kUnavailable, "a container is frozen for another copy");
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
  return locks;
}

/// What the child process is told before and after each freeze.
struct FreezeNotice {
  uint32_t lane;
  uint32_t limit_ms;  ///< 0: it is over
};

[[noreturn]] void watch(int pipe, const std::array<std::string, 2>& notes) {
  setsid();  // out of reach of Ctrl-Z, and of a kill of the parent's process group
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) (void)std::signal(number, SIG_IGN);
  constexpr int kLookEveryMs = 100;
  for (std::array<Instant, 2> due = {kNever, kNever};;) {
    pollfd waits{pipe, POLLIN, 0};
    if (poll(&waits, 1, std::ranges::min(due) == kNever ? -1 : kLookEveryMs) > 0) {
      FreezeNotice told{};
      if (read(pipe, &told, sizeof told) != sizeof told) break;
      due.at(told.lane) =
          told.limit_ms != 0 ? read_now().mono + std::chrono::milliseconds(told.limit_ms) : kNever;
    }
    for (size_t lane = 0; lane < due.size(); ++lane)
      if (read_now().mono >= due[lane]) thaw_noted(notes[lane]), due[lane] = kNever;
  }
  std::ranges::for_each(notes, thaw_abandoned);
  _exit(0);
}

/// The copier runs at a low priority, but not while others wait for it.
class Hurry {
 public:
  Hurry() { setpriority(PRIO_PROCESS, 0, -5); }
  ~Hurry() { setpriority(PRIO_PROCESS, 0, before_); }
  Hurry(const Hurry&) = delete;
  Hurry& operator=(const Hurry&) = delete;

 private:
  int before_ = getpriority(PRIO_PROCESS, 0);
};

}  // namespace

Result<std::string> freezer_of(const std::string& container_id, int pid) {
  const auto groups = read_file("/proc/" + std::to_string(pid) + "/cgroup");
  if (!groups) return fail(ErrorCode::kUnavailable, groups.error().message);
  std::string found;
  std::istringstream lines(*groups);
  for (std::string line; std::getline(lines, line);) {
    const size_t path = line.find(":/");
    const size_t id = line.find(container_id);
    if (path == std::string::npos || id == std::string::npos || id < path) continue;
    // A container's own init may have moved into a group below the container's.
    const std::string group = line.substr(path + 1, line.find('/', id) - path - 1);
    if (line.substr(0, path).ends_with(":freezer"))
      return "/sys/fs/cgroup/freezer" + group + std::string(kV1);
    if (line.starts_with("0::")) found = "/sys/fs/cgroup" + group + std::string(kV2);
  }
  if (!found.empty() && access(found.c_str(), F_OK) == 0) return found;
  return fail(
      "container " + container_id.substr(0, 12) +
      " has no control group that can be frozen; that needs Linux 5.2, or cgroup v1's freezer");
}

std::vector<int> processes_of(const std::vector<std::string>& freezers) {
  std::vector<int> out;
  std::vector<std::string> groups;
  std::ranges::transform(freezers, std::back_inserter(groups), parent_of);
  while (!groups.empty()) {
    const std::string group = std::move(groups.back());
    groups.pop_back();
    std::istringstream listed(read_file(group + "/cgroup.procs").value_or(""));
    for (int pid = 0; listed >> pid;) out.push_back(pid);
    if (const auto folder = open_root(group))
      (void)each_name(folder->get(), [&](const char* name) {
        if (open_folder(folder->get(), name)) groups.push_back(group + "/" + name);
        return Status{};
      });
  }
  return out;
}

Freezer::Freezer(const std::string& folder) : notes_{folder + "/frozen", folder + "/frozen-local"} {
  std::ranges::for_each(notes_, thaw_abandoned);
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return;
  const Fd from_parent(ends[0]);
  to_watchdog_ = Fd(ends[1]);
  const pid_t child = fork();
  if (child < 0) to_watchdog_ = Fd();
  if (child != 0) return;
  // It must not keep the parent's sockets, pipes and locks open.
  std::vector<int> open;
  if (const auto own = open_root("/proc/self/fd"))
    (void)each_name(own->get(),
                    [&](const char* name) { return open.push_back(std::atoi(name)), Status{}; });
  for (const int fd : open)
    if (fd != from_parent.get()) close(fd);
  watch(from_parent.get(), notes_);
}

Status Freezer::while_frozen(const std::vector<std::string>& freezers, Duration patience,
                             const std::function<Status()>& work, Duration& pause,
                             Lane lane) const {
  constexpr Duration kUsualPause = std::chrono::milliseconds(100);
  const std::string& path = notes_.at(static_cast<size_t>(lane));
  const auto alone = lock_file(path + ".lock");
  if (!alone) return fail(alone.error());
  thaw_noted(path);
  const auto groups =
      lock_groups(freezers, lane == Lane::kRounds ? std::min(patience, kUsualPause) : patience);
  if (!groups) return fail(groups.error());
  // Replies may be waiting for a short freeze, and its round has other ways.
  const bool is_short = lane == Lane::kRounds && patience <= kUsualPause;
  const ExecHold execs = hold_execs(freezers, is_short ? Duration{} : 5 * kUsualPause);
  if (is_short && !execs.clear) return fail(ErrorCode::kUnavailable, "an exec is starting");
  std::vector<std::string> ours;
  std::string note;
  for (const std::string& freezer : freezers)
    if (!asked_to_freeze(freezer)) note += ours.emplace_back(freezer) + "\n";
  if (!write_text(path, note, O_CREAT | O_TRUNC)) return errno_fault("write", path);
  // Without its watchdog, the note and the next process remain.
  const auto tell = [&](Duration limit) {
    const FreezeNotice told{static_cast<uint32_t>(lane),
                            static_cast<uint32_t>(limit / std::chrono::milliseconds(1))};
    return write(to_watchdog_.get(), &told, sizeof told) == sizeof told;
  };
  // Such freezes come so often that a copier which hangs may well do so in one.
  tell(is_short ? 5 * kUsualPause : kLongest);
  const Hurry hurry;
  const Instant begun = read_now().mono;
  Status done;
  for (const std::string& freezer : ours)
    if (!set_frozen(freezer, true) && errno != ENOENT && errno != ENODEV)
      done = errno_fault("write", freezer);
  const auto all_frozen = [&] { return std::ranges::all_of(freezers, is_frozen); };
  while (done && !all_frozen()) {
    if (read_now().mono - begun > patience)
      done = fail(ErrorCode::kUnavailable, "a container does not freeze");
    std::this_thread::sleep_for(std::chrono::microseconds(100));
    // In cgroup v1, a process that was forking at the time needs to be told again.
    for (const std::string& freezer : ours) set_frozen(freezer, true);
  }
  if (done) done = work();
  if (done && !all_frozen())
    done = fail(ErrorCode::kUnavailable, "a container was thawed before its files were read");
  for (const std::string& freezer : ours) set_frozen(freezer, false);
  pause = read_now().mono - begun;
  unlink(path.c_str());
  tell({});
  return done;
}

}  // namespace kith::copier
