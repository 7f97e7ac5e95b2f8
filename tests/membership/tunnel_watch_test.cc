#include "membership/tunnel_watch.h"

#include <doctest/doctest.h>

namespace kith {

TEST_CASE("tunnel watch: only a member that is heard from and does not answer is blocked") {
  const NodeId node{{1}};
  TunnelWatch watch;
  CHECK(watch.next_deadline() == kNever);
  watch.follow({node}, Instant{});
  const auto rounds = [&](unsigned count, bool heard, bool answers) {
    for (unsigned i = 0; i < count; ++i) {
      REQUIRE(watch.advance(watch.next_deadline()) == std::vector{node});
      if (heard) watch.heard(node);
      if (answers) watch.answered(node);
    }
  };
  rounds(10, true, true);
  rounds(10, false, false);
  rounds(TunnelWatch::kBlockedAfter, true, false);
  CHECK_FALSE(watch.blocked(node));
  CHECK(watch.changes() == 0);
  rounds(10, true, false);
  CHECK(watch.blocked(node));
  CHECK(watch.changes() == 1);
  rounds(1, true, true);
  CHECK_FALSE(watch.blocked(node));
  CHECK(watch.changes() == 2);
  watch.follow({}, Instant{});
  CHECK(watch.next_deadline() == kNever);
}

}  // namespace kith
