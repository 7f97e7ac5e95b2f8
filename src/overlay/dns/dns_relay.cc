#include "overlay/dns/dns_relay.h"

#include <fcntl.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <sched.h>
#include <unistd.h>

#include <linux/netfilter.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <thread>

#include "io/handover.h"
#include "io/timer.h"
#include "io/udp.h"
#include "overlay/dns/dns_message.h"
#include "overlay/dns/dns_responder.h"
#include "overlay/nat/conntrack.h"
#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/plan/path_port.h"
#include "overlay/reset/container_namespaces.h"
#include "state/ingress.h"

namespace kith {
namespace {

constexpr Ipv4 kDockersResolver{0x7f00000b};
constexpr Ipv4 kRelaySource{0x7f00004b};  // queries from here are not intercepted
constexpr std::string_view kDnsRelayTable = "kith-dns";

struct RelaySockets {
  BoundSocket queries;
  BoundSocket to_docker;
  NftSocket rules;
};

Result<RelaySockets> open_relay_sockets() {
  auto queries = BoundSocket::bind({kDockersResolver.text(), kResolverTcpPort}, false);
  if (!queries) return fail(queries.error());
  auto to_docker = BoundSocket::bind({kRelaySource.text(), 0}, false);
  if (!to_docker) return fail(to_docker.error());
  auto rules = NftSocket::open();
  if (!rules) return fail(rules.error());
  return RelaySockets{std::move(*queries), std::move(*to_docker), std::move(*rules)};
}

Result<RelaySockets> open_inside(const std::string& sandbox) {
  const BoundSocket space(::open(sandbox.c_str(), O_RDONLY | O_CLOEXEC));
  if (space.fd() < 0 && errno == ENOENT) return fail(ErrorCode::kNotFound, sandbox + " is gone");
  if (space.fd() < 0 || ::setns(space.fd(), CLONE_NEWNET) != 0)
    return fail(sandbox + ": " + std::strerror(errno));
  return open_relay_sockets();
}

/// The one of `clients` that this thread's namespace has, and the resolver in its subnet.
std::optional<std::pair<Ipv4, Ipv4>> client_and_resolver(const std::set<Ipv4>& clients,
                                                         const std::set<Ipv4>& resolvers) {
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return std::nullopt;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> list(first, ::freeifaddrs);
  const auto number = [](const sockaddr* address) {
    return ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr);
  };
  for (const ifaddrs* one = first; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr || one->ifa_addr->sa_family != AF_INET) continue;
    const Ipv4 own{number(one->ifa_addr)};
    if (!clients.contains(own)) continue;
    for (const Ipv4 resolver : resolvers)
      if (((own.value ^ resolver.value) & number(one->ifa_netmask)) == 0) return {{own, resolver}};
  }
  return std::nullopt;
}

Status send_relay_batch(NftSocket& socket, NftBatch& batch) {
  const Bytes bytes = batch.finish();
  return socket.send(bytes, batch.last_sequence());
}

/// `owned`: the rule goes with the agent however that ends, and Docker answers alone again.
Status intercept(NftSocket& socket, bool owned) {
  constexpr int32_t kBeforeDockers = -110;
  NftBatch batch(NFPROTO_IPV4, kDnsRelayTable);
  batch.add_table();
  batch.delete_table();
  if (owned)
    batch.add_owned_table();
  else
    batch.add_table();
  batch.add_chain("output", {"nat", NF_INET_LOCAL_OUT, kBeforeDockers});
  batch.begin_rule("output");
  batch.network_header(12, sizeof(uint32_t));
  batch.differs(big_endian(kRelaySource.value));
  batch.network_header(16, sizeof(uint32_t));
  batch.equals(big_endian(kDockersResolver.value));
  batch.only_ports(IPPROTO_UDP, kDnsPort, kDnsPort);
  batch.redirect(kResolverTcpPort);
  batch.end_rule();
  return send_relay_batch(socket, batch);
}

/// Docker answers for its own containers with a TTL of 600 s (moby, libnetwork/resolver.go).
bool is_dockers_own(ByteView bytes) {
  constexpr std::array<uint8_t, 4> kTtl = {0, 0, 600 >> 8, 600 & 0xff};
  const auto reply = read_dns_reply(bytes);
  return reply && !reply->empty && !reply->ttl_at.empty() &&
         std::ranges::equal(bytes.subspan(reply->ttl_at.front(), kTtl.size()), kTtl);
}

Bytes with_dns_id(ByteView message, uint16_t id) {
  Bytes out(message.begin(), message.end());
  out[0] = static_cast<uint8_t>(id >> 8);
  out[1] = static_cast<uint8_t>(id);
  return out;
}

}  // namespace

