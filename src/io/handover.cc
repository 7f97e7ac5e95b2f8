#include "io/handover.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "io/address.h"

namespace kith {
namespace {

constexpr int kFirstInherited = 3;  // SD_LISTEN_FDS_START
constexpr long kMaxInherited = 1'024;
constexpr int kBacklog = 128;

long number_of(const char* variable) {
  const char* text = std::getenv(variable);
  return text == nullptr ? 0 : std::strtol(text, nullptr, 10);
}

/// One datagram to systemd, with a descriptor unless that is -1.
void notify(std::string text, int fd) {
  const char* path = std::getenv("NOTIFY_SOCKET");
  sockaddr_un to{};
  to.sun_family = AF_UNIX;
  if (path == nullptr || (path[0] != '/' && path[0] != '@')) return;
  const size_t length = std::strlen(path);
  if (length >= sizeof to.sun_path) return;
  std::memcpy(to.sun_path, path, length);
  if (path[0] == '@') to.sun_path[0] = 0;

  iovec data{text.data(), text.size()};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr message{};
  message.msg_name = &to;
  message.msg_namelen = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length);
  message.msg_iov = &data;
  message.msg_iovlen = 1;
  if (fd >= 0) {
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    cmsghdr* header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(sizeof(int));
    std::memcpy(CMSG_DATA(header), &fd, sizeof fd);
  }
  const int socket = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return;
  (void)!::sendmsg(socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
  ::close(socket);
}

}  // namespace

BoundSocket& BoundSocket::operator=(BoundSocket&& other) noexcept {
  std::swap(fd_, other.fd_);
  return *this;
}

BoundSocket::~BoundSocket() {
  if (fd_ >= 0) ::close(fd_);
}

int BoundSocket::release() {
  return std::exchange(fd_, -1);
}

Result<BoundSocket> BoundSocket::bind(const Endpoint& at, bool tcp) {
  const auto address = to_sockaddr(at);
  if (!address) return fail(address.error());
  const char* protocol = tcp ? "TCP" : "UDP";
  BoundSocket out(::socket(address->ss_family,
                           (tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (out.fd_ < 0) return fail(bind_error(at, protocol, -errno));
  const int on = 1;
  const bool v6 = address->ss_family == AF_INET6;
  ::setsockopt(out.fd_, v6 ? int{IPPROTO_IPV6} : int{IPPROTO_IP}, v6 ? IPV6_FREEBIND : IP_FREEBIND,
               &on, sizeof on);
  // Connections of an earlier process may still be closing.
  if (tcp) ::setsockopt(out.fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const socklen_t size = v6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
  if (::bind(out.fd_, reinterpret_cast<const sockaddr*>(&*address), size) != 0)
    return fail(bind_error(at, protocol, -errno));
  if (tcp && ::listen(out.fd_, kBacklog) != 0) return fail(bind_error(at, protocol, -errno));
  return out;
}

bool BoundSocket::is_tcp() const {
  int type = 0;
  socklen_t size = sizeof type;
  return ::getsockopt(fd_, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_STREAM;
}

Endpoint BoundSocket::address() const {
  sockaddr_storage bound{};
  socklen_t size = sizeof bound;
  if (::getsockname(fd_, reinterpret_cast<sockaddr*>(&bound), &size) != 0) return {};
  return from_sockaddr(reinterpret_cast<const sockaddr*>(&bound));
}

std::vector<BoundSocket> inherited_sockets() {
  std::vector<BoundSocket> out;
  if (number_of("LISTEN_PID") == ::getpid()) {
    const long count = std::clamp<long>(number_of("LISTEN_FDS"), 0, kMaxInherited);
    for (int fd = kFirstInherited; fd < kFirstInherited + count; ++fd) {
      ::fcntl(fd, F_SETFD, FD_CLOEXEC);
      ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK);
      out.emplace_back(fd);
    }
  }
  for (const char* variable : {"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"}) ::unsetenv(variable);
  return out;
}

BoundSocket take_unix_socket(std::vector<BoundSocket>& sockets) {
  for (BoundSocket& one : sockets) {
    int domain = 0;
    socklen_t size = sizeof domain;
    if (::getsockopt(one.fd(), SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 && domain == AF_UNIX)
      return std::move(one);
  }
  return {};
}

bool can_keep_sockets() {
  return std::getenv("NOTIFY_SOCKET") != nullptr;
}

void keep_socket(const std::string& name, int fd) {
  notify("FDSTORE=1\nFDNAME=" + name, fd);
}

void forget_socket(const std::string& name) {
  notify("FDSTOREREMOVE=1\nFDNAME=" + name, -1);
}

void extend_timeout(Duration time) {
  notify("EXTEND_TIMEOUT_USEC=" + std::to_string(time / std::chrono::microseconds(1)), -1);
}

}  // namespace kith
