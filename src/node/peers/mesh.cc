#include "node/peers/mesh.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "node/store/replica.h"
#include "state/ingress.h"

namespace kith {
namespace {

constexpr size_t kMaxMeshEndpoints = 6;

template <class Entry>
const Entry* entry_of(const std::vector<Entry>& entries, const NodeId& node) {
  const auto at = std::ranges::find(entries, node.short_id(), &Entry::node);
  return at == entries.end() ? nullptr : &*at;
}

/// In its canonical form, since it comes from another host. None if it cannot be a peer's.
Endpoint usable_endpoint(const Endpoint& endpoint) {
  const std::string host = UnderlayAddress::parse(endpoint.host).text();
  return endpoint.port == 0 || host.empty() || in_mesh(host) ? Endpoint{}
                                                             : Endpoint{host, endpoint.port};
}

}  // namespace

void Mesh::handle(const MeshFacts& facts, Now now) {
  for (const auto& [node, after] : facts.links)
    if (const MeshLink* before = link(node);
        after.tested && (before == nullptr || !before->tested || before->up != after.up ||
                         before->relay != after.relay))
      note_change(node, after, now);
  facts_ = facts;
  ++facts_changes_;
  sites_.resolved(facts.names);
}

void Mesh::note_change(const NodeId& node, const MeshLink& link, Now now) {
  if (link.up && proving_since_ != kNever) proving_since_ = now.mono;
  const std::string name = ctx_.catalog.name_of(node);
  const std::string state = !link.up            ? "down"
                            : link.relay.none() ? "direct"
                                                : "relayed by " + ctx_.catalog.name_of(link.relay);
  ctx_.events.note("cluster", "tunnel", node.docker_id(), name,
                   "the tunnel to " + name + " is " + state, now);
}

Instant Mesh::next_deadline() const {
  if (!ctx_.setup.wireguard_key) return kNever;
  return seen_ != inputs() ? ctx_.now.mono : std::min(due_, sites_.next_deadline());
}

Mesh::Inputs Mesh::inputs() const {
  return {ctx_.members.changes(), ctx_.catalog.layout_changes(), sites_.changes(), facts_changes_,
          ctx_.life.synced && ctx_.life.others_known};
}

void Mesh::advance(Now now) {
  if (!ctx_.setup.wireguard_key) return;
  sites_.advance(now);
  if (seen_ == inputs() && now.mono < due_) return;
  due_ = kNever;

  std::vector<Host> others = hosts();
  MeshRecord own = describe(others);
  any_apart_ = !own.apart.empty() || std::ranges::any_of(others, [](const Host& host) {
    return host.record != nullptr && !host.record->apart.empty();
  });
  overlay_ = any_overlay();
  advance_switch(others, own, now);
  Ways ways = choose_ways(others, own);
  describe_tunnels(others, own);
  needed_.clear();
  for (const Host& host : others)
    if (host.needs_tunnel) needed_.insert(host.member->id);
  MeshPlan wanted = plan(others, own);
  ways.settled = ways.settled && facts_ && (facts_->tried || !wanted.wanted);
  if (const Instant limit = ctx_.life.started + kSettleAtMost; now.mono >= limit)
    ways.settled = true;
  else if (!ways.settled)
    due_ = std::min(due_, limit);
  if (std::exchange(ways_, std::move(ways)) != ways_) ctx_.pass.request();
  own.cut_off = is_cut_off(others, now);
  proving_since_ = wanted.proves ? std::min(proving_since_, now.mono) : kNever;
  set_detours();
  if (told_ != wanted) ctx_.out.mesh = told_ = std::move(wanted);
  ctx_.store.publish(mesh_key(ctx_.self()), encode(own), now);
  seen_ = inputs();
}

std::vector<Mesh::Host> Mesh::hosts() const {
  std::vector<Host> out;
  for (const auto& [id, entry] : ctx_.catalog.roster())
    if (const Member* member = ctx_.members.find(id); member != nullptr && id != ctx_.self())
      out.push_back({member, ctx_.catalog.mesh(id)});
  for (Host& host : out) {
    const auto replaces = [&](const std::string& name, const Endpoint& address) {
      return name == host.member->name && address == host.member->address;
    };
    host.replaced =
        !host.member->present() && (replaces(ctx_.setup.name, ctx_.setup.address) ||
                                    std::ranges::any_of(out, [&](const Host& other) {
                                      return other.member->present() &&
                                             replaces(other.member->name, other.member->address);
                                    }));
  }
  return out;
}

bool Mesh::any_encrypted_network() const {
  return std::ranges::any_of(ctx_.catalog.networks(),
                             [](const auto& one) { return one.second->encrypted(); });
}

/// The ingress remains after the last published port, and then does not count.
bool Mesh::any_overlay() const {
  const auto is_users = [](const auto& one) { return one.second->id != kIngressId; };
  const auto publishes = [](const auto& one) { return uses_ingress(one.second->spec); };
  return std::ranges::any_of(ctx_.catalog.networks(), is_users) ||
         std::ranges::any_of(ctx_.catalog.services(), publishes);
}

const MeshLink* Mesh::link(const NodeId& node) const {
  if (!facts_) return nullptr;
  const auto at = facts_->links.find(node);
  return at == facts_->links.end() ? nullptr : &at->second;
}

// --- This host's record ------------------------------------------------------------------------

/// Also fills in `apart` of each host.
MeshRecord Mesh::describe(std::vector<Host>& hosts) const {
  MeshRecord own{ctx_.self(), *ctx_.setup.wireguard_key, ctx_.setup.overlay.wireguard_port,
                 ctx_.setup.advertise};
  own.witness = !ctx_.setup.has_engine;
  own.behind_nat = sites_.behind_nat();
  if (const MeshRecord* before = ctx_.catalog.mesh(ctx_.self()); facts_ || before != nullptr)
    own.fault = (facts_ ? facts_->fault : before->fault).substr(0, kMaxMeshText);
  for (Host& host : hosts) {
    const uint64_t id = host.member->id.short_id();
    host.apart = sites_.apart(*host.member, own.behind_nat);
    if (host.apart.value_or(false) && own.apart.size() < kMaxMeshPeers) own.apart.push_back(id);
    if (sites_.foreign(*host.member) && own.foreign.size() < kMaxMeshPeers)
      own.foreign.push_back(id);
    if (host.record != nullptr && std::ranges::count(host.record->apart, ctx_.self().short_id()))
      host.apart = true;
  }
  return own;
}

/// This host would get that host's VXLAN through their tunnel, or needs to already.
bool Mesh::is_proven(const Host& host) const {
  return !host.may_have_containers() || host.apart.value_or(false) ||
         (host.record != nullptr && host.record->encrypts_all) ||
         (facts_ && facts_->heard.contains(host.member->id));
}

void Mesh::advance_switch(const std::vector<Host>& hosts, MeshRecord& own, Now now) {
  if (own.witness) return;
  if (!switch_) switch_.emplace(ctx_.setup.overlay.encrypt, ctx_.catalog.mesh(ctx_.self()));
  std::vector<EncryptionStage> others;
  for (const Host& host : hosts)
    if (host.may_have_containers())
      others.push_back(host.record != nullptr ? stage_of(*host.record)
                                              : EncryptionStage::kUndecided);
  const bool proven = overlay_ && facts_ && facts_->addressed && facts_->fault.empty() &&
                      std::ranges::all_of(hosts, [&](const Host& host) { return is_proven(host); });
  const EncryptionStage before = switch_->stage();
  switch_->advance({overlay_, ctx_.life.synced && ctx_.life.others_known, proven, others},
                   now.mono);
  due_ = std::min(due_, switch_->next_deadline());
  own.stage = switch_->stage();
  if (before != own.stage && own.stage == EncryptionStage::kSending)
    ctx_.events.note("cluster", "tunnel", ctx_.self().docker_id(), ctx_.setup.name,
                     ctx_.setup.name + " now encrypts all container traffic", now);
  own.encrypts_all = own.stage >= EncryptionStage::kSending;
}

/// What was published before a restart stands until each tunnel has been tested again.
void Mesh::describe_tunnels(const std::vector<Host>& hosts, MeshRecord& own) const {
  if (!any_apart_) return;
  static const MeshRecord kNothing;
  const MeshRecord* published = ctx_.catalog.mesh(ctx_.self());
  const MeshRecord& before = published != nullptr ? *published : kNothing;
  for (const Host& host : hosts) {
    if (host.record == nullptr || std::max(own.links.size(), own.relays.size()) >= kMaxMeshPeers)
      continue;
    const NodeId& id = host.member->id;
    const MeshLink* now = link(id);
    const MeshRecord::Link* linked = entry_of(before.links, id);
    if (now != nullptr && now->direct)
      own.links.push_back({id.short_id(), host.record->behind_nat ? now->endpoint : Endpoint{}});
    else if (linked != nullptr && (now == nullptr || !now->tested))
      own.links.push_back(*linked);
    const MeshRecord::Relay* relay = entry_of(before.relays, id);
    if (now != nullptr && ctx_.self() < id && !now->relay.none())
      own.relays.push_back({id.short_id(), now->relay.short_id()});
    else if (now == nullptr && relay != nullptr)
      own.relays.push_back(*relay);
  }
}

bool Mesh::is_cut_off(const std::vector<Host>& hosts, Now now) {
  bool any_down = false;
  bool any_reached = false;
  for (const Host& host : hosts) {
    const NodeId& id = host.member->id;
    if (!host.member->present()) continue;
    if (!ways_.tunnelled(id) || (link(id) != nullptr && link(id)->up))
      any_reached = any_reached || host.record == nullptr || !host.record->witness ||
                    ways_.of(id) == Way::kApart;
    else if (host.needs_tunnel && !ways_.fault.empty())  // placement may keep overlay tasks off
      any_down = any_down || !ways_.encrypts_all || ways_.of(id) == Way::kApart;
    else if (host.needs_tunnel)  // one that cannot encrypt says nothing about this host
      any_down = any_down || (host.record != nullptr && host.record->fault.empty());
  }
  alone_since_ = any_down && !any_reached ? std::min(alone_since_, now.mono) : kNever;
  const MeshRecord* published = ctx_.catalog.mesh(ctx_.self());
  if (published != nullptr && published->cut_off && (alone_since_ != kNever || !ways_.settled))
    return true;  // also over a restart
  if (alone_since_ == kNever) return false;
  if (now.mono >= alone_since_ + kCutOffAfter) return true;
  due_ = std::min(due_, alone_since_ + kCutOffAfter);
  return false;
}

// --- What goes through the tunnels -------------------------------------------------------------

/// Also fills in `needs_tunnel` of each host. Both hosts of a pair come to the same way.
Ways Mesh::choose_ways(std::vector<Host>& hosts, const MeshRecord& own) const {
  const auto asks_for_all = [](const MeshRecord* record) {
    return record != nullptr && record->encrypts_all && !record->witness;
  };
  Ways out;
  out.any_tunnelled =
      any_apart_ || asks_for_all(&own) || std::ranges::any_of(hosts, asks_for_all, &Host::record);
  // One VXLAN device cannot send to IPv6 addresses and to the tunnels' IPv4 addresses.
  const bool ipv6 = ctx_.setup.address.host.find(':') != std::string::npos;
  out.all_tunnelled = asks_for_all(&own) || (ipv6 && out.any_tunnelled);
  if (facts_) {
    out.guarded = facts_->guarded;
    out.fault = facts_->fault;
  }
  const auto any_record = [&](const auto& test) {
    return (!own.witness && test(own)) || std::ranges::any_of(hosts, [&](const Host& host) {
             return host.record != nullptr && host.may_have_containers() && test(*host.record);
           });
  };
  using enum EncryptionStage;
  out.encrypts_all = own.encrypts_all;
  const bool changes_over = overlay_ && own.stage >= kClear && own.stage <= kSending;
  out.expects_tunnels = changes_over && out.guarded;
  out.always_closed =
      any_record([](const MeshRecord& one) { return stage_of(one) == kAlwaysClosed; });
  out.older_fit_tunnels = any_apart_ || out.always_closed;
  if (!any_record([](const MeshRecord& one) { return one.stage == kUnstated; }))
    out.new_fit_tunnels =
        any_apart_ || any_record([](const MeshRecord& one) { return one.stage != kOff; });
  const bool encrypted = any_encrypted_network() || changes_over;
  for (Host& host : hosts) {
    const NodeId& id = host.member->id;
    Way way = Way::kPlain;
    if (host.apart.value_or(false))
      way = Way::kApart;
    else if (out.all_tunnelled || asks_for_all(host.record))
      way = Way::kEncrypted;
    else if (!host.apart || host.record == nullptr)
      way = Way::kUnknown;
    if (way != Way::kPlain) out.to[id] = way;
    if (way == Way::kUnknown && ctx_.catalog.info(id) != nullptr) out.settled = false;
    const bool both_run_tasks = !own.witness && !host.witness();
    host.needs_tunnel = way == Way::kApart ||
                        (both_run_tasks && (encrypted || (overlay_ && way == Way::kEncrypted)));
    if (const MeshLink* tunnel = link(id); tunnel != nullptr && tunnel->tested && !tunnel->up)
      out.down.insert(id);
  }
  return out;
}

void Mesh::set_detours() {
  std::map<NodeId, Detour> detours;
  std::set<NodeId> up;
  for (const auto& [id, member] : ctx_.members.members()) {
    std::optional<Detour> detour = sites_.detour(member);
    if (const MeshLink* tunnel = link(id); tunnel && tunnel->up && ways_.of(id) == Way::kApart)
      up.insert(id);
    if (up.contains(id) && !sites_.blocks_inside(id)) {
      const Endpoint inside{mesh_address(id).text(), member.address.port};
      detour = {member.address, inside, inside, detour ? detour->outside : member.address};
    }
    if (detour) detours[id] = std::move(*detour);
  }
  sites_.tunnels_up(up);
  streams_.set_detours(std::move(detours));
}

// --- The driver's plan -------------------------------------------------------------------------

/// `seen`: where other hosts get its WireGuard packets from.
std::vector<Endpoint> Mesh::endpoints(const Host& host, const std::vector<Endpoint>& seen) const {
  std::vector<Endpoint> out;
  const auto add = [&](const Endpoint& candidate) {
    const Endpoint endpoint = usable_endpoint(candidate);
    if (!endpoint.none() && out.size() < kMaxMeshEndpoints &&
        std::ranges::count(out, endpoint) == 0)
      out.push_back(endpoint);
  };
  const uint16_t port = host.record->port;
  const bool apart = host.apart.value_or(false);
  if (!apart || !host.record->behind_nat) add({host.member->address.host, port});
  if (!apart) return out;
  for (const Endpoint& outside : sites_.outside(*host.member)) add({outside.host, port});
  for (const Endpoint& endpoint : seen) add(endpoint);
  add({sites_.seen_at(host.member->id).host, port});
  add({host.member->address.host, port});
  return out;
}

MeshPlan Mesh::plan(const std::vector<Host>& hosts, const MeshRecord& own) const {
  MeshPlan out;
  out.complete = ctx_.life.synced && ctx_.life.others_known;
  out.names = sites_.names();
  std::vector<const Host*> peers;
  std::set<Ipv4> addresses = {mesh_address(ctx_.self())};
  std::set<WireguardKey> keys = {own.key};
  for (const Host& host : hosts)  // with NAT in the cluster, any host may have to relay
    if (host.record != nullptr && (any_apart_ || host.needs_tunnel) &&
        peers.size() < kMaxMeshPeers && addresses.insert(mesh_address(host.member->id)).second &&
        keys.insert(host.record->key).second)
      peers.push_back(&host);
  const bool for_all = overlay_ && own.stage >= EncryptionStage::kClear;
  out.wanted = !peers.empty() || for_all || (!own.witness && any_encrypted_network());
  out.closed = own.stage >= EncryptionStage::kClosed;
  out.proves = for_all && !own.encrypts_all;
  out.carries_plain =
      !own.witness && (for_all || std::ranges::any_of(hosts, [](const Host& host) {
                         return host.apart.value_or(false) ||
                                (host.record != nullptr && host.record->encrypts_all);
                       }));
  if (!out.wanted) return out;

  uint32_t smallest = 0;
  for (const auto& [id, entry] : ctx_.catalog.roster())
    if (const NodeInfo* info = ctx_.catalog.info(id); info != nullptr && info->mtu >= kLeastMtu)
      smallest = smallest == 0 ? info->mtu : std::min(smallest, info->mtu);
  if (out.complete) out.mtu = mesh_mtu(ctx_.setup.overlay, smallest);

  std::map<uint64_t, NodeId> by_short_id;
  std::map<uint64_t, std::vector<NodeId>> reached_by;
  std::map<uint64_t, std::vector<Endpoint>> seen;
  for (const MeshRecord::Link& one : own.links) seen[one.node].push_back(one.seen);
  std::vector<const Host*> relays = peers;
  std::ranges::sort(relays, {}, [](const Host* host) {
    return std::tuple(!host->member->present(), host->record->behind_nat, host->member->id);
  });
  for (const Host* host : relays) {
    by_short_id[host->member->id.short_id()] = host->member->id;
    for (const MeshRecord::Link& one : host->record->links) {
      reached_by[one.node].push_back(host->member->id);
      seen[one.node].push_back(one.seen);
    }
  }
  for (const Host* host : peers) {
    const NodeId& id = host->member->id;
    MeshPeer peer{id, host->record->key, endpoints(*host, seen[id.short_id()]),
                  host->apart.value_or(false), host->member->present()};
    const bool chooses = ctx_.self() < id;
    const MeshRecord::Relay* relay =
        chooses ? entry_of(own.relays, id) : entry_of(host->record->relays, ctx_.self());
    if (relay != nullptr && by_short_id.contains(relay->via)) peer.relay = by_short_id[relay->via];
    if (chooses && peer.apart) peer.relays = reached_by[id.short_id()];
    out.peers.push_back(std::move(peer));
  }
  return out;
}

}  // namespace kith
