#include "lease.h"

#include <algorithm>

#include "lease_world.h"

namespace kith::model {
namespace {

constexpr LeaseKey kSlot = 1;

int index_of(const NodeId& node) {
  return node.key[0] - 1;
}

NodeId model_node(int host) {
  NodeId id;
  id.key[0] = static_cast<uint8_t>(host + 1);
  return id;
}

}  // namespace

void LeaseWorld::deliver(const Letter& letter) {
  LeaseHost& host = hosts_[letter.to];
  if (!host.machine || !host.agent || !linked(letter.from, letter.to)) return;
  // A next list might need more voters than those that are left.
  if (calm_at_ != 0 && letter.message.succession) return;
  if (now_ < host.frozen_until) {
    host.inbox.push_back(letter);
    return;
  }
  LeaseEffects effects;
  host.agent->hear(model_node(letter.from), letter.message, clock(letter.to), effects);
  carry_out(letter.to, effects);
}

void LeaseWorld::carry_out(int at, LeaseEffects& effects) {
  const auto send = [&](const LeaseSend& sending) {
    post({at, index_of(sending.to), sending.message});
  };
  for (const LeaseSend& sending : effects.sends) send(sending);
  for (const LeaseEffects::Keep& keep : effects.keeps) {
    hosts_[at].kept = keep.state;
    for (const LeaseSend& sending : keep.then) send(sending);
  }
  if (effects.proposed && *effects.proposed) ++out_.lists;
}

void LeaseWorld::tend(int at) {
  LeaseHost& host = hosts_[at];
  const Instant now = clock(at);
  const bool yields = now < host.yields_until;
  LeaseEffects effects;
  std::map<LeaseKey, LeaseWant> wanted;
  const bool occupied = host.copy != Container::kNone;
  if (!yields || occupied)
    wanted[kSlot] = {occupied ? host.until : Instant::min(), occupied, host.kind};
  host.agent->want(wanted, effects);
  host.agent->advance(now, effects);
  carry_out(at, effects);
  follow_lease(at);
}

/// What the reconciler does.
void LeaseWorld::follow_lease(int at) {
  LeaseHost& host = hosts_[at];
  const Instant now = clock(at);
  const bool yields = now < host.yields_until;
  const Instant until = host.agent->until(kSlot);
  if (host.agent->lost(kSlot) || (yields && host.copy == Container::kFrozen))
    host.copy = Container::kNone;
  if (host.copy == Container::kNone ? until != host.until : until > host.until) {
    host.freezes = host.kind.freezes || (host.freezes && until <= now + kLeaseStop);
    host.until = until;
    host.late = Duration(rng_.below(static_cast<uint64_t>(kLeaseStall.count())));
    if (host.copy != Container::kNone) ++out_.renewals;
  }
  host.freezes = host.freezes || host.kind.freezes;
  const bool held = now + (host.freezes ? Duration{} : kLeaseStop) < host.until;
  if (host.copy == Container::kFrozen && now < host.until) {
    if (host.term != out_.terms)
      wrong("host " + std::to_string(at) + " thaws after another holder");
    host.copy = Container::kRunning;
    ++out_.thaws;
  }
  if (host.copy == Container::kRunning && (yields || (!held && !host.freezes))) {
    host.copy = Container::kStopping;
    const bool hangs = rng_.chance(1, 3);
    host.ends = now + (hangs ? kLeaseStop
                             : Duration(rng_.below(static_cast<uint64_t>(kLeaseGrace.count()))));
  }
  if (host.copy == Container::kNone && held && !yields) {
    host.copy = Container::kRunning;
    host.term = ++out_.terms;
    LeaseEffects none;
    host.agent->want({{kSlot, {host.until, true, host.kind}}}, none);
  }
}

void LeaseWorld::guard(int at) {
  LeaseHost& host = hosts_[at];
  if (host.copy == Container::kNone || host.copy == Container::kFrozen) return;
  if (host.copy == Container::kStopping && clock(at) >= host.ends) {
    host.copy = Container::kNone;
  } else if (clock(at) >= host.until + host.late && !defective(Defect::kLeaseUnguarded)) {
    const bool freezes = host.freezes && !host.old_watchdog && host.copy == Container::kRunning;
    ++(freezes ? out_.freezes : out_.kills);
    host.copy = freezes ? Container::kFrozen : Container::kNone;
  }
}

// --- The voters' list --------------------------------------------------------------------------

void LeaseWorld::change_voters() {
  const auto editor = static_cast<int>(rng_.below(hosts_.size()));
  if (!awake(hosts_[editor])) return;
  std::vector<NodeId> next = hosts_[editor].agent->list().voters;
  const int changes = defective(Defect::kVotersTwoAtOnce) ? 2 : 1;
  std::set<NodeId> touched;
  while (static_cast<int>(touched.size()) < changes) {
    const NodeId which = model_node(static_cast<int>(rng_.below(hosts_.size())));
    if (!touched.insert(which).second) continue;
    if (std::erase(next, which) == 0) next.push_back(which);
  }
  propose(editor, std::move(next));
}

void LeaseWorld::propose(int editor, std::vector<NodeId> next) {
  std::sort(next.begin(), next.end());
  LeaseEffects effects;
  (void)hosts_[editor].agent->propose(std::move(next), clock(editor), effects);
  carry_out(editor, effects);
}

void LeaseWorld::gossip() {
  const auto from = static_cast<int>(rng_.below(hosts_.size()));
  const auto to = static_cast<int>(rng_.below(hosts_.size()));
  if (from == to || !linked(from, to) || !awake(hosts_[from]) || !awake(hosts_[to])) return;
  hosts_[to].agent->adopt(hosts_[from].agent->list(), clock(to));
}

LeaseRun run_lease(uint64_t seed, Defect defect) {
  seeded_defect = defect;
  LeaseRun out = LeaseWorld(seed).run();
  seeded_defect = Defect::kNone;
  return out;
}

}  // namespace kith::model
