// What is said of members: each claim judged by its incarnation, believed, passed on, or answered.
#include <algorithm>
#include <bit>
#include <tuple>

#include "base/defects.h"
#include "membership/swim.h"

namespace kith {

namespace {

constexpr Epoch epoch_of(Incarnation incarnation) {
  return incarnation >> 32;
}
constexpr Incarnation last_incarnation(Epoch epoch) {
  return first_incarnation(epoch + 1) - 1;
}
constexpr Duration kClashGap = std::chrono::seconds(10);
/// A live agent with this node's identity answers within this time.
constexpr Duration kRivalAnswer = std::chrono::seconds(3);

// Two agents with one identity compare ranks. A rumor may be the memory of an agent that is long
// dead (this data_dir is from a backup), so nobody stops at the first word. The lower rank asks,
// and stops only if the other answers that very agent as the elder. Each word takes a new epoch,
// and these bits of its incarnation. Agents before 0.5.0 set only the first two.
constexpr Incarnation kElder = Incarnation{1} << 31;
constexpr Incarnation kAsked = Incarnation{1} << 30;
constexpr unsigned kRankShift = 24;  // 6 bits; 0: not stated
constexpr unsigned kTagShift = 16;   // 8 bits of the boot that is answered
constexpr uint64_t kRankBits = 0x3f;
constexpr uint64_t kTagBits = 0xff;

/// 1 to 31: one more for each doubling.
constexpr uint64_t age_rank(Duration age) {
  const auto quarters = static_cast<uint64_t>(age / std::chrono::milliseconds(250));
  return std::min<uint64_t>(1 + static_cast<uint64_t>(std::bit_width(quarters)), 31);
}
/// From this rank on, an agent no longer counts as one that has just started.
constexpr uint64_t kSettledRank = age_rank(std::chrono::seconds(4));

/// Whether a claim about `claimed` can be true of a member last known at `known`.
bool plausible(Incarnation known, Incarnation claimed, uint64_t epochs = kMaxEpochJump) {
  if (claimed <= known) return true;
  if (epoch_of(claimed) == epoch_of(known)) return claimed - known <= kMaxIncarnationJump;
  return epoch_of(claimed) - epoch_of(known) <= epochs;
}

/// Whether the accused can still deny it. Measured from its own last word, not from what others
/// claimed since: else a liar climbs in steps to where the accused would not follow.
bool deniable(const Member& member, Incarnation claimed) {
  return plausible(member.alive.incarnation, claimed, kMaxAccusedEpochJump);
}

bool well_formed(const MemberRumor& alive) {
  return !alive.subject.none() && epoch_of(alive.incarnation) == alive.epoch && alive.epoch > 0 &&
         !alive.address.none() && alive.name.size() <= kMaxNodeName;
}

bool accused_by(const Member& member, const NodeId& accuser) {
  return std::ranges::any_of(member.accusations,
                             [&](const MemberRumor& r) { return r.accuser == accuser; });
}

}  // namespace

void Swim::hear(const MemberRumor& rumor, const NodeId& from, Instant now, SwimEffects& out) {
  switch (rumor.claim) {
    case Claim::kAlive:
      return hear_alive(rumor, from, now, out);
    case Claim::kSuspect:
      return hear_suspect(rumor, from, now, out);
    case Claim::kDead:
      return hear_dead(rumor, from, now, out);
    case Claim::kLeft:
      return hear_left(rumor, from, now, out);
  }
}

// --- Alive -------------------------------------------------------------------------------------

void Swim::hear_alive(const MemberRumor& rumor, const NodeId& from, Instant now, SwimEffects& out) {
  if (!well_formed(rumor)) return;
  if (rumor.subject == table_.self()) return own_alive_heard(rumor, now, out);
  if (const auto it = forgotten_.find(rumor.subject); it != forgotten_.end()) {
    if (rumor.incarnation <= it->second) return;
    forgotten_.erase(it);
  }
  Member* member = table_.find(rumor.subject);
  if (member == nullptr) {
    add_member(rumor, from, now, out);
    return;
  }
  // Its data_dir is from a backup, so it uses an epoch again. This node has the earlier agent's
  // word only from its disk, and passes that to nobody. The member takes a new epoch when it hears
  // it.
  if (member->unconfirmed && rumor.epoch <= member->epoch && rumor.boot != member->boot)
    return out.sends.push_back({member->id, rumor.address, Gossip{}, {member->alive}});
  if (member->epoch == rumor.epoch && member->boot != rumor.boot) {
    Instant& told = clash_told_.try_emplace(member->id, now - 2 * kClashGap).first->second;
    if (now - told >= kClashGap) {
      told = now;
      out.events.push_back({MemberEventKind::kIdentityClash, member->id, {}, now});
    }
  }
  if (member->incarnation == rumor.incarnation && !member->unconfirmed) {
    // Of an accused member only the number was known; now there is its word to pass on.
    if (member->alive.incarnation < rumor.incarnation) member->alive = rumor;
    return;
  }
  if (rumor.incarnation < member->incarnation) return;
  // Also from its own last word: a verdict may name an epoch that it uses again after a restore.
  if (!plausible(member->incarnation, rumor.incarnation) &&
      !plausible(member->alive.incarnation, rumor.incarnation))
    return;
  // It may have refuted a mere suspicion elsewhere, and never hear that it was given up.
  if (member->state == MemberState::kDead && member->epoch == rumor.epoch && from == member->id &&
      member->accusations.size() >= config_.flap_accusers && config_.tell_accused)
    tell(from, member->accusations, out);
  adopt(*member, rumor, now, out);
  out.news.push_back({rumor, true, from});
}

bool Swim::add_member(const MemberRumor& alive, const NodeId& from, Instant now, SwimEffects& out) {
  Member fresh;
  fresh.id = alive.subject;
  fresh.name = alive.name;
  fresh.address = alive.address;
  fresh.incarnation = alive.incarnation;
  fresh.epoch = alive.epoch;
  fresh.boot = alive.boot;
  fresh.since = now;
  fresh.alive = alive;
  const Member* member = table_.insert(std::move(fresh));
  if (member == nullptr) return false;
  prober_.member_added(member->id);
  out.events.push_back({MemberEventKind::kJoined, member->id, {}, now});
  out.news.push_back({alive, true, from});
  check_name(*member, now, out);
  return true;
}

void Swim::adopt(Member& member, const MemberRumor& alive, Instant now, SwimEffects& out) {
  const MemberState old = member.state;
  const Instant since = member.since;
  const bool renamed = member.name != alive.name;
  const bool moved = member.address != alive.address;
  const bool restarted = member.epoch < alive.epoch;
  const bool unconfirmed = member.unconfirmed;
  if (restarted && moved && member.present()) {
    // Its agent may still run where it was. Then there are two, and each must hear of the other.
    out.sends.push_back({member.id, member.address, Gossip{}, {alive}});
    out.sends.push_back({member.id, alive.address, Gossip{}, {self().alive, member.alive}});
  }
  end_suspicion(member.id);
  revival_.remove(member.id);
  told_dead_.erase(member.id);
  member.accusations.clear();
  member.unconfirmed = false;
  member.incarnation = alive.incarnation;
  member.epoch = alive.epoch;
  member.boot = alive.boot;
  member.alive = alive;
  table_.touch(member);
  table_.rename(member, alive.name);
  table_.move(member, alive.address);
  const auto tell = [&](MemberEventKind kind) {
    out.events.push_back({kind, member.id, {}, since});
  };
  if (old != MemberState::kAlive) {
    table_.set_state(member, MemberState::kAlive, now);
    if (unconfirmed) {
      tell(MemberEventKind::kJoined);
    } else {
      tell(old == MemberState::kSuspect ? MemberEventKind::kRefuted : MemberEventKind::kReturned);
    }
    if (old == MemberState::kDead && !unconfirmed) {
      revival_.hurry(now);
      member.fresh_until = now + config_.isolation_window;
    }
    found(member.id, now, out);
  } else if (restarted) {
    tell(MemberEventKind::kRestarted);
  }
  if (moved) tell(MemberEventKind::kMoved);
  if (renamed) tell(MemberEventKind::kRenamed);
  if (renamed || old == MemberState::kDead || old == MemberState::kLeft) {
    check_name(member, now, out);
  }
}

void Swim::check_name(const Member& member, Instant now, SwimEffects& out) {
  if (const auto other = table_.namesake(member)) {
    out.events.push_back({MemberEventKind::kNameClash, member.id, *other, now});
  }
}

/// The agent that the cluster has seen alive for longer comes first, and then the older one.
uint64_t Swim::rank(Instant now) const {
  const uint64_t known = age_rank(now - last_alone_);
  return table_.present() > 1 && known >= kSettledRank ? 32 + known : age_rank(now - started_);
}

void Swim::own_alive_heard(const MemberRumor& rumor, Instant now, SwimEffects& out) {
  const Member& me = self();
  if (rumor.boot == me.boot || leaving_) return;
  // An earlier epoch at another address may be an agent that has yet to hear of this one.
  if (rumor.epoch < me.epoch && rumor.address == me.address) return;
  // The rank stays fixed during a contest, so that both agents compare the same two.
  if (now >= contested_until_) contest_rank_ = rank(now);
  contested_until_ = now + kRivalAnswer;
  if (rumor.epoch < me.epoch) return;
  rival_ = rumor;
  const uint64_t theirs = rumor.incarnation >> kRankShift & kRankBits;
  const bool answers_me = theirs == 0
                              ? rumor.epoch == me.epoch + 1
                              : (rumor.incarnation >> kTagShift & kTagBits) == (me.boot & kTagBits);
  if (answers_me && (rumor.incarnation & kElder) != 0 && (me.incarnation & kAsked) != 0) {
    out.events.push_back({MemberEventKind::kIdentityClash, me.id, me.id, now});
    return;
  }
  const bool elder = theirs == 0 ? contest_rank_ >= kSettledRank
                                 : std::tie(contest_rank_, rumor.boot) > std::tie(theirs, me.boot);
  if (elder && answers_me && (rumor.incarnation & kAsked) != 0 &&
      (!own_clash_ || now - *own_clash_ >= kClashGap)) {
    own_clash_ = now;
    out.events.push_back({MemberEventKind::kIdentityClash, me.id, {}, now});
  }
  const Incarnation word = (elder ? kElder : kAsked) | contest_rank_ << kRankShift |
                           (rumor.boot & kTagBits) << kTagShift;
  raise_self(first_incarnation(rumor.epoch + 1) + word - 1, now, out);
}

// --- Suspect -----------------------------------------------------------------------------------

void Swim::hear_suspect(const MemberRumor& rumor, const NodeId& from, Instant now,
                        SwimEffects& out) {
  if (rumor.subject == table_.self()) return accused(rumor, from, now, out);
  Member* member = table_.find(rumor.subject);
  if (member == nullptr || !table_.find(rumor.accuser) || rumor.accuser == rumor.subject) return;
  if (leaving_) return;
  if (rumor.incarnation < member->incarnation) return correct(*member, from, now, out);
  if (!member->present() || !deniable(*member, rumor.incarnation)) return;
  if (member->state == MemberState::kAlive || rumor.incarnation > member->incarnation) {
    member->incarnation = rumor.incarnation;
    table_.touch(*member);
    return begin_suspicion(*member, rumor, from, now, out);
  }
  // Lifeguard section IV-B: only an accuser not heard before, and no more than K, shortens it.
  Suspicion& suspicion = suspicions_.at(member->id);
  if (!suspicion.wants_more() || accused_by(*member, rumor.accuser)) return;
  member->accusations.push_back(rumor);
  suspicion.confirm(now);
  suspicion_deadlines_.set(member->id, suspicion.next_deadline());
  out.news.push_back({rumor, false, from});  // it has until Smin: the tick is soon enough
}

void Swim::begin_suspicion(Member& member, const MemberRumor& rumor, const NodeId& from,
                           Instant now, SwimEffects& out) {
  const bool own = from.none();
  member.accusations = {rumor};
  end_suspicion(member.id);
  const Suspicion& suspicion =
      suspicions_.emplace(member.id, Suspicion(config_, table_.present(), now)).first->second;
  suspicion_deadlines_.set(member.id, suspicion.next_deadline());
  if (member.state == MemberState::kAlive) {
    out.events.push_back({MemberEventKind::kSuspect, member.id, rumor.accuser, member.since});
    table_.set_state(member, MemberState::kSuspect, now);
    lost(member.id, now, out);
  }
  out.news.push_back({rumor, true, from});
  // The sooner it hears, the sooner it refutes.
  if (own && config_.tell_accused) tell(member.id, {rumor}, out);
  call_confirmers(member, rumor.accuser, own, now, out);
}

void Swim::end_suspicion(const NodeId& id) {
  suspicions_.erase(id);
  suspicion_deadlines_.erase(id);
  confirmed_.erase(id);
}

// --- Dead, left --------------------------------------------------------------------------------

void Swim::hear_dead(const MemberRumor& rumor, const NodeId& from, Instant now, SwimEffects& out) {
  if (rumor.subject == table_.self()) return accused(rumor, from, now, out);
  Member* member = table_.find(rumor.subject);
  if (member == nullptr || !table_.find(rumor.accuser) || rumor.accuser == rumor.subject) return;
  if (leaving_) return;
  if (rumor.incarnation < member->incarnation) return correct(*member, from, now, out);
  if (!deniable(*member, rumor.incarnation)) return;
  if (!member->present()) {
    if (member->unconfirmed) bury(*member, rumor, MemberState::kDead, now);
    return;
  }
  if (doubted(*member, rumor, from, now, out)) return;
  const Instant since = member->since;
  const bool was_suspect = member->state == MemberState::kSuspect;
  bury(*member, rumor, MemberState::kDead, now);
  out.events.push_back(
      {MemberEventKind::kDead, member->id, rumor.accuser, was_suspect ? since : now});
  out.news.push_back({rumor, true, from});
  lost(member->id, now, out);
  const auto accusers = std::ranges::count_if(
      member->accusations, [&](const MemberRumor& one) { return !was_away(one.accuser, now); });
  with_most_ = !isolated() && static_cast<unsigned>(accusers) >= config_.flap_accusers;
}

bool Swim::was_away(const NodeId& id, Instant now) const {
  const Member* member = find(id);
  return member != nullptr && (member->state == MemberState::kDead || now < member->fresh_until);
}

/// Another's verdict on a member that had no time here to refute: one more accusation.
bool Swim::doubted(Member& member, const MemberRumor& verdict, const NodeId& from, Instant now,
                   SwimEffects& out) {
  if (!config_.doubt_deaths || from.none()) return false;
  if (member.state == MemberState::kAlive || verdict.incarnation > member.incarnation) {
    member.incarnation = verdict.incarnation;
    table_.touch(member);
    begin_suspicion(member, verdict, from, now, out);
  } else {
    if (suspicions_.at(member.id).ripe(now)) return false;
    const auto same = std::ranges::find(member.accusations, verdict.accuser, &MemberRumor::accuser);
    if (same == member.accusations.end()) {
      if (suspicions_.at(member.id).wants_more()) member.accusations.push_back(verdict);
    } else {
      *same = verdict;
    }
  }
  Suspicion& suspicion = suspicions_.at(member.id);
  suspicion.hurry(now);
  suspicion_deadlines_.set(member.id, suspicion.next_deadline());
  return true;
}

void Swim::hear_left(const MemberRumor& rumor, const NodeId& from, Instant now, SwimEffects& out) {
  if (rumor.subject == table_.self()) return accused(rumor, from, now, out);
  Member* member = table_.find(rumor.subject);
  if (member == nullptr || member->state == MemberState::kLeft) return;
  if (rumor.incarnation < member->incarnation) return correct(*member, from, now, out);
  if (!plausible(member->incarnation, rumor.incarnation)) return;
  const Instant since = member->since;
  bury(*member, rumor, MemberState::kLeft, now);
  out.events.push_back({MemberEventKind::kLeft, member->id, member->id, since});
  out.news.push_back({rumor, true, from});
  if (isolation_.gone(member->id, others_alive())) {
    out.events.push_back({MemberEventKind::kReunited, table_.self(), {}, now});
  }
}

void Swim::bury(Member& member, const MemberRumor& verdict, MemberState state, Instant now) {
  end_suspicion(member.id);
  if (state == MemberState::kLeft) {
    revival_.remove(member.id);
  } else if (!member.unconfirmed) {
    revival_.add(member.id, false, now);
  }
  member.incarnation = verdict.incarnation;
  // Who comes back counts who gave it up: those who had confirmed the suspicion are named to it
  // too.
  std::erase_if(member.accusations, [&](const MemberRumor& accusation) {
    return state == MemberState::kLeft || accusation.incarnation != verdict.incarnation ||
           accusation.accuser == verdict.accuser;
  });
  member.accusations.insert(member.accusations.begin(), verdict);
  member.unconfirmed = false;
  member.stream_only = false;
  table_.set_state(member, state, now);
}

// --- Of self -----------------------------------------------------------------------------------

void Swim::accused(const MemberRumor& rumor, const NodeId& from, Instant now, SwimEffects& out) {
  if (leaving_) return;
  const Member& me = self();
  // A start that forgot its epochs learns them at once, from whoever remembers; never again.
  if (!plausible(me.incarnation, rumor.incarnation,
                 caught_up_ ? kMaxAccusedEpochJump : kMaxEpochJump))
    return;
  // Of a cut the smaller side flapped: what it held against the larger is no flap of theirs.
  if (!with_most_ || !was_away(rumor.accuser, now)) flaps_.accused(rumor, now);
  if (config_.tell_accused && accusers_to_answer_.size() < kMaxAccusersToAnswer) {
    accusers_to_answer_.insert(from);
  }
  if (rumor.incarnation < me.incarnation) return correct(me, from, now, out);
  health_.worse(1);
  // Accused in an epoch I do not remember: begin one that nobody has seen.
  const Epoch epoch = epoch_of(rumor.incarnation);
  if (epoch > me.epoch) caught_up_ = true;
  raise_self(epoch > me.epoch ? last_incarnation(epoch) : rumor.incarnation, now, out);
  if (!config_.tell_accused) return;
  tell(from, {me.alive}, out);
  if (rumor.accuser != from) tell(rumor.accuser, {me.alive}, out);
}

void Swim::raise_self(Incarnation above, Instant now, SwimEffects& out) {
  Member& me = *table_.find(table_.self());
  me.incarnation = std::max(me.incarnation, above);
  if (!defective(Defect::kNoNewIncarnation)) ++me.incarnation;
  table_.touch(me);
  if (epoch_of(me.incarnation) != me.epoch) {
    me.epoch = epoch_of(me.incarnation);
    out.events.push_back({MemberEventKind::kEpochRaised, me.id, {}, now});
  }
  announce(now, out);
}

// --- A peer's whole table ----------------------------------------------------------------------

std::vector<MemberRumor> Swim::roster(const std::set<NodeId>& known) const {
  std::vector<MemberRumor> rumors;
  rumors.reserve(table_.size() - std::min(table_.size(), known.size()));
  for (const auto& [id, member] : table_.all()) {
    if (member.unconfirmed || (member.accusations.empty() && known.contains(id))) continue;
    rumors.push_back(member.alive);
    rumors.insert(rumors.end(), member.accusations.begin(), member.accusations.end());
  }
  // One that was removed while it was away does not know why nobody takes its word: it hears here
  // what it was held for, and comes back by a newer incarnation.
  for (const auto& [id, incarnation] : forgotten_) {
    MemberRumor verdict;
    verdict.claim = Claim::kDead;
    verdict.subject = id;
    verdict.incarnation = incarnation;
    verdict.accuser = table_.self();
    rumors.push_back(verdict);
  }
  return rumors;
}

void Swim::hear_roster(std::span<const MemberRumor> rumors, const NodeId& from, Instant now,
                       SwimEffects& out) {
  std::map<NodeId, const MemberRumor*> verdicts;
  for (const MemberRumor& rumor : rumors) {
    if (rumor.claim == Claim::kDead || rumor.claim == Claim::kLeft) {
      verdicts[rumor.subject] = &rumor;
    }
  }
  for (const MemberRumor& rumor : rumors) {
    if (rumor.claim != Claim::kAlive) continue;
    const auto it = verdicts.find(rumor.subject);
    const bool gone = it != verdicts.end() && it->second->incarnation >= rumor.incarnation;
    const Member* member = find(rumor.subject);
    if (!gone || (member != nullptr && member->present())) {
      hear_alive(rumor, from, now, out);
    } else if (member == nullptr && restore(rumor, now)) {
      hear(*it->second, from, now, out);
    }  // else it is not here in my view either, and the verdict follows
  }
  for (const MemberRumor& rumor : rumors) {
    const Member* member = find(rumor.subject);
    if (rumor.claim == Claim::kAlive || member == nullptr) continue;
    const bool contradicts = rumor.claim == Claim::kDead && member->present() &&
                             rumor.subject != table_.self() &&
                             rumor.incarnation >= member->incarnation;
    if (!contradicts) {
      hear(rumor, from, now, out);
    } else if (take_correction(now)) {
      tell(rumor.subject, {rumor}, out);
    }
  }
}

}  // namespace kith
