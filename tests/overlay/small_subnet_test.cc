#include "overlay/plan/small_subnet.h"

#include <doctest/doctest.h>

#include <set>

namespace kith::small_subnet_test {
namespace {

struct Scene {
  NetworkDoc network;
  Services services;

  Scene() {
    network.id = network.name = "net1";
    network.subnet = *Ipv4Prefix::parse("172.20.0.0/29");
    network.gateway = network.subnet.at(1);
    network.bridges = Ipv4Prefix::parse("10.192.0.0/16");
  }
  ServiceDoc& add(const std::string& name, uint32_t replicas, Ipv4 fixed = {}) {
    const auto doc = std::make_shared<ServiceDoc>();
    doc->id = doc->name = name;
    doc->created = {std::ssize(services)};
    doc->spec.replicas = replicas;
    doc->spec.networks.emplace_back().target = network.id;
    doc->spec.networks.back().address = fixed;
    services[name] = doc;
    return *doc;
  }
  [[nodiscard]] Ipv4 address_of(const std::string& name, uint32_t slot = 1) const {
    return replica_addresses(network, services).at({name, slot});
  }
};

}  // namespace

TEST_CASE_FIXTURE(Scene, "small subnet: it holds as many containers as under Docker, on any host") {
  add("web", 1000);
  for (network.subnet.bits = 25; network.subnet.bits <= kSmallestSubnet; ++network.subnet.bits) {
    std::set<Ipv4> all;
    for (const auto& [replica, address] : replica_addresses(network, services)) all.insert(address);
    CHECK(all.size() == network.subnet.size() - 3);
    CHECK(*all.begin() == network.subnet.at(2));
    CHECK(*all.rbegin() == network.subnet.at(network.subnet.size() - 2));
    CHECK(service_addresses(network, services).empty());
    CHECK(slice_of(network, kMaxIndex) == Ipv4Prefix::parse("10.192.254.0/24"));
  }
}

TEST_CASE_FIXTURE(Scene, "small subnet: a replica keeps its address unless a fixed one needs it") {
  add("old", 1);
  const Ipv4 wished = address_of("old");
  add("web", 1).addresses[small_address_key(network, 1)] = wished;
  CHECK(address_of("web") == wished);
  add("dns", 1, wished);
  CHECK(std::set{wished, address_of("web"), address_of("old")}.size() == 3);
  CHECK(borrowing_order(network, 0, 2).front() != borrowing_order(network, 1, 2).front());
}

TEST_CASE_FIXTURE(Scene, "small subnet: its document has a bounded pool") {
  CHECK(network_from_json(to_json(network)).value().bridges == network.bridges);
  network.subnet.bits = 16;
  CHECK_FALSE(network_from_json(to_json(network)));
}

}  // namespace kith::small_subnet_test
