#pragma once

#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith {

/// The table of Docker 29's `firewall-backend: nftables`.
constexpr std::string_view kDockerTable = "docker-bridges";

/// A socket to nf_tables. Sending needs CAP_NET_ADMIN, and returns once the kernel has done it.
class NftSocket {
 public:
  [[nodiscard]] static Result<NftSocket> open();

  /// Whole transactions of NftBatch: all of it is done, or nothing. kNotFound: it names what is not
  /// there, so somebody else changed the table.
  [[nodiscard]] Status send(ByteView transaction, uint32_t acknowledged);
  /// The attributes of each chain of a family (NFPROTO_*).
  [[nodiscard]] Result<std::vector<Bytes>> chains(uint8_t family);
  /// The attributes of each rule of a chain, in order. Empty if there is no such chain.
  [[nodiscard]] Result<std::vector<Bytes>> rules(uint8_t family, std::string_view table,
                                                 std::string_view chain);
  /// By which the kernel tells others who made a change.
  [[nodiscard]] uint32_t port() const { return socket_.port(); }

 private:
  explicit NftSocket(NetlinkSocket socket) : socket_(std::move(socket)) {}
  NetlinkSocket socket_;
};

/// What the kernel tells of changes by anybody.
class NftNews {
 public:
  [[nodiscard]] static Result<NftNews> open();

  struct Seen {
    bool ours = false;     ///< the table `kith` was touched by another than `port`
    bool filters = false;  ///< kith's rules in iptables or in kDockerTable may be gone
    bool missed = false;   ///< more was told than could be kept
  };
  /// Reads all that waits.
  [[nodiscard]] Seen read(uint32_t port);
  [[nodiscard]] int fd() const { return socket_.fd(); }  ///< readable when there is something

 private:
  explicit NftNews(NetlinkSocket socket) : socket_(std::move(socket)) {}
  NetlinkSocket socket_;
};

}  // namespace kith
