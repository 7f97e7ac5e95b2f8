#include "node/networks/network_controller.h"

#include <algorithm>
#include <utility>

#include "node/edits/edit.h"
#include "node/edits/edit_addresses.h"
#include "node/engine_state.h"
#include "node/self_record.h"
#include "node/store/replica.h"
#include "overlay/plan/engine_name.h"
#include "overlay/plan/isolation.h"
#include "state/ingress.h"

namespace kith {
namespace {

/// From Docker 28 a container that is reconnected to a network gets a random MAC address.
void take_reported_macs(const std::vector<HostContainer>& containers, LocalTasks& tasks) {
  std::map<std::string, std::vector<Attachment>> changed;
  tasks.each_task([&](const TaskRecord& task) {
    const auto at = std::ranges::lower_bound(containers, task.container_id, {}, &HostContainer::id);
    if (at == containers.end() || at->id != task.container_id || !at->running) return;
    std::vector<Attachment> attachments = task.attachments;
    for (Attachment& published : attachments)
      for (const Attachment& reported : at->attachments)
        if (reported.network == published.network && reported.address == published.address)
          published.mac = reported.mac;
    if (attachments != task.attachments) changed[task.id] = std::move(attachments);
  });
  for (const auto& [id, attachments] : changed) tasks.attached(id, attachments);
}

/// The VXLAN port of an encrypted network must not open before the guard that keeps clear text out.
void hold_unguarded(const Ways& ways, const HostOverlay& told, HostOverlay& overlay) {
  if (ways.guarded) return;
  const auto encrypted = [&](const HostNetwork& one) { return one.encrypted || ways.encrypts_all; };
  std::erase_if(overlay.networks, [&](const HostNetwork& network) {
    return encrypted(network) && ways.fault.empty() && !told.local.empty() &&
           std::ranges::count(told.networks, network.id, &HostNetwork::id) == 0;
  });
  for (HostNetwork& network : overlay.networks)
    if (encrypted(network))
      network.fault = "network " + network.name + ": this host cannot encrypt" +
                      (ways.fault.empty() ? " yet" : ": " + ways.fault);
}

std::set<std::string> unreadable_networks(const Catalog& catalog) {
  std::set<std::string> names;
  for (const auto& [key, features] : catalog.unreadable())
    if (key.starts_with(kNetworkPrefix)) names.insert(key.substr(kNetworkPrefix.size()));
  return names;
}

/// A network keeps the MTU that it was created with here. Behind a tunnel, its containers learn a
/// smaller one by ICMP.
void report_oversize(const Context& ctx, const HostNetworks& host, StatusReport& report) {
  const NodeInfo* smallest = nullptr;
  for (const auto& [node, entry] : ctx.catalog.roster())
    if (const NodeInfo* info = ctx.catalog.info(node);
        info != nullptr && node != ctx.self() && info->engine.present && info->mtu >= kLeastMtu &&
        !ctx.peers->ways().tunnelled(node) && (smallest == nullptr || info->mtu < smallest->mtu))
      smallest = info;
  if (smallest == nullptr) return;
  for (const auto& [id, mtu] : host.up)
    if (const auto doc = network_by_id(ctx.catalog.networks(), id); doc && !doc->encrypted())
      if (std::string text = oversize_text(*doc, ctx.setup.overlay, mtu, *smallest); !text.empty())
        report.warn_here("mtu_too_large", doc->name, std::move(text));
}

}  // namespace

NetworkController::NetworkController(Context& ctx, LocalTasks& tasks)
    : ctx_(ctx),
      tasks_(tasks),
      addresses_(ctx, tasks, host_),
      traffic_(ctx, host_, overlay_told_),
      names_(ctx),
      overlay_feed_(ctx_.self(), {ctx_.setup.name, ctx_.setup.address.host, {}, Liveness::kAlive}),
      floating_(ctx) {}

void NetworkController::document_changed(const std::string& key, const ServiceDoc* before, Now) {
  if (before != nullptr && !ctx_.catalog.services().contains(before->name))
    remember_addresses(*before);
  addresses_.document_changed(key);
  if (!key.starts_with(kNetworkPrefix)) return;
  lans_dirty_ = true;
  name_the_adopted();
}

void NetworkController::remember_addresses(const ServiceDoc& removed) {
  std::erase_if(former_, [&](const auto& one) { return one.first == removed.name; });
  if (former_.size() == kMaxFormerServices) former_.erase(former_.begin());
  former_.emplace_back(removed.name, removed.addresses);
}

/// Once encryption is turned off, nothing else would tell that these networks are the smaller size.
void NetworkController::keep_older_mtus(Now now) {
  constexpr Duration kAgain = std::chrono::seconds(10);
  const Ways& ways = ctx_.peers->ways();
  if (!ways.always_closed || !ways.new_fit_tunnels || !ctx_.life.synced ||
      now.mono < keep_mtus_at_ ||
      std::ranges::any_of(ctx_.members.peers(),
                          [this](const Peer& peer) { return peer.id < ctx_.self(); }))
    return;
  keep_mtus_at_ = now.mono + kAgain;
  for (const auto& [name, network] : ctx_.catalog.networks())
    if (!network->fits_tunnels) ctx_.edits.submit(KeepNetworkMtu{network->id});
}

void NetworkController::before_pass(Now now) {
  addresses_.claim_index(now);
  addresses_.move_displaced_network(now);
  keep_older_mtus(now);
  if (floating_.expire(now)) ctx_.pass.request();
  if (!traffic_.expire(now)) return;
  ctx_.pass.request();
  overlay_dirty_ = true;
}

Instant NetworkController::next_deadline() const {
  return std::min(
      {addresses_.next_deadline(), traffic_.next_deadline(), floating_.next_deadline()});
}

/// A task of internal networks has its default route on the ingress, so it starts only when the
/// kernel has closed that route.
Result<bool> NetworkController::prepare_start(StartTask& start) {
  const Result<bool> ready = addresses_.add_networks(start);
  if (!ready || !*ready || start.networks.size() < 2) return ready;
  const auto spec = parse_service_spec(start.spec_json);
  if (!spec || !is_confined(*spec, ctx_.catalog.networks())) return true;
  std::set<Ipv4> addresses;
  for (const TaskNetwork& network : start.networks) addresses.insert(network.attachment.address);
  if (std::exchange(confining_[start.task_id], addresses) != addresses) {
    overlay_dirty_ = true;
    ctx_.pass.request();
  }
  if (host_.rules && std::ranges::includes(host_.rules->confined, addresses)) return true;
  start.fault = "the firewall rules for its internal networks were not written; see `kith doctor`";
  return false;
}

std::set<Ipv4> NetworkController::settle_confining() {
  std::set<Ipv4> addresses;
  if (confining_.empty()) return addresses;
  auto before = std::exchange(confining_, {});
  tasks_.each_task([&](const TaskRecord& task) {
    if (task.state <= TaskState::kRunning) confining_.insert(before.extract(task.id));
  });
  if (!before.empty()) overlay_dirty_ = true;
  for (const auto& [task, its] : confining_) addresses.insert(its.begin(), its.end());
  return addresses;
}

bool NetworkController::inventory_listed(Now now) const {
  return host_.containers_listed || now.mono >= ctx_.engine.grace_until();
}

void NetworkController::describe(NodeInfo& info) {
  info.routes = host_.routes.routes;
  info.mtu = host_.routes.mtu;
  floating_.describe(info);
  traffic_.describe(info);
  if (const auto fault = host_.faults.find(""); fault != host_.faults.end())
    info.unfit.push_back({{}, fault->second});
}

void NetworkController::describe_drafting(Drafting& host) const {
  host.former = &former_;
  host.fits_tunnels = ctx_.peers->ways().new_fit_tunnels;
  host.containers_known = !ctx_.setup.has_engine || host_.containers_listed;
}

void NetworkController::report(StatusReport& report) const {
  for (const auto& [id, fault] : host_.faults)
    if (!id.empty()) report.warn_here("network_failed", id, fault);
  report_oversize(ctx_, host_, report);
  floating_.report(report);
  traffic_.report(report);
  for (std::string& text : address_warnings(ctx_.catalog))
    report.warn("address_unusable", {}, std::move(text));
  if (addresses_.none_free())
    report.warn_here(
        "no_node_index", {},
        "no node index is free for this host, so it has no part of any overlay network: "
        "`kith node rm` hosts that are gone for good; for up to " +
            std::to_string(kMaxIndex) + " hosts, raise overlay.node_prefix on every host");
}

/// From the engine's names to ours; other networks are not told of.
void NetworkController::name_attachments(std::vector<Attachment>& attachments,
                                         const std::string& service) const {
  const auto doc = ctx_.catalog.services().find(service);
  std::erase_if(attachments, [&](Attachment& attachment) {
    const auto network = ctx_.catalog.networks().find(overlay_name(attachment.network));
    if (network == ctx_.catalog.networks().end()) return true;
    attachment.network = network->second->id;
    if (doc == ctx_.catalog.services().end()) return false;
    for (const NetworkRef& ref : doc->second->spec.networks)
      if (ref.target == attachment.network) attachment.aliases = ref.aliases;
    return false;
  });
}

void NetworkController::host_event(HostEvent& event, Now) {
  if (std::holds_alternative<EngineUp>(event)) overlay_dirty_ = true;
  auto* inventory = std::get_if<Inventory>(&event);
  if (inventory == nullptr) return;
  unnamed_.clear();
  for (ContainerInfo& container : inventory->containers) {
    ContainerInfo listed = container;
    name_attachments(container.attachments, container.slot.service);
    if (container.attachments.size() < listed.attachments.size())
      unnamed_.push_back(std::move(listed));
  }
}

/// After a lost or full disk containers are adopted before their networks are heard of.
void NetworkController::name_the_adopted() {
  std::erase_if(unnamed_, [this](const ContainerInfo& listed) {
    std::vector<Attachment> attachments = listed.attachments;
    name_attachments(attachments, listed.slot.service);
    tasks_.attached(listed.task_id, attachments);
    return attachments.size() == listed.attachments.size();
  });
  take_reported_macs(host_.containers, tasks_);  // newer than those in `unnamed_`
}

/// The engine could not tell them this time.
void NetworkController::keep_names(ContainerRecord& record) const {
  const auto mine = ctx_.catalog.containers().find(ctx_.self());
  if (mine == ctx_.catalog.containers().end()) return;
  const auto before = mine->second.find(record.id);
  if (before == mine->second.end()) return;
  record.hostname = before->second->hostname;
  for (Attachment& attachment : record.attachments)
    if (const Attachment* was = attachment_to(before->second->attachments, attachment.network))
      attachment.aliases = was->aliases;
}

void NetworkController::publish_containers(Now now) {
  ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& said) {
    std::set<std::string> ids;
    for (const HostContainer& one : host_.containers) {
      if (!one.task_id.empty()) continue;
      ids.insert(one.id);
      ContainerRecord record{ctx_.self(),  one.id,      one.name,
                             one.hostname, one.running, one.attachments};
      if (one.hostname.empty()) keep_names(record);
      observed.publish(container_key(ctx_.self(), one.id), encode(record), now.mono, said);
    }
    if (const auto mine = ctx_.catalog.containers().find(ctx_.self());
        mine != ctx_.catalog.containers().end())
      for (const auto& [id, record] : mine->second)
        if (!ids.contains(id)) observed.retract(container_key(ctx_.self(), id), now.mono, said);
  });
}

