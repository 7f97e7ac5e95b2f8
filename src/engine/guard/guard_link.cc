#include "engine/guard/guard_link.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

#include "io/keeper_link.h"

extern char** environ;

namespace kith {
namespace {

constexpr Duration kRetry = std::chrono::milliseconds(20);
constexpr Duration kStartPause = std::chrono::seconds(1);
/// Between tries while there is no guard and nothing to guard: so that the fault does not outlive
/// its cause.
constexpr Duration kMended = std::chrono::seconds(30);
constexpr int kAnswerMs = 1'000;

void kill_guard(int socket) {
  ucred guard{};
  socklen_t size = sizeof guard;
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &guard, &size) == 0 && guard.pid > 0)
    kill(guard.pid, SIGKILL);
}

std::string order_for(const Guarded& one) {
  return guard_line(one.run ? "limit" : one.freezes ? "hold" : "watch", one);
}

}  // namespace

GuardLink::GuardLink(Loop& loop, std::string data_dir, std::function<void(const std::string&)> log,
                     std::string program)
    : loop_(loop),
      data_dir_(std::move(data_dir)),
      log_(std::move(log)),
      program_(std::move(program)),
      timer_(loop, [this] { tick(); }) {}

GuardLink::~GuardLink() {
  readable_.reset();
  if (fd_ >= 0) close(fd_);
  close_words();
}

void GuardLink::take_over(bool freezes) {
  const int fd = guard_socket(data_dir_, false);
  if (fd < 0) return;
  for (const std::string_view question : {"limits", "list"})
    (void)!send(fd, question.data(), question.size(), MSG_NOSIGNAL);
  std::array<char, kMaxGuardLine> text;
  pollfd answer{fd, POLLIN, 0};
  bool has_limits = false;
  while (poll(&answer, 1, kAnswerMs) > 0) {
    const ssize_t size = recv(fd, text.data(), text.size(), 0);
    const std::string_view line(text.data(), static_cast<size_t>(std::max<ssize_t>(size, 0)));
    if (line == "freezes") freezes = false;
    if (line == "limits") has_limits = true;
    const bool outdated = freezes || !has_limits;
    if (line.empty() || (line == "end" && !outdated)) break;
    if (line == "end") kill_guard(fd);  // its end of the socket closes next
    if (line.starts_with("holds "))
      if (const auto at = guarded_.find(std::string(line.substr(6))); at != guarded_.end())
        at->second.freezes = true;
    if (auto one = guarded_of(line)) guarded_[one->task] = std::move(*one);
  }
  close(fd);
  if (!guarded_.empty()) reach();
}

void GuardLink::watch(const Guarded& one, Done done) {
  guarded_[one.task] = one;
  waiting_[one.task] = std::move(done);
  tell(one);
}

void GuardLink::renew(const std::string& task, Instant deadline, bool freezes) {
  const auto at = guarded_.find(task);
  if (at == guarded_.end() || deadline < at->second.deadline) return;
  at->second.deadline = deadline;
  if (!std::exchange(at->second.freezes, freezes) || !freezes) return tell(at->second);
  if (renewed_.empty())
    loop_.post([this, here = std::weak_ptr(here_)] {
      if (!here.expired()) send_renewals();
    });
  renewed_.push_back(task);
}

/// Short leases are renewed twice a second, so all of them share a few lines.
void GuardLink::send_renewals() {
  std::map<Instant, std::string> lines;
  for (const std::string& task : std::exchange(renewed_, {})) {
    const auto at = guarded_.find(task);
    if (at == guarded_.end()) continue;
    const Instant deadline = at->second.deadline;
    std::string& line = lines[deadline];
    if (line.size() + task.size() >= kMaxGuardLine) say(std::exchange(line, {}));
    if (line.empty()) line = "renew " + std::to_string(deadline.time_since_epoch().count());
    line.append(" ").append(task);
  }
  for (const auto& [deadline, line] : lines) say(line);
  if (!lines.empty()) await_answer();
}

void GuardLink::end(const std::string& task) {
  const auto at = guarded_.find(task);
  if (at == guarded_.end()) return;
  at->second.deadline = std::min(at->second.deadline, read_now().mono);
  at->second.freezes = false;
  tell(at->second);
}

void GuardLink::release(const std::string& task) {
  if (auto node = waiting_.extract(task))
    loop_.post([here = std::weak_ptr(here_), done = std::move(node.mapped())] {
      if (!here.expired()) done({});
    });
  drop(task);
}

void GuardLink::keep_open(int descriptor) {
  if (std::exchange(kept_, descriptor) != descriptor) send_kept();
}

void GuardLink::send_kept() {
  if (fd_ >= 0 && kept_ >= 0) (void)send_packet(fd_, "keep", {&kept_, 1});
}

void GuardLink::found(const std::string& task, uint32_t pid) {
  const auto at = guarded_.find(task);
  if (at == guarded_.end() || at->second.pid == pid) return;
  at->second.pid = pid;
  tell(at->second);
}

void GuardLink::drop(const std::string& task) {
  if (guarded_.erase(task) == 0) return;
  if (auto node = waiting_.extract(task))
    loop_.post([here = std::weak_ptr(here_), done = std::move(node.mapped())] {
      if (!here.expired()) done(fail(ErrorCode::kUnavailable, "its fencing watchdog has failed"));
    });
  say("drop " + task);
  if (guarded_.empty()) rest();
}

/// Nothing is guarded: it ends once nobody is connected.
void GuardLink::rest() {
  readable_.reset();
  if (fd_ >= 0) close(std::exchange(fd_, -1));
  since_ = kNever;
  if (fault_.empty())
    timer_.stop();
  else
    timer_.start(kMended);
}

