#include "projects/takeover_checks.h"

#include <doctest/doctest.h>

#include "probes/survey.h"
#include "state/host_facts.h"

namespace kith::readiness_test {

using namespace std::chrono_literals;

struct TwoHosts {
  ProjectNeeds needs{"blog", {ServiceSpec{}}, {"blog_web"}, {}, {item_named("/srv/blog/db")}};
  ServiceSpec& web = needs.specs.front();
  StorageAnswer nas{.host = std::make_shared<HostFacts>()};
  StorageAnswer nuc{.host = std::make_shared<HostFacts>()};
  std::vector<HostRoute> routes;

  TwoHosts() {
    web.name = "blog_web";
    web.networks = {{"proxy", {"web"}}};
    nas.host->networks["proxy"] = {"bridge", false, {*Ipv4Prefix::parse("172.20.0.0/16")}};
    nuc.host->networks["proxy"] = {"bridge", false, {*Ipv4Prefix::parse("172.21.0.0/16")}};
    run(nas, "blog_web.1.x", "blog_web");
  }
  static StorageUser& run(StorageAnswer& host, const std::string& name,
                          const std::string& service = {}) {
    host.host->networks["proxy"].containers.insert(name);
    return host.users.emplace_back(StorageUser{name, name, "running", "", service, {}, {}});
  }
  /// The answers travel as they do between agents.
  [[nodiscard]] std::string said() const {
    std::string out;
    for (const Objection& one : check_takeover(needs, {"nas", *answer_from(answer_json(nas))},
                                               {"nuc", *answer_from(answer_json(nuc)), routes}))
      out += one.code + ": " + one.text + "\n";
    return out;
  }
  [[nodiscard]] bool says(const char* words) const {
    return said().find(words) != std::string::npos;
  }
};

TEST_CASE_FIXTURE(TwoHosts, "readiness: no neighbour on a bridge may stay behind") {
  CHECK(said() == "");
  StorageUser& gate = run(nas, "gate");
  CHECK(says("neighbour_stays: blog shares the bridge network proxy with gate,"));
  SUBCASE("it has stopped") {
    gate.state = "exited";
  }
  SUBCASE("kith replaces it") {
    gate.project = "blog";
  }
  SUBCASE("the standby has its own") {
    run(nuc, "gate");
  }
  SUBCASE("the network is the LAN") {
    nas.host->networks["proxy"].driver = "macvlan";
  }
  SUBCASE("it is in another project, until that fails over with this one") {
    gate.service = "front_gate";
    CHECK(says("with front_gate,"));
    needs.companions.insert("front_gate");
  }
  CHECK(said() == "");
}

TEST_CASE_FIXTURE(TwoHosts, "readiness: the standby's Docker must know each requested device") {
  SUBCASE("by its name") {
    web.labels["io.kith.device-requests"] = R"([{"Driver":"cdi","DeviceIDs":["amd.com/gpu=all"]}])";
  }
  SUBCASE("as a GPU") {
    web.labels["io.kith.gpus"] = "all";
  }
  nas.host->devices = HostDevices{true, {{"amd.com/gpu=all", ""}}, "amd", true};
  CHECK(said() == "");  // an older agent does not tell
  nuc.host->devices = HostDevices{true, {{"amd.com/gpu=0", ""}}, "amd", true};
  CHECK(says("device_missing: blog_web uses the device amd.com/gpu=all, which Docker on nuc"));
  nuc.host->devices->named["amd.com/gpu=all"] = "/dev/kfd";
  CHECK(says("nuc lacks its file /dev/kfd"));
  nuc.host->devices = nas.host->devices;
  CHECK(said() == "");
}

TEST_CASE_FIXTURE(TwoHosts, "readiness: the standby needs the networks, addresses and names") {
  run(nuc, "web");
  CHECK(says("name_taken"));
  web.networks[0].address = *Ipv4::parse("172.20.0.9");
  CHECK(says("network_differs"));
  nuc.host->networks.clear();
  CHECK(says("`docker network create --subnet 172.20.0.0/16 proxy`"));
  needs.overlays["blog_default"] = *Ipv4Prefix::parse("10.200.0.0/16");
  routes = {{needs.overlays["blog_default"], "kbrqdq04i4kwf"}};
  CHECK_FALSE(says("subnet_taken"));
  routes = {{*Ipv4Prefix::parse("10.200.3.0/24"), "tun0"}};
  CHECK(says("subnet_taken"));
}

TEST_CASE_FIXTURE(TwoHosts, "readiness: a program on the standby has the port") {
  web.ports = {{.target = 53, .published = 53, .host_mode = true}};
  nuc.host->listeners = {{"udp", 53}, {"tcp", 54}};
  CHECK(said() == "");
  nuc.host->listeners = {{"tcp", 53, *Ipv4::parse("127.0.0.53")}};
  CHECK(says("port_taken"));
  web.ports[0].host_mode = false;
  needs.planned = true;
  CHECK(said() == "");
  nuc.host->listeners = {{"tcp", 53}};
  CHECK(says("port_taken"));
  web.floating = {*Ipv4::parse("192.168.1.50")};
  CHECK(said() == "");
}

TEST_CASE_FIXTURE(TwoHosts, "readiness: published ports need nftables on both hosts") {
  nas.host->nftables_fault = nuc.host->nftables_fault = "not supported";
  CHECK(said() == "");
  web.ports = {{.target = 80, .published = 80}};
  CHECK(says("ports on nas"));
  CHECK(says("ports on nuc"));
}

TEST_CASE_FIXTURE(TwoHosts, "readiness: a writer is in the way, also under an older agent") {
  StorageUser& tool = run(nuc, "tool");
  nuc.host.reset();
  tool.reads = needs.copied;
  tool.writes = {item_named("/srv/blog/db2")};
  CHECK(said() == "");
  tool.writes = {item_named("/srv/blog/db/dumps")};
  CHECK(says("`docker stop tool`"));
}

TEST_CASE("readiness: silence and lag end the verdict") {
  const Instant then{};
  CHECK(check_silence("nuc", then, then + 2s, then + 20s).empty());
  CHECK_FALSE(check_silence("nuc", then, then + 2s, then + 30s).at(0).passing);
  CHECK(check_silence("nuc", Instant::min(), kNever, then).at(0).passing);
  CHECK(check_lag("nuc", 92s, 1s).at(0).code == "standby_lags");
  CHECK(check_lag("nuc", 92s, 60s).empty());
}

TEST_CASE("readiness: a setting of 0.3.0 has a home too") {
  Protection setting = *protection_from_json(R"({"directory":"/srv/blog","standby":"nuc"})");
  CHECK(check_services_exist("blog", setting, {"blog_web"}).empty());
  CHECK(deserted_home(setting, "nas", {"nuc"}) == "");
  CHECK(deserted_home(setting, "nuc", {"nas"}) == "nas");
  setting.home = "nuc";
  CHECK(deserted_home(setting, "nuc", {"nas"}) == "");
  CHECK(deserted_home(setting, "nas", {"nuc"}) == "nuc");
}

}  // namespace kith::readiness_test
