#include "io/command.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>

extern char** environ;

namespace kith {
namespace {

/// A file in memory: what a program writes is read after its end, so that nobody waits for anybody.
class Scratch {
 public:
  Scratch() : fd_(memfd_create("kith", MFD_CLOEXEC)) {}
  ~Scratch() {
    if (fd_ >= 0) close(fd_);
  }
  Scratch(const Scratch&) = delete;
  Scratch& operator=(const Scratch&) = delete;
  [[nodiscard]] int fd() const { return fd_; }
  bool fill(const std::string& text) {
    return fd_ >= 0 &&
           pwrite(fd_, text.data(), text.size(), 0) == static_cast<ssize_t>(text.size());
  }
  [[nodiscard]] size_t size() const {
    struct stat status {};
    return fstat(fd_, &status) == 0 ? static_cast<size_t>(status.st_size) : 0;
  }
  [[nodiscard]] std::string read() const {
    std::string out(size(), '\0');
    const ssize_t size = pread(fd_, out.data(), out.size(), 0);
    out.resize(size < 0 ? 0 : static_cast<size_t>(size));
    while (!out.empty() && out.back() == '\n') out.pop_back();
    return out;
  }

 private:
  int fd_;
};

/// Where the kernel cannot tell of it (before 5.3), it is waited for without a limit.
bool ends_in_time(pid_t child, std::chrono::seconds time) {
  const int fd = static_cast<int>(syscall(SYS_pidfd_open, child, 0));
  if (fd < 0) return true;
  pollfd end{fd, POLLIN, 0};
  const auto limit = static_cast<int>(std::chrono::milliseconds(time).count());
  int ready = 0;
  do {
    ready = poll(&end, 1, limit);
  } while (ready < 0 && errno == EINTR);
  close(fd);
  return ready != 0;
}

}  // namespace

Result<CommandEnd> run_command(const std::vector<std::string>& words, const std::string& input,
                               std::chrono::seconds limit) {
  Scratch in;
  Scratch out;
  Scratch errors;
  if (!in.fill(input) || out.fd() < 0 || errors.fd() < 0)
    return fail(words.front() + ": " + std::strerror(errno));
  std::vector<char*> arguments;
  for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);

  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, in.fd(), STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&files, out.fd(), STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&files, errors.fd(), STDERR_FILENO);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  sigset_t pipes;
  sigemptyset(&pipes);
  sigaddset(&pipes, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &pipes);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  pid_t child = 0;
  int spawned = ENOENT;
  for (const char* folder : {"", "/usr/sbin/", "/sbin/"}) {  // not all have these in their PATH
    if (spawned != ENOENT) break;
    spawned = posix_spawnp(&child, (folder + words.front()).c_str(), &files, &attributes,
                           arguments.data(), environ);
  }
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (spawned == ENOENT) return CommandEnd{kNoSuchProgram, "", words.front() + ": no such program"};
  if (spawned != 0) return fail(words.front() + ": " + std::strerror(spawned));

  const bool in_time = ends_in_time(child, limit);
  if (!in_time) kill(child, SIGKILL);
  int status = 0;
  while (waitpid(child, &status, 0) < 0)
    if (errno != EINTR) return fail(words.front() + ": " + std::strerror(errno));
  if (!in_time)
    return fail(words.front() + ": took longer than " + std::to_string(limit.count()) +
                " s, and was killed");
  if (std::max(out.size(), errors.size()) > kMaxCommandOutput)
    return fail(words.front() + ": printed more than " + std::to_string(kMaxCommandOutput >> 20) +
                " MiB");
  return CommandEnd{WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status), out.read(),
                    errors.read()};
}

}  // namespace kith
