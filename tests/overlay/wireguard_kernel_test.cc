// The tunnels on the kernel's own WireGuard. `./run kernels` runs them where it has that.

#include <doctest/doctest.h>
#include <sodium.h>

#include <cstdlib>
#include <ctime>
#include <future>
#include <mutex>

#include "overlay/vxlan/kernel.h"
#include "overlay/wireguard/mesh_driver.h"
#include "small_net.h"

namespace kith::test {
namespace {

using namespace std::chrono_literals;

/// Set in the virtual machines, whose clock a test may change.
bool in_own_machine() {
  return std::getenv("KITH_OWN_MACHINE") != nullptr;
}

bool succeeds_on(const std::string& host, const std::string& command) {
  return std::system(("ip netns exec " + host + " " + command + " > /dev/null 2>&1").c_str()) == 0;
}

bool comes_true(const std::function<bool()>& condition) {
  for (const Instant end = read_now().mono + 60s; read_now().mono < end;
       std::this_thread::sleep_for(100ms))
    if (condition()) return true;
  return false;
}

/// A driver on a thread of its own, in one of SmallNet's hosts.
class MeshHost {
 public:
  MeshHost(std::string name, uint8_t number)
      : name_(std::move(name)), number_(number), setup_{{{number}}, {8, number}, 7121, 7119} {
    setup_.private_key.back() = 64;
    start();
  }
  ~MeshHost() { stop(); }

  void start() {
    std::promise<void> started;
    thread_ = std::thread([&] {
      in_namespace(name_, [&] {
        Loop loop;
        MeshDriver driver(loop, setup_, Rng(number_), [this](const MeshFacts& facts) {
          const std::lock_guard lock(mutex_);
          facts_ = facts;
        });
        loop_ = &loop;
        driver_ = &driver;
        started.set_value();
        loop.run();
      });
    });
    started.get_future().wait();
  }
  void stop() {
    if (!thread_.joinable()) return;
    loop_->post([this] { loop_->stop(); });
    thread_.join();
    facts_ = {};
  }
  void want(std::vector<MeshPeer> peers, bool wanted = true) {
    loop_->post(
        [this, plan = MeshPlan{wanted, true, 1420, std::move(peers)}] { driver_->want(plan); });
  }

  [[nodiscard]] MeshPeer as_peer() const {
    MeshPeer peer{id(), {}, {{"10.98.0." + std::to_string(number_), 7121}}, true, true};
    crypto_scalarmult_base(peer.key.data(), setup_.private_key.data());
    return peer;
  }
  [[nodiscard]] const NodeId& id() const { return setup_.self; }
  [[nodiscard]] MeshFacts facts() {
    const std::lock_guard lock(mutex_);
    return facts_;
  }
  [[nodiscard]] MeshLink link(const MeshHost& other) { return facts().links[other.id()]; }

  /// An encrypted network, in which this host's bridge has 10.212.NUMBER.1.
  void join_network(const MeshHost& other) const {
    HostNetwork network;
    network.id = network.name = "secret";
    network.bridge = bridge_name(network.id);
    network.port = port_name(network.id);
    network.vni = 5000;
    network.subnet = *Ipv4Prefix::parse("10.212.0.0/16");
    network.slice = {network.subnet.at(256U * number_), 24};
    network.mtu = 1370;
    network.flood = {UnderlayAddress::parse(mesh_address(other.id()).text())};
    network.source = mesh_address(id()).text();
    network.encrypted = true;
    Status made;
    in_namespace(name_, [&] {
      auto kernel = OverlayKernel::open();
      made = kernel->make_bridge(network, *kernel->links());
      if (made) made = kernel->make_port(network, {}, *kernel->links());
      if (made) made = kernel->settle(network, *kernel->links());
    });
    REQUIRE_MESSAGE(made, (made ? "" : made.error().message));
  }

