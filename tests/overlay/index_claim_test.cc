#include "overlay/plan/index_claim.h"

#include <doctest/doctest.h>

#include <memory>
#include <set>

using namespace kith;
using namespace std::chrono_literals;

namespace index_claim_test {
namespace {

NodeId node(uint32_t n) {
  NodeId id;
  id.key[0] = static_cast<uint8_t>(n >> 8);
  id.key[1] = static_cast<uint8_t>(n);
  id.key[31] = 1;
  return id;
}

ClaimDoc claim(uint32_t of, uint32_t index, int64_t since, bool settled = false,
               uint64_t ordinal = 0) {
  return {node(of), index, ordinal, {since}, settled, {}};
}

Claims claims(std::vector<ClaimDoc> all) {
  Claims out;
  for (ClaimDoc& one : all) out[one.node] = one;
  return out;
}

Now at(Duration mono) {
  return {Instant(mono), {1'000 + mono / 1ms}};
}

bool everybody(const NodeId&) {
  return true;
}

IndexClaim::Sight sight(const Claims& claims, bool most = true) {
  return {claims, everybody, 1, most, 254};
}

}  // namespace

TEST_CASE("index claim: who of several has one") {
  CHECK(goes_before(claim(1, 5, 10), claim(2, 5, 11)));
  CHECK(goes_before(claim(1, 5, 11, true), claim(2, 5, 10)));
  CHECK(goes_before(claim(1, 5, 11, false, 1), claim(2, 5, 10, true)));
  CHECK(goes_before(claim(1, 5, 10), claim(2, 5, 10)));
  CHECK_FALSE(goes_before(claim(2, 5, 10), claim(1, 5, 10)));
  const Claims all = claims({claim(1, 5, 10), claim(2, 5, 9), claim(3, 5, 1), claim(4, 6, 1)});
  const auto owners = index_owners(all, [](const NodeId& id) { return id != node(3); });
  CHECK(owners == std::map<uint32_t, NodeId>{{5, node(2)}, {6, node(4)}});
}

TEST_CASE("index claim: one that stands for a while is built upon, and settled in sight of most") {
  IndexClaim mine(node(1));
  Claims all;
  const auto first = mine.look(sight(all), at(0s));
  REQUIRE(first);
  CHECK(first->node == node(1));
  CHECK_FALSE(mine.index());
  all = claims({*first});
  CHECK_FALSE(mine.look(sight(all), at(100ms)));
  CHECK_FALSE(mine.index());
  CHECK(mine.next_deadline() == at(100ms).mono + IndexClaim::kSettle);
  CHECK_FALSE(mine.look(sight(all, false), mine.next_deadline() == kNever ? at(0s) : at(2s)));
  CHECK(mine.index() == first->index);
  const auto settled = mine.look(sight(all, true), at(3s));
  REQUIRE(settled);
  CHECK(settled->settled);
  CHECK(settled->index == first->index);
  all = claims({*settled});
  CHECK_FALSE(mine.look(sight(all), at(4s)));
  CHECK(mine.next_deadline() == kNever);
  // After a restart it is built upon at once.
  IndexClaim later(node(1));
  CHECK_FALSE(later.look(sight(all), at(5s)));
  CHECK(later.index() == first->index);
}

TEST_CASE("index claim: while others' claims come to be known nothing is built on one's own") {
  IndexClaim mine(node(1));
  Claims all = claims({claim(1, 5, 100)});
  Duration now = 0s;
  for (uint32_t n = 2; now < 9s; ++n, now += 1s) {
    CHECK_FALSE(mine.look(sight(all), at(now)));
    CHECK_FALSE(mine.index());
    all[node(n)] = claim(n, 100 + n, 1);
    // That one of them settles is no news of it.
    if (n > 2) all[node(n - 1)].settled = true;
  }
  CHECK_FALSE(mine.look(sight(all), at(now)));
  CHECK(mine.next_deadline() == at(10s).mono);  // but not for ever
  CHECK(mine.look(sight(all), at(10s)));
  CHECK(mine.index() == 5);

  IndexClaim other(node(1));
  CHECK_FALSE(other.look(sight(all), at(0s)));
  all[node(2)].settled = false;
  CHECK_FALSE(other.look(sight(all), at(1s)));
  CHECK(other.next_deadline() == at(0s).mono + IndexClaim::kSettle);
}

TEST_CASE("index claim: the loser picks again, and its time begins anew") {
  IndexClaim mine(node(1));
  Claims all = claims({claim(1, 5, 100)});
  (void)mine.look(sight(all), at(0s));
  (void)mine.look(sight(all, false), at(2s));
  REQUIRE(mine.index() == 5);
  all = claims({claim(1, 5, 100), claim(2, 5, 99)});
  const auto again = mine.look(sight(all), at(3s));
  CHECK_FALSE(mine.index());
  REQUIRE(again);
  CHECK(again->index != 5);
  all[node(1)] = *again;
  CHECK_FALSE(mine.look(sight(all), at(3100ms)));
  CHECK_FALSE(mine.index());
}

TEST_CASE("index claim: what a dead node has stays its own; of a removed one it goes last") {
  Claims all;
  for (uint32_t index = 1; index <= 254; ++index)
    all[node(index)] = claim(index, index, 1, true, index == 7 ? 3 : 0);
  IndexClaim late(node(300));
  CHECK_FALSE(late.look(sight(all), at(0s)));
  CHECK(late.none_free());
  IndexClaim::Sight without_7{all, [](const NodeId& id) { return id != node(7); }, 1, true, 254};
  const auto taken = late.look(without_7, at(1s));
  REQUIRE(taken);
  CHECK(taken->index == 7);
  CHECK(taken->ordinal == 4);
  CHECK_FALSE(late.none_free());
  // It comes back, and what it had is another's now.
  all[node(300)] = *taken;
  IndexClaim back(node(7));
  (void)back.look(sight(all), at(2s));
  CHECK_FALSE(back.index());
}

TEST_CASE("index claim: two hundred that join at once all get one within a few rounds") {
  constexpr uint32_t kNodes = 200;
  std::vector<std::unique_ptr<IndexClaim>> nodes;
  for (uint32_t n = 1; n <= kNodes; ++n) nodes.push_back(std::make_unique<IndexClaim>(node(n)));
  Claims all;
  int rounds = 0;
  const auto done = [&] { return index_owners(all, everybody).size() == kNodes; };
  for (; rounds < 20 && !done(); ++rounds) {
    const Claims before = all;
    for (uint32_t n = 0; n < kNodes; ++n) {
      const IndexClaim::Sight seen{before, everybody, kNodes, true, 254};
      if (auto one = nodes[n]->look(seen, at(rounds * 100ms))) all[one->node] = *one;
    }
  }
  CHECK(rounds <= 8);
  CHECK(done());
}

}  // namespace index_claim_test
