// Each key of a service stands where Docker's client puts it.

#include "fixture.h"

namespace kith::compose::test::fields_test {
namespace {

struct Row {
  const char* yaml;  ///< of the service, indented by four
  const char* at;    ///< JSON pointer into its spec
  const char* json;
};

void check(const Row& row) {
  INFO(std::string(row.yaml));
  const Json spec = spec_of(row.yaml);
  const Json::json_pointer at(row.at);
  REQUIRE_MESSAGE(spec.contains(at), spec.dump(1));
  CHECK(nlohmann::json(spec[at]) == nlohmann::json::parse(row.json));
}

#define CONTAINER "/TaskTemplate/ContainerSpec"

TEST_CASE("compose: process, environment and rights stand in the ContainerSpec") {
  for (
      const Row& row : {
          Row{"", "/Name", R"("s_web")"},
          {"    restart: always\n", "/Labels",
           R"({"com.docker.stack.namespace":"s","com.docker.stack.image":"nginx"})"},
          {"", CONTAINER "/Labels", R"({"com.docker.stack.namespace":"s"})"},
          {"    command: run \"two words\" 'a b' c\\ d\n", CONTAINER "/Args",
           R"(["run","two words","a b","c d"])"},
          {"    command: [a, \"b c\"]\n", CONTAINER "/Args", R"(["a","b c"])"},
          {"    command: sleep 600 &\n", CONTAINER "/Args", R"(["sleep","600"])"},
          {"    environment: {A: 1.10, B: '1.10', C: 010, D: True}\n", CONTAINER "/Env",
           R"(["A=1.1","B=1.10","C=8","D=true"])"},
          {"    environment: ['A={{ year }}', 'B={{ .Task.Slot }}{{\"{{\"}}', "
           "'C={{.Name}}{{.Pod.Node}}', 'D={{if eq .Task.Slot `1`}}a{{end}}']\n",
           CONTAINER "/Env",
           R"(["A={{\"{{\"}} year }}","B={{ .Task.Slot }}{{\"{{\"}}","C={{\"{{\"}}.Name}}{{\"{{\"}}.Pod.Node}}","D={{if eq .Task.Slot `1`}}a{{end}}"])"},
          {"    volumes: ['/a:/b', '/c:/b/']\n", CONTAINER "/Mounts/0/Source", R"("/c")"},
          {"    entrypoint: /bin/sh -c\n", CONTAINER "/Command", R"(["/bin/sh","-c"])"},
          {"    entrypoint: \"\"\n", CONTAINER "/Command", R"([""])"},
          {"    environment: {B: 2, A: true, C: \"x=y\", HOME:, NONE: }\n", CONTAINER "/Env",
           R"(["A=true","B=2","C=x=y","HOME=/home/me","NONE"])"},
          {"    environment: [B=2, A=1=2, HOME, NONE]\n", CONTAINER "/Env",
           R"(["A=1=2","B=2","HOME=/home/me","NONE"])"},
          {"    labels: {a: 1, b: \"\"}\n", CONTAINER "/Labels",
           R"({"a":"1","b":"","com.docker.stack.namespace":"s"})"},
          {"    labels: [a=1, b]\n", CONTAINER "/Labels",
           R"({"a":"1","b":"","com.docker.stack.namespace":"s"})"},
          {"    hostname: h\n", CONTAINER "/Hostname", R"("h")"},
          {"    user: 1000:1000\n", CONTAINER "/User", R"("1000:1000")"},
          {"    group_add: [video, 44]\n", CONTAINER "/Groups", R"(["video","44"])"},
          {"    working_dir: /w\n", CONTAINER "/Dir", R"("/w")"},
          {"    tty: true\n", CONTAINER "/TTY", "true"},
          {"    stdin_open: true\n", CONTAINER "/OpenStdin", "true"},
          {"    read_only: yes\n", CONTAINER "/ReadOnly", "true"},
          {"    init: false\n", CONTAINER "/Init", "false"},
          {"    stop_signal: SIGINT\n", CONTAINER "/StopSignal", R"("SIGINT")"},
          {"    stop_grace_period: 1m30.5s\n", CONTAINER "/StopGracePeriod", "90500000000"},
          {"    extra_hosts: [\"a:10.0.0.1\", \"b=::1\", \"c:host-gateway\"]\n", CONTAINER "/Hosts",
           R"(["10.0.0.1 a","::1 b","host-gateway c"])"},
          {"    extra_hosts: {a: 10.0.0.1}\n", CONTAINER "/Hosts", R"(["10.0.0.1 a"])"},
          {"    dns: 1.1.1.1\n    dns_search: [lan]\n    dns_opt: [\"ndots:1\"]\n",
           CONTAINER "/DNSConfig",
           R"({"Nameservers":["1.1.1.1"],"Search":["lan"],"Options":["ndots:1"]})"},
          {"    sysctls: [net.core.somaxconn=9]\n", CONTAINER "/Sysctls",
           R"({"net.core.somaxconn":"9"})"},
          {"    sysctls: {net.core.somaxconn: 9}\n", CONTAINER "/Sysctls",
           R"({"net.core.somaxconn":"9"})"},
          {"    ulimits: {nproc: 5, nofile: {soft: 1, hard: 2}}\n", CONTAINER "/Ulimits",
           R"([{"Name":"nofile","Soft":1,"Hard":2},{"Name":"nproc","Soft":5,"Hard":5}])"},
          {"    cap_add: [net_admin, CAP_SYS_TIME, NET_ADMIN]\n", CONTAINER "/CapabilityAdd",
           R"(["CAP_NET_ADMIN","CAP_SYS_TIME"])"},
          {"    cap_drop: [ALL]\n", CONTAINER "/CapabilityDrop", R"(["ALL"])"},
          {"    oom_score_adj: -500\n", CONTAINER "/OomScoreAdj", "-500"},
          {"    logging: {driver: json-file, options: {max-size: 10m, max-file: 3}}\n",
           "/TaskTemplate/LogDriver",
           R"({"Name":"json-file","Options":{"max-size":"10m","max-file":"3"}})"},
          {"    healthcheck: {test: curl -f x, interval: 10s, timeout: 1s, retries: 3, "
           "start_period: 1m, start_interval: 500ms}\n",
           CONTAINER "/Healthcheck",
           R"({"Test":["CMD-SHELL","curl -f x"],"Interval":10000000000,"Timeout":1000000000,"StartPeriod":60000000000,"StartInterval":500000000,"Retries":3})"},
          {"    healthcheck: {test: [CMD, a, b]}\n", CONTAINER "/Healthcheck/Test",
           R"(["CMD","a","b"])"},
          {"    healthcheck: {disable: true}\n", CONTAINER "/Healthcheck/Test", R"(["NONE"])"},
      })
    check(row);
}

TEST_CASE("compose: deploy, and what older files write in its place") {
  for (
      const Row& row : {
          Row{"", "/Mode", R"({"Replicated":{"Replicas":1}})"},
          {"    deploy: {replicas: 3}\n", "/Mode", R"({"Replicated":{"Replicas":3}})"},
          {"    scale: 2\n", "/Mode", R"({"Replicated":{"Replicas":2}})"},
          {"    deploy: {mode: global}\n", "/Mode", R"({"Global":{}})"},
          {"    deploy: {mode: replicated-job, replicas: 4}\n", "/Mode",
           R"({"ReplicatedJob":{"MaxConcurrent":4,"TotalCompletions":4}})"},
          {"    deploy: {mode: global-job}\n", "/Mode", R"({"GlobalJob":{}})"},
          {"    deploy: {labels: [traefik.enable=true]}\n", "/Labels/traefik.enable", R"("true")"},
          {"    deploy: {resources: {limits: {cpus: '0.50', memory: 50M, pids: 9}, reservations: "
           "{cpus: 0.25, memory: 1.5g}}}\n",
           "/TaskTemplate/Resources",
           R"({"Limits":{"NanoCPUs":500000000,"MemoryBytes":52428800,"Pids":9},"Reservations":{"NanoCPUs":250000000,"MemoryBytes":1610612736}})"},
          {"    cpus: 2\n    mem_limit: 64m\n    pids_limit: 7\n    mem_reservation: 32MiB\n",
           "/TaskTemplate/Resources",
           R"({"Limits":{"NanoCPUs":2000000000,"MemoryBytes":67108864,"Pids":7},"Reservations":{"MemoryBytes":33554432}})"},
          {"    cpus: 0.29\n", "/TaskTemplate/Resources/Limits/NanoCPUs", "290000000"},
          {"    restart: \"no\"\n", "/TaskTemplate/RestartPolicy", R"({"Condition":"none"})"},
          {"    restart: no\n", "/TaskTemplate/RestartPolicy", R"({"Condition":"none"})"},
          {"    restart: unless-stopped\n", "/TaskTemplate/RestartPolicy",
           R"({"Condition":"any"})"},
          {"    restart: on-failure:3\n", "/TaskTemplate/RestartPolicy",
           R"({"Condition":"on-failure","MaxAttempts":3})"},
          {"    restart: always\n    deploy: {restart_policy: {condition: on-failure, delay: 5s, "
           "max_attempts: 2, window: 2m}}\n",
           "/TaskTemplate/RestartPolicy",
           R"({"Condition":"on-failure","Delay":5000000000,"MaxAttempts":2,"Window":120000000000})"},
          {"    deploy: {placement: {constraints: [node.labels.a==b], preferences: [{spread: "
           "node.labels.z}], max_replicas_per_node: 1}}\n",
           "/TaskTemplate/Placement",
           R"({"Constraints":["node.labels.a==b"],"Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.z"}}],"MaxReplicas":1})"},
          {"    platform: linux/arm64/v8\n", "/TaskTemplate/Placement/Platforms",
           R"([{"Architecture":"arm64","OS":"linux"}])"},
          {"    deploy: {update_config: {parallelism: 2, delay: 10s, failure_action: continue, "
           "monitor: 5s, max_failure_ratio: 0.3, order: start-first}}\n",
           "/UpdateConfig",
           R"({"Parallelism":2,"Delay":10000000000,"FailureAction":"continue","Monitor":5000000000,"MaxFailureRatio":0.3,"Order":"start-first"})"},
          {"    deploy: {rollback_config: {parallelism: 0}}\n", "/RollbackConfig",
           R"({"Parallelism":0,"MaxFailureRatio":0})"},
          {"    deploy: {endpoint_mode: dnsrr}\n", "/EndpointSpec", R"({"Mode":"dnsrr"})"},
          {"    pull_policy: always\n", "/Labels/io.kith.pull", R"("always")"},
      })
    check(row);
}

TEST_CASE("compose: what Swarm has no word for is in labels of the service") {
  for (
      const Row& row : {
          Row{"    privileged: true\n", "/Labels/io.kith.privileged", R"("true")"},
          {"    devices: [/dev/dri, \"/dev/a:/dev/b:r\", {source: /dev/c, target: /dev/d}]\n",
           "/Labels/io.kith.devices", R"("/dev/dri,/dev/a:/dev/b:r,/dev/c:/dev/d:rwm")"},
          {"    device_cgroup_rules: [\"c 13:* rmw\"]\n", "/Labels/io.kith.device-cgroup-rules",
           R"("c 13:* rmw")"},
          {"    security_opt: [\"seccomp=unconfined\", \"no-new-privileges:true\"]\n",
           "/Labels/io.kith.security-opt", R"("seccomp=unconfined,no-new-privileges:true")"},
          {"    shm_size: 64mb\n", "/Labels/io.kith.shm-size", R"("67108864")"},
          {"    cpuset: 0,2-3\n", "/Labels/io.kith.cpuset", R"("0,2-3")"},
          {"    cpu_shares: 512\n", "/Labels/io.kith.cpu-shares", R"("512")"},
          {"    mem_limit: 1k\n    memswap_limit: 2k\n", "/Labels/io.kith.memswap-limit",
           R"("2048")"},
          {"    memswap_limit: -1\n", "/Labels/io.kith.memswap-limit", R"("-1")"},
          {"    mem_swappiness: 0\n", "/Labels/io.kith.mem-swappiness", R"("0")"},
          {"    pid: host\n", "/Labels/io.kith.pid", R"("host")"},
          {"    ipc: host\n", "/Labels/io.kith.ipc", R"("host")"},
          {"    runtime: nvidia\n", "/Labels/io.kith.runtime", R"("nvidia")"},
          {"    gpus: all\n", "/Labels/io.kith.gpus", R"("all")"},
          {"    gpus: [{device_ids: [\"0\", GPU-3a]}]\n", "/Labels/io.kith.gpus",
           R"("device=0,GPU-3a")"},
          {"    deploy: {resources: {reservations: {devices: [{device_ids: [\"0\"], capabilities: "
           "[gpu]}]}}}\n",
           "/Labels/io.kith.gpus", R"("device=0")"},
          {"    deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 1, "
           "capabilities: [gpu]}]}}}\n",
           "/Labels/io.kith.gpus", R"("1")"},
          {"", "/Labels/io.kith.restart", R"("unless-completed")"},
          {"    container_name: gitea\n", "/Labels/io.kith.container-name", R"("gitea")"},
          {"    tmpfs: ['/t:uid=1,exec']\n", "/Labels/io.kith.tmpfs",
           R"("{\"/t\":\"uid=1,exec\"}")"},
          {"    cpu_rt_runtime: 2ms\n", "/Labels/io.kith.cpu-rt-runtime", R"("2000")"},
          {"    blkio_config: {device_read_bps: [{path: /dev/a, rate: 1k}]}\n",
           "/Labels/io.kith.device-read-bps", R"("/dev/a:1024")"},
          {"    devices: [nvidia.com/gpu=all]\n", "/Labels/io.kith.device-requests",
           R"("[{\"Driver\":\"cdi\",\"DeviceIDs\":[\"nvidia.com/gpu=all\"],\"Capabilities\":[[]]}]")"},
          {"    network_mode: proxy\n", "/TaskTemplate/Networks",
           R"([{"Target":"proxy","Aliases":["web"]}])"},
          {"    networks: []\n", "/TaskTemplate/Networks/0/Target", R"("s_default")"},
          {"    network_mode: host\n", "/TaskTemplate/Networks", R"([{"Target":"host"}])"},
          {"    network_mode: none\n", "/TaskTemplate/Networks", R"([{"Target":"none"}])"},
          {"    network_mode: host\n    ports: [\"80:80\"]\n", "/EndpointSpec", "{}"},
          {"    container_name: gitea\n", "/TaskTemplate/Networks",
           R"([{"Target":"s_default","Aliases":["web","gitea"]}])"},
      })
    check(row);
}

TEST_CASE("compose: ports in both forms") {
  const auto port = [](const char* target, const char* published, const char* protocol = "tcp",
                       const char* mode = "ingress") {
    return std::string("{\"Protocol\":\"") + protocol + "\",\"TargetPort\":" + target +
           ",\"PublishedPort\":" + published + ",\"PublishMode\":\"" + mode + "\"}";
  };
  struct Ports {
    const char* yaml;
    std::string json;
  };
  for (const Ports& row : {
           Ports{"[\"80\"]", port("80", "0")},
           {"[8080:80]", port("80", "8080")},
           {"[\"53:53/udp\"]", port("53", "53", "udp")},
           {"[\"0.0.0.0:8080:80\"]", port("80", "8080")},
           {"[53:53/UDP, 53:53/udp]", port("53", "53", "udp")},
           {"[22:22]", port("22", "22")},
           {"[\"3001-3002:4001-4002\"]", port("4001", "3001") + "," + port("4002", "3002")},
           {"[\"90:90\", \"80:80\"]", port("80", "80") + "," + port("90", "90")},
           {"[{target: 80, published: 8080, mode: host}]", port("80", "8080", "tcp", "host")},
           {"[{target: 80, published: \"8080\", protocol: udp}]", port("80", "8080", "udp")},
           {"[{target: 80}]", port("80", "0")},
       }) {
    const std::string yaml = "    ports: " + std::string(row.yaml) + "\n";
    const std::string json = "[" + row.json + "]";
    check({yaml.c_str(), "/EndpointSpec/Ports", json.c_str()});
  }
}

TEST_CASE("compose: mounts in both forms") {
  const std::string tail =
      "volumes:\n  data:\n  shared: {external: true}\n  named: {name: n}\n"
      "  nfs: {driver: local, driver_opts: {type: nfs, device: \":/x\"}, labels: {a: b}}\n";
  struct Mount {
    const char* yaml;
    const char* json;
  };
  for (
      const Mount& row : {
          Mount{"/cache", R"({"Type":"volume","Target":"/cache"})"},
          {"/a:/b",
           R"({"Type":"bind","Source":"/a","Target":"/b","BindOptions":{"CreateMountpoint":true}})"},
          {"./a/../c:/b:ro",
           R"({"Type":"bind","Source":"/s/c","Target":"/b","ReadOnly":true,"BindOptions":{"CreateMountpoint":true}})"},
          {"~/a:/b",
           R"({"Type":"bind","Source":"/home/me/a","Target":"/b","BindOptions":{"CreateMountpoint":true}})"},
          {"/a:/b:ro,rslave",
           R"({"Type":"bind","Source":"/a","Target":"/b","ReadOnly":true,"BindOptions":{"Propagation":"rslave","CreateMountpoint":true}})"},
          {"data:/d",
           R"({"Type":"volume","Source":"s_data","Target":"/d","VolumeOptions":{"Labels":{"com.docker.stack.namespace":"s"}}})"},
          {"shared:/d", R"({"Type":"volume","Source":"shared","Target":"/d","VolumeOptions":{}})"},
          {"named:/d:nocopy",
           R"({"Type":"volume","Source":"n","Target":"/d","VolumeOptions":{"NoCopy":true,"Labels":{"com.docker.stack.namespace":"s"}}})"},
          {"nfs:/d",
           R"({"Type":"volume","Source":"s_nfs","Target":"/d","VolumeOptions":{"Labels":{"a":"b","com.docker.stack.namespace":"s"},"DriverConfig":{"Name":"local","Options":{"type":"nfs","device":":/x"}}}})"},
          {"{type: bind, source: ./a, target: /b, read_only: true, bind: {propagation: rshared}}",
           R"({"Type":"bind","Source":"/s/a","Target":"/b","ReadOnly":true,"BindOptions":{"Propagation":"rshared"}})"},
          {"{type: volume, source: data, target: /d, volume: {nocopy: true, subpath: x}}",
           R"({"Type":"volume","Source":"s_data","Target":"/d","VolumeOptions":{"NoCopy":true,"Subpath":"x","Labels":{"com.docker.stack.namespace":"s"}}})"},
          {"{type: tmpfs, target: /t, tmpfs: {size: 64m, mode: 1777}}",
           R"({"Type":"tmpfs","Target":"/t","TmpfsOptions":{"SizeBytes":67108864,"Mode":1023}})"},
      }) {
    INFO(std::string(row.yaml));
    const Stack stack = stack_of(web("    volumes:\n    - " + std::string(row.yaml) + "\n") + tail);
    const Json& mount = stack.services.at(0).spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0];
    CHECK_MESSAGE(nlohmann::json(mount) == nlohmann::json::parse(row.json), mount.dump());
  }
  check(
      {"    tmpfs: [\"/run:size=1m,mode=0700\", /tmp]\n", CONTAINER "/Mounts",
       R"([{"Type":"tmpfs","Target":"/run","TmpfsOptions":{"SizeBytes":1048576,"Mode":448}},{"Type":"tmpfs","Target":"/tmp"}])"});
}

TEST_CASE("compose: secrets and configs of a stack") {
  Folder folder(
      web("    secrets: [word, {source: ours, target: /k, uid: 5, gid: 6, mode: 0400}]\n"
          "    configs: [motd, {source: site, target: /etc/site, mode: \"0440\"}]\n") +
      "secrets:\n  word: {file: ./word.txt, labels: {a: b}, template_driver: golang}\n  ours: "
      "{external: true, name: real}\n"
      "configs:\n  motd: {content: \"hello $${x} ${WHO:-you}\"}\n  site: {environment: SITE}\n  "
      "unused: {external: true}\n");
  folder.files["/s/word.txt"] = "open sesame\n";
  folder.files["/s/.env"] = "SITE=\"a b\"\n";
  const Stack stack = folder.good();
  REQUIRE(stack.secrets.size() == 2);
  CHECK(stack.secrets[0].name == "real");
  CHECK(stack.secrets[0].external);
  CHECK(stack.secrets[1].name == "s_word");
  CHECK(stack.secrets[1].content == "open sesame\n");
  CHECK(stack.secrets[1].labels ==
        std::map<std::string, std::string>{{"a", "b"}, {kNamespaceLabel, "s"}});
  CHECK(stack.secrets[1].template_driver == "golang");
  REQUIRE(stack.configs.size() == 2);
  CHECK(stack.configs[0].template_driver.empty());
  CHECK(stack.configs[0].content == "hello ${x} you");
  CHECK(stack.configs[1].content == "a b");
  const Json& container = stack.services[0].spec["TaskTemplate"]["ContainerSpec"];
  CHECK(
      container["Secrets"].dump() ==
      R"([{"File":{"Name":"/k","UID":"5","GID":"6","Mode":256},"SecretID":"","SecretName":"real"},)"
      R"({"File":{"Name":"word","UID":"0","GID":"0","Mode":292},"SecretID":"","SecretName":"s_word"}])");
  CHECK(container["Configs"][0]["File"]["Name"] == "/motd");
  CHECK(container["Configs"][1]["File"]["Mode"] == 0440);
}

TEST_CASE("compose: networks of a stack, and the default one") {
  Stack stack = stack_of(web(""));
  REQUIRE(stack.networks.size() == 1);
  CHECK(stack.networks[0].implied);
  CHECK(
      stack.networks[0].body.dump() ==
      R"({"Name":"s_default","CheckDuplicate":true,"Driver":"overlay","Labels":{"com.docker.stack.namespace":"s"}})");
  CHECK(stack.services[0].spec["TaskTemplate"]["Networks"].dump() ==
        R"([{"Target":"s_default","Aliases":["web"]}])");
  stack = stack_of(web("    networks: {front: {aliases: [www]}, proxy: }\n") +
                   "networks:\n  front: {attachable: true, internal: true, driver_opts: {a: b}, "
                   "ipam: {config: [{subnet: 10.9.0.0/24}]}}\n"
                   "  proxy: {external: true}\n  unused:\n");
  REQUIRE(stack.networks.size() == 2);
  CHECK_FALSE(stack.networks[0].implied);
  CHECK(stack.networks[0].body["Attachable"] == true);
  CHECK(stack.networks[0].body["IPAM"]["Config"][0]["Subnet"] == "10.9.0.0/24");
  CHECK(stack.networks[1].external);
  CHECK(stack.services[0].spec["TaskTemplate"]["Networks"].dump() ==
        R"([{"Target":"proxy","Aliases":["web"]},{"Target":"s_front","Aliases":["www","web"]}])");
  stack = stack_of(web("    networks: [outside]\n") +
                   "networks: {outside: {external: true, name: host}}\n");
  CHECK(stack.services[0].spec["TaskTemplate"]["Networks"].dump() == R"([{"Target":"host"}])");
  stack = stack_of(web("    networks: [n]\n") + "networks: {n: {driver: bridge}}\n");
  CHECK(stack.networks[0].body["Driver"] == "overlay");
}

TEST_CASE("compose: a Swarm template that cannot be expanded is refused at its line") {
  for (const char* lines : {"    environment:\n      A: b\n      B: '{{.Task.Slot}}{{ user }}'\n",
                            "    environment:\n      - A=b\n      - B={{eq .Task.Slot 1}}\n",
                            "    user: a\n    tty: true\n    hostname: '{{.Node.Name}}'\n",
                            "    volumes:\n      - /a:/a\n      - /b/{{$.Task.Slot}:/b\n"}) {
    const std::string said = Folder(web(lines)).wrong();
    CAPTURE(said);
    CHECK(has(said, "compose.yaml:6: "));
    CHECK(has(said, R"(Correct it, or write {{"{{"}})"));
  }
}

TEST_CASE("compose: braces that name no field of Swarm are the application's") {
  const Stack stack = Folder(web("    environment: ['SMS=Hello {{1}}']\n")).good();
  CHECK(stack.services.at(0).spec["TaskTemplate"]["ContainerSpec"]["Env"][0] ==
        R"(SMS=Hello {{"{{"}}1}})");
}

TEST_CASE("compose: a protected project's containers get templates with logic as they are") {
  Folder folder(
      web("    environment: ['A={{.Node.Name}}', 'B={{.Task.Slot | len}}', 'C={{.Task.Slot}}']\n"));
  SUBCASE("in the cluster") {
    folder.input.is_compose_project = [](const std::string& name) { return name == "s"; };
  }
  SUBCASE("by its file") {
    folder.files["/s/compose.yaml"] += "x-kith: {protect: true}\n";
  }
  CHECK(folder.good().services.at(0).spec["TaskTemplate"]["ContainerSpec"]["Env"] ==
        Json::array(
            {R"(A={{"{{"}}.Node.Name}})", R"(B={{"{{"}}.Task.Slot | len}})", "C={{.Task.Slot}}"}));
}

}  // namespace
}  // namespace kith::compose::test::fields_test
