#include "node/store/storage_draft.h"

#include <algorithm>
#include <set>
#include <utility>

#include "node/store/storage_needs.h"
#include "node/store/storage_view.h"
#include "node/store/template_hosts.h"

namespace kith {
namespace {

StorageReport report_from(const ServiceDoc& doc, const StorageNeeds& needs,
                          const StorageAnswer& answer, const StorageDoc* remembered) {
  StorageReport report{doc.id, {}};
  for (const StorageNeed& need : needs.items)
    if (const auto facts = answer.items.find(need.item); facts != answer.items.end())
      report.entries.push_back(
          report_entry(need, facts->second, remembered ? remembered->find(need.item) : nullptr));
  std::ranges::sort(report.entries, {}, &StorageReport::Entry::item);
  return report;
}

NodeId planned_home(const PlannedHomes* planned, const SlotKey& slot) {
  if (planned == nullptr || !planned->contains(slot.service)) return {};
  const auto& homes = planned->at(slot.service);
  return homes.contains(slot.index) ? homes.at(slot.index) : NodeId{};
}

}  // namespace

StorageDraft::StorageDraft(const Catalog& catalog, const Work& work, std::vector<ServiceDoc> docs,
                           const StorageSurvey& survey)
    : catalog_(catalog), work_(work), docs_(std::move(docs)) {
  for (const ServiceDoc& doc : docs_) {
    const StorageNeeds& needs =
        needs_.emplace_back(storage_needs(doc, hosts_in_mounts(catalog, doc.spec)));
    auto& reports = reports_.emplace_back();
    for (const auto& [node, answer] : survey) {
      const auto remembered = catalog.storage().find(node);
      reports[node] =
          report_from(doc, needs, answer,
                      remembered == catalog.storage().end() ? nullptr : remembered->second.get());
    }
  }
  replan();
}

void StorageDraft::replan() {
  plan_ = plan_storage(storage());
}

StorageView StorageDraft::storage() const {
  std::vector<StorageView::Service> drafts;
  for (size_t i = 0; i < docs_.size(); ++i) {
    StorageView::Service& draft = drafts.emplace_back(StorageView::Service{&docs_[i], &needs_[i]});
    for (const auto& [node, report] : reports_[i]) draft.reports[node] = &report;
  }
  StorageView view = storage_view(catalog_, work_.nodes(), drafts);
  view.drafting = true;
  return view;
}

PlacementView StorageDraft::view() const {
  PlacementView view = work_.view();
  for (const ServiceDoc& doc : docs_) {
    std::erase_if(view.services, [&](const ServiceDoc& other) { return other.name == doc.name; });
    view.services.push_back(plan_.limited(doc));
  }
  put_in_order(view);
  return view;
}

/// Replicas without data choose their hosts separately, unless another service shares their
/// storage.
const std::vector<NodeId>& StorageDraft::choices_of(const SlotKey& slot) const {
  const auto& slots = plan_.find(slot.service)->slots;
  const SlotStorage& own = slots.at(slot.index);
  const SlotStorage& first = slots.begin()->second;
  const bool follows = own.choices.empty() && own.waits.passing() && first.home.none() &&
                       std::ranges::all_of(plan_.group_of(slot), [&](const SlotKey& other) {
                         return other.service == slot.service;
                       });
  return follows ? first.choices : own.choices;
}

PlacementView StorageDraft::view_for_choosing() const {
  PlacementView out = view();
  for (ServiceDoc& doc : out.services) {
    const ServiceStorage* storage = plan_.find(doc.name);
    const bool drafted = std::ranges::find(docs_, doc.name, &ServiceDoc::name) != docs_.end();
    if (!drafted || storage == nullptr || storage->slots.empty()) continue;
    std::set<NodeId> hosts;
    for (const auto& [index, slot] : storage->slots) {
      if (!slot.home.none()) continue;
      const std::vector<NodeId>& choices = choices_of({doc.name, index, {}});
      hosts.insert(choices.begin(), choices.end());
      if (!choices.empty()) doc.spec.storage.blocked.erase(index);
    }
    doc.spec.storage.hosts.emplace(hosts.begin(), hosts.end());
  }
  return out;
}

void StorageDraft::choose_homes(const PlannedHomes* planned) {
  const Assignment assignment = assign(view_for_choosing());
  for (ServiceDoc& doc : docs_) {
    const ServiceStorage* storage = plan_.find(doc.name);
    if (storage == nullptr) continue;
    for (const auto& [index, slot] : storage->slots) {
      if (doc.homes.contains(index)) continue;
      if (const NodeId adopted = planned_home(planned, {doc.name, kAdoptedFrom, {}});
          !adopted.none() && slot.waits.code == ReasonCode::kSeveralCopies) {
        doc.homes[index] = adopted;
        continue;
      }
      const SlotKey key{doc.name, index, {}};
      const std::vector<NodeId>& choices = choices_of(key);
      const SlotTarget* target = assignment.find(key);
      NodeId home = slot.home;
      if (const NodeId shown = planned_home(planned, key); home.none() && !work_.hidden(shown))
        home = shown;
      if (home.none() && !choices.empty() && target != nullptr && !target->target.none() &&
          !target->all_refused)
        home =
            std::ranges::binary_search(choices, target->target) ? target->target : choices.front();
      if (home.none()) continue;
      doc.homes[index] = home;
      if (slot.tentative) doc.storage.tentative[index] = home;
    }
  }
}

}  // namespace kith
