#include "engine/plan.h"

#include <algorithm>
#include <limits>
#include <tuple>

#include "base/defects.h"
#include "engine/rollout.h"
#include "lease/lease.h"
#include "state/job.h"

namespace kith {
namespace {

bool listed(const std::vector<Confirmation>& list, const NodeId& asker, uint64_t nonce) {
  return std::any_of(list.begin(), list.end(), [&](const Confirmation& c) {
    return c.asker == asker && (c.nonce == nonce || defective(Defect::kConfirmAnyNonce));
  });
}

bool equal(const std::vector<Confirmation>& a, const std::vector<Confirmation>& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(),
                    [](const Confirmation& x, const Confirmation& y) {
                      return x.asker == y.asker && x.nonce == y.nonce;
                    });
}

class Planner {
 public:
  explicit Planner(const SlotView& view) : view_(view), service_(view.service) {}

  std::vector<Action> run() {
    if (view_.leaving) {
      for (const OwnCopy& own : view_.own) stop(own, 0);
      return std::move(actions_);
    }
    if (lapse()) return finish();
    if (view_.paused) {  // row 0
      if (defective(Defect::kStopUnsynced)) stop_unwanted();
      return finish();
    }
    stop_unwanted();
    if (!wanted_here()) return finish();
    for (const PeerCopy& peer : view_.peers)
      if (!peer.hidden && !outlived(*peer.record) && present(*peer.record)) peers_.push_back(peer);
    choose_mine();
    if (mine_ == nullptr)
      consider_start();
    else
      tend();
    return finish();
  }

 private:
  std::vector<Action> finish() { return std::move(actions_); }

  void add(ActionKind kind, int row, const std::string& task_id = {}) {
    actions_.push_back({.kind = kind, .row = row, .task_id = task_id});
  }

  void stop(const OwnCopy& own, int row) {
    if (own.record->desired == TaskState::kRunning) add(ActionKind::kStop, row, own.record->id);
  }

  // A global slot of another node: this host's own, from before it lost its identity.
  bool wanted_here() const {
    const bool of_another = !view_.slot.node.none() && view_.slot.node != view_.self;
    return service_ && wants(*service_, view_.slot) && !completed(*service_, view_.slot) &&
           !view_.facts.evicted && !of_another;
  }

  // Of another service that had the name, or of an earlier run.
  bool outlived(const TaskRecord& task) const {
    if (is_scheduled(service_->spec) && task.id != view_.facts.run) return true;
    return task.service_id != service_->id ||
           (is_job(service_->spec) && task.generation != service_->generation);
  }

  bool majority() const { return service_ != nullptr && needs_lease(*service_); }
  // A task ends before the next one starts on another host.
  bool exclusive() const {
    return majority() || service_->shared_writer || view_.facts.shares_files;
  }

  // Also while paused: somebody else may have the lease.
  bool lapse() {
    if (!majority() || view_.leased || defective(Defect::kStartUnleased)) return false;
    const size_t before = actions_.size();
    for (const OwnCopy& own : view_.own)
      if (own.record->desired == TaskState::kRunning && own.record->service_id == service_->id &&
          !own.record->frozen && (own.guarded || service_->policy_change == 0))
        add(ActionKind::kLapse, 0, own.record->id);
    return actions_.size() > before;
  }

  // No task stops for one whose image cannot be had.
  bool has_image_to_start() const { return view_.has_image || !view_.facts.displaces; }

  void start(int row) {
    if (!has_image_to_start()) return add(ActionKind::kFetch, row);
    const bool first_lease = majority() && !view_.leased && !defective(Defect::kStartUnleased);
    add(first_lease ? ActionKind::kLease : ActionKind::kStart, row);
  }

  // Row 7.
  void stop_unwanted() {
    if (!view_.synced && !defective(Defect::kStopUnsynced)) return;
    const bool wanted = wanted_here();
    for (const OwnCopy& own : view_.own)
      if (!wanted || outlived(*own.record)) stop(own, 7);
  }

