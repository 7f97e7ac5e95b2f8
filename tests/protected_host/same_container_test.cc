#include <doctest/doctest.h>

#include "base/json.h"
#include "protected_host/arrival.h"
#include "protected_host/caveats.h"
#include "protected_host/compose_text.h"
#include "protected_host/start_order.h"
#include "protected_host/translation.h"

namespace kith::protected_host::same_container_test {

using namespace std::chrono_literals;
using Names = std::set<std::string>;

/// A running container on the network `lan`, with `patch` merged into its inspection.
Inspected inspected(const char* patch,
                    const char* stored = R"({"NetworkSettings":{"Networks":{"lan":{}}}})") {
  Json json = Json::parse(R"({
    "Id": "0123456789abcdef", "Name": "/app", "Image": "sha256:aa", "State": {"Status": "running"},
    "Config": {"Image": "app:1", "Hostname": "0123456789ab", "Entrypoint": ["init"]},
    "HostConfig": {"NetworkMode": "lan", "RestartPolicy": {"Name": "unless-stopped"}},
    "NetworkSettings": {"Networks": {"lan": {"NetworkID": "1", "IPAddress": "172.18.0.2",
      "MacAddress": "aa:00:00:00:00:01", "DNSNames": ["app"]}}}})");
  json.merge_patch(Json::parse(patch));
  const auto out = read_container(dump(json), {}, {}, stored);
  REQUIRE(out);
  return *out;
}

Json body_of(const Inspected& one) {
  return Json::parse(one.body);
}

constexpr const char* kWithSocket =
    R"({"Mounts":[{"Type":"bind","Source":"/var/run/docker.sock","Destination":"/s"}]})";

// --- The request ---------------------------------------------------------------------------------

TEST_CASE("same container: a cleared entry point is not the image's own") {
  CHECK(dump(body_of(inspected(R"({"Config":{"Entrypoint":null}})"))["Entrypoint"]) == R"([""])");
  CHECK(dump(body_of(inspected(R"({"Config":{"Entrypoint":[]}})"))["Entrypoint"]) == "[]");
  CHECK(dump(body_of(inspected("{}"))["Entrypoint"]) == R"(["init"])");
}

TEST_CASE("same container: the host name stays, unless it is the host's or a tool's own ID") {
  CHECK(text_at(body_of(inspected("{}")), "Hostname") == "0123456789ab");
  CHECK_FALSE(body_of(inspected(R"({"HostConfig":{"UTSMode":"host"}})")).contains("Hostname"));
  CHECK_FALSE(body_of(inspected(kWithSocket)).contains("Hostname"));
  Json named = Json::parse(kWithSocket);
  named["Config"]["Hostname"] = "broker";
  CHECK(text_at(body_of(inspected(dump(named).c_str())), "Hostname") == "broker");
}

TEST_CASE("same container: a chosen MAC address stays, and one that Docker has made up does not") {
  const auto mac = [](const Inspected& one) {
    CHECK_FALSE(body_of(one).contains("MacAddress"));
    return text_at(body_of(one)["Endpoints"]["lan"], "MacAddress");
  };
  CHECK(mac(inspected("{}")).empty());
  CHECK(mac(inspected(R"({"Config":{"MacAddress":"02:00:00:00:00:07"}})")) == "02:00:00:00:00:07");
  CHECK(
      mac(inspected(
          R"({"NetworkSettings":{"Networks":{"lan":{"MacAddress":""}}}})",
          R"({"NetworkSettings":{"Networks":{"lan":{"DesiredMacAddress":"02:00:00:00:00:08"}}}})")) ==
      "02:00:00:00:00:08");
  // Without Docker's own record it may be a chosen one.
  CHECK(mac(inspected("{}", "")) == "aa:00:00:00:00:01");
}

TEST_CASE("same container: each engine gets MAC addresses where it reads them") {
  const Inspected one = inspected(
      R"({"NetworkSettings":{"Networks":{"back":{"MacAddress":"aa:00:00:00:00:02"}}}})", "");
  const CreateRequest old = create_request(one, {.version = "20.10.24"}, {});
  CHECK(text_at(Json::parse(old.body), "MacAddress") == "aa:00:00:00:00:01");
  CHECK(old.connects.contains("back"));
  const CreateRequest current = create_request(one, {.version = "28.5.2"}, {});
  const Json body = Json::parse(current.body);
  CHECK_FALSE(body.contains("MacAddress"));
  CHECK(field(body, {"NetworkingConfig", "EndpointsConfig", "back", "MacAddress"}) ==
        "aa:00:00:00:00:02");
  CHECK(current.connects.empty());
}