void NetworkController::handle(const OverlayEvent& event, Now now) {
  if (const auto* up = std::get_if<NetworkUp>(&event)) {
    host_.up.insert_or_assign(up->id, up->mtu);
    host_.faults.erase(up->id);
    host_.suffixed.erase(up->id);
    if (up->suffixed) host_.suffixed.insert(up->id);
  } else if (const auto* down = std::get_if<NetworkDown>(&event)) {
    host_.up.erase(down->id);
    host_.suffixed.erase(down->id);
    if (down->error.empty())
      host_.faults.erase(down->id);
    else
      host_.faults[down->id] = down->error;
  } else if (const auto* trouble = std::get_if<NetworkTrouble>(&event)) {
    host_.faults[trouble->id] = trouble->error;
    if (trouble->id.empty() && trouble->error.empty()) host_.faults.erase(trouble->id);
    if (trouble->id.empty()) ctx_.self_record.publish(now);
  } else if (const auto* listed = std::get_if<HostContainers>(&event)) {
    host_.containers = listed->containers;
    host_.containers_listed = true;
    take_reported_macs(host_.containers, tasks_);
    addresses_.containers_listed();
    publish_containers(now);
    ctx_.self_record.publish(now);
  } else if (const auto* routes = std::get_if<HostRoutes>(&event)) {
    host_.routes = *routes;
    ctx_.self_record.publish(now);
  } else if (const auto* addresses = std::get_if<AddressesLead>(&event)) {
    addresses_lead_ = addresses->lead;
  } else if (const auto* rules = std::get_if<RulesWritten>(&event)) {
    host_.rules = *rules;
    ctx_.self_record.publish(now);
  } else if (const auto* reach = std::get_if<Reachability>(&event)) {
    overlay_feed_.reached(*reach);
  } else if (const auto* suffixed = std::get_if<SuffixedLans>(&event)) {
    host_.suffixed_lans = suffixed->names;
  } else if (const auto* lan = std::get_if<LanFacts>(&event)) {
    floating_.handle(*lan);
    ctx_.self_record.publish(now);
  }
  ctx_.pass.request();
  overlay_dirty_ = true;
}

