#include "node/leases/shared_writer_controller.h"

#include <algorithm>
#include <utility>

#include "engine/reconcile.h"
#include "failover/policy.h"
#include "failover/shared_writers.h"
#include "node/edits/edit_queue.h"
#include "node/self_record.h"
#include "node/store/listed_volumes.h"
#include "node/store/replica.h"
#include "node/store/storage_view.h"
#include "node/store/voter_presence.h"

namespace kith {
namespace {

constexpr Duration kSharedWriterRetry = std::chrono::seconds(5);

/// Whether it is a single replica, and some host has what it writes to on a share.
bool may_write_to_share(const ServiceDoc& service, const StorageNeeds& needs,
                        const Catalog& catalog) {
  if (!is_plain_single(service.spec)) return false;
  if (writes_shared_volume(service.spec)) return true;
  const auto reports = catalog.storage_reports().find(service.name);
  if (reports == catalog.storage_reports().end()) return false;
  for (const StorageNeed& need : needs.items)
    for (const auto& [node, report] : reports->second)
      if (const StorageReport::Entry* entry = report.find(need.item);
          need.data && need.writes && entry != nullptr &&
          (entry->presence == Presence::kShared || entry->share_id != 0))
        return true;
  return false;
}

}  // namespace

/// An older agent would act by another policy.
bool SharedWriterController::all_upgraded() const {
  const auto has_feature = [](const Features& features) {
    return std::ranges::count(features, kSharedWritersFeature) != 0;
  };
  return has_feature(ctx_.catalog.features_in_use()) ||
         std::ranges::all_of(ctx_.work.nodes(), [&](const NodeView& node) {
           const NodeInfo* info = ctx_.catalog.info(node.id);
           return info != nullptr && has_feature(info->capabilities.features);
         });
}

/// Votes travel by UDP.
size_t SharedWriterController::able_to_vote() const {
  return static_cast<size_t>(std::ranges::count_if(ctx_.work.nodes(), [&](const NodeView& node) {
    const Member* member = ctx_.members.find(node.id);
    return node.liveness == Liveness::kAlive && ctx_.catalog.info(node.id) != nullptr &&
           (member == nullptr || !member->stream_only);
  }));
}

std::optional<SharedWriter> SharedWriterController::wanted(
    const StorageView& view, const StorageView::Service& service) const {
  const ServiceDoc& doc = *service.doc;
  const StorageHosts hosts(view);
  const TaskRecord* task = sole_task(doc, 1, ctx_.catalog, ctx_.work);
  std::optional<SharedWriter> out = doc.shared_writer;
  // One host writes it: the one that runs the service, or else the first.
  if ((task != nullptr ? task->node : ctx_.work.first_member()) != ctx_.self()) return out;
  // The user's move to another host may have accepted what that has in the place of a share.
  const ServiceStorage* storage = ctx_.work.storage().find(doc.name);
  const bool sent_away = out && storage != nullptr && storage->sent && doc.homes.contains(1) &&
                         doc.homes.at(1) != ctx_.self();
  if (task != nullptr && task->generation == doc.generation && !sent_away)
    out = shared_writer_on(hosts, service, *hosts.find(ctx_.self()));
  // A host that makes way for a shutdown may not hear that the next one has started it.
  if (const SlotTarget* slot = ctx_.work.assignment().find({doc.name, 1, {}});
      out && !out->leased && task != nullptr && slot != nullptr && slot->move &&
      !slot->target.none() && ctx_.work.carried_from(*slot).none())
    out->host = slot->target;
  // The record comes first, since the voters may take a while.
  if (!out || !doc.shared_writer) return out;
  const bool gains = gains_by_lease(hosts, view, ctx_.work.storage(), service) &&
                     ctx_.work.volume_hosts().last_use({doc.name, 1, {}}).written != true;
  const size_t voters = able_to_vote();
  const size_t all = ctx_.work.nodes().size();
  // Every host has to confirm the end of a lease.
  if (out->leased)
    out->leased = voters < all || (gains && !has_lost_its_voters(ctx_, doc));
  else
    out->leased = gains && doc.policy_change == 0 && task != nullptr && voters >= kFewestVoters &&
                  2 * voters > all;
  return out;
}

/// A service is pinned, and has no record, where kith cannot prove that hosts have the same share,
/// as on its server. A move must not overlap its tasks all the same. One with copies never does.
void SharedWriterController::amend(Situation& situation) const {
  for (const auto& [name, needs] : ctx_.catalog.storage_needs())
    if (const auto slot = situation.slots.find({name, 1, {}});
        slot != situation.slots.end() &&
        may_write_to_share(*ctx_.catalog.services().at(name), *needs, ctx_.catalog) &&
        ctx_.work.storage().copy_set_of(slot->first) == nullptr && all_upgraded())
      slot->second.shares_files = true;
}

void SharedWriterController::reconcile(Now) {
  edits_.clear();
  if (!ctx_.life.synced || ctx_.life.leaving || !ctx_.self_record.listed() ||
      !ctx_.catalog.roster().contains(ctx_.self()))
    return;
  std::optional<StorageView> view;
  for (const auto& [name, needs] : ctx_.catalog.storage_needs()) {
    const ServiceDoc& doc = *ctx_.catalog.services().at(name);
    if (!(doc.shared_writer || may_write_to_share(doc, *needs, ctx_.catalog)) ||
        may_go_back(doc, ctx_.catalog))
      continue;
    if (!view && !all_upgraded()) return;
    if (!view) view = storage_view(ctx_.catalog, ctx_.work.nodes());
    const auto service = std::ranges::find(view->services, &doc, &StorageView::Service::doc);
    if (auto writer = wanted(*view, *service); writer != doc.shared_writer)
      edits_.push_back({name, index_of(ctx_.store.docs(), service_key(name)), std::move(writer)});
  }
}

void SharedWriterController::advance(Now now) {
  if (now.mono < next_deadline()) return;
  const auto done = [this](bool made) {
    --writing_;
    if (!made) not_before_ = ctx_.now.mono + kSharedWriterRetry;
    edits_.clear();
    ctx_.pass.request();
  };
  for (WriteSharedWriter& edit : std::exchange(edits_, {})) {
    ++writing_;
    if (ctx_.edits.submit(std::move(edit), done) == 0) done(false);
  }
}

Instant SharedWriterController::next_deadline() const {
  return edits_.empty() || writing_ != 0 ? kNever : not_before_;
}

}  // namespace kith
