#include "api/storage/copies_api.h"

#include <algorithm>
#include <array>
#include <utility>

#include "api/error.h"
#include "api/exchange.h"
#include "api/filters.h"
#include "base/json.h"
#include "base/listed.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/copy_age.h"
#include "failover/copy_moves.h"
#include "failover/input.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "state/ingress.h"
#include "state/listed_images.h"

namespace kith {
namespace {

constexpr std::array kTransferModes = {"copy", "promote", "take"};

/// `part`: the link of the item's own part of a unit, and not their sum.
const CopyLink* sending(const CopierFacts& facts, const StorageItem& item, const NodeId& to,
                        bool part = false) {
  const auto at = std::ranges::find_if(facts.links, [&](const CopyLink& link) {
    return link.sends && link.peer == to && link.part == part &&
           std::ranges::binary_search(link.items, item);
  });
  return at == facts.links.end() ? nullptr : &*at;
}

/// Empty for a move that would be refused.
MoveOutlook outlook_of(const FailoverInput& input, const MoveWish& wish) {
  const CopySet* set = input.plan.copy_set_of(wish.slot);
  if (set == nullptr || set->fates.empty()) return {};
  const auto planned = plan_transfer(input.storage, input.plan, wish);
  if (!planned) return {};
  return move_outlook(input.storage, *set, wish.to,
                      *planned ? (*planned)->mode : TransferDoc::Mode::kCarry, wish.leaves);
}

/// The projects without which a move that is refused would be accepted.
std::set<std::string> unfit_projects(const FailoverInput& input, MoveWish wish) {
  const CopySet* set = input.plan.copy_set_of(wish.slot);
  const auto target = std::ranges::find(input.storage.hosts, wish.to, &StorageView::Host::id);
  if (set == nullptr || target == input.storage.hosts.end() || target->copies == nullptr) return {};
  wish.leaves = projects_to_leave(*set, *target->copies);
  if (wish.leaves.empty()) return {};
  const auto planned = plan_transfer(input.storage, input.plan, wish);
  return planned && *planned ? (*planned)->leaves : std::set<std::string>{};
}

std::set<std::string> leaves_asked(const ExchangePtr& exchange) {
  std::set<std::string> out;
  for (const auto& [key, value] : exchange->request().query)
    if (key == "leave") out.insert(value);
  return out;
}

/// Of the set as a whole, or else of a part that a move has to take. Empty if there is none.
std::string trouble_in(const CopiesDoc& doc, const CopySet& set) {
  if (doc.troubles.contains(set.name())) return doc.troubles.at(set.name());
  for (const PartFate& part : set.fates)
    if (const auto at = doc.troubles.find(part.items.front().name);
        at != doc.troubles.end() && runs_on_primary(part) && !stays_in_move(set, part))
      return at->second;
  return {};
}

/// Whether the plan has the slot on that host, or lets it go there.
bool belongs_on(const StoragePlan& plan, const SlotKey& slot, const NodeId& node) {
  const ServiceStorage* storage = plan.find(slot.service);
  if (storage == nullptr) return false;
  const auto pinned = storage->slots.find(slot.index);
  return pinned != storage->slots.end() ? pinned->second.home == node
                                        : !std::ranges::binary_search(storage->limits.unfit, node);
}

/// Of the target's oldest copy, and the items of which it has none.
void add_age(const std::vector<StorageItem>& items, const NodeId& to, const ClusterCopies& copies,
             const std::vector<CopyLag>& lags, Json& data) {
  if (!copies.records().contains(to)) return;
  const CopyAge age = copy_age(items, *copies.records().at(to), lags);
  if (age.oldest)
    data["age_ms"] = std::chrono::ceil<std::chrono::milliseconds>(*age.oldest).count();
  if (!age.uncopied.empty()) data["uncopied"] = age.uncopied;
}

/// What is wrong with a host that the set's move still needs; empty if nothing is.
std::string hindrance(const CopySet& set, const std::vector<NodeEntry>& nodes,
                      const ClusterCopies& copies) {
  const TransferDoc& move = *set.transfer;
  // The source has done its part once it has handed over.
  const bool needs_source = move.mode == TransferDoc::Mode::kCarry && !set.arrived &&
                            set.how != CopySet::Succession::kHandover;
  std::vector<std::string> down;
  std::string trouble;
  for (const NodeEntry& entry : nodes) {
    const NodeView& node = entry.view;
    if (node.id != move.to && (node.id != move.from || !needs_source)) continue;
    const auto record = copies.records().find(node.id);
    if (node.liveness != Liveness::kAlive) down.push_back(node.name);
    // The source's trouble is often an echo of the target's.
    if (!trouble.empty() && node.id != move.to) continue;
    if (!node.engine.up)
      trouble = "Docker is down on " + node.name;
    else if (node.id == move.to && set.unfit.contains(node.id))
      trouble = node.name + ": " + set.unfit.at(node.id).cause;
    else if (record != copies.records().end() && !trouble_in(*record->second, set).empty())
      trouble = node.name + ": " + trouble_in(*record->second, set);
  }
  return down.empty() ? trouble : listed(down) + (down.size() == 1 ? " is down" : " are down");
}

/// Of one of the set's services. Empty if the target of its move fetches none.
std::string image_to_fetch(const CopySet& set, const StorageView& view) {
  const auto to = std::ranges::find(view.hosts, set.transfer->to, &StorageView::Host::id);
  for (const StorageView::Service& service : view.services)
    if (to != view.hosts.end() &&
        std::ranges::count(set.members, service.doc->name, &SlotKey::service) != 0 &&
        fetches_image(service.doc->spec_json, to->info))
      return awaited_image(service.doc->spec_json, to->info);
  return {};
}

/// A floating address that only the set's own host can serve, and that `to` has no link for.
std::string unlinked_address(const FailoverInput& input, const SlotKey& slot, const NodeId& to) {
  const CopySet* set = input.plan.copy_set_of(slot);
  if (set == nullptr || !set->unlinked.contains(to) || set->primary == to) return {};
  for (const StorageView::Service& service : input.storage.services)
    if (std::ranges::count(set->members, service.doc->name, &SlotKey::service) != 0 &&
        !service.doc->spec.floating.empty() && has_local_ports(service.doc->spec))
      return set->unlinked.at(to).text();
  return {};
}

}  // namespace

std::string CopiesApi::name_of(const NodeId& node) const {
  for (const NodeEntry& one : cluster_.nodes())
    if (one.view.id == node) return one.view.name;
  return node.docker_id();
}

bool CopiesApi::is_up(const NodeId& node) const {
  return std::ranges::any_of(cluster_.nodes(), [&](const NodeEntry& one) {
    return one.view.id == node && one.view.liveness == Liveness::kAlive;
  });
}

void CopiesApi::move(const ExchangePtr& exchange, const SlotKey& slot, const NodeEntry& to,
                     bool no_copy, std::vector<std::string> binds) {
  ClusterCopies& copies = cluster_.storage()->copies();
  // Only the target knows how old its copy is.
  if (!to.self && is_up(to.view.id) && copies.records().contains(to.view.id))
    return forward_(exchange, to.view.id);
  Json answer = {{"slot", slot.text()}, {"node", to.view.name}};
  for (const SlotKey& other : cluster_.storage()->moved_with(slot).value_or(std::vector<SlotKey>{}))
    answer["with"].push_back(other.index == 0 ? other.service : other.text());
  for (const ServiceEntry& service : cluster_.services())
    if (const auto home = service.doc.homes.find(slot.index);
        service.doc.name == slot.service && service.doc.spec.failover == Failover::kPinned &&
        home != service.doc.homes.end() && home->second != to.view.id)
      answer["home"] = name_of(home->second);
  const std::vector<CopyLag> lags = copy_lags(copies.copier(), cluster_.self(), read_now());
  const MoveWish wish{slot, to.view.id, no_copy, {}, leaves_asked(exchange)};
  const FailoverInput input = cluster_.storage()->placement();
  // This host may know of a failure that the one which has shown the preview did not.
  if (docker_bool(query_of(exchange, "keep_writes")))
    if (const auto lost = discarded_writes(input.storage, input.plan, wish, input.view.services)) {
      // The dashboard has warned only that a standby's copy lacks the last writes.
      const bool warned = docker_bool(query_of(exchange, "allow_standby"));
      if (!warned || lost->second_writer || lost->items.empty())
        return refuse_with(exchange,
                           Error{ErrorCode::kConflict,
                                 "nothing was moved. " + lost->text + " To accept that, " +
                                     (warned ? "run " + Subject::of(slot).move_command(to.view.name)
                                             : "add --yes")});
    }
  const std::vector<StorageItem> staying = outlook_of(input, wish).staying;
  copies.move(slot, to.view.id, no_copy, std::move(binds), wish.leaves,
              [this, exchange, answer, lags,
               staying](const Result<std::optional<TransferDoc>>& begun) mutable {
                if (!begun) return refuse_with(exchange, begun.error());
                if (const std::optional<TransferDoc>& move = *begun) {
                  Json& data = answer["data"] = {
                      {"move", move->decisions},
                      {"mode", kTransferModes.at(static_cast<size_t>(move->mode))},
                      {"from", name_of(move->from)}};
                  std::vector<StorageItem> items = move->items;
                  std::erase_if(items, [&](const StorageItem& item) {
                    return is_anchor(item) || std::ranges::binary_search(staying, item);
                  });
                  data["items"] = Json::array();
                  for (const StorageItem& item : items) data["items"].push_back(item.name);
                  if (move->mode != TransferDoc::Mode::kCarry)
                    add_age(items, move->to, cluster_.storage()->copies(), lags, data);
                }
                exchange->send_json(200, dump(answer));
              });
}

void CopiesApi::preview(const ExchangePtr& exchange, const SlotKey& slot, const NodeId& to,
                        bool no_copy) {
  Json answer = {{"discards", ""}, {"rollback", false}};
  if (ClusterStorage* storage = cluster_.storage()) {
    const FailoverInput input = storage->placement();
    const MoveWish wish{slot, to, no_copy, {}, leaves_asked(exchange)};
    if (const auto lost = discarded_writes(input.storage, input.plan, wish, input.view.services)) {
      answer = {{"discards", lost->text}, {"rollback", lost->rollback}};
      if (lost->second_writer) answer["second_writer"] = true;
      add_age(lost->items, to, storage->copies(),
              copy_lags(storage->copies().copier(), cluster_.self(), read_now()), answer);
    }
    const MoveOutlook outlook = outlook_of(input, wish);
    answer.update({{"stays", outlook.stays},
                   {"displaces", outlook.displaced},
                   {"unfit", unfit_projects(input, wish)}});
    if (const std::string address = unlinked_address(input, slot, to); !address.empty())
      answer["unlinked"] = name_of(to) + " has no working link in the subnet of " + address +
                           ", so no client will reach that address after the move.";
  }
  exchange->send_json(200, dump(answer));
}

void CopiesApi::progress(const ExchangePtr& exchange, const SlotKey& slot) {
  ClusterCopies& copies = cluster_.storage()->copies();
  const TransferDoc* move = copies.last_move(slot);
  if (move == nullptr) return exchange->send_json(200, dump({{"move", 0}}));
  const CopySet* set = copies.plan().copy_set_of(slot);
  const bool open = set != nullptr && set->transfer &&
                    set->transfer->decisions == move->decisions && set->transfer->slot == slot;
  const bool sends =
      open && move->mode == TransferDoc::Mode::kCarry && set->heir.none() && !set->arrived;
  if (sends && move->from != cluster_.self() && is_up(move->from))
    return forward_(exchange, move->from);
  const std::string refused = set != nullptr && set->overtaken && set->overtaken->slot == slot
                                  ? set->overtaken->refused
                                  : move->refused;
  const bool done = !open && refused.empty() && belongs_on(copies.plan(), slot, move->to);
  Json answer = {{"move", move->decisions},
                 {"from", name_of(move->from)},
                 {"node", name_of(move->to)},
                 {"error", refused},
                 {"state", !open                                        ? (done ? "done" : "ended")
                           : !sends                                     ? "switching"
                           : set->phase == CopySet::Phase::kHandingOver ? "stopping"
                                                                        : "copying"}};
  if (!open) return exchange->send_json(200, dump(answer));
  if (const CopyLink* link = sending(copies.copier(), move->items.front(), move->to);
      sends && link != nullptr)
    answer.update({{"total_bytes", link->total_bytes},
                   {"read_bytes", link->read_bytes},
                   {"sent_bytes", link->sent_bytes}});
  if (sends && set->phase == CopySet::Phase::kCopying)
    answer["image"] = image_to_fetch(*set, cluster_.storage()->placement().storage);
  answer["error"] = hindrance(*set, cluster_.nodes(), copies);
  if (set->waits.lasting())
    answer.update({{"reason", set->waits.text()}, {"reason_code", set->waits.name()}});
  exchange->send_json(200, dump(answer));
}

void CopiesApi::verify(const ExchangePtr& exchange, const std::string& name,
                       std::optional<uint64_t> number) {
  ClusterCopies& copies = cluster_.storage()->copies();
  const StorageItem item = item_named(name);
  for (const CopySet& one : copies.plan().copy_sets)
    if (const PartFate* part = one.fate_of(item); part != nullptr && !runs_on_primary(*part))
      return exchange->send_error(409, item.text() + " is not being copied, because " +
                                           part_name(*part) + " does not run. See `kith status`");
  const auto set = std::ranges::find_if(copies.plan().copy_sets, [&](const CopySet& one) {
    return std::ranges::binary_search(one.items, item);
  });
  if (set == copies.plan().copy_sets.end() || set->record.standbys.empty())
    return exchange->send_error(404, item.text() +
                                         " does not exist, or has no standby copy. Services ask "
                                         "for one with the label io.kith.volume-copies=2");
  if (!is_up(set->primary))
    return exchange->send_error(
        409, "the primary of " + item.text() + ", " + name_of(set->primary) + ", is down");
  if (set->primary != cluster_.self()) return forward_(exchange, set->primary);
  const uint64_t asked = number ? *number : copies.verify(item);
  if (!copies.verifies(item, asked))
    return exchange->send_error(
        409, "the copier of " + item.text() + " has restarted. Run the command again");
  Json answer = {
      {"verification", asked}, {"primary", name_of(set->primary)}, {"copies", Json::array()}};
  for (const auto& [node, state] : set->record.standbys) {
    const CopyLink* link = sending(copies.copier(), item, node, set->has_fates());
    const bool done = link != nullptr && link->verified >= asked;
    const std::string error = done              ? ""
                              : !is_up(node)    ? "it is down"
                              : link == nullptr ? "it is not being copied. See `kith status`"
                                                : link->error;
    answer["copies"].push_back({{"node", name_of(node)},
                                {"done", done},
                                {"difference", done ? link->difference : ""},
                                {"error", error}});
  }
  exchange->send_json(200, dump(answer));
}

}  // namespace kith