 private:
  std::string name_;
  uint8_t number_;
  MeshSetup setup_;
  std::thread thread_;
  Loop* loop_ = nullptr;
  MeshDriver* driver_ = nullptr;
  std::mutex mutex_;
  MeshFacts facts_;
};

bool full_size_passes() {
  return succeeds_on("A", "busybox ping -c 1 -W 2 -s 1342 10.212.2.1");
}

}  // namespace

TEST_SUITE("kernel") {
  TEST_CASE("wireguard: carries VXLAN directly and by a relay, and repairs itself") {
    if (!in_own_machine() && !kernel_wireguard(kMeshDevice)) {
      MESSAGE("SKIPPED: this kernel has no WireGuard");
      return;
    }
    SmallNet net;
    sh("ip netns exec X iptables -P FORWARD DROP");
    MeshHost a("A", 1);
    MeshHost b("B", 2);
    MeshHost x("X", 3);
    MeshPeer b_for_a = b.as_peer();
    b_for_a.relays = {x.id()};
    const auto start_a = [&] { a.want({b_for_a, x.as_peer()}); };
    const auto follow = [&] {
      MeshPeer a_for_b = a.as_peer();
      a_for_b.relay = a.link(b).relay;
      b.want({a_for_b, x.as_peer()});
      return a_for_b.relay;
    };
    start_a();
    follow();
    x.want({a.as_peer(), b.as_peer()});
    REQUIRE_MESSAGE(comes_true([&] { return a.link(b).direct && b.link(a).direct; }),
                    a.facts().fault);
    CHECK_FALSE(a.facts().userspace);
    CHECK(a.facts().guarded);
    a.join_network(b);
    b.join_network(a);
    REQUIRE(comes_true([&] { return follow().none() && full_size_passes(); }));
    CHECK(comes_true([&] { return a.link(b).endpoint == b_for_a.endpoints.front(); }));

    INFO("without its agent, then with the next");
    a.stop();
    CHECK(full_size_passes());
    a.start();
    start_a();
    CHECK(comes_true([&] { return a.link(b).direct; }));

    INFO("by the relay, and back");
    sh("ip netns exec B iptables -I INPUT -i eth0 -s 10.98.0.1 -j DROP");
    CHECK(comes_true([&] { return follow() == x.id() && full_size_passes(); }));
    sh("ip netns exec B iptables -D INPUT -i eth0 -s 10.98.0.1 -j DROP");
    CHECK(comes_true([&] { return follow().none() && full_size_passes(); }));

    INFO("a deleted device sends nothing, and comes back after the clock was set back");
    a.stop();
    sh("ip -n A route add default via 10.98.0.2 && ip -n A link del kith-wg");
    CHECK_FALSE(full_size_passes());
    CHECK_FALSE(succeeds_on("A", "ip route get " + mesh_address(b.id()).text()));
    const timespec earlier{std::time(nullptr) - 86'400, 0};
    if (in_own_machine()) REQUIRE(clock_settime(CLOCK_REALTIME, &earlier) == 0);
    sh("ip -n A addr del 10.98.0.1/24 dev eth0 && ip -n A addr add 10.98.0.11/24 dev eth0");
    a.start();
    start_a();
    INFO("at another address too, so only its own handshakes can help");
    CHECK(comes_true([&] { return follow().none() && a.link(b).direct && full_size_passes(); }));

    INFO("a removed peer, and no tunnels at all");
    b.want({x.as_peer()});
    CHECK(comes_true([&] { return !full_size_passes(); }));
    x.want({}, false);
    CHECK(comes_true([&] {
      return !succeeds_on("X", "ip link show kith-wg") &&
             !succeeds_on("X", "nft list table inet kith-wireguard");
    }));
  }

  TEST_CASE("vxlan: a port's source changes without a new device") {
    SmallNet net;
    in_namespace("A", [] {
      auto kernel = OverlayKernel::open();
      HostNetwork network;
      network.bridge = "kbr0";
      network.port = "kvx0";
      network.vni = 4999;
      network.mtu = 1450;
      const int index = kernel->links()->at("kvx0").index;
      for (const char* source : {kSourceByRoute, "244.0.0.2", "10.98.0.1"}) {
        network.source = source;
        CHECK(kernel->make_port(network, {"10.98.0.1", 7119, {}}, *kernel->links()));
        CHECK(kernel->links()->at("kvx0").local == source);
        CHECK(kernel->links()->at("kvx0").index == index);
      }
    });
  }
}

}  // namespace kith::test
