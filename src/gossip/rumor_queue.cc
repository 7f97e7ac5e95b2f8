#include "gossip/rumor_queue.h"

#include <algorithm>

namespace kith {
namespace {

const MemberRumor* as_member(const Rumor& rumor) {
  return std::get_if<MemberRumor>(&rumor);
}

std::pair<NodeId, NodeId> key_of(const MemberRumor& rumor) {
  const bool accuses = rumor.claim == Claim::kSuspect || rumor.claim == Claim::kDead;
  return {rumor.subject, accuses ? rumor.accuser : NodeId{}};
}

std::string_view record_key(const Rumor& rumor) {
  const auto* record = std::get_if<RecordRumor>(&rumor);
  return record != nullptr ? record->key : std::get<OfferRumor>(rumor).key;
}

/// True if `accusation` has nothing to say any more to who knows `news`.
bool overtakes(const MemberRumor& news, const MemberRumor& accusation) {
  switch (news.claim) {
    case Claim::kAlive:
      return accusation.incarnation < news.incarnation;
    case Claim::kDead:
      return accusation.claim == Claim::kSuspect && accusation.incarnation <= news.incarnation;
    case Claim::kLeft:
      return accusation.incarnation <= news.incarnation;
    case Claim::kSuspect:
      return false;
  }
  return false;
}

}  // namespace

RumorQueue::RumorQueue(unsigned retransmit_mult, size_t capacity)
    : retransmit_mult_(std::max(1U, retransmit_mult)), capacity_(std::max<size_t>(1, capacity)) {}

RumorQueue::Pushed RumorQueue::push(const Rumor& rumor, Instant ready) {
  const size_t encoded = encode(rumor).size();
  if (encoded > kMaxRumorSize) return Pushed::kTooLarge;
  if (Entry* old = find(rumor)) {
    if (old->rumor == rumor) return Pushed::kUnchanged;
    if (old->held) ready = std::min(ready, old->ready);
    erase(*old);
  }
  if (const MemberRumor* member = as_member(rumor)) drop_accusations(*member);
  if (size() >= capacity_ && !make_room(as_member(rumor) == nullptr)) {
    ++dropped_;
    return Pushed::kFull;
  }
  insert(std::make_unique<Entry>(Entry{next_id_++, rumor, encoded, 0, ready, ready > Instant{}}));
  return Pushed::kQueued;
}

RumorQueue::Entry* RumorQueue::find(const Rumor& rumor) {
  const auto in = [](const auto& entries, const auto& key) {
    const auto at = entries.find(key);
    return at == entries.end() ? nullptr : at->second.get();
  };
  const MemberRumor* member = as_member(rumor);
  return member != nullptr ? in(of_members_, key_of(*member)) : in(of_records_, record_key(rumor));
}

void RumorQueue::drop_accusations(const MemberRumor& news) {
  auto at = of_members_.upper_bound({news.subject, {}});
  while (at != of_members_.end() && at->first.first == news.subject) {
    Entry& accusation = *(at++)->second;
    if (overtakes(news, *as_member(accusation.rumor))) erase(accusation);
  }
}

void RumorQueue::invalidate(const NodeId& subject) {
  auto at = of_members_.lower_bound({subject, {}});
  while (at != of_members_.end() && at->first.first == subject) erase(*(at++)->second);
}

bool RumorQueue::make_room(bool for_record) {
  if (!records_.empty()) {
    erase(*records_.rbegin()->entry);
  } else if (!held_.empty()) {
    erase(*held_.begin()->second);
  } else if (!for_record && !members_.empty()) {
    erase(*members_.rbegin()->entry);
  } else {
    return false;
  }
  ++dropped_;
  return true;
}

size_t RumorQueue::fill(size_t budget, size_t max_rumors, size_t n, Instant now,
                        std::vector<Rumor>& out, unsigned hearers, bool untold) {
  constexpr size_t kMaxMisfits = 8;  // bounds the walk over what does not fit the rest
  release(now);
  std::vector<Order::const_iterator> picked;
  size_t used = 0;
  size_t misfits = 0;
  auto member = members_.begin();
  auto record = records_.begin();
  while (picked.size() < max_rumors && misfits < kMaxMisfits) {
    const auto left = [&](const Order& order, Order::const_iterator at) {
      return at != order.end() && !(untold && at->transmits > 0);
    };
    const bool members_left = left(members_, member);
    const bool records_left = left(records_, record);
    if (!members_left && !records_left) break;
    const bool take_member = members_left && (!records_left || *member < *record);
    const auto at = take_member ? member++ : record++;
    if (now >= at->entry->stale) {
      erase(*at->entry);
    } else if (at->entry->size > budget - used) {
      ++misfits;
    } else {
      used += at->entry->size;
      picked.push_back(at);
    }
  }
  const unsigned max_transmits = limit(n);
  out.reserve(out.size() + picked.size());
  for (const auto at : picked) {
    Entry& entry = *at->entry;
    out.push_back(entry.rumor);
    if (entry.transmits + hearers >= max_transmits) {
      erase(entry);
      continue;
    }
    if (entry.transmits == 0 && as_member(entry.rumor) == nullptr) {
      entry.stale = now + kRecordLife;
      --untold_records_;
    }
    auto rank = order_of(entry).extract(at);
    rank.value().transmits = entry.transmits += hearers;
    order_of(entry).insert(std::move(rank));
  }
  return used;
}

bool RumorQueue::holds(const RecordRumor& record) const {
  const auto at = of_records_.find(record.key);
  if (at == of_records_.end()) return false;
  const auto* const known = std::get_if<RecordRumor>(&at->second->rumor);
  return known != nullptr && known->envelope == record.envelope;
}

void RumorQueue::forget_told_records() {
  while (!records_.empty() && records_.rbegin()->transmits > 0) erase(*records_.rbegin()->entry);
}

unsigned RumorQueue::limit(size_t n) const {
  unsigned digits = 0;  // ceil(log10(n + 1)): how many times n can be divided by ten
  for (; n > 0; n /= 10) ++digits;
  return retransmit_mult_ * std::max(1U, digits);
}

Instant RumorQueue::ready_at() const {
  if (!members_.empty() || !records_.empty()) return Instant{};
  return held_.empty() ? kNever : held_.begin()->first.first;
}

void RumorQueue::insert(std::unique_ptr<Entry> entry) {
  if (entry->held) {
    held_[{entry->ready, entry->id}] = entry.get();
  } else {
    order_of(*entry).insert({entry->transmits, entry->id, entry.get()});
  }
  const MemberRumor* member = as_member(entry->rumor);
  if (member == nullptr) ++untold_records_;
  auto& owner =
      member != nullptr ? of_members_[key_of(*member)] : of_records_[record_key(entry->rumor)];
  owner = std::move(entry);
}

void RumorQueue::erase(Entry& entry) {
  if (entry.held) {
    held_.erase({entry.ready, entry.id});
  } else {
    order_of(entry).erase({entry.transmits, entry.id, &entry});
  }
  if (const MemberRumor* member = as_member(entry.rumor)) {
    of_members_.erase(key_of(*member));
  } else {
    if (entry.transmits == 0) --untold_records_;
    of_records_.erase(of_records_.find(record_key(entry.rumor)));
  }
}

void RumorQueue::release(Instant now) {
  for (; !held_.empty() && held_.begin()->first.first <= now; held_.erase(held_.begin())) {
    Entry& entry = *held_.begin()->second;
    entry.held = false;
    order_of(entry).insert({entry.transmits, entry.id, &entry});
  }
}

RumorQueue::Order& RumorQueue::order_of(const Entry& entry) {
  return as_member(entry.rumor) != nullptr ? members_ : records_;
}

}  // namespace kith
