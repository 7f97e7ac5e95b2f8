#include "overlay/plan/forwarding.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "three_hosts.h"

using namespace kith;
using namespace kith::three_hosts;

namespace forwarding_test {
namespace {

HostNetwork made(Seen view) {
  const HostOverlay overlay = host_overlay(view.at(), {}, {"net1"}, 1500);
  REQUIRE(overlay.networks.size() == 1);
  return overlay.networks.front();
}

std::vector<std::string> remotes(const HostNetwork& network) {
  std::vector<std::string> out;
  for (const RemoteEntry& entry : network.remotes)
    out.push_back(entry.address.text() + " " + entry.peer.text());
  return out;
}

std::vector<std::string> flood(const HostNetwork& network) {
  std::vector<std::string> out;
  for (const UnderlayAddress& peer : network.flood) out.push_back(peer.text());
  return out;
}

}  // namespace

TEST_CASE("forwarding: containers and bridges of the other hosts, and nothing of one's own") {
  const HostNetwork network = made(view());
  CHECK(remotes(network) == std::vector<std::string>{"10.192.2.1 10.0.0.2", "10.192.2.2 10.0.0.2",
                                                     "10.192.3.1 10.0.0.3", "10.192.3.9 10.0.0.3"});
  CHECK(network.remotes[1].mac.text() == "02:42:0a:c0:02:02");
  CHECK(flood(network) == std::vector<std::string>{"10.0.0.2", "10.0.0.3"});
  CHECK(network.slice.text() == "10.192.1.0/24");
  CHECK(network.vni == 5000);
  CHECK(network.mtu == 1450);
  CHECK(network.addresses ==
        std::vector<Ipv4>{*Ipv4::parse("10.192.0.1"), *Ipv4::parse("10.192.255.254")});
  CHECK(network.bridge.size() <= 15);
}

TEST_CASE("forwarding: containers of a host that is dead are still there; of one that left not") {
  Seen dead = view();
  dead.hosts[node(3)].liveness = Liveness::kDead;
  CHECK(made(dead) == made(view()));
  dead.hosts.erase(node(3));
  CHECK(remotes(made(dead)) ==
        std::vector<std::string>{"10.192.2.1 10.0.0.2", "10.192.2.2 10.0.0.2"});
}

TEST_CASE("forwarding: an address that two say to have is its slice's owner's") {
  Seen both = view();
  both.hosts[node(2)].index.reset();  // it lost its index to host 3
  both.hosts[node(3)].index = 2;
  both.tasks = {task(2, "10.192.2.2"), task(3, "10.192.2.2"), task(2, "10.192.2.3")};
  CHECK(remotes(made(both)) == std::vector<std::string>{"10.192.2.1 10.0.0.3",
                                                        "10.192.2.2 10.0.0.3",
                                                        "10.192.2.3 10.0.0.2"});
  std::ranges::reverse(both.tasks);
  CHECK(remotes(made(both))[1] == "10.192.2.2 10.0.0.3");
}

TEST_CASE("forwarding: one's own slice is nobody else's, whoever still uses an address of it") {
  Seen seen = view();
  seen.tasks.push_back(task(2, "10.192.1.7"));
  const auto all = remotes(made(seen));
  CHECK(std::ranges::none_of(all, [](const auto& one) { return one.starts_with("10.192.1."); }));
}

TEST_CASE("forwarding: a host whose word cannot be used takes nobody else's network down") {
  const auto well = remotes(made(view()));
  Seen seen = view();
  std::string address;
  SUBCASE("no address") {
    address = "nas.lan";
  }
  SUBCASE("of another family") {
    address = "fd00::3";
  }
  if (!address.empty()) {
    seen.hosts[node(3)].address = address;
    const HostNetwork network = made(seen);
    CHECK(flood(network) == std::vector<std::string>{"10.0.0.2"});
    CHECK(std::ranges::none_of(network.remotes,
                               [&](const auto& one) { return one.peer.text() == address; }));
    CHECK(network.remotes.size() < well.size());
    return;
  }
  TaskRecord odd = *seen.tasks.front();
  odd.node = node(2);
  odd.attachments = {{"net1", *Ipv4::parse("10.192.2.8"), {}, {}},
                     {"net1", *Ipv4::parse("10.192.2.9"), Mac{{1, 0, 0x5e, 0, 0, 1}}, {}}};
  seen.tasks.push_back(std::make_shared<const TaskRecord>(odd));
  CHECK(remotes(made(seen)) == well);
}

TEST_CASE("forwarding: what is not needed here, or not known, is not made") {
  CHECK(host_overlay(view().at(), {}, {}, 1500).networks.empty());
  CHECK(host_overlay(view().at(), {}, {"other"}, 1500).networks.empty());
  Seen no_index = view();
  no_index.hosts[node(1)].index.reset();
  CHECK(host_overlay(no_index.at(), {}, {"net1"}, 1500).networks.empty());
  Seen beyond = view();
  NetworkDoc small = *beyond.networks["app"];
  small.subnet = *Ipv4Prefix::parse("10.192.0.0/24");
  small.slice_bits = 28;
  small.gateway = small.subnet.at(1);
  beyond.networks["app"] = std::make_shared<const NetworkDoc>(small);
  beyond.hosts[node(1)].index = 20;
  CHECK(made(beyond).fault.find("no slice for node index 20") != std::string::npos);
}

TEST_CASE("forwarding: packets fit the link between the hosts") {
  NetworkDoc doc = *view().networks["app"];
  OverlayConfig config;
  CHECK(network_mtu(doc, config, 1500, "10.0.0.1") == 1450);
  CHECK(network_mtu(doc, config, 9000, "fd00::1") == 8930);
  CHECK(network_mtu(doc, config, 0, "10.0.0.1") == 1450);
  config.mtu = 1400;
  CHECK(network_mtu(doc, config, 1500, "10.0.0.1") == 1350);
  doc.options["com.docker.network.driver.mtu"] = "1200";
  CHECK(network_mtu(doc, config, 1500, "10.0.0.1") == 1200);
}

TEST_CASE("forwarding: a new network has jumbo frames only by a setting") {
  NetworkDoc doc = *view().networks["app"];
  doc.max_link_mtu = kEthernetMtu;
  doc = *network_from_json(to_json(doc));
  OverlayConfig config;
  CHECK(network_mtu(doc, config, 9000, "10.0.0.1") == 1450);
  CHECK(network_mtu(doc, config, 9000, "10.0.0.1", true) == 1370);
  CHECK(network_mtu(doc, config, 1400, "10.0.0.1") == 1350);
  config.mtu = 9000;
  CHECK(network_mtu(doc, config, 9000, "10.0.0.1") == 8950);
  doc.options["com.docker.network.driver.mtu"] = "4000";
  CHECK(network_mtu(doc, {}, 9000, "10.0.0.1") == 4000);
}

TEST_CASE("forwarding: the fix for a network that is too large names what has made it so") {
  NetworkDoc doc = *view().networks["app"];
  OverlayConfig config;
  NodeInfo peer;
  peer.name = "pi";
  peer.host_address = "10.0.0.2";
  const auto says = [&](const char* part) {
    return oversize_text(doc, config, 8950, peer).find(part) != std::string::npos;
  };
  CHECK(oversize_text(doc, config, 8950, peer) == "");
  peer.mtu = 1500;
  CHECK(oversize_text(doc, config, 1450, peer) == "");
  CHECK(says("pi carries only 1450"));
  CHECK(says("`docker network rm app`"));
  CHECK_FALSE(says("overlay.mtu"));
  config.mtu = 9000;
  CHECK(says("overlay.mtu: auto"));
  doc.options["com.docker.network.driver.mtu"] = "8950";
  CHECK(says("without the option com.docker.network.driver.mtu"));
}

TEST_CASE("forwarding: an encrypted network sends only into the tunnels") {
  Seen seen = view();
  NetworkDoc app = *seen.networks.at("app");
  app.options["encrypted"] = "";
  seen.networks["app"] = std::make_shared<const NetworkDoc>(app);
  seen.ways.to[node(3)] = Way::kUnknown;
  const HostNetwork network = made(seen);
  CHECK(network.encrypted);
  CHECK(network.mtu == 1370);
  CHECK(network.source == mesh_address(node(1)).text());
  REQUIRE(network.flood.size() == 2);
  CHECK(std::ranges::all_of(flood(network), in_mesh));
  CHECK(network.remotes.at(1).peer.text() == mesh_address(node(2)).text());
}

TEST_CASE(
    "forwarding: a plain network takes the tunnel across NAT, and waits until that is known") {
  Seen seen = view();
  seen.ways.to[node(3)] = Way::kUnknown;
  CHECK(flood(made(seen)) == std::vector<std::string>{"10.0.0.2"});
  CHECK(made(seen).source.empty());
  CHECK(made(seen).mtu == 1450);
  seen.ways.to[node(3)] = Way::kApart;
  seen.ways.any_tunnelled = seen.ways.older_fit_tunnels = true;
  CHECK(flood(made(seen)) == std::vector<std::string>{"10.0.0.2", mesh_address(node(3)).text()});
  CHECK(made(seen).source == kSourceByRoute);
  CHECK(made(seen).mtu == 1370);
  seen.ways.all_tunnelled = true;
  CHECK(std::ranges::all_of(flood(made(seen)), in_mesh));
}

TEST_CASE("forwarding: a network has the size that it was created with, whatever its ways are") {
  Seen seen = view();
  seen.ways.any_tunnelled = seen.ways.all_tunnelled = true;
  CHECK(made(seen).mtu == 1450);
  for (const bool fits : {false, true}) {
    NetworkDoc app = *seen.networks.at("app");
    app.fits_tunnels = fits;
    seen.networks["app"] = std::make_shared<NetworkDoc>(network_from_json(to_json(app)).value());
    seen.ways.older_fit_tunnels = !fits;
    CHECK(made(seen).mtu == (fits ? 1370 : 1450));
  }
}

TEST_CASE("forwarding: a node's address in the tunnels is the same in every version") {
  CHECK(mesh_address(node(1)).text() == "247.199.70.226");
}

}  // namespace forwarding_test
