#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "overlay/netlink/netlink_bytes.h"

namespace kith {

/// A netlink socket in the network namespace of the thread that opened it. The kernel answers
/// within the call, so nothing here waits for anybody.
class NetlinkSocket {
 public:
  /// `protocol`: NETLINK_ROUTE, NETLINK_NETFILTER. `groups`: RTNLGRP_* or NFNLGRP_*, to be told of
  /// by `drain`.
  [[nodiscard]] static Result<NetlinkSocket> open(int protocol,
                                                  const std::vector<uint32_t>& groups = {});
  NetlinkSocket(NetlinkSocket&& other) noexcept;
  NetlinkSocket& operator=(NetlinkSocket&& other) noexcept;
  ~NetlinkSocket();

  // Requests of one message each. What the kernel refuses comes as its errno.
  /// 0: done.
  [[nodiscard]] int ask(NetlinkBytes request);
  /// For a request that one message answers: what follows its header.
  [[nodiscard]] Result<Bytes> get(NetlinkBytes request);
  /// Those that were refused, by their place in `requests`.
  [[nodiscard]] std::vector<std::pair<size_t, int>> ask_all(std::vector<NetlinkBytes> requests);
  /// Each message of the answer: its header, and what comes after it.
  using Visit = std::function<void(const nlmsghdr& header, ByteView rest)>;
  /// Visits one consistent listing. A dump that a concurrent change interrupted may lack entries,
  /// so it is repeated; kUnavailable after kDumpAttempts.
  [[nodiscard]] Status dump(const NetlinkBytes& request, const Visit& visit);
  static constexpr int kDumpAttempts = 20;
  /// One attempt that buffers nothing, for very large tables. kUnavailable if it was interrupted.
  [[nodiscard]] Status scan(NetlinkBytes request, const Visit& visit);

  /// The text of an errno that the last call returned, with the kernel's reason if it gave one.
  [[nodiscard]] std::string describe(int error) const;

  /// Messages of which the kernel does all or nothing, however many: one is acknowledged, under
  /// this sequence number. 0: done.
  [[nodiscard]] int transact(ByteView messages, uint32_t acknowledged);

  /// Reads the news that wait, of the groups. False if some were lost for lack of room.
  bool drain(const Visit& visit);

  [[nodiscard]] int fd() const { return fd_; }
  /// By which the kernel tells others who made a change.
  [[nodiscard]] uint32_t port() const { return port_; }

 private:
  explicit NetlinkSocket(int fd) : fd_(fd) {}
  /// The errno in an NLMSG_ERROR or NLMSG_DONE message. Records its reason.
  int take_error(const nlmsghdr& header, ByteView rest);

  std::map<int, std::string> reasons_;  ///< by errno, for the last call
  int fd_ = -1;
  uint32_t port_ = 0;
  uint32_t sequence_ = 0;
};

}  // namespace kith