class DnsRelay::Site {
 public:
  Site(Loop& loop, const DnsZone& zone, NftSocket rules)
      : zone_(zone), rules_(std::move(rules)), timer_(loop, [this] { expire(); }) {}
  ~Site() {
    NftBatch batch(NFPROTO_IPV4, kDnsRelayTable);
    batch.delete_table();
    (void)send_relay_batch(rules_, batch);
  }

  static Result<std::unique_ptr<Site>> open(Loop& loop, const DnsZone& zone,
                                            const std::string& sandbox) {
    Result<RelaySockets> sockets = fail("not opened");
    std::thread([&] { sockets = open_inside(sandbox); }).join();  // setns moves only this thread
    if (!sockets) return fail(sockets.error());
    if (!intercept(sockets->rules, true))
      if (auto done = intercept(sockets->rules, false); !done) return fail(done.error());
    return adopt(loop, zone, std::move(*sockets));
  }

  static Result<std::unique_ptr<Site>> adopt(Loop& loop, const DnsZone& zone,
                                             RelaySockets sockets) {
    auto site = std::make_unique<Site>(loop, zone, std::move(sockets.rules));
    auto queries = UdpSocket::adopt(
        loop, sockets.queries.release(),
        [self = site.get()](const Endpoint& from, ByteView bytes) { self->asked(from, bytes); });
    if (!queries) return fail(queries.error());
    auto to_docker = UdpSocket::adopt(
        loop, sockets.to_docker.release(),
        [self = site.get()](const Endpoint&, ByteView bytes) { self->docker_answered(bytes); });
    if (!to_docker) return fail(to_docker.error());
    site->queries_.emplace(std::move(*queries));
    site->to_docker_.emplace(std::move(*to_docker));
    return site;
  }

  /// From now on `resolver` takes the place of the zone, and any answer of Docker's has precedence.
  Status fall_back_on(Loop& loop, Ipv4 resolver, BoundSocket socket) {
    resolver_ = {resolver.text(), kDnsPort};
    auto adopted =
        UdpSocket::adopt(loop, socket.release(), [this](const Endpoint& from, ByteView bytes) {
          if (from == resolver_) resolver_answered(bytes);
        });
    if (!adopted) return fail(adopted.error());
    to_resolver_.emplace(std::move(*adopted));
    return {};
  }

  Ipv4 client;  ///< one of the container's overlay addresses

 private:
  struct Pending {
    Endpoint from;
    uint16_t id = 0;
    Bytes ours;  ///< the zone's answer; empty: it has none
    Instant until;
  };

  void asked(const Endpoint& from, ByteView bytes) {
    const auto query = read_dns_query(bytes);
    if (!query || pending_.size() >= kMaxPending) return;
    Bytes ours = to_resolver_ ? Bytes() : answer_from_zone(*query);
    if (!ours.empty() && query->question.type != dns_type::kA) return queries_->send(from, ours);
    const Instant until = read_now().mono + (ours.empty() ? kGiveUp : kDockerFirst);
    pending_[++last_id_] = {from, query->id, std::move(ours), until};
    to_docker_->send({kDockersResolver.text(), kDnsPort}, with_dns_id(bytes, last_id_));
    if (to_resolver_) to_resolver_->send(resolver_, with_dns_id(bytes, last_id_));
    if (!timer_.active()) timer_.start(kDockerFirst);
  }

  [[nodiscard]] Bytes answer_from_zone(const DnsQuery& query) const {
    constexpr size_t kFitInPlainUdp = 12;  // TCP is not intercepted, so nothing may be truncated
    const uint16_t type = query.question.type;
    const auto name = dns_text_name(query.question.name);
    if (query.fault != DnsCode::kNoError || !name) return {};
    DnsFinding found = zone_.find(client, *name, type == dns_type::kPtr);
    if (found.what != DnsFinding::kKnown) return {};
    found.addresses.resize(type == dns_type::kA ? std::min(found.addresses.size(), kFitInPlainUdp)
                                                : 0);
    return encode_dns_answer(
        query, {DnsCode::kNoError, true, true, kDnsTtl_s, found.addresses, found.pointer},
        query.udp_bytes);
  }

  void resolver_answered(ByteView bytes) {
    // A container with servers of its own is refused, so that Docker asks those.
    if (bytes.size() < kDnsHeaderBytes || static_cast<DnsCode>(bytes[3] & 0xf) == DnsCode::kRefused)
      return;
    const auto waiting = pending_.find(static_cast<uint16_t>(bytes[0] << 8 | bytes[1]));
    if (waiting == pending_.end()) return;
    Pending& query = waiting->second;
    query.ours = with_dns_id(bytes, query.id);
    query.until = read_now().mono + (docker_silent_ ? Duration::zero() : kDockerFirst);
    expire();
  }

