#include "failover/draft_forecast.h"

#include <algorithm>
#include <limits>

namespace kith {
namespace {

/// The records that the hosts would publish.
class Deployed {
 public:
  explicit Deployed(const FailoverInput& draft)
      : view(draft.view), storage(draft.storage), assignment_(draft.assignment) {
    storage.transfers.clear();
    for (StorageView::Host& host : storage.hosts) {
      const std::string name = host.node != nullptr  ? host.node->name
                               : host.doc != nullptr ? host.doc->name
                                                     : host.copies->name;
      host.doc =
          &(docs_[host.id] = host.doc != nullptr ? *host.doc : StorageDoc{host.id, name, {}, {}});
      host.copies =
          &(copies_[host.id] = host.copies != nullptr ? *host.copies : CopiesDoc{host.id, name});
    }
  }

  void start_tasks(const ServiceDoc& doc) {
    std::erase_if(view.seats, [&](const Seat& seat) { return seat.slot.service == doc.name; });
    const auto stored = std::ranges::find_if(
        storage.services, [&](const auto& one) { return one.doc->name == doc.name; });
    if (stored != storage.services.end()) stored->tasks.clear();
    for (const SlotTarget& slot : assignment_.services.at(doc.name).slots) {
      if (slot.target.none()) continue;
      view.seats.push_back({slot.slot, slot.target, doc.id, doc.generation, 1, true, false, {}});
      if (stored == storage.services.end()) continue;
      stored->tasks.push_back({slot.slot.index, slot.target, true, 1});
      const auto report = stored->reports.find(slot.target);
      for (const StorageNeed& need : stored->needs->items) {
        const auto* found =
            report == stored->reports.end() ? nullptr : report->second->find(need.item);
        const Presence presence = found != nullptr ? found->presence : Presence::kUnknown;
        if (need.data && (need.slot == 0 || need.slot == slot.slot.index) &&
            presence != Presence::kShared)
          docs_.at(slot.target).items[need.item] = {
              presence == Presence::kFile ? presence : Presence::kData, kUsedLast};
      }
    }
  }

  /// Every other host gets a copy. The plan takes only one that could run the set.
  void copy_data(const CopySet& set) {
    const SlotTarget* slot = assignment_.find(set.slot());
    if (slot == nullptr || slot->target.none()) return;
    for (auto& [host, doc] : copies_) {
      PublishedCopy record{.copy = {.round = 1}, .since = set.since};
      record.copy.rank.generation = set.highest.generation + 1;
      if (host == slot->target) {
        record.copy.role = CopyRole::kPrimary;
        for (const NodeView& node : view.nodes)
          if (node.id != host) record.standbys[node.id] = StandbyState::kCurrent;
      }
      for (const StorageItem& item : set.items) doc.copies[item] = record;
      doc.troubles.erase(set.name());
    }
  }

  PlacementView view;
  StorageView storage;

 private:
  static constexpr uint64_t kUsedLast = std::numeric_limits<uint64_t>::max();

  const Assignment& assignment_;
  std::map<NodeId, StorageDoc> docs_;
  std::map<NodeId, CopiesDoc> copies_;
};

}  // namespace

Forecasts forecast_draft(const FailoverInput& draft, const std::set<std::string>& services) {
  Deployed deployed(draft);
  for (const ServiceDoc& doc : draft.view.services)
    if (services.contains(doc.name) && !is_scheduled(doc.spec)) deployed.start_tasks(doc);
  put_in_order(deployed.view);
  const auto drafted = [&](const SlotKey& member) { return services.contains(member.service); };
  for (const CopySet& set : draft.plan.copy_sets)
    if (std::ranges::any_of(set.members, drafted)) deployed.copy_data(set);
  return forecast_services({deployed.view,
                            draft.ring,
                            draft.assignment,
                            deployed.storage,
                            draft.plan,
                            draft.entrances,
                            draft.voters,
                            {},
                            draft.anonymous_paths,
                            {},
                            {},
                            draft.devices,
                            draft.without_udp});
}

}  // namespace kith
