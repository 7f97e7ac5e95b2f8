#include "overlay/netlink/netlink_socket.h"

#include <doctest/doctest.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>

namespace kith::test {
namespace {

/// A NetlinkSocket whose replies the test queues in advance.
struct ScriptedKernel {
  ScriptedKernel() {
    REQUIRE(netlink);
    REQUIRE(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends.data()) == 0);
    REQUIRE(dup2(ends[0], netlink->fd()) >= 0);
  }
  ~ScriptedKernel() {
    for (const int fd : ends) close(fd);
  }

  void queue(const std::vector<uint32_t>& entries, uint16_t flags, int error = 0) {
    NetlinkBytes reply;
    ++sequence;
    for (const uint32_t entry : entries) {
      reply.begin(RTM_NEWLINK, flags, sequence);
      reply.body(entry);
    }
    reply.begin(NLMSG_DONE, 0, sequence);
    reply.body(-error);
    const Bytes bytes = reply.finish();
    REQUIRE(send(ends[1], bytes.data(), bytes.size(), 0) > 0);
  }
  Status dump() {
    return netlink->dump({RTM_GETLINK, 0},
                         [this](const nlmsghdr&, ByteView rest) { seen.push_back(u32_of(rest)); });
  }

  Result<NetlinkSocket> netlink = NetlinkSocket::open(NETLINK_ROUTE);
  std::array<int, 2> ends{};
  uint32_t sequence = 0;
  std::vector<uint32_t> seen;
};

TEST_CASE_FIXTURE(ScriptedKernel, "netlink: an interrupted dump is discarded and repeated") {
  queue({1, 3}, NLM_F_DUMP_INTR);
  queue({1, 2, 3}, 0);
  CHECK(dump());
  CHECK(seen == std::vector<uint32_t>{1, 2, 3});
}

TEST_CASE_FIXTURE(ScriptedKernel, "netlink: a dump that is always interrupted fails") {
  for (int i = 0; i < NetlinkSocket::kDumpAttempts; ++i) queue({1}, NLM_F_DUMP_INTR);
  queue({1, 2}, 0);
  CHECK_FALSE(dump());
  CHECK(seen.empty());
}

TEST_CASE_FIXTURE(ScriptedKernel, "netlink: a dump that ends with an error fails") {
  queue({1}, 0, EMSGSIZE);
  CHECK_FALSE(dump());
  CHECK(seen.empty());
}

TEST_CASE("netlink: an error includes the kernel's reason") {
  auto netlink = NetlinkSocket::open(NETLINK_ROUTE);
  REQUIRE(netlink);
  NetlinkBytes request(RTM_GETLINK, 0);
  request.body(ifinfomsg{}).u8(IFLA_MTU, 1);  // the attribute needs four bytes
  const int error = netlink->ask(std::move(request));
  REQUIRE(error != 0);
  CHECK(netlink->describe(error).find("(Attribute failed policy validation)") != std::string::npos);
}

}  // namespace
}  // namespace kith::test
