#pragma once

#include <cstdint>
#include <optional>

#include "copier/output/commit_marks.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith::copier {

/// A rule on the hook output of one network namespace, and the queue in which its packets wait.
/// Both belong to one socket: no firewall reload removes them, and they end with its last
/// descriptor.
class PacketQueue {
 public:
  /// `network`: the namespace. `only`: the rule is for the sockets of that group alone.
  [[nodiscard]] static Result<PacketQueue> open(int network, const BpfObject& filter,
                                                const std::optional<ControlGroup>& only);
  /// Fails unless a marked datagram waits, in a namespace of its own. `by_group`: with `only`.
  [[nodiscard]] static Status test(const CommitMarks& marks, bool by_group);

  /// The ID of the last packet that has come since the last call.
  [[nodiscard]] std::optional<uint32_t> read();
  /// That packet and those before it. Safe beside `read`.
  void release(uint32_t last) const;
  /// For any process that has such a socket.
  static void release_all(int descriptor, uint16_t number);

  [[nodiscard]] int descriptor() const { return socket_.fd(); }
  [[nodiscard]] uint16_t number() const { return number_; }

 private:
  explicit PacketQueue(NetlinkSocket socket) : socket_(std::move(socket)) {}
  [[nodiscard]] Status bind();
  [[nodiscard]] Status add_rules(const BpfObject& filter, const std::optional<ControlGroup>& only);

  NetlinkSocket socket_;
  uint16_t number_ = 0;
};

}  // namespace kith::copier
