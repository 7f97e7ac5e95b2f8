#include "setup/cluster_calls.h"

#include <sqlite3.h>
#include <sys/socket.h>
#include <sys/time.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "agent/host_address.h"
#include "copier/tree/files.h"
#include "gossip/channel.h"
#include "io/address.h"
#include "io/loop.h"
#include "io/resolver.h"
#include "node/peers/cluster_history.h"
#include "node/peers/frames.h"
#include "node/store/compatibility.h"

namespace kith::setup {
namespace {

constexpr timeval kSeedPatience{4, 0};
constexpr Duration kLookupPatience = std::chrono::seconds(20);
constexpr size_t kMaxFramesRead = 2;
constexpr const char* kOpenPortOrCorrectAddress =
    "; open that port for TCP and UDP between the hosts. If the address is on the wrong network, "
    "set node.address there, restart kith and make a new invitation. ";

Result<Endpoint> numeric_seed(const Endpoint& seed) {
  if (is_address(seed.host)) return seed;
  Loop loop;
  Resolver resolver(loop);
  std::optional<Result<std::vector<std::string>>> found;
  resolver.lookup(seed.host, [&](auto addresses) { found = std::move(addresses); });
  if (!loop.run_until([&] { return found.has_value(); }, kLookupPatience))
    return fail("no name server answers");
  if (!*found) return fail(found->error());
  return Endpoint{(*found)->front(), seed.port};
}

Result<copier::Fd> connect_to(const Endpoint& seed) {
  const auto numeric = numeric_seed(seed);
  if (!numeric) return fail(numeric.error());
  const auto address = to_sockaddr(*numeric);
  if (!address) return fail(address.error());
  copier::Fd stream(socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  for (const int option : {SO_SNDTIMEO, SO_RCVTIMEO})
    setsockopt(stream.get(), SOL_SOCKET, option, &kSeedPatience, sizeof kSeedPatience);
  if (connect(stream.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) != 0)
    return fail(errno == EINPROGRESS ? "no answer" : std::strerror(errno));
  return stream;
}

Status send_all(const copier::Fd& stream, const Bytes& bytes) {
  return send(stream.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL) < 0
             ? fail(std::strerror(errno))
             : Status{};
}

/// kUnauthentic: the other end has hung up, or is not who it should be.
Status receive_some(const copier::Fd& stream, SecureChannel& channel, std::vector<Bytes>& frames,
                    Bytes& reply) {
  std::array<uint8_t, 512> piece{};
  const ssize_t size = recv(stream.get(), piece.data(), piece.size(), 0);
  if (size < 0 && errno == EAGAIN) return fail("no answer");
  if (size <= 0 || !channel.receive({piece.data(), static_cast<size_t>(size)}, frames, reply))
    return fail(ErrorCode::kUnauthentic, "refused");
  return {};
}

/// The handshake but for its last message, which it returns.
Result<Bytes> begin_handshake(const copier::Fd& stream, SecureChannel& channel) {
  if (Status sent = send_all(stream, channel.start()); !sent) return fail(sent.error());
  std::vector<Bytes> frames;
  Bytes last;
  while (last.empty())
    if (Status got = receive_some(stream, channel, frames, last); !got) return fail(got.error());
  return last;
}

SecureChannel channel_to(const Config& cluster, const Identity& self) {
  return SecureChannel::client(self, KeyRing(ClusterKey{cluster.key}),
                               cluster_id_of(cluster.cluster));
}

/// Stops before the handshake's last message, so that the seed admits nobody.
Result<std::string> greet(const Endpoint& seed, const Config& config) {
  const auto stream = connect_to(seed);
  if (!stream) return fail(stream.error());
  const Identity self = Identity::generate();
  SecureChannel channel = channel_to(config, self);
  if (const auto begun = begin_handshake(*stream, channel); !begun) return fail(begun.error());
  sockaddr_storage own{};
  socklen_t size = sizeof own;
  getsockname(stream->get(), reinterpret_cast<sockaddr*>(&own), &size);
  return from_sockaddr(reinterpret_cast<const sockaddr*>(&own)).host;
}

/// The frames, at least one, that a host sends without being asked. kUnauthentic: it has refused
/// the handshake.
Result<std::vector<Bytes>> first_frames(const Endpoint& host, SecureChannel channel) {
  const auto stream = connect_to(host);
  if (!stream) return fail(stream.error());
  const auto last = begin_handshake(*stream, channel);
  if (!last) return fail(last.error());
  if (Status sent = send_all(*stream, *last); !sent) return fail(sent.error());
  std::vector<Bytes> frames;
  Bytes ignored;
  while (frames.size() < kMaxFramesRead && receive_some(*stream, channel, frames, ignored))
    if (!frames.empty()) shutdown(stream->get(), SHUT_WR);  // it hangs up then
  if (frames.empty() || frames.front().empty()) return fail("no answer");
  return frames;
}

Result<Config> take_answer(const Bytes& frame) {
  const auto refused = [](const char* why) { return fail(std::string(why) + kGetAnother); };
  switch (static_cast<InvitationAnswer>(frame.front())) {
    case InvitationAnswer::kUsed:
      return refused("the invitation was used already, and it admits only one host");
    case InvitationAnswer::kExpired:
      return refused("the invitation has expired");
    case InvitationAnswer::kRevoked:
      return refused("the invitation was revoked, because the cluster's key has changed");
    case InvitationAnswer::kGranted:
      break;
  }
  auto granted = read_invitation(as_text(frame).substr(1));
  if (!granted) return fail(granted.error());
  if (auto* config = std::get_if<Config>(&*granted)) return std::move(*config);
  return refused("the answer to the invitation holds no cluster key");
}

/// Adds the seed to a list of those that did not answer.
void note_unreachable(const Endpoint& seed, const Error& why, std::string& list) {
  const bool shared = !is_loopback(seed.host) && !interface_with(seed.host).empty();
  list += (list.empty() ? "" : ", ") + seed.text() + " (" +
          (shared ? "this host has that address too" : why.message) + ")";
}

void put_seed_first(size_t index, Config& config) {
  std::vector<std::string>& join = config.join;
  const auto after = join.begin() + static_cast<std::ptrdiff_t>(index) + 1;
  std::rotate(join.begin(), after - 1, after);
  const auto is_own = [&](const std::string& name) {
    const auto seed = parse_host_port(name, config.gossip.port);
    return seed && !interface_with(seed->host).empty();
  };
  join.erase(std::remove_if(join.begin() + 1, after, is_own), after);
}

/// Read-only, so that a refused upgrade leaves the database as the older agent wrote it.
std::vector<std::string> remembered_addresses(const std::string& data_dir) {
  std::vector<std::string> out;
  const auto add = [](void* to, int, char** row, char**) {
    const auto rumor = decode_rumor(from_hex(row[0]).value_or(Bytes{}));
    if (const auto* alive = rumor ? std::get_if<MemberRumor>(&*rumor) : nullptr)
      static_cast<std::vector<std::string>*>(to)->push_back(alive->address.text());
    return 0;
  };
  const std::string query =
      "SELECT lower(hex(value)) FROM meta WHERE key LIKE '" + std::string(kAliveMeta) + "%'";
  sqlite3* database = nullptr;
  if (sqlite3_open_v2((data_dir + "/state.db").c_str(), &database, SQLITE_OPEN_READONLY, nullptr) ==
      SQLITE_OK)
    sqlite3_exec(database, query.c_str(), add, &out, nullptr);
  sqlite3_close(database);
  return out;
}

}  // namespace

Result<std::string> reach_cluster(Config& config) {
  std::string unreachable;
  std::string refusing;
  for (size_t index = 0; index < config.join.size(); ++index) {
    const auto seed = parse_host_port(config.join[index], config.gossip.port);
    if (!seed) return fail(seed.error());
    auto own = greet(*seed, config);
    if (own) {
      put_seed_first(index, config);
      return own;
    }
    if (own.error().code == ErrorCode::kUnauthentic) refusing = seed->text();
    note_unreachable(*seed, own.error(), unreachable);
  }
  if (!refusing.empty())
    return fail(refusing +
                " does not accept the invitation's key, which may have been rotated "
                "since" +
                kGetAnother);
  return fail(ErrorCode::kUnavailable,
              "no host of cluster " + config.cluster + " can be reached: " + unreachable +
                  kOpenPortOrCorrectAddress +
                  "If they are behind NAT and "
                  "this host is not, add --advertise with this host's public address");
}

Result<Config> redeem(const SingleUse& invitation) {
  const Identity self = Identity::generate();
  std::string unreachable;
  std::string refusing;
  for (const Endpoint& address : invitation.addresses) {
    const auto frames = first_frames(
        address, SecureChannel::client(self, KeyRing(invitation.token),
                                       cluster_id_of(invitation.cluster), invitation.issuer));
    if (frames) return take_answer(frames->front());
    if (frames.error().code == ErrorCode::kUnauthentic) refusing = address.text();
    note_unreachable(address, frames.error(), unreachable);
  }
  if (read_now().wall >= invitation.expires)
    return fail(std::string("the invitation has expired") + kGetAnother);
  if (!refusing.empty())
    return fail(refusing +
                " does not know the invitation: its agent has restarted since, or the invitation "
                "was altered" +
                kGetAnother);
  return fail("the host that made the invitation cannot be reached: " + unreachable +
              kOpenPortOrCorrectAddress +
              "If that host is behind NAT, use `kith invite --with-key`");
}

bool is_shut_out(const Config& config, const Identity& identity) {
  return std::ranges::any_of(config.join, [&](const std::string& name) {
    const auto seed = parse_host_port(name, config.gossip.port);
    if (!seed) return false;
    const auto frames = first_frames(*seed, channel_to(config, identity));
    if (frames) return frames->back() == Bytes{kRemovedFrame};
    // A banned identity gets no byte, while any other does.
    return frames.error().code == ErrorCode::kUnauthentic && greet(*seed, config).has_value();
  });
}

bool shares_history(const Config& config, const Identity& identity,
                    const std::vector<ClusterKey>& keys) {
  Introduction mine;
  for (const ClusterKey& key : keys) mine.history.push_back(key.id());
  std::ranges::sort(mine.history);
  return std::ranges::any_of(config.join, [&](const std::string& name) {
    const auto seed = parse_host_port(name, config.gossip.port);
    const auto frames =
        seed ? first_frames(*seed, channel_to(config, identity)) : fail(seed.error());
    return frames && one_cluster(mine, decode_introduction(ByteView(frames->front()).subspan(1)),
                                 ClusterKey{config.key}.id());
  });
}

std::set<std::string> outdated_hosts(const Config& config) {
  std::vector<std::string> addresses = remembered_addresses(config.data_dir);
  addresses.insert(addresses.end(), config.join.begin(), config.join.end());
  const Identity self = Identity::generate();
  std::set<std::string> asked;
  std::set<std::string> out;
  for (const std::string& address : addresses) {
    const auto host = parse_host_port(address, config.gossip.port);
    if (!host || !asked.insert(host->text()).second) continue;
    const auto frames = first_frames(*host, channel_to(config, self));
    const auto said =
        frames ? decode_greeting(ByteView(frames->front()).subspan(1)) : fail(frames.error());
    if (said && older_than_floor(said->capabilities)) out.insert(said->name);
  }
  return out;
}

}  // namespace kith::setup