TEST_CASE(
    "same container: an engine that would mount a whole volume or take another route gets none") {
  const auto error_on = [](const char* version, const Container& one) {
    const UnitOrder order{.unit = std::make_shared<const HostUnit>()};
    Create plan{.jobs = {{"app", one}}};
    CHECK(provide({.host = {.version = version}}, order, {}, {}, plan).empty());
    return plan.jobs.at(0).error;
  };
  const Inspected part = inspected(
      R"({"HostConfig":{"Mounts":[{"Type":"volume","Target":"/d","VolumeOptions":{"Subpath":"a"}}]}})");
  CHECK(error_on("20.10.24+dfsg1", part).find("subpath of container app. Upgrade it to 26") !=
        std::string::npos);
  CHECK(error_on("26.1.5", part).empty());
  const Inspected routed =
      inspected(R"({"NetworkSettings":{"Networks":{"vpn":{"GwPriority":1}}}})");
  CHECK(error_on("26.1.5", routed).find("gw_priority") != std::string::npos);
  CHECK(error_on("28.5.2", routed).empty());
  CHECK(error_on("20.10.24",
                 inspected(R"({"NetworkSettings":{"Networks":{"vpn":{"GwPriority":0}}}})"))
            .empty());
}

TEST_CASE("same container: a field that a newer Docker adds is passed on") {
  const Json body = body_of(inspected(R"({"Config":{"New":1}, "HostConfig":{"New":2},
                                          "NetworkSettings":{"Networks":{"lan":{"New":3}}}})"));
  CHECK(field(body, {"New"}) == 1);
  CHECK(field(body, {"HostConfig", "New"}) == 2);
  CHECK(dump(field(body, {"Endpoints", "lan"})) == R"({"New":3})");
}

TEST_CASE("same container: an anonymous volume in Binds is mounted once, by its name") {
  Json host = body_of(inspected(R"({"HostConfig":{"Binds":["/cache","/srv:/srv"]},
      "Mounts":[{"Type":"volume","Name":"f00d","Destination":"/cache"}]})"))["HostConfig"];
  CHECK(dump(host["Binds"]) == R"(["/srv:/srv"])");
  CHECK(text_at(host["Mounts"][0], "Source") == "f00d");
}

TEST_CASE("same container: one that is disconnected from all networks stays so") {
  const Inspected one = inspected(R"({"NetworkSettings":{"Networks":{"lan":null}}})");
  CHECK(text_at(body_of(one)["HostConfig"], "NetworkMode") == "none");
}

TEST_CASE("same container: a limit on a disk needs that disk") {
  CHECK(inspected(R"({"HostConfig":{"BlkioDeviceReadBps":[{"Path":"/dev/sdb","Rate":1}]}})")
            .devices == Names{"/dev/sdb"});
}

TEST_CASE("same container: an earlier one that Docker would start again is not reused as stopped") {
  const auto reused = [](const char* stored, bool wanted) {
    Inspected earlier = inspected(R"({"State":{"Status":"exited","ExitCode":255}})", stored);
    earlier.network_ids.clear();
    Definition definition{.containers = {earlier}};
    definition.containers[0].wanted = wanted;
    Create plan;
    CHECK(plan_arrival({.containers = {{earlier.id, earlier}}}, {}, "app", definition, true, plan)
              .empty());
    return plan.jobs.at(0).id == earlier.id;
  };
  CHECK_FALSE(reused(R"({"HasBeenManuallyStopped":false})", false));
  CHECK(reused(R"({"HasBeenManuallyStopped":true})", false));
  CHECK(reused(R"({"HasBeenManuallyStopped":false})", true));
}

TEST_CASE("same container: a build is recognised by its content under a new ID") {
  const auto build = [](char id, char content) {
    return ImageInfo{.id = "sha256:" + std::string(64, id),
                     .content = std::string(64, content),
                     .tags = {},
                     .digests = {},
                     .created = {},
                     .tagged = {},
                     .volumes = {}};
  };
  const ImagePin first = pin_to_image("app:1", build('a', 'c'), {}, {});
  const ImagePin of_unit = UnitImage{first.name, first.key, first.id}.pin();
  CHECK(of_unit.matches(build('b', 'c')));
  CHECK_FALSE(of_unit.matches(build('b', 'd')));
}

// --- Compose's files -----------------------------------------------------------------------------

ComposeText text_of_files(const std::map<std::string, std::string>& files) {
  return ComposeText({"/srv/compose.yaml"}, [&](const std::string& path) {
    return files.contains(path) ? std::optional(files.at(path)) : std::nullopt;
  });
}

