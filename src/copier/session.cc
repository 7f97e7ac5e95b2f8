#include "copier/session.h"

#include <sys/socket.h>

#include <utility>

namespace kith::copier {

void Session::stop() {
  const std::lock_guard lock(mutex_);
  stopped_ = true;
  if (socket_ >= 0) shutdown(socket_, SHUT_RDWR);
  changed_.notify_all();
}

void Session::wake() {
  const std::lock_guard lock(mutex_);
  woken_ = true;
  changed_.notify_all();
}

Status Session::check() const {
  const std::lock_guard lock(mutex_);
  return stopped_ ? fail("it was cancelled") : Status{};
}

Status Session::sleep(Duration time) {
  {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, time, [this] { return stopped_ || std::exchange(woken_, false); });
  }
  return check();
}

void Session::use_socket(int fd) {
  const std::lock_guard lock(mutex_);
  socket_ = fd;
  if (stopped_ && fd >= 0) shutdown(fd, SHUT_RDWR);
}

}  // namespace kith::copier
