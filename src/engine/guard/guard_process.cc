// `kith guard`: as little as can be, since it has to work when nothing else does.

#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "engine/guard/fence.h"
#include "engine/guard/guard.h"
#include "io/keeper_link.h"
#include "io/lease_alarm.h"

namespace kith {
namespace {

constexpr Duration kFirstClient = std::chrono::seconds(10);
/// What was killed may take a moment to be gone, and what hangs in the kernel much longer.
constexpr Duration kAgain = std::chrono::milliseconds(20);
constexpr Duration kLongestPause = std::chrono::seconds(1);
/// How often a frozen container is checked for new processes, and for a kill.
constexpr Duration kSweep = std::chrono::milliseconds(250);
/// Before a deadline, for the copier. The shortest lease is renewed with 2.7 s left.
constexpr Duration kWarning = std::chrono::milliseconds(1500);
constexpr int kAnswerRoom = 4 * 1024 * 1024;  ///< for all that is guarded, while nobody reads
constexpr int kMaxClients = 4;

Instant boot_time() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return Instant(std::chrono::seconds(now.tv_sec) + Duration(now.tv_nsec));
}

class Guard {
 public:
  Guard(std::string data_dir, int listener, int timer)
      : data_dir_(std::move(data_dir)), listener_(listener), timer_(timer) {}

  void run() {
    const Instant begun = boot_time();
    while (!entries_.empty() || !clients_.empty() || boot_time() < begun + kFirstClient) {
      arm(clients_.empty() && entries_.empty() ? begun + kFirstClient : kNever);
      wait();
      fire();
      warn();
    }
  }

 private:
  struct Entry {
    Guarded what;
    int process = -1;  ///< pidfd of the first process
    Instant next;      ///< when it is to be ended, or looked at again
    Duration pause = kAgain;
    Instant halted_for = kNever;  ///< a deadline
    Instant warned_for = kNever;
    Instant frozen_for = kNever;
    bool maybe_frozen = true;  ///< at first, by an earlier guard

    [[nodiscard]] bool thaws(Instant now) const { return maybe_frozen && now < what.deadline; }
    [[nodiscard]] Instant warning() const {
      if (what.run || warned_for == what.deadline) return kNever;
      return std::max(what.deadline, Instant{}) - kWarning;
    }
  };

  void arm(Instant at) {
    const Instant now = boot_time();
    for (const auto& [task, entry] : entries_)
      at = std::min({at, entry.thaws(now) ? now : entry.next, entry.warning()});
    itimerspec when{};
    if (at != kNever) {
      const int64_t ns = std::max<int64_t>(at.time_since_epoch().count(), 1);
      when.it_value = {ns / 1'000'000'000, static_cast<long>(ns % 1'000'000'000)};
    }
    timerfd_settime(timer_, TFD_TIMER_ABSTIME, &when, nullptr);
  }

  void wait() {
    std::vector<pollfd> fds{{timer_, POLLIN, 0}, {listener_, POLLIN, 0}};
    for (const int client : clients_) fds.push_back({client, POLLIN, 0});
    if (poll(fds.data(), fds.size(), -1) <= 0) return;
    uint64_t fired = 0;
    (void)!read(timer_, &fired, sizeof fired);
    for (size_t i = 2; i < fds.size(); ++i)
      if (fds[i].revents != 0) hear(fds[i].fd);
    if (fds[1].revents == 0) return;
    const int client = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
    (void)setsockopt(client, SOL_SOCKET, SO_SNDBUFFORCE, &kAnswerRoom, sizeof kAnswerRoom);
    if (client >= 0 && clients_.size() < kMaxClients)
      clients_.push_back(client);
    else if (client >= 0)
      close(client);
  }

  void hear(int client) {
    std::array<char, kMaxGuardLine> text;
    ssize_t size = 0;
    while ((size = recv(client, text.data(), text.size(), MSG_PEEK)) > 0) {
      const std::string_view line(text.data(), static_cast<size_t>(size));
      std::optional<KeeperPacket> packet = receive_packet(client);
      if (line != "keep") obey(client, line);
      // The kernel takes a while to close what waits in the one before.
      else if (packet)
        std::thread([last = std::exchange(kept_, std::move(packet->descriptors))] {}).detach();
    }
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
    close(client);
    std::erase(clients_, client);
  }

  static void say(int client, const std::string& line) {
    (void)!send(client, line.data(), line.size(), MSG_NOSIGNAL);
  }

  void obey(int client, std::string_view line) {
    if (line.starts_with("watch ") || line.starts_with("hold ") || line.starts_with("limit ")) {
      if (const auto one = guarded_of(line)) {
        watch(*one);
        say(client, "ok " + one->task);
      }
    } else if (line.starts_with("renew ")) {
      renew(client, line.substr(6));
    } else if (line.starts_with("drop ")) {
      const auto at = entries_.find(std::string(line.substr(5)));
      if (at == entries_.end()) return;
      if (at->second.maybe_frozen) (void)thaw_without_engine(at->second.what);
      if (at->second.process >= 0) close(at->second.process);
      entries_.erase(at);
    } else if (line == "groups" || line == "alarms" || line == "limits") {
      say(client, std::string(line));
    } else if (line == "list") {
      for (const auto& [task, entry] : entries_)
        if (!entry.what.run) say(client, guard_line("have", entry.what));
      for (const auto& [task, entry] : entries_)
        if (entry.what.freezes) say(client, "holds " + task);
      if (can_freeze_) say(client, "freezes");
      say(client, "end");
    }
  }