/// False: what is there stays as it is. Before all that runs is known, what it needs would be taken
/// away.
bool NetworkController::prepare_networks(Now now) {
  if (!ctx_.setup.has_engine) return false;
  if (ctx_.life.left_clean()) {
    ctx_.out.overlay = HostOverlay{.local = ctx_.setup.address.host,
                                   .port = ctx_.setup.overlay.port,
                                   .networks = {},
                                   .evict = true};
    return false;
  }
  addresses_.forget_allotted();
  addresses_.settle_attaching(now);
  if (!host_.containers_listed || !tasks_.listed() || !ctx_.life.synced ||
      !ctx_.life.others_known || !addresses_.index())
    return false;
  if (overlay_told_.local.empty() && !ctx_.peers->ways().settled) return false;
  if (addresses_.leave_lost_slices(now)) overlay_dirty_ = true;
  return true;
}

void NetworkController::reconcile(Now now) {
  const bool ready = prepare_networks(now);
  const bool named = !ctx_.catalog.networks().empty() || !names_.zone().networks().empty();
  // Without a network the host is told so once.
  const bool told =
      traffic_.told() && overlay_told_.networks.empty() && overlay_told_.unreadable.empty();
  if (named || (ready && !told)) {
    const OverlayView& view = overlay_feed_.view();
    overlay_feed_.follow(ctx_.peers->ways());
    if (overlay_feed_.update(ctx_.catalog, ctx_.members, addresses_.index(), addresses_lead_,
                             now.mono)) {
      names_.update(view);
      overlay_dirty_ = true;
    }
    const auto needed_before = std::exchange(networks_needed_, addresses_.networks_needed());
    if (networks_needed_ != needed_before) overlay_dirty_ = true;
    const std::set<Ipv4> confining = settle_confining();
    if (ready && std::exchange(overlay_dirty_, false)) {
      look_at_overlay(view);
      traffic_.look_at_paths(view, now);
      traffic_.look_at_traffic(view, confining, now);
    }
  }
  names_.note_own_dns(addresses_.with_own_dns());
  names_.serve_names();
  look_at_lans();
  floating_.reconcile(ports_served(), now);
}

