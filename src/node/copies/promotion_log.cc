#include "node/copies/promotion_log.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "base/defects.h"
#include "failover/next_step.h"
#include "node/edits/edit_queue.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {
namespace {

constexpr Duration kPromotionsRetry = std::chrono::seconds(3);

const Copy* whole_copy(const CopierFacts& facts, const StorageItem& item) {
  const auto at = facts.copies.find(item);
  return at == facts.copies.end() || !at->second.whole() ? nullptr : &at->second;
}

/// This host's copies have all that the owner wrote before this. Only a round since the copier's
/// start shows that: a copy's date is by a clock that may have stood still or jumped since.
std::optional<Instant> copied_until(const CopySet& set, const std::vector<StorageItem>& items,
                                    const CopierFacts& facts) {
  Instant out = kNever;
  for (const StorageItem& item : items) {
    const CopyLink* link =
        part_link(facts, set, set.owner(), defective(Defect::kLossOfAnchor) ? nullptr : &item);
    if (link == nullptr || link->sends || link->current_at == Instant::min() ||
        whole_copy(facts, item) == nullptr)
      return std::nullopt;
    out = std::min(out, link->current_at);
  }
  return items.empty() ? std::nullopt : std::optional(out);
}

/// Such a copy lacks writes of any age.
bool is_flawed(const Context& ctx, const CopySet& set, const std::vector<StorageItem>& items) {
  const auto source = ctx.catalog.copies().find(set.primary);
  return source != ctx.catalog.copies().end() &&
         std::ranges::any_of(items, [&](const StorageItem& item) {
           const PublishedCopy* record = source->second->find(item);
           return record != nullptr && record->flawed.contains(ctx.self());
         });
}

bool takes(const CopyJob& job, const StorageItem& item) {
  return std::ranges::count(job.items, item) != 0;
}

}  // namespace

Promotion PromotionLog::judge_one(const CopySet& set, const std::string& key,
                                  const WorkloadData& data, const CopierFacts& facts,
                                  const Ending& ending) const {
  using enum CopySet::Succession;
  Promotion out{.from = set.owner()};
  const bool fenced = set.reached(set.owner(), Unfit::Stage::kFenced);
  const auto copied = copied_until(set, data.items, facts);
  if (set.how == kTake || !copied || is_flawed(ctx_, set, data.items)) return out;
  if ((fenced && std::ranges::count(set.unfit.at(set.owner()).complete, key) != 0) ||
      defective(Defect::kTakeoverLosesNothing)) {
    out.loss = WriteLoss::none();
    return out;
  }
  // A primary that is only cut off writes until its lease ends.
  Instant stopped = set.how == kFailover ? ending.leased_since : kNever;
  if (fenced) stopped = std::min(stopped, ctx_.now.mono);
  if (defective(Defect::kLossEndsAtSuspicion) && !fenced) stopped = ending.silent_since;
  out.outlived_agent = !fenced && *copied > ending.silent_since;
  if (stopped == kNever) {
    // Nothing has stopped it.
    if (!ctx_.work.hidden(set.owner()) || out.outlived_agent) return out;
    stopped = ending.silent_since;
    out.presumed = true;
  }
  out.loss = *copied >= stopped && !out.presumed
                 ? WriteLoss::none()
                 : WriteLoss::at_most(
                       std::chrono::ceil<std::chrono::milliseconds>(stopped - *copied).count());
  const auto was_synchronous = [&](const StorageItem& item) {
    if (const PartFate* fate = set.fate_of(item);
        fate != nullptr && (fate->projects.empty() || user_items(fate->items).empty()))
      return true;  // no container writes to it
    const CopyLink* link = part_link(facts, set, set.owner(), &item);
    return link != nullptr && link->sender != 0 && leases_.was_synchronous(set, link->sender);
  };
  out.loss.no_commit = out.loss.bound() && set.how == kFailover && !out.presumed &&
                       std::ranges::all_of(data.items, was_synchronous);
  return out;
}

