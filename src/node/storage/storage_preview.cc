#include "node/storage/storage_preview.h"

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "failover/draft_forecast.h"
#include "failover/policy.h"
#include "failover/shared_writers.h"
#include "failover/storage_groups.h"
#include "node/store/failover_input.h"
#include "node/store/listed_volumes.h"
#include "node/store/storage_draft.h"
#include "node/store/storage_needs.h"
#include "placement/explain.h"

namespace kith {
namespace {

Result<ServiceDoc> doc_after(const Context& ctx, const std::string& spec_json, int64_t order) {
  auto spec = parse_service_spec(spec_json);
  if (!spec) return fail(spec.error());
  const auto known = ctx.catalog.services().find(spec->name);
  const ServiceDoc* before = known == ctx.catalog.services().end() ? nullptr : known->second.get();
  ServiceDoc doc = before != nullptr ? *before : ServiceDoc{};
  if (before == nullptr) {
    doc.id = docker_id_from(as_bytes(spec->name));
    doc.name = spec->name;
    doc.created = {ctx.now.wall.ms + order};
  }
  doc.spec = std::move(*spec);
  apply_shared_writer(doc);
  if (before != nullptr && !is_pinned(before->spec) && is_pinned(doc.spec)) {
    doc.homes.clear();
    doc.storage.tentative.clear();
  }
  doc.spec_json = spec_json;
  if (needs_differ(storage_needs(doc), before)) {
    doc.storage.origin = ctx.self();
    ++doc.generation;  // its tasks are outdated, so they move if their host lacks something
  }
  if (!storage_needs(doc).empty()) list_expected_volumes(doc, ctx.catalog, ctx.work);
  // A global job runs on the nodes that were there when its run began.
  if (is_job(doc.spec)) doc.rollout.stamp.value = UINT64_MAX;
  doc.run = nullptr;
  // A host that is up would choose again for a slot that has not run.
  if (const ServiceStorage* storage = ctx.work.storage().find(doc.name))
    for (const auto& [index, slot] : storage->slots)
      if (slot.tentative && slot.waits && !ctx.work.hidden(slot.home)) {
        doc.homes.erase(index);
        doc.storage.tentative.erase(index);
      }
  return doc;
}

/// Docker keeps using an existing volume, whatever the new spec says of it.
Reason dropped_options(const Context& ctx, const ServicePreview& preview,
                       const StorageSurvey& survey) {
  const auto before = ctx.catalog.storage_needs().find(preview.name);
  for (const StorageNeed& need : preview.needs) {
    if (need.item.kind != StorageItem::Kind::kVolume) continue;
    const auto had_options = [&](const StorageNeed& old) {
      return old.item == need.item && !old.options.empty();
    };
    if (need.options.empty() && (before == ctx.catalog.storage_needs().end() ||
                                 std::ranges::none_of(before->second->items, had_options)))
      continue;
    for (const auto& [node, answer] : survey) {
      const auto facts = answer.items.find(need.item);
      if (facts == answer.items.end() || facts->second.presence == Presence::kMissing ||
          facts->second.options == need.options)
        continue;
      return {ReasonCode::kOtherVolumeOptions,
              {preview.name, 1, {}},
              ctx.catalog.name_of(node),
              {},
              need.item};
    }
  }
  return {};
}

/// Of several copies, the one that the stack's Compose project runs on here is the current one.
PlannedHomes adopted_homes(const NodeId& self, const StorageDraft& draft,
                           const StorageSurvey& survey) {
  PlannedHomes out;
  const auto here = survey.find(self);
  for (const ServiceDoc& doc : draft.docs()) {
    const auto stack = doc.spec.labels.find("com.docker.stack.namespace");
    const ServiceStorage* storage = draft.plan().find(doc.name);
    if (here == survey.end() || stack == doc.spec.labels.end() || storage == nullptr ||
        storage->wait_of(1).code != ReasonCode::kSeveralCopies)
      continue;
    const StorageItem& volume = storage->wait_of(1).item;
    for (const StorageUser& user : here->second.users)
      if (user.project == stack->second && user.service.empty() && user.state == "running" &&
          (covers(user.writes, volume) || covers(user.reads, volume)))
        out[doc.name][kAdoptedFrom] = self;
  }
  return out;
}

/// As if the single replicas on shared storage had run, and got their policy.
Forecasts forecasts_of(const Context& ctx, const StorageDraft& draft, const Assignment& placed,
                       const StorageSurvey& survey) {
  const StorageView storage = draft.storage();
  const StorageHosts hosts(storage);
  std::vector<ServiceDoc> docs = draft.docs();
  std::set<std::string> names;
  for (ServiceDoc& doc : docs) {
    names.insert(doc.name);
    const SlotTarget* slot = placed.find({doc.name, 1, {}});
    const auto host = slot == nullptr ? std::nullopt : hosts.find(slot->target);
    for (const StorageView::Service& service : storage.services) {
      if (service.doc->name != doc.name || !host || doc.shared_writer) continue;
      doc.shared_writer = shared_writer_on(hosts, service, *host);
      if (doc.shared_writer)
        doc.shared_writer->leased = gains_by_lease(hosts, storage, draft.plan(), service);
      apply_shared_writer(doc);
    }
  }
  const StorageDraft settled(ctx.catalog, ctx.work, std::move(docs), survey);
  const PlacementView view = settled.view();
  const Ring ring(view);
  return forecast_draft(
      failover_input(ctx, {view, ring, placed, settled.storage(), settled.plan()}), names);
}

/// Empty if storage has not decided on the slot's host. `first`: the plan before the homes were
/// chosen, since a later one no longer says what led to them.
std::string storage_reason(const SlotTarget& placed, const StoragePlan& plan,
                           const StoragePlan& first) {
  const ServiceStorage* storage = plan.find(placed.slot.service);
  if (storage == nullptr) return {};
  if (const auto own = storage->slots.find(placed.slot.index); own != storage->slots.end()) {
    const std::string& earlier = first.find(placed.slot.service)->slots.at(own->first).reason;
    return earlier.empty() ? own->second.reason : earlier;
  }
  // A task stays where it runs, also if a new one would prefer another host.
  const auto& hosts = storage->limits.hosts;
  return hosts && std::ranges::count(*hosts, placed.target) == 0 ? "" : storage->reason;
}

/// Empty if any host will do.
std::string slot_reason(const SlotTarget& placed, const StoragePlan& plan, const StoragePlan& first,
                        SlotExplainer& explainer) {
  if (std::string why = storage_reason(placed, plan, first); !why.empty()) return why;
  if (const auto why = explainer.explain(placed.slot); why && !why->choice.empty())
    return why->choice;
  for (const SlotKey& other : plan.group_of(placed.slot))
    if (other.service != placed.slot.service)
      return "it shares storage or a namespace with " + other.service;
  return {};
}

/// Each reason gets its hosts, unless all replicas have the same one.
std::string reason_of_all(const std::map<std::string, std::set<std::string>>& hosts_by_reason) {
  if (hosts_by_reason.size() == 1) return hosts_by_reason.begin()->first;
  std::vector<std::string> parts;
  for (const auto& [reason, hosts] : hosts_by_reason)
    if (!reason.empty())
      parts.push_back(listed({hosts.begin(), hosts.end()}) + " (" + reason + ")");
  std::ranges::sort(parts);
  return listed(parts);
}

}  // namespace

Result<std::vector<ServicePreview>> preview_services(const Context& ctx,
                                                     std::span<const std::string> specs,
                                                     const StorageSurvey& survey,
                                                     PlannedHomes& homes) {
  std::vector<ServiceDoc> docs;
  for (const std::string& spec : specs) {
    auto doc = doc_after(ctx, spec, static_cast<int64_t>(docs.size()));
    if (!doc) return fail(doc.error());
    docs.push_back(std::move(*doc));
  }
  StorageDraft draft(ctx.catalog, ctx.work, std::move(docs), survey);
  const StoragePlan reasons = draft.plan();
  const PlannedHomes adopted = adopted_homes(ctx.self(), draft, survey);
  draft.choose_homes(&adopted);
  draft.replan();
  const PlacementView view = draft.view();
  const Ring ring(view);
  const Assignment assignment = assign(view, ring);
  SlotExplainer explainer(view, ring, assignment);

  Forecasts forecasts = forecasts_of(ctx, draft, assignment, survey);

  std::vector<ServicePreview> out;
  for (size_t i = 0; i < draft.docs().size(); ++i) {
    const ServiceDoc& doc = draft.docs()[i];
    const ServiceStorage* storage = draft.plan().find(doc.name);
    ServicePreview& preview = out.emplace_back();
    preview.name = doc.name;
    preview.needs = draft.needs(i).items;
    homes.erase(doc.name);
    if (adopted.contains(doc.name)) homes[doc.name] = adopted.at(doc.name);
    const auto wait_for_storage = [&](const Reason& wait) {
      if (!wait.lasting() || preview.storage_fault) return;
      preview.waits = wait.text();
      preview.storage_fault = wait;
    };
    const std::vector<SlotTarget>& slots = assignment.services.at(doc.name).slots;
    std::map<std::string, std::set<std::string>> hosts_by_reason;
    for (const SlotTarget& slot : slots) {
      // One replica speaks for its host.
      if (!slot.target.none() && std::ranges::count(preview.hosts, slot.target) == 0)
        hosts_by_reason[slot_reason(slot, draft.plan(), reasons, explainer)].insert(
            ctx.catalog.name_of(slot.target));
      if (!slot.target.none()) preview.hosts.push_back(slot.target);
      if (storage != nullptr && (slot.target.none() || !storage->slots.empty()))
        wait_for_storage(storage->wait_of(slot.slot.index));
      if (slot.target.none() && preview.waits.empty())
        if (const auto why = explainer.explain(slot.slot)) preview.waits = why->error;
    }
    if (!draft.needs(i).copies.project.empty() && !preview.hosts.empty())
      homes[doc.name][1] = preview.hosts.front();
    const ServiceForecast& forecast = forecasts[doc.name];
    preview.survival = to_string(forecast.survival);
    if (forecast.survival > Survival::kYes) preview.after_loss = forecast.reason.text();
    preview.reason = reason_of_all(hosts_by_reason);
    if (storage == nullptr) continue;
    if (slots.empty() && is_global(doc.spec)) wait_for_storage(storage->waits);
    wait_for_storage(dropped_options(ctx, preview, survey));
    if (const auto shared = std::ranges::find_if(
            preview.needs, [](const StorageNeed& need) { return need.data && need.slot == 0; });
        storage->own_copies && shared != preview.needs.end())
      preview.reason = "each host has its own " + shared->item.text();
    for (const auto& [index, slot] : storage->slots)
      if ((slot.tentative || adopted.contains(doc.name)) && !slot.home.none())
        homes[doc.name][index] = slot.home;
  }
  return out;
}

}  // namespace kith
