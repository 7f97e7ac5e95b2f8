#pragma once

// What the fencing watchdog tells the copier, since their agent may hang: datagrams of one byte.
// The socket is abstract, so that no disk can hold the watchdog up. Any local process can send to
// it, and gains only more frequent rounds.

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cinttypes>
#include <cstdint>
#include <cstdio>
#include <string>

#include "base/hash.h"

namespace kith {

/// In the order in which they follow each other.
enum class LeaseAlarm : uint8_t { kNone, kEndsSoon, kFrozen };

inline sockaddr_un lease_alarm_address(const std::string& data_dir) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  (void)std::snprintf(&address.sun_path[1], sizeof address.sun_path - 1, "kith-lease-%016" PRIx64,
                      stable_hash(data_dir));
  return address;
}

/// Never waits. Nothing happens if no copier listens.
inline void raise_lease_alarm(const std::string& data_dir, LeaseAlarm alarm) {
  const sockaddr_un to = lease_alarm_address(data_dir);
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return;
  (void)sendto(fd, &alarm, 1, MSG_NOSIGNAL, reinterpret_cast<const sockaddr*>(&to), sizeof to);
  close(fd);
}

/// A socket for `read_lease_alarms`, which the caller closes. -1 on failure.
[[nodiscard]] inline int listen_for_lease_alarms(const std::string& data_dir) {
  const sockaddr_un at = lease_alarm_address(data_dir);
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0 || bind(fd, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0) return fd;
  close(fd);
  return -1;
}

/// The gravest of those that wait.
[[nodiscard]] inline LeaseAlarm read_lease_alarms(int fd) {
  LeaseAlarm gravest = LeaseAlarm::kNone;
  for (LeaseAlarm one{}; recv(fd, &one, 1, 0) >= 0;) gravest = std::max(gravest, one);
  return std::min(gravest, LeaseAlarm::kFrozen);
}

}  // namespace kith
