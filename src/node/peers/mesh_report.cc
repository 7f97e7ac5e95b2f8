// Mesh: what `kith status` and `kith doctor` say about the paths to other hosts.

#include <algorithm>
#include <map>
#include <set>

#include "base/listed.h"
#include "node/peers/mesh.h"

namespace kith {
namespace {

/// Tunnels that work are proven well within this.
constexpr Duration kProofTime = std::chrono::seconds(10);

bool is_older(const MeshRecord* record) {
  return record != nullptr && stage_of(*record) == EncryptionStage::kUnstated;
}

using RecordsByShortId = std::map<uint64_t, const MeshRecord*>;

/// By relay, the hosts that would lose a path with it, because no other host reaches both ends.
std::map<NodeId, std::set<NodeId>> only_relays(const RecordsByShortId& present) {
  std::map<NodeId, std::set<NodeId>> out;
  for (const auto& chooser : present)
    for (const MeshRecord::Relay& relay : chooser.second->relays) {
      const auto could_relay = [&](const auto& other) {
        const auto reaches = [&](uint64_t end) {
          return std::ranges::count(other.second->links, end, &MeshRecord::Link::node) != 0;
        };
        return other.first != relay.via && reaches(chooser.first) && reaches(relay.node);
      };
      if (present.contains(relay.node) && present.contains(relay.via) &&
          std::ranges::none_of(present, could_relay))
        out[present.at(relay.via)->node].insert(
            {chooser.second->node, present.at(relay.node)->node});
    }
  return out;
}

void report_only_relays(const Catalog& catalog, const RecordsByShortId& present,
                        StatusReport& report) {
  for (const auto& [relay, ends] : only_relays(present)) {
    std::vector<std::string> names;
    for (const NodeId& end : ends) names.push_back(catalog.name_of(end));
    std::ranges::sort(names);
    report.notes.push_back(catalog.name_of(relay) + " is the only relay for " + listed(names) +
                           ", so its failure would partition them; forward a port to one of "
                           "them, or add a host with a public address");
  }
}

}  // namespace

std::string Mesh::why_down(const Host& host) const {
  const std::string name = ctx_.catalog.name_of(host.member->id);
  if (host.record == nullptr) return "its key has not arrived";
  if (!host.record->fault.empty()) return name + " cannot encrypt: " + host.record->fault;
  if (told_ && std::ranges::count(told_->peers, host.member->id, &MeshPeer::node) == 0)
    return "by rare chance it has the tunnel address of another host; empty its data_dir, and let "
           "it join again";
  const std::string& advertised = host.record->advertise;
  if (told_ && told_->names.contains(advertised) && facts_ && !facts_->names.contains(advertised))
    return "its node.advertise, " + advertised + ", does not resolve on this host";
  const std::string port = "UDP port " + std::to_string(host.record->port);
  const std::string own_port = "UDP port " + std::to_string(ctx_.setup.overlay.wireguard_port);
  if (const MeshLink* tunnel = link(host.member->id); tunnel != nullptr && !tunnel->relay.none())
    return "its relay " + ctx_.catalog.name_of(tunnel->relay) +
           " is down, or its firewall does not forward from " + kMeshDevice + " to " + kMeshDevice;
  if (ways_.of(host.member->id) != Way::kApart)
    return "open " + port + " on " + name + " and " + own_port + " on this host";
  const MeshRecord* own = ctx_.catalog.mesh(ctx_.self());
  const auto accepts = [](const MeshRecord* record) {
    return record != nullptr &&
           (!record->behind_nat || (!record->advertise.empty() && record->advertise != kNoInbound));
  };
  if (accepts(host.record)) return "open " + port + " on " + name + ", or forward it there";
  if (accepts(own)) return "open " + own_port + " on this host, or forward it here";
  return "both hosts are behind NAT, and no other host reaches both. Forward " + port + " to " +
         name + " and set node.advertise there, or add a host with a public address";
}

/// Empty if nothing is known against it.
std::string Mesh::why_not_proven(const Host& host) const {
  const std::string name = ctx_.catalog.name_of(host.member->id);
  if (host.member->present() && host.record != nullptr) {
    if (is_older(host.record)) return name + " has an older kith. Upgrade it";
    if (host.record->stage == EncryptionStage::kOff)
      return name +
             " has `overlay.encrypt: per-network`. Remove that line, or set it on every host";
  }
  if (proving_since_ > ctx_.now.mono - kProofTime) return {};
  if (!host.member->present())
    return name + " is down. Start it, or remove it with `kith node rm " + name + "`";
  if (host.record == nullptr) return "the WireGuard key of " + name + " has not arrived";
  if (is_proven(host) && host.record->stage >= EncryptionStage::kProven) return {};
  if (const MeshLink* tunnel = link(host.member->id); tunnel == nullptr || !tunnel->up)
    return "the WireGuard tunnel to " + name + " is down: " + why_down(host);
  if (is_proven(host)) return name + " has not proven its tunnels. `kith status` there says why";
  return "that of " + name + " does not arrive through the tunnel. Let the firewalls of both " +
         "hosts accept all from and to the interface " + kMeshDevice +
         ". If the path between them carries smaller packets than their links, set overlay.mtu on "
         "every host";
}

void Mesh::report_clear_text(const std::vector<Host>& hosts, StatusReport& report) const {
  const std::string still = "container traffic is not encrypted yet, because ";
  if (!ways_.fault.empty())
    return report.warn_here(
        "not_encrypted_yet", {},
        still + "this host cannot encrypt: " + ways_.fault + ". " + kEncryptionOptOut);
  bool explained = false;
  for (const Host& host : hosts) {
    const std::string why = host.may_have_containers() ? why_not_proven(host) : "";
    if (why.empty()) continue;
    const std::string name = ctx_.catalog.name_of(host.member->id);
    if (is_older(host.record) && host.member->present())  // as during every upgrade
      report.notes.push_back(still + why);
    else
      report.warn_here("not_encrypted_yet", name, still + why, name);
    explained = true;
  }
  if (!explained) report.notes.push_back(still + "the hosts are testing their tunnels");
}

void Mesh::report_own(const std::vector<Host>& hosts, StatusReport& report) const {
  if (!facts_ || !told_ || !told_->wanted) return;
  if (told_->proves) report_clear_text(hosts, report);
  if (!facts_->fault.empty() && (!told_->proves || any_apart_ || any_encrypted_network()))
    report.warn_here(
        "cannot_encrypt", {},
        "this host cannot encrypt: " + facts_->fault +
            (overlay_ && ways_.encrypts_all
                 ? std::string(". Until then it runs no task that has an overlay network "
                               "or a published port. ") +
                       kEncryptionOptOut
                 : ". Until then it runs no task of an encrypted network, and its "
                   "containers reach no host that needs a tunnel"));
  if (!facts_->firewall.empty())
    report.warn_here("firewall_blocks_tunnels", {},
                     "the firewall may block the tunnels: " + facts_->firewall);
  if (facts_->fault.empty() && facts_->userspace)
    report.notes.emplace_back(
        "the tunnels use wireguard-go, which is slow; a kernel with WireGuard (Linux 5.6 or "
        "later) is many times faster");
  const uint16_t port = ctx_.setup.overlay.wireguard_port;
  for (const auto& [name, service] : ctx_.catalog.services())
    for (const PortSpec& one : service->spec.ports)
      if (one.protocol == "udp" && one.published <= port && port <= one.last())
        report.warn_here("tunnel_port_published", name,
                         "service " + name + " publishes UDP port " + std::to_string(port) +
                             ", which the tunnels use; change overlay.wireguard_port");
  const auto across_nat = [&](const Host& host) {
    return ways_.of(host.member->id) == Way::kApart;
  };
  if (ctx_.setup.swim.suspicion_min < SwimConfig::wan().suspicion_min &&
      std::ranges::any_of(hosts, across_nat))
    report.notes.emplace_back(
        "this cluster has several sites; set gossip.profile to wan on every host, or a short "
        "outage between them moves tasks");
}

void Mesh::report(StatusReport& report) const {
  if (!ctx_.setup.wireguard_key) return;
  const std::vector<Host> others = hosts();
  report_own(others, report);
  std::vector<std::string> opted_out;
  std::vector<std::string> encrypting;
  const auto note_setting = [&](const MeshRecord& record) {
    if (record.witness || !overlay_) return;
    if (record.encrypts_all) encrypting.push_back(ctx_.catalog.name_of(record.node));
    if (record.stage == EncryptionStage::kOff)
      opted_out.push_back(ctx_.catalog.name_of(record.node));
  };
  RecordsByShortId present;
  if (const MeshRecord* own = ctx_.catalog.mesh(ctx_.self())) {
    present[ctx_.self().short_id()] = own;
    note_setting(*own);
  }
  const bool encrypted = any_encrypted_network();
  for (const Host& host : others) {
    const NodeId& id = host.member->id;
    const std::string name = ctx_.catalog.name_of(id);
    if (host.record != nullptr && host.member->state != MemberState::kLeft)
      note_setting(*host.record);
    if (!host.member->present()) continue;
    if (host.record != nullptr) present[id.short_id()] = host.record;
    LinkEntry& entry = report.links.emplace_back(LinkEntry{id, name});
    entry.round_trip = host.member->rtt;
    entry.crosses_nat = ways_.of(id) == Way::kApart;
    if (ways_.of(id) == Way::kUnknown) entry.route = LinkEntry::Route::kUntested;
    if (!needed_.contains(id) || !(encrypted || ways_.tunnelled(id))) continue;
    entry.encrypts = ways_.tunnelled(id) ? LinkEntry::Encrypts::kEverything
                                         : LinkEntry::Encrypts::kEncryptedNetworks;
    const MeshLink* tunnel = link(id);
    if (tunnel != nullptr && tunnel->up && sites_.blocks_inside(id)) {
      entry.route = LinkEntry::Route::kDown;
      entry.round_trip.reset();
      report.warn_here("tunnel_filtered", name,
                       "the firewall of " + name + " drops what comes from its interface " +
                           kMeshDevice + "; accept all input from that interface",
                       name);
      continue;
    }
    if (tunnel != nullptr && tunnel->up) {
      if (tunnel->relay.none()) continue;
      entry.route = LinkEntry::Route::kRelayed;
      entry.relay = ctx_.catalog.name_of(tunnel->relay);
      continue;
    }
    entry.round_trip.reset();
    const bool planned = told_ && std::ranges::count(told_->peers, id, &MeshPeer::node) != 0;
    const bool awaited = planned ? tunnel == nullptr || !tunnel->tested : host.record == nullptr;
    entry.route = awaited ? LinkEntry::Route::kUntested : LinkEntry::Route::kDown;
    if (!awaited && ways_.fault.empty() &&
        (host.member->state != MemberState::kSuspect || entry.crosses_nat))
      report.warn_here("tunnel_down", name,
                       "the WireGuard tunnel to " + name + " is down: " + why_down(host), name);
  }
  report_only_relays(ctx_.catalog, present, report);
  std::ranges::sort(report.links, {}, &LinkEntry::node);
  std::ranges::sort(opted_out);
  std::ranges::sort(encrypting);
  if (!opted_out.empty() && !encrypting.empty())
    report.warn("mixed_encryption", {},
                "overlay.encrypt is `per-network` on " + listed(opted_out) + ", but not on " +
                    listed(encrypting) +
                    ". Traffic is clear text only if both of its hosts have that setting; use "
                    "the same on every host");
}

}  // namespace kith