  // A copy that runs what is asked for fits, and is not started anew.
  bool preferred(const TaskRecord& a, const TaskRecord& b) const {
    const auto fits = [&](const TaskRecord& task) {
      return healthy(task) && task.generation == service_->generation;
    };
    const bool other = a.generation == b.generation;
    return other || fits(a) == fits(b) ? outranks(a, b) : fits(a);
  }

  // The highest of mine is the one that counts; the others go once they are not needed.
  void choose_mine() {
    for (const OwnCopy& own : view_.own) {
      const TaskRecord& task = *own.record;
      if (outlived(task) || task.desired != TaskState::kRunning) continue;
      if (mine_ == nullptr || preferred(task, *mine_->record)) mine_ = &own;
    }
    if (mine_ == nullptr) return;
    for (const OwnCopy& own : view_.own) {
      const TaskRecord& task = *own.record;
      if (&own == mine_ || outlived(task) || task.desired != TaskState::kRunning) continue;
      if (!healthy(task))
        add(ActionKind::kDrop, 0, task.id);
      else if (healthy(*mine_->record))
        add(ActionKind::kStop, 0, task.id);
    }
  }

  bool held_by_the_dead() const {
    if (is_scheduled(service_->spec)) return false;  // the claim of the run has waited for them
    return std::ranges::any_of(view_.peers,
                               [&](const PeerCopy& peer) { return awaited(*service_, peer); });
  }

  // Nothing of a job runs twice while everybody sees everybody: a copy that was told to stop may
  // still be at work. Nor beside a majority service what had its name before.
  bool ends_elsewhere() const {
    if (!peers_.empty() || (!exclusive() && !is_job(service_->spec))) return false;
    return std::any_of(view_.peers.begin(), view_.peers.end(), [&](const PeerCopy& peer) {
      if (peer.hidden) return false;
      // A process that waits for a hung disk never ends. Its lease keeps it from running.
      if (majority() && !outlived(*peer.record) &&
          std::ranges::count(view_.facts.unfit, peer.record->node) != 0)
        return false;
      return exclusive() ? peer.record->state <= TaskState::kRunning
                         : occupies(*service_, *peer.record);
    });
  }

  // What moves only for what it is updated to waits for its slot to open.
  bool has_turn() const { return view_.open || !view_.facts.outgrown; }

  // A slot that waits for its host's Docker gets a new task there. That record can arrive after
  // the one that ends the old task.
  bool successor_may_follow() const {
    if (is_scheduled(service_->spec)) return false;
    const auto last = std::ranges::max_element(
        view_.peers, {}, [](const PeerCopy& peer) { return peer.record->term; });
    if (last == view_.peers.end() || last->hidden || !view_.facts.place ||
        view_.absent_for >= kTakeoverStep)
      return false;
    const Failover policy = service_->spec.failover;
    // So does a task that an update ends during a long restart delay. The turns of an eager slot
    // allow for that already.
    if (policy != Failover::kEager && service_->spec.restart.delay > RestartPolicy{}.delay &&
        last->record->state == TaskState::kShutdown &&
        last->record->generation != service_->generation)
      return true;
    return last->record->state == TaskState::kOrphaned &&
           (policy == Failover::kManual ||
            (policy == Failover::kEager && last->record->exclusive_volumes));
  }