Promotions PromotionLog::judge(const CopySet& set, const CopyJob& job, const CopierFacts& facts,
                               const Ending& ending) {
  Promotions out;
  if (set.how == CopySet::Succession::kReinstall) return out;
  const bool handed_over = set.how == CopySet::Succession::kHandover;
  for (const auto& [key, data] : workloads_of(set)) {
    const auto inherited = [&](const StorageItem& item) { return takes(job, item); };
    // A reader waits for a part that stays behind, and loses nothing of it.
    WorkloadData coming = data;
    std::erase_if(coming.items, std::not_fn(inherited));
    for (const StorageItem& item : data.items) {
      Promotion left = judge_one(set, {}, {item, {item}}, facts, ending);
      // The source of a handover has stopped all projects.
      if (const CopyLink* link = part_link(facts, set, set.primary, &item);
          handed_over && link != nullptr && link->current_at != Instant::min() &&
          !is_flawed(ctx_, set, {item}))
        left.loss = WriteLoss::at_most(
            (ctx_.now.mono - link->current_at) / std::chrono::milliseconds(1) + 1);
      left_[item] = left;
    }
    if (!takes(job, data.lead)) continue;
    leads_[key] = data.lead;
    out[key] = handed_over && !is_flawed(ctx_, set, coming.items)
                   ? Promotion{.from = set.primary, .loss = WriteLoss::none()}
                   : judge_one(set, key, coming, facts, ending);
  }
  return out;
}

Promotions PromotionLog::judge_parts(const CopySet& set, const CopyJob& job,
                                     const CopierFacts& facts) {
  Promotions out;
  if (job.kind != CopyJob::Kind::kTake && job.kind != CopyJob::Kind::kPromote) return out;
  for (const auto& [key, data] : workloads_of(set)) {
    const bool on_copy = job.kind == CopyJob::Kind::kTake;
    if (on_copy ? std::ranges::find_first_of(data.items, job.items) == data.items.end()
                : !takes(job, data.lead))
      continue;
    leads_[key] = data.lead;
    // kPromote takes back this host's own copy, which no successor has used.
    Promotion& one =
        out[key] = {.from = ctx_.self(), .loss = WriteLoss::none(), .on_copy = on_copy};
    for (const StorageItem& item : data.items) {
      if (!on_copy || !takes(job, item)) continue;
      const Promotion left = left_.contains(item) ? left_.at(item) : Promotion{};
      one.loss =
          WriteLoss::worst(one.loss, whole_copy(facts, item) == nullptr ? WriteLoss{} : left.loss);
      one.presumed = one.presumed || left.presumed;
      if (!left.from.none()) one.from = left.from;
    }
  }
  return out;
}

void PromotionLog::promoted(Promotions judged, const CopierFacts& facts) {
  std::erase_if(judged, [&](const auto& one) {
    const Copy* copy = whole_copy(facts, leads_.at(one.first));
    return copy == nullptr || copy->role != CopyRole::kPrimary;
  });
  for (auto& [key, one] : judged) {
    const Lineage& lineage = facts.copies.at(leads_.at(key)).lineage;
    one.branch = lineage.branch();
    one.parent = lineage.branches.size() > 1 ? lineage.branches[1].id : 0;
    one.at_ms = ctx_.now.wall.ms - ctx_.peers->clock_skew().count();
    unwritten_[key] = one;
  }
  advance();
}

void PromotionLog::advance() {
  if (unwritten_.empty() || ctx_.now.mono < write_at_) return;
  Promotions all = unwritten_;
  for (const ActionRecord& record : action_records(ctx_.store.docs(), kPromotionsAction))
    if (record.host == ctx_.self()) all.merge(promotions_in(record.body));
  std::set<std::string> known;
  for (const auto& [name, service] : ctx_.catalog.services()) {
    known.insert(name);
    if (const auto& unit = service->spec.unit)
      for (const auto& [project, summary] : unit->projects)
        known.insert(unit->name + "/" + project);
  }
  std::erase_if(all, [&](const auto& one) { return !known.contains(one.first); });
  write_at_ = kNever;
  const auto written = [this, sent = unwritten_](bool made) {
    write_at_ = ctx_.now.mono + (made ? Duration{} : kPromotionsRetry);
    if (!made) return;
    std::erase_if(unwritten_, [&](const auto& one) {
      return sent.contains(one.first) && sent.at(one.first) == one.second;
    });
  };
  if (ctx_.edits.submit(WriteAction{{kPromotionsAction, ctx_.self(), to_json(std::move(all))}},
                        written) == 0)
    written(false);
}

}  // namespace kith
