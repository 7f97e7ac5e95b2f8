#include <cstdlib>

#include "scenario.h"

namespace kith::sim {
namespace {

/// Indexes that agents build on, by host.
std::map<uint32_t, std::vector<size_t>> indexes(const World& world) {
  std::map<uint32_t, std::vector<size_t>> out;
  for (const size_t host : world.live())
    if (const auto index = world.host(host).node().overlay_index()) out[*index].push_back(host);
  return out;
}

bool each_has_its_own(const World& world) {
  return indexes(world).size() == world.live().size();
}

std::string service_on(const std::string& name, uint32_t replicas, const std::string& network) {
  return R"({"Name":")" + name + R"(","Mode":{"Replicated":{"Replicas":)" +
         std::to_string(replicas) +
         R"(}},"TaskTemplate":{"ContainerSpec":{"Image":"nginx"},"Networks":[{"Target":")" +
         network + R"("}]}})";
}

std::string make_network(World& world, size_t host, const std::string& name) {
  NewNetwork network;
  network.name = name;
  const Answer made = world.ask(host, CreateNetwork{network});
  REQUIRE(made.result);
  return *made.result;
}

/// Where the containers of all hosts are, as the engines have them: each address once, each in its
/// host's slice of the network.
bool addresses_are_right(World& world, const std::string& network_id, size_t containers) {
  std::set<Ipv4> seen;
  for (const size_t host : world.live()) {
    const Node& node = world.host(host).node();
    const auto network = network_by_id(node.catalog().networks(), network_id);
    if (!network || !node.overlay_index()) return false;
    const auto slice = slice_of(*network, *node.overlay_index());
    for (const ContainerInfo* one : world.host(host).engine().running())
      for (const Attachment& attachment : one->attachments)
        if (attachment.network == network->name &&
            (!slice->contains(attachment.address) || !seen.insert(attachment.address).second))
          return false;
  }
  return seen.size() == containers;
}

/// Two halves that never met, each with hosts of its own to be met by, and one of the other half.
void start_apart(World& world) {
  const size_t half = world.size() / 2;
  std::set<size_t> left;
  for (size_t host = 0; host < world.size(); ++host) {
    if (host < half) left.insert(host);
    const size_t first = host < half ? 0 : half;
    world.host(host).seeds = {Network::address(first), Network::address(first + 1),
                              Network::address(half - first)};
  }
  world.net().partition(left, world.size());
  world.start_all();
  world.run_for(20s);
}

/// Nothing moves by itself that runs well.
std::string fixed_service_on(const std::string& name, uint32_t replicas,
                             const std::string& network) {
  std::string spec = service_on(name, replicas, network);
  return spec.insert(1, R"("Labels":{"io.kith.rebalance":"manual"},)");
}

struct Placed {
  size_t host = 0;
  std::string network;
  Ipv4 address;
  bool operator==(const Placed&) const = default;
};
/// By task id: every container that runs on an overlay network, as the engines have them.
std::map<std::string, Placed> placed(const World& world) {
  std::map<std::string, Placed> out;
  for (const size_t host : world.live())
    for (const ContainerInfo* one : world.host(host).engine().running())
      for (const Attachment& attachment : one->attachments)
        out[one->task_id] = {host, attachment.network, attachment.address};
  return out;
}

/// Who said that it lost an index, by host: which, each with the words.
std::map<size_t, std::map<uint64_t, std::string>> losses(const World& world, Instant since) {
  std::map<size_t, std::map<uint64_t, std::string>> out;
  for (const World::Said& said : world.said())
    if (said.at >= since && said.event.action == "index lost" &&
        said.event.name == world.host(said.host).name())
      out[said.host][std::stoul(said.event.attributes.at("index"))] = said.event.text;
  return out;
}

