#include "copier/output/packet_queue.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/if.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_queue.h>

#include <array>
#include <future>

#include "copier/places.h"
#include "overlay/nat/nft_batch.h"

namespace kith::copier {
namespace {

/// Several rules can share the host's namespace, also with other programs' queues.
constexpr uint16_t kFirstQueue = 0x6b00;
constexpr uint16_t kQueuesInNamespace = 1024;
/// Beyond this the kernel drops packets, which TCP repeats.
constexpr uint32_t kMaxWaitingPackets = 4096;
constexpr int32_t kBeforeConntrack = -350;
/// People save their firewall with `nft list ruleset`, and nft refuses a whole file for a rule like
/// ours. It prints this name of no device as it is, which makes the rest of the line a comment.
constexpr std::array<char, IFNAMSIZ> kNoDevice = {"kith\" # only:"};

NetlinkBytes queue_message(uint16_t type, uint16_t number) {
  NetlinkBytes out(static_cast<uint16_t>(NFNL_SUBSYS_QUEUE << 8 | type), 0);
  out.body(nfgenmsg{AF_UNSPEC, NFNETLINK_V0, htons(number)});
  return out;
}

void accept_until(int descriptor, uint16_t number, uint32_t last) {
  const Bytes verdict =
      queue_message(NFQNL_MSG_VERDICT_BATCH, number)
          .attribute(NFQA_VERDICT_HDR,
                     bytes_of(nfqnl_msg_verdict_hdr{htonl(NF_ACCEPT), htonl(last)}))
          .finish();
  (void)!send(descriptor, verdict.data(), verdict.size(), 0);
}

tl::unexpected<Error> cannot_queue(int error) {
  if (error == EPERM || error == EAFNOSUPPORT)
    return fail(
        "the copier may not hold packets. Run `kith install`, which updates "
        "kith-copier.service");
  return fail("the kernel cannot hold packets (" + std::generic_category().message(error) +
              "). That needs Linux 5.12, and the modules nfnetlink_queue, nft_compat, nft_socket, "
              "xt_bpf and xt_NFQUEUE");
}

/// On a thread of its own, which may change its namespace.
template <class Work>
auto apart(const Work& work) {
  return std::async(std::launch::async, work).get();
}

}  // namespace

Result<PacketQueue> PacketQueue::open(int network, const BpfObject& filter,
                                      const std::optional<ControlGroup>& only) {
  auto socket = apart([network]() -> Result<NetlinkSocket> {
    if (setns(network, CLONE_NEWNET) != 0) return cannot_queue(errno);
    auto opened = NetlinkSocket::open(NETLINK_NETFILTER);
    if (!opened) return cannot_queue(errno);
    return opened;
  });
  if (!socket) return fail(socket.error());
  PacketQueue queue(std::move(*socket));
  if (Status bound = queue.bind(); !bound) return fail(bound.error());
  if (Status added = queue.add_rules(filter, only); !added) return fail(added.error());
  return queue;
}

Status PacketQueue::bind() {
  int error = EPERM;  // also of a number that another socket has
  for (uint16_t i = 0; i < kQueuesInNamespace && error == EPERM; ++i) {
    number_ = kFirstQueue + i;
    error = socket_.ask(
        queue_message(NFQNL_MSG_CONFIG, number_)
            .attribute(NFQA_CFG_CMD, bytes_of(nfqnl_msg_config_cmd{NFQNL_CFG_CMD_BIND, 0, 0}))
            .attribute(NFQA_CFG_PARAMS, bytes_of(nfqnl_msg_config_params{0, NFQNL_COPY_META}))
            .be32(NFQA_CFG_FLAGS, NFQA_CFG_F_GSO)
            .be32(NFQA_CFG_MASK, NFQA_CFG_F_GSO)
            .be32(NFQA_CFG_QUEUE_MAXLEN, kMaxWaitingPackets));
  }
  return error == 0 ? Status{} : cannot_queue(error);
}

Status PacketQueue::add_rules(const BpfObject& filter, const std::optional<ControlGroup>& only) {
  // Some kernels refuse the matches of iptables in a table for both families.
  for (const uint8_t family : {NFPROTO_IPV4, NFPROTO_IPV6}) {
    if (family == NFPROTO_IPV6 && access("/proc/net/if_inet6", F_OK) != 0) break;
    // A saved firewall cannot be loaded while a table of the same name has an owner.
    NftBatch batch(family, "kith-commits-" + random_id());
    batch.add_owned_table();
    batch.add_chain("output", {"filter", NF_INET_LOCAL_OUT, kBeforeConntrack});
    batch.rule("output", [&] {
      batch.meta(NFT_META_OIFNAME);
      batch.differs(bytes_of(kNoDevice));
      if (only) batch.only_control_group(only->id, only->level);
      batch.only_chosen_by(filter.fd());
      batch.to_queue(number_);
    });
    const Bytes bytes = batch.finish();
    if (const int error = socket_.transact(bytes, batch.last_sequence()); error != 0)
      return cannot_queue(error);
  }
  return {};
}

Status PacketQueue::test(const CommitMarks& marks, bool by_group) {
  const auto own = ControlGroup::of("/proc/self");
  const auto inside = CommitMarks::addresses();
  if (!own || !inside) return fail(own ? inside.error() : own.error());
  const auto filter = marks.filter({CommitMarks::kTestSlot, 0}, *inside);
  if (!filter) return fail(filter.error());
  return apart([&]() -> Status {
    if (unshare(CLONE_NEWNET) != 0) return cannot_queue(errno);
    const Fd network(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
    auto queue = open(network.get(), *filter, by_group ? std::optional(*own) : std::nullopt);
    if (!queue) return fail(queue.error());
    const Fd sender(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    ifreq loopback{{"lo"}, {}};
    loopback.ifr_flags = IFF_UP;
    const sockaddr_in to{AF_INET, htons(kFirstQueue), {htonl(INADDR_LOOPBACK)}, {}};
    const Slot slot = marks.slot(CommitMarks::kTestSlot);
    slot.reset();
    slot.hold_until(kNever);
    if (ioctl(sender.get(), SIOCSIFFLAGS, &loopback) != 0 ||
        sendto(sender.get(), "", 0, 0, reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0)
      return cannot_queue(errno);
    return queue->read() ? Status{} : fail("the kernel did not hold a packet in the self-test");
  });
}

std::optional<uint32_t> PacketQueue::read() {
  constexpr int kMostAtOnce = 256;
  std::optional<uint32_t> last;
  std::array<uint8_t, 4096> buffer;
  for (int i = 0; i < kMostAtOnce; ++i) {
    const ssize_t got = recv(descriptor(), buffer.data(), buffer.size(), 0);
    if (got < 0 && errno != ENOBUFS) break;
    for_messages(
        {buffer.data(), static_cast<size_t>(std::max<ssize_t>(got, 0))},
        [&](const nlmsghdr& header, ByteView rest) {
          if (header.nlmsg_type == (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET))
            last = ntohl(u32_of(find_attribute(rest.subspan(sizeof(nfgenmsg)), NFQA_PACKET_HDR)));
        });
  }
  return last;
}

void PacketQueue::release(uint32_t last) const {
  accept_until(descriptor(), number_, last);
}

void PacketQueue::release_all(int descriptor, uint16_t number) {
  // The kernel compares IDs in a circle.
  for (const uint32_t last : {uint32_t{INT32_MAX}, UINT32_MAX})
    accept_until(descriptor, number, last);
}

}  // namespace kith::copier
