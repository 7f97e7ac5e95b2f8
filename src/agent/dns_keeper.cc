// The keeper's protocol, which must work between releases: it sends whoever connects its sockets,
// in packets with the text "+" and a last one with ".", and exits on any packet in return.
//
// Its own agent sends the same packets, with a file that holds a DnsSnapshot as the last
// descriptor.

#include "agent/dns_keeper.h"

#include <fcntl.h>
#include <poll.h>
#include <sodium.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <filesystem>
#include <list>

#include "agent/host_address.h"
#include "agent/identity_file.h"
#include "io/keeper_link.h"
#include "overlay/dns/dns_server.h"
#include "overlay/plan/path_port.h"
#include "state/copies_json.h"

namespace kith {

struct DnsSnapshot {
  DnsRecords records;
  std::vector<std::string> upstream;
};

KITH_JSON(Ipv4, value)
KITH_JSON(Ipv4Prefix, base, bits)
KITH_JSON(DnsEndpoint, network, address, aliases)
KITH_JSON(DnsNetwork, id, name, subnet, internal, nameless, encrypted)
KITH_JSON(DnsService, name, endpoints, links, own_dns, confined, single)
KITH_JSON(DnsContainer, id, name, service, slot, node, state, endpoints, unconfirmed)
KITH_JSON(DnsRecords, networks, services, containers, hosts, answering, with_own_dns)
KITH_JSON(DnsSnapshot, records, upstream)

namespace {

constexpr int kFromAgent = STDIN_FILENO;
constexpr int kForNextAgent = STDOUT_FILENO;
constexpr Duration kSnapshotPause = std::chrono::milliseconds(100);
constexpr int kPausePerWork = 50;  ///< a large zone is sent less often
constexpr Duration kDnsKeeperRetry = std::chrono::seconds(1);
constexpr Duration kPurposeCheck = std::chrono::seconds(5);

bool send_descriptors(int link, std::span<const int> all) {
  constexpr size_t kMost = KeeperPacket::kMaxDescriptors;
  for (; all.size() > kMost; all = all.subspan(kMost))
    if (!send_packet(link, "+", all.first(kMost))) return false;
  return send_packet(link, ".", all);
}

/// Empty unless all have arrived.
std::vector<BoundSocket> receive_descriptors(int link) {
  std::vector<BoundSocket> all;
  while (auto packet = receive_packet(link)) {
    std::ranges::move(packet->descriptors, std::back_inserter(all));
    if (packet->text == ".") return all;
  }
  return {};
}

/// Until the agent is gone. Returns what it sent last.
std::vector<BoundSocket> follow_agent() {
  for (std::vector<BoundSocket> last;;) {
    pollfd agent{kFromAgent, POLLIN, 0};
    (void)poll(&agent, 1, -1);
    if (auto next = receive_descriptors(kFromAgent); !next.empty())
      last = std::move(next);
    else if ((agent.revents & POLLHUP) != 0)
      return last;
  }
}

Result<DnsSnapshot> read_snapshot(int file) {
  std::string text(static_cast<size_t>(std::max<off_t>(lseek(file, 0, SEEK_END), 0)), '\0');
  if (pread(file, text.data(), text.size(), 0) != std::ssize(text)) text.clear();
  return from_json_text<DnsSnapshot>(text, "the zone");
}

/// The keeper, once its agent is gone.
class StandIn {
 public:
  StandIn(Loop& loop, std::string data_dir, uint64_t epoch, DnsSnapshot snapshot,
          std::vector<BoundSocket> sockets)
      : loop_(loop),
        data_dir_(std::move(data_dir)),
        epoch_(epoch),
        zone_(std::move(snapshot.records)),
        accepting_(loop, kForNextAgent, [this] { greet(); }),
        checking_(loop, [this] { check_purpose(); }) {
    serve({.port = kResolverUdpPort, .tcp_port = kResolverTcpPort}, sockets);
    serve({}, sockets);
    for (DnsServer& server : servers_) server.forward_to(snapshot.upstream);
    checking_.start_repeating(kPurposeCheck);
  }

 private:
  void serve(DnsServer::Options options, std::vector<BoundSocket>& sockets) {
    std::set<Ipv4> addresses;
    for (BoundSocket& socket : sockets) {
      const Endpoint at = socket.address();
      const auto address = Ipv4::parse(at.host);
      if (!address || (at.port != options.port && at.port != options.tcp_port)) continue;
      addresses.insert(*address);
      options.inherited.push_back(std::move(socket));
    }
    servers_.emplace_back(loop_, zone_, Rng(randombytes_random()), std::move(options))
        .serve(std::move(addresses));
  }

  void greet() {
    BoundSocket agent(accept(kForNextAgent, nullptr, nullptr));
    std::vector<int> sockets;
    for (const DnsServer& server : servers_) server.add_sockets(sockets);
    if (!send_descriptors(agent.fd(), sockets)) return;
    epoch_ = load_epoch(data_dir_);
    hearing_.reset();
    agent_ = std::move(agent);
    hearing_.emplace(loop_, agent_.fd(), [this] {
      if (receive_packet(agent_.fd())) loop_.stop();
      hearing_.reset();
    });
  }

