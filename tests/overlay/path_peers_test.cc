#include "overlay/plan/path_peers.h"

#include <doctest/doctest.h>

#include "three_hosts.h"

using namespace kith;
using namespace kith::three_hosts;

namespace {

/// As of `view()`, with a container that runs on each host.
struct Scene {
  Seen seen = view();
  HostOverlay overlay = host_overlay(seen.at(), {}, {"net1"}, 1500);
  Scene() {
    for (auto& task : seen.tasks) set_state(task, TaskState::kRunning);
  }
  static void set_state(std::shared_ptr<const TaskRecord>& task, TaskState state) {
    TaskRecord record = *task;
    record.state = state;
    task = std::make_shared<const TaskRecord>(record);
  }
  [[nodiscard]] std::vector<std::string> peers() {
    std::vector<std::string> out;
    for (const PathPeer& peer : path_peers(seen.at(), overlay, {{"net1", 1400}}))
      out.push_back(peer.name + " " + peer.local.text() + " " + peer.remote.text());
    return out;
  }
};
using Lines = std::vector<std::string>;

}  // namespace

TEST_CASE("path peers: hosts that are here and have something that runs on a network") {
  Scene scene;
  const Lines both = {"h2 10.192.1.1 10.192.2.1", "h3 10.192.1.1 10.192.3.1"};
  CHECK(scene.peers() == both);
  Scene::set_state(scene.seen.tasks[1], TaskState::kShutdown);
  CHECK(scene.peers() == Lines{both[1]});
  scene.seen.hosts[node(3)].liveness = Liveness::kSuspect;
  CHECK(scene.peers().empty());
  CHECK(path_peers(Scene().seen.at(), scene.overlay, {}).empty());  // not up here
  CHECK(path_peers(Scene().seen.at(), scene.overlay, {{"net1", 1400}})[0].mtu == 1400);
}

TEST_CASE("path peers: a host answers on every network that is up, with containers or without") {
  Scene scene;
  Scene::set_state(scene.seen.tasks[0], TaskState::kShutdown);
  CHECK(scene.peers().size() == 2);  // it asks, too
  const PathSites sites = path_sites(scene.overlay, {{"net1", 1400}});
  REQUIRE(sites.size() == 1);
  CHECK(sites.begin()->first.text() == "10.192.1.1");
  CHECK(sites.begin()->second.text() == "10.192.0.0/16");
  CHECK(path_sites(scene.overlay, {}).empty());
}

TEST_CASE("path peers: what is said of a fault names the mend") {
  const PathPeer peer = path_peers(Scene().seen.at(), Scene().overlay, {{"net1", 1450}})[0];
  const auto text = [&](uint32_t passes, bool hears, const char* underlay) {
    return path_fault_text({peer, true, passes, hears}, 4789, underlay);
  };
  CHECK(text(1372, true, "10.0.0.1").find("overlay.mtu: 1422") != std::string::npos);
  CHECK(text(1372, true, "fd00::1").find("overlay.mtu: 1442") != std::string::npos);
  CHECK(text(0, false, "10.0.0.1").find("carries nothing: open UDP port 4789") !=
        std::string::npos);
  CHECK(text(0, true, "10.0.0.1").find("open UDP port 4789 on h2") != std::string::npos);
}
