#include "io/keeper_link.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cassert>
#include <cerrno>
#include <cstring>

#include "io/stream.h"

namespace kith {
namespace {

constexpr int kKeeperAnswerMs = 2'000;

tl::unexpected<Error> link_failure(const std::string& subject) {
  return fail(ErrorCode::kUnavailable, subject + ": " + std::strerror(errno));
}

/// `call` is bind or connect. The path goes through /proc, since `folder` may be longer than a
/// socket's address.
Result<BoundSocket> socket_in(const std::string& folder, const std::string& name, int type,
                              int (*call)(int, const sockaddr*, socklen_t)) {
  const BoundSocket directory(::open(folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (directory.fd() < 0) return link_failure(folder);
  BoundSocket out(socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  ("/proc/self/fd/" + std::to_string(directory.fd()) + name)
      .copy(address.sun_path, sizeof address.sun_path - 1);
  if (out.fd() < 0 || call(out.fd(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
    return link_failure(folder + name);
  return out;
}

struct PacketBuffers {
  alignas(
      cmsghdr) std::array<char, CMSG_SPACE(KeeperPacket::kMaxDescriptors * sizeof(int))> control{};
  iovec data;
  msghdr header{};

  explicit PacketBuffers(std::string& text) : data{text.data(), text.size()} {
    header.msg_iov = &data;
    header.msg_iovlen = 1;
    header.msg_control = control.data();
    header.msg_controllen = control.size();
  }
  PacketBuffers(const PacketBuffers&) = delete;
  PacketBuffers& operator=(const PacketBuffers&) = delete;
};

}  // namespace

Result<BoundSocket> listen_in(const std::string& folder, const std::string& name, int type,
                              mode_t mode) {
  const std::string path = folder + name;
  (void)unlink(path.c_str());
  auto out = socket_in(folder, name, type, ::bind);
  if (out && (chmod(path.c_str(), mode) != 0 || ::listen(out->fd(), ListenOptions{}.backlog) != 0))
    return link_failure(path);
  return out;
}

Result<BoundSocket> connect_in(const std::string& folder, const std::string& name, int type) {
  return socket_in(folder, name, type, ::connect);
}

bool send_packet(int link, std::string text, std::span<const int> descriptors) {
  assert(descriptors.size() <= KeeperPacket::kMaxDescriptors);
  PacketBuffers packet(text);
  packet.header.msg_controllen = descriptors.empty() ? 0 : CMSG_SPACE(descriptors.size_bytes());
  if (cmsghdr* rights = CMSG_FIRSTHDR(&packet.header)) {
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(descriptors.size_bytes());
    std::memcpy(CMSG_DATA(rights), descriptors.data(), descriptors.size_bytes());
  }
  return sendmsg(link, &packet.header, MSG_NOSIGNAL) > 0;
}

std::optional<KeeperPacket> receive_packet(int link) {
  pollfd answer{link, POLLIN, 0};
  if (poll(&answer, 1, kKeeperAnswerMs) <= 0) return std::nullopt;
  KeeperPacket out{std::string(KeeperPacket::kMaxText, '\0'), {}};
  PacketBuffers packet(out.text);
  const ssize_t size = recvmsg(link, &packet.header, MSG_CMSG_CLOEXEC);
  if (size <= 0) return std::nullopt;
  out.text.resize(static_cast<size_t>(size));
  const cmsghdr* rights = CMSG_FIRSTHDR(&packet.header);
  if (rights == nullptr || rights->cmsg_type != SCM_RIGHTS) return out;
  for (size_t at = 0; CMSG_LEN(at) < rights->cmsg_len; at += sizeof(int)) {
    int fd = -1;
    std::memcpy(&fd, CMSG_DATA(rights) + at, sizeof fd);
    out.descriptors.emplace_back(fd);
  }
  return out;
}

Result<pid_t> spawn_keeper(const char* command, const std::string& argument, int first,
                           int second) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, first, STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&files, second, STDOUT_FILENO);
  posix_spawn_file_actions_addclose(&files, STDERR_FILENO);  // its reader may wait for the end
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
  std::array<std::string, 3> arguments = {"kith", command, argument};
  const std::array<char*, 4> argv = {arguments[0].data(), arguments[1].data(), arguments[2].data(),
                                     nullptr};
  pid_t child = 0;
  const int error =
      posix_spawn(&child, "/proc/self/exe", &files, &attributes, argv.data(), environ);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  errno = error;
  if (error != 0) return link_failure(std::string("kith ") + command);
  return child;
}

}  // namespace kith
