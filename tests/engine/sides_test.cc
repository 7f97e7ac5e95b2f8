#include "engine/sides.h"

#include <doctest/doctest.h>

#include <string_view>

namespace kith {
namespace {

using namespace std::chrono_literals;

struct SideWatch {
  static NodeId id(size_t n) {
    NodeId node;
    node.key[0] = static_cast<uint8_t>(n + 1);
    return node;
  }
  /// One character per node: `+` is alive. The first node is the observer.
  void see(std::string_view nodes, Duration lasting) {
    NodeMap<Liveness> roster;
    for (size_t i = 0; i < nodes.size(); ++i)
      roster[id(i)] = nodes[i] == '+' ? Liveness::kAlive : Liveness::kDead;
    sides.observe(roster, now);
    now += lasting;
    while (sides.next_deadline() <= now) sides.observe(roster, sides.next_deadline());
  }
  [[nodiscard]] Separation from_second() const { return sides.from(id(1)); }

  Sides sides;
  Instant now{1000s};
};

}  // namespace

TEST_CASE("sides: nodes that are detected late or return early do not count") {
  SideWatch watch;
  watch.see("++++", 1min);
  CHECK(watch.from_second().side == 0);
  watch.see("+-++", 8s);
  watch.see("+---", 4s);
  watch.see("+-++", 2s);
  watch.see("++++", 2 * Sides::kMemory);
  CHECK(watch.from_second().side == 1);
  CHECK(watch.from_second().witnessed);
  watch.see("++++", 1s);
  CHECK(watch.from_second().side == 0);
}

TEST_CASE("sides: the size that lasts longest counts") {
  SideWatch watch;
  watch.see("+--", 10s);
  watch.see("+-+", 1h);
  CHECK(watch.from_second().side == 2);
  watch.see("+--", 5min);
  CHECK(watch.from_second().side == 2);
  CHECK_FALSE(watch.from_second().witnessed);
}

}  // namespace kith