/// Both halves form at the same time, each with a network and a service on it that has a container
/// on every host; then they meet.
void join_apart_and_meet(uint64_t seed, size_t hosts) {
  World world(seed, hosts);
  std::printf("seed %llu, %zu hosts\n", static_cast<unsigned long long>(seed), hosts);
  start_apart(world);
  const auto half = static_cast<uint32_t>(hosts / 2);
  const std::string left = make_network(world, 0, "left");
  const std::string right = make_network(world, half, "right");
  REQUIRE(world.ask(0, CreateService{fixed_service_on("lefts", half, left)}).result);
  REQUIRE(world.ask(half, CreateService{fixed_service_on("rights", half, right)}).result);
  const auto all_run = [&] {
    return world.runs_exactly("lefts", half) && world.runs_exactly("rights", half);
  };
  within(world, 60s, "all run", all_run);
  world.run_for(5s);
  within(world, 60s, "each once, at rest", all_run);
  const auto had = indexes(world);
  const auto before = placed(world);
  const Instant healed = world.now();
  world.net().heal_all();
  const Duration took = within(world, 120s, "all is right", [&] {
    return each_has_its_own(world) && all_run() && addresses_are_right(world, left, half) &&
           addresses_are_right(world, right, half);
  });
  within(world, 60s, "converged", [&] { return world.converged(); });
  const auto after = placed(world);
  world.run_for(10s);
  CHECK(placed(world) == after);
  CHECK(each_has_its_own(world));

  const auto has = indexes(world);
  const auto said = losses(world, healed);
  size_t collided = 0;
  size_t lost = 0;
  for (const auto& [index, owners] : had) {
    collided += owners.size() > 1 ? 1 : 0;
    size_t kept = 0;
    for (const size_t host : owners) {
      const bool keeps = has.contains(index) && has.at(index).front() == host;
      kept += keeps ? 1 : 0;
      lost += keeps ? 0 : 1;
      CAPTURE(host);
      REQUIRE(said.contains(host) != keeps);
      if (keeps) continue;
      const std::string& words = said.at(host).at(index);
      CAPTURE(words);
      CHECK(words.find(world.host(has.at(index).front()).name()) != std::string::npos);
      const bool busy =
          std::ranges::any_of(before, [&](auto& one) { return one.second.host == host; });
      CHECK(busy == (words.find(host < half ? "(left)" : "(right)") != std::string::npos));
    }
    CHECK(kept == 1);
  }
  size_t changed = 0;
  for (const auto& [task, was] : before) {
    const auto now = after.find(task);
    const bool same = now != after.end() && now->second == was;
    changed += same ? 0 : 1;
    CAPTURE(task);
    CHECK(same != said.contains(was.host));
  }
  CHECK(collided > 0);
  CHECK(changed > 0);
  MESSAGE(collided << " indexes were had twice, " << lost << " hosts lost theirs and said so, "
                   << changed << " containers have other addresses; all right " << in_seconds(took)
                   << " s after the heal");
  sound(world);
}

}  // namespace

TEST_CASE("sim: each node has an index of its own soon after it joined, and keeps it") {
  for (const size_t hosts : {1, 5, 40}) {
    auto world = settled(hosts, hosts);
    within(*world, 5s, "each has its own", [&] { return each_has_its_own(*world); });
    const auto before = indexes(*world);
    CHECK(before.rbegin()->first <= 3 * hosts + 4);  // low ones, for small subnets
    for (size_t host = 0; host < hosts; ++host) world->host(host).kill_agent();
    world->start_all();
    within(*world, 30s, "converged", [&] { return world->converged(); });
    within(*world, 5s, "each has what it had", [&] { return indexes(*world) == before; });
    sound(*world);
  }
}

TEST_CASE("sim: two halves that form apart come to indexes of their own once they meet") {
  World world(11, 12);
  std::printf("seed 11, 12 hosts\n");
  start_apart(world);
  const auto apart = indexes(world);
  CHECK(std::ranges::any_of(apart, [](const auto& one) { return one.second.size() > 1; }));
  world.net().heal_all();
  within(world, 30s, "converged", [&] { return world.converged(); });
  within(world, 10s, "each has its own", [&] { return each_has_its_own(world); });
  world.run_for(10s);
  const auto settled_on = indexes(world);
  // Who went before kept what it had.
  for (const auto& [index, hosts] : apart) {
    REQUIRE(settled_on.contains(index));
    CHECK(std::ranges::find(hosts, settled_on.at(index).front()) != hosts.end());
  }
  CHECK(world.count("index lost") > 0);
  sound(world);
}

TEST_CASE("sim: containers on a network have addresses of their host's slice") {
  auto world = settled(5, 5);
  const std::string id = make_network(*world, 0, "app");
  within(*world, 2s, "another host knows it",
         [&] { return network_by_id(world->host(1).node().catalog().networks(), id) != nullptr; });
  REQUIRE(world->ask(1, CreateService{service_on("web", 6, id)}).result);
  within(*world, 15s, "web runs", [&] { return world->runs_exactly("web", 6); });
  CHECK(addresses_are_right(*world, id, 6));
  CHECK(world->ask(2, RemoveNetwork{id}).error);
  world->host(3).kill_agent();
  world->run_for(2s);
  world->start(3);
  within(*world, 10s, "converged", [&] { return world->converged(); });
  world->run_for(5s);
  CHECK(addresses_are_right(*world, id, 6));
  REQUIRE(world->remove(4, "web").result);
  within(*world, 10s, "gone", [&] { return world->running_count("web") == 0; });
  CHECK(world->ask(2, RemoveNetwork{id}).result);
  within(*world, 5s, "known to all", [&] {
    return std::ranges::all_of(world->live(), [&](size_t host) {
      return world->host(host).node().catalog().networks().empty();
    });
  });
  sound(*world);
}

