// Node: overlay networks: what should be on this host, and what is.

#include <algorithm>
#include <utility>

#include "node/node.h"
#include "state/ingress.h"

namespace kith {
namespace {

/// From Docker 28 a container that is reconnected to a network gets a random MAC address.
void take_reported_macs(const std::vector<HostContainer>& containers, Reconciler& reconciler) {
  std::map<std::string, std::vector<Attachment>> changed;
  reconciler.each_task([&](const TaskRecord& task) {
    const auto at = std::ranges::lower_bound(containers, task.container_id, {}, &HostContainer::id);
    if (at == containers.end() || at->id != task.container_id || !at->running) return;
    std::vector<Attachment> attachments = task.attachments;
    for (Attachment& published : attachments)
      for (const Attachment& reported : at->attachments)
        if (reported.network == published.network && reported.address == published.address)
          published.mac = reported.mac;
    if (attachments != task.attachments) changed[task.id] = std::move(attachments);
  });
  for (const auto& [id, attachments] : changed) reconciler.attached(id, attachments);
}

std::set<std::string> unreadable_networks(const Catalog& catalog) {
  std::set<std::string> names;
  for (const auto& [key, features] : catalog.unreadable())
    if (key.starts_with(kNetworkPrefix)) names.insert(key.substr(kNetworkPrefix.size()));
  return names;
}

}  // namespace

/// From the engine's names to ours; other networks are not told of.
void Node::name_attachments(std::vector<Attachment>& attachments,
                            const std::string& service) const {
  const auto doc = catalog_.services().find(service);
  std::erase_if(attachments, [&](Attachment& attachment) {
    const auto network = catalog_.networks().find(attachment.network);
    if (network == catalog_.networks().end()) return true;
    attachment.network = network->second->id;
    if (doc == catalog_.services().end()) return false;
    for (const NetworkRef& ref : doc->second->spec.networks)
      if (ref.target == attachment.network) attachment.aliases = ref.aliases;
    return false;
  });
}

HostEvent Node::named(HostEvent event) {
  auto* inventory = std::get_if<Inventory>(&event);
  if (inventory == nullptr) return event;
  unnamed_.clear();
  for (ContainerInfo& container : inventory->containers) {
    ContainerInfo listed = container;
    name_attachments(container.attachments, container.slot.service);
    if (container.attachments.size() < listed.attachments.size())
      unnamed_.push_back(std::move(listed));
  }
  return event;
}

/// After a lost or full disk containers are adopted before their networks are heard of.
void Node::name_the_adopted() {
  std::erase_if(unnamed_, [this](const ContainerInfo& listed) {
    std::vector<Attachment> attachments = listed.attachments;
    name_attachments(attachments, listed.slot.service);
    reconciler_.attached(listed.task_id, attachments);
    return attachments.size() == listed.attachments.size();
  });
  take_reported_macs(host_containers_, reconciler_);  // newer than those in `unnamed_`
}

std::set<std::string> Node::networks_needed() const {
  std::set<std::string> out;
  const auto add = [&](const std::vector<Attachment>& attachments) {
    for (const Attachment& one : attachments) out.insert(one.network);
  };
  for (const auto& [id, attachments] : allotted_) add(attachments);
  for (const Attaching& attaching : attaching_)
    for (const AttachWish& wish : attaching.wishes) out.insert(wish.network);
  // One of a task is listed for a moment longer than it is there; a host that leaves does not wait.
  for (const HostContainer& container : host_containers_)
    if (!leaving_ || container.task_id.empty()) add(container.attachments);
  for (const auto& [key, attachment] : moves_) out.insert(attachment.network);
  reconciler_.each_task([&](const TaskRecord& task) { add(task.attachments); });
  // A port of every host leads into it from every host.
  const bool ports = std::ranges::any_of(
      catalog_.services(), [](const auto& service) { return uses_ingress(service.second->spec); });
  if (ports && !leaving_ && network_by_id(catalog_.networks(), kIngressId))
    out.insert(std::string(kIngressId));
  return out;
}

/// The engine could not tell them this time.
void Node::keep_names(ContainerRecord& record) const {
  const auto mine = catalog_.containers().find(self());
  if (mine == catalog_.containers().end()) return;
  const auto before = mine->second.find(record.id);
  if (before == mine->second.end()) return;
  record.hostname = before->second->hostname;
  for (Attachment& attachment : record.attachments)
    if (const Attachment* was = attachment_to(before->second->attachments, attachment.network))
      attachment.aliases = was->aliases;
}

void Node::publish_containers(Now now) {
  ObservedEffects said;
  std::set<std::string> ids;
  for (const HostContainer& one : host_containers_) {
    if (!one.task_id.empty()) continue;
    ids.insert(one.id);
    ContainerRecord record{self(), one.id, one.name, one.hostname, one.running, one.attachments};
    if (one.hostname.empty()) keep_names(record);
    observed_.publish(container_key(self(), one.id), encode(record), now.mono, said);
  }
  if (const auto mine = catalog_.containers().find(self()); mine != catalog_.containers().end())
    for (const auto& [id, record] : mine->second)
      if (!ids.contains(id)) observed_.retract(container_key(self(), id), now.mono, said);
  apply(said, now);
}

/// Of an index that was lost: another host has these addresses now, or may give them any moment. Or
/// of another subnet, that the network had on one side of a partition only.
void Node::leave_lost_slices(Now now) {
  const auto lost = [&](const Attachment& attachment) {
    const auto network = network_by_id(catalog_.networks(), attachment.network);
    const auto slice = network ? slice_of(*network, *claim_.index()) : std::nullopt;
    return slice && attachment.address != Ipv4() && !slice->contains(attachment.address);
  };
  std::vector<std::string> tasks;
  reconciler_.each_task([&](const TaskRecord& task) {
    if (std::ranges::any_of(task.attachments, lost)) tasks.push_back(task.id);
  });
  ReconcileEffects effects;
  for (const std::string& id : tasks)
    reconciler_.replace(id, "its addresses are another host's now", now, effects);
  carry_out(effects, now);
  for (const HostContainer& container : host_containers_) {
    if (!container.task_id.empty()) continue;
    for (const Attachment& attachment : container.attachments) {
      const std::pair key(container.id, attachment.network);
      if (const auto at = moves_.find(key);
          at != moves_.end() && at->second.address == attachment.address)
        moves_.erase(at);
      if (!lost(attachment) || moves_.contains(key)) continue;
      const auto network = network_by_id(catalog_.networks(), attachment.network);
      auto given = give(*network, {attachment.network, {}, {}, attachment.aliases});
      if (!given) continue;
      moves_[key] = std::move(*given);
      overlay_dirty_ = true;
      // The engine can't tell a container of another resolver.
      if (!network->subnet.contains(attachment.address))
        note("network", "subnet", network->id, network->name,
             "container " + container.name + " on " + setup_.name + ": network " + network->name +
                 " has another subnet than it was made with, so it finds no names: make it anew",
             now);
    }
  }
}

void Node::overlay(const OverlayEvent& event, Now now, NodeEffects& out) {
  now_ = now;
  if (const auto* up = std::get_if<NetworkUp>(&event)) {
    networks_up_.insert_or_assign(up->id, up->mtu);
    network_faults_.erase(up->id);
  } else if (const auto* down = std::get_if<NetworkDown>(&event)) {
    networks_up_.erase(down->id);
    if (down->error.empty())
      network_faults_.erase(down->id);
    else
      network_faults_[down->id] = down->error;
  } else if (const auto* trouble = std::get_if<NetworkTrouble>(&event)) {
    network_faults_[trouble->id] = trouble->error;
  } else if (const auto* listed = std::get_if<HostContainers>(&event)) {
    host_containers_ = listed->containers;
    host_containers_listed_ = true;
    take_reported_macs(host_containers_, reconciler_);
    forget_attached();
    std::erase_if(moves_, [&](const auto& move) {
      return !std::ranges::binary_search(host_containers_, move.first.first, {},
                                         &HostContainer::id);
    });
    publish_containers(now);
    publish_info(now);
  } else if (const auto* routes = std::get_if<HostRoutes>(&event)) {
    host_routes_ = *routes;
    publish_info(now);
  } else if (const auto* addresses = std::get_if<AddressesLead>(&event)) {
    addresses_lead_ = addresses->lead;
  }
  dirty_ = overlay_dirty_ = true;
  drain(out);
}

/// False: what is there stays as it is. Before all that runs is known, what it needs would be taken
/// away.
bool Node::prepare_networks(Now now) {
  if (!setup_.has_engine) return false;
  if (left_clean()) {
    out_.overlay = HostOverlay{
        .local = setup_.address.host, .port = setup_.overlay.port, .networks = {}, .evict = true};
    return false;
  }
  forget_allotted();
  settle_attaching(now);
  if (!host_containers_listed_ || !reconciler_.inventory_listed() || !synced_ || !others_known_ ||
      !claim_.index())
    return false;
  leave_lost_slices(now);
  return true;
}

void Node::look_at_networks(Now now) {
  const bool ready = prepare_networks(now);
  const bool named = !catalog_.networks().empty() || !names_.networks().empty();
  // Without a network the host is told so once.
  const bool told =
      traffic_told_ && overlay_told_.networks.empty() && overlay_told_.unreadable.empty();
  if (named || (ready && !told)) {
    const OverlayView& view = overlay_feed_.view();
    if (overlay_feed_.update(catalog_, swim_, claim_.index(), addresses_lead_, now.mono)) {
      names_feed_.update(view, names_);
      overlay_dirty_ = true;
    }
    const auto needed_before = std::exchange(networks_needed_, networks_needed());
    if (networks_needed_ != needed_before) overlay_dirty_ = true;
    if (ready && std::exchange(overlay_dirty_, false)) {
      look_at_overlay(view);
      look_at_paths(view);
      look_at_traffic(view, now);
    }
  }
  serve_names();
}

void Node::look_at_overlay(const OverlayView& view) {
  const std::set<std::string>& needed = networks_needed_;
  std::set<std::string> unreadable = unreadable_networks(catalog_);
  if (needed.empty() && overlay_told_.networks.empty() && !overlay_told_.local.empty() &&
      unreadable == overlay_told_.unreadable)
    return;
  uint32_t mtu = host_routes_.mtu;
  for (const auto& [node, doc] : catalog_.roster())
    if (const NodeInfo* info = catalog_.info(node); info != nullptr && info->mtu >= kLeastMtu)
      mtu = mtu == 0 ? info->mtu : std::min(mtu, info->mtu);
  HostOverlay overlay = host_overlay(view, setup_.overlay, needed, mtu);
  overlay.unreadable = std::move(unreadable);
  for (HostNetwork& network : overlay.networks)
    for (const auto& [key, attachment] : moves_)
      if (attachment.network == network.id)
        network.moves.push_back(
            {key.first, attachment.address, attachment.mac, attachment.aliases});
  if (engine_.apart)
    for (HostNetwork& network : overlay.networks)
      network.fault =
          "network " + network.name +
          ": this host's Docker is rootless, or Docker Desktop: its containers are in a "
          "network namespace of their own, and overlay networks and published ports "
          "need a Docker that root runs";
  if (overlay == overlay_told_) return;
  for (const HostNetwork& network : overlay_told_.networks)
    if (!needed.contains(network.id)) {
      networks_up_.erase(network.id);
      network_faults_.erase(network.id);  // whoever wants it next has it tried again
    }
  overlay_told_ = overlay;
  out_.overlay = std::move(overlay);
}

std::vector<NetworkEntry> Node::networks() const {
  struct Usage {
    size_t index = 0;  ///< in `out`
    std::set<NodeId> peers;
  };
  std::map<std::string_view, Usage> by_id;
  std::vector<NetworkEntry> out;
  const auto vnis = settle_vnis(catalog_.networks());
  for (const auto& [name, doc] : catalog_.networks()) {
    NetworkEntry entry;
    entry.doc = *doc;
    entry.version_index = index_of(docs_, network_key(name));
    if (const auto at = vnis.find(doc->id); at != vnis.end()) entry.vni = at->second;
    if (const auto at = network_faults_.find(doc->id); at != network_faults_.end())
      entry.fault = at->second;
    by_id[doc->id].index = out.size();
    out.push_back(std::move(entry));
  }
  const auto add = [&](const NodeId& node, const std::vector<Attachment>& attachments,
                       const std::string& container, const std::string& name) {
    if (work_.hidden(node)) return;
    for (const Attachment& one : attachments) {
      const auto at = by_id.find(one.network);
      if (at == by_id.end()) continue;
      at->second.peers.insert(node);
      if (node == self() && !container.empty())
        out[at->second.index].containers.push_back({container, name, one.address, one.mac});
    }
  };
  for (const auto& [node, tasks] : catalog_.tasks())
    for (const auto& [id, task] : tasks)
      if (const TaskRecord& record = *task.record; !record.attachments.empty())
        add(node, record.attachments, record.container_id, record.slot.text() + "." + id);
  for (const auto& [node, containers] : catalog_.containers())
    for (const auto& [id, container] : containers)
      if (container->running) add(node, container->attachments, id, container->name);
  for (const auto& [id, usage] : by_id)
    for (const NodeId& node : usage.peers)
      if (const NodeInfo* info = catalog_.info(node))
        out[usage.index].peers.push_back({info->name, info->host_address});
  return out;
}

}  // namespace kith
