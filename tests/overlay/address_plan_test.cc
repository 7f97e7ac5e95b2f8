#include "overlay/plan/address_plan.h"

#include <doctest/doctest.h>

#include <set>

using namespace kith;

namespace address_plan_test {
namespace {

NetworkDoc network(const char* subnet = "10.192.0.0/16", uint8_t slice_bits = 24) {
  NetworkDoc doc;
  doc.id = "net1";
  doc.name = "app";
  doc.subnet = *Ipv4Prefix::parse(subnet);
  doc.slice_bits = slice_bits;
  return doc;
}

std::shared_ptr<const NetworkDoc> made(const std::string& id, int64_t created, uint32_t vni) {
  NetworkDoc doc = network();
  doc.id = id;
  doc.created = {created};
  doc.vni = vni;
  return std::make_shared<const NetworkDoc>(doc);
}

std::shared_ptr<const ServiceDoc> service(const std::string& id, int64_t created,
                                          const char* address = "") {
  ServiceDoc doc;
  doc.id = id;
  doc.created = {created};
  doc.spec.networks = {{"net1", {}}};
  if (const auto wished = Ipv4::parse(address)) doc.addresses["net1"] = *wished;
  return std::make_shared<const ServiceDoc>(doc);
}

}  // namespace

TEST_CASE("address plan: what each address of a subnet is for") {
  const NetworkDoc app = network();
  CHECK(last_index(app) == 254);
  CHECK_FALSE(slice_of(app, 0));
  CHECK_FALSE(slice_of(app, 255));
  const auto slice = slice_of(app, 3);
  REQUIRE(slice);
  CHECK(slice->text() == "10.192.3.0/24");
  CHECK(bridge_address(*slice).text() == "10.192.3.1");
  CHECK(container_range(*slice).first.text() == "10.192.3.2");
  CHECK(container_range(*slice).count == 253);
  CHECK(service_slice(app).text() == "10.192.255.0/24");
  CHECK(service_range(app).first.text() == "10.192.255.1");
  CHECK(service_range(app).count == 253);
  CHECK(resolver_address(app).text() == "10.192.255.254");
  CHECK_FALSE(service_range(app).contains(resolver_address(app)));
  CHECK_FALSE(service_range(app).contains(*Ipv4::parse("10.192.255.0")));
}

TEST_CASE("address plan: a small subnet has small slices, and fewer where it must") {
  const NetworkDoc small = network("172.28.16.0/20", 28);
  CHECK(slice_of(small, 254)->text() == "172.28.31.224/28");
  CHECK(container_range(*slice_of(small, 1)).count == 13);
  CHECK(resolver_address(small).text() == "172.28.31.254");
  const NetworkDoc few = network("10.0.0.0/18", 24);
  CHECK(last_index(few) == 62);
  CHECK(slice_of(few, 62)->text() == "10.0.62.0/24");
  CHECK_FALSE(slice_of(few, 63));
}

TEST_CASE("address plan: what is wished for is had, whoever comes after it") {
  const std::vector<Wish> two = {{5, 9}, {5, 9}};
  CHECK(grant(two, 8) == std::vector<std::optional<uint32_t>>{5, 1});
  const std::vector<Wish> later_wish = {{std::nullopt, 5}, {5, 0}};
  CHECK(grant(later_wish, 8) == std::vector<std::optional<uint32_t>>{6, 5});
  const std::vector<Wish> beyond = {{8, 7}, {std::nullopt, 7}, {std::nullopt, 7}};
  CHECK(grant(beyond, 2) == std::vector<std::optional<uint32_t>>{1, 0, std::nullopt});
}

TEST_CASE("address plan: of two networks with one VNI the elder keeps it") {
  Networks networks;
  networks["a"] = made("a", 2, 5000);
  networks["b"] = made("b", 1, 5000);
  networks["c"] = made("c", 3, 7);  // below what is given
  auto vnis = settle_vnis(networks);
  CHECK(vnis["b"] == 5000);
  CHECK(vnis["a"] != 5000);
  CHECK(vnis["a"] >= kFirstVni);
  CHECK(vnis["c"] >= kFirstVni);
  CHECK(std::set<uint32_t>{vnis["a"], vnis["b"], vnis["c"]}.size() == 3);
  const uint32_t before = vnis["a"];
  const uint32_t fresh = free_vni(networks, "d");
  networks["d"] = made("d", 4, fresh);
  vnis = settle_vnis(networks);
  CHECK(vnis["d"] == fresh);
  CHECK(vnis["a"] == before);
}

TEST_CASE("address plan: a service's address is its own, and the elder's of two") {
  const NetworkDoc app = network();
  Services services;
  services["a"] = service("a", 2, "10.192.255.7");
  services["b"] = service("b", 1, "10.192.255.7");
  services["c"] = service("c", 3);
  ServiceDoc other;  // not on this network
  other.id = "d";
  services["d"] = std::make_shared<const ServiceDoc>(other);
  ServiceDoc plain = *service("e", 5);
  plain.spec.dnsrr = true;
  services["e"] = std::make_shared<const ServiceDoc>(plain);
  const auto all = service_addresses(app, services);
  CHECK(all.size() == 3);
  CHECK(all.at("b").text() == "10.192.255.7");
  CHECK(all.at("a") != all.at("b"));
  for (const auto& [id, address] : all) CHECK(service_range(app).contains(address));
  // Wishing for what it was given, it keeps that when others come and go.
  services["c"] = service("c", 3, all.at("c").text().c_str());
  services.erase("b");
  services["f"] = service("f", 6);
  CHECK(service_addresses(app, services).at("c") == all.at("c"));
}

TEST_CASE("address plan: a subnet that overlaps nothing, the same wherever it is chosen") {
  const OverlayConfig config;
  const auto first = choose_subnet(config, "net1", {});
  REQUIRE(first);
  CHECK(config.pool.contains(*first));
  CHECK(first->bits == 16);
  CHECK(*choose_subnet(config, "net1", {}) == *first);
  NodeInfo info;
  info.name = "n1";
  info.routes = {{Ipv4Prefix::around(first->at(1), 24), "eth0"}};
  const NodeInfo* members[] = {&info};
  const auto taken = taken_prefixes({}, members);
  const auto second = choose_subnet(config, "net1", taken);
  REQUIRE(second);
  CHECK_FALSE(second->overlaps(*first));
  REQUIRE(overlapped(*first, taken) != nullptr);
  CHECK(overlapped(*first, taken)->name ==
        "node n1's " + Ipv4Prefix::around(first->at(1), 24).text() + " (eth0)");
  CHECK(overlapped(*second, taken) == nullptr);
}

TEST_CASE("address plan: a pool that is used up names the keys to change") {
  OverlayConfig config;
  config.pool = *Ipv4Prefix::parse("10.192.0.0/15");
  std::vector<TakenPrefix> taken = {{*Ipv4Prefix::parse("10.192.0.0/16"), "network a's x"}};
  CHECK(choose_subnet(config, "any", taken)->text() == "10.193.0.0/16");
  taken.push_back({*Ipv4Prefix::parse("10.193.7.0/24"), "node n1's y"});
  const auto none = choose_subnet(config, "any", taken);
  REQUIRE_FALSE(none);
  CHECK(none.error().message.find("overlay.pool 10.192.0.0/15") != std::string::npos);
  CHECK(none.error().message.find("overlay.network_prefix") != std::string::npos);
}

TEST_CASE("addresses: a name gets its former virtual IP if that is free, and others avoid it") {
  const auto address = [](const Services& services, const FormerAddresses& former) {
    return free_service_address(network(), services, "web", former).value();
  };
  const Ipv4 by_name = address({}, {});
  const Ipv4 earlier = *Ipv4::parse("10.192.255.7");
  REQUIRE(by_name != earlier);
  const FormerAddresses own = {{"web", {{"net1", earlier}}}};
  CHECK(address({}, own) == earlier);
  CHECK(address({{"db", service("db", 1, "10.192.255.7")}}, own) == by_name);
  CHECK(address({}, {{"db", {{"net1", by_name}}}}) != by_name);
}

}  // namespace address_plan_test
