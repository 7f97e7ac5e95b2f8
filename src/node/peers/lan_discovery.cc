#include "node/peers/lan_discovery.h"

#include <algorithm>

#include "base/listed.h"
#include "gossip/announcement.h"
#include "node/store/keys.h"
#include "overlay/plan/mesh.h"

namespace kith {
namespace {

/// An announcer that is silent for longer has stopped, or has found its cluster.
constexpr Duration kAnnouncerLifetime = 2 * LanDiscovery::kLongestPause;
/// Every member receives an announcement, and one dial is enough. So each waits a random time, up
/// to this long for each other member, and does not dial if the announcer has joined by then.
constexpr Duration kDialSpreadAMember = std::chrono::milliseconds(50);
constexpr Duration kMaxDialSpread = std::chrono::seconds(2);
/// One failure may be an agent that stopped right after its announcement.
constexpr unsigned kDialFailuresToWarn = 2;

}  // namespace

LanDiscovery::LanDiscovery(Context& ctx, Streams& streams, const KeyManager& key_manager, Now now)
    : ctx_(ctx),
      streams_(streams),
      key_manager_(key_manager),
      cluster_id_(cluster_id_of(ctx.setup.cluster)),
      announce_at_(now.mono) {}

void LanDiscovery::advance(Now now) {
  if (!ctx_.setup.discovery || ctx_.life.leaving) return;
  follow_members(now);
  if (now.mono >= announce_at_) announce(now);
  dial_next(now);
}

Instant LanDiscovery::next_deadline() const {
  if (!ctx_.setup.discovery || ctx_.life.leaving) return kNever;
  Instant next = announce_at_;
  for (const auto& [address, announcer] : announcers_)
    next = std::min(next, std::max(announcer.dial_at, dial_not_before_));
  return next;
}

bool LanDiscovery::awaits_answer(Now now) const {
  return ctx_.setup.discovery && now.mono < ctx_.life.started + kAnswerTime &&
         !ctx_.catalog.roster().contains(ctx_.self());
}

// --- Announcing --------------------------------------------------------------------------------

/// A member that has said goodbye announces itself when it returns.
bool LanDiscovery::misses_somebody() const {
  return ctx_.members.present_count() <= 1 ||
         std::ranges::any_of(ctx_.catalog.roster(), [this](const auto& entry) {
           const Member* member = ctx_.members.find(entry.first);
           return member == nullptr || member->state == MemberState::kDead;
         });
}

void LanDiscovery::follow_members(Now now) {
  const std::pair changes(ctx_.members.changes(), ctx_.catalog.layout_changes());
  if (std::exchange(followed_, changes) == changes) return;
  std::erase_if(announcers_, [this](const auto& one) { return in_touch_with(one.second.node); });
  if (!misses_somebody()) {
    announce_at_ = kNever;
  } else if (announce_at_ == kNever) {
    announce_at_ = now.mono + kGrace;
    pause_ = kFirstPause;
  }
}

void LanDiscovery::announce_also(std::vector<std::string> addresses, Now now) {
  if (addresses == other_addresses_) return;
  other_addresses_ = std::move(addresses);
  if (announce_at_ == kNever) return;
  announce_at_ = now.mono;
  pause_ = kFirstPause;
}

/// Under every key that this node accepts on a stream: during a rotation, a member may share only
/// an old one with it.
void LanDiscovery::announce(Now now) {
  const uint16_t port = ctx_.setup.address.port;
  const auto send = [&](const std::string& address, const std::string& to) {
    const Bytes plain =
        encode_announcement({ctx_.self(), ctx_.setup.boot, ++sent_, {address, port}});
    const auto broadcast = [&](const ClusterKey& key) {
      ctx_.out.datagrams.push_back({{to, port}, seal_announcement(plain, key, cluster_id_)});
    };
    broadcast(ctx_.keys.wire().primary());
    std::ranges::for_each(ctx_.keys.wire().others(), broadcast);
  };
  for (const std::string& address : other_addresses_) send(address, address);
  // Last, so that a host on two of the LANs takes it as fresh in whatever order they arrive.
  send(ctx_.setup.address.host, kBroadcastHost);
  announce_at_ = now.mono + pause_ * static_cast<int>(80 + ctx_.rng.below(21)) / 100;
  pause_ = std::min(2 * pause_, kLongestPause);
}

// --- Answering ---------------------------------------------------------------------------------

/// Never with a second agent that has this node's identity: a stream makes the clash known.
bool LanDiscovery::in_touch_with(const NodeId& node) const {
  const Member* member = ctx_.members.find(node);
  return node != ctx_.self() && member != nullptr && member->present();
}

bool LanDiscovery::is_fresh(uint64_t boot, uint64_t sequence) {
  const auto last = std::ranges::find(remembered_, boot, &Last::boot);
  if (last == remembered_.end()) {
    if (remembered_.size() >= kMaxRemembered) remembered_.pop_front();
    remembered_.push_back({boot, sequence});
    return true;
  }
  if (sequence <= last->sequence) return false;
  last->sequence = sequence;
  return true;
}

void LanDiscovery::receive(ByteView datagram, Now now) {
  if (!ctx_.setup.discovery) return;
  const auto heard = open_announcement(datagram, ctx_.keys.candidates(), cluster_id_);
  if (!heard) return;
  const auto& [node, boot, sequence, address] = heard->announcement;
  if (node == ctx_.self() && (boot == ctx_.setup.boot || address == ctx_.setup.address)) return;
  // A removed node passes, since the stream tells it to stop its tasks.
  if (!key_manager_.admits(node, heard->key_id)) return;
  if (!is_fresh(boot, sequence) || in_touch_with(node)) return;
  std::erase_if(announcers_,
                [&](const auto& one) { return now.mono - one.second.heard > kAnnouncerLifetime; });
  if (announcers_.size() >= kMaxAnnouncers && !announcers_.contains(address)) return;
  Announcer& announcer = announcers_[address];
  if (announcer.node != node) announcer = {.node = node};
  announcer.heard = now.mono;
  if (address == ctx_.setup.address) return;  // only reported
  const Duration spread = std::min(
      kMaxDialSpread, kDialSpreadAMember * static_cast<int64_t>(ctx_.members.peers().size()));
  const Duration wait(ctx_.rng.below(static_cast<uint64_t>(spread.count()) + 1));
  announcer.dial_at = std::min(announcer.dial_at, now.mono + wait);
}

void LanDiscovery::dial_next(Now now) {
  if (announcers_.empty() || now.mono < dial_not_before_) return;
  auto& [address, announcer] = *std::ranges::min_element(
      announcers_, {}, [](const auto& one) { return one.second.dial_at; });
  if (announcer.dial_at > now.mono) return;
  dial_not_before_ = now.mono + kDialPause;
  // A stream to the member that had this address before may still be open.
  const bool busy = streams_.dial(address, announcer.node, LinkPurpose::kSync, now) == 0;
  announcer.dial_at = busy ? now.mono + kFirstPause : kNever;
}

void LanDiscovery::dial_failed(const NodeId& node, const Endpoint& address, const Error& why) {
  const auto at = announcers_.find(address);
  if (at == announcers_.end() || at->second.node != node) return;
  ++at->second.failures;
  at->second.fault = why;
}

void LanDiscovery::report(StatusReport& report) const {
  report.counters["announcements_sent"] = sent_;
  std::map<Endpoint, std::vector<std::string>> users;
  users[ctx_.setup.address] = {"this host"};
  // Behind the NAT routers of two sites, hosts may have the same address.
  const Ways& ways = ctx_.peers->ways();
  for (const auto& [id, member] : ctx_.members.members())
    if (id != ctx_.self() && member.present() && ways.of(id) != Way::kApart &&
        ways.of(id) != Way::kUnknown)
      users[member.address].push_back(member.name);
  if (const auto twin = announcers_.find(ctx_.setup.address);
      twin != announcers_.end() && ctx_.now.mono - twin->second.heard <= kAnnouncerLifetime &&
      users[twin->first].size() == 1)
    users[twin->first].emplace_back("another host of this cluster");
  for (const auto& [address, names] : users)
    if (names.size() > 1)
      report.warn_here("address_shared", address.host,
                       listed(names) + " have the same address, " + address.host +
                           ". On each, set node.address to an address of its own, or to the "
                           "subnet between them, and restart kith");
  for (const auto& [address, announcer] : announcers_) {
    if (announcer.failures < kDialFailuresToWarn ||
        ctx_.now.mono - announcer.heard > kAnnouncerLifetime)
      continue;
    const std::string subject = "a host of this cluster announces itself at " + address.text();
    report.warn_here("seed_silent", {},
                     announcer.fault.code == ErrorCode::kUnauthentic
                         ? subject +
                               ", but refuses this host: the key was rotated, or this host was "
                               "banned. Get a new invitation with `kith invite` there"
                         : subject + ", but does not answer there (" + announcer.fault.message +
                               "). Open that TCP port, or correct node.address on that host");
  }
}

}  // namespace kith
