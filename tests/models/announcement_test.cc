// What a lease's holder has the voters tell its successor: docs/design/commits.md.

#include <doctest/doctest.h>

#include <array>
#include <numeric>
#include <optional>
#include <set>
#include <utility>

#include "gossip/seal.h"
#include "lease/leases.h"

namespace kith::announcement_test {

using namespace std::chrono_literals;

constexpr LeaseKey kSlot = 7;
constexpr uint64_t kEntry = 99;
constexpr LeaseKind kShort{4s, true};
constexpr size_t kHolder = 0;
constexpr size_t kHeir = 1;
constexpr size_t kWitness = 2;

/// Three voters, whose datagrams pass the wire and arrive at once. The first has the lease, and all
/// know its entry.
struct ThreeVoters {
  struct Datagram {
    size_t from;
    size_t to;
    Bytes bytes;
  };

  ThreeVoters() {
    for (size_t host = 0; host < hosts.size(); ++host)
      ids.emplace_back().key[0] = uint8_t(host + 1);
    for (size_t host = 0; host < hosts.size(); ++host) start(host);
    pass(kLeaseTime);
    want(kHolder);
    pass(100ms);
    REQUIRE(holds(kHolder));
    want(kHolder, hosts[kHolder]->until(kSlot));
    announce({kEntry});
    REQUIRE(is_announced());
  }
  ~ThreeVoters() { seeded_defect = Defect::kNone; }

  void start(size_t host) {
    ++starts;
    hosts.at(host).emplace(Leases::Voter{1, ids[host], starts, now, starts}, VoterList{1, ids},
                           ByteView(), Rng(starts), now);
  }
  /// With `until`, a container runs under it.
  void want(size_t host, Instant until = Instant::min()) {
    LeaseEffects effects;
    hosts.at(host)->want({{kSlot, {until, until != Instant::min(), kShort}}}, effects);
  }
  void announce(LeaseAnnouncement list) {
    hosts[kHolder]->announce(std::move(list));
    pass(10ms);
  }
  [[nodiscard]] bool is_announced() const { return hosts[kHolder]->is_announced(kSlot); }
  [[nodiscard]] bool holds(size_t host) const { return now < hosts.at(host)->until(kSlot); }

  void deliver(const Datagram& datagram) {
    auto message = decode_lease_message(datagram.bytes);
    REQUIRE(message);
    if (datagram.to == old_voter && message->renewal) message->renewal->announced.clear();
    LeaseEffects effects;
    hosts.at(datagram.to)->hear(ids[datagram.from], *message, now, effects);
    send(datagram.to, effects);
  }
  void send(size_t from, const LeaseEffects& effects) {
    for (const LeaseSend& one : effects.sends) {
      const Datagram datagram{from, one.to.key[0] - 1U, encode(one.message)};
      const bool apart = from != datagram.to &&
                         (cut.contains({from, datagram.to}) || cut.contains({datagram.to, from}));
      if (apart || (loses_renewals && one.message.renewal))
        lost.push_back(datagram);
      else
        deliver(datagram);
    }
  }
  void pass(Duration time) {
    for (const Instant end = now + time; now < end; now += 10ms)
      for (size_t host = 0; host < hosts.size(); ++host) {
        if (now < hosts.at(host)->next_deadline()) continue;
        LeaseEffects effects;
        hosts.at(host)->advance(now, effects);
        send(host, effects);
      }
  }
  void isolate_holder() { cut = {{kHolder, kHeir}, {kHolder, kWitness}}; }
  /// Whether the heir learns of the entry.
  [[nodiscard]] bool take_over() {
    isolate_holder();
    want(kHeir);
    pass(kLeaseTime + 5s);
    REQUIRE(holds(kHeir));
    return hosts[kHeir]->inherits(kSlot, kEntry);
  }