/// Before that, a floating address would lead to closed ports.
bool NetworkController::ports_served() const {
  const std::string ingress(kIngressId);
  return !networks_needed_.contains(ingress) || host_.faults.contains(ingress) ||
         (host_.up.contains(ingress) && traffic_.told());
}

void NetworkController::look_at_lans() {
  const bool gone = ctx_.life.left_clean();
  if (!ctx_.setup.has_engine || !ctx_.life.synced || (!std::exchange(lans_dirty_, false) && !gone))
    return;
  if (!unreadable_networks(ctx_.catalog).empty()) return;  // it might be taken for removed
  std::vector<LanNetwork> lans;
  for (const auto& [name, network] : ctx_.catalog.lans())
    if (!gone) lans.push_back({name, to_json(*network)});
  if (lans_told_ == lans) return;
  lans_told_ = lans;
  ctx_.out.lans = std::move(lans);
}

void NetworkController::look_at_overlay(const OverlayView& view) {
  const std::set<std::string>& needed = networks_needed_;
  std::set<std::string> unreadable = unreadable_networks(ctx_.catalog);
  if (needed.empty() && overlay_told_.networks.empty() && !overlay_told_.local.empty() &&
      unreadable == overlay_told_.unreadable)
    return;
  uint32_t mtu = host_.routes.mtu;
  for (const auto& [node, doc] : ctx_.catalog.roster())
    if (const NodeInfo* info = ctx_.catalog.info(node); info != nullptr && info->mtu >= kLeastMtu)
      mtu = mtu == 0 ? info->mtu : std::min(mtu, info->mtu);
  HostOverlay overlay = host_overlay(view, ctx_.setup.overlay, needed, mtu);
  overlay.unreadable = std::move(unreadable);
  hold_unguarded(view.ways, overlay_told_, overlay);
  for (HostNetwork& network : overlay.networks)
    for (const auto& [key, attachment] : addresses_.moves())
      if (attachment.network == network.id)
        network.moves.push_back(
            {key.first, attachment.address, attachment.mac, attachment.aliases});
  if (ctx_.engine.facts().apart)
    for (HostNetwork& network : overlay.networks)
      network.fault =
          "network " + network.name +
          ": this host's Docker is rootless, or Docker Desktop: its containers are in a "
          "network namespace of their own, and overlay networks and published ports "
          "need a Docker that root runs";
  if (overlay == overlay_told_) return;
  for (const HostNetwork& network : overlay_told_.networks)
    if (!needed.contains(network.id)) {
      host_.up.erase(network.id);
      host_.faults.erase(network.id);  // whoever wants it next has it tried again
    }
  overlay_told_ = overlay;
  ctx_.out.overlay = std::move(overlay);
}

