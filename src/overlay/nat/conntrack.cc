#include "overlay/nat/conntrack.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "overlay/netlink/netlink_bytes.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith {
namespace {

constexpr size_t kFixed = NLMSG_ALIGN(sizeof(nfgenmsg));

NetlinkBytes request(uint16_t type) {
  NetlinkBytes out(static_cast<uint16_t>(NFNL_SUBSYS_CTNETLINK << 8 | type), 0);
  nfgenmsg generic{};
  generic.nfgen_family = AF_INET;
  out.body(generic);
  return out;
}

uint32_t big_endian_at(ByteView value) {
  return ntohl(u32_of(value));
}

/// Whether it was sent to one of `gone`, and would not miss it.
bool is_forgotten(ByteView connection, const std::set<Ipv4>& gone,
                  const std::vector<Ipv4>& doubted) {
  const uint32_t status = big_endian_at(find_attribute(connection, CTA_STATUS));
  if ((status & IPS_DST_NAT) == 0) return false;
  const ByteView reply = find_attribute(connection, CTA_TUPLE_REPLY);
  const Ipv4 replica{
      big_endian_at(find_attribute(find_attribute(reply, CTA_TUPLE_IP), CTA_IP_V4_SRC))};
  if (!gone.contains(replica)) return false;
  if ((status & IPS_SEEN_REPLY) == 0) return true;
  const ByteView protocol = find_attribute(find_attribute(reply, CTA_TUPLE_PROTO), CTA_PROTO_NUM);
  return !protocol.empty() && protocol[0] == IPPROTO_UDP &&
         !std::ranges::binary_search(doubted, replica);
}

/// Whether it came before the rule that would send it on, and still comes.
bool is_left_behind(ByteView connection, const NewlyLed& led) {
  const uint32_t status = big_endian_at(find_attribute(connection, CTA_STATUS));
  if ((status & (IPS_DST_NAT | IPS_SEEN_REPLY)) != 0) return false;
  const ByteView original = find_attribute(connection, CTA_TUPLE_ORIG);
  const ByteView ends = find_attribute(original, CTA_TUPLE_PROTO);
  const ByteView protocol = find_attribute(ends, CTA_PROTO_NUM);
  const ByteView port = find_attribute(ends, CTA_PROTO_DST_PORT);
  if (protocol.size() != 1 || protocol[0] == IPPROTO_TCP || port.size() < 2) return false;
  const Ipv4 to{
      big_endian_at(find_attribute(find_attribute(original, CTA_TUPLE_IP), CTA_IP_V4_DST))};
  const int number = port[0] << 8 | port[1];
  return led.addresses.contains(to) || std::ranges::any_of(led.ports, [&](const PortKey& key) {
           return static_cast<uint8_t>(key.protocol) == protocol[0] && key.port <= number &&
                  number <= key.last();
         });
}

}  // namespace

void keep_half_closed_connections() {
  constexpr const char* kSetting = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait";
  constexpr int kSeconds = 3600;
  int now = kSeconds;
  std::ifstream(kSetting) >> now;
  if (now < kSeconds) std::ofstream(kSetting) << kSeconds;
}

Result<size_t> forget_connections(const std::set<Ipv4>& gone, const NewlyLed& led,
                                  const std::vector<Ipv4>& doubted) {
  if (gone.empty() && led.empty()) return 0;
  auto socket = NetlinkSocket::open(NETLINK_NETFILTER);
  if (!socket) return fail(socket.error());
  std::vector<NetlinkBytes> deletions;
  const auto list = [&](const nlmsghdr&, ByteView message) {
    if (message.size() < kFixed) return;
    const ByteView connection = message.subspan(kFixed);
    if (!is_forgotten(connection, gone, doubted) && !is_left_behind(connection, led)) return;
    NetlinkBytes one = request(IPCTNL_MSG_CT_DELETE);
    one.attribute(CTA_TUPLE_ORIG | NLA_F_NESTED, find_attribute(connection, CTA_TUPLE_ORIG));
    one.attribute(CTA_ID, find_attribute(connection, CTA_ID));  // not another that took its place
    deletions.push_back(std::move(one));
  };
  if (auto listed = socket->scan(request(IPCTNL_MSG_CT_GET), list); !listed)
    return fail(listed.error());
  const size_t count = deletions.size();
  for (const auto& [place, error] : socket->ask_all(std::move(deletions)))
    if (error != ENOENT)  // it ended by itself meanwhile
      return fail("connections: " + socket->describe(error));
  return count;
}

}  // namespace kith
