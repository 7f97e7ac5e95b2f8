#pragma once

#include <condition_variable>
#include <mutex>

#include "base/instant.h"
#include "base/result.h"

namespace kith::copier {

/// Lets other threads wake or stop one that works on a link or a job.
class Session {
 public:
  /// Also breaks its connection.
  void stop();
  /// Ends the present or the next `sleep` early.
  void wake();
  /// Fails once it is stopped.
  [[nodiscard]] Status check() const;
  [[nodiscard]] Status sleep(Duration time);
  /// The socket that `stop` shuts down; -1 before that is closed.
  void use_socket(int fd);

 private:
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  bool stopped_ = false;
  bool woken_ = false;
  int socket_ = -1;
};

}  // namespace kith::copier
