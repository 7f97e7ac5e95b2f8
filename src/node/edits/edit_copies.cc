#include "node/edits/edit_copies.h"

#include <algorithm>
#include <deque>

#include "failover/copy_moves.h"
#include "node/store/storage_needs.h"
#include "node/store/storage_view.h"
#include "projects/promotions.h"

namespace kith {

namespace {

/// Fails if the target would show the data to its other users. The way home does not wait for that.
/// A reinstalled home has only its name in common with the first.
Status check_private(const CopySet& set, const TransferDoc& move, const Catalog& catalog) {
  const auto source = catalog.copies().find(move.from);
  if (move.mode != TransferDoc::Mode::kCarry || source == catalog.copies().end() ||
      catalog.name_of(move.to) == set.home)
    return {};
  for (const ExposedCopy& copy : source->second->exposed)
    if (copy.standby == move.to && std::ranges::count(move.items, copy.item) != 0)
      return fail(ErrorCode::kConflict, "nothing was moved to " + catalog.name_of(move.to) + ": " +
                                            copy.why + ". kith notices that within 30 s");
  return {};
}

}  // namespace

Result<std::optional<Drafted>> draft_transfer(const MoveSlot& edit, const Catalog& catalog,
                                              const Work& work,
                                              const std::vector<ServiceDoc>& listed) {
  std::deque<StorageNeeds> needs;
  std::vector<StorageView::Service> drafts;
  for (const ServiceDoc& doc : listed)
    drafts.push_back({&doc, &needs.emplace_back(storage_needs(doc))});
  // The last reconcile pass may not have seen the edit before this one.
  const StorageView view = storage_view(catalog, work.nodes(), drafts);
  const StoragePlan plan = plan_storage(view);
  MoveWish wish{edit.slot, edit.to, edit.no_copy, {}, edit.leaves};
  std::vector<SlotKey> group = plan.group_of(edit.slot);
  group.push_back(edit.slot);
  for (const std::string& name : edit.binds) {
    const size_t before = wish.binds.size();
    for (const SlotKey& member : group)
      std::ranges::move(binds_named(*catalog.services().at(member.service), name),
                        std::back_inserter(wish.binds));
    if (wish.binds.size() == before || edit.no_copy)
      return fail(ErrorCode::kInvalid,
                  "--bind " + name +
                      (edit.no_copy
                           ? " contradicts --no-copy"
                           : ": " + Subject::of(edit.slot).text() +
                                 " binds no such folder or file, or it is a system "
                                 "folder such as / or /etc. Name a bind mount's source or target"));
  }
  auto transfer = plan_transfer(view, plan, wish);
  if (!transfer) return fail(transfer.error());
  const CopySet* set = plan.copy_set_of(edit.slot);
  const bool by_kith = edit.for_link || edit.for_wish;
  if (by_kith && (!*transfer || (*transfer)->mode != TransferDoc::Mode::kCarry || set == nullptr ||
                  set->transfer))
    return fail(ErrorCode::kConflict,
                Subject::of(edit.slot).text() + " cannot move with all its writes now");
  if (!*transfer) return std::nullopt;
  if (set != nullptr && !by_kith)
    if (Status hidden = check_private(*set, **transfer, catalog); !hidden)
      return fail(hidden.error());
  (*transfer)->for_link = edit.for_link;
  (*transfer)->for_wish = edit.for_wish;
  (*transfer)->to_unlinked = !by_kith && set != nullptr && set->unlinked.contains(edit.to);
  const std::string body = to_json(**transfer);
  return Drafted{transfer_key((*transfer)->slot), false, body, body};
}

std::optional<ActionRecord> record_discards(const MoveSlot& edit, const Catalog& catalog,
                                            const DocStore& docs, const Work& work,
                                            const NodeId& self, WallTime now) {
  const StorageView view = storage_view(catalog, work.nodes(), {});
  const auto lost = discarded_writes(view, plan_storage(view), {edit.slot, edit.to, edit.no_copy},
                                     work.view().services);
  if (!lost) return std::nullopt;
  const Document* before = docs.find(action_key(kDiscardsAction, self));
  Promotions all = before == nullptr ? Promotions{} : promotions_in(before->body);
  std::erase_if(all, [&](const auto& one) { return !catalog.services().contains(one.first); });
  for (const auto& [service, host] : lost->services) all[service] = {.from = host, .at_ms = now.ms};
  return ActionRecord{kDiscardsAction, self, to_json(std::move(all))};
}

Result<Drafted> draft_alone(const StartAlone& edit, const Catalog& catalog, const Work& work,
                            const NodeId& self) {
  const StorageView view = storage_view(catalog, work.nodes(), {});
  const StoragePlan plan = plan_storage(view);
  const auto promotion = plan_alone_start(view, plan, edit.slot, self);
  if (!promotion) return fail(promotion.error());
  CopiesDoc doc = catalog.copies().contains(self) ? *catalog.copies().at(self)
                                                  : CopiesDoc{self, catalog.name_of(self)};
  for (const SlotKey& member : plan.copy_set_of(edit.slot)->members) {
    AloneStart& start = doc.alone[catalog.services().at(member.service)->id];
    start = {*promotion ? (*promotion)->decisions : start.decisions + 1};
  }
  Drafted out{copies_key(self), false, to_json(doc), {}};
  if (*promotion) out.with.push_back({transfer_key(edit.slot), false, to_json(**promotion), {}});
  return out;
}

Drafted draft_copies(CopiesDoc doc, const Catalog& catalog) {
  if (const auto stored = catalog.copies().find(doc.node); stored != catalog.copies().end())
    for (const auto& [service, start] : stored->second->alone)
      if (!start.ended && doc.alone[service].decisions < start.decisions)
        doc.alone[service] = start;
  return {copies_key(doc.node), false, to_json(doc), {}};
}

Result<Drafted> draft_end(const EndTransfer& edit, const Catalog& catalog) {
  const auto at = catalog.transfers().find(transfer_key(edit.slot));
  if (at == catalog.transfers().end() || at->second->decisions != edit.decisions)
    return fail(ErrorCode::kConflict,
                "another move of " + Subject::of(edit.slot).text() + " has replaced this one");
  TransferDoc doc = *at->second;
  doc.refused = edit.refused;
  if (edit.came_home) doc.chosen = {};
  return Drafted{
      at->first, edit.refused.empty(), edit.refused.empty() ? "" : to_json(doc), {}, true};
}

std::vector<Drafted> forget_copy(const ForgetStorage& edit, const Catalog& catalog) {
  const auto at = catalog.copies().find(edit.node);
  if (at == catalog.copies().end()) return {};
  CopiesDoc doc = *at->second;
  if (doc.copies.erase(edit.item) +
          std::erase_if(doc.kept,
                        [&](const KeptCopy& kept) { return kept.name() == edit.item.name; }) ==
      0)
    return {};
  return {Drafted{copies_key(edit.node), false, to_json(doc), {}}};
}

}  // namespace kith
