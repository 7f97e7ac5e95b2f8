#include "placement/constraint.h"

#include <doctest/doctest.h>

#include "fixture.h"

using namespace kith;

namespace {

NodeView sample() {
  NodeView node = test::node(7);
  node.name = "Pi-4";
  node.labels = {{"disk", "SSD"}, {"Zone", "attic"}, {"empty", ""}};
  node.engine.labels = {{"storage", "zfs"}};
  return node;
}

}  // namespace

TEST_CASE("constraint: matches as swarmkit does") {
  struct Row {
    std::string expression;
    bool holds;
  };
  const NodeView node = sample();
  const std::vector<Row> rows = {
      {"node.labels.disk == ssd", true},
      {"node.labels.disk==ssd", true},
      {"  node.labels.disk   ==   ssd  ", true},
      {"node.labels.disk != ssd", false},
      {"node.labels.disk == hdd", false},
      {"node.labels.disk != hdd", true},
      {"NODE.LABELS.disk == ssd", true},
      {"node.labels.Disk == ssd", false},  // names of labels keep their case
      {"node.labels.Zone == ATTIC", true},
      {"node.labels.absent == x", false},
      {"node.labels.absent != x", true},
      {"engine.labels.storage == zfs", true},
      {"engine.labels.storage != zfs", false},
      {"engine.labels.disk == ssd", false},
      {"node.hostname == pi-4", true},
      {"node.hostname != pi-4", false},
      {"Node.Hostname == PI-4", true},
      {"node.id == " + node.id.docker_id(), true},
      {"node.id == " + node.id.hex(), true},
      {"node.id != " + node.id.docker_id(), false},
      {"node.id == other", false},
      {"node.ip == 10.0.0.7", true},
      {"node.ip == 10.0.0.8", false},
      {"node.ip != 10.0.0.8", true},
      {"node.ip == 10.0.0.0/28", true},
      {"node.ip == 10.0.0.8/29", false},
      {"node.ip != 10.0.0.0/8", false},
      {"node.ip == 0.0.0.0/0", true},
      {"node.ip == fd00::/8", false},
      {"node.role == manager", true},
      {"node.role == worker", true},
      {"node.role != manager", true},
      {"node.role != worker", true},
      {"node.role == king", false},
      {"node.platform.os == Linux", true},
      {"node.platform.os == windows", false},
      {"node.platform.arch == x86_64", true},
      {"node.platform.arch == amd64", true},
      {"node.platform.arch != AMD64", false},
      {"node.platform.arch == aarch64", false},
  };
  for (const Row& row : rows) {
    CAPTURE(row.expression);
    const auto constraint = parse_constraint(row.expression);
    REQUIRE(constraint.has_value());
    CHECK(matches(*constraint, node) == row.holds);
  }
  NodeView arm = sample();
  arm.engine.architecture = "aarch64";
  CHECK(matches(*parse_constraint("node.platform.arch == arm64"), arm));
  CHECK(matches(*parse_constraint("node.platform.arch == aarch64"), arm));
  arm.engine.architecture = "armv7l";
  CHECK(fits_platform({{"linux", "arm"}}, arm));
}

TEST_CASE("constraint: an imported node has its role, ID and host name of Swarm") {
  NodeView host = node(1);
  host.labels = {{"kith.swarm.id", "abc"}, {"kith.swarm.hostname", "NAS.lan"}};
  host.role = labelled_role(host);
  for (const char* met : {"node.role==worker", "node.role!=manager", "node.id==abc",
                          "node.hostname==nas.lan", "node.hostname==n1"})
    CHECK_MESSAGE(!first_unmet({met}, host), met);
  for (const char* unmet : {"node.role==manager", "node.id!=abc", "node.hostname!=nas.lan"})
    CHECK_MESSAGE(first_unmet({unmet}, host), unmet);
}

TEST_CASE("constraint: a host name of Swarm means only the host that had it") {
  NodeView first = node(1);
  NodeView second = node(2);
  first.labels = {{"kith.swarm.hostname", "N2"}};
  CHECK_FALSE(takes_name(second, first));
  second.name_taken = takes_name(first, second);
  CHECK_FALSE(first_unmet({"node.hostname==n2"}, first));
  CHECK(first_unmet({"node.hostname==n2"}, second));
  CHECK_FALSE(first_unmet({"node.hostname!=n2"}, second));
  first.name = "n2";  // the second is its reinstall
  CHECK_FALSE(takes_name(first, second));
}

TEST_CASE("constraint: a malformed one is invalid and is named") {
  for (const std::string text :
       {"", "node.labels.disk", "node.labels.disk = ssd", "== ssd",
        "node.labels.disk ==", "node.labels.disk == ", "node labels == x", "1node.id == x",
        "node.labels. == x", "node.colour == red", "node.id == {x}", "node.ip == here",
        "node.ip == 10.0.0.0/33", "node.ip == 10.0.0.0/", "node.labels.a<b == x"}) {
    CAPTURE(text);
    const auto constraint = parse_constraint(text);
    REQUIRE_FALSE(constraint.has_value());
    CHECK(constraint.error().code == ErrorCode::kInvalid);
    CHECK(constraint.error().message.find("\"" + text + "\"") != std::string::npos);
  }
  CHECK(parse_constraints(std::vector<std::string>(kMaxConstraints + 1, "node.id == x"))
            .error()
            .code == ErrorCode::kTooLarge);
}

TEST_CASE("constraint: the first that a node does not meet is named") {
  const NodeView node = sample();
  CHECK_FALSE(first_unmet({"node.labels.disk==ssd", "no operator"}, node));
  CHECK(first_unmet({"node.labels.disk==ssd", "node.hostname==nas", "node.id==x"}, node) ==
        "node.hostname==nas");
}

TEST_CASE("constraint: a spread descriptor reads a label, and absent is empty") {
  const NodeView node = sample();
  CHECK(spread_value("node.labels.Zone", node) == "attic");
  CHECK(spread_value("node.labels.zone", node).empty());
  CHECK(spread_value("engine.labels.storage", node) == "zfs");
  CHECK(spread_value("node.hostname", node).empty());
}
