#include "node/output/output_controller.h"

#include <algorithm>
#include <utility>

#include "lease/lease.h"
#include "node/engine_state.h"
#include "node/output/output_wish.h"
#include "node/store/work.h"

namespace kith {
namespace {

constexpr Duration kLastWithdrawal = std::chrono::seconds(1);  ///< an agent that stops waits for it
/// For a voter or a standby that may have recovered.
constexpr Duration kLookAgain = std::chrono::seconds(5);

bool has_member(const std::vector<SlotKey>& members, const SlotKey& slot) {
  return std::ranges::any_of(members, [&](const SlotKey& member) {
    return member.service == slot.service && (member.index == 0 || member.index == slot.index);
  });
}

}  // namespace

void OutputController::handle(const CopierFacts& facts) {
  if (!facts.routine || facts.links.size() != facts_.links.size()) facts_.links = facts.links;
  for (size_t i = 0; i < facts.links.size(); ++i)
    facts_.links[i].current_at = facts.links[i].current_at;
  for (const OutputProgress& progress : facts.output.orders)
    for (auto& [item, part] : parts_)
      if (part.output.id() == progress.order)
        part.output.note_waits(progress.waited, ctx_.now.mono);
}

void OutputController::handle(const OutputEvent& event) {
  for (auto& [item, part] : parts_)
    if (part.output.id() == event.order) part.output.handle(event, ctx_.now);
  carry_out();
  ctx_.pass.request();
}

bool OutputController::ready_to_stop() {
  if (stopping_since_ == kNever) {
    stopping_since_ = ctx_.now.mono;
    for (auto& [item, part] : parts_)
      if (part.output.has_order()) part.output.withdraw(AsyncCause::kStarting, {}, ctx_.now);
    carry_out();
  }
  const Instant until = stopping_since_ + kLastWithdrawal;
  const bool ready = announced_.empty() || ctx_.now.mono >= until;
  wake_at_ = ready ? kNever : until;
  return ready;
}

void OutputController::reconcile(Now now) {
  if (!orders_ || stopping_since_ != kNever) return;
  for (auto& [item, part] : parts_) part.runs = false;
  size_t senders = 0;
  wake_at_ = kNever;
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    for (auto& [item, wish] : output_wishes(ctx_, set, facts_, tasks_, leases_)) {
      Part& part = parts_[item];
      part.runs = true;
      part.shown = !wish.stopped;
      if (wish.obstacle == AsyncCause::kNone &&
          (senders += wish.terms.senders.size()) > kMaxAnnounced)
        wish.obstacle = AsyncCause::kTooMany;
      part.output.follow(wish, last_order_ + 1, now);
      if (part.output.id() > last_order_) ++last_order_;
      if (part.output.phase() != PartOutput::Phase::kWithdrawing) part.members = set.members;
      const bool awaits = wish.awaits_voter || !wish.passed_over.empty();
      wake_at_ =
          std::min({wake_at_, part.output.next_try(), awaits ? now.mono + kLookAgain : kNever});
    }
  for (auto& [item, part] : parts_)
    if (!part.runs) part.output.withdraw(AsyncCause::kStarting, {}, now);
  carry_out();
}

bool OutputController::is_withdrawn(const Part& part) const {
  const std::vector<LeaseWish> wishes = tasks_.lease_wishes();
  bool runs = false;
  bool lapsed = false;
  tasks_.each_task([&](const TaskRecord& task) {
    if (task.state == TaskState::kRunning && has_member(part.members, task.slot) &&
        ends_with_lease(ctx_, wishes, task.slot))
      (leases_.holds(task.slot) ? runs : lapsed) = true;
  });
  // An heir may have promised that no commit is lost, so what waits ends with its container.
  if (lapsed) return false;
  // A new term begins without the list, and the present one would go on with it.
  const SlotKey& lease = *part.output.terms().lease;
  return leases_.is_announced(lease) || (!runs && !leases_.holds(lease));
}

void OutputController::advance(Now now) {
  if (!orders_) {
    // Without Docker's list it knows no lease, so it waits until any has ended.
    const bool engine_lost = !ctx_.engine.up() && now.mono >= started_ + kLeaseTime;
    if ((!tasks_.listed() && !engine_lost) || leases_.inherits_announcement()) return;
    ctx_.out.output = orders_.emplace();
  }
  if (now.mono >= wake_at_) wake_at_ = kNever, ctx_.pass.request();
  bool changed = false;
  for (auto& [item, part] : parts_) {
    PartOutput& output = part.output;
    if (const auto& lease = output.terms().lease;
        output.phase() == PartOutput::Phase::kSynchronous && lease &&
        !leases_.can_spare_a_voter(*lease)) {
      output.withdraw(AsyncCause::kStarting, {}, now);
      changed = true;
    } else if (output.phase() == PartOutput::Phase::kWithdrawing && is_withdrawn(part)) {
      output.withdrawn();
      changed = true;
    }
  }
  if (!changed) return;
  carry_out();
  ctx_.pass.request();
}

void OutputController::carry_out() {
  using enum PartOutput::Phase;
  if (!orders_) return;
  std::erase_if(parts_,
                [](const auto& one) { return !one.second.runs && !one.second.output.has_order(); });
  OutputOrders orders;
  Announcer::Senders announced;
  for (const auto& [item, part] : parts_) {
    const PartOutput& output = part.output;
    if (!output.has_order()) continue;
    const PartOutput::Terms& terms = output.terms();
    orders.emplace_back(terms.order).id = output.id();
    if (output.phase() == kOrdered || !terms.lease) continue;
    std::vector<uint64_t>& senders = announced[*terms.lease];
    if (output.phase() == kSynchronous)
      senders.insert(senders.end(), terms.senders.begin(), terms.senders.end());
  }
  if (announced != announced_) leases_.announce(announced_ = std::move(announced), ctx_.now);
  if (orders != *orders_) ctx_.out.output = orders_ = std::move(orders);
}

Result<Reason> OutputController::hold_start(StartTask& start) {
  bool waits = false;
  const CopySet* set = ctx_.work.storage().copy_set_of(start.slot);
  for (auto& [item, part] : parts_) {
    // By the data, since it may have joined the set after the order.
    const std::vector<StorageItem>& items = part.output.terms().order.items;
    if (!part.output.has_order() || set == nullptr ||
        std::ranges::find_first_of(items, set->items) == items.end())
      continue;
    part.output.withdraw(AsyncCause::kStarting, {}, ctx_.now);
    waits = waits || part.output.has_order();
  }
  carry_out();
  return waits ? Reason{ReasonCode::kCheckingCopy, start.slot, ctx_.setup.name} : Reason{};
}

void OutputController::describe_copies(CopiesDoc& doc) const {
  for (const auto& [item, part] : parts_)
    if (part.runs && part.shown) doc.sync.emplace_back(part.output.status()).item = item;
}

}  // namespace kith