  void consider_start() {
    if (!view_.can_start || view_.facts.unstartable || ends_elsewhere()) return;
    const bool target = view_.facts.target == view_.self;
    if (!peers_.empty()) {
      const bool reachable = std::any_of(peers_.begin(), peers_.end(),
                                         [](const PeerCopy& peer) { return !peer.suspect; });
      if (view_.facts.move_to == view_.self && reachable && has_turn() && !exclusive())
        actions_.push_back({.kind = has_image_to_start() ? ActionKind::kStart : ActionKind::kFetch,
                            .row = 4,
                            .moving = true});
      return;
    }
    if (held_by_the_dead()) {
      if (view_.facts.move_to == view_.self) start(1);
      return;
    }
    if (successor_may_follow()) return;
    if (target) return start(1);
    if (!view_.facts.place || view_.facts.pinned) return;
    Duration wait = kTakeoverStep * std::max<uint32_t>(*view_.facts.place, 1);
    // Voters that have just started grant nothing for a lease time. Asking meanwhile would make
    // the first host of a new slot a matter of chance.
    if (majority() && view_.peers.empty()) wait += kLeaseTime;
    if (view_.absent_for >= wait && !defective(Defect::kTakeoverNever)) start(2);
  }

  void tend() {
    const TaskRecord& mine = *mine_->record;
    if (majority()) peers_.clear();  // who has the lease is alone, whatever records say
    // It makes way, since nobody starts beside it.
    if (const NodeId& to = view_.facts.move_to;
        exclusive() && !to.none() && to != view_.self && has_turn())
      return stop(*mine_, 4);
    chosen_ = chosen_by_user(mine);
    if (mine.moving && peers_.empty()) add(ActionKind::kSettle, 4, mine.id);
    if (should_return(mine)) {
      if (view_.facts.target.none()) return;  // just adopted: placement has yet to see my task
      if (view_.facts.contested && !view_.facts.unstartable)
        return add(ActionKind::kReturn, 10, mine.id);
    }
    if (!healthy(mine)) return tend_unhealthy(mine);
    if (claim(mine) || ask_and_yield(mine)) return;
    if (update(mine)) return;
    confirm(mine);
  }

  // Of duplicates with anonymous volumes, the one that the slot's last move has started, if a user
  // asked for that move. The others have the data that the user has given up.
  const TaskRecord* chosen_by_user(const TaskRecord& mine) const {
    const TaskRecord* last = &mine;
    for (const PeerCopy& peer : peers_)
      if (std::tie(peer.record->moved.at.ms, peer.record->node) >
          std::tie(last->moved.at.ms, last->node))
        last = peer.record;
    return last->exclusive_volumes && last->moved.cause == MoveCause::kRequested ? last : nullptr;
  }

  // The term with which the task's host took the slot. Each restart there has added one.
  Term first_term(const TaskRecord& task) const {
    Term first = task.term - std::min<Term>(task.term, task.failures);
    for (const PeerCopy& peer : view_.peers)
      if (peer.record->node == task.node && peer.record->held_since == task.held_since)
        first = std::min(first, peer.record->term);
    return first;
  }

  // After a power cut of all hosts, the first one to boot starts the slot on an empty volume. Its
  // term shows that it knew nothing of the original, as it would have in a failover.
  bool started_unaware(const TaskRecord& task, const TaskRecord& original, Term before_boot) const {
    return original.exclusive_volumes && before_boot != 0 && first_term(task) <= before_boot &&
           task.generation == original.generation && task.held_since.ms >= 0 &&
           std::max<int64_t>(original.created.ms, 0) - task.held_since.ms < kBootSpread.count();
  }

  // OwnCopy::term_before_boot of a peer. A container that was found stopped has no `held_since`.
  Term term_before_boot(const TaskRecord& task) const {
    for (const PeerCopy& peer : view_.peers) {
      const TaskRecord& found = *peer.record;
      if (found.node == task.node && found.held_since == WallTime{} && found.since == task.created)
        return found.term;
    }
    return 0;
  }

  // Row 10.
  bool should_return(const TaskRecord& mine) const {
    if (service_->spec.failover != Failover::kEager || mine_->claims >= kMaxClaims) return false;
    if (chosen_ != nullptr && chosen_->node != mine.node) return false;
    bool threatened = false;
    for (const PeerCopy& peer : peers_) {
      if (!started_unaware(*peer.record, mine, mine_->term_before_boot)) return false;
      threatened = threatened || !mine.moving || outranks(*peer.record, mine);
    }
    return threatened;
  }