  /// It ends when the host's networks or kith's data are gone, and makes way for an agent that
  /// knows no keeper. It looks twice, because an agent stores its epoch before it connects.
  void check_purpose() {
    bool reachable = false;
    for (const DnsServer& server : servers_)
      for (const Ipv4 address : server.addresses())
        reachable = reachable || !interface_with(address.text()).empty();
    const bool needless = !reachable || load_epoch(data_dir_) != epoch_;
    if (std::exchange(needless_, needless) && needless) loop_.stop();
  }

  Loop& loop_;
  std::string data_dir_;
  uint64_t epoch_;
  DnsZone zone_;
  std::list<DnsServer> servers_;
  BoundSocket agent_;
  std::optional<Readable> hearing_;
  Readable accepting_;
  Timer checking_;
  bool needless_ = false;
};

}  // namespace

int run_dns_keeper(const std::string& data_dir) {
  (void)syscall(SYS_close_range, 3, ~0U, 0);
  const BoundSocket no_errors(open("/dev/null", O_WRONLY));  // libuv must not get descriptor 2
  unsetenv("NOTIFY_SOCKET");
  const uint64_t epoch = load_epoch(data_dir);
  std::vector<BoundSocket> sockets = follow_agent();
  if (sockets.empty()) return 0;
  auto snapshot = read_snapshot(sockets.back().fd());
  if (!snapshot) return 1;
  sockets.pop_back();
  Loop loop;
  StandIn stand_in(loop, data_dir, epoch, std::move(*snapshot), std::move(sockets));
  loop.run();
  return 0;
}

DnsKeeperLink::DnsKeeperLink(Loop& loop, const DnsZone& zone, const std::string& path,
                             std::string data_dir, std::function<Serving()> serving)
    : loop_(loop),
      zone_(zone),
      folder_(std::filesystem::path(path).parent_path() / "."),
      name_("/" / std::filesystem::path(path).filename()),
      data_dir_(std::move(data_dir)),
      serving_(std::move(serving)),
      pause_(loop, [this] { update(); }) {}

std::vector<BoundSocket> DnsKeeperLink::take_over() {
  auto link = connect_in(folder_, name_, SOCK_SEQPACKET);
  if (!link) return {};
  previous_ = std::move(*link);
  return receive_descriptors(previous_.fd());
}

void DnsKeeperLink::refresh() {
  if (!pause_.active()) update();
}

void DnsKeeperLink::update() {
  std::pair current(zone_.changes(), serving_());
  if (current.second.sockets.empty()) return dismiss();
  if (sent_ == current) return;
  Status sent = keeper_ == 0 ? start() : Status{};
  const Instant begun = read_now().mono;
  if (sent) sent = send_zone(current.second);
  if (!sent) return lost(sent.error().message);
  dismiss_previous();
  sent_ = std::move(current);
  fault_.clear();
  pause_.start(std::clamp<Duration>(kPausePerWork * (read_now().mono - begun), kSnapshotPause,
                                    kPurposeCheck));
}

Status DnsKeeperLink::start() {
  const auto control = listen_in(folder_, name_, SOCK_SEQPACKET, 0600);
  if (!control) return fail(control.error());
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0)
    return fail(std::strerror(errno));
  link_ = BoundSocket(ends[0]);
  const BoundSocket theirs(ends[1]);
  const auto child = spawn_keeper(kDnsKeeperCommand, data_dir_, theirs.fd(), control->fd());
  if (!child) return fail(child.error());
  keeper_ = *child;
  watch_.emplace(loop_, link_.fd(), [this] {
    lost(std::string("the process `kith ") + kDnsKeeperCommand + "` ended");
  });
  return {};
}

Status DnsKeeperLink::send_zone(Serving serving) const {
  const std::string text = json_text(DnsSnapshot{zone_.records(), std::move(serving.upstream)});
  const BoundSocket file(memfd_create("kith-zone", MFD_CLOEXEC));
  serving.sockets.push_back(file.fd());
  if (file.fd() < 0 || write(file.fd(), text.data(), text.size()) != std::ssize(text) ||
      !send_descriptors(link_.fd(), serving.sockets))
    return fail(std::string("the zone cannot be passed on: ") + std::strerror(errno));
  return {};
}

void DnsKeeperLink::dismiss_previous() {
  if (previous_.fd() >= 0) send_packet(std::exchange(previous_, {}).fd(), "q");
}

void DnsKeeperLink::dismiss() {
  if (previous_.fd() >= 0 || keeper_ != 0) (void)unlink((folder_ + name_).c_str());
  dismiss_previous();
  fault_.clear();
  if (keeper_ == 0) return;
  (void)kill(keeper_, SIGKILL);
  (void)waitpid(std::exchange(keeper_, 0), nullptr, 0);
  watch_.reset();
  link_ = {};
  sent_.reset();
}

void DnsKeeperLink::lost(std::string why) {
  dismiss();
  fault_ = std::move(why);
  pause_.start(kDnsKeeperRetry);
}

}  // namespace kith
