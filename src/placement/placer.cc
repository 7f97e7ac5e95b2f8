#include "placement/placer.h"

#include <algorithm>
#include <cassert>
#include <utility>

namespace kith {
namespace {

using SeatKey = std::tuple<const SlotKey&, const NodeId&, const uint64_t&>;

SeatKey key_of(const Seat& seat) {
  return {seat.slot, seat.node, seat.task};
}

bool before(const Seat& seat, const SeatKey& wanted) {
  return key_of(seat) < wanted;
}

/// Its slots are those from 1 on, whatever becomes of one.
bool counted(const ServiceDoc& doc) {
  return is_replicated(doc) && !is_job(doc.spec);
}

}  // namespace

NodeUse Placer::Ledger::use() const {
  const auto whole = [](Wide sum) {
    return static_cast<int64_t>(std::min(sum, Wide{std::numeric_limits<int64_t>::max()}));
  };
  NodeUse out;
  out.slots = slots;
  out.nano_cpus = whole(nano_cpus);
  out.memory_bytes = whole(memory_bytes);
  for (const auto& [kind, sum] : generic) out.generic.emplace(kind, whole(sum));
  for (const auto& [port, holders] : ports) out.ports.emplace(port, std::get<2>(*holders.begin()));
  return out;
}

Placer::Placer(PlacementView view, std::shared_ptr<RingMemory> rings)
    : view_(std::move(view)), rings_(std::move(rings)) {
  assert(in_order(view_));
  for (Seat& seat : view_.seats) services_[seat.slot.service].seats.push_back(std::move(seat));
  view_.seats = {};
}

const PlacementView& Placer::view() const {
  if (std::exchange(gathered_, true)) return view_;
  size_t count = 0;
  for (const auto& [name, service] : services_) count += service.seats.size();
  view_.seats.resize(count);  // written over, so that their texts keep their memory
  auto next = view_.seats.begin();
  for (const auto& [name, service] : services_) next = std::ranges::copy(service.seats, next).out;
  return view_;
}

const Ring& Placer::ring() const {
  if (!ring_) ring_ = rings_ ? rings_->ring(view_) : std::make_shared<const Ring>(view_);
  return *ring_;
}

void Placer::nodes_differ() {
  over_ = true;
  ring_.reset();
}

void Placer::set_node(NodeView node) {
  const auto known = find_node(view_, node.id);
  if (known && view_.nodes[*known] == node) return;
  ++changes_;
  if (!known) {
    nodes_differ();
    const auto at = std::lower_bound(
        view_.nodes.begin(), view_.nodes.end(), node.id,
        [](const NodeView& other, const NodeId& wanted) { return other.id < wanted; });
    view_.nodes.insert(at, std::move(node));
    return;
  }
  if (view_.nodes[*known].weight != node.weight) nodes_differ();
  if (!over_) {
    for (const Copy& copy : copies_on_[*known]) lift(*copy.service, copy.index);
    for (Named* const service : by_age_)
      if (service->doc != nullptr && is_global(*service->doc)) lift(*service);
  }
  view_.nodes[*known] = std::move(node);
  if (!over_) assigner_->eligibility.refresh(*known);
}

void Placer::set_nodes(std::vector<NodeView> nodes) {
  std::vector<NodeView*> fresh;
  for (NodeView& node : nodes) {
    if (find(node.id))
      set_node(std::move(node));
    else
      fresh.push_back(&node);
  }
  if (fresh.empty()) return;
  ++changes_;
  nodes_differ();
  std::vector<NodeView>& all = view_.nodes;
  size_t old = all.size();
  all.resize(old + fresh.size());
  for (size_t to = all.size(); !fresh.empty(); fresh.pop_back()) {
    while (old > 0 && fresh.back()->id < all[old - 1].id) all[--to] = std::move(all[--old]);
    all[--to] = std::move(*fresh.back());
  }
}

void Placer::remove_node(const NodeId& id) {
  const auto known = find_node(view_, id);
  if (!known) return;
  view_.nodes.erase(view_.nodes.begin() + *known);
  nodes_differ();
  ++changes_;
}

std::optional<ServiceDoc> Placer::extract_doc(const std::string& id) {
  const auto at = std::find_if(view_.services.begin(), view_.services.end(),
                               [&](const ServiceDoc& doc) { return doc.id == id; });
  if (at == view_.services.end()) return std::nullopt;
  lift(at->name);
  ServiceDoc doc = std::move(*at);
  view_.services.erase(at);
  return doc;
}

void Placer::set_service(ServiceDoc doc) {
  ++changes_;
  lift(doc.name);
  extract_doc(doc.id);
  const auto at = std::lower_bound(view_.services.begin(), view_.services.end(), doc,
                                   [](const auto& a, const auto& b) {
                                     return std::tie(a.created, a.id) < std::tie(b.created, b.id);
                                   });
  view_.services.insert(at, std::move(doc));
  if (!over_) bind_docs();
}

void Placer::remove_service(const std::string& id) {
  const auto doc = extract_doc(id);
  if (!doc) return;
  ++changes_;
  if (!over_) bind_docs();
}

/// The documents have moved in memory, and their names may be new, or nobody's any more.
void Placer::bind_docs() {
  by_age_.clear();
  for (auto& [name, service] : services_) service.doc = nullptr;
  std::set<const Named*> used;
  for (const ServiceDoc& doc : view_.services) {
    Named& service = services_[doc.name];
    by_age_.push_back(&service);
    used.insert(&service);
    if (!service.whole && service.doc == nullptr) service.doc = &doc;
  }
  std::erase_if(services_, [&](const auto& entry) {
    return entry.second.seats.empty() && !used.contains(&entry.second);
  });
}

void Placer::set_seat(Seat seat) {
  Named& service = services_[seat.slot.service];
  const auto at =
      std::lower_bound(service.seats.begin(), service.seats.end(), key_of(seat), before);
  const bool known = at != service.seats.end() && key_of(*at) == key_of(seat);
  if (known && *at == seat) return;
  ++changes_;
  gathered_ = false;
  if (!over_) lift(service, seat.slot.index);
  if (known) {
    *at = std::move(seat);
    return;
  }
  const auto node = find_node(view_, seat.node);
  if (!over_ && node) copies_on_[*node].push_back({&service, seat.slot.index});
  service.seats.insert(at, std::move(seat));
}

void Placer::remove_seat(const SlotKey& slot, const NodeId& node, uint64_t task) {
  const auto named = services_.find(slot.service);
  if (named == services_.end()) return;
  Named& service = named->second;
  const SeatKey key(slot, node, task);
  const auto at = std::lower_bound(service.seats.begin(), service.seats.end(), key, before);
  if (at == service.seats.end() || key_of(*at) != key) return;
  ++changes_;
  gathered_ = false;
  const auto known = find_node(view_, node);
  if (!over_) {
    lift(service, slot.index);
    if (known) {
      auto& copies = copies_on_[*known];
      const auto copy = std::find_if(copies.begin(), copies.end(), [&](const Copy& c) {
        return c.service == &service && c.index == slot.index;
      });
      *copy = copies.back();
      copies.pop_back();
    }
  }
  service.seats.erase(at);
}

void Placer::set_refusal(Refusal refusal) {
  const auto at = std::lower_bound(view_.refusals.begin(), view_.refusals.end(), refusal,
                                   [](const Refusal& a, const Refusal& b) {
                                     return std::tie(a.slot, a.node) < std::tie(b.slot, b.node);
                                   });
  const bool known =
      at != view_.refusals.end() && at->slot == refusal.slot && at->node == refusal.node;
  if (known && *at == refusal) return;
  ++changes_;
  if (known)
    *at = std::move(refusal);
  else
    view_.refusals.insert(at, std::move(refusal));
}

void Placer::remove_refusal(const SlotKey& slot, const NodeId& node) {
  const auto at = std::lower_bound(
      view_.refusals.begin(), view_.refusals.end(), std::tie(slot, node),
      [](const Refusal& a, const auto& wanted) { return std::tie(a.slot, a.node) < wanted; });
  if (at == view_.refusals.end() || at->slot != slot || at->node != node) return;
  ++changes_;
  view_.refusals.erase(at);
}

void Placer::lift(const std::string& name) {
  const auto at = services_.find(name);
  if (!over_ && at != services_.end()) lift(at->second);
}

void Placer::lift(Named& service) {
  if (service.whole) return;
  const ServiceDoc& doc = *service.doc;
  const auto at = assigner_->out.services.find(doc.name);
  const auto& slots = at->second.slots;
  for (uint32_t i = 0; i < slots.size(); ++i) {
    if (service.dirty.contains(i)) continue;
    SlotTarget target;
    target.slot = slots[i].slot;
    held_.clear();
    assigner_->seat_slot(doc, seats_at(service.seats, target.slot), target, i, held_);
    for (const Held& held : held_) book(doc, held, target.slot, true);
  }
  slots_ -= slots.size();
  assigner_->out.services.erase(at);
  service.dirty.clear();
  service.doc = nullptr;
  service.whole = true;
  service.unseated = false;
}

void Placer::lift(Named& service, uint32_t index) {
  if (service.whole) return;
  const ServiceDoc& doc = *service.doc;
  if (!counted(doc)) return lift(service);
  const auto& slots = assigner_->out.services.find(doc.name)->second.slots;
  if (index == 0 || index > slots.size() || !service.dirty.insert(index - 1).second) return;
  SlotTarget target;
  target.slot = slots[index - 1].slot;
  held_.clear();
  assigner_->seat_slot(doc, seats_at(service.seats, target.slot), target, index - 1, held_);
  for (const Held& held : held_) book(doc, held, target.slot, true);
}

void Placer::book(const ServiceDoc& doc, const Held& held, const SlotKey& slot, bool give_back) {
  Ledger& ledger = ledgers_[held.node];
  stale_[held.node] = 1;
  const auto change = [give_back](Wide& sum, int64_t part) {
    if (part > 0) sum = give_back ? sum - static_cast<Wide>(part) : sum + static_cast<Wide>(part);
  };
  change(ledger.nano_cpus, doc.spec.reservations.nano_cpus);
  change(ledger.memory_bytes, doc.spec.reservations.memory_bytes);
  for (const auto& [kind, count] : doc.spec.reservations.generic) {
    change(ledger.generic[kind], count);
    if (ledger.generic[kind] == 0) ledger.generic.erase(kind);
  }
  if (held.seated) ledger.slots = give_back ? ledger.slots - 1 : ledger.slots + 1;
  if (doc.spec.ports.empty()) return;
  for (const HostPort& port : Demand(doc.spec).ports) {
    auto& holders = ledger.ports[port];
    if (give_back) {
      holders.erase(holders.find({doc.created, doc.id, slot}));
    } else {
      holders.insert({doc.created, doc.id, slot});
    }
    if (holders.empty()) ledger.ports.erase(port);
  }
}

void Placer::start_over() {
  assigner_.emplace(view_, ring());
  ledgers_.assign(view_.nodes.size(), {});
  stale_.assign(view_.nodes.size(), 1);
  copies_on_.assign(view_.nodes.size(), {});
  slots_ = 0;
  over_ = false;
  for (auto& [name, service] : services_) {
    service.dirty.clear();
    service.whole = true;
    service.unseated = false;
    for (const Seat& seat : service.seats)
      if (const auto node = assigner_->index.find(seat.node))
        copies_on_[*node].push_back({&service, seat.slot.index});
  }
  bind_docs();
}

/// A service that was lifted whole, by the document that counts now.
void Placer::seat_again(const ServiceDoc& doc, Named& service) {
  held_.clear();
  if (!assigner_->seat(doc, service.seats, held_)) return;
  const auto& slots = assigner_->out.services.find(doc.name)->second.slots;
  for (const Held& held : held_) book(doc, held, slots[held.position].slot, false);
  service.whole = false;
  service.doc = &doc;
  service.unseated = std::any_of(slots.begin(), slots.end(),
                                 [](const SlotTarget& target) { return !target.seated; });
  slots_ += slots.size();
}

/// The slots that were lifted; and those that walked are as before they walked.
void Placer::seat_dirty(Named& service) {
  auto& slots = assigner_->out.services.find(service.doc->name)->second.slots;
  bool unseated = false;
  const auto again = [&](uint32_t i, bool charged) {
    SlotTarget target;
    target.slot = std::move(slots[i].slot);
    held_.clear();
    assigner_->seat_slot(*service.doc, seats_at(service.seats, target.slot), target, i, held_);
    if (!charged)
      for (const Held& held : held_) book(*service.doc, held, target.slot, false);
    unseated = unseated || !target.seated;
    slots[i] = std::move(target);
  };
  if (service.unseated)
    for (uint32_t i = 0; i < slots.size(); ++i)
      if (!slots[i].seated && !service.dirty.contains(i)) again(i, true);
  for (const uint32_t i : service.dirty) again(i, false);
  service.dirty.clear();
  service.unseated = unseated;
}

const Assignment& Placer::assignment() {
  if (over_ && view_.services.empty()) {  // no need of a ring, which is dear
    idle_.use.resize(view_.nodes.size());
    return idle_;
  }
  if (std::exchange(settled_, changes_) == changes_) return assigner_->out;
  if (over_) start_over();
  Assigner& assigner = *assigner_;
  for (const uint32_t node : assigner.taken) stale_[node] = 1;
  assigner.taken.clear();
  for (size_t i = 0; i < by_age_.size(); ++i) {
    Named& service = *by_age_[i];
    if (service.whole) {
      seat_again(view_.services[i], service);
    } else if (service.doc == &view_.services[i] && (service.unseated || !service.dirty.empty())) {
      seat_dirty(service);
    }
  }
  for (uint32_t node = 0; node < stale_.size(); ++node)
    if (stale_[node] != 0) assigner.out.use[node] = ledgers_[node].use();
  std::fill(stale_.begin(), stale_.end(), 0);
  assigner.set_bounds(slots_);
  for (size_t i = 0; i < by_age_.size(); ++i)
    if (by_age_[i]->unseated && by_age_[i]->doc == &view_.services[i])
      assigner.place_rest(view_.services[i]);
  assigner.place_by_priority();
  return assigner.out;
}

std::optional<uint32_t> Placer::place(const SlotKey& slot, const NodeId& node, uint32_t last) {
  if (over_) return std::nullopt;
  return kith::place(view_, assigner_->eligibility, assigner_->out, slot, node, last);
}

}  // namespace kith
