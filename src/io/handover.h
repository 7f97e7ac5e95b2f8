#pragma once

#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "base/result.h"

namespace kith {

// Sockets that outlive the process: systemd keeps them for the next start, and what arrives
// meanwhile waits in them (sd_listen_fds(3), sd_notify(3): FDSTORE). Elsewhere nothing is kept.

/// A bound socket; closed with it unless released.
class BoundSocket {
 public:
  BoundSocket() = default;
  explicit BoundSocket(int fd) : fd_(fd) {}
  BoundSocket(BoundSocket&& other) noexcept : fd_(other.release()) {}
  BoundSocket& operator=(BoundSocket&& other) noexcept;
  ~BoundSocket();

  /// Binds even if the address is not on this host yet, or no longer (IP_FREEBIND). Of TCP,
  /// connections are let in already, and wait.
  [[nodiscard]] static Result<BoundSocket> bind(const Endpoint& at, bool tcp);

  [[nodiscard]] int fd() const { return fd_; }
  [[nodiscard]] int release();
  [[nodiscard]] bool is_tcp() const;
  [[nodiscard]] Endpoint address() const;

 private:
  int fd_ = -1;
};

/// Those that this process was started with. The second call has none.
[[nodiscard]] std::vector<BoundSocket> inherited_sockets();

/// Moves the unix socket out of `sockets`. Its descriptor is -1 if there is none.
[[nodiscard]] BoundSocket take_unix_socket(std::vector<BoundSocket>& sockets);

/// Whether a service manager listens for `keep_socket`.
[[nodiscard]] bool can_keep_sockets();
/// Asks for a descriptor to be kept under `name`, or no longer. Best effort.
void keep_socket(const std::string& name, int fd);
void forget_socket(const std::string& name);
/// Asks the service manager to wait that long from now for the start or stop that is under way.
void extend_timeout(Duration time);

}  // namespace kith
