#include "node/copies/peer_check.h"

#include <doctest/doctest.h>

namespace kith::peer_check_test {

using enum PeerCheck::Verdict;

constexpr Ipv4 kRouter{0x0a000001};
constexpr Ipv4 kPeer{0x0a000002};
constexpr Mac kPeerMac{{2, 0, 0, 0, 0, 2}};
constexpr Mac kRouterMac{{2, 0, 0, 0, 0, 1}};

struct Lan {
  Lan() { check.set_router(kRouter); }

  /// A letter for each second: who answers. b: both, r: the router, p: the peer, x: the router for
  /// both, -: nobody. Returns how often it asked.
  int run(std::string_view seconds, bool lost = true) {
    int asked = 0;
    for (const char who : seconds) {
      now += std::chrono::seconds(1);
      if (check.update({{kPeer, 24, kPeerMac}}, lost, now).empty()) continue;
      ++asked;
      ArpAnswers answers;
      if (who != 'p' && who != '-') answers.found[kRouter] = kRouterMac;
      if (who != 'r' && who != '-') answers.found[kPeer] = who == 'x' ? kRouterMac : kPeerMac;
      check.handle(answers);
    }
    return asked;
  }

  PeerCheck check;
  Instant now;
};

TEST_CASE("peer check: only a router that answers while the peer does not allows a promotion") {
  struct Row {
    std::string answers;
    PeerCheck::Verdict verdict;
    bool promotes = false;
  };
  for (const Row& row : std::vector<Row>{{"rr", kAsking},
                                         {"rrr", kPeerOff, true},
                                         {"xxx", kPeerOff, true},
                                         {"rrr-", kPeerOff},
                                         {"rrrb", kPeerAnswers},
                                         {"brr", kPeerAnswers},
                                         {"ppp", kPeerAnswers},
                                         {"--r--", kAsking},
                                         {"---", kIsolated},
                                         {"---rr", kIsolated},
                                         {"---rrr", kPeerOff, true}}) {
    CAPTURE(row.answers);
    Lan lan;
    CHECK(lan.run(std::string(100, 'b'), false) == 1);
    lan.check.set_router({});
    lan.run(row.answers);
    CHECK(lan.check.verdict() == row.verdict);
    CHECK(lan.check.forbids_promotion() != row.promotes);
    lan.run("b", false);
    CHECK(lan.check.verdict() == kNone);
  }
}

TEST_CASE("peer check: silence means nothing unless both have answered before") {
  Lan lan;
  SUBCASE("the router ignores ARP") {
    lan.run("p", false);
  }
  SUBCASE("the peer is at another site") {
    lan.run("x", false);
  }
  SUBCASE("the peer has become the router") {
    lan.run("b", false);
    lan.check.set_router(kPeer);
    CHECK(lan.run("b", false) == 0);
  }
  lan.run("-----");
  CHECK(lan.check.verdict() == kNone);
  CHECK_FALSE(lan.check.forbids_promotion());
}

}  // namespace kith::peer_check_test