// --- Reaching it -------------------------------------------------------------------------------

void GuardLink::tick() {
  if (fd_ >= 0) {
    hear();  // after a stall of this agent its answer may have been there for long
    if (fd_ < 0 || since_ == kNever) return;
    kill_guard(fd_);
    cause_ = "it does not answer";
    return lost();
  }
  reach();
}

void GuardLink::reach() {
  const Instant now = read_now().mono;
  if (since_ == kNever) since_ = now;
  see_child();
  fd_ = guard_socket(data_dir_, false);
  if (fd_ >= 0) {
    if (guarded_.empty()) {
      fault_.clear();
      return rest();
    }
    readable_ = std::make_unique<Readable>(loop_, fd_, [this] { hear(); });
    for (const auto& [task, one] : guarded_) say(order_for(one));
    send_kept();
    return timer_.start(kSilence);
  }
  if (child_ == 0 && now >= not_before_) {
    not_before_ = now + kStartPause;
    start_guard();
  }
  if (now >= since_ + kPatience) return give_up(now);
  end_overdue(now);
  timer_.start(kRetry);
}

/// In a session of its own: it goes on when the agent ends.
void GuardLink::start_guard() {
  std::array<int, 2> words{-1, -1};
  (void)!pipe2(words.data(), O_CLOEXEC | O_NONBLOCK);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  if (words[1] >= 0) posix_spawn_file_actions_adddup2(&files, words[1], STDERR_FILENO);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSID);
  std::array<std::string, 3> arguments = {"kith", "guard", data_dir_};
  std::array<char*, 4> argv = {arguments[0].data(), arguments[1].data(), arguments[2].data(),
                               nullptr};
  const int error =
      posix_spawn(&child_, program_.c_str(), &files, &attributes, argv.data(), environ);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (words[1] >= 0) close(words[1]);
  close_words();
  words_ = words[0];
  if (error == 0) return;
  child_ = 0;
  cause_ = program_ + ": " + std::strerror(error);
}

void GuardLink::see_child() {
  if (child_ == 0 || waitpid(child_, nullptr, WNOHANG) != child_) return;
  child_ = 0;
  std::array<char, 512> text;
  const ssize_t size = words_ < 0 ? 0 : read(words_, text.data(), text.size());
  if (size > 0) cause_.assign(text.data(), static_cast<size_t>(size));
  while (cause_.ends_with('\n')) cause_.pop_back();
  close_words();
}

void GuardLink::close_words() {
  if (words_ >= 0) close(std::exchange(words_, -1));
}

/// As the guard would.
void GuardLink::end_overdue(Instant now) {
  std::erase_if(guarded_, [&](const auto& item) {
    return item.second.deadline <= now && !waiting_.contains(item.first) &&
           !freeze_without_engine(item.second) && end_without_engine(item.second);
  });
}

void GuardLink::give_up(Instant now) {
  const std::string before =
      std::exchange(fault_, "no fencing watchdog can be started for its lease: " +
                                (cause_.empty() ? std::string("it does not start") : cause_));
  if (fault_ != before) log_(fault_);
  since_ = kNever;
  const Status status = fail(ErrorCode::kUnavailable, fault_);
  for (const auto& [task, done] : std::exchange(waiting_, {})) {
    guarded_.erase(task);
    done(status);
  }
  // This agent may be gone the next moment, and nobody would end them then.
  for (auto& [task, one] : guarded_) {
    if (one.run) continue;  // no lease depends on it
    one.deadline = std::min(one.deadline, now);
    one.freezes = false;
  }
  end_overdue(now);
  timer_.start(guarded_.empty() ? kMended : kRetry);
}

// --- Talking -----------------------------------------------------------------------------------

void GuardLink::tell(const Guarded& one) {
  say(order_for(one));
  await_answer();
}

void GuardLink::await_answer() {
  if (since_ != kNever) return;
  since_ = read_now().mono;
  timer_.start(fd_ >= 0 ? kSilence : Duration{});
}

void GuardLink::say(std::string_view line) {
  // What is not taken is said again at the next renewal, or to the next guard.
  if (fd_ >= 0) (void)!send(fd_, line.data(), line.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

void GuardLink::hear() {
  std::array<char, kMaxGuardLine> text;
  ssize_t size = 0;
  while (fd_ >= 0 && (size = recv(fd_, text.data(), text.size(), MSG_DONTWAIT)) > 0)
    hear(std::string_view(text.data(), static_cast<size_t>(size)));
  if (fd_ < 0 || (size < 0 && (errno == EAGAIN || errno == EINTR))) return;
  lost();
}

void GuardLink::hear(std::string_view line) {
  if (line.starts_with("unknown "))
    if (const auto at = guarded_.find(std::string(line.substr(8))); at != guarded_.end())
      say(order_for(at->second));
  if (!line.starts_with("ok ")) return;
  fault_.clear();
  cause_.clear();
  Done done;
  if (const auto at = waiting_.find(std::string(line.substr(3))); at != waiting_.end()) {
    done = std::move(at->second);
    waiting_.erase(at);
  }
  since_ = waiting_.empty() ? kNever : read_now().mono;
  if (waiting_.empty())
    timer_.stop();
  else
    timer_.start(kSilence);
  if (done) done({});
}

void GuardLink::lost() {
  readable_.reset();
  close(std::exchange(fd_, -1));
  if (guarded_.empty()) return rest();
  ++lost_guards_;
  log_("the fencing watchdog has stopped and is being restarted");
  if (since_ == kNever) since_ = read_now().mono;
  timer_.start(kRetry);
}

}  // namespace kith
