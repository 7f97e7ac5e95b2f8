#include "gossip/root_watch.h"

#include <doctest/doctest.h>

#include <vector>

#include "samples.h"

using namespace kith;
using namespace std::chrono_literals;
using Verdict = RootWatch::Verdict;

namespace {

struct Meeting {
  uint64_t peer;
  uint64_t theirs;
  uint64_t mine;
};

/// Of twelve meetings, half a second apart, those that ended in `wanted`.
template <class Each>
std::vector<unsigned> ending_in(Verdict wanted, Each each) {
  RootWatch watch;
  std::vector<unsigned> found;
  for (unsigned i = 0; i < 12; ++i) {
    const Meeting met = each(i);
    const Instant now = Instant{} + 1h + i * 500ms;
    if (watch.meet(sample::node(met.peer), met.theirs, met.mine, 40, now) == wanted)
      found.push_back(i);
  }
  return found;
}

}  // namespace

// Found by ./run sim --seed 1 --nodes 40 --minutes 2.
TEST_CASE("root watch: a missed document is noticed though the nodes' records never rest") {
  const auto each = [](unsigned i) { return Meeting{i, make_root(2, i), make_root(1, i + 1)}; };
  CHECK(ending_in(Verdict::kOddOneOut, each) == std::vector<unsigned>{4, 9});
}

TEST_CASE("root watch: while all differ from all, news is on its way") {
  const auto each = [](unsigned i) { return Meeting{i, make_root(i, 1), make_root(i + 1, 1)}; };
  CHECK(ending_in(Verdict::kOnItsWay, each).size() == 12);
}

TEST_CASE("root watch: records at rest that differ from those of many call for an exchange") {
  const auto each = [](unsigned i) { return Meeting{i, make_root(1, 2), make_root(1, 1)}; };
  CHECK(ending_in(Verdict::kUnlike, each) == std::vector<unsigned>{6, 9});
}

TEST_CASE("root watch: so does one peer that always differs, at rest or not") {
  const auto each = [](unsigned i) { return Meeting{7, make_root(1, i), make_root(1, i + 1)}; };
  CHECK(ending_in(Verdict::kUnlike, each) == std::vector<unsigned>{4, 9});
}

TEST_CASE("root watch: all are alike after a rest and four different peers in a row") {
  const auto one_differs = [](unsigned i) {
    return Meeting{i, make_root(1, i == 6 ? 2 : 1), make_root(1, 1)};
  };
  CHECK(ending_in(Verdict::kAllAlike, one_differs) == std::vector<unsigned>{4, 5, 10, 11});
  const auto three = [](unsigned i) { return Meeting{i % 3, make_root(1, 1), make_root(1, 1)}; };
  CHECK(ending_in(Verdict::kAllAlike, three).empty());
}
