#include "engine/guard/guard.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "engine/guard/fence.h"
#include "engine/guard/group.h"

namespace kith {
namespace {

/// A container's control group is named after it, whatever driver the engine uses.
bool is_of(const char* pid, const std::string& container) {
  return control_groups_of(pid).find(container) != std::string::npos;
}

std::string_view next_word(std::string_view& rest) {
  const size_t space = rest.find(' ');
  const std::string_view word = rest.substr(0, space);
  rest = space == std::string_view::npos ? std::string_view() : rest.substr(space + 1);
  return word;
}

template <class Number>
bool read_number(std::string_view word, Number& out) {
  const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), out);
  return error == std::errc() && end == word.data() + word.size();
}

/// Where the gate of a frozen container is.
std::string shut_gate(const Guarded& one) {
  return one.gate + kShutSuffix;
}

}  // namespace

std::string guard_line(std::string_view verb, const Guarded& one) {
  return std::string(verb) + " " + one.task + " " +
         std::to_string(one.deadline.time_since_epoch().count()) + " " + std::to_string(one.pid) +
         " " + one.container + " " + one.gate;
}

std::optional<Guarded> guarded_of(std::string_view line) {
  Guarded out;
  const std::string_view verb = next_word(line);
  out.freezes = verb == "hold";
  out.run = verb == "limit";
  out.task = next_word(line);
  int64_t deadline = 0;
  const bool good = read_number(next_word(line), deadline) && read_number(next_word(line), out.pid);
  out.deadline = Instant(Duration(deadline));
  out.container = next_word(line);
  out.gate = line;
  // Of a short id more than the container would be ended.
  constexpr size_t kIdLength = 64;
  if (!good || out.task.empty() || out.container.size() != kIdLength || !out.gate.starts_with('/'))
    return std::nullopt;
  return out;
}

int guard_socket(const std::string& data_dir, bool bound) {
  const int dir = open(data_dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (dir < 0) return -1;
  const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", dir,
                kGuardSocket.data());
  const auto* to = reinterpret_cast<const sockaddr*>(&address);
  if (bound) (void)unlink(address.sun_path);
  const int done = fd < 0  ? -1
                   : bound ? bind(fd, to, sizeof address)
                           : connect(fd, to, sizeof address);
  const int error = errno;
  close(dir);
  if (done == 0) return fd;
  if (fd >= 0) close(fd);
  errno = error;
  return -1;
}

std::string control_groups_of(const char* pid) {
  std::array<char, 64> path{};
  std::snprintf(path.data(), path.size(), "/proc/%s/cgroup", pid);
  const int fd = open(path.data(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return {};
  std::array<char, 4096> text;
  const ssize_t size = read(fd, text.data(), text.size());
  close(fd);
  return {text.data(), size > 0 ? static_cast<size_t>(size) : 0};
}

bool runs_in(uint32_t pid, const std::string& container) {
  return is_of(std::to_string(pid).c_str(), container);
}

bool signal_session(uint32_t leader, const std::string& container, int signal) {
  DIR* const all = leader > 1 && !container.empty() ? opendir("/proc") : nullptr;
  if (all == nullptr) return false;
  bool found = false;
  while (const dirent* entry = readdir(all))
    if (const pid_t pid = std::atoi(entry->d_name);
        pid > 1 && getsid(pid) == static_cast<pid_t>(leader) && is_of(entry->d_name, container)) {
      kill(pid, signal);
      found = true;
    }
  closedir(all);
  return found;
}

// The gate first: a start that has passed it has processes by now.
bool end_without_engine(const Guarded& one) {
  if (one.container == kGroup) return end_group(one);
  if (one.run && one.pid != 0) return !signal_session(one.pid, one.container, SIGKILL);
  (void)unlink(one.gate.c_str());
  if (!one.gate.empty()) (void)unlink(shut_gate(one).c_str());
  DIR* all = opendir("/proc");
  if (all == nullptr) return false;
  bool left = false;
  std::optional<Fence> fence;
  while (const dirent* entry = readdir(all)) {
    if (entry->d_name[0] < '1' || entry->d_name[0] > '9' || !is_of(entry->d_name, one.container))
      continue;
    left = true;
    const auto pid = static_cast<pid_t>(std::strtol(entry->d_name, nullptr, 10));
    if (!fence) fence = Fence::of(pid, one.container);
    kill(pid, SIGKILL);
  }
  closedir(all);
  // Its packets stay dropped, since closing sockets would send what they still hold.
  if (fence) fence->thaw();
  return !left;
}

bool freeze_without_engine(const Guarded& one) {
  if (one.container == kGroup) return freeze_group(one);
  const auto fence = one.freezes ? Fence::of(one.pid, one.container) : std::nullopt;
  if (!fence || fence->killed()) return false;
  const bool open = access(one.gate.c_str(), F_OK) == 0;
  const bool shut = !open && access(shut_gate(one).c_str(), F_OK) == 0;
  if (shut && fence->lets_stop()) return true;
  if (!fence->pause()) return false;
  if (!shut &&
      (!open || !fence->drop_packets() || rename(one.gate.c_str(), shut_gate(one).c_str()) != 0))
    return false;
  return fence->confine();
}

bool thaw_without_engine(const Guarded& one) {
  if (one.container == kGroup) return thaw_group(one);
  if (one.run) return true;  // only its container's lease can have frozen it
  const auto fence = Fence::of(one.pid, one.container);
  if (!fence || !fence->raised()) return true;
  (void)rename(shut_gate(one).c_str(), one.gate.c_str());
  if (access(one.gate.c_str(), F_OK) != 0 || !fence->pass_packets()) return false;
  fence->thaw();
  return true;
}

}  // namespace kith
