#include "node/copies/durability_controller.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "base/listed.h"
#include "node/self_record.h"
#include "node/store/alone_advice.h"
#include "node/store/disk_queue.h"
#include "node/store/work.h"

namespace kith {
namespace {

std::set<NodeId> promotable_standbys(const CopySet& set) {
  std::set<NodeId> out;
  for (const auto& [node, state] : set.record.standbys)
    if (state == StandbyState::kCurrent || state == StandbyState::kLagging) out.insert(node);
  return out;
}

}  // namespace

void DurabilityController::reconcile(Now now) {
  known_.clear();
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    if (!set.items.empty()) known_[set.name()] = {set.primary, promotable_standbys(set)};
  if (!known_.empty() && !probing_ && due_ == kNever) due_ = now.mono;
}

void DurabilityController::probe(Instant now) {
  due_ = kNever;
  if (probing_ || known_.empty()) {
    probe_fault_ = probing_ ? "its disk hangs" : "";
    return;
  }
  probing_ = true;
  due_ = now + kHangsAfter;
  ctx_.disk.commit({}, [this](uint64_t, const Status& status, Now at) {
    probing_ = false;
    probe_fault_ = status ? "" : status.error().message;
    due_ = at.mono + kProbeEvery - at.mono.time_since_epoch() % kProbeEvery;
  });
}

void DurabilityController::advance(Now now) {
  if (now.mono >= due_) probe(now.mono);
  for (const auto& [node, witness] : ctx_.catalog.witnesses())
    if (witness.sight.has_copies && deposited_[node] != known_) deposited_[node] = known_;
  const bool flushed = ctx_.disk.flushed();
  if (flushed && stored_ != known_) stored_ = known_;
  std::string fault =
      probe_fault_.empty() && !flushed && !known_.empty() ? ctx_.disk.fault() : probe_fault_;
  fault.resize(std::min(fault.size(), kMaxUnfitCause));
  std::vector<std::string> sets = fault.empty() ? std::vector<std::string>{} : unstored(stored_);
  if (fault == fault_ && sets == unstored_) return;
  fault_ = std::move(fault);
  unstored_ = std::move(sets);
  ctx_.self_record.publish(now);
}

std::vector<std::string> DurabilityController::unstored(const Sets& all) const {
  std::vector<std::string> out;
  for (const auto& [name, known] : known_)
    if (const auto stored = all.find(name);
        out.size() < kMaxUnfit && (stored == all.end() || stored->second.primary != known.primary ||
                                   !std::ranges::includes(known.standbys, stored->second.standbys)))
      out.push_back(name);
  return out;
}

void DurabilityController::describe(NodeInfo& info) {
  info.store_fault = fault_;
  info.unstored = unstored_;
}

Reason DurabilityController::objection(const CopySet* set) const {
  if (set == nullptr || !set->leased() || set->items.empty() || !set->alone.none()) return {};
  if (defective(Defect::kUninformedVotersCount)) return {};
  const auto uninformed = [&](const NodeId& node) {
    if (node == set->host) return false;
    if (ctx_.work.hidden(node)) return true;
    const NodeInfo* info = ctx_.catalog.info(node);
    if (info == nullptr || info->store_fault.empty()) return false;
    const auto deposited = deposited_.find(node);
    const std::vector<std::string> sets =
        ctx_.catalog.witness(node) == nullptr
            ? info->unstored
            : unstored(deposited == deposited_.end() ? Sets{} : deposited->second);
    // A full list may leave this set out.
    return set->phase == CopySet::Phase::kAwaitingLease || sets.size() >= kMaxUnfit ||
           std::ranges::count(sets, set->name()) != 0;
  };
  const std::span<const NodeId> voters = leases_.voters_of(*set);
  if (2 * std::ranges::count_if(voters, uninformed) <= std::ssize(voters)) return {};
  std::vector<std::string> failing;
  for (const NodeId& voter : voters)
    if (uninformed(voter) && !ctx_.work.hidden(voter))
      failing.push_back(ctx_.catalog.name_of(voter));
  const auto would_start = [&](const auto& doc) {
    const PublishedCopy* record = doc.second->find(set->items.front());
    return record != nullptr && record->copy.whole() && uninformed(doc.first) &&
           ctx_.catalog.roster().contains(doc.first) &&
           !promotable_standbys(*set).contains(doc.first);
  };
  // With unreachable voters alone, it has no lease anyway.
  if (failing.empty() || std::ranges::none_of(ctx_.catalog.copies(), would_start)) return {};
  return {ReasonCode::kVotersUninformed,
          set->slot(),
          failing.front(),
          {listed(failing), alone_advice(ctx_, *set)}};
}

void DurabilityController::amend(Situation& situation) const {
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    if (set.host == ctx_.self() && objection(&set))
      for (auto& [slot, facts] : situation.slots)
        if (set.has(slot)) facts.evicted = true;
}

bool DurabilityController::awaits_witness(const CopySet* set) const {
  if (set == nullptr || !set->leased() || set->primary != ctx_.self() || !set->alone.none())
    return false;
  const std::span<const NodeId> voters = leases_.voters_of(*set);
  ptrdiff_t informed = 0;
  bool awaits = false;
  for (const NodeId& voter : voters) {
    const Catalog::Witness* witness = ctx_.catalog.witness(voter);
    // `objection` judges one that cannot write.
    if (witness != nullptr && !witness->sight.has_copies && witness->sight.store_fault.empty())
      awaits = true;
    else if (witness != nullptr || !ctx_.work.hidden(voter))
      ++informed;
  }
  return awaits && 2 * informed <= std::ssize(voters);
}

Result<Reason> DurabilityController::hold_start(StartTask& start) {
  const CopySet* set = ctx_.work.storage().copy_set_of(start.slot);
  if (awaits_witness(set)) return Reason{ReasonCode::kSwitching, start.slot, ctx_.setup.name};
  return objection(set);
}

std::string DurabilityController::explain(const ServiceDoc& service, bool waits) const {
  const Reason reason = objection(ctx_.work.storage().copy_set_of({service.name, 1, {}}));
  return waits && reason ? "waits: " + reason.text() : "";
}

void DurabilityController::report(StatusReport& report) const {
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    if (set.items.empty()) continue;
    const std::string subject = "data of " + set.subject().text() + ": ";
    if (const Reason reason = objection(&set)) report.warn(subject, reason);
    for (const NodeView& node : ctx_.work.nodes()) {
      const NodeInfo* info = ctx_.catalog.info(node.id);
      if (info != nullptr && !info->store_fault.empty() && !ctx_.work.hidden(node.id) &&
          (node.id == set.primary || set.record.standbys.contains(node.id) ||
           std::ranges::count(leases_.voters_of(set), node.id) != 0))
        report.warn(subject,
                    Reason{ReasonCode::kCannotStore, set.slot(), node.name, {info->store_fault}});
    }
  }
}

}  // namespace kith
