#include "node/copies/two_hosts.h"

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "base/size_text.h"
#include "node/copies/primary_role.h"
#include "node/engine_state.h"
#include "node/store/work.h"

namespace kith {

bool TwoHosts::concerns(const CopySet& set) const {
  return ctx_.work.nodes().size() == 2 && set.fails_over() && !set.leased();
}

/// Whether its standby could take over without a user, or may have done so.
bool TwoHosts::at_stake(const CopySet& set) const {
  const auto promotable = [](const auto& standby) {
    return standby.second == StandbyState::kCurrent || standby.second == StandbyState::kLagging;
  };
  return concerns(set) && (paused_sets_.contains(set.name()) ||
                           std::ranges::any_of(set.record.standbys, promotable));
}

void TwoHosts::reconcile(std::span<const CopySet* const> sets) {
  ask(sets);
  if (ctx_.engine.up() && tasks_.listed()) pause_and_resume(sets);
}

void TwoHosts::ask(std::span<const CopySet* const> sets) {
  std::vector<LanAddress> addresses;
  if (std::ranges::any_of(sets, [&](const CopySet* set) { return at_stake(*set); })) {
    const std::vector<NodeView>& both = ctx_.work.nodes();
    peer_ = both[both[0].id == ctx_.self() ? 1 : 0].id;
    if (const NodeInfo* info = ctx_.catalog.info(peer_)) addresses = info->addresses;
  }
  std::ranges::copy(check_.update(addresses, ctx_.work.hidden(peer_), ctx_.now.mono),
                    std::back_inserter(ctx_.out.arp));
}

/// It pauses only once its stored record says `absent`, so that the next agent knows to resume.
/// That mark goes when the standby follows again.
void TwoHosts::pause_and_resume(std::span<const CopySet* const> sets) {
  const Instant now = ctx_.now.mono;
  const bool first_pass = !isolated_at_;
  if (first_pass || isolated()) isolated_at_ = now;
  const bool unheard = now - PrimaryRole::kToHear < isolated_at_;
  std::set<std::string> held_sets;
  std::set<std::string> held;
  for (const CopySet* set : sets) {
    if (!concerns(*set)) continue;
    const bool absent = set->primary == ctx_.self() && set->record.absent;
    const bool was_paused = first_pass || paused_sets_.contains(set->name());
    const bool stays = was_paused && unheard && (absent || set->rival == ctx_.self());
    if (!stays && !(absent && isolated() && at_stake(*set))) continue;
    held_sets.insert(set->name());
    tasks_.each_task([&](const TaskRecord& task) {
      if (set->has(task.slot) && task.state == TaskState::kRunning) held.insert(task.id);
    });
  }
  paused_sets_ = std::move(held_sets);
  for (const std::string& task : held) paused_.try_emplace(task, first_pass ? kTries : 0);
  if (now < repeat_at_) return;
  for (auto& [task, pauses] : paused_) {
    const bool pause = held.contains(task);
    if (pause ? pauses == kTries || !isolated() : pauses == 0) continue;
    ctx_.out.commands.emplace_back(PauseTask{task, pause});
    pauses += pause ? 1 : -1;
    repeat_at_ = now + std::chrono::seconds(1);
  }
  std::erase_if(paused_, [](const auto& one) { return one.second == 0; });
}

Duration TwoHosts::least_delay(const CopySet& set) const {
  const auto sets_delay = [&](const SlotKey& member) {
    const auto service = ctx_.catalog.services().find(member.service);
    return service == ctx_.catalog.services().end() ||
           service->second->spec.labels.contains("io.kith.volume-delay");
  };
  const bool shortened = concerns(set) && set.policy.interval <= kShortInterval &&
                         std::ranges::none_of(set.members, sets_delay);
  return shortened ? kShortDelay : set.policy.delay;
}

bool TwoHosts::hurries(const CopySet& set, Duration lag, Duration owner_down) const {
  return check_.verdict() == PeerCheck::Verdict::kPeerOff && lag <= kShortDelay &&
         owner_down >= least_delay(set);
}

void TwoHosts::report(StatusReport& report) const {
  const std::string peer = ctx_.catalog.name_of(peer_);
  if (isolated())
    report.warn_here(
        "cut_off", {},
        "this host reaches neither " + peer + " nor the router " + check_.router().text() +
            (paused_sets_.empty()
                 ? ", so none of its standby copies takes over. Check its network"
                 : ", so it has paused " + listed({paused_sets_.begin(), paused_sets_.end()}) +
                       ". Check its network. If both are off, `docker unpause` resumes a "
                       "container"),
        peer);
  if (check_.verdict() != PeerCheck::Verdict::kPeerAnswers) return;
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    if (concerns(set) && set.heir == ctx_.self())
      report.warn_here("failover_held", set.name(),
                       set.subject().text() + " fails over only after " +
                           span_text(std::max(kLongestHold, set.policy.delay)) + ", because " +
                           peer +
                           " answers on the LAN and may still run it. Start the agent there, "
                           "or switch that host off",
                       peer);
}

}  // namespace kith
