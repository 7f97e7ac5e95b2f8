// Which facts follow from the records: traffic.h.

#include <doctest/doctest.h>

#include "base/hash.h"
#include "overlay/plan/occupied_ports.h"
#include "overlay/plan/traffic.h"
#include "seen.h"
#include "state/ingress.h"

namespace kith::test {
namespace {

NodeId node(uint8_t number) {
  NodeId out;
  out.key[0] = number;
  return out;
}

std::string id_of(const std::string& network) {
  return network == kIngressNetwork ? std::string(kIngressId) : network;
}

/// Three hosts; `web` with a port of every host and an address in `app`, a replica on each.
class Records {
 public:
  Seen view;
  std::set<uint32_t> young{};  ///< their numbers

  Records() {
    view.self = node(1);
    for (uint8_t i = 1; i <= 3; ++i)
      view.hosts[node(i)] = {"h" + std::to_string(i), "10.0.0." + std::to_string(i), i,
                             Liveness::kAlive};
    add_network("app", "10.200.0.0/16");
    add_network("ingress", "10.201.0.0/16");
    add_service("web", 100, 8080);
    for (uint8_t i = 1; i <= 3; ++i) add_task(i, "web", i);
  }
  void add_network(const std::string& name, const std::string& subnet) {
    NetworkDoc doc;
    doc.name = name;
    doc.id = id_of(name);
    doc.subnet = *Ipv4Prefix::parse(subnet);
    view.networks[name] = std::make_shared<NetworkDoc>(doc);
  }
  void add_service(const std::string& name, int64_t created, uint16_t published) {
    ServiceDoc doc;
    doc.id = doc.name = name;
    doc.created = {created};
    doc.spec.networks = {{"app", {}}};
    doc.spec.ports = {{"tcp", 80, published, false}, {"tcp", 81, 9000, true}};
    view.services[name] = std::make_shared<ServiceDoc>(doc);
  }
  TaskRecord& add_task(uint8_t on, const std::string& service, uint8_t number) {
    auto task = std::make_shared<TaskRecord>();
    task->id = std::to_string(number);
    task->service_id = service;
    task->node = node(on);
    task->slot.index = number;
    task->slot.service = service;
    task->state = TaskState::kRunning;
    for (const std::string network : {"app", "ingress"})
      task->attachments.push_back({id_of(network), address(network, number), {}, {}});
    view.tasks.push_back(task);
    return *task;
  }
  ServiceSpec& edit(const std::string& service) {
    auto doc = std::make_shared<ServiceDoc>(*view.services.at(service));
    view.services[service] = doc;
    return doc->spec;
  }
  NetworkDoc& edit_network(const std::string& name) {
    auto doc = std::make_shared<NetworkDoc>(*view.networks.at(name));
    view.networks[name] = doc;
    return *doc;
  }
  [[nodiscard]] Ipv4 address(const std::string& network, uint8_t number) const {
    return view.networks.at(network)->subnet.at(256 + number);
  }
  [[nodiscard]] TrafficFacts facts() const {
    const Instant now(std::chrono::seconds(100));
    Seen seen = view;
    std::erase_if(seen.tasks, [&](const auto& task) { return young.contains(task->slot.index); });
    seen.at(now - std::chrono::seconds(50));
    seen.tasks = view.tasks;
    return traffic_of(
        seen.at(now),
        {{"app", {"kbr-app", {}, false, true}}, {id_of("ingress"), {"kbr-in", {}, false, true}}},
        {7117, 7119}, now - std::chrono::seconds(1));
  }
  [[nodiscard]] std::vector<Ipv4> to_port() const {
    return ruleset_of(facts()).ports.at({PortProtocol::kTcp, 8080}).backends;
  }
  [[nodiscard]] std::vector<Ipv4> to_service() const {
    return ruleset_of(facts()).services.begin()->second.backends;
  }
};

}  // namespace

TEST_CASE("traffic: the port of a service on an encrypted network avoids the ingress") {
  Records records;
  records.view.tasks.erase(records.view.tasks.begin());
  NetworkDoc app = *records.view.networks.at("app");
  app.options["encrypted"] = "";
  records.view.networks["app"] = std::make_shared<NetworkDoc>(app);
  ServiceDoc web = *records.view.services.at("web");
  web.spec.overlay = OverlayUse::kEncrypted;
  web.spec.preserves_client_ip = true;
  records.view.services["web"] = std::make_shared<ServiceDoc>(web);
  CHECK(records.to_port() == std::vector{records.address("app", 2), records.address("app", 3)});
  CHECK(ruleset_of(records.facts()).masked.size() == 2);
  CHECK(ruleset_of(records.facts()).relayed.empty());
  records.view.ways.down = {node(2)};
  CHECK(records.to_port() == std::vector{records.address("app", 3)});
}

TEST_CASE("traffic: a port does not use the ingress while the service's network is unknown") {
  Records records;
  records.view.tasks.erase(records.view.tasks.begin());
  REQUIRE(records.to_port().size() == 2);
  records.view.networks.erase("app");
  const TrafficFacts facts = records.facts();
  REQUIRE(facts.ports.size() == 1);
  CHECK(facts.ports[0].backends.empty());
}

TEST_CASE("traffic: a service's address leads to all replicas, a port to the local one") {
  Records records;
  const TrafficFacts facts = records.facts();
  REQUIRE(facts.services.size() == 1);
  CHECK(records.view.networks.at("app")->subnet.contains(facts.services[0].address));
  CHECK(records.to_service() == std::vector{records.address("app", 1), records.address("app", 2),
                                            records.address("app", 3)});
  CHECK(facts.ingress == "kbr-in");
  REQUIRE(facts.ports.size() == 1);  // the other is of its own host only
  CHECK(facts.ports[0].target == 80);
  CHECK(records.to_port() == std::vector{records.address("app", 1)});
}

TEST_CASE("traffic: who does not run, is ill or told to stop gets nothing") {
  Records records;
  TaskRecord& more = records.add_task(1, "web", 9);
  const std::vector both = {records.address("app", 1), records.address("app", 9)};
  const std::vector one = {records.address("app", 1)};
  CHECK(records.to_port() == both);
  more.state = TaskState::kStarting;
  CHECK(records.to_port() == one);
  more.state = TaskState::kRunning;
  more.health = Health::kStarting;
  CHECK(records.to_port() == one);
  more.health = Health::kHealthy;
  CHECK(records.to_port() == both);
  more.desired = TaskState::kShutdown;
  CHECK(records.to_port() == one);
  CHECK(records.facts().ports[0].backends.size() == 4);  // and is still one of this host's
}

TEST_CASE(
    "traffic: one that has just begun waits while others run, unless its health check tells") {
  Records records;
  TaskRecord& more = records.add_task(1, "web", 9);
  records.young = {1, 9};
  CHECK(records.to_port() ==
        std::vector{records.address("ingress", 2), records.address("ingress", 3)});
  records.young = {1};
  CHECK(records.to_port() == std::vector{records.address("app", 9)});
  records.young = {1, 2, 3, 9};
  CHECK(records.to_port() == std::vector{records.address("app", 1), records.address("app", 9)});
  more.health = Health::kHealthy;
  CHECK(records.to_port() == std::vector{records.address("app", 9)});
}

TEST_CASE(
    "traffic: while no replica is healthy, a port and an address go to one that is starting") {
  Records records;
  records.view.tasks.clear();
  TaskRecord& here = records.add_task(1, "web", 1);
  TaskRecord& there = records.add_task(2, "web", 2);
  here.health = there.health = Health::kStarting;
  CHECK(records.to_port() == std::vector{records.address("app", 1)});
  CHECK(records.to_service().size() == 2);
  there.health = Health::kHealthy;
  CHECK(records.to_port() == std::vector{records.address("ingress", 2)});
  here.health = Health::kUnhealthy;
  there.health = Health::kStarting;
  CHECK(records.to_port() == std::vector{records.address("ingress", 2)});
  there.desired = TaskState::kShutdown;
  CHECK(records.to_port().empty());
}

TEST_CASE("traffic: outside clients are relayed to other hosts, unless a label says no") {
  Records records;
  const PortKey port{PortProtocol::kTcp, 8080};
  const auto rules = [&] { return ruleset_of(records.facts()); };
  CHECK(rules().outside.empty());
  CHECK(rules().relayed.at(port) == Target{80, {records.address("app", 1)}});
  records.view.tasks.erase(records.view.tasks.begin());
  const Ipv4 second = *Ipv4::parse("10.201.2.1");
  CHECK(rules().relayed.empty());
  CHECK(rules().outside.at(port) == Target{8080, {second, *Ipv4::parse("10.201.3.1")}});
  records.edit("web").labels["io.kith.preserve-client-ip"] = "false";
  CHECK(rules().outside.empty());
  CHECK(records.to_port().size() == 2);
}

TEST_CASE("traffic: one number on two addresses is relayed under two, and a loopback port never") {
  Records records;
  records.add_service("api", 200, 8080);
  records.add_task(1, "api", 7);
  records.edit("web").ports[0].addresses = {"10.0.0.2"};
  records.edit("api").ports[0].addresses = {"10.0.0.3"};
  CHECK(ruleset_of(records.facts()).relayed.size() == 2);
  records.edit("api").ports[0].addresses = {"127.0.0.1", "::1"};
  const Ruleset rules = ruleset_of(records.facts());
  CHECK(rules.relayed.size() == 1);
  CHECK(rules.relayed.at({PortProtocol::kTcp, 8080}).backends ==
        std::vector{records.address("app", 1)});
}

TEST_CASE("traffic: on the ingress, a task's peers and its way out follow its own networks") {
  Records records;
  records.add_task(1, "other", 7).attachments.front().network = "unknown";
  const auto isolation = [&] { return *records.facts().isolation; };
  const auto on_ingress = [&](uint8_t number) { return records.address("ingress", number); };
  const auto peers = [&] { return isolation().peers.at(stable_hash("app")); };
  CHECK(peers() == std::set{on_ingress(1), on_ingress(2), on_ingress(3)});
  CHECK(isolation().remote == std::set{on_ingress(2), on_ingress(3)});
  CHECK(isolation().confined.empty());
  records.edit_network("app").options["encrypted"] = "";
  CHECK(peers() == std::set{on_ingress(1)});
  CHECK(isolation().encrypted == std::set{on_ingress(1)});
  records.edit_network("app").internal = true;
  CHECK(isolation().confined.contains(on_ingress(2)));
  CHECK_FALSE(isolation().confined.contains(on_ingress(7)));
  records.edit("web").networks.push_back({"bridge", {}});
  CHECK(isolation().confined.empty());
  CHECK_FALSE(isolation().hosts.contains(on_ingress(2)));
}

TEST_CASE("traffic: a program keeps a port where its address and the published one meet") {
  struct Row {
    std::string published;
    std::string listening;
    std::string kept;
  };
  for (const Row& row : {Row{"0.0.0.0", "0.0.0.0", "0.0.0.0"},
                         {"0.0.0.0", "127.0.0.1", "127.0.0.1"},
                         {"0.0.0.0", "127.0.0.53", ""},
                         {"10.0.0.1", "0.0.0.0", "10.0.0.1"},
                         {"10.0.0.1", "127.0.0.1", ""},
                         {"10.0.0.2", "0.0.0.0", ""},
                         {"10.0.0.80", "0.0.0.0", ""}}) {
    CAPTURE(row.published);
    CAPTURE(row.listening);
    Ruleset rules;
    rules.floating = {*Ipv4::parse("10.0.0.80")};
    rules.ports[{PortProtocol::kTcp, 20, 5, *Ipv4::parse(row.published)}] = {};
    const Ipv4 at = *Ipv4::parse(row.listening);
    const auto is_local = [](const HostListener& one) { return one.address.text() != "10.0.0.2"; };
    std::string kept;
    for (const auto& [listener, port] : occupied_ports(rules,
                                                       {{PortProtocol::kTcp, 22, at},
                                                        {PortProtocol::kUdp, 22, at},
                                                        {PortProtocol::kTcp, 25, at}},
                                                       is_local))
      kept += listener.address.text();
    CHECK(kept == row.kept);
  }
}

TEST_CASE("traffic: hosts that do not answer are left out") {
  Records records;
  records.view.hosts[node(2)].liveness = Liveness::kSuspect;
  CHECK(records.to_service() == std::vector{records.address("app", 1), records.address("app", 3)});
  records.view.hosts[node(3)].liveness = Liveness::kDead;
  CHECK(records.to_service() == std::vector{records.address("app", 1)});
  records.view.tasks[0] = records.view.tasks[1];  // none here
  CHECK(records.to_service() == std::vector{records.address("app", 2)});
}

TEST_CASE("traffic: a silent host is left out, and a dead one is used while it answers pings") {
  Records records;
  records.view.tasks.erase(records.view.tasks.begin());
  records.view.reach.silent = {node(2)};
  CHECK(records.to_service() == std::vector{records.address("app", 3)});
  CHECK(records.to_port() == std::vector{records.address("ingress", 3)});
  for (const NodeId& host : {node(2), node(3)}) records.view.hosts[host].liveness = Liveness::kDead;
  CHECK(records.to_service().empty());
  records.view.reach.answering = {records.address("app", 3)};
  CHECK(records.to_service() == std::vector{records.address("app", 3)});
}

TEST_CASE("traffic: a task that its host has not confirmed gets nothing unless it answers pings") {
  Records records;
  records.view.tasks = {records.view.tasks[1]};
  OverlayView view = records.view.at();
  view.records[node(2)] = host_records(records.view.tasks, {}, nullptr, {}, {"2"});
  const auto backends = [&] {
    return traffic_of(view, {{"app", {"kbr-app", {}, false, true}}}, {7117, 7119}, {})
        .services.at(0)
        .backends;
  };
  CHECK(backends().empty());
  view.reach.answering = {records.address("app", 2)};
  CHECK(backends().size() == 1);
}

TEST_CASE("traffic: of two services that publish one port the elder has it") {
  Records records;
  records.add_service("api", 50, 8080);
  records.add_task(1, "api", 7);
  const auto lost = clashing_ports(records.view.services);
  REQUIRE(lost.size() == 1);
  CHECK(lost[0].service->name == "web");
  CHECK(lost[0].owner->name == "api");
  CHECK(records.to_port() == std::vector{records.address("app", 7)});
  records.add_service("late", 200, 9000);  // its elders have that port on their hosts
  CHECK_FALSE(ruleset_of(records.facts()).ports.contains({PortProtocol::kTcp, 9000}));
}

TEST_CASE("traffic: what a service publishes never takes a port that is kith's own") {
  Records records;
  records.add_service("thief", 10, 7117);
  records.add_task(1, "thief", 8);
  for (const auto& [key, target] : ruleset_of(records.facts()).ports) CHECK(key.port != 7117);
  CHECK(OwnPorts{7117, 7119}.has("udp", 7119));
  CHECK_FALSE(OwnPorts{7117, 7119}.has("tcp", 7119));
}

TEST_CASE("traffic: an address that is not of the network leads nowhere, whoever says it") {
  Records records;
  records.add_task(2, "web", 9).attachments[0].address = *Ipv4::parse("127.0.0.1");
  CHECK(records.to_service().size() == 3);
}

TEST_CASE("traffic: the port of the tunnels is closed to all but the hosts that can have one") {
  Records records;
  records.view.hosts[node(2)].address = "fd00::2";
  records.view.hosts[node(3)].index.reset();  // its task still runs
  records.view.hosts[node(4)] = {"witness", "10.0.0.4", {}, Liveness::kAlive};
  const auto guard = records.facts().guard;
  REQUIRE(guard);
  CHECK(guard->port == 7119);
  CHECK(guard->members == std::set{*Ipv4::parse("10.0.0.1"), *Ipv4::parse("10.0.0.3")});
  CHECK(guard->members6.size() == 1);
}

TEST_CASE("traffic: a host without a bridge guards the others while the cluster has a network") {
  Records records;
  const auto rules = [](Seen seen) {
    return ruleset_of(traffic_of(seen.at({}), {}, {7117, 7119}, {}));
  };
  Seen idle = records.view;
  idle.tasks.clear();
  CHECK(rules(idle).guard);
  for (Seen* seen : {&idle, &records.view}) seen->networks.erase("app");
  CHECK(rules(records.view).guard);  // its tasks are on the ingress
  CHECK(rules(idle).empty());
}

TEST_CASE("traffic: published ports are reserved, but for those of the host mode") {
  CHECK(reserved_ports(Records().view.services) == std::set{PortKey{PortProtocol::kTcp, 8080}});
}

}  // namespace kith::test