  // Row 3, and its like between two that back off: only the higher one goes on trying.
  void tend_unhealthy(const TaskRecord& mine) {
    for (const PeerCopy& peer : peers_) {
      if (peer.suspect) continue;
      const TaskRecord& other = *peer.record;
      const bool better = healthy(other) && (other.generation == mine.generation ||
                                             other.generation == service_->generation);
      if ((better && !mine.moving) || (mine.backing_off && outranks(other, mine))) {
        if (!claim_for_volume(mine, peer)) add(ActionKind::kDrop, 3, mine.id);
        return;
      }
    }
    if (mine.ask != 0) add(ActionKind::kUnask, 5, mine.id);
    if (!mine.confirmations.empty()) add(ActionKind::kConfirm, 6, mine.id);
    if (update(mine)) return;
    if (mine_->due && view_.can_start) add(ActionKind::kRestart, 0, mine.id);
  }

  // Of two sides of a split, one may have updated what the other's documents then outlived: what is
  // to run stays, or all that was done would be done again.
  bool stays_over(const TaskRecord& a, const TaskRecord& b) const {
    const bool current = a.generation == service_->generation;
    if (view_.open && chosen_ == nullptr && current != (b.generation == service_->generation))
      return current;
    return outranks(a, b);
  }

  // The size of my side, if my task has the better right to stay.
  std::optional<uint32_t> winning_side(const TaskRecord& mine, const PeerCopy& peer) const {
    const TaskRecord& other = *peer.record;
    if (chosen_ != nullptr)
      return chosen_->node == mine.node ? std::optional(view_.alive) : std::nullopt;
    if (other.side == 0 && peer.separation.side == 0) return std::nullopt;  // no partition
    // A side that nobody measured is taken to be all the other nodes.
    const auto rest = [](uint32_t all, uint32_t side) { return all > side ? all - side : 1; };
    const uint32_t ours =
        peer.separation.side != 0 ? peer.separation.side : rest(view_.alive, other.side);
    const uint32_t theirs = other.side != 0 ? other.side : rest(view_.roster_size, ours);
    // If both hosts booted apart, the terms show better than the clocks which one ran it before.
    const bool earlier =
        (peer.separation.witnessed || other.side != 0) &&
        mine.held_since < (other.held_since != WallTime{} ? other.held_since : other.created);
    return ours > theirs || (ours == theirs && earlier) ? std::optional(ours) : std::nullopt;
  }

  // Row 9. It changes only the rank, and the others follow by rows 5 and 6.
  bool claim(const TaskRecord& mine) {
    if (!may_claim()) return false;
    std::optional<uint32_t> side;
    for (const PeerCopy& peer : peers_) {
      const TaskRecord& other = *peer.record;
      if (peer.suspect || !healthy(other) || other.moving || !stays_over(other, mine)) continue;
      if (chosen_ == nullptr && (other.generation != mine.generation ||
                                 started_unaware(mine, other, term_before_boot(other))))
        return false;
      side = winning_side(mine, peer);
      if (!side) return false;
    }
    if (side)
      actions_.push_back({.kind = ActionKind::kClaim, .row = 9, .task_id = mine.id, .side = *side});
    return side.has_value();
  }

  // Row 9 for a task that is down, perhaps because the partition cut it off from its database. It
  // may try again while the separation is remembered, since the duplicate lacks its volume.
  bool claim_for_volume(const TaskRecord& mine, const PeerCopy& peer) {
    if (!mine.exclusive_volumes || !peer.separation.witnessed || !may_claim() ||
        peer.record->moving || peer.record->generation != mine.generation)
      return false;
    const std::optional<uint32_t> side = winning_side(mine, peer);
    if (side)
      actions_.push_back({.kind = ActionKind::kClaim,
                          .row = 9,
                          .task_id = mine.id,
                          .moving = true,
                          .side = *side});
    return side.has_value();
  }

