#include "overlay/plan/isolation.h"

#include <algorithm>

#include "base/hash.h"
#include "overlay/plan/relay_ports.h"
#include "state/ingress.h"

namespace kith {
namespace {

class IsolationBuilder {
 public:
  IsolationBuilder(const OverlayView& view, const NetworkDoc& ingress)
      : view_(view), ingress_(ingress) {
    for (const auto& [name, network] : view.networks) networks_[network->id] = network.get();
    out_.hosts = {ingress.gateway, resolver_address(ingress)};
  }

  void add_host(const NodeId& node, const OverlayHost& host) {
    for (const auto& [id, network] : networks_)
      if (host.index && (id == ingress_.id || network->encrypted()))
        if (const auto slice = slice_of(*network, *host.index))
          out_.hosts.insert(bridge_address(*slice));
    for (const Ipv4 address : host.other_addresses)  // so that a host is never relayed to itself
      if (is_public_client(address)) out_.hosts.insert(address);
    const auto records = view_.records.find(node);
    if (records == view_.records.end()) return;
    for (const auto& task : records->second->tasks) {
      const auto on = std::ranges::find(task->attachments, ingress_.id, &Attachment::network);
      if (on == task->attachments.end() || !ingress_.subnet.contains(on->address)) continue;
      if (node != view_.self) out_.remote.insert(on->address);
      add_task(*task, on->address, node == view_.self);
    }
  }

  IngressIsolation finish() {
    std::erase_if(out_.peers, [&](const auto& group) { return !here_.contains(group.first); });
    return std::move(out_);
  }

 private:
  void add_task(const TaskRecord& task, Ipv4 address, bool local) {
    const auto join = [&](const std::string& network) {
      out_.peers[stable_hash(network)].insert(address);
      if (local) here_.insert(stable_hash(network));
    };
    bool confined = task.attachments.size() > 1;
    for (const Attachment& one : task.attachments) {
      if (one.network == ingress_.id) continue;
      const auto known = networks_.find(one.network);
      const NetworkDoc* network = known == networks_.end() ? nullptr : known->second;
      confined = confined && network != nullptr && network->internal;
      if (local || (network != nullptr && !network->encrypted())) join(one.network);
      if (local && network != nullptr && network->encrypted()) out_.encrypted.insert(address);
    }
    if (const auto service = view_.services.find(task.slot.service);
        service != view_.services.end())
      for (const NetworkRef& ref : service->second->spec.networks) {
        if (networks_.contains(ref.target)) continue;
        confined = false;  // a host-local or macvlan network
        if (local) join(ref.target);
      }
    if (confined)
      for (const Attachment& one : task.attachments) out_.confined.insert(one.address);
  }

  const OverlayView& view_;
  const NetworkDoc& ingress_;
  std::map<std::string_view, const NetworkDoc*> networks_;  ///< by id
  std::set<uint64_t> here_;  ///< groups of peers with a task of this host
  IngressIsolation out_;
};

}  // namespace

IngressIsolation isolation_of(const OverlayView& view, const NetworkDoc& ingress) {
  IsolationBuilder builder(view, ingress);
  for (const auto& [node, host] : view.hosts) builder.add_host(node, host);
  return builder.finish();
}

std::map<std::string, IngressContainer> ingress_containers(
    const std::vector<HostContainer>& containers) {
  std::map<std::string, IngressContainer> out;
  for (const HostContainer& container : containers) {
    const auto on = std::ranges::find(container.attachments, kIngressId, &Attachment::network);
    if (!container.running || container.sandbox.empty() || on == container.attachments.end())
      continue;
    IngressContainer& one = out[container.sandbox] = {on->mac, on->address};
    for (const Attachment& other : container.attachments)
      if (other.network != kIngressId) one.other_addresses.insert(other.address);
  }
  return out;
}

bool is_confined(const ServiceSpec& spec, const Networks& networks) {
  return uses_ingress(spec) && spec.networks.size() > 1 &&
         std::ranges::all_of(spec.networks, [&](const NetworkRef& ref) {
           const auto network = network_by_id(networks, ref.target);
           return ref.target == kIngressId || (network && network->internal);
         });
}

}  // namespace kith
