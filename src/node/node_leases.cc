// Node: leases of majority services, as a voter and as a host that runs them.

#include <algorithm>
#include <utility>

#include "engine/plan.h"
#include "node/node.h"

namespace kith {
namespace {

/// Beyond these, who asks about a list of voters gets no answer, and asks again.
constexpr size_t kMaxVotesBeingSaved = 16;

}  // namespace

/// A new group, or the next list of one that is known.
void Node::voters_changed(const std::string& key, Now now) {
  const Document* document = key.starts_with(kVotersPrefix) ? docs_.find(key) : nullptr;
  const auto doc = document == nullptr ? std::nullopt : voters_from(key, document->body);
  if (!doc) return;
  leases_tended_.reset();
  voters_on_record_[doc->group] = doc->number;
  const VoterList list{doc->number, doc->voters};
  if (const auto at = leases_.find(doc->group); at != leases_.end())
    return at->second.adopt(list, now.mono);
  // It may have voted before its last crash, and the document not have been on disk then.
  const Leases::Voter self{doc->group, this->self(), setup_.boot, started_};
  leases_.try_emplace(doc->group, self, list, votes_kept_[doc->group], rng_.split(), now.mono);
}

// --- Datagrams ---------------------------------------------------------------------------------

void Node::lease_datagram(const Opened& opened, Now now) {
  const auto sender = short_ids_.find(opened.sender);
  if (sender == short_ids_.end() || !still_uses(opened.sender, opened.key_id)) return;
  if (guard_.accept(opened.sender, opened.boot, opened.sequence) != ReplayVerdict::kFresh) return;
  const auto message = decode_lease_message(ByteView(opened.plain).subspan(1));
  if (!message) return;
  leases_tended_.reset();
  hear_lease(sender->second, *message, now);
}

/// Where the two know of different groups a document is on its way, and who asks asks again.
void Node::hear_lease(const NodeId& from, const LeaseMessage& message, Now now) {
  LeaseEffects effects;
  if (const auto at = leases_.find(message.group); at != leases_.end())
    at->second.hear(from, message, now.mono, effects);
  else if (message.succession && usable_voters() == 0)
    founding().hear(from, message, now.mono, effects);
  carry_out(effects, message.group, now);
}

void Node::send_lease(const LeaseSend& sending, Now now) {
  if (sending.to == self()) return hear_lease(self(), sending.message, now);
  const Member* member = swim_.find(sending.to);
  if (member == nullptr || keys_.banned(sending.to)) return;
  Bytes plain{kLeaseDatagram};
  const Bytes words = encode(sending.message);
  plain.insert(plain.end(), words.begin(), words.end());
  out_.datagrams.push_back({member->address, sealer_.seal(plain, sending.to.short_id())});
}

void Node::carry_out(const LeaseEffects& effects, uint64_t group, Now now) {
  for (const LeaseSend& sending : effects.sends) send_lease(sending, now);
  for (const LeaseEffects::Keep& keep : effects.keeps) keep_vote(keep, group, now);
  if (!effects.proposed || !*effects.proposed) return;
  note("cluster", "voters", voters_key(group), "voters",
       "leases are granted by " + names_of(leases_.at(group).list()) + " now", now);
}

/// A voter answers only with what it cannot forget. A question that comes again, or is refused,
/// changes nothing: a write for each would keep a slow disk behind for ever.
void Node::keep_vote(const LeaseEffects::Keep& keep, uint64_t group, Now now) {
  if (votes_kept_[group] == keep.state) {
    for (const LeaseSend& sending : keep.then) send_lease(sending, now);
    return;
  }
  const bool under_way = std::ranges::any_of(votes_being_saved_, [&](const auto& write) {
    return write.second.group == group && write.second.keep.state == keep.state;
  });
  const bool asked_for = !keep.then.empty();
  if (under_way || (asked_for && votes_being_saved_.size() >= kMaxVotesBeingSaved)) return;
  StoreBatch batch;
  batch.meta[voters_key(group)] = keep.state;
  votes_being_saved_[next_persist_] = {group, keep};
  out_.persists.push_back({next_persist_++, std::move(batch)});
}

bool Node::lease_written(uint64_t persist, const Status& status, Now now) {
  const auto at = votes_being_saved_.find(persist);
  if (at == votes_being_saved_.end()) return false;
  const VoteWrite vote = std::move(at->second);
  votes_being_saved_.erase(at);
  if (!status) return true;
  votes_kept_[vote.group] = vote.keep.state;
  for (const LeaseSend& sending : vote.keep.then) send_lease(sending, now);
  return true;
}

// --- Slots -------------------------------------------------------------------------------------

void Node::tend_leases(Now now) {
  if (leases_.empty()) return;
  const auto due = [&](const auto& one) { return one.second.next_deadline() <= now.mono; };
  // Most wake-ups are for gossip, and change nothing of what is wanted or granted.
  if (std::exchange(leases_tended_, reconciler_.changes()) != reconciler_.changes() || dirty_ ||
      std::ranges::any_of(leases_, due))
    renew_leases(now);
  tend_voters(now);
}

void Node::renew_leases(Now now) {
  std::map<uint64_t, std::map<LeaseKey, Instant>> wanted;
  std::map<SlotKey, uint64_t> leased;
  for (const LeaseWish& wish : reconciler_.lease_wishes()) {
    const auto before = leased_.find(wish.slot);
    uint64_t group = before == leased_.end() ? 0 : before->second;
    // What still runs of a service that is no more keeps its lease until it has ended.
    const auto service = catalog_.services().find(wish.slot.service);
    if (service != catalog_.services().end() && needs_lease(*service->second))
      group = service->second->voters;
    if (const Document* unreadable =
            group == 0 ? docs_.find(service_key(wish.slot.service)) : nullptr)
      group = voter_group_of(unreadable->body);
    if (!leases_.contains(group)) continue;
    const bool moved = before != leased_.end() && before->second != group;
    if (moved) reconciler_.lease_void(wish.slot);
    wanted[group][wish.slot.hash()] = moved ? Instant::min() : wish.contact;
    leased[wish.slot] = group;
  }
  leased_ = std::move(leased);
  for (auto& [group, leases] : leases_) {
    LeaseEffects effects;
    leases.want(wanted[group], effects);
    leases.advance(now.mono, effects);
    carry_out(effects, group, now);
  }
  ReconcileEffects renewed;
  for (const auto& [slot, group] : leased_) {
    const Leases& leases = leases_.at(group);
    if (leases.taken(slot.hash())) reconciler_.lease_void(slot);
    reconciler_.renewed(slot, leases.contact(slot.hash()), now, renewed);
  }
  carry_out(renewed, now);
}

}  // namespace kith
