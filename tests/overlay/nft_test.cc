// What connections are to be sent where: pure.

#include <doctest/doctest.h>

#include "overlay/nat/nft_table.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith::test::nft_test {
namespace {

constexpr Ipv4 kVip{0x0AD2FF07};  // 10.210.255.7
constexpr Ipv4 kHere{0x0AD2010A};
constexpr Ipv4 kThere{0x0AD2020A};
constexpr Ipv4 kFurther{0x0AD2030A};

Backend at(Ipv4 address, bool local = false) {
  Backend backend;
  backend.address = address;
  backend.local = local;
  return backend;
}

TrafficFacts facts() {
  TrafficFacts out;
  out.bridges = {{"kbr0", {{0x0AD20000}, 16}, false, true}};
  out.ingress = "kbr0";
  out.services = {{kVip, {at(kHere, true), at(kThere)}}};
  out.ports = {{{PortProtocol::kTcp, 8080}, 80, {at(kThere), at(kHere, true)}}};
  return out;
}

}  // namespace

TEST_CASE("nft: who is ill, about to stop, or on a host that does not answer gets nothing") {
  std::vector<Backend> backends = {at(kThere), at(kFurther), at(kHere, true)};
  CHECK(choose(backends, false) == std::vector{kHere, kThere, kFurther});
  backends[0].healthy = false;
  CHECK(choose(backends, false) == std::vector{kHere, kFurther});
  backends[2].stopping = true;
  CHECK(choose(backends, false) == std::vector{kFurther});
  backends[2].stopping = false;
  backends[1].suspect = true;
  CHECK(choose(backends, false) == std::vector{kHere});
}

TEST_CASE("nft: a suspect host is better than none, an ill replica is not") {
  std::vector<Backend> backends = {at(kThere), at(kFurther)};
  backends[0].suspect = backends[1].suspect = true;
  backends[1].healthy = false;
  CHECK(choose(backends, false) == std::vector{kThere});
  CHECK(choose(backends, true) == std::vector{kThere});
  backends[0].stopping = true;
  CHECK(choose(backends, false).empty());
}

TEST_CASE("nft: who has just begun gets nothing while others run") {
  std::vector<Backend> backends = {at(kThere), at(kFurther), at(kHere, true)};
  backends[0].young = backends[2].young = true;
  CHECK(choose(backends, true) == std::vector{kFurther});
  backends[1].suspect = true;
  CHECK(choose(backends, true) == std::vector{kHere});
  CHECK(choose(backends, false) == std::vector{kHere, kThere});
}

TEST_CASE("nft: a port goes to the replicas of its host, a service's address to all") {
  const Ruleset rules = ruleset_of(facts());
  CHECK(rules.services.at(kVip).backends == std::vector{kHere, kThere});
  CHECK(rules.ports.at({PortProtocol::kTcp, 8080}) == Target{80, {kHere}});
  CHECK(rules.own == std::set{kHere});

  TrafficFacts ill = facts();
  ill.ports[0].backends[1].healthy = false;
  CHECK(ruleset_of(ill).ports.at({PortProtocol::kTcp, 8080}) == Target{80, {kThere}});
}

TEST_CASE("nft: no port is published where there is no ingress") {
  TrafficFacts none = facts();
  none.ingress.clear();
  CHECK(ruleset_of(none).ports.empty());
}

TEST_CASE("nft: of two services with one port the first has it") {
  TrafficFacts two = facts();
  two.ports.push_back({{PortProtocol::kTcp, 8080}, 90, {at(kFurther)}});
  CHECK(ruleset_of(two).ports.at({PortProtocol::kTcp, 8080}).port == 80);
}

TEST_CASE("nft: the order of what is known changes nothing") {
  TrafficFacts other = facts();
  std::swap(other.services[0].backends[0], other.services[0].backends[1]);
  CHECK(ruleset_of(other) == ruleset_of(facts()));
}

TEST_CASE("nft: nothing to do is nothing to write, and one change is small") {
  TrafficFacts many = facts();
  for (uint32_t i = 1; i <= 1'000; ++i)
    many.services.push_back({{kVip.value + i}, {at(kThere), at({kThere.value + i})}});
  const Ruleset before = ruleset_of(many);
  CHECK(write_change(before, before).empty());
  many.services[500].backends[0].suspect = true;
  const auto change = write_change(before, ruleset_of(many));
  REQUIRE(change.size() == 1);
  CHECK(change[0].bytes.size() < 1'500);
  CHECK(write_whole(before)[0].bytes.size() > 500'000);
}

}  // namespace kith::test::nft_test
