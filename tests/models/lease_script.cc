#include <algorithm>

#include "lease_world.h"

namespace kith::model {
namespace {

constexpr Instant kForEver = Instant::max();
constexpr int kFirst = 4;
constexpr int kSecond = 3;

Instant at_ms(Millis when) {
  return Instant(std::chrono::milliseconds(when));
}

LeaseRun with(Defect defect, LeaseRun (LeaseWorld::*play)()) {
  seeded_defect = defect;
  LeaseWorld world(1);
  LeaseRun out = (world.*play)();
  seeded_defect = Defect::kNone;
  return out;
}

}  // namespace

/// A voter promises, restarts, is silent for L and grants to another; only then comes the proposal
/// that it had promised.
LeaseRun LeaseWorld::play_forgotten_promise() {
  build(5, 3);
  loss_ = late_ = 0;
  const auto cut = [this](int a, int b) {
    cuts_.insert({a, b});
    cuts_.insert({b, a});
  };
  cut(kFirst, 1);
  cut(kSecond, 2);
  for (const int voter : {0, 1, 2}) hosts_[voter].yields_until = kForEver;
  hosts_[kSecond].yields_until = at_ms(22'000);
  until(50);  // the first has asked
  hosts_[kFirst].frozen_until = 22'900;
  until(1'000);
  lose_agent(0, true);
  hosts_[0].back_at = 1'100;
  until(40'000);
  return out_;
}

/// The first gives the lease back, has it again, and its agent restarts; only then do the voters
/// hear that it gave it back.
LeaseRun LeaseWorld::play_late_release() {
  build(5, 3);
  loss_ = late_ = 0;
  for (const int voter : {0, 1, 2}) hosts_[voter].yields_until = kForEver;
  hosts_[kSecond].yields_until = at_ms(29'000);
  hold_releases_ = 30'000;
  until(3'000);
  hosts_[kFirst].yields_until = at_ms(18'000);
  until(22'000);
  lose_agent(kFirst, false);
  hosts_[kFirst].back_at = 23'000;
  until(29'900);
  hosts_[kFirst].frozen_until = 33'500;  // its container runs on, and is its to run
  until(50'000);
  return out_;
}

LeaseRun LeaseWorld::play_old_replies() {
  build(5, 3);
  loss_ = late_ = 0;
  for (const int voter : {0, 1, 2}) hosts_[voter].yields_until = kForEver;
  hosts_[kSecond].yields_until = at_ms(5'000);
  echo_until_ = 40'000;
  until(2'000);
  echo_until_ = 0;
  for (const int voter : {0, 1, 2}) cuts_.insert({kFirst, voter});
  until(40'000);
  return out_;
}

/// Of hosts 0 to 2 the last is cut off; the others let 3 and 4 vote, too. Then host 0 loses its
/// database and is with host 2 alone, of whom it hears that there are three voters.
LeaseRun LeaseWorld::play_lost_database(const std::optional<Bytes>& kept) {
  build(5, 3);
  loss_ = late_ = 0;
  gossip_ = 1;
  group_[2] = 1;
  for (const int more : {3, 4}) {
    std::vector<NodeId> next = hosts_[0].agent->list().voters;
    next.push_back(hosts_[0].agent->list().voters[0]);
    next.back().key[0] = static_cast<uint8_t>(more + 1);
    propose(0, std::move(next));
    until(now_ + 25'000);
  }
  if (hosts_[0].agent->list().voters.size() != 5) wrong("the voters are not five");
  lose_agent(0, false);
  hosts_[0].back_at = now_ + 1'000;
  hosts_[0].list_on_disk = hosts_[2].list_on_disk;
  if (kept) hosts_[0].kept = *kept;
  group_[0] = 1;
  until(now_ + 60'000);
  // All meet again; then nobody has a majority without host 0.
  std::fill(group_.begin(), group_.end(), 0);
  until(now_ + 60'000);
  group_[2] = group_[4] = 1;
  for (LeaseHost& host : hosts_)
    host.yields_until = at_ms(now_ + 15'000);  // a new term needs its promise
  until(now_ + 60'000);
  if (hosts_[0].copy == Container::kNone && hosts_[1].copy == Container::kNone &&
      hosts_[3].copy == Container::kNone)
    wrong("host 0 does not vote any more");
  return out_;
}

LeaseRun LeaseWorld::play_forgotten_list() {
  return play_lost_database({});
}

LeaseRun LeaseWorld::play_unreadable_list() {
  return play_lost_database(Bytes{0});
}

LeaseRun LeaseWorld::play_forgotten_of_three() {
  build(3, 3);
  loss_ = late_ = 0;
  const auto runs = [this] {
    return std::any_of(hosts_.begin(), hosts_.end(),
                       [](const LeaseHost& host) { return host.copy != Container::kNone; });
  };
  lose_agent(0, true);
  hosts_[0].kept = Bytes{0};
  hosts_[0].back_at = 1'000;
  group_[2] = 1;
  until(60'000);
  if (runs()) wrong("a voter that forgot counts");
  group_[2] = 0;
  until(120'000);
  if (!runs()) wrong("two of three are no majority");
  group_[1] = 1;
  until(180'000);
  if (hosts_[0].copy == Container::kNone && hosts_[2].copy == Container::kNone)
    wrong("host 0 does not vote any more");
  return out_;
}

/// Three voters that ask for nothing. The first host has a short lease.
void LeaseWorld::build_short() {
  build(5, 3);
  route_ = [this](const Letter&) { return now_; };
  for (LeaseHost& host : hosts_) {
    host.kind = {std::chrono::seconds(4), true};
    host.yields_until = kForEver;
  }
  hosts_[kFirst].yields_until = Instant::min();
  until(2'000);
}

LeaseRun LeaseWorld::play_late_renewal() {
  build_short();
  hosts_[kFirst].kind.length = kLeaseTime;
  route_ = [this](const Letter& letter) {
    if (letter.from != kFirst) return now_;
    return letter.message.renewal ? Millis{15'000} : -1;
  };
  hosts_[kSecond].yields_until = Instant::min();
  until(8'000);
  lose_agent(kSecond, true);
  hosts_[kSecond].back_at = 0;
  until(20'000);
  return out_;
}

LeaseRun LeaseWorld::play_collected_promises() {
  build_short();
  // The holder misses voter 0, and then voter 1. The rival stalls in between.
  route_ = [this](const Letter& letter) -> Millis {
    if (letter.from == kFirst && letter.to == (now_ < 8'000 ? 0 : 1)) return -1;
    return letter.from == kSecond && letter.to == 1 ? std::max<Millis>(now_, 13'000) : now_;
  };
  hosts_[kSecond].yields_until = at_ms(7'000);
  until(7'100);
  hosts_[kSecond].frozen_until = 13'100;
  until(20'000);
  return out_;
}

LeaseRun LeaseWorld::play_forgotten_term() {
  build_short();
  group_[kFirst] = 1;
  hosts_[kSecond].yields_until = Instant::min();
  until(10'000);
  hosts_[kSecond].yields_until = kForEver;
  for (const int host : {0, 1, 2, kSecond}) lose_agent(host, true);
  until(62'000);
  group_[kFirst] = 0;
  until(70'000);
  return out_;
}

LeaseRun LeaseWorld::play_restarts() {
  build_short();
  for (const int host : {0, 1, 2, kFirst, 0, 1, 2}) {
    lose_agent(host, false);
    hosts_[host].back_at = now_ + 900;
    until(now_ + 1'000);
  }
  until(40'000);
  return out_;
}

LeaseRun LeaseWorld::play_eager_rivals() {
  build(7, 3);
  route_ = [this](const Letter& letter) { return now_ + (letter.from == kFirst ? 800 : 0); };
  for (LeaseHost& host : hosts_) host.yields_until = at_ms(5'000);
  hosts_[kFirst].yields_until = Instant::min();
  hosts_[kFirst].old_agent = true;
  until(120'000);
  if (out_.terms != 1) wrong("the holder lost it though nothing is amiss");
  return out_;
}

LeaseRun eager_rivals(Defect defect) {
  return with(defect, &LeaseWorld::play_eager_rivals);
}

LeaseRun late_renewal(Defect defect) {
  return with(defect, &LeaseWorld::play_late_renewal);
}

LeaseRun collected_promises(Defect defect) {
  return with(defect, &LeaseWorld::play_collected_promises);
}

LeaseRun forgotten_term(Defect defect) {
  return with(defect, &LeaseWorld::play_forgotten_term);
}

LeaseRun restarting_voters() {
  return with(Defect::kNone, &LeaseWorld::play_restarts);
}

LeaseRun forgotten_of_three() {
  return with(Defect::kNone, &LeaseWorld::play_forgotten_of_three);
}

LeaseRun forgotten_list(bool unreadable, Defect defect) {
  return with(defect,
              unreadable ? &LeaseWorld::play_unreadable_list : &LeaseWorld::play_forgotten_list);
}

LeaseRun forgotten_promise(Defect defect) {
  return with(defect, &LeaseWorld::play_forgotten_promise);
}

LeaseRun old_replies(Defect defect) {
  return with(defect, &LeaseWorld::play_old_replies);
}

LeaseRun late_release(Defect defect) {
  return with(defect, &LeaseWorld::play_late_release);
}

}  // namespace kith::model