TEST_CASE("sim: who loses its index gives its containers other addresses, and nobody else does") {
  World world(21, 8);
  std::printf("seed 21, 8 hosts\n");
  start_apart(world);
  const std::string left = make_network(world, 0, "left");
  REQUIRE(world.ask(0, CreateService{service_on("lefts", 8, left)}).result);
  const std::string right = make_network(world, 4, "right");
  REQUIRE(world.ask(4, CreateService{service_on("rights", 8, right)}).result);
  within(world, 15s, "all run",
         [&] { return world.runs_exactly("lefts", 8) && world.runs_exactly("rights", 8); });
  std::map<std::string, Ipv4> before;
  std::map<size_t, std::optional<uint32_t>> had;
  for (const size_t host : world.live()) {
    had[host] = world.host(host).node().overlay_index();
    for (const ContainerInfo* one : world.host(host).engine().running())
      before[one->task_id] = one->attachments.at(0).address;
  }
  world.net().heal_all();
  within(world, 30s, "converged", [&] { return world.converged(); });
  within(world, 30s, "all is right", [&] {
    return each_has_its_own(world) && world.runs_exactly("lefts", 8) &&
           world.runs_exactly("rights", 8) && addresses_are_right(world, left, 8) &&
           addresses_are_right(world, right, 8);
  });
  size_t kept = 0;
  for (const size_t host : world.live()) {
    const bool same = had[host] == world.host(host).node().overlay_index();
    for (const ContainerInfo* one : world.host(host).engine().running())
      if (same && before.contains(one->task_id)) {
        CHECK(before.at(one->task_id) == one->attachments.at(0).address);
        ++kept;
      }
  }
  CHECK(kept > 0);
  sound(world);
}

TEST_CASE("sim: a network that both sides of a split made is one once they meet") {
  World world(23, 8);
  std::printf("seed 23, 8 hosts\n");
  start_apart(world);
  NewNetwork left;
  left.name = "app";
  SUBCASE("of the same subnet") {}
  SUBCASE("of different ones") {
    left.subnet = Ipv4Prefix::parse("10.99.0.0/16");
  }
  const Answer made = world.ask(0, CreateNetwork{left});
  REQUIRE(made.result);
  const std::string id = make_network(world, 4, "app");
  CHECK(id == *made.result);
  REQUIRE(world.ask(0, CreateService{service_on("lefts", 8, id)}).result);
  REQUIRE(world.ask(4, CreateService{service_on("rights", 8, id)}).result);
  within(world, 15s, "all run",
         [&] { return world.runs_exactly("lefts", 8) && world.runs_exactly("rights", 8); });
  world.net().heal_all();
  within(world, 30s, "converged", [&] { return world.converged(); });
  within(world, 60s, "all is right", [&] {
    return world.runs_exactly("lefts", 8) && world.runs_exactly("rights", 8) &&
           addresses_are_right(world, id, 16);
  });
  sound(world);
}

TEST_CASE(
    "sim: of two networks with one subnet, made on two sides of a split, the elder keeps it") {
  World world(24, 8);
  std::printf("seed 24, 8 hosts\n");
  start_apart(world);
  NewNetwork network;
  network.subnet = Ipv4Prefix::parse("10.99.0.0/16");
  std::vector<std::string> ids;
  for (const auto& [host, name] : {std::pair(0, "elder"), std::pair(4, "younger")}) {
    network.name = name;
    const Answer made = world.ask(static_cast<size_t>(host), CreateNetwork{network});
    REQUIRE(made.result);
    ids.push_back(*made.result);
    REQUIRE(world
                .ask(static_cast<size_t>(host),
                     CreateService{service_on(std::string("on-") + name, 8, *made.result)})
                .result);
    world.run_for(2s);
  }
  within(world, 15s, "all run",
         [&] { return world.runs_exactly("on-elder", 8) && world.runs_exactly("on-younger", 8); });
  world.net().heal_all();
  within(world, 30s, "converged", [&] { return world.converged(); });
  const auto subnet = [&](size_t host, const char* name) {
    return world.host(host).node().catalog().networks().at(name)->subnet;
  };
  within(world, 60s, "all is right", [&] {
    return !subnet(2, "elder").overlaps(subnet(2, "younger")) &&
           world.runs_exactly("on-elder", 8) && world.runs_exactly("on-younger", 8) &&
           addresses_are_right(world, ids[0], 8) && addresses_are_right(world, ids[1], 8);
  });
  CHECK(subnet(6, "elder") == *network.subnet);
  sound(world);
}

