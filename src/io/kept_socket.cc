// The keeper's protocol, which must work between releases: it accepts one connection at a time on
// `keeper.sock` and sends one packet, the socket's incarnation with its descriptor attached. It
// exits on receiving any byte, and accepts the next connection when this one closes.

#include "io/kept_socket.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

#include "io/keeper_link.h"

namespace kith {
namespace {

constexpr const char* kServedName = "/cluster.sock";
constexpr const char* kKeeperName = "/keeper.sock";
// The keeper's descriptors.
constexpr int kKeptFd = STDIN_FILENO;
constexpr int kControlFd = STDOUT_FILENO;
/// How often a keeper without an agent checks that the socket's file is still there.
constexpr int kOrphanCheckMs = 60'000;
constexpr Duration kKeeperRetry = std::chrono::seconds(1);

tl::unexpected<Error> system_failure(const std::string& subject) {
  return fail(ErrorCode::kUnavailable, subject + ": " + std::strerror(errno));
}

/// Empty if there is no such file.
std::string incarnation_of(const std::string& path) {
  struct stat file {};
  if (lstat(path.c_str(), &file) != 0) return {};
  return std::to_string(file.st_ino) + "-" + std::to_string(file.st_mtim.tv_sec) + "." +
         std::to_string(file.st_mtim.tv_nsec);
}

/// No descriptor if the keeper is silent, or holds another incarnation.
BoundSocket receive_kept(int link, const std::string& incarnation) {
  auto packet = receive_packet(link);
  if (!packet || packet->text != incarnation || packet->descriptors.empty()) return {};
  return std::move(packet->descriptors.front());
}

}  // namespace

int run_socket_keeper(const std::string& folder) {
  (void)syscall(SYS_close_range, 3, ~0U, 0);
  const std::string incarnation = incarnation_of(folder + kServedName);
  while (!incarnation.empty() && incarnation == incarnation_of(folder + kServedName)) {
    pollfd waiting{kControlFd, POLLIN, 0};
    if (poll(&waiting, 1, kOrphanCheckMs) <= 0) continue;
    const BoundSocket link(accept(kControlFd, nullptr, nullptr));
    if (link.fd() < 0 && errno != EAGAIN) return 1;
    send_packet(link.fd(), incarnation, {&kKeptFd, 1});
    char dismissed = 0;
    if (recv(link.fd(), &dismissed, 1, 0) > 0) break;
  }
  return 0;
}

KeptSocket::KeptSocket(Loop& loop, std::string folder)
    : loop_(loop), folder_(std::move(folder)), retry_(loop, [this] { start_keeper(); }) {}

KeptSocket::~KeptSocket() {
  if (wanted_ || socket_.fd() < 0) return;
  for (const char* name : {kServedName, kKeeperName}) (void)unlink((folder_ + name).c_str());
  (void)rmdir(folder_.c_str());
}

Result<std::unique_ptr<KeptSocket>> KeptSocket::open(Loop& loop, std::string folder,
                                                     Listener::Accept on_accept) {
  struct stat found {};
  if ((mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) || lstat(folder.c_str(), &found) != 0)
    return system_failure(folder);
  if (!S_ISDIR(found.st_mode) || found.st_uid != geteuid() || (found.st_mode & 0077) != 0)
    return fail(ErrorCode::kConflict,
                folder + ": is not a folder with mode 0700 that the agent owns; move it away");
  std::unique_ptr<KeptSocket> out(new KeptSocket(loop, std::move(folder)));
  if (auto bound = out->bind_or_recover(); !bound) return fail(bound.error());
  auto listener =
      Listener::adopt(loop, fcntl(out->socket_.fd(), F_DUPFD_CLOEXEC, 0), std::move(on_accept));
  if (!listener) return fail(listener.error());
  out->listener_.emplace(std::move(*listener));
  return out;
}

Status KeptSocket::bind_or_recover() {
  if (const auto old = connect_in(folder_, kKeeperName, SOCK_SEQPACKET)) {
    incarnation_ = incarnation_of(path());
    socket_ = receive_kept(old->fd(), incarnation_);
    // The keeper is replaced, so that it does not hold the previous release's binary open.
    keep(socket_.fd() >= 0);
    (void)send(old->fd(), "q", 1, MSG_NOSIGNAL);
    if (socket_.fd() >= 0) return {};
  }
  auto bound = listen_in(folder_, kServedName, SOCK_STREAM, 0666);
  if (!bound) return fail(bound.error());
  socket_ = std::move(*bound);
  incarnation_ = incarnation_of(path());
  return {};
}

std::string KeptSocket::path() const {
  return folder_ + kServedName;
}

void KeptSocket::keep(bool wanted) {
  if (std::exchange(wanted_, wanted) == wanted) return;
  if (wanted) return start_keeper();
  retry_.stop();
  fault_.clear();
  end_keeper();
}

void KeptSocket::start_keeper() {
  const Status started = spawn_keeper();
  fault_ = started ? "" : started.error().message;
  if (!started) retry_.start(kKeeperRetry);
}

Status KeptSocket::spawn_keeper() {
  const auto control = listen_in(folder_, kKeeperName, SOCK_SEQPACKET, 0666);
  if (!control) return fail(control.error());
  auto link = connect_in(folder_, kKeeperName, SOCK_SEQPACKET);
  if (!link) return fail(link.error());

  const auto child = kith::spawn_keeper(kKeeperCommand, folder_, socket_.fd(), control->fd());
  if (!child) return fail(child.error());
  keeper_ = *child;
  link_ = std::move(*link);
  link_watch_.emplace(loop_, link_.fd(), [this] { read_keeper(); });
  return {};
}

void KeptSocket::read_keeper() {
  char ignored = 0;
  ssize_t size = 0;
  do size = recv(link_.fd(), &ignored, 1, MSG_DONTWAIT);
  while (size > 0);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
  end_keeper();
  fault_ = std::string("the process `kith ") + kKeeperCommand + "` ended";
  retry_.start(kKeeperRetry);
}

void KeptSocket::end_keeper() {
  if (keeper_ == 0) return;
  link_watch_.reset();
  link_ = {};
  (void)kill(keeper_, SIGKILL);
  (void)waitpid(std::exchange(keeper_, 0), nullptr, 0);
}

}  // namespace kith