std::vector<NetworkEntry> NetworkController::networks() const {
  struct Usage {
    size_t index = 0;  ///< in `out`
    std::set<NodeId> peers;
  };
  std::map<std::string_view, Usage> by_id;
  std::vector<NetworkEntry> out;
  const auto vnis = settle_vnis(ctx_.catalog.networks());
  for (const auto& [name, doc] : ctx_.catalog.networks()) {
    NetworkEntry entry;
    entry.doc = *doc;
    entry.suffixed = host_.suffixed.contains(doc->id);
    entry.version_index = index_of(ctx_.store.docs(), network_key(name));
    if (const auto at = vnis.find(doc->id); at != vnis.end()) entry.vni = at->second;
    if (const auto at = host_.faults.find(doc->id); at != host_.faults.end())
      entry.fault = at->second;
    by_id[doc->id].index = out.size();
    out.push_back(std::move(entry));
  }
  const auto add = [&](const NodeId& node, const std::vector<Attachment>& attachments,
                       const std::string& container, const std::string& name) {
    if (ctx_.work.hidden(node)) return;
    for (const Attachment& one : attachments) {
      const auto at = by_id.find(one.network);
      if (at == by_id.end()) continue;
      at->second.peers.insert(node);
      if (node == ctx_.self() && !container.empty())
        out[at->second.index].containers.push_back({container, name, one.address, one.mac});
    }
  };
  for (const auto& [node, tasks] : ctx_.catalog.tasks())
    for (const auto& [id, task] : tasks)
      if (const TaskRecord& record = *task.record; !record.attachments.empty())
        add(node, record.attachments, record.container_id, record.slot.text() + "." + id);
  for (const auto& [node, containers] : ctx_.catalog.containers())
    for (const auto& [id, container] : containers)
      if (container->running) add(node, container->attachments, id, container->name);
  for (const auto& [id, usage] : by_id)
    for (const NodeId& node : usage.peers)
      if (const NodeInfo* info = ctx_.catalog.info(node))
        out[usage.index].peers.push_back({info->name, info->host_address});
  for (const auto& [name, doc] : ctx_.catalog.lans()) {
    out.push_back({*doc, index_of(ctx_.store.docs(), network_key(name)), 0, {}, {}, {}});
    out.back().suffixed = host_.suffixed_lans.contains(name);
  }
  std::ranges::sort(out, {},
                    [](const NetworkEntry& one) { return std::string_view(one.doc.name); });
  return out;
}

}  // namespace kith