TEST_CASE(
    "sim: of those who join at once on both sides of a split only who loses a claim changes") {
  join_apart_and_meet(31, 24);
}

/// KITH_SIM_LARGE: how many seeds; minutes of CPU each.
TEST_CASE("sim: two hundred nodes join at once on both sides of a split" * large()) {
  const char* seeds = std::getenv("KITH_SIM_LARGE");
  for (uint64_t seed = 1; seed <= std::max(1UL, std::strtoul(seeds, nullptr, 10)); ++seed)
    join_apart_and_meet(3100 + seed, 200);
}

TEST_CASE("sim: cut off for 10 to 30 s and back: its tasks' addresses are told again within 3 s") {
  for (const auto apart : {10s, 20s, 30s}) {
    auto world = settled(static_cast<uint64_t>(apart.count()), 5);
    std::string spec = service_on("web", 0, make_network(*world, 0, "net"));
    const size_t mode = spec.find(R"("Replicated")");
    spec.replace(mode, spec.find('}', mode) - mode, R"("Global":{)");  // nobody takes its place
    REQUIRE(world->ask(0, CreateService{spec}).result);
    within(*world, 15s, "web runs", [&] { return world->running_count("web") == 5; });
    const auto before = placed(*world);
    const std::string address =
        world->host(3).engine().running().at(0)->attachments.at(0).address.text();
    const auto hosts_that_tell = [&] {
      return std::ranges::count_if(world->live(), [&](size_t host) {
        const auto report = world->host(host).node().name("tasks.web", "net");
        return std::ranges::count(report->meanings.at(0).answer, address) == 1;
      });
    };
    world->net().isolate(3, 5);
    world->run_for(apart);
    CHECK(hosts_that_tell() == 1);
    world->net().heal_all();
    within(*world, 3s, "all tell its address", [&] { return hosts_that_tell() == 5; });
    CHECK(placed(*world) == before);
    sound(*world);
  }
}

TEST_CASE("sim: copies that outlive their host's data_dir come to addresses of its new index") {
  auto world = settled(66, 2);
  const std::string network = make_network(*world, 0, "net");
  REQUIRE(world->ask(0, CreateService{service_on("web", 4, network)}).result);
  world->run_for(20s);
  for (const size_t host : {0, 1}) world->host(host).kill_agent();
  world->host(1).lose_disk();
  world->start(1);
  world->run_for(500ms);  // it adopts them, and knows of no network
  world->start(0);
  world->run_for(30s);
  CHECK(addresses_are_right(*world, network, 4));
  sound(*world);
}

TEST_CASE("sim: copies on a network that a full disk did not keep run on, and are found again") {
  auto world = settled(67, 2);
  world->host(1).disk().set_full(true);
  const std::string network = make_network(*world, 0, "net");
  REQUIRE(world->ask(0, CreateService{service_on("web", 4, network)}).result);
  world->run_for(20s);
  REQUIRE(world->host(1).engine().running().size() == 2);
  const auto before = placed(*world);
  for (const size_t host : {0, 1}) world->host(host).kill_agent();
  world->host(1).disk().set_full(false);
  world->start(1);
  world->run_for(500ms);
  REQUIRE(world->host(1).node().catalog().networks().empty());
  world->start(0);
  world->run_for(30s);
  CHECK(placed(*world) == before);
  CHECK(world->host(0).node().name("tasks.web", "net")->meanings.at(0).answer.size() == 4);
  sound(*world);
}

TEST_CASE("sim: three hundred nodes: every index has its host, the rest say none is free" *
          large()) {
  World world(68, 300);
  world.start_all();
  within(world, 30s, "all know all", [&] { return world.converged(); });
  world.calm();
  world.run_for(70s);  // until the checker of addresses looks
  CHECK(indexes(world).size() == kMaxIndex);
  for (const size_t i : world.live()) {
    const SimHost& host = world.host(i);
    const bool says = std::ranges::any_of(host.node().status(host.now()).warnings, [](auto& text) {
      return text.starts_with("no node index is free");
    });
    CHECK(says == !host.node().overlay_index());
  }
  sound(world);
}

}  // namespace kith::sim
