// What differs between Docker's versions, by their real answers in tests/engine/samples.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/json.h"
#include "engine/docker/host_devices.h"
#include "projects/device_check.h"
#include "protected_host/provisions.h"
#include "protected_host/translation.h"

namespace kith::protected_host::engines_test {

namespace fs = std::filesystem;

Json sample(const std::string& name) {
  return Json::parse(std::ifstream(KITH_ENGINE_SAMPLES "/" + name + ".json"));
}

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// --- Devices -------------------------------------------------------------------------------------

constexpr const char* kAllGpus = R"([{"Driver": "", "Count": -1, "Capabilities": [["gpu"]]}])";
constexpr const char* kAmdByName = R"([{"Driver": "cdi", "DeviceIDs": ["amd.com/gpu=all"]}])";
constexpr const char* kAmdFile = R"(---
cdiVersion: 0.6.0
kind: "amd.com/gpu"
containerEdits: {deviceNodes: [{path: /dev/kfd}]}
devices:
- name: "0"
- containerEdits:
    deviceNodes:
    - {path: /dev/dri/renderD128, hostPath: /dev/dri/renderD129}
  name: all
)";

struct DeviceHost {
  DeviceHost() {
    put("/etc/cdi/amd.yaml", kAmdFile);
    put("/dev/kfd");
    put("/dev/dri/renderD129");
  }
  DeviceHost(const DeviceHost&) = delete;
  DeviceHost& operator=(const DeviceHost&) = delete;
  ~DeviceHost() {
    std::error_code ignored;
    fs::remove_all(root, ignored);
  }

  void put(const std::string& path, const std::string& text = {}) const {
    fs::create_directories(fs::path(root + path).parent_path());
    std::ofstream(root + path) << text;
  }
  [[nodiscard]] std::string obstacle(const char* requests, const std::string& usual = "amd") const {
    return device_obstacle("app", Json::parse(requests), usual, "nuc",
                           read_host_devices(dump(info), root));
  }

  std::string root = fs::temp_directory_path() / ("kith-devices-" + std::to_string(getpid()));
  Json info = sample("29-info-cdi");
};

TEST_CASE_FIXTURE(DeviceHost, "devices: a CDI name needs Docker's word and its device files") {
  CHECK(obstacle(kAmdByName) == "");
  put("/dev/nvidiactl");
  put("/usr/bin/nvidia-container-runtime-hook");
  CHECK(has(obstacle(R"([{"Driver": "cdi", "DeviceIDs": ["nvidia.com/gpu=all"]}])"),
            "app uses the device nvidia.com/gpu=all, which Docker on nuc does not know"));
  fs::remove(root + "/dev/dri/renderD129");
  CHECK(has(obstacle(kAmdByName), "nuc lacks its file /dev/dri/renderD129"));
  fs::remove(root + "/dev/kfd");
  CHECK(has(obstacle(kAmdByName), "nuc lacks its file /dev/kfd"));
  info = sample("29-info-no-devices");  // it has rejected the file
  CHECK(has(obstacle(kAmdByName), "does not know"));
}

TEST_CASE_FIXTURE(DeviceHost, "devices: the CDI files count where Docker lists no devices") {
  info = sample("26-info-cdi");
  CHECK(has(obstacle(kAmdByName), "amd.com/gpu=all, and CDI is off in Docker on nuc"));
  info["CDISpecDirs"] = sample("29-info-cdi")["CDISpecDirs"];
  for (const char* broken : {"", ", [", "7", "devices: 7", "devices: [7]", "devices: [{name: a}]",
                             "{kind: a/b, containerEdits: 7, devices: [{name: a}]}"}) {
    put("/etc/cdi/broken.yaml", broken);
    CHECK(read_host_devices(dump(info), root).named.size() == 2);
  }
  CHECK(obstacle(kAmdByName) == "");
  fs::rename(root + "/etc/cdi/amd.yaml", root + "/etc/cdi/amd.yaml.off");
  CHECK(has(obstacle(kAmdByName), "does not know"));
  put("/var/run/cdi/amd.json", R"({"kind": "amd.com/gpu", "devices": [{"name": "all"}]})");
  CHECK(obstacle(kAmdByName) == "");
}

TEST_CASE_FIXTURE(DeviceHost, "devices: a request for GPUs needs the vendor that it has at home") {
  CHECK(obstacle(kAllGpus) == "");
  CHECK(obstacle(kAllGpus, "") == "");
  CHECK(obstacle(R"([{"Count": 1}])") == "");
  CHECK(has(obstacle(R"([{"Count": 2}])"), "amd.com/gpu=1"));
  CHECK(has(obstacle(R"([{"DeviceIDs": ["3"]}])"), "amd.com/gpu=3"));
  CHECK(has(obstacle(kAllGpus, "nvidia"), "NVIDIA's Container Toolkit"));
  CHECK(has(obstacle(R"([{"Driver": "nvidia", "Count": -1}])"), "NVIDIA's Container Toolkit"));
  SUBCASE("Docker 28 needs AMD's runtime") {
    info = sample("28-info-cdi");
    CHECK(has(obstacle(kAllGpus), "an AMD GPU, and Docker on nuc has none"));
    put("/usr/bin/amd-container-runtime");
    CHECK(obstacle(kAllGpus) == "");
  }
  SUBCASE("NVIDIA's toolkit takes precedence") {
    put("/usr/bin/nvidia-cdi-hook");
    CHECK(has(obstacle(kAllGpus), "would choose NVIDIA's"));
    CHECK(has(obstacle(kAllGpus, "nvidia"), "nvidia.com/gpu=all"));
    put("/usr/bin/nvidia-container-runtime-hook");
    CHECK(obstacle(kAllGpus, "nvidia") == "");
  }
}

