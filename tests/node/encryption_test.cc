// What follows from a host's MeshRecord: placement, and the networks that it opens.

#include "bench.h"
#include "node/networks/network_controller.h"
#include "site.h"

namespace kith::test {
namespace {

std::string add_encrypted_network(Bench& bench) {
  CreateNetwork create;
  create.network.name = "secret";
  create.network.attachable = true;
  create.network.options["encrypted"] = "";
  const auto id = bench.ask(create);
  REQUIRE(id);
  return *id;
}

void publish_mesh(Bench& bench, const MeshRecord& record) {
  bench.core.store.publish(mesh_key(record.node), encode(record), bench.core.now);
  bench.run();
}

std::string on_network(const std::string& name, const std::string& network) {
  return R"({"Name":")" + name +
         R"(","TaskTemplate":{"ContainerSpec":{"Image":"i"},"Networks":[{"Target":")" + network +
         R"("}]}})";
}

bool is_placed(const Bench& bench, const std::string& service) {
  return !bench.core.work.assignment().find({service, 1, {}})->target.none();
}

}  // namespace

TEST_CASE("encryption: a record survives its encoding, and one that is too long is refused") {
  MeshRecord record{node_id(1), {7}, 7121, "home.example.org", true, true, true, true, "why"};
  record.apart = {2, 3};
  record.foreign = {3};
  record.links = {{2, {"203.0.113.7", 4000}}, {3}};
  record.relays = {{3, 2}};
  record.stage = EncryptionStage::kSending;
  CHECK(decode_mesh_record(encode(record)).value() == record);
  record.apart.resize(kMaxMeshPeers + 1);
  CHECK_FALSE(decode_mesh_record(encode(record)));
}

TEST_CASE("encryption: a host that cannot encrypt gets no task that needs it") {
  Bench bench;
  const std::string secret = add_encrypted_network(bench);
  CreateNetwork create;
  create.network.name = "plain";
  REQUIRE(bench.ask(CreateService{on_network("open", *bench.ask(create))}));
  REQUIRE(bench.ask(CreateService{on_network("closed", secret)}));
  REQUIRE(bench.ask(CreateService{spec_of("alone")}));
  MeshRecord record{.node = bench.ctx.self(), .fault = "no WireGuard"};
  publish_mesh(bench, record);
  CHECK(is_placed(bench, "open"));
  CHECK_FALSE(is_placed(bench, "closed"));

  record.stage = EncryptionStage::kUndecided;
  publish_mesh(bench, record);
  CHECK_FALSE(is_placed(bench, "open"));
  record.stage = EncryptionStage::kClear;
  publish_mesh(bench, record);
  CHECK(is_placed(bench, "open"));

  record.encrypts_all = true;
  publish_mesh(bench, record);
  CHECK_FALSE(is_placed(bench, "open"));
  CHECK(is_placed(bench, "alone"));

  record.fault.clear();
  publish_mesh(bench, record);
  CHECK(is_placed(bench, "open"));
  CHECK(is_placed(bench, "closed"));
}

TEST_CASE("encryption: a service that arrives before its network learns that it is encrypted") {
  Bench first;
  REQUIRE(first.ask(CreateService{on_network("web", add_encrypted_network(first))}));
  Bench second;
  for (const char* key : {"service/web", "network/secret"})
    second.put(key, first.core.store.docs().find(key)->body);
  CHECK(second.service("web").spec.overlay == OverlayUse::kEncrypted);
}

TEST_CASE("encryption: a plain and an encrypted network of one name are two networks") {
  Bench first;
  Bench second;
  CreateNetwork create;
  create.network.name = "secret";
  CHECK(add_encrypted_network(first) != second.ask(create).value());
}

TEST_CASE("encryption: new volumes avoid a host that is cut off") {
  for (size_t cut = 0; cut < Site().nodes.size(); ++cut) {
    Site site;
    site.add(mounting("db", volume("rows-{{.Task.Slot}}"))).spec.replicas = 2;
    NodeView& host = site.nodes[cut];
    host.cut_off = host.held_down = true;
    host.ready = false;
    for (const uint32_t slot : {1U, 2U}) {
      const std::string where = site.where("db", slot);
      CHECK(std::ranges::count(site.nodes, where, &NodeView::name) == 1);
      CHECK(where != host.name);
    }
  }
}

TEST_CASE("encryption: a service waits for its data on a host that cannot encrypt") {
  Site site;
  site.add(mounting("db", volume("rows"))).spec.overlay = OverlayUse::kEncrypted;
  site.nodes[1].cannot_encrypt = "no WireGuard";
  CHECK(site.where("db").find("n2") == std::string::npos);
  site.found.clear();
  site.has(2, Kind::kVolume, "rows");
  CHECK(site.where("db").ends_with("n2 cannot encrypt its network: no WireGuard"));
}

TEST_CASE("encryption: a network's port opens only behind the guard") {
  Bench bench;
  auto& networks = bench.add<NetworkController>(bench.tasks);
  networks.handle(HostContainers{}, bench.core.now);
  const std::string secret = add_encrypted_network(bench);
  bench.run(3s);
  REQUIRE(networks.attach({{secret}}, bench.core.now) != 0);
  bench.run();
  REQUIRE(bench.core.out.overlay);
  CHECK(bench.core.out.overlay->networks.empty());
  bench.peers.known_ways.guarded = true;
  bench.core.pass.request();
  bench.run();
  REQUIRE(bench.core.out.overlay->networks.size() == 1);
  CHECK(bench.core.out.overlay->networks[0].fault.empty());
}

TEST_CASE("encryption: a network that 0.6.0 has sized for tunnels keeps that size") {
  Bench bench;
  bench.add<NetworkController>(bench.tasks).handle(HostContainers{}, bench.core.now);
  CreateNetwork create;
  create.network.name = "app";
  REQUIRE(bench.ask(create));
  const auto stored = [&] {
    bench.core.pass.request();
    bench.run(15s);
    return bench.ctx.catalog.networks().at("app")->fits_tunnels;
  };
  bench.peers.known_ways.always_closed = true;
  CHECK_FALSE(stored().has_value());  // a host of 0.6.0 is left
  bench.peers.known_ways.new_fit_tunnels = true;
  CHECK(stored() == true);
}

}  // namespace kith::test