TEST_CASE("same container: the targets of configs are found in the files that a project includes") {
  const ComposeText text =
      text_of_files({{"/srv/compose.yaml", "include:\n  - a/more.yml\n"}, {"/srv/a/more.yml", R"(
include: [../compose.yaml]
services:
  app:
    volumes: [data:/data]
    command: --pid /run/app.pid  # target: /run/app.pid
    configs: [motd, {source: login, "target": "/var/run/login.yml"}]
configs:
  motd: {content: hello})"}});
  CHECK(text.complete());
  CHECK(text.may_inject());
  for (const char* path : {"/motd", "/run/login.yml", "/run/secrets/key"}) CHECK(text.names(path));
  for (const char* path : {"/data", "/run/app.pid", "/etc/motd"}) CHECK_FALSE(text.names(path));
  CHECK_FALSE(
      text_of_files({{"/srv/compose.yaml", "services: {}  # no secrets: here"}}).may_inject());
  CHECK_FALSE(text_of_files({{"/srv/compose.yaml", "target: ${WHERE}/x"}}).complete());
  CHECK(text_of_files({}).may_inject());
}

TEST_CASE("same container: an injected file is replaced by its successor, and never forgotten") {
  const auto archive = [](std::string name, const char* content) {
    name.resize(512);
    return to_base64(as_bytes(name + content));
  };
  CHECK(merge_injected({archive("a", "old"), archive("b", "old")}, {archive("b", "new")}) ==
        std::vector{archive("a", "old"), archive("b", "new")});
}

// --- The order of starts -------------------------------------------------------------------------

struct Network {
  Network() { set_range(""); }
  void set_range(const std::string& range) {
    docker.networks["lan"].request =
        R"({"IPAM":{"Config":[{"Subnet":"fd00::/64"},{"Subnet":"10.1.0.0/24","IPRange":")" + range +
        "\"}]}}";
  }
  Inspected& add(const std::string& name, const std::string& fixed = {}) {
    Inspected& one = docker.containers[name];
    one.id = one.name = one.service = name;
    one.networks = {"lan"};
    Json body;
    body["Endpoints"]["lan"]["IPAMConfig"][Ipv4::parse(fixed) ? "IPv4Address" : "IPv6Address"] =
        fixed;
    one.body = dump(body);
    if (!fixed.empty()) one.fixed_on = {"lan"};
    return one;
  }
  /// Such as `a b | c`.
  std::string waves() {
    Names owed;
    for (auto& [id, one] : docker.containers) {
      owed.insert(id);
      one.state = Inspected::State::kCreated;
    }
    std::string out;
    while (!owed.empty()) {
      const StartOrder order(docker, owed);
      Names wave;
      for (const std::string& id : owed)
        if (!order.waits(docker.containers.at(id), 0s)) wave.insert(id);
      REQUIRE_FALSE(wave.empty());
      for (const std::string& id : wave) {
        out += id + " ";
        owed.erase(id);
        docker.containers.at(id).state = Inspected::State::kRunning;
      }
      out += "| ";
    }
    return out.substr(0, out.size() - 3);
  }

  DockerView docker;
};

TEST_CASE_FIXTURE(Network, "start order: a fixed address goes first only if others could take it") {
  add("a");
  add("b");
  add("far").networks = {"other"};
  for (const char* near : {"10.1.0.2", "10.1.0.3", "fd00::2"}) {
    add("proxy", near);
    CHECK(waves() == "far proxy | a b");
  }
  for (const char* high : {"10.1.0.4", "fd00::1:2", "fd00::53"}) {
    add("proxy", high);
    CHECK(waves() == "a b far proxy");
  }
  set_range("10.1.0.128/25");
  add("proxy", "10.1.0.2");
  CHECK(waves() == "a b far proxy");
}

TEST_CASE_FIXTURE(Network,
                  "start order: a dependency goes first unless it would take the address") {
  add("a");
  add("db");
  add("proxy", "10.1.0.3").depends_on = {{"db", "service_started"}};
  CHECK(waves() == "db | proxy | a");
  add("proxy", "10.1.0.2");
  CHECK(waves() == "proxy | a db");
}

// --- The plan ------------------------------------------------------------------------------------

TEST_CASE("same container: the plan warns of all that is different after a move") {
  Sight sight;
  sight.docker.host.cards["eth0"].addresses = {*Ipv4::parse("10.0.0.1")};
  sight.docker.volumes["films"].remote = true;
  sight.paths[{"/srv/compose.yaml", PathQuestion::Detail::kText}].text = "post_start:\n";
  Inspected caller = inspected(
      R"({"Config":{"Env":["A=10.0.0.10","B=110.0.0.1","URL=http://u:secret@10.0.0.1:80"]},
      "HostConfig":{"ExtraHosts":["nas:10.0.0.1"],"RestartPolicy":{"Name":"no"}},
      "Mounts":[{"Type":"volume","Name":"films","Destination":"/f"},
                {"Type":"bind","Source":"/run/docker.sock","Destination":"/s"}]})");
  caller.compose_files = {"/srv/compose.yaml"};
  sight.docker.containers["b"] =
      inspected(R"({"Name":"/matrix","HostConfig":{"AutoRemove":true}})");
  Step step(sight, {{}, {60'000}});
  const Inspected plain = inspected("{}");
  CHECK(caveats_of(step, std::vector{&plain}).empty());
  std::set<Caveat> caveats = caveats_of(step, std::vector<const Inspected*>{&caller});
  caveats.merge(passing_containers(step));
  std::string codes;
  std::string text;
  for (const UnitWarning& one : unit_warnings(caveats, "10.0.0.50")) {
    codes += one.code + ":" + one.names.at(0) + " ";
    text += one.message;
  }
  CHECK(codes ==
        "not_recorded:matrix shared_volume:films compose_hooks:app host_address:app "
        "no_restart_policy:app host_name:app ");
  CHECK(text.find("app (10.0.0.1 in URL and extra_hosts)") != std::string::npos);
  CHECK(text.find("use 10.0.0.50") != std::string::npos);
  CHECK(text.find("secret") == std::string::npos);
}

}  // namespace kith::protected_host::same_container_test