  bool may_claim() const {
    const bool open_to_claims =
        view_.facts.contested ||
        (chosen_ != nullptr && service_->spec.failover == Failover::kManual);
    return open_to_claims && !view_.facts.unstartable && mine_->claims < kMaxClaims;
  }

  // Row 5: true while somebody higher may stay in my stead.
  bool ask_and_yield(const TaskRecord& mine) {
    std::vector<std::string> higher;
    bool confirmed = false;
    for (const PeerCopy& peer : peers_) {
      const TaskRecord& other = *peer.record;
      if (peer.suspect || !healthy(other) || !stays_over(other, mine)) continue;
      higher.push_back(other.id);
      if (mine.ask != 0 && listed(other.confirmations, view_.self, mine.ask)) confirmed = true;
    }
    std::sort(higher.begin(), higher.end());
    if (higher.empty()) {
      if (mine.ask != 0) add(ActionKind::kUnask, 5, mine.id);
      return false;
    }
    if (mine.ask == 0 || mine_->asked == nullptr || *mine_->asked != higher)
      actions_.push_back(
          {.kind = ActionKind::kAsk, .row = 5, .task_id = mine.id, .asked = std::move(higher)});
    else if (confirmed || defective(Defect::kStopUnconfirmed))
      add(ActionKind::kYield, 5, mine.id);
    return true;
  }

  // True if mine is being replaced by the open generation.
  bool update(const TaskRecord& mine) {
    if (is_scheduled(service_->spec)) return false;  // its next run has the new spec
    const bool lacks_gate = service_->spec.failover == Failover::kMajority && !mine_->guarded &&
                            mine.state >= TaskState::kStarting;
    if (mine.generation == service_->generation && !lacks_gate) return false;
    if (!view_.open || !view_.can_start || (majority() && !view_.leased)) return false;
    if (view_.facts.elsewhere || view_.facts.unstartable) return false;
    // A healthy copy of the open generation is there: one of the two yields to the other first.
    for (const PeerCopy& peer : peers_)
      if (!peer.suspect && healthy(*peer.record) && peer.record->generation == service_->generation)
        return false;
    // The label `majority` rules start-first out. With the default, both tasks share one lease.
    const bool may_overlap = !majority() || (service_->shared_writer && mine_->guarded);
    if (rollout_config(*service_).start_first && healthy(mine) && may_overlap &&
        !view_.facts.alone) {
      add(ActionKind::kStart, 0);
      return true;
    }
    add(view_.has_image ? ActionKind::kReplace : ActionKind::kFetch, 0, mine.id);
    return view_.has_image;
  }

  // Row 6. Confirmations that nobody asks for any more are taken back.
  void confirm(const TaskRecord& mine) {
    std::vector<Confirmation> wanted;
    for (const PeerCopy& peer : peers_) {
      const TaskRecord& other = *peer.record;
      if (other.ask == 0 || !stays_over(mine, other) || wanted.size() >= kMaxConfirmations)
        continue;
      wanted.push_back({.asker = other.node, .nonce = other.ask});
    }
    std::sort(wanted.begin(), wanted.end(), [](const Confirmation& a, const Confirmation& b) {
      return a.asker != b.asker ? a.asker < b.asker : a.nonce < b.nonce;
    });
    if (equal(wanted, mine.confirmations)) return;
    actions_.push_back({.kind = ActionKind::kConfirm,
                        .row = 6,
                        .task_id = mine.id,
                        .confirmations = std::move(wanted)});
  }

  const SlotView& view_;
  const ServiceDoc* service_;
  std::vector<PeerCopy> peers_;  // present, of this service
  const OwnCopy* mine_ = nullptr;
  const TaskRecord* chosen_ = nullptr;  // see chosen_by_user
  std::vector<Action> actions_;
};

}  // namespace

std::vector<Action> plan(const SlotView& view) {
  return Planner(view).run();
}

bool outranks(const TaskRecord& a, const TaskRecord& b) {
  return a.term != b.term ? a.term > b.term : a.node > b.node;
}

