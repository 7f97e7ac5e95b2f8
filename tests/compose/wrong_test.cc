// Whatever is wrong with a file is said in one line: file, line, key, value, mend.

#include "fixture.h"

namespace kith::compose::test::wrong_test {
namespace {

struct Row {
  const char* yaml;   ///< of the service, indented by four, from line 4
  const char* words;  ///< behind `compose.yaml:4: services.web.`
};

TEST_CASE("wrong: each value that cannot be") {
  for (
      const Row& row : {
          Row{"    ports: [\"80:80:80:80\"]\n",
              "ports[0]: \"80:80:80:80\" is not a port mapping; write HOST:CONTAINER"},
          {"    ports: [\"80:\"]\n", "ports[0]: \"80:\" is not a port mapping"},
          {"    ports: [\"99999:80\"]\n", "ports[0]: \"99999:80\" is not a port mapping"},
          {"    ports: [\"80/icmp\"]\n",
           "ports[0]: \"80/icmp\": protocol icmp is not one of tcp, udp, sctp"},
          {"    ports: [\"1-3:1-2\"]\n", "ports[0]: \"1-3:1-2\": the two ranges differ in length"},
          {"    ports: [\"localhost:80:80\"]\n",
           "ports[0]: \"localhost:80:80\" is not a port mapping"},
          {"    ports: [\"80:80\", \"80:81\"]\n", "ports[1]: port 80/tcp is published twice"},
          {"    ports: [[80]]\n", "ports[0]: a list is not a port mapping"},
          {"    ports: {target: 80}\n", "ports: a group of keys is not a list; write `- ...`"},
          {"    ports: [{published: 80}]\n", "ports[0]: a port needs its target"},
          {"    ports: [{target: 80, mode: hots}]\n",
           "ports[0].mode: \"hots\" is not one of ingress, host; did you mean host?"},
          {"    ports: [{target: 80, pubished: 80}]\n",
           "ports[0].pubished: no such key; did you mean `published`?"},
          {"    ports: [{target: 0}]\n",
           "ports[0].target: \"0\" is not a whole number from 1 to 65535"},
          {"    imag: x\n", "imag: no such key; did you mean `image`?"},
          {"    frobnicate: x\n", "frobnicate: no such key here"},
          {"    image: y\n", "image: appears twice; keep one of them"},
          {"    environment: [=x]\n", "environment[0]: \"=x\" is not NAME=VALUE"},
          {"    environment: {A: [1]}\n", "environment.A: a list is not one value"},
          {"    environment: 5\n", "environment: \"5\" is not a group of keys"},
          {"    env_file: gone.env\n", "env_file: /s/gone.env cannot be read: no such file"},
          {"    command: \"a 'b\"\n", "command: \"a 'b\": a quote is not closed"},
          {"    tty: maybe\n", "tty: \"maybe\" is not true or false"},
          {"    init: [true]\n", "init: a list is not true or false"},
          {"    stop_grace_period: 10\n",
           "stop_grace_period: \"10\" is not a span of time; write it as 30s"},
          {"    stop_grace_period: 1x\n", "stop_grace_period: \"1x\" is not a span of time"},
          {"    shm_size: big\n", "shm_size: \"big\" is not a size; write it as 512m or 1g"},
          {"    mem_limit: 1q\n", "mem_limit: \"1q\" is not a size"},
          {"    volumes: [\"data:/d\"]\n",
           "volumes[0]: \"data\" is not declared under volumes; add it there"},
          {"    volumes: [\"/a:b\"]\n",
           "volumes[0]: \"/a:b\" is not a mount: its target is not an absolute path"},
          {"    volumes: [\"/a:/b:ro:x\"]\n",
           "volumes[0]: \"/a:/b:ro:x\" is not a mount; write SOURCE:TARGET"},
          {"    volumes: [{type: bnd, target: /b}]\n",
           "volumes[0].type: \"bnd\" is not one of bind, volume, tmpfs; did you mean bind?"},
          {"    volumes: [{type: bind, target: /b}]\n",
           "volumes[0]: a bind mount needs its source"},
          {"    secrets: [word]\n",
           "secrets[0]: \"word\" is not declared under secrets; add it there"},
          {"    configs: [{target: /x}]\n", "configs[0]: does not say which of the configs it is"},
          {"    networks: [front]\n",
           "networks[0]: \"front\" is not declared under networks; add it there"},
          {"    networks: {default: {ipv4_address: 10.0.0}}\n",
           "networks.default.ipv4_address: \"10.0.0\" is not an IPv4 address"},
          {"    network_mode: service:none\n",
           "network_mode: \"none\" is not declared under services"},
          {"    ports: [80]\n    network_mode: container:vpn\n",
           "ports: cannot be set with this network_mode"},
          {"    restart: sometimes\n",
           "restart: \"sometimes\" is not no, always, unless-stopped, on-failure"},
          {"    deploy: {replicas: -1}\n",
           "deploy.replicas: \"-1\" is not a whole number from 0 to 10000"},
          {"    deploy: {mode: globl}\n",
           "deploy.mode: \"globl\" is not one of replicated, global"},
          {"    deploy: {replica: 2}\n", "deploy.replica: no such key; did you mean `replicas`?"},
          {"    deploy: {update_config: {order: sideways}}\n",
           "deploy.update_config.order: \"sideways\" is not one of stop-first, start-first"},
          {"    deploy: {update_config: {max_failure_ratio: 2}}\n",
           "deploy.update_config.max_failure_ratio: \"2\" is not a number from 0 to 1"},
          {"    deploy: {resources: {reservations: {generic_resources: [{discrete_resource_spec: "
           "{kind: gpu, vlaue: 1}}]}}}\n",
           "deploy.resources.reservations.generic_resources[0].discrete_resource_spec.vlaue: no "
           "such key; did you mean `value`?"},
          {"    deploy: {placement: {constraints: [node.labels.a]}}\n",
           "deploy.placement.constraints[0]: \"node.labels.a\" is not a constraint"},
          {"    deploy: {placement: {constraints: [node.hostnam == h1]}}\n",
           "deploy.placement.constraints[0]: \"node.hostnam == h1\" is not a constraint on a known "
           "key; use node.id, node.hostname"},
          {"    deploy: {resources: {limits: {cpus: many}}}\n",
           "deploy.resources.limits.cpus: \"many\" is not a number"},
          {"    deploy: global\n", "deploy: \"global\" is not a group of keys"},
          {"    healthcheck: {test: [curl, x]}\n",
           "healthcheck.test: begins with \"curl\" where NONE, CMD or CMD-SHELL belongs"},
          {"    ulimits: {nofile: {soft: 1}}\n", "ulimits.nofile: needs both soft and hard"},
          {"    ulimits: {nofile: {soft: 2, hard: 1}}\n", "ulimits.nofile: soft is more than hard"},
          {"    cap_add: [\"NET-ADMIN\"]\n",
           "cap_add[0]: \"NET-ADMIN\" is not a capability such as NET_ADMIN"},
          {"    devices: [dri]\n", "devices[0]: \"dri\" is not a device; write /dev/HOST"},
          {"    extra_hosts: [a]\n", "extra_hosts[0]: \"a\" is not NAME:ADDRESS"},
          {"    platform: windows/amd64\n",
           "platform: \"windows/amd64\" is not a platform of Linux"},
          {"    depends_on: [db]\n",
           "depends_on: \"db\" is not declared under services; add it there"},
          {"    depends_on: {web: {condition: service_helthy}}\n",
           "depends_on.web.condition: \"service_helthy\" is not one of"},
          {"    depends_on: [web]\n", "depends_on: these wait for each other: web"},
          {"    depends_on: {web: {condition: service_completed_successfully}}\n"
           "    restart: always\n",
           "depends_on: waits until web has completed, but that is started again"},
          {"    labels: {io.kith.schedule: '@daily'}\n    restart: unless-stopped\n",
           "labels: io.kith.schedule would stop this service between runs, but it sets `restart`"},
          {"    deploy: {labels: {io.kith.schedule: '@daily'}}\n  app: {image: a, depends_on: "
           "[web]}\n",
           "deploy.labels: io.kith.schedule would stop this service between runs, but app depends "
           "on it"},
          {"    volumes_from: [x]\n", "volumes_from[0]: \"x\" is not declared under services"},
          {"    cpuset: all\n", "cpuset: \"all\" is not a list of CPUs; write it as 0-3 or 0,2"},
          {"    mem_swappiness: 101\n",
           "mem_swappiness: \"101\" is not a whole number from -1 to 100"},
          {"    memswap_limit: 1g\n",
           "memswap_limit: limits memory and swap together, and needs one of memory alone; add "
           "mem_limit"},
          {"    memswap_limit: 1m\n    mem_limit: 2m\n",
           "memswap_limit: \"1m\" is not mem_limit or more"},
          {"    gpus: [{count: 1, device_ids: [a]}]\n",
           "gpus[0].device_ids: cannot be combined with count; keep one of them"},
          {"    tmpfs: [/a]\n    volumes: [/a]\n", "tmpfs: something else is mounted at /a"},
          {"    security_opt: [seccomp=gone.json]\n",
           "security_opt[0]: /s/gone.json cannot be read"},
          {"    build: {dockerfile: a, dockerfile_inline: b}\n",
           "build.dockerfile: cannot be combined with"},
          {"    tty\xC2\xA0: true\n", "tty\xC2\xA0: has a no-break space"},
          {"    <<: 5\n", "<< takes a group of keys"},
      }) {
    INFO(std::string(row.yaml));
    const std::string wrong = Folder(web(row.yaml)).wrong();
    INFO(wrong);
    const std::string begin =
        std::string("compose.yaml:4: services.web") + (row.words[0] == '<' ? ": " : ".");
    CHECK(wrong.starts_with(begin + row.words));
    CHECK(wrong.find('\n') == std::string::npos);
  }
}

TEST_CASE("wrong: each file that cannot be") {
  for (const auto& [yaml, words] : std::vector<std::pair<std::string, std::string>>{
           {"", "compose.yaml: holds no services; a Compose file begins with `services:`"},
           {"just text", "compose.yaml: holds no keys"},
           {"services:\n  web: {image: [}\n", "compose.yaml:2: not YAML: "},
           {"services:\n\tweb: x\n", "compose.yaml:2: not YAML: "},
           {", x\n" + web(""), "compose.yaml"},
           {web("") + "]\n", "compose.yaml"},
           {"services: {}\n", "compose.yaml:1: services: there are none"},
           {"version: '3'\n", "compose.yaml:1: services: there are none"},
           {"servces: {}\n", "compose.yaml:1: servces: no such key; did you mean `services`?"},
           {"services: [web]\n", "compose.yaml:1: services: a list is not a group of keys"},
           {"services:\n  web:\n",
            "compose.yaml:2: services.web: nothing is not a group of keys; write `image: ...` "
            "below it"},
           {"services:\n  web: {}\n",
            "compose.yaml:2: services.web: needs an image; add `image: ...`"},
           {"services:\n  \"a b\": {image: i}\n",
            "compose.yaml:2: services.a b: \"a b\" is not the name of a service"},
           {web("") + "volumes: {d: {driver_opt: {}}}\n",
            "compose.yaml:4: volumes.d.driver_opt: no such key; did you mean `driver_opts`?"},
           {web("") + "volumes: {d: {external: true, driver: x}}\n",
            "compose.yaml:4: volumes.d: it is external"},
           {web("    secrets: [w]\n") + "secrets: {w: {file: gone}}\n",
            "compose.yaml:5: secrets.w.file: /s/gone cannot be read: no such file"},
           {web("") + "secrets: {w: }\n", "compose.yaml:4: secrets.w: nothing says what is in it"},
           {web("    secrets: [w]\n") + "secrets: {w: {environment: NO}}\n",
            "compose.yaml:5: secrets.w.environment: variable NO is not set"},
           {web("") + "configs: {w: {content: a, file: b}}\n",
            "compose.yaml:4: configs.w: more than one thing says what is in it"},
           {web("  db:\n    image: d\n    profiles: [x]\n  app:\n    image: a\n    depends_on: "
                "[db]\n"),
            "compose.yaml:9: services.app.depends_on: depends on db, whose profile is not active; "
            "add --profile"},
       }) {
    INFO(yaml);
    const std::string wrong = Folder(yaml).wrong();
    INFO(wrong);
    CHECK(wrong.starts_with(words));
    CHECK(wrong.find('\n') == std::string::npos);
  }
  Folder gone("");
  gone.input.files = {"no.yaml"};
  CHECK(gone.wrong() == "no.yaml: cannot be read: no such file");
  Folder env(web(""));
  env.files["/s/.env"] = "A=1\nB B\n";
  CHECK(env.wrong() == "/s/.env:2: not NAME=VALUE");
}

TEST_CASE("wrong: what is no YAML is told where to look") {
  for (const auto& [yaml, words] : std::vector<std::pair<std::string, std::string>>{
           {"services:\n\tweb: x\n", "; line 2 is indented with a tab"},
           {web("    labels:\n      io.kith.schedule: */5 * * * *\n"), "* or @ in quotes"},
           {web("    labels:\n      io.kith.schedule: * * * * *\n    tty: true\n"),
            "* or @ in quotes"},
           {web("    labels:\n      io.kith.schedule: @daily\n"), "* or @ in quotes"},
           {web("    tty: [true\n"), "; look here and at the line before for its indentation"}}) {
    const std::string wrong = Folder(yaml).wrong();
    INFO(wrong);
    CHECK(wrong.starts_with("compose.yaml:"));
    CHECK(has(wrong, words));
  }
}

TEST_CASE("wrong: an x-kith that is misplaced or misspelt is not ignored silently") {
  const auto warned = [](const std::string& compose) {
    const Stack stack = stack_of(compose);
    return stack.warnings.empty() ? "" : stack.warnings.front();
  };
  CHECK(has(warned(web("    x-kith: {protect: true}\n")),
            "compose.yaml:4: services.web.x-kith: is ignored here; `x-kith` belongs at the top"));
  CHECK(has(warned(web("    deploy: {x-kith: {protect: true}}\n")), "is ignored here"));
  for (const std::string key : {"x-Kith", "x-kiht", "x-keith"})
    CHECK(has(warned(web(key + ": {protect: true}\n")), key + ": is ignored; did you mean"));
  for (const std::string key : {"X-Kith", "x_kith"})
    CHECK(has(Folder(web(key + ": {protect: true}\n")).wrong(), "did you mean `x-kith`?"));
  for (const char* own : {"x-kith: {protect: true}\n", "x-with: {a: b}\n", "x-kith-labels: {}\n"})
    CHECK(warned(web(own)) == "");
}

TEST_CASE("wrong: a snapshot label that misses its mount is not ignored silently") {
  const auto warned = [](const std::string& labels) {
    const Stack stack = stack_of(web("    volumes: [./a:/data, ./b:/data/films/]\n    " + labels));
    return stack.warnings.empty() ? "" : stack.warnings.front();
  };
  CHECK(has(warned("labels: {io.kith.snapshot: 'off:/data/tmp, live:/data/thumbs'}"),
            "live:/data/thumbs has no effect, because it is only a part of the mount /data;"));
  CHECK(has(warned("deploy: {labels: {io.kith.snapshot: 'live:/dta'}}"), "did you mean /data?"));
  CHECK(warned("labels: {io.kith.snapshot: 'off,live:/data/,off:/data/films,off:/var/cache'}") ==
        "");
}

TEST_CASE("wrong: everything is said at once, up to a bound") {
  const std::string two = Folder(web("    tty: x\n    imag: y\n")).wrong();
  CHECK(has(two, "compose.yaml:4: "));
  CHECK(has(two, "\ncompose.yaml:"));
  std::string many;
  for (int i = 0; i < 30; ++i) many += "    frob" + std::to_string(i) + "x: 1\n";
  CHECK(has(Folder(web(many)).wrong(), "\nand 10 more"));
}

TEST_CASE("wrong: a line of a value that an anchor brings is the anchor's") {
  const std::string wrong = Folder("x-p: &p\n  - \"x:y\"\n" + web("    ports: *p\n")).wrong();
  CHECK(wrong.starts_with("compose.yaml:2: services.web.ports[0]: \"x:y\" is not a port mapping"));
}

}  // namespace
}  // namespace kith::compose::test::wrong_test
