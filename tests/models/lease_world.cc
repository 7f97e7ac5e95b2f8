#include "lease_world.h"

#include <algorithm>
#include <array>

namespace kith::model {
namespace {

constexpr Millis kTick = 50;
constexpr Millis kFaults = 180'000;
/// After the faults: a voter that has just restarted is silent for L, what it then grants to
/// somebody who does not get a majority lasts L, and asking takes a few tries.
constexpr Millis kRegain = 2 * 20'000 + 10'000;
constexpr Millis kKeeps = 30'000;
constexpr Instant kLongAgo{-2 * kLeaseTime};

NodeId node_of(size_t host) {
  NodeId id;
  id.key[0] = static_cast<uint8_t>(host + 1);
  return id;
}

}  // namespace

LeaseWorld::LeaseWorld(uint64_t seed) : rng_(seed), disks_(~seed) {
  const size_t hosts = 4 + rng_.below(4);
  build(hosts, 3 + rng_.below(std::min<size_t>(hosts - 2, 5)));
  for (LeaseHost& host : hosts_)
    host.rate = rng_.chance(2, 3) ? (rng_.chance(1, 2) ? 1000 : 1050)
                                  : 1000 + static_cast<int64_t>(rng_.below(51));
  loss_ = rng_.below(3) * 10;
  late_ = rng_.below(3) * 4;
  gossip_ = rng_.chance(1, 2) ? 1 : 400;
  restart_ = 4 + rng_.below(40);
  forget_ = disks_.chance(1, 4);
  freezing_ = rng_.chance(2, 3);
  const bool mixed = rng_.chance(1, 3);
  for (LeaseHost& host : hosts_) {
    host.old_agent = mixed && rng_.chance(1, 2);
    host.old_watchdog = mixed && rng_.chance(1, 2);
    change_kind(host);
  }
}

void LeaseWorld::change_kind(LeaseHost& host) {
  using std::chrono::seconds;
  constexpr std::array<LeaseKind, 5> kKinds = {
      {{}, {kLeaseTime, true}, {seconds(10), true}, {seconds(4), true}, {kShortestLease, true}}};
  host.kind = freezing_ && !host.old_agent ? kKinds.at(rng_.below(kKinds.size())) : LeaseKind{};
}

/// All have been up for long: no voter is silent.
void LeaseWorld::build(size_t hosts, size_t voters) {
  group_.assign(hosts, 0);
  VoterList first;
  for (size_t i = 0; i < voters; ++i) first.voters.push_back(node_of(i));
  hosts_.clear();
  hosts_.resize(hosts);
  for (size_t i = 0; i < hosts; ++i) {
    hosts_[i].list_on_disk = first;
    Rng rng = rng_.split();  // one after the other: compilers differ in which argument goes first
    const uint64_t boot = rng_.next();
    hosts_[i].agent = std::make_unique<Leases>(Leases::Voter{1, node_of(i), boot, kLongAgo}, first,
                                               ByteView(), rng, kLongAgo);
  }
}

bool LeaseWorld::linked(int from, int to) const {
  if (from == to) return true;
  return group_[from] == group_[to] && !cuts_.contains({from, to});
}

void LeaseWorld::post(Letter letter) {
  if (hosts_[letter.from].old_agent || hosts_[letter.to].old_agent) {
    letter.message.epoch = 0;
    letter.message.renewal.reset();
    for (LeaseWord& word : letter.message.words) word.span = {}, word.continues = false;
  }
  if (route_) {
    if (const Millis due = route_(letter); due >= 0) mail_.emplace(due, letter);
    return;
  }
  const auto released = [](const LeaseWord& word) { return word.say == LeaseSay::kRelease; };
  const auto& words = letter.message.words;
  if (hold_releases_ != 0 && std::any_of(words.begin(), words.end(), released)) {
    mail_.emplace(hold_releases_, letter);
    return;
  }
  for (Millis due = now_ + 1'000; due < echo_until_; due += 1'000) mail_.emplace(due, letter);
  if (letter.from != letter.to && rng_.chance(loss_, 100)) return;
  const int copies = rng_.chance(1, 10) ? 2 : 1;
  for (int i = 0; i < copies; ++i) {
    Millis due = now_ + static_cast<Millis>(rng_.below(200));
    if (rng_.chance(late_, 100)) due = now_ + static_cast<Millis>(rng_.below(40'000));
    mail_.emplace(due, letter);
  }
}

void LeaseWorld::step() {
  now_ += kTick;
  for (size_t i = 0; i < hosts_.size(); ++i) guard(static_cast<int>(i));
  while (!mail_.empty() && mail_.begin()->first <= now_) {
    const Letter letter = mail_.begin()->second;
    mail_.erase(mail_.begin());
    deliver(letter);
  }
  for (size_t i = 0; i < hosts_.size(); ++i) {
    LeaseHost& host = hosts_[i];
    const auto at = static_cast<int>(i);
    if (host.back_at != 0 && now_ >= host.back_at) come_back(at);
    if (!awake(host)) continue;
    // What came while it was frozen is read before any timer of its own fires.
    for (const Letter& letter : std::exchange(host.inbox, {})) deliver(letter);
    tend(at);
    if (rng_.chance(1, 20)) host.list_on_disk = host.agent->list();
  }
  if (rng_.chance(1, gossip_)) gossip();
  check();
}

// --- Faults ------------------------------------------------------------------------------------

void LeaseWorld::lose_agent(int at, bool machine) {
  LeaseHost& host = hosts_[at];
  host.agent.reset();
  host.inbox.clear();
  if (machine) {
    host.machine = false;
    host.copy = Container::kNone;
  }
  const bool soon = rng_.chance(1, 2);
  host.back_at = now_ + static_cast<Millis>(500 + rng_.below(soon ? 2'000 : 30'000));
}

/// Of a host that is down: it hears of the voters from another, and of what it said about them only
/// a file tells, if that can be read.
void LeaseWorld::lose_database(int at) {
  LeaseHost& host = hosts_[at];
  host.list_on_disk = hosts_[disks_.below(hosts_.size())].list_on_disk;
  if (forget_ && disks_.chance(1, 2)) host.kept = Bytes{0};
}

/// What a voter keeps about the next list is on disk, and the present one as of a moment ago; what
/// was promised and granted is not. The guard knows the deadline of what still runs.
void LeaseWorld::come_back(int at) {
  LeaseHost& host = hosts_[at];
  host.back_at = 0;
  host.machine = true;
  host.frozen_until = 0;
  Rng rng = rng_.split();
  const uint64_t boot = rng_.next();
  host.agent = std::make_unique<Leases>(
      Leases::Voter{1, node_of(static_cast<size_t>(at)), boot, clock(at), ++host.epoch},
      host.list_on_disk, host.kept, rng, clock(at));
  ++out_.restarts;
}

void LeaseWorld::injure_links() {
  cuts_.clear();
  std::fill(group_.begin(), group_.end(), 0);
  const uint64_t what = rng_.below(5);
  if (what < 2) return;
  if (what == 4) {
    for (int i = 0; i < 3; ++i)
      cuts_.insert({static_cast<int>(rng_.below(hosts_.size())),
                    static_cast<int>(rng_.below(hosts_.size()))});
    return;
  }
  for (int& group : group_) group = static_cast<int>(rng_.below(what == 2 ? 2 : 3));
}

void LeaseWorld::injure() {
  const auto at = static_cast<int>(rng_.below(hosts_.size()));
  LeaseHost& host = hosts_[at];
  if (rng_.chance(1, 150)) injure_links();
  if (rng_.chance(restart_, 10'000) && host.agent != nullptr) {
    lose_agent(at, rng_.chance(1, 2));
    if (disks_.chance(1, 4)) lose_database(at);
    if (rng_.chance(1, 4)) host.old_agent = false;
  }
  if (rng_.chance(1, 300) && awake(host))
    host.frozen_until = now_ + static_cast<Millis>(rng_.below(rng_.chance(1, 2) ? 4'000 : 45'000));
  if (rng_.chance(1, 400))
    host.yields_until = clock(at) + std::chrono::milliseconds(rng_.below(20'000));
  if (rng_.chance(1, 60)) change_kind(host);
  if (rng_.chance(1, 120)) change_voters();
}

/// A majority of the newest list stays, connected, and hears of it; all the others are cut off.
void LeaseWorld::begin_calm() {
  calm_at_ = now_;
  loss_ = std::min<uint64_t>(loss_, 10);
  late_ = 0;
  cuts_.clear();
  VoterList newest = hosts_[0].list_on_disk;
  for (const LeaseHost& host : hosts_) {
    const VoterList& list = host.agent ? host.agent->list() : host.list_on_disk;
    if (list.number > newest.number) newest = list;
  }
  std::vector<NodeId> order = newest.voters;
  rng_.shuffle(std::span<NodeId>(order));
  order.resize(order.size() / 2 + 1);
  for (const NodeId& node : order) kept_.insert(node.key[0] - 1);
  for (size_t i = 0; i < hosts_.size(); ++i) {
    const auto at = static_cast<int>(i);
    group_[i] = kept_.contains(at) ? 0 : 1;
    hosts_[i].yields_until = Instant::min();
    // A short lease needs voters that renew it, and a round trip that suits it.
    const bool mixed = std::ranges::any_of(hosts_, &LeaseHost::old_agent);
    hosts_[i].kind.length =
        std::max<Duration>(hosts_[i].kind.length, mixed ? kLeaseTime : std::chrono::seconds(7));
    if (!kept_.contains(at)) continue;
    if (hosts_[i].back_at != 0) come_back(at);
    hosts_[i].frozen_until = 0;
    hosts_[i].agent->adopt(newest, clock(at));
  }
}

// --- The checker -------------------------------------------------------------------------------

void LeaseWorld::wrong(const std::string& what) {
  if (out_.wrong.empty())
    out_.wrong = std::to_string(now_ / 1000) + "." + std::to_string(now_ % 1000) + " s: " + what;
}

void LeaseWorld::check() {
  std::string who;
  size_t copies = 0;
  bool kept = false;
  for (size_t i = 0; i < hosts_.size(); ++i) {
    if (hosts_[i].copy == Container::kNone || hosts_[i].copy == Container::kFrozen) continue;
    ++copies;
    who += " " + std::to_string(i);
    const LeaseHost& host = hosts_[i];
    // What it won before the faults ended, it may yet lose: who granted it may be gone.
    const bool anew =
        regained_ != 0 ||
        host.until >= Instant(std::chrono::microseconds(host.rate * calm_at_)) + kLeaseRun;
    kept =
        kept || (kept_.contains(static_cast<int>(i)) && host.copy == Container::kRunning && anew);
  }
  if (copies > 1) wrong("it runs on hosts" + who);
  if (calm_at_ == 0) return;
  if (kept && regained_ == 0) {
    regained_ = now_;
    out_.regained_ms = now_ - calm_at_;
  }
  if (regained_ == 0 && now_ > calm_at_ + kRegain) wrong("the majority does not get it back");
  if (regained_ != 0 && !kept) wrong("the majority lost it though nothing is amiss");
}

LeaseRun LeaseWorld::run() {
  const Millis end = now_ + kFaults;
  while (out_.wrong.empty() && now_ < end) {
    injure();
    step();
  }
  // Who forgot needs a change of the list to vote again, and the calm knows none.
  if (forget_) return out_;
  begin_calm();
  while (out_.wrong.empty() && (regained_ == 0 || now_ < regained_ + kKeeps)) step();
  return out_;
}

}  // namespace kith::model
