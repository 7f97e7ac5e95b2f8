// Two agents on copies of one data_dir: the elder stays, the other ends, and neither does so for
// the memory of one that is long dead.
#include <optional>

#include <doctest/doctest.h>

#include "membership/net.h"

using namespace kith;
using namespace kith::test;

namespace copy_test {
namespace {

constexpr Instant kStart = Instant{} + 1h;

struct Agent {
  Agent(Epoch epoch, uint64_t boot, Duration age = {})
      : swim({node_id(0), "m0", {"10.0.0.0", 7117}, epoch, boot}, SwimConfig::lan(), Rng(boot),
             kStart - age) {}
  /// It has been with another member for `time`, and alone before that.
  void known_for(Duration time) {
    SwimEffects out;
    swim.advance(kStart - time, out);
    MemberRumor other = swim.self_rumor();
    other.subject = node_id(9);
    other.name = "m9";
    swim.hear(other, node_id(9), kStart - time, out);
  }
  /// What this agent says of itself, when told that.
  std::optional<MemberRumor> told(const MemberRumor& alive) {
    SwimEffects out;
    swim.hear(alive, node_id(9), kStart, out);
    for (const MemberEvent& event : out.events) {
      if (event.kind != MemberEventKind::kIdentityClash) continue;
      ++(event.by == node_id(0) ? ended : said);
    }
    if (out.news.empty()) return std::nullopt;
    return out.news.back().rumor;
  }
  Swim swim;
  size_t ended = 0;
  size_t said = 0;
};

/// `first` hears of `second`, and then each hears what the other says.
void contest(Agent& first, Agent& second) {
  auto word = first.told(second.swim.self_rumor());
  for (int i = 0; word && i < 10; ++i) word = (i % 2 == 0 ? second : first).told(*word);
}

/// The incarnation with which an agent of 0.4.0 answers: as the elder, or asking.
MemberRumor old_answer(MemberRumor own, const MemberRumor& heard) {
  const bool elder_spoke = (heard.incarnation >> 31 & 1) != 0;
  own.epoch = heard.epoch + 1;
  own.incarnation = first_incarnation(own.epoch) + (Incarnation{1} << (elder_spoke ? 30 : 31));
  return own;
}

}  // namespace

TEST_CASE("swim: of two agents with one identity the older stays, whoever hears first") {
  for (const Epoch newer_epoch : {2, 3, 4})
    for (const uint64_t newer_boot : {7, 70})
      for (const bool elder_first : {false, true}) {
        if (newer_epoch != 3 && elder_first != (newer_epoch > 3)) continue;  // it is old news
        CAPTURE(newer_epoch);
        CAPTURE(newer_boot);
        CAPTURE(elder_first);
        Agent elder(3, 50, 8s);
        Agent newer(newer_epoch, newer_boot);
        elder_first ? contest(elder, newer) : contest(newer, elder);
        CHECK(newer.ended == 1);
        CHECK(elder.ended == 0);
        CHECK(elder.said == 1);
        CHECK(elder.swim.self().incarnation > newer.swim.self().incarnation);
      }
}

TEST_CASE("swim: the agent that the cluster has seen alive stays, though the other is older") {
  for (const bool known_first : {false, true}) {
    Agent known(3, 50, 1min);
    known.known_for(1min);
    Agent apart(3, 7, 30min);
    known_first ? contest(known, apart) : contest(apart, known);
    CHECK(apart.ended == 1);
    CHECK(known.ended == 0);
  }
}

TEST_CASE("swim: of two agents that start together exactly one ends, also if their words cross") {
  Agent low(3, 7);
  Agent high(3, 50);
  for (int i = 0; i < 5 && low.ended + high.ended == 0; ++i) {
    const MemberRumor of_low = low.swim.self_rumor();
    low.told(high.swim.self_rumor());
    high.told(of_low);
  }
  CHECK(low.ended == 0);
  CHECK(high.ended == 1);
}

TEST_CASE("swim: an agent of 0.4.0 evicts a new agent only if that one has just started") {
  const MemberRumor old = Agent(3, 7).swim.self_rumor();
  Agent original(3, 50, 1min);
  const auto word = original.told(old_answer(old, original.swim.self_rumor()));
  REQUIRE(word);
  original.told(old_answer(old, *word));
  CHECK(original.ended == 0);
  CHECK(original.said == 1);

  Agent copy(3, 50);
  const auto question = copy.told(old);
  REQUIRE(question);
  copy.told(old_answer(old, *question));
  CHECK(copy.ended == 1);
}

TEST_CASE("swim: who hears only the memory of its own later starts goes on, in a new epoch") {
  Agent once(5, 50, 1min);
  Agent copy(6, 7);
  const auto as_elder = once.told(copy.swim.self_rumor());  // that one met a copy in its time
  REQUIRE(as_elder);
  for (const MemberRumor& memory : {once.swim.self_rumor(), *as_elder}) {
    Agent restored(2, 99);
    restored.told(memory);
    restored.told(memory);  // however many remember it
    CHECK(restored.ended == 0);
    CHECK(restored.said == 0);
    CHECK(restored.swim.self().epoch > memory.epoch);
  }
  // Two members remember different words of it.
  Agent restored(2, 99);
  restored.told(Agent(5, 50).swim.self_rumor());
  restored.told(*as_elder);
  CHECK(restored.ended == 0);
}

}  // namespace copy_test