bool present(const TaskRecord& task) {
  return task.desired == TaskState::kRunning &&
         (task.state <= TaskState::kRunning || task.backing_off);
}

bool healthy(const TaskRecord& task) {
  return task.desired == TaskState::kRunning && task.state == TaskState::kRunning && !task.frozen &&
         (task.health == Health::kNone || task.health == Health::kHealthy);
}

bool occupies(const ServiceDoc& service, const TaskRecord& task) {
  if (task.service_id != service.id) return false;
  return present(task) || (is_job(service.spec) && task.state <= TaskState::kRunning);
}

bool awaited(const ServiceDoc& service, const PeerCopy& peer) {
  return waits_for_host(service) && peer.hidden && peer.record->service_id == service.id &&
         present(*peer.record);
}

bool wants(const ServiceDoc& service, const SlotKey& slot) {
  if (is_global(service.spec)) return slot.index == 0 && !slot.node.none();
  const uint32_t first = is_job(service.spec) ? 0 : 1;
  return slot.node.none() && slot.index >= first && slot.index - first < service.spec.replicas;
}

Term next_term(const SlotView& view, std::span<const TaskRecord> history) {
  Term highest = 0;
  for (const PeerCopy& peer : view.peers) highest = std::max(highest, peer.record->term);
  for (const OwnCopy& own : view.own) highest = std::max(highest, own.record->term);
  for (const TaskRecord& task : history) highest = std::max(highest, task.term);
  return std::min(highest, std::numeric_limits<Term>::max() - 1) + 1;
}

bool finished(const ServiceDoc& service, const SlotKey& slot, Generation wanted,
              std::span<const TaskRecord* const> records) {
  const TaskRecord* last = nullptr;
  for (const TaskRecord* task : records) {
    if (task->slot != slot || task->service_id != service.id) continue;
    // An update that never got its image says nothing about the copy that stayed.
    if (task->state == TaskState::kRejected && task->generation != wanted) continue;
    if (is_job(service.spec) && task->generation == wanted && task->state == TaskState::kComplete)
      return true;  // whatever became of others of it
    if (last == nullptr || outranks(*task, *last)) last = task;
  }
  if (last == nullptr || present(*last)) return false;
  const RestartPolicy& policy = service.spec.restart;
  const auto did_the_work = [&](const TaskRecord* task) {
    if (task->slot != slot || task->service_id != service.id) return false;
    const bool complete = task->state == TaskState::kComplete;
    // An update that has failed or not reached the slot is no reason to run the old spec again.
    if (wanted != service.generation)
      return complete && (task == last || task->generation == wanted);
    // Nor is a duplicate that was stopped in favour of this task.
    const bool failed_for_good =
        task->state == TaskState::kFailed && policy.condition == RestartCondition::kNone;
    return (complete || failed_for_good) && task->generation == wanted &&
           last->generation == wanted && last->state == TaskState::kShutdown &&
           last->created < task->since;
  };
  if (policy.condition != RestartCondition::kAny && std::ranges::any_of(records, did_the_work))
    return true;
  if (last->generation != wanted) return false;
  // One that was given up, and has yet to end.
  const bool failing = last->desired != TaskState::kRunning && last->state <= TaskState::kRunning &&
                       !last->error.empty();
  if (!failing && last->state != TaskState::kComplete && last->state != TaskState::kFailed)
    return false;
  if (policy.condition == RestartCondition::kNone) return true;
  if (policy.max_attempts > 0 && last->failures > policy.max_attempts) return true;
  return last->state == TaskState::kComplete && policy.condition == RestartCondition::kOnFailure;
}

bool waits_for_host(const ServiceDoc& service) {
  return service.spec.failover == Failover::kManual || service.policy_change != 0;
}

bool needs_lease(const ServiceDoc& service) {
  return service.spec.failover == Failover::kMajority || service.policy_change != 0;
}

}  // namespace kith
