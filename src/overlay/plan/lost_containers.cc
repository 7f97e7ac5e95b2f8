#include "overlay/plan/lost_containers.h"

#include <algorithm>
#include <span>

#include "base/hash.h"

namespace kith {
namespace {

std::span<const Attached> attached_on(const OverlayView& view, const NodeId& node) {
  const auto records = view.records.find(node);
  if (records == view.records.end()) return {};
  return records->second->attached;
}

auto attached_at(const OverlayView& view, const NodeId& node, Ipv4 address) {
  return std::ranges::equal_range(attached_on(view, node), address, {}, &Attached::address);
}

bool surely_runs(const Attached& one) {
  return one.running && !one.unconfirmed;
}

std::optional<Loss> reuse_of(const OverlayView& view, Ipv4 address) {
  if (std::ranges::any_of(attached_at(view, view.self, address), surely_runs))
    return Loss::kReusedHere;
  for (const auto& [node, host] : view.hosts)
    if (host.liveness == Liveness::kAlive &&
        std::ranges::any_of(attached_at(view, node, address), surely_runs))
      return Loss::kReused;
  return std::nullopt;
}

/// The tasks of dead hosts whose slot runs on a live one, by Attached::container.
std::set<uint64_t> replaced_tasks(const OverlayView& view, const std::set<NodeId>& dead) {
  std::multimap<SlotKey, uint64_t> lost;
  for (const auto& [node, records] : view.records)
    if (dead.contains(node))
      for (const auto& task : records->tasks) lost.emplace(task->slot, stable_hash(task->id));
  std::set<uint64_t> out;
  if (lost.empty()) return out;
  for (const auto& [node, records] : view.records) {
    const auto host = view.hosts.find(node);
    if (host == view.hosts.end() || host->second.liveness != Liveness::kAlive) continue;
    for (const auto& task : records->tasks) {
      if (task->state != TaskState::kRunning || records->unconfirmed.contains(task->id)) continue;
      for (auto [at, end] = lost.equal_range(task->slot); at != end; ++at) out.insert(at->second);
    }
  }
  return out;
}

bool ran_before(const RecordsByHost& before, const NodeId& node, const Attached& one) {
  const auto records = before.find(node);
  return records != before.end() &&
         std::ranges::any_of(std::ranges::equal_range(records->second->attached, one.address, {},
                                                      &Attached::address),
                             surely_runs);
}

/// Connections that a host relays or masquerades have the address of its bridge.
void add_bridge_of(const OverlayView& view, const NodeId& node, Ipv4 container, Loss loss,
                   LostAddresses& out) {
  const auto host = view.hosts.find(node);
  if (host == view.hosts.end() || !host->second.index) return;
  for (const auto& [name, network] : view.networks)
    if (const auto slice = slice_of(*network, *host->second.index);
        slice && network->subnet.contains(container))
      out[bridge_address(*slice)] = loss;
}

/// Docker deletes the conntrack entries of an address when a local container gets it. Nothing then
/// tells which connections to a virtual IP led there, so all of them are prompted.
void add_virtual_ips(const OverlayView& view, Ipv4 container, LostAddresses& out) {
  for (const auto& [name, network] : view.networks)
    if (network->subnet.contains(container))
      for (const auto& [service, address] : service_addresses(*network, view.services))
        out[address] = Loss::kReused;
}

}  // namespace

LostAddresses LostContainers::update(const OverlayView& view, Instant now) {
  LostAddresses out;
  find_ended(view, now);
  follow_hosts(view, now, out);
  judge(view, now, out);
  known_ = view.records;
  return out;
}

std::set<Ipv4> LostContainers::to_ping() const {
  std::set<Ipv4> out;
  for (const auto& [key, missing] : missing_) out.insert(std::get<Ipv4>(key));
  return out;
}

/// The kernel closes the connections of a container that stops, but not across a reboot or a
/// network partition.
void LostContainers::find_ended(const OverlayView& view, Instant now) {
  for (const auto& [node, before] : known_) {
    const auto after = view.records.find(node);
    if (node == view.self || (after != view.records.end() && after->second == before)) continue;
    for (const Attached& one : before->attached) {
      const auto runs_on = [&](const Attached& other) {
        return other.running && other.container == one.container;
      };
      if (one.running && std::ranges::none_of(attached_at(view, node, one.address), runs_on))
        missing_[{node, one.address, one.container}] = {Cause::kEnded, now + kPingEnded};
    }
  }
}

void LostContainers::follow_hosts(const OverlayView& view, Instant now, LostAddresses& out) {
  std::erase_if(dead_, [&](const NodeId& node) { return !view.hosts.contains(node); });
  std::erase_if(returned_, [&](const auto& one) { return now - one.second >= kBooting; });
  for (const auto& [node, host] : view.hosts) {
    const std::span<const Attached> attached = attached_on(view, node);
    if (host.liveness == Liveness::kDead) {
      if (attached.empty() || !dead_.insert(node).second) continue;
      for (const Attached& one : attached)
        if (one.running)
          missing_[{node, one.address, one.container}] = {Cause::kHostDead,
                                                          now + kWithoutReplacement};
      continue;
    }
    const bool back = dead_.erase(node) != 0;
    if (back) returned_[node] = now;
    if (!returned_.contains(node)) continue;
    for (const Attached& one : attached) {
      if (!surely_runs(one) || (!back && ran_before(known_, node, one))) continue;
      out[one.address] = Loss::kReused;
      add_bridge_of(view, node, one.address, Loss::kReused, out);
    }
  }
  std::erase_if(missing_, [&](const auto& one) {
    return one.second.cause == Cause::kHostDead && !dead_.contains(std::get<NodeId>(one.first));
  });
}

void LostContainers::judge(const OverlayView& view, Instant now, LostAddresses& out) {
  due_ = kNever;
  if (missing_.empty()) return;
  const std::set<uint64_t> replaced = replaced_tasks(view, dead_);
  const auto answers = [&](const Attached& one) {
    return view.reach.answering.contains(one.address) && !reuse_of(view, one.address);
  };
  std::erase_if(missing_, [&](const auto& one) {
    const auto& [node, address, container] = one.first;
    const Missing& missing = one.second;
    const bool ended = missing.cause == Cause::kEnded;
    const bool late = now >= missing.until;
    std::optional<Loss> loss = reuse_of(view, address);
    if (!loss && view.reach.unanswered.contains(address) &&
        (ended || late || replaced.contains(container))) {
      loss = Loss::kVacant;
    }
    if (loss == Loss::kVacant && !ended && std::ranges::none_of(attached_on(view, node), answers))
      add_bridge_of(view, node, address, Loss::kVacant, out);
    if (loss == Loss::kReusedHere) add_virtual_ips(view, address, out);
    if (!loss && ended && late) loss = Loss::kReused;
    if (loss)
      out[address] = *loss;
    else if (!late)
      due_ = std::min(due_, missing.until);
    return loss.has_value();
  });
}

}  // namespace kith
