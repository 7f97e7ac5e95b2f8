// The two decisions about a data_dir: whose state it is, and whether it has changed machines.

#include <doctest/doctest.h>

#include "node/peers/cluster_history.h"
#include "node/peers/identity_check.h"

namespace kith::identity_test {

TEST_CASE("identity: two nodes are of one cluster if their keys have a common history") {
  struct Row {
    const char* what;
    Introduction a;
    Introduction b;
    bool one;
  };
  const std::vector<Row> rows = {
      {"one file", {.history = {1}}, {.history = {1}}, true},
      {"a missed rotation", {.history = {1}}, {.history = {1, 2, 3}}, true},
      {"a trial", {.history = {9}}, {.history = {1}}, false},
      {"a trial and a new cluster", {.history = {9}}, {.history = {1}, .blank = true}, false},
      {"a forgotten key", {.history = {9}}, {.history = {1}, .knows_you = true}, true},
      {"an unknown key", {.history = {1}, .presumed = true}, {.history = {1}}, false},
      {"a new host", {.history = {1}, .presumed = true}, {.history = {1}, .blank = true}, true},
      {"an upgrade", {.history = {1}, .presumed = true}, {.history = {1}, .knows_you = true}, true},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(one_cluster(row.a, row.b, 1) == row.one);
    CHECK(one_cluster(row.b, row.a, 1) == row.one);
  }
}

TEST_CASE("identity: beside an agent of 0.4.0 the new agent decides alone") {
  CHECK(one_cluster({.history = {1}}, std::nullopt, 1));
  CHECK_FALSE(one_cluster({.history = {9}}, std::nullopt, 1));
  CHECK_FALSE(one_cluster({.history = {1}, .presumed = true}, std::nullopt, 1));
  CHECK(one_cluster({.history = {9}, .knows_you = true}, std::nullopt, 1));
}

TEST_CASE("identity: an introduction travels in the greeting, and a bad one counts as none") {
  const Greeting greeting{"n1", own_capabilities(), {}};
  Introduction sent{{1, 2}, true, false, true, "10.0.0.1", "10.0.0.2"};
  CHECK(decode_introduction(encode(greeting, sent)) == sent);
  CHECK(decode_greeting(encode(greeting, sent)).value().name == "n1");
  CHECK_FALSE(decode_introduction(encode(greeting)));
  CHECK_FALSE(decode_introduction({}));
  for (const auto& history :
       {std::vector<uint64_t>{2, 1}, std::vector<uint64_t>(kMaxKeyHistory + 1)}) {
    sent.history = history;
    CHECK_FALSE(decode_introduction(encode(greeting, sent)));
  }
}

TEST_CASE("identity: a data_dir has moved only if the address and all network cards are others") {
  const auto tenure = [](const std::string& key, const std::string& row,
                         std::vector<std::string> hardware, bool confirmed = false) {
    NodeSetup setup{"test",
                    Identity::generate(),
                    KeyRing(ClusterKey{}),
                    "n1",
                    {"10.0.0.1", 7117},
                    {},
                    0,
                    false,
                    {},
                    SwimConfig::lan(),
                    1,
                    1,
                    {}};
    setup.loaded.meta[key] = Bytes(row.begin(), row.end());
    setup.hardware = std::move(hardware);
    setup.confirmed = confirmed;
    return tenure_at_start(setup);
  };
  CHECK(tenure("machine", "10.0.0.2 aa bb", {"cc"}) == Tenure::kProbation);
  CHECK(tenure("machine", "10.0.0.2 aa bb", {"cc"}, true) == Tenure::kHeld);
  CHECK(tenure("machine", "10.0.0.2 aa bb", {"bb", "cc"}) == Tenure::kHeld);
  CHECK(tenure("machine", "10.0.0.1 aa", {"cc"}) == Tenure::kHeld);
  CHECK(tenure("machine", "10.0.0.2 aa", {}) == Tenure::kHeld);
  CHECK(tenure("epoch", "7", {"cc"}) == Tenure::kHeld);
  CHECK(tenure("yielded", "10.0.0.2", {"cc"}) == Tenure::kYielded);
  CHECK(tenure("yielded", "10.0.0.2", {"cc"}, true) == Tenure::kHeld);
}

}  // namespace kith::identity_test
