#include "node/networks/address_rights.h"

#include <algorithm>

#include "overlay/plan/small_subnet.h"

namespace kith {

AddressRights::AddressRights(const Context& ctx, const NetworkDoc& network, uint32_t index)
    : ctx_(ctx),
      network_(network),
      index_(index),
      reserved_(reserved_on_overlay(ctx.catalog.services(), network)) {}

const ServiceDoc* AddressRights::reserved_for(Ipv4 address) const {
  const auto at = reserved_.find(address);
  return at == reserved_.end() ? nullptr : at->second;
}

bool AddressRights::taken(Ipv4 address) const {
  return reserved_.contains(address) || (lends_slices(network_) && elsewhere().contains(address));
}

const std::map<Ipv4, NodeId>& AddressRights::elsewhere() const {
  if (elsewhere_) return *elsewhere_;
  elsewhere_.emplace();
  const auto add = [&](const NodeId& node, const std::vector<Attachment>& attachments) {
    if (node == ctx_.self() || !ctx_.catalog.roster().contains(node)) return;
    for (const Attachment& one : attachments) {
      if (one.network != network_.id) continue;
      NodeId& lowest = elsewhere_->try_emplace(one.address, node).first->second;
      lowest = std::min(lowest, node);
    }
  };
  for (const auto& [node, tasks] : ctx_.catalog.tasks())
    for (const auto& [id, task] : tasks) add(node, task.record->attachments);
  for (const auto& [node, containers] : ctx_.catalog.containers())
    for (const auto& [id, container] : containers) add(node, container->attachments);
  return *elsewhere_;
}

std::set<uint32_t> AddressRights::claimed() const {
  std::set<uint32_t> out;
  for (const auto& [node, claim] : ctx_.catalog.claims())
    if (ctx_.catalog.roster().contains(node)) out.insert(claim.index);
  return out;
}

std::vector<Ipv4Prefix> AddressRights::spare() const {
  std::vector<Ipv4Prefix> untouched;
  std::vector<Ipv4Prefix> shared;
  for (const Ipv4Prefix& slice : spare_slices(network_, claimed(), index_)) {
    const auto used = elsewhere().lower_bound(slice.base);
    (used != elsewhere().end() && slice.contains(used->first) ? shared : untouched)
        .push_back(slice);
  }
  untouched.insert(untouched.end(), shared.begin(), shared.end());
  return untouched;
}

std::vector<Ipv4> AddressRights::spare_addresses() const {
  std::set<uint32_t> hosts = claimed();
  const auto own = hosts.insert(index_).first;
  return borrowing_order(network_, static_cast<size_t>(std::distance(hosts.begin(), own)),
                         hosts.size());
}

/// Before the update that is replacing the service's task.
bool AddressRights::was_fixed(Ipv4 address, const std::string& service) const {
  const auto doc = ctx_.catalog.services().find(service);
  if (doc == ctx_.catalog.services().end()) return false;
  const auto previous = parse_service_spec(doc->second->previous_json);
  return previous && std::ranges::count(previous->networks, address, &NetworkRef::address) != 0;
}

bool AddressRights::may_keep(Ipv4 address, const std::string& service) const {
  const auto own = slice_of(network_, index_);
  if (!own) return true;  // it could be given no other
  if (!network_.subnet.contains(address)) return false;
  if (const ServiceDoc* owner = reserved_for(address)) return owner->name == service;
  if (own->contains(address)) return true;
  if (network_.small() ||
      (lends_slices(network_) && !claimed().contains(index_at(network_, address)))) {
    // Two hosts may borrow one address at the same moment, or on two sides of a partition.
    const auto other = elsewhere().find(address);
    return other == elsewhere().end() || ctx_.self() < other->second;
  }
  return was_fixed(address, service);
}

}  // namespace kith
