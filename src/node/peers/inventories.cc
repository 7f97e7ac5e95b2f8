#include "node/peers/inventories.h"

#include <algorithm>

#include "node/self_record.h"
#include "node/store/replica.h"

namespace kith {

void Inventories::info_changed(const NodeInfo& info, Now now) {
  if (info.inventory_epoch == 0) return;
  Superseding& waits = inventories_[info.node];
  if (waits.epoch != info.inventory_epoch)
    waits = {info.inventory_epoch, now.mono + kInventoryGrace, now.mono + kInventoryLimit};
  supersede_at_ = std::min(supersede_at_, waits.due);
}

/// Voids what nodes said before their last start, once they have said all of it anew.
std::vector<NodeId> Inventories::supersede(Now now) {
  std::vector<NodeId> overdue;
  if (now.mono < supersede_at_) return overdue;
  supersede_at_ = kNever;
  for (auto at = inventories_.begin(); at != inventories_.end();) {
    if (at->second.due > now.mono) {
      supersede_at_ = std::min(supersede_at_, at->second.due);
      ++at;
      continue;
    }
    const NodeId node = at->first;
    const NodeInfo* info = ctx_.catalog.info(node);
    if (info != nullptr && info->inventory_epoch != 0 && !inventory_here(*info) &&
        now.mono < at->second.at_last) {
      overdue.push_back(node);
      at->second.due = now.mono + kInventoryGrace;
      supersede_at_ = std::min(supersede_at_, at->second.due);
      ++at;
      continue;
    }
    at = inventories_.erase(at);
    if (info == nullptr || info->inventory_epoch == 0) continue;
    ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& superseded) {
      observed.set_inventory(node, info->inventory_epoch, superseded);
    });
  }
  return overdue;
}

/// Whether what `info` says is listed has all come: records travel each by itself.
bool Inventories::inventory_here(const NodeInfo& info) const {
  return info.inventory_epoch != 0 &&
         ctx_.store.observed().count(info.node, info.inventory_epoch) >= info.inventory_size;
}

/// Everybody who may run something has said so in its present life. When all agents are started at
/// once, nobody remembers for the others what they run.
bool Inventories::all_listed() const {
  const auto waits = [&](const Member& member) {
    if (member.unconfirmed) return true;
    if (member.id == ctx_.self() || !member.present()) return false;
    const NodeInfo* info = ctx_.catalog.info(member.id);
    return info == nullptr || info->inventory_epoch != member.epoch || !inventory_here(*info);
  };
  if (const Member* last = ctx_.members.find(unlisted_); last != nullptr && waits(*last))
    return false;
  for (const auto& [id, member] : ctx_.members.members()) {
    if (!waits(member)) continue;
    unlisted_ = id;
    return false;
  }
  return true;
}

/// Until what the others run is here, names that exist would be denied, and ways to containers
/// taken away.
bool Inventories::others_known(Now now) const {
  if (now.mono - ctx_.life.started >= Lifecycle::kLonely) return true;
  if (!ctx_.life.synced || !ctx_.self_record.listed()) return false;
  bool all = true;
  for (const auto& [id, member] : ctx_.members.members()) {
    if (id == ctx_.self() || (!member.present() && !member.unconfirmed)) continue;
    const NodeInfo* info = ctx_.catalog.info(id);
    // Who has been up for long remembers for the rest, whatever becomes of them now.
    if (member.present() && info != nullptr && info->inventory_epoch != 0 &&
        info->inventory_size == 0)
      return true;
    all = all && info != nullptr && inventory_here(*info);
  }
  return all;
}

}  // namespace kith