  void docker_answered(ByteView bytes) {
    docker_silent_ = false;
    if (bytes.size() < kDnsHeaderBytes) return;
    const auto waiting = pending_.extract(static_cast<uint16_t>(bytes[0] << 8 | bytes[1]));
    if (waiting.empty()) return;
    const Pending& query = waiting.mapped();
    const bool dockers = to_resolver_ || query.ours.empty() || is_dockers_own(bytes);
    queries_->send(query.from, dockers ? with_dns_id(bytes, query.id) : query.ours);
  }

  void expire() {
    const Instant now = read_now().mono;
    std::erase_if(pending_, [&](const auto& one) {
      const Pending& query = one.second;
      if (now < query.until) return false;
      if (!query.ours.empty()) queries_->send(query.from, query.ours);
      docker_silent_ = true;
      return true;
    });
    if (!pending_.empty()) timer_.start(kDockerFirst / 4);
  }

  const DnsZone& zone_;
  NftSocket rules_;
  Timer timer_;
  std::optional<UdpSocket> queries_;
  std::optional<UdpSocket> to_docker_;
  std::optional<UdpSocket> to_resolver_;
  Endpoint resolver_;
  bool docker_silent_ = false;           ///< it has missed a query, and answered none since
  std::map<uint16_t, Pending> pending_;  ///< by the id that Docker was asked under
  uint16_t last_id_ = 0;
};

DnsRelay::DnsRelay(Loop& loop, const DnsZone& zone) : loop_(loop), zone_(zone) {}

DnsRelay::~DnsRelay() {
  if (!stand_ins_.empty()) stand_down();
}

void DnsRelay::stand_in(const std::vector<HostContainer>& containers,
                        const std::set<Ipv4>& resolvers) {
  if (!stand_ins_.empty()) stand_down();  // their sockets would keep ended containers' devices
  std::set<Ipv4> clients;
  for (const HostContainer& container : containers) {
    if (!container.running || sites_.contains(container.sandbox)) continue;
    const auto on_ingress = [](const Attachment& one) { return one.network == kIngressId; };
    clients.insert(std::ranges::min_element(container.attachments, {}, on_ingress)->address);
  }
  if (clients.empty()) return;
  struct Opened {
    RelaySockets sockets;
    BoundSocket to_resolver;
    Ipv4 resolver;
  };
  std::vector<Opened> opened;
  (void)in_overlay_containers([&] {
    const auto ends = client_and_resolver(clients, resolvers);
    if (!ends || opened.size() >= kMaxContainers) return;
    auto sockets = open_relay_sockets();
    auto to_resolver = BoundSocket::bind({ends->first.text(), 0}, false);
    if (!sockets || !to_resolver || !intercept(sockets->rules, true)) return;
    // A client that keeps its socket, as nginx does, would never meet the new rule.
    (void)forget_connections({kDockersResolver});
    opened.push_back({std::move(*sockets), std::move(*to_resolver), ends->second});
  });
  for (Opened& one : opened)
    if (auto site = Site::adopt(loop_, zone_, std::move(one.sockets));
        site && (*site)->fall_back_on(loop_, one.resolver, std::move(one.to_resolver)))
      stand_ins_.push_back(std::move(*site));
}

void DnsRelay::stand_down() {
  stand_ins_.clear();
  PortKey relay;
  relay.address = kDockersResolver;
  relay.port = kResolverTcpPort;
  (void)in_overlay_containers([&] { (void)forget_connections({}, {{}, {}, {relay}}); });
}

void DnsRelay::update(const std::vector<HostContainer>& containers,
                      const std::set<Ipv4>& resolvers) {
  auto before = std::exchange(sites_, {});
  faults_.clear();
  for (const HostContainer& container : containers) {
    const auto first = container.dns.empty() ? std::nullopt : Ipv4::parse(container.dns.front());
    if (!container.running || !container.task_id.empty() || container.sandbox.empty() ||
        (first && resolvers.contains(*first)))
      continue;
    auto known = before.extract(container.sandbox);
    Result<std::unique_ptr<Site>> site =
        fail("more than " + std::to_string(kMaxContainers) + " containers were connected later");
    if (!known.empty())
      site = std::move(known.mapped());
    else if (sites_.size() < kMaxContainers)
      site = Site::open(loop_, zone_, container.sandbox);
    if (site) {
      (*site)->client = container.attachments.front().address;
      sites_[container.sandbox] = std::move(*site);
    } else if (site.error().code != ErrorCode::kNotFound) {
      faults_.push_back("container " + container.name + " cannot resolve the cluster's names (" +
                        site.error().message +
                        "); install the current kith.service, or recreate the container on the "
                        "overlay network through kith's socket, which keeps only its named volumes "
                        "and bind mounts");
    }
  }
}

}  // namespace kith