  void watch(const Guarded& one) {
    Entry& entry = entries_[one.task];
    if (one.pid != 0 && one.pid != entry.what.pid) {
      if (entry.process >= 0) close(entry.process);
      entry.process = static_cast<int>(syscall(SYS_pidfd_open, one.pid, 0));
      // Its number may be another's by now.
      if (entry.process >= 0 && !runs_in(one.pid, one.container))
        close(std::exchange(entry.process, -1));
    }
    entry.what = one;
    entry.next = one.deadline;
    entry.pause = kAgain;
  }

  void renew(int client, std::string_view rest) {
    int64_t deadline = 0;
    if (std::from_chars(rest.data(), rest.data() + rest.size(), deadline).ec != std::errc()) return;
    while (rest.find(' ') != std::string_view::npos) {
      rest.remove_prefix(rest.find(' ') + 1);
      const std::string task(rest.substr(0, rest.find(' ')));
      if (const auto at = entries_.find(task); at != entries_.end())
        at->second.next = at->second.what.deadline = Instant(Duration(deadline));
      else
        say(client, "unknown " + task);
    }
    say(client, "ok -");
  }

  /// Takes one entry at most, so that no deadline of another waits for many.
  void thaw_one(Instant now) {
    for (auto& [task, entry] : entries_) {
      if (!entry.thaws(now)) continue;
      entry.maybe_frozen = false;
      if (thaw_without_engine(entry.what)) return;
      entry.what.freezes = false;
      entry.next = entry.what.deadline = now;
    }
  }

  /// The quick parts of a fence, for all that are due: the rest takes time.
  void halt_due() {
    const Instant now = boot_time();
    std::vector<Fence> paused;
    for (auto& [task, entry] : entries_) {
      const Guarded& one = entry.what;
      if (now < one.deadline || std::exchange(entry.halted_for, one.deadline) == one.deadline)
        continue;
      const auto fence = one.freezes ? Fence::of(one.pid, one.container) : std::nullopt;
      entry.maybe_frozen = true;
      if (fence && fence->pause())
        paused.push_back(*fence);
      else if (entry.process >= 0)
        (void)syscall(SYS_pidfd_send_signal, entry.process, SIGKILL, nullptr, 0);
    }
    // The copier may be about to thaw one. A failure shows when this is repeated.
    for (const Fence& fence : paused) (void)fence.confine();
  }

  /// The agent may hang, so the copier has to send the last writes on its own. A deadline that has
  /// passed unwarned is the agent's order to end the container.
  void warn() {
    const Instant now = boot_time();
    bool ends_soon = false;
    for (auto& [task, entry] : entries_) {
      if (now < entry.warning()) continue;
      entry.warned_for = entry.what.deadline;
      ends_soon = ends_soon || now < entry.what.deadline;
    }
    if (ends_soon) raise_lease_alarm(data_dir_, LeaseAlarm::kEndsSoon);
  }

  void fire() {
    thaw_one(boot_time());
    const Instant now = boot_time();
    bool froze = false;
    for (auto at = entries_.begin(); at != entries_.end();) {
      Entry& entry = at->second;
      if (now >= entry.next) {
        halt_due();
        if (freeze_without_engine(entry.what)) {
          entry.next = now + kSweep;
          if (std::exchange(entry.frozen_for, entry.what.deadline) != entry.what.deadline)
            froze = true;
        }
      }
      if (now < entry.next) {
        ++at;
        continue;
      }
      entry.what.freezes = false;
      if (!end_without_engine(entry.what)) {
        entry.next = now + entry.pause;
        entry.pause = std::min(2 * entry.pause, kLongestPause);
        ++at;
        continue;
      }
      if (entry.process >= 0) close(entry.process);
      at = entries_.erase(at);
    }
    if (froze) raise_lease_alarm(data_dir_, LeaseAlarm::kFrozen);
  }

  std::string data_dir_;
  bool can_freeze_ = fence_fault().empty();
  int listener_;
  int timer_;
  std::vector<int> clients_;
  std::vector<BoundSocket> kept_;
  std::map<std::string, Entry> entries_;
};

void put_first() {
  sched_param low{};
  low.sched_priority = 1;
  (void)sched_setscheduler(0, SCHED_FIFO, &low);
  const int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
  if (fd < 0) return;
  (void)!write(fd, "-1000", 5);
  close(fd);
}

}  // namespace

int run_guard(const std::string& data_dir) {
  // Whatever the agent had open is its own, and what ends the agent is not meant for this.
  (void)syscall(SYS_close_range, 3, ~0U, 0);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGPIPE}) std::signal(number, SIG_IGN);
  const int dir = open(data_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (dir < 0 || flock(dir, LOCK_EX | LOCK_NB) != 0) {
    std::fprintf(stderr, "kith guard: %s: %s\n", data_dir.c_str(),
                 errno == EWOULDBLOCK ? "has a guard already" : std::strerror(errno));
    return 1;
  }
  const int listener = guard_socket(data_dir, true);
  const int timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
  if (listener < 0 || timer < 0 || listen(listener, kMaxClients) != 0) {
    std::fprintf(stderr, "kith guard: %s/%s: %s\n", data_dir.c_str(), kGuardSocket.data(),
                 std::strerror(errno));
    return 1;
  }
  put_first();
  // What is touched stays in memory, so all that it will need is touched now.
  (void)mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
  (void)end_without_engine({.task = "none", .container = std::string(64, '-'), .gate = "/-"});
  Guard(data_dir, listener, timer).run();
  // The lock is held until the end, so this is nobody else's.
  (void)unlinkat(dir, kGuardSocket.data(), 0);
  return 0;
}

}  // namespace kith
