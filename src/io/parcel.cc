#include "io/parcel.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <utility>

#include "io/keeper_link.h"

namespace kith {

Parcel::Parcel() {
  std::array<int, 2> ends{-1, -1};
  (void)socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data());
  inside_ = BoundSocket(ends[0]);
  opening_ = BoundSocket(ends[1]);
}

bool Parcel::replace(std::span<const int> descriptors) {
  size_t old = std::exchange(packets_, 0);
  while (!descriptors.empty()) {
    const size_t count = std::min(descriptors.size(), KeeperPacket::kMaxDescriptors);
    if (!send_packet(opening_.fd(), "-", descriptors.first(count))) break;
    descriptors = descriptors.subspan(count);
    ++packets_;
  }
  // A read without room for the descriptors closes them.
  for (char text = 0; old != 0; --old) (void)recv(inside_.fd(), &text, 1, 0);
  return descriptors.empty();
}

}  // namespace kith
