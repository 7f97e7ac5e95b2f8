#include "node/peers/sites.h"

#include <algorithm>
#include <array>
#include <utility>

#include "node/peers/transport.h"
#include "node/store/disk_queue.h"

namespace kith {
namespace {

using SiteVerdict = NatWatch::Verdict;

// The first byte of a kSiteDatagram's message. An answer goes on with the question's source.
constexpr uint8_t kSiteQuestion = 0;
constexpr uint8_t kSiteAnswer = 1;

/// Before a node's id in hex. The value is three bytes of its NatWatch::Finding, then both hosts'
/// addresses, since it holds only for those.
constexpr std::string_view kSiteMeta = "site/";
constexpr size_t kFindingSize = 3;
constexpr Duration kCallVouchesFor = std::chrono::seconds(15);

Bytes finding_row(const NatWatch::Finding& finding, const Endpoint& own, const Endpoint& other) {
  Bytes out = {static_cast<uint8_t>(finding.verdict), finding.hides_self, finding.foreign};
  const std::string addresses = own.text() + " " + other.text();
  out.insert(out.end(), addresses.begin(), addresses.end());
  return out;
}

bool is_private_address(const std::string& text) {
  constexpr std::array<Ipv4Prefix, 5> kPrivate = {{{{0x0a000000}, 8},
                                                   {{0xac100000}, 12},
                                                   {{0xc0a80000}, 16},
                                                   {{0x64400000}, 10},
                                                   {{0x7f000000}, 8}}};
  const auto address = Ipv4::parse(text);
  if (!address) return text.starts_with("fd") || text.starts_with("fc");
  return std::ranges::any_of(kPrivate, [&](const auto& one) { return one.contains(*address); });
}

bool is_numeric_host(const std::string& host) {
  return UnderlayAddress::parse(host).size != 0;
}

}  // namespace

Sites::Sites(Context& ctx, Transport& transport)
    : ctx_(ctx), transport_(transport), watch_(ctx.setup.address.host) {
  for (const auto& [key, row] : ctx_.setup.loaded.meta) {
    if (!key.starts_with(kSiteMeta) || row.size() < kFindingSize) continue;
    const auto node = NodeId::from_hex(key.substr(kSiteMeta.size()));
    if (!node) continue;
    saved_[*node] = row;
    const Member* member = ctx_.members.find(*node);
    const NatWatch::Finding finding{static_cast<SiteVerdict>(row[0]), row[1] != 0, row[2] != 0};
    if (member != nullptr && finding.verdict <= SiteVerdict::kDirect &&
        row == finding_row(finding, ctx_.setup.address, member->address))
      watch_.remember(*node, member->address, finding);
  }
}

// --- Finding out -------------------------------------------------------------------------------

void Sites::follow_members(Now now) {
  const std::pair changes(ctx_.members.changes(), ctx_.catalog.layout_changes());
  if (std::exchange(followed_, changes) == changes) return;
  for (const auto& [id, member] : ctx_.members.members())
    if (id != ctx_.self()) watch_.know(id, member.address, member.boot, member.present(), now.mono);
  std::vector<NodeId> gone;
  for (const auto& [id, peer] : watch_.peers())
    if (!ctx_.members.known(id)) gone.push_back(id);
  for (const NodeId& id : gone) {
    watch_.forget(id);
    calls_.erase(id);
    seeds_.erase(id);
  }
}

void Sites::arrived(const NodeId& from, const Endpoint& source, ByteView message, Now now) {
  follow_members(now);
  inside_.heard(from);
  const bool tunnelled = in_mesh(source.host);
  if (!message.empty() && message.front() == kSiteAnswer)
    return tunnelled ? inside_.answered(from)
                     : watch_.answered(from, source, std::string(as_text(message.subspan(1))));
  if (!tunnelled) watch_.datagram_from(from, source);
  if (message.empty() || message.front() != kSiteQuestion) return;
  Bytes answer{kSiteAnswer};
  answer.insert(answer.end(), source.host.begin(), source.host.end());
  transport_.send_site(from, source, answer);
}

void Sites::called(const NodeId& node, const std::string& source, Now now) {
  if (source.empty() || in_mesh(source)) return;
  if (calls_.size() >= kMaxMembers) calls_.erase(calls_.begin());
  calls_[node] = {source, now.mono};
  const NatWatch::Peer* peer = watch_.find(node);
  if (peer != nullptr && peer->finding.verdict != SiteVerdict::kDirect) ++changes_;
}

void Sites::joined_at(const NodeId& node, const Endpoint& seed) {
  if (!ctx_.setup.wireguard_key) return;
  if (std::exchange(seeds_[node], seed) != seed) ++changes_;
}

void Sites::resolved(const std::map<std::string, std::string>& names) {
  if (std::exchange(names_, names) != names) ++changes_;
}

void Sites::advance(Now now) {
  follow_members(now);
  const std::array question = {kSiteQuestion};
  for (const NodeId& node : watch_.advance(now.mono)) {
    const Member& member = *ctx_.members.find(node);
    transport_.send_site(node, member.address, question);
    if (watch_.find(node)->asks > 1)
      for (const Endpoint& other : outside(member)) transport_.send_site(node, other, question);
  }
  for (const NodeId& node : inside_.advance(now.mono))
    if (const Member* member = ctx_.members.find(node))
      transport_.send_site(node, {mesh_address(node).text(), member->address.port}, question);
  if (std::exchange(saved_changes_, watch_.changes()) != watch_.changes()) save_findings();
}

void Sites::save_findings() {
  const auto key = [](const NodeId& node) { return std::string(kSiteMeta) + node.hex(); };
  for (const auto& [node, peer] : watch_.peers()) {
    if (peer.finding.verdict == SiteVerdict::kUnknown) continue;
    const Bytes row = finding_row(peer.finding, ctx_.setup.address, peer.address);
    if (std::exchange(saved_[node], row) != row) ctx_.disk.stage_meta(key(node), row);
  }
  std::erase_if(saved_, [&](const auto& row) {
    if (watch_.find(row.first) != nullptr) return false;
    ctx_.disk.stage_meta(key(row.first), {});
    return true;
  });
}

// --- What follows ------------------------------------------------------------------------------

bool Sites::behind_nat() const {
  const uint64_t self = ctx_.self().short_id();
  const auto hides = [](const auto& one) { return one.second.finding.hides_self; };
  const auto says_so = [&](const auto& one) {
    return std::ranges::count(one.second.foreign, self) != 0;
  };
  return !ctx_.setup.advertise.empty() || std::ranges::any_of(watch_.peers(), hides) ||
         std::ranges::any_of(ctx_.catalog.meshes(), says_so);
}

bool Sites::reached_directly() const {
  return std::ranges::any_of(watch_.peers(), [](const auto& one) {
    return one.second.finding.verdict == SiteVerdict::kDirect;
  });
}

bool Sites::foreign(const Member& member) const {
  const NatWatch::Peer* peer = watch_.find(member.id);
  if (peer == nullptr || peer->finding.verdict != SiteVerdict::kSilent)
    return peer != nullptr && peer->finding.foreign;
  // Where UDP is blocked only streams tell, and those leave from any of a host's addresses.
  const auto call = calls_.find(member.id);
  const auto source = call == calls_.end() ? std::nullopt : Ipv4::parse(call->second.source);
  const NodeInfo* info = ctx_.catalog.info(member.id);
  return source && call->second.source != member.address.host && info != nullptr &&
         std::ranges::count(info->addresses, *source, &LanAddress::address) == 0;
}

std::optional<bool> Sites::apart(const Member& member, bool self_behind_nat) const {
  const MeshRecord* record = ctx_.catalog.mesh(member.id);
  const bool is_private = is_private_address(member.address.host);
  if (ctx_.setup.advertise == kNoInbound || (record != nullptr && record->advertise == kNoInbound))
    return true;
  const bool self_private = is_private_address(ctx_.setup.address.host);
  const NatWatch::Peer* peer = watch_.find(member.id);
  if (peer == nullptr || peer->finding.verdict == SiteVerdict::kUnknown) return std::nullopt;
  if (peer->finding.verdict != SiteVerdict::kSilent)
    return peer->finding.verdict == SiteVerdict::kTranslated;
  // Without a sign of NAT, a firewall or a host that is down explains the silence.
  if (self_behind_nat || (record != nullptr && record->behind_nat) || foreign(member)) return true;
  if (is_private == self_private) return false;
  // A routed network may mix both kinds, so only the silence of a host that is up counts.
  if (!member.present() || peer->asks < NatWatch::kQuickAsks) return std::nullopt;
  return true;
}

std::vector<Endpoint> Sites::named_outside(const Member& member) const {
  std::vector<Endpoint> out;
  if (const NatWatch::Peer* peer = watch_.find(member.id); !peer || peer->proven_direct())
    return out;
  if (const MeshRecord* record = ctx_.catalog.mesh(member.id);
      record != nullptr && !record->advertise.empty() && record->advertise != kNoInbound)
    out.push_back({record->advertise, member.address.port});
  if (const auto seed = seeds_.find(member.id); seed != seeds_.end()) out.push_back(seed->second);
  return out;
}

std::vector<Endpoint> Sites::outside(const Member& member) const {
  std::vector<Endpoint> out;
  for (Endpoint& endpoint : named_outside(member)) {
    if (const auto at = names_.find(endpoint.host); at != names_.end()) endpoint.host = at->second;
    if (is_numeric_host(endpoint.host) && endpoint != member.address &&
        std::ranges::count(out, endpoint) == 0)
      out.push_back(std::move(endpoint));
  }
  return out;
}

std::set<std::string> Sites::names() const {
  std::set<std::string> out;
  for (const auto& [id, member] : ctx_.members.members())
    for (const Endpoint& endpoint : named_outside(member))
      if (!is_numeric_host(endpoint.host)) out.insert(endpoint.host);
  return out;
}

void Sites::report(StatusReport& report) const {
  const auto own = Ipv4::parse(ctx_.setup.address.host);
  for (const auto& [id, peer] : watch_.peers()) {
    const Member* member = ctx_.members.find(id);
    const NodeInfo* info = ctx_.catalog.info(id);
    const auto theirs = Ipv4::parse(peer.address.host);
    if (peer.finding.verdict != SiteVerdict::kSilent || !own || !theirs || info == nullptr ||
        member == nullptr || !member->present() || apart(*member, behind_nat()).value_or(true))
      continue;
    const auto on_lan = std::ranges::find_if(info->addresses, [&](const LanAddress& one) {
      return one.address != *own && one.subnet().contains(*own) && !one.subnet().contains(*theirs);
    });
    if (on_lan != info->addresses.end())
      report.warn_here("address_unreachable", member->name,
                       member->name + " does not answer at " + peer.address.host +
                           ", and is on this host's LAN. Set node.address to " +
                           on_lan->address.text() + " there, and restart kith",
                       member->name);
  }
}

Endpoint Sites::seen_at(const NodeId& node) const {
  const NatWatch::Peer* peer = watch_.find(node);
  return peer == nullptr ? Endpoint{} : peer->seen_at;
}

std::optional<Detour> Sites::detour(const Member& member) const {
  const NatWatch::Peer* peer = watch_.find(member.id);
  if (peer == nullptr || peer->finding.verdict == SiteVerdict::kDirect ||
      (peer->finding.verdict == SiteVerdict::kUnknown && peer->asks < 2))
    return std::nullopt;
  const std::vector<Endpoint> others = outside(member);
  const Endpoint& called = others.empty() ? member.address : others.front();
  const Endpoint& sent_to = peer->seen_at.none() ? called : peer->seen_at;
  Detour out{member.address, called, sent_to, sent_to};
  if (const auto call = calls_.find(member.id); call != calls_.end() && foreign(member))
    out.vouched_until = call->second.at + kCallVouchesFor;
  return out;
}

}  // namespace kith
