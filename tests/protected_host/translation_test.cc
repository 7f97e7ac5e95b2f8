#include "protected_host/translation.h"

#include <doctest/doctest.h>

#include "base/json.h"
#include "protected_host/arrival.h"

namespace kith::protected_host::translation_test {

using Action = Provision::Action;

Ipv4Prefix prefix(const char* text) {
  return Ipv4Prefix::parse(text).value();
}

Card card(const char* address) {
  const Ipv4 own = Ipv4::parse(address).value();
  return {{own}, {Ipv4Prefix::around(own, 24)}};
}

HostTraits nas() {
  return {.address = "192.168.1.2",
          .cores = 8,
          .runtime = "nvidia",
          .runtimes = {"runc", "nvidia"},
          .log_driver = "loki",
          .log_options = {{"loki-url", "here"}},
          .cpus = "0-7",
          .groups = {{"/dev/dri/renderD128", 105}, {"/var/run/docker.sock", 998}},
          .cards = {{"eth0", card("192.168.1.2")}},
          .main_card = "eth0"};
}

HostTraits nuc() {
  return {.address = "192.168.1.3",
          .cores = 2,
          .runtime = "runc",
          .runtimes = {"runc"},
          .log_driver = "json-file",
          .log_options = {{"max-size", "1m"}},
          .cpus = "0-1",
          .groups = {{"/dev/dri/renderD128", 993}, {"/var/run/docker.sock", 989}},
          .cards = {{"enp1s0", card("192.168.1.3")}, {"eth0", card("10.9.0.3")}},
          .main_card = "enp1s0",
          .routes = {{prefix("192.168.1.0/24"), "enp1s0"}, {prefix("10.9.0.0/24"), "eth0"}}};
}

// --- Containers ----------------------------------------------------------------------------------

/// As the host records the container that Docker has made from that request.
Inspected run_on(const HostTraits& host, Json request) {
  Json inspection = {{"Id", "0123456789abcdef"}, {"Name", "/app"}, {"Image", "sha256:aa"}};
  inspection["HostConfig"] = request["HostConfig"];
  inspection["Mounts"] = {{{"Type", "bind"}, {"Source", "/var/run/docker.sock"}}};
  request.erase("HostConfig");
  inspection["Config"] = request;
  Inspected out = read_container(with_image_name(dump(inspection)), {}).value();
  note_host(out, host);
  return out;
}

Json request_with(const std::string& host_config) {
  return {{"Image", "app:1"}, {"HostConfig", Json::parse(host_config)}};
}

Json request_on(const HostTraits& host, const Container& container, bool by_id = false) {
  const Definition stored = definition_from_json(to_json({.containers = {container}})).value();
  return Json::parse(
      create_request(stored.containers.at(0), host, {{}, "sha256:bb", "192.168.1.2", by_id}).body);
}

TEST_CASE("translation: the standby gets its own values, and the home gets the owner's back") {
  struct Row {
    std::string key, home, standby;
  };
  const std::vector<Row> rows = {
      {"NanoCpus", "4000000000", "2000000000"},
      {"NanoCpus", "1500000000", "1500000000"},
      {"CpusetCpus", R"("1-3,6")", R"("1")"},
      {"CpusetCpus", R"("4-7")", R"("")"},
      {"CpusetCpus", R"("0-1")", R"("0-1")"},
      {"Runtime", R"("nvidia")", R"("runc")"},
      {"Runtime", R"("runc")", R"("runc")"},
      {"Runtime", R"("runsc")", R"("runsc")"},
      {"LogConfig", R"({"Type":"loki","Config":{"loki-url":"here"}})",
       R"({"Type":"json-file","Config":{"max-size":"1m"}})"},
      {"LogConfig", R"({"Type":"loki","Config":{"labels":"a","loki-url":"here"}})",
       R"({"Type":"json-file","Config":{"max-size":"1m"}})"},
      {"LogConfig", R"({"Type":"json-file","Config":{"tag":"a"}})",
       R"({"Type":"json-file","Config":{"max-size":"1m","tag":"a"}})"},
      {"LogConfig", R"({"Type":"loki","Config":{"loki-url":"here","mode":"non-blocking"}})",
       R"({"Type":"json-file","Config":{"max-size":"1m","mode":"non-blocking"}})"},
      {"LogConfig", R"({"Type":"syslog","Config":{}})", R"({"Type":"syslog","Config":{}})"},
      {"GroupAdd", R"(["998","audio"])", R"(["989","audio"])"},
      {"GroupAdd", R"(["998","989"])", R"(["989","989"])"},
      {"GroupAdd", R"(["105"])", R"(["105"])"},  // it does not have that device
      {"PortBindings", R"({"53/udp":[{"HostIp":"192.168.1.2"},{"HostIp":"100.64.0.1"}]})",
       R"({"53/udp":[{"HostIp":"192.168.1.3"},{"HostIp":"100.64.0.1"}]})"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.home);
    const Inspected own = run_on(nas(), request_with("{\"" + row.key + "\":" + row.home + "}"));
    const Json there = request_on(nuc(), own);
    CHECK(dump(field(there, {"HostConfig", row.key.c_str()})) == row.standby);
    const Inspected guest = run_on(nuc(), there);
    const Json back = request_on(nas(), guest);
    CHECK(dump(field(back, {"HostConfig", row.key.c_str()})) == row.home);
    CHECK(field(back, {"Labels"}).empty());
    CHECK(is_translation(own, guest, nas()));
    CHECK(is_translation(guest, own, nuc()));
  }
}

TEST_CASE("translation: a value that the owner changes on the standby is kept") {
  const Json own = request_with(R"({"NanoCpus":4000000000,"CpusetCpus":"1-3"})");
  Json guest = request_on(nuc(), run_on(nas(), own));
  SUBCASE("by docker update") {
    guest["HostConfig"]["NanoCpus"] = 500'000'000;
    const Json back = request_on(nas(), run_on(nuc(), guest));
    CHECK(back["HostConfig"]["NanoCpus"] == 500'000'000);
    CHECK(back["HostConfig"]["CpusetCpus"] == "1-3");
  }
  SUBCASE("by a new container with the very value of the translation") {
    guest.erase("Labels");
    CHECK(request_on(nas(), run_on(nuc(), guest))["HostConfig"]["NanoCpus"] == 2'000'000'000);
  }
}

TEST_CASE("translation: a request for GPUs is recorded with its host's vendor") {
  HostTraits home = nuc();
  home.devices.gpu_vendor = "amd";
  CHECK(recorded_gpu_vendor(run_on(home, request_with(R"({"DeviceRequests":[{"Count":-1}]})"))) ==
        "amd");
  CHECK(recorded_gpu_vendor({.of_host = "{}"}) == "nvidia");
}

TEST_CASE("translation: a default runtime nvidia is a GPU only for a container that asks for one") {
  Json request = request_with(R"({"Runtime":"nvidia"})");
  CHECK(run_on(nas(), request).devices.empty());
  CHECK(run_on(nuc(), request).devices.contains("/dev/nvidiactl"));
  request["Env"] = {"NVIDIA_VISIBLE_DEVICES=all"};
  CHECK(run_on(nas(), request).devices.contains("/dev/nvidiactl"));
  HostTraits other = nuc();
  other.runtimes.insert("nvidia");
  CHECK(request_on(other, run_on(nas(), request))["HostConfig"]["Runtime"] == "nvidia");
  // The standby's default must not keep it from going home.
  request["HostConfig"]["Runtime"] = "runc";
  CHECK(run_on(nas(), request_on(nas(), run_on(nuc(), request))).devices.empty());
}

TEST_CASE("translation: the group of a device is translated, and a user keeps its own group") {
  Json request = request_with(R"({"GroupAdd":["105"],"Devices":[{"PathOnHost":"/dev/dri"}]})");
  request["User"] = "1000:998";
  const Json there = request_on(nuc(), run_on(nas(), request));
  CHECK(there["User"] == "1000:998");
  CHECK(dump(there["HostConfig"]["GroupAdd"]) == R"(["993","989"])");
  CHECK(dump(request_on(nas(), run_on(nuc(), there))["HostConfig"]["GroupAdd"]) == R"(["105"])");
}

TEST_CASE("translation: a port follows the LAN address of hosts that talk over a VPN") {
  HostTraits home = nas();
  HostTraits standby = nuc();
  home.address = "100.64.0.1";
  standby.address = "100.64.0.2";
  const Inspected own =
      run_on(home, request_with(R"({"PortBindings":{"a":[{"HostIp":"192.168.1.2"}]}})"));
  CHECK(request_on(standby, own)["HostConfig"]["PortBindings"]["a"][0]["HostIp"] == "192.168.1.3");
  standby.main_card = "eth0";
  CHECK(request_on(standby, own)["HostConfig"]["PortBindings"]["a"][0]["HostIp"] == "192.168.1.2");
}

TEST_CASE("translation: a record of 0.4.0 keeps its values, and an unknown field is passed on") {
  Inspected own =
      run_on(nas(), request_with(R"({"Runtime":"runc","Future":[1],"GroupAdd":["998"]})"));
  own.of_host.clear();
  const Json there = request_on(nuc(), own);
  CHECK(there["HostConfig"]["GroupAdd"][0] == "998");
  CHECK(there["HostConfig"]["Future"][0] == 1);
  CHECK(there["Labels"].empty());
}

TEST_CASE("translation: a container that is created by its image's ID keeps its tag") {
  const Json there = request_on(nuc(), run_on(nas(), request_with("{}")), true);
  CHECK(there["Image"] == "sha256:bb");
  const Inspected guest = run_on(nuc(), there);
  CHECK(guest.tag == "app:1");
  CHECK(request_on(nas(), guest)["Image"] == "app:1");
}

TEST_CASE("translation: Compose finds its own name for the image in the label") {
  const auto label_on = [](const std::string& compose, const Translation& here) {
    Json request = request_with("{}");
    request["Labels"] = {{"com.docker.compose.config-hash", "h"},
                         {"com.docker.compose.project", "shop"},
                         {"com.docker.compose.service", "app"},
                         {"com.docker.compose.version", compose},
                         {"com.docker.compose.image", "sha256:home"}};
    const Json there = Json::parse(create_request(run_on(nas(), request), nuc(), here).body);
    return text_at(there["Labels"], "com.docker.compose.image");
  };
  CHECK(label_on("5.5.0", {.image_id = "sha256:bb"}) == "sha256:bb");
  CHECK(label_on("5.10.0", {.image_id = "sha256:bb", .manifest = "sha256:cc"}) == "sha256:cc");
  CHECK(label_on("", {.image_id = "sha256:bb", .manifest = "sha256:cc"}) == "sha256:cc");
  CHECK(label_on("2.40.3", {.image_id = "sha256:bb", .manifest = "sha256:cc"}) == "sha256:bb");
  CHECK(label_on("5.5.0", {.image_id = "sha256:aa", .manifest = "sha256:cc"}) == "sha256:home");
}

TEST_CASE("translation: a name with a digest is kept, also where it means no image") {
  const std::string name = "app:1@sha256:dd";
  const Inspected own = run_on(nas(), {{"Image", name}, {"HostConfig", Json::object()}});
  CHECK(own.tag.empty());
  CHECK(request_on(nuc(), own)["Image"] == name);
  const Json there = request_on(nuc(), own, true);
  CHECK(there["Image"] == "sha256:bb");
  CHECK(request_on(nas(), run_on(nuc(), there))["Image"] == name);
}

TEST_CASE("translation: a twin is given up once its host has another group") {
  const Inspected own = run_on(nas(), request_with(R"({"GroupAdd":["998"]})"));
  HostTraits changed = nuc();
  changed.groups["/var/run/docker.sock"] = 5;
  CHECK_FALSE(is_translation(run_on(nuc(), request_on(nuc(), own)), own, changed));
}

TEST_CASE("translation: garbage in the label does no harm") {
  for (
      const char* label :
      {"", "[", "[1]", R"({"NanoCpus":3,"Image":[]})",
       R"({"GroupAdd":{"own":{"a":{"of":3}}},"PortBindings":{"own":[1,[2]]},"LogConfig":{"own":7}})",
       R"({"CpusetCpus":{"own":"0-4294967295"},"Runtime":{"own":{"default":true,"or":[]}}})"}) {
    Json request = request_with(R"({"NanoCpus":1000})");
    request["Labels"][kTranslatedLabel] = label;
    CHECK(request_on(nuc(), run_on(nas(), request))["HostConfig"]["NanoCpus"] == 1000);
  }
}

// --- Networks, volumes and tags ------------------------------------------------------------------

struct Hosts {
  static void add_network(DockerView& docker, const std::string& name, const std::string& subnet,
                          const std::string& project = "shop", const std::string& parent = {}) {
    Json shown = {{"Name", name}, {"Id", "1"}, {"Driver", parent.empty() ? "bridge" : "macvlan"}};
    shown["IPAM"]["Config"].push_back({{"Subnet", subnet}});
    shown["Labels"]["com.docker.compose.project"] = project;
    if (!parent.empty()) shown["Options"]["parent"] = parent;
    docker.networks[name] = {name + subnet + parent, network_request(shown, docker.host)};
  }

  void record(const std::string& name, const std::string& subnet, const std::string& parent = {}) {
    add_network(home, name, subnet, "shop", parent);
    record_network(home, name, shop);
  }

  void fix_address_on(const std::string& network) {
    Json body;
    body["Endpoints"][network]["IPAMConfig"]["IPv4Address"] = "10.2.0.9";
    shop.containers.push_back(
        {.id = "old", .name = "app", .body = dump(body), .networks = {network}});
  }

  Inspected& add_container(const std::string& project) {
    Inspected& out = standby.containers[project];
    out.id = out.name = out.project = project;
    return out;
  }

  [[nodiscard]] Provision network(const std::string& name) const {
    const Definition stored = definition_from_json(to_json(shop)).value();
    return plan_networks({standby, {"shop"}, "nuc"}, {{"shop", stored}}).at(name);
  }
  [[nodiscard]] std::string subnet(const std::string& name) const {
    return text_at(Json::parse(network(name).request)["IPAM"]["Config"][0], "Subnet");
  }
  [[nodiscard]] std::string parent(const std::string& name) const {
    return text_at(Json::parse(network(name).request)["Options"], "parent");
  }
  [[nodiscard]] Provision volume(const std::set<std::string>& excluded = {}) const {
    return plan_volumes({standby, {"shop"}, "nuc"}, shop, excluded).at("rows");
  }

  static std::string bound_to(const std::string& folder, const std::string& driver = "local") {
    return volume_request({{"Name", "rows"},
                           {"Driver", driver},
                           {"Labels", {{"com.docker.compose.project", "shop"}}},
                           {"Options", {{"device", folder}}}});
  }

  DockerView home{.host = nas()};
  DockerView standby{.host = nuc()};
  Definition shop;
};

TEST_CASE_FIXTURE(Hosts,
                  "translation: a network keeps its subnet, or gets a free one of its size") {
  add_network(standby, "bridge", "172.17.0.0/16", "");
  add_network(standby, "own", "172.18.0.0/16", "own");
  record("a", "172.18.5.0/24");
  record("b", "172.19.0.0/24");
  record("c", "10.9.0.0/16");
  CHECK(subnet("b") == "172.19.0.0/24");
  CHECK(subnet("a") == "172.19.1.0/24");
  CHECK(subnet("c") == "172.20.0.0/16");
  standby.host.pools = {prefix("172.18.0.0/16"), prefix("10.50.0.0/24")};
  CHECK(subnet("a") == "10.50.0.0/24");
  CHECK(network("c").obstacle.find("default-address-pools") != std::string::npos);
}

TEST_CASE_FIXTURE(Hosts, "translation: a subnet with fixed addresses does not move") {
  record("a", "10.2.0.0/24");
  fix_address_on("a");
  SUBCASE("the standby's own network has it") {
    add_network(standby, "own", "10.2.0.0/16", "own");
    CHECK(network("a").obstacle.find("10.2.0.0/24, which overlaps network own") !=
          std::string::npos);
  }
  SUBCASE("a network of an earlier turn has it") {
    add_network(standby, "old", "10.2.0.0/24");
    CHECK(network("old").action == Action::kRemove);
    CHECK(network("a").action == Action::kCreate);
  }
  SUBCASE("the standby has a route to it") {
    standby.host.routes[prefix("10.0.0.0/8")] = "wg0";
    CHECK(network("a").action == Action::kRefuse);
    home.host.routes = standby.host.routes;
    record("a", "10.2.0.0/24");
    CHECK(network("a").action == Action::kCreate);
  }
}

TEST_CASE_FIXTURE(Hosts, "translation: a subnet that spans the host's pool moves within it") {
  standby.host.pools = {*Ipv4Prefix::parse("172.18.0.0/16")};
  record("a", "172.18.0.0/16");
  add_network(standby, "own", "172.18.0.0/24", "own");
  CHECK(network("a").request.find("172.18.1.0/24") != std::string::npos);
}

TEST_CASE_FIXTURE(Hosts, "translation: the host's own network stays, also without containers") {
  record("a", "10.2.0.0/24");
  add_network(standby, "idle", "10.3.0.0/24", "own");
  add_network(standby, "same", "10.2.0.0/24", "own");
  const Provisions planned = plan_networks({standby, {"shop"}}, {{"shop", shop}});
  CHECK(planned.size() == 1);
  CHECK(planned.at("a").action == Action::kCreate);
}

TEST_CASE_FIXTURE(Hosts, "translation: a network of an earlier turn is replaced if it differs") {
  record("a", "10.2.0.0/24");
  add_network(standby, "a", "10.2.0.0/24");
  CHECK(network("a").action == Action::kKeep);
  add_network(standby, "a", "172.20.0.0/16");
  CHECK(network("a").action == Action::kReplace);
  SUBCASE("unless it has moved for a reason that lasts") {
    add_network(standby, "own", "10.2.0.0/24", "own");
    CHECK(network("a").action == Action::kKeep);
  }
  SUBCASE("unless the standby's own container is on it") {
    add_container("own").networks = {"a"};
    CHECK(network("a").action == Action::kKeep);
    fix_address_on("a");
    CHECK(network("a").action == Action::kRefuse);
  }
  SUBCASE("and its twins with it") {
    const UnitOrder order{.unit = std::make_shared<HostUnit>()};
    Create create{{{"shop", shop}}, {{"shop", {.networks = {"a"}}, "twin"}}};
    CHECK(provide(standby, order, {"shop"}, {.served = {"host-nas", {"shop"}}}, create).empty());
    CHECK(create.jobs.at(0).id.empty());
    CHECK(create.replaced["shop"].contains("twin"));
  }
}

TEST_CASE_FIXTURE(Hosts,
                  "translation: the record keeps the owner's network until that is replaced") {
  record("lan", "192.168.1.0/24", "eth0");
  const std::string own = shop.networks.at("lan");
  add_network(standby, "lan", "192.168.1.0/24", "shop", parent("lan"));
  adopt_networks(standby, {"lan"}, shop);
  record_network(standby, "lan", shop);
  CHECK(shop.networks.at("lan") == own);
  CHECK(plan_networks({home, {"shop"}}, {{"shop", shop}}).at("lan").action == Action::kKeep);

  add_network(standby, "lan", "192.168.1.0/25", "shop", "enp1s0");
  record_network(standby, "lan", shop);
  standby = home;
  CHECK(network("lan").action == Action::kReplace);
  CHECK(subnet("lan") == "192.168.1.0/25");
  CHECK(parent("lan") == "eth0");
}

TEST_CASE_FIXTURE(Hosts, "translation: a parent is the card on the same LAN and VLAN") {
  record("lan", "192.168.1.0/24", "eth0");
  CHECK(parent("lan") == "enp1s0");
  record("tagged", "10.20.0.0/24", "eth0.20");
  CHECK(parent("tagged") == "enp1s0.20");
  standby.host.cards["iot"] = {.vlan = 20, .trunk = "enp1s0"};
  CHECK(parent("tagged") == "iot");
  home.host.cards["cameras"] = {.vlan = 30, .trunk = "eth0"};
  record("named", "10.30.0.0/24", "cameras");
  CHECK(parent("named") == "enp1s0.30");
  shop.origins.erase("lan");
  CHECK(parent("lan") == "enp1s0");

  record("lan", "192.168.1.0/24", "eth0");
  standby.host.cards.erase("enp1s0");
  CHECK(network("lan").obstacle.find("the card eth0") != std::string::npos);
  standby.host.cards["enx001122334455"] = card("192.168.1.3");
  CHECK(network("named").obstacle.find("too long") != std::string::npos);
}

TEST_CASE_FIXTURE(Hosts,
                  "translation: a volume that differs is replaced only if that loses no data") {
  shop.volumes["rows"] = bound_to("/new");
  CHECK(volume().action == Action::kCreate);
  DockerView::Volume& there = standby.volumes["rows"] = {bound_to("/new")};
  CHECK(volume().action == Action::kKeep);
  there.request = bound_to("/old");
  CHECK(volume().action == Action::kReplace);
  CHECK(volume({"rows"}).action == Action::kKeep);
  CHECK_FALSE(has_recorded_volumes(standby, {}, shop));
  SUBCASE("Docker holds files of it") {
    there.plain = true;
  }
  SUBCASE("a plugin holds it") {
    there.request = bound_to("/old", "cloud");
  }
  SUBCASE("the standby's own container has it") {
    add_container("own").mounts[{StorageItem::Kind::kVolume, "rows"}] = true;
  }
  CHECK(volume().action == Action::kRefuse);
  Create create{{{"shop", shop}}, {{"shop", {}}}, {{"shop", {"earlier"}}}};
  CHECK(provide(standby, {.unit = std::make_shared<HostUnit>()}, {"shop"}, {}, create).size() == 1);
  CHECK((create.jobs.empty() && create.replaced.empty() && create.volumes.empty()));
}

TEST_CASE_FIXTURE(Hosts, "translation: a tag of the standby's own project is not moved") {
  add_container("own").tag = add_container("shop").tag = "db:latest";
  CHECK(hosts_tags(standby, {"shop"}, false) == std::set<std::string>{"db:latest"});
  CHECK(hosts_tags(standby, {"shop", "own"}, false).empty());
  CHECK(hosts_tags(standby, {"shop"}, true).empty());
  add_container("own").image.id = "updated meanwhile";
  CHECK(hosts_tags(standby, {"shop"}, true).size() == 1);
}

TEST_CASE_FIXTURE(Hosts,
                  "translation: a tag of the standby's own project stays while that is down") {
  HostUnit unit;
  unit.projects["shop"].images = {{"db:latest", "a"}, {"web:latest", "b"}};
  for (const auto& [project, tag] : {std::pair("own", "db:latest"), std::pair("shop", "web:latest"),
                                     std::pair("other", "proxy:latest")}) {
    Inspected& container = add_container(project);
    container.kind = Inspected::Kind::kCompose;
    container.tag = tag;
  }
  UnitMemory memory;
  note_own_tags(standby, unit, memory);
  standby.containers.clear();
  note_own_tags(standby, unit, memory);
  UnitOrder arrival{.unit = std::make_shared<HostUnit>(unit)};
  for (const bool at_home : {false, true}) {
    arrival.at_home = at_home;
    Create create;
    CHECK(provide(standby, arrival, {"shop"}, memory, create).empty());
    CHECK(create.hosts_tags ==
          (at_home ? std::set<std::string>{} : std::set<std::string>{"db:latest"}));
  }
  note_own_tags(standby, {}, memory);
  CHECK(memory.own_tags.empty());
}

TEST_CASE("translation: an unknown field of a network or a volume is passed on") {
  const Json shown = {{"Name", "a"}, {"Future", 1}, {"Status", {{"used", 2}}}};
  for (const std::string& request : {network_request(shown, {}), volume_request(shown)}) {
    CHECK(Json::parse(request)["Future"] == 1);
    CHECK_FALSE(Json::parse(request).contains("Status"));
  }
}

}  // namespace kith::protected_host::translation_test
