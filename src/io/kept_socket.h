#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "io/handover.h"
#include "io/readable.h"
#include "io/stream.h"
#include "io/timer.h"

namespace kith {

/// A listening unix socket that containers can bind-mount. Such a mount leads to one socket for
/// ever, and a closed socket cannot be bound to its file again. So while `keep(true)` holds, a
/// keeper process has a copy of the descriptor and hands it to the next process that calls `open`.
/// Clients that connect in between wait in the backlog.
///
/// The socket has mode 0666 in a folder of mode 0700: on the host only this user can connect, and
/// through a mount any user can.
class KeptSocket {
 public:
  /// The first argument with which this program must call `run_socket_keeper`.
  static constexpr const char* kKeeperCommand = "socket-keeper";

  /// Creates `folder` if it is missing. Starts out kept if a keeper had the socket.
  [[nodiscard]] static Result<std::unique_ptr<KeptSocket>> open(Loop& loop, std::string folder,
                                                                Listener::Accept on_accept);
  /// Removes the folder, unless the socket is kept.
  ~KeptSocket();
  KeptSocket(const KeptSocket&) = delete;
  KeptSocket& operator=(const KeptSocket&) = delete;

  /// Starts or ends the keeper. A keeper that dies or cannot start is tried again.
  void keep(bool wanted);

  [[nodiscard]] std::string path() const;
  /// Differs each time that the socket is bound again.
  [[nodiscard]] const std::string& incarnation() const { return incarnation_; }
  /// Why there is no keeper although one is wanted; otherwise empty.
  [[nodiscard]] const std::string& fault() const { return fault_; }

 private:
  KeptSocket(Loop& loop, std::string folder);
  [[nodiscard]] Status bind_or_recover();
  void start_keeper();
  [[nodiscard]] Status spawn_keeper();
  void read_keeper();
  void end_keeper();

  Loop& loop_;
  std::string folder_;
  std::string incarnation_;
  std::string fault_;
  bool wanted_ = false;
  BoundSocket socket_;
  std::optional<Listener> listener_;
  pid_t keeper_ = 0;
  BoundSocket link_;  ///< to the keeper; its end shows that the keeper died
  std::optional<Readable> link_watch_;
  Timer retry_;
};

/// The keeper's `main`. `folder` is its only argument.
int run_socket_keeper(const std::string& folder);

}  // namespace kith