// --- Gateways ------------------------------------------------------------------------------------

/// A macvlan network with 10.77.0.0/24 and fd00:1::/64, whose owner has named no gateway.
struct Gateways {
  static void show(DockerView& docker, const Json& description) {
    docker.networks["c"] = {docker.host.version, network_request(description, docker.host)};
  }
  void record() {
    show(home, shown);
    record_network(home, "c", shop);
  }
  void fix_address(const std::string& address) {
    Json body;
    body["Endpoints"]["c"]["IPAMConfig"]["IPv4Address"] = address;
    shop.containers.push_back({.name = address, .body = dump(body), .networks = {"c"}});
  }
  [[nodiscard]] Provision planned() const {
    return plan_networks({standby, {"shop"}, "nuc"}, {{"shop", shop}}).at("c");
  }
  [[nodiscard]] std::string gateways() const {
    const Json request = Json::parse(planned().request);
    const Json& ranges = field(request, {"IPAM", "Config"});
    return text_at(ranges.at(0), "Gateway") + " " + text_at(ranges.at(1), "Gateway");
  }

  Json shown = sample("28-network-macvlan");
  DockerView home{.host = {.version = "28.5.2"}};
  DockerView standby{.host = {.version = "29.7.2"}};
  Definition shop;
};

TEST_CASE_FIXTURE(Gateways, "gateways: Docker 29 is told the one that Docker 28 has chosen") {
  record();
  CHECK(gateways() == "10.77.0.1 fd00:1::100");
  shown["IPAM"]["Config"][0]["IPRange"] = "10.77.0.64/27";
  shown["IPAM"]["Config"][1].erase("IPRange");
  record();
  CHECK(gateways() == "10.77.0.64 fd00:1::1");
  shown["IPAM"]["Config"][0]["IPRange"] = "10.77.0.0/27";
  shown["IPAM"]["Config"][1]["Gateway"] = "fd00:1::7";
  record();
  CHECK(gateways() == "10.77.0.1 fd00:1::7");
}

TEST_CASE_FIXTURE(Gateways, "gateways: a network that routes by none gets none") {
  SUBCASE("it is internal") {
    shown["Internal"] = true;
  }
  SUBCASE("it is an ipvlan of layer 3") {
    shown["Driver"] = "ipvlan";
    shown["Options"]["ipvlan_mode"] = "l3";
  }
  SUBCASE("it is of Docker 29") {
    home.host = standby.host;
    shown = sample("29-network-macvlan");
  }
  record();
  CHECK(gateways() == " ");
}

TEST_CASE_FIXTURE(Gateways, "gateways: Docker 28 gets one that is no router's or container's") {
  std::swap(home, standby);
  shown = sample("29-network-macvlan");
  fix_address("10.77.0.1");
  record();
  CHECK(gateways() == "10.77.0.253 fd00:1::fffd");
  fix_address("10.77.0.253");
  shown["IPAM"]["Config"][0]["AuxiliaryAddresses"]["printer"] = "10.77.0.252";
  shown["IPAM"]["Config"][0]["IPRange"] = "10.77.0.248/30";
  record();
  CHECK(gateways() == "10.77.0.247 fd00:1::fffd");

  show(standby, Json::parse(planned().request));
  CHECK(planned().obstacle == "");
  const std::string owners = shop.networks.at("c");
  adopt_networks(standby, {"c"}, shop);
  record_network(standby, "c", shop);
  CHECK(shop.networks.at("c") == owners);

  show(standby, sample("28-network-macvlan"));
  CHECK(has(planned().obstacle, "fixed address 10.77.0.1, and nuc has its own network c with"));
}

TEST_CASE_FIXTURE(Gateways, "gateways: a network that lacks the gateway is replaced or named") {
  record();
  Json there = sample("29-network-macvlan");
  show(standby, there);
  CHECK(has(planned().obstacle, "gateway 10.77.0.1, and nuc has its own network c without one"));
  there["Labels"]["com.docker.compose.project"] = "shop";
  show(standby, there);
  CHECK(planned().action == Provision::Action::kReplace);
}

TEST_CASE_FIXTURE(Gateways, "gateways: a record of 0.5.0 counts as one of Docker 28 if it can be") {
  shop.networks["c"] = network_request(shown, {});
  CHECK(gateways() == "10.77.0.1 fd00:1::100");
  SUBCASE("a container has that address") {
    fix_address("10.77.0.1");
    CHECK(gateways() == " fd00:1::100");
  }
  SUBCASE("the home of Docker 29 keeps its own") {
    show(standby, sample("29-network-macvlan"));
    CHECK(planned().action == Provision::Action::kKeep);
  }
}

}  // namespace kith::protected_host::engines_test
