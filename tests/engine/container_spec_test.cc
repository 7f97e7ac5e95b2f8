#include "engine/docker/container_spec.h"

#include "docker_fixture.h"
#include "engine/docker/docker_task.h"
#include "engine/docker/early_check.h"

namespace kith::test {
namespace {

Json body_of(const Json& spec) {
  const auto made = container_spec(start_of("task1", spec));
  REQUIRE(made);
  return Json::parse(made->body);
}

TEST_CASE("container spec: a probe that meets a copy round does not make it unhealthy") {
  const auto retries = [](int of_spec, int of_image, bool copied) {
    Json spec = service({"x"});
    if (of_spec != 0) spec["TaskTemplate"]["ContainerSpec"]["Healthcheck"]["Retries"] = of_spec;
    if (copied) spec["Labels"]["io.kith.volume-copies"] = "2";
    auto made = container_spec(start_of("task1", spec));
    REQUIRE(made);
    tolerate_copy_rounds(*made, {{"Config", {{"Healthcheck", {{"Retries", of_image}}}}}});
    return Json::parse(made->body).value(Json::json_pointer("/Healthcheck/Retries"), 0);
  };
  CHECK(retries(1, 0, false) == 1);
  CHECK(retries(1, 9, true) == 3);
  CHECK(retries(0, 1, true) == 3);
  CHECK(retries(9, 1, true) == 9);
  CHECK(retries(0, 9, true) == 0);
}

TEST_CASE("container spec: the first replica has the stable host name, unless it has another") {
  Json spec = service({"x"});
  spec["Labels"]["kith.hostname"] = "stable";
  CHECK(body_of(spec)["Hostname"] == "stable");
  CHECK_FALSE(Json::parse(container_spec(start_of("task2", spec, 2))->body).contains("Hostname"));
  SUBCASE("its own") {
    spec["TaskTemplate"]["ContainerSpec"]["Hostname"] = "own";
  }
  SUBCASE("the host's") {
    spec["TaskTemplate"]["Networks"].push_back({{"Target", "host"}});
  }
  CHECK(body_of(spec)["Hostname"] != "stable");
}

TEST_CASE("container spec: a template that fails for one task gives that task no container") {
  const Json spec =
      service({"x"}, {{"Env", {"A={{if eq .Task.Slot `2`}}{{.Service.Labels.no}}{{end}}"}}});
  CHECK(container_spec(start_of("task1", spec, 1)));
  const auto second = container_spec(start_of("task2", spec, 2));
  REQUIRE_FALSE(second);
  CHECK(second.error().message ==
        "expanding env A failed: line 1: .Service.Labels.no: the service has no such label");
}

TEST_CASE("container spec: each field stands where Swarm's executor puts it") {
  struct Row {
    const char* in;  ///< of the ContainerSpec
    const char* at;  ///< JSON pointer into the container
    const char* out;
  };
  const Row rows[] = {
      {R"({"Command":["a","b"]})", "/Entrypoint", R"(["a","b"])"},
      {R"({"Args":["a","b"]})", "/Cmd", R"(["a","b"])"},
      {R"({"Env":["A=1","B={{.Task.Slot}}"]})", "/Env", R"(["A=1","B=2"])"},
      {R"({"Hostname":"{{.Service.Name}}-{{.Task.Slot}}-{{.Node.Hostname}}"})", "/Hostname",
       R"("web-2-here")"},
      {R"({"Hostname":"{{.Task.Name}}"})", "/Hostname", R"("web.2.task1")"},
      {R"({"Env":["A={{ .Task.ID }} {{.Service.ID}} {{index .Service.Labels \"l\"}}"]})", "/Env",
       R"(["A=task1 service1 of-service"])"},
      {R"({"Env":["{{.Task.Slot}}={{if 1}}{{.Task.Slot}}{{end}}"]})", "/Env",
       R"(["{{.Task.Slot}}=2"])"},
      {R"({"User":"1:2"})", "/User", R"("1:2")"},
      {R"({"Dir":"/w"})", "/WorkingDir", R"("/w")"},
      {R"({"TTY":true})", "/Tty", "true"},
      {R"({"OpenStdin":true})", "/OpenStdin", "true"},
      {R"({"StopSignal":"SIGINT"})", "/StopSignal", R"("SIGINT")"},
      {R"({"StopGracePeriod":1500000000})", "/StopTimeout", "2"},
      {R"({"Healthcheck":{"Test":["CMD","x"],"Interval":5,"Timeout":6,"Retries":7,"StartPeriod":8}})",
       "/Healthcheck",
       R"({"Test":["CMD","x"],"Interval":5,"Timeout":6,"Retries":7,"StartPeriod":8})"},
      {R"({"ReadOnly":true})", "/HostConfig/ReadonlyRootfs", "true"},
      {R"({"Groups":["g"]})", "/HostConfig/GroupAdd", R"(["g"])"},
      {R"({"CapabilityAdd":["CAP_NET_ADMIN"]})", "/HostConfig/CapAdd", R"(["CAP_NET_ADMIN"])"},
      {R"({"CapabilityDrop":["ALL"]})", "/HostConfig/CapDrop", R"(["ALL"])"},
      {R"({"Sysctls":{"net.core.somaxconn":"9"}})", "/HostConfig/Sysctls",
       R"({"net.core.somaxconn":"9"})"},
      {R"({"Ulimits":[{"Name":"nofile","Soft":1,"Hard":2}]})", "/HostConfig/Ulimits",
       R"([{"Name":"nofile","Soft":1,"Hard":2}])"},
      {R"({"Init":false})", "/HostConfig/Init", "false"},
      {R"({"OomScoreAdj":-500})", "/HostConfig/OomScoreAdj", "-500"},
      {R"({"Hosts":["10.0.0.1 a  b","10.0.0.2\tc","bad"]})", "/HostConfig/ExtraHosts",
       R"(["a:10.0.0.1","b:10.0.0.1","c:10.0.0.2"])"},
      {R"({"DNSConfig":{"Nameservers":["1.1.1.1"],"Search":["s"],"Options":["o"]}})",
       "/HostConfig/Dns", R"(["1.1.1.1"])"},
      {R"({"DNSConfig":{"Search":["s"]}})", "/HostConfig/DnsSearch", R"(["s"])"},
      {R"({"DNSConfig":{"Options":["o"]}})", "/HostConfig/DnsOptions", R"(["o"])"},
      {R"({"Mounts":[{"Type":"bind","Source":"/d/{{.Task.Slot}}","Target":"/t","ReadOnly":true,"BindOptions":{"Propagation":"rshared"}}]})",
       "/HostConfig/Mounts",
       R"([{"Type":"bind","Source":"/d/2","Target":"/t","ReadOnly":true,"BindOptions":{"Propagation":"rshared"}}])"},
      {R"({"Mounts":[{"Type":"volume","Source":"v-{{.Task.Slot}}","Target":"/t/{{.Task.Slot}}","VolumeOptions":{"NoCopy":true,"Labels":{"a":"{{.Node.Hostname}}"},"DriverConfig":{"Name":"local","Options":{"type":"nfs","device":":/x/{{.Task.Slot}}"}}}}]})",
       "/HostConfig/Mounts",
       R"([{"Type":"volume","Source":"v-2","Target":"/t/2","VolumeOptions":{"NoCopy":true,"Labels":{"a":"here"},"DriverConfig":{"Name":"local","Options":{"type":"nfs","device":":/x/2"}}}}])"},
      {R"({"Mounts":[{"Type":"tmpfs","Target":"/t","TmpfsOptions":{"SizeBytes":9,"Mode":1023}}]})",
       "/HostConfig/Mounts",
       R"([{"Type":"tmpfs","Target":"/t","TmpfsOptions":{"SizeBytes":9,"Mode":1023}}])"},
      {R"({"Mounts":[{"Type":"bind","Source":"/d/{{.Task.Slot}}","Target":"/t","BindOptions":{"CreateMountpoint":true}}]})",
       "/HostConfig/Binds", R"(["/d/2:/t:rw"])"},
      {R"({"Mounts":[{"Type":"bind","Source":"/d","Target":"/t","ReadOnly":true,"BindOptions":{"CreateMountpoint":true,"Propagation":"rslave"}}]})",
       "/HostConfig/Binds", R"(["/d:/t:ro,rslave"])"},
      {R"({"Privileges":{"NoNewPrivileges":true,"Seccomp":{"Mode":"unconfined"},"AppArmor":{"Mode":"disabled"}}})",
       "/HostConfig/SecurityOpt",
       R"(["no-new-privileges","seccomp=unconfined","apparmor=unconfined"])"},
      {R"({"Privileges":{"Seccomp":{"Mode":"custom","Profile":"e30="},"SELinuxContext":{"User":"u","Level":"s0"}}})",
       "/HostConfig/SecurityOpt", R"(["seccomp={}","label=user:u","label=level:s0"])"},
      {R"({"Privileges":{"SELinuxContext":{"Disable":true}}})", "/HostConfig/SecurityOpt",
       R"(["label=disable"])"},
      {R"({"Labels":{"mine":"x","io.kith.task":"forged"}})", "/Labels/io.kith.task", R"("task1")"},
      {R"({"Labels":{"mine":"x"}})", "/Labels/mine", R"("x")"},
      {"{}", "/HostConfig/RestartPolicy/Name", R"("no")"},
      {"{}", "/Labels/com.docker.swarm.service.name", R"("web")"},
      {"{}", "/Labels/com.docker.swarm.task.name", R"("web.2.task1")"},
      {"{}", "/Labels/io.kith.term", R"("5")"},
      {"{}", "/Labels/io.kith.generation", R"("3")"},
      {"{}", "/Labels/io.kith.slot", R"("2")"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.in);
    Json spec = service({}, Json::parse(row.in));
    if (spec["TaskTemplate"]["ContainerSpec"]["Command"].empty())
      spec["TaskTemplate"]["ContainerSpec"].erase("Command");
    spec["Labels"]["l"] = "of-service";
    auto start = start_of("task1", spec, 2);
    const auto made = container_spec(start);
    REQUIRE(made);
    const Json body = Json::parse(made->body);
    const Json::json_pointer at(row.at);
    REQUIRE(body.contains(at));
    CHECK(dump_sorted(body[at]) == dump_sorted(Json::parse(row.out)));
  }
}

TEST_CASE("container spec: a CPU limit above the host's cores is lowered to them") {
  Json spec = service({"x"});
  spec["TaskTemplate"]["Resources"]["Limits"]["NanoCPUs"] = 4'000'000'000;
  StartTask start = start_of("task1", spec);
  for (const int64_t cores : {1, 8}) {
    start.host_nano_cpus = cores * 1'000'000'000;
    CHECK(Json::parse(container_spec(start)->body)["HostConfig"]["NanoCpus"] ==
          std::min<int64_t>(cores, 4) * 1'000'000'000);
  }
}

TEST_CASE("container spec: resources, log driver, ports and networks of the service") {
  Json spec = service({"x"});
  spec["TaskTemplate"]["Resources"] = {
      {"Limits", {{"NanoCPUs", 5}, {"MemoryBytes", 6}, {"Pids", 7}}},
      {"Reservations", {{"MemoryBytes", 4}}}};
  spec["TaskTemplate"]["LogDriver"] = {{"Name", "json-file"}, {"Options", {{"max-size", "1m"}}}};
  spec["TaskTemplate"]["Networks"] = {{{"Target", "net"}, {"Aliases", {"al"}}}};
  spec["EndpointSpec"]["Ports"] = {
      {{"PublishMode", "host"}, {"TargetPort", 80}, {"PublishedPort", 81}},
      {{"PublishMode", "host"}, {"TargetPort", 53}, {"Protocol", "udp"}},
      {{"PublishMode", "ingress"}, {"TargetPort", 90}, {"PublishedPort", 91}}};
  const Json body = body_of(spec);
  const Json& host = body["HostConfig"];
  CHECK(host["NanoCpus"] == 5);
  CHECK(host["Memory"] == 6);
  CHECK(host["PidsLimit"] == 7);
  CHECK(host["MemoryReservation"] == 4);
  CHECK(host["LogConfig"] == Json::parse(R"({"Type":"json-file","Config":{"max-size":"1m"}})"));
  CHECK(host["NetworkMode"] == "net");
  CHECK(body["NetworkingConfig"]["EndpointsConfig"]["net"]["Aliases"] == Json({"al"}));
  CHECK(host["PortBindings"] == Json::parse(R"({"80/tcp":[{"HostIp":"","HostPort":"81"}],
                        "53/udp":[{"HostIp":"","HostPort":""}]})"));
  CHECK(body["ExposedPorts"] == Json::parse(R"({"80/tcp":{},"53/udp":{}})"));
}

TEST_CASE("container spec: what it is given of generic resources stands in variables and a label") {
  Json spec = service({"x"}, {{"Env", {"A=1"}}, {"Labels", {{kGenericLabel, "forged"}}}});
  CHECK_FALSE(body_of(spec)["Labels"].contains(kGenericLabel));
  const GenericResources given = {"nvidia-gpu=a", "nvidia-gpu=c", "ssd=3"};
  const auto made = container_spec(start_of("task1", spec), {}, given);
  REQUIRE(made);
  const Json body = Json::parse(made->body);
  CHECK(body["Env"] == Json({"A=1", "DOCKER_RESOURCE_NVIDIA-GPU=a,c", "DOCKER_RESOURCE_SSD=3"}));
  CHECK(Json::parse(body["Labels"][kGenericLabel].get<std::string>()) == Json(given));
}

TEST_CASE("container spec: a network's driver options reach its endpoint, except kith's own") {
  Json spec = service({});
  spec["TaskTemplate"]["Networks"] = {
      {{"Target", "net"}, {"DriverOpts", {{"foo", "bar"}, {"io.kith.ipv4-address", "10.0.0.9"}}}}};
  CHECK(body_of(spec)["NetworkingConfig"]["EndpointsConfig"]["net"]["DriverOpts"] ==
        Json{{"foo", "bar"}});
}

TEST_CASE("container spec: on overlay networks it has its address, its MAC, and no alias") {
  Json spec = service({});
  spec["TaskTemplate"]["Networks"] = {
      {{"Target", "net1"}, {"Aliases", {"al"}}}, {{"Target", "mine"}}, {{"Target", "net2"}}};
  StartTask start = start_of("task1", spec);
  const auto on = [](const char* id, const char* name, const char* address) {
    const Ipv4 parsed = *Ipv4::parse(address);
    return TaskNetwork{name, {id, parsed, Mac::of(parsed), {"al"}}};
  };
  // The ingress stands in no spec.
  start.networks = {on("kithingress", "ingress", "10.194.1.2"), on("net2", "blue", "10.193.1.2"),
                    on("net1", "red", "10.192.1.2")};
  const auto made = container_spec(start);
  REQUIRE(made);
  const Json body = Json::parse(made->body);
  CHECK(body["HostConfig"]["NetworkMode"] == "red");
  CHECK(body["MacAddress"] == "02:42:0a:c0:01:02");
  CHECK(body["NetworkingConfig"]["EndpointsConfig"] ==
        Json::parse(R"({"red":{"IPAMConfig":{"IPv4Address":"10.192.1.2"},
                               "MacAddress":"02:42:0a:c0:01:02"}})"));
  REQUIRE(made->connects.size() == 3);
  CHECK(made->connects[2].network == "ingress");
  CHECK(made->connects[0].network == "mine");
  CHECK(made->connects[0].endpoint == "{}");
  CHECK(made->connects[1].network == "blue");
  CHECK(Json::parse(made->connects[1].endpoint)["IPAMConfig"]["IPv4Address"] == "10.193.1.2");
}

TEST_CASE("container spec: a spec without an image, or no spec at all, is refused") {
  CHECK_FALSE(container_spec(start_of("t", Json::object())));
  CHECK_FALSE(container_spec(start_of("t", Json("text"))));
  StartTask broken = start_of("t", service({}));
  broken.spec_json = "{";
  CHECK_FALSE(container_spec(broken));
  for (const char* odd : {R"({"Image":"i","Env":"x","Mounts":7,"Hosts":{"a":1},"Labels":[]})",
                          R"({"Image":"i","Healthcheck":[],"DNSConfig":3,"Sysctls":null})"})
    CHECK(container_spec(start_of("t", {{"TaskTemplate", {{"ContainerSpec", Json::parse(odd)}}}})));
}

TEST_CASE("container info: the grace that a container was created with") {
  const auto grace_of = [](const Json& timeout) {
    Json inspected = {{"Id", "c1"},
                      {"Config", {{"Labels", {{kTaskLabel, "t1"}, {kServiceLabel, "web"}}}}}};
    if (!timeout.is_discarded()) inspected["Config"]["StopTimeout"] = timeout;
    const auto info = container_info(inspected.dump());
    REQUIRE(info);
    return info->grace;
  };
  CHECK(grace_of(90) == seconds(90));
  CHECK(grace_of(0) == seconds(0));
  CHECK(grace_of(Json(Json::value_t::discarded)) == std::nullopt);
  CHECK(grace_of(nullptr) == std::nullopt);
  CHECK(grace_of(-1) == std::nullopt);
  CHECK(grace_of("90") == std::nullopt);
  CHECK(grace_of(1.5) == std::nullopt);
  CHECK(grace_of(uint64_t{1} << 63) == kMaxGrace);
  CHECK(grace_of(int64_t{1} << 62) == kMaxGrace);
}

TEST_CASE("container info: an exit makes no container unhealthy, unless its probes have failed") {
  const auto health_after = [](int failed_probes, const Json& log) {
    const Json health = {{"Status", "unhealthy"}, {"FailingStreak", failed_probes}, {"Log", log}};
    const Json inspected = {{"Id", "c1"},
                            {"State", {{"Status", "exited"}, {"ExitCode", 3}, {"Health", health}}},
                            {"Config", {{"Labels", {{kTaskLabel, "t1"}, {kServiceLabel, "web"}}}}}};
    const auto info = container_info(inspected.dump());
    REQUIRE(info);
    CHECK(info->exit_code == 3);
    return info->health;
  };
  CHECK(health_after(0, Json::array()) == Health::kStarting);
  CHECK(health_after(1, Json::parse(R"([{"ExitCode":0},{"ExitCode":1}])")) == Health::kHealthy);
  CHECK(health_after(3, Json::parse(R"([{"ExitCode":1}])")) == Health::kUnhealthy);
}

TEST_CASE("container spec: labels give what Docker's spec has no word for") {
  Json spec = service({}, Json::object());
  spec["Labels"] = {{"io.kith.privileged", "true"},
                    {"io.kith.devices", "/dev/a:/dev/b:r"},
                    {"io.kith.device-cgroup-rules", "c 13:* rmw"},
                    {"io.kith.security-opt", "seccomp=unconfined"},
                    {"io.kith.shm-size", "1k"},
                    {"io.kith.cpuset", "0-1"},
                    {"io.kith.cpu-shares", "512"},
                    {"io.kith.memswap-limit", "-1"},
                    {"io.kith.mem-swappiness", "0"},
                    {"io.kith.pid", "host"},
                    {"io.kith.ipc", "host"},
                    {"io.kith.runtime", "other"},
                    {"io.kith.gpus", "all"}};
  const Json host = body_of(spec)["HostConfig"];
  CHECK(host["Privileged"] == true);
  CHECK(host["Devices"] ==
        Json::parse(
            R"([{"PathOnHost":"/dev/a","PathInContainer":"/dev/b","CgroupPermissions":"r"}])"));
  CHECK(host["DeviceCgroupRules"] == Json::parse(R"(["c 13:* rmw"])"));
  CHECK(host["SecurityOpt"] == Json::parse(R"(["seccomp=unconfined"])"));
  CHECK(host["ShmSize"] == 1024);
  CHECK(host["CpusetCpus"] == "0-1");
  CHECK(host["CpuShares"] == 512);
  CHECK(host["MemorySwap"] == -1);
  CHECK(host["MemorySwappiness"] == 0);
  CHECK(host["PidMode"] == "host");
  CHECK(host["IpcMode"] == "host");
  CHECK(host["Runtime"] == "other");
  CHECK(host["DeviceRequests"] == Json::parse(R"([{"Count":-1,"Capabilities":[["gpu"]]}])"));
  spec["Labels"] = {{"io.kith.gpus", "device=0,2"}};
  CHECK(body_of(spec)["HostConfig"]["DeviceRequests"] ==
        Json::parse(R"([{"Count":0,"Capabilities":[["gpu"]],"DeviceIDs":["0","2"]}])"));
  spec["Labels"] = {{"io.kith.shm-size", "lots"}};
  CHECK_FALSE(container_spec(start_of("task1", spec)));
}

TEST_CASE("container spec: engine options add to what the spec says, and bad ones are named") {
  Json spec = Json::parse(R"({
    "TaskTemplate": {"ContainerSpec": {"Image": "i", "Mounts": [
      {"Type": "bind", "Source": "/a", "Target": "/b", "BindOptions": {"CreateMountpoint": true}}]}},
    "EndpointSpec": {"Ports": [{"PublishMode": "host", "TargetPort": 80}]},
    "Labels": {"io.kith.relabel": "{\"/b\":\"Z\"}", "io.kith.expose": "53/udp", "io.kith.gpus": "1",
               "io.kith.device-requests": "[{\"Driver\":\"cdi\"}]",
               "io.kith.device-write-iops": "/dev/a:5"}})");
  const Json body = body_of(spec);
  CHECK(body["HostConfig"]["Binds"].dump() == R"(["/a:/b:rw,Z"])");
  CHECK(dump_sorted(body["ExposedPorts"]) == R"({"53/udp":{},"80/tcp":{}})");
  CHECK(body["HostConfig"]["DeviceRequests"].size() == 2);
  CHECK(body["HostConfig"]["BlkioDeviceWriteIOps"].dump() == R"([{"Path":"/dev/a","Rate":5}])");
  for (const auto& [label, value] :
       std::vector<std::pair<std::string, std::string>>{{"io.kith.expose", "80-"},
                                                        {"io.kith.tmpfs", R"({"run":""})"},
                                                        {"io.kith.annotations", R"(1,"a":2)"},
                                                        {"io.kith.relabel", R"({"/b":"rw"})"},
                                                        {"io.kith.uts", "mine"},
                                                        {"io.kith.cpu-quota", "1s"}}) {
    spec["Labels"] = {{label, value}};
    const auto made = container_spec(start_of("task1", spec));
    REQUIRE_FALSE(made);
    CHECK(made.error().message.starts_with("Labels: " + label + ": '" + value + "' is not "));
  }
}

}  // namespace
TEST_CASE("early check: runs what Docker would, unless the check keeps its own schedule") {
  using Words = std::vector<std::string>;
  const auto run = [](const std::string& check, const std::string& shell = "null") {
    const auto command =
        early_command(Json::parse(R"({"Shell":)" + shell + R"(,"Healthcheck":)" + check + "}"));
    return command ? command->arguments : Words{};
  };
  CHECK(run(R"({"Test":["CMD","a","b c"]})") == Words{"a", "b c"});
  CHECK(run(R"({"Test":["CMD-SHELL","a b"]})") == Words{"/bin/sh", "-c", "a b"});
  CHECK(run(R"({"Test":["CMD-SHELL","a"]})", R"(["bash","-ec"])") == Words{"bash", "-ec", "a"});
  CHECK(run(R"({"Test":["CMD","a"],"Interval":1000000000,"StartPeriod":9})") == Words{"a"});
  for (const char* check :
       {"null", R"({"Test":["NONE"]})", R"({"Test":"a"})",
        R"({"Test":["CMD-SHELL","a || kill 1"]})", R"({"Test":["CMD","a"],"Interval":1000000000})",
        R"({"Test":["CMD","a"],"StartPeriod":9,"StartInterval":9})"})
    CHECK_MESSAGE(run(check).empty(), std::string(check));
}

}  // namespace kith::test