  Instant now = Instant{} + 1h;
  uint64_t starts = 0;
  std::vector<NodeId> ids;
  std::array<std::optional<Leases>, 3> hosts;
  std::set<std::pair<size_t, size_t>> cut;
  std::vector<Datagram> lost;
  bool loses_renewals = false;
  std::optional<size_t> old_voter;  ///< of 0.6.0, which passes over the list
};

TEST_CASE_FIXTURE(ThreeVoters, "announcement: the heir learns the last list") {
  pass(10s);
  CHECK(take_over());
  CHECK_FALSE(hosts[kHeir]->inherits(kSlot, kEntry + 1));
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: a withdrawal counts once a majority has it") {
  isolate_holder();
  announce({});
  pass(1s);
  CHECK_FALSE(is_announced());
  cut = {{kHolder, kHeir}};
  pass(110ms);
  CHECK(is_announced());
  CHECK_FALSE(take_over());
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: an answer to an earlier list confirms nothing") {
  isolate_holder();
  pass(1s);
  const std::vector<Datagram> earlier = std::exchange(lost, {});
  REQUIRE_FALSE(earlier.empty());
  announce({});
  cut.clear();
  for (const Datagram& datagram : earlier) deliver(datagram);
  CHECK_FALSE(is_announced());
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: a renewal that was overtaken brings no list back") {
  isolate_holder();
  pass(1s);
  const std::vector<Datagram> earlier = std::exchange(lost, {});
  REQUIRE_FALSE(earlier.empty());
  cut.clear();
  SUBCASE("by a withdrawal") announce({});
  SUBCASE("by a withdrawal that the only voter to get it has forgotten") {
    cut = {{kHolder, kHeir}};
    announce({});
    start(kWitness);
  }
  SUBCASE("by the first renewal of a new agent") {
    const Instant until = hosts[kHolder]->until(kSlot);
    start(kHolder);
    want(kHolder, until);
    pass(10ms);
  }
  REQUIRE(is_announced());
  for (const Datagram& datagram : earlier) deliver(datagram);
  CHECK_FALSE(take_over());
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: a new agent with a lower epoch ends the list too") {
  hosts[kHolder].emplace(Leases::Voter{1, ids[kHolder], 77, now - kLeaseTime, 0}, VoterList{1, ids},
                         ByteView(), Rng(1), now);
  want(kHolder);
  pass(kLeaseTime);
  REQUIRE(holds(kHolder));
  CHECK_FALSE(take_over());
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: a restarted voter keeps none for a lease's time") {
  start(kWitness);
  bool knows = false;
  SUBCASE("before") pass(kLeaseTime - 1s);
  SUBCASE("after") {
    pass(kLeaseTime + 1s);
    knows = true;
  }
  REQUIRE(holds(kHolder));
  CHECK(take_over() == knows);
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: a voter of 0.6.0 confirms, and tells nothing") {
  old_voter = kWitness;
  cut = {{kHolder, kHeir}};
  announce({kEntry, kEntry + 1});
  CHECK(is_announced());
  CHECK_FALSE(take_over());
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: it ends with its term, before any renewal") {
  SUBCASE("as built") {}
  SUBCASE("with the seeded defect") seeded_defect = Defect::kListOutlivesItsTerm;
  loses_renewals = true;
  want(kHolder);  // without a container, it begins a new term when this one lapses
  pass(kShort.length);
  REQUIRE(holds(kHolder));
  isolate_holder();
  loses_renewals = false;
  CHECK(take_over() == defective(Defect::kListOutlivesItsTerm));
}

TEST_CASE_FIXTURE(ThreeVoters, "announcement: it ends with a release or another list of voters") {
  SUBCASE("a release") {
    LeaseEffects effects;
    hosts[kHolder]->want({}, effects);
    send(kHolder, effects);
  }
  SUBCASE("another list") hosts[kWitness]->adopt({2, ids}, now);
  CHECK_FALSE(take_over());
}

TEST_CASE("announcement: the longest list fits each datagram, and follows what 0.6.0 reads") {
  const NodeId voter{{2}};
  Leases holder({1, NodeId{{1}}, 1, Instant{}}, {0, {voter}}, {}, Rng(1), Instant{});
  LeaseAnnouncement list(kMaxAnnounced);
  std::iota(list.begin(), list.end(), 1);
  std::map<LeaseKey, LeaseWant> slots;
  for (LeaseKey key = 0; key < 2 * kMaxRenewed + 1; ++key)
    slots[key] = {Instant{} + 3s, true, kShort};
  LeaseEffects effects;
  holder.want(slots, effects);
  holder.announce(list);
  holder.advance(Instant{}, effects);
  LeaseMessage promise{1, 0, {{LeaseSay::kPromise}}, {}, {}};
  promise.announced = list;
  effects.sends.push_back({voter, promise});

  size_t renewed = 0;
  for (LeaseSend& one : effects.sends) {
    LeaseMessage& message = one.message;
    const Bytes bytes = encode(message);
    CHECK(1 + bytes.size() <= kMaxPlain);
    const auto back = decode_lease_message(bytes);
    REQUIRE(back);
    CHECK((back->renewal ? back->renewal->announced : back->announced) == list);
    if (back->renewal) renewed += back->renewal->slots.size();
    CHECK_FALSE(decode_lease_message(ByteView(bytes).first(bytes.size() - 1)));

    LeaseAnnouncement& carried = message.renewal ? message.renewal->announced : message.announced;
    carried.push_back(0);
    CHECK_FALSE(decode_lease_message(encode(message)));
    // Only the flag for it differs.
    carried.clear();
    const Bytes without = encode(message);
    CHECK(std::inner_product(without.begin(), without.end(), bytes.begin(), 0, std::plus{},
                             std::not_equal_to{}) == 1);
  }
  CHECK(renewed == slots.size());
}

}  // namespace kith::announcement_test
