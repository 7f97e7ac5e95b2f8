// Files as a whole: names, profiles, anchors, extends, order.

#include "fixture.h"

namespace kith::compose::test {
namespace {

std::vector<std::string> names(const Stack& stack) {
  std::vector<std::string> out;
  for (const StackService& service : stack.services) out.push_back(service.key);
  return out;
}

using Names = std::vector<std::string>;

TEST_CASE("compose: a stack's name is given, else the file's, else its folder's") {
  Folder folder("name: of-file\n" + web(""));
  CHECK(folder.good().name == "s");
  folder.input.name.clear();
  CHECK(folder.good().name == "of-file");
  folder.files["/s/compose.yaml"] = web("");
  folder.input.environment["COMPOSE_PROJECT_NAME"] = "of-env";
  CHECK(folder.good().name == "of-env");
  folder.input.environment.clear();
  folder.input.files = {"sub/My Stack/compose.yaml"};
  folder.files["/s/sub/My Stack/compose.yaml"] = web("");
  CHECK(folder.good().name == "mystack");
  folder.input.name = "bad name";
  CHECK(has(folder.wrong(), "\"bad name\" is not a valid stack name"));
}

TEST_CASE("compose: COMPOSE_PROFILES switches parts on where nobody names any") {
  Folder folder(web("") + "  more:\n    image: m\n    profiles: [office]\n");
  CHECK(names(folder.good()) == Names{"web"});
  folder.input.environment["COMPOSE_PROFILES"] = "office,other";
  CHECK(names(folder.good()) == Names{"more", "web"});
  folder.input.profiles = {"other"};
  CHECK(names(folder.good()) == Names{"web"});
}

TEST_CASE("compose: anchors, merge keys and x- fields") {
  const Stack stack = stack_of(
      "x-base: &base\n  image: nginx\n  labels: &labels {a: 1, b: 2}\n  restart: always\n"
      "x-more: &more {image: redis, tty: true}\n"
      "services:\n"
      "  one:\n    <<: *base\n    labels: {<<: *labels, b: 3}\n    x-mine: {anything: [goes]}\n"
      "  two:\n    <<: [*base, *more]\n  three: *base\n");
  CHECK(names(stack) == Names{"one", "three", "two"});
  const Json& one = stack.services[0].spec["TaskTemplate"]["ContainerSpec"];
  CHECK(one["Labels"]["a"] == "1");
  CHECK(one["Labels"]["b"] == "3");
  const Json& two = stack.services[2].spec["TaskTemplate"]["ContainerSpec"];
  CHECK(two["Image"] == "nginx");
  CHECK(two["TTY"] == true);
}

TEST_CASE("compose: each item of a list counts as one value") {
  const auto list = [](int items) {
    std::string out = "x-list: [x";
    for (int i = 1; i < items; ++i) out += ",x";
    return out + "]\n" + web("");
  };
  CHECK(has(Folder(list(49'900) + "bogus: 1\n").wrong(), "bogus"));
  CHECK(
      has(Folder(list(50'000)).wrong(), "x-list[49998]: the project's files have more than 50000"));
}

TEST_CASE("compose: a CR by itself ends a line") {
  CHECK(has(Folder("# old\rservices:\r  web:\r    image: a\r    bogus: 1\r").wrong(),
            ":5: services.web.bogus"));
}

TEST_CASE("compose: an anchor bomb is found before it goes off") {
  std::string bomb = "x-a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n";
  for (int i = 1; i < 12; ++i) {
    const std::string last = "*a" + std::to_string(i - 1);
    bomb += "x-a" + std::to_string(i) + ": &a" + std::to_string(i) + " [" + last;
    for (int k = 0; k < 9; ++k) bomb += "," + last;
    bomb += "]\n";
  }
  CHECK(has(Folder(bomb + web("")).wrong(), "more than 50000 values, counting each use"));
  CHECK(has(Folder("x-a: &a [*a]\n" + web("")).wrong(), "nested more than 64 deep"));
  std::string text =
      "x-t: &t \"" + std::string(900'000, 'x') + "\"\nx-u: [*t,*t,*t,*t,*t,*t,*t,*t,*t,*t]\n";
  CHECK(has(Folder(text + web("")).wrong(), "more than 8 MiB of text"));
  std::string deep = "x-d: ";
  for (int i = 0; i < 2000; ++i) deep += "[";
  const std::string too_deep = Folder(deep + "\n").wrong();
  INFO(too_deep);
  CHECK(too_deep == "compose.yaml: nested too deep to be read");
}

TEST_CASE("compose: profiles switch services on") {
  Folder folder(
      web("  debug:\n    image: d\n    profiles: [dev, test]\n  always:\n    image: a\n    "
          "profiles: []\n"));
  CHECK(names(folder.good()) == Names{"always", "web"});
  folder.input.profiles = {"test"};
  CHECK(names(folder.good()) == Names{"always", "debug", "web"});
  folder.input.profiles = {"*"};
  CHECK(names(folder.good()) == Names{"always", "debug", "web"});
}

TEST_CASE("compose: a service also waits for what its migration needs") {
  const Stack stack = stack_of(
      "services:\n"
      "  app: {image: i, depends_on: {migrate: {condition: service_completed_successfully}}}\n"
      "  migrate: {image: i, depends_on: {db: {condition: service_healthy}}}\n"
      "  db: {image: i}\n");
  CHECK(stack.services[2].spec["Labels"]["kith.depends-on"] == "s_db:healthy,s_migrate:completed");
}

TEST_CASE("compose: what one depends on stands before it") {
  const Stack stack = stack_of(
      "services:\n"
      "  a: {image: i, depends_on: [b]}\n"
      "  b: {image: i, depends_on: {c: {condition: service_healthy}, d: {condition: "
      "service_completed_successfully}}}\n"
      "  c: {image: i}\n"
      "  d: {image: i}\n"
      "  e: {image: i, depends_on: {gone: {condition: service_started, required: false}}}\n");
  CHECK(names(stack) == Names{"c", "d", "b", "a", "e"});
  CHECK(stack.services[2].depends_on.at("c") == Condition::kHealthy);
  CHECK(stack.services[2].depends_on.at("d") == Condition::kCompleted);
  CHECK(stack.services[1].spec["TaskTemplate"]["RestartPolicy"]["Condition"] == "on-failure");
  CHECK(stack.services[1].spec["Labels"][kRestartLabel] == "unless-completed");
  CHECK_FALSE(stack.services[0].spec["TaskTemplate"].contains("RestartPolicy"));
  CHECK(stack.services[3].depends_on.at("b") == Condition::kStarted);
  CHECK(stack.services[2].spec["Labels"]["kith.depends-on"] == "s_c:healthy,s_d:completed");
  CHECK(stack.services[3].spec["Labels"]["kith.depends-on"] == "s_b");
  CHECK_FALSE(stack.services[4].spec["Labels"].contains("kith.depends-on"));
}

TEST_CASE("compose: .env, the environment before it, and env files") {
  Folder folder(
      web("    hostname: $FROM_ENV-$BOTH\n    env_file: [a.env, {path: none.env, required: false}, "
          "{path: raw.env, format: raw}]\n"
          "    environment: {OVER: mine}\n"));
  folder.files["/s/.env"] = "FROM_ENV=file\nBOTH=file\n";
  folder.input.environment["BOTH"] = "shell";
  folder.files["/s/a.env"] = "OVER=theirs\nA=\"x $BOTH\"\n";
  folder.files["/s/raw.env"] = "R='$x'\n";
  const Stack stack = folder.good();
  const Json& container = stack.services[0].spec["TaskTemplate"]["ContainerSpec"];
  CHECK(container["Hostname"] == "file-shell");
  CHECK(container["Env"].dump() == R"(["A=x shell","OVER=mine","R='$x'"])");
  CHECK(stack.warnings.empty());
}

TEST_CASE(
    "compose: a variable that nothing sets is warned of, a missing one that must be is a fault") {
  const Stack stack = stack_of(web("    hostname: x$NO\n"));
  REQUIRE(stack.warnings.size() == 1);
  CHECK(stack.warnings[0] ==
        "compose.yaml:4: services.web.hostname: variable NO is not set, so it is replaced with an "
        "empty string");
  CHECK(Folder(web("    hostname: ${NO:?who}\n")).wrong() ==
        "compose.yaml:4: services.web.hostname: variable NO is missing: who; set it "
        "in the environment or in .env");
}

TEST_CASE("compose: a service extends another, of this file or another") {
  Folder folder(
      "services:\n"
      "  web:\n    extends: {service: base}\n    environment: {B: mine}\n"
      "  far:\n    extends: {file: other/base.yaml, service: base}\n    image: mine\n"
      "  base:\n    extends: root\n    environment: [A=1, B=2]\n    profiles: [never]\n"
      "  root:\n    image: nginx\n    profiles: [never]\n");
  folder.files["/s/other/base.yaml"] =
      "services:\n  base:\n    image: theirs\n    volumes: [./d:/d]\n";
  folder.input.profiles = {"*"};
  const Stack stack = folder.good();
  const auto find = [&](const std::string& key) {
    for (const StackService& one : stack.services)
      if (one.key == key) return one.spec["TaskTemplate"]["ContainerSpec"];
    FAIL("no service " << key);
    return Json();
  };
  CHECK(find("web")["Image"] == "nginx");
  CHECK(find("web")["Env"].dump() == R"(["A=1","B=mine"])");
  CHECK(find("far")["Image"] == "mine");
  CHECK(find("far")["Mounts"][0]["Source"] == "/s/other/d");
  CHECK(has(Folder("services:\n  a: {extends: b}\n  b: {extends: a}\n").wrong(),
            "services extend each other without an end"));
  CHECK(has(Folder("services:\n  web: {extends: bas}\n  base: {image: i}\n").wrong(),
            "compose.yaml:2: services.web.extends: \"bas\" is not declared under services; did you "
            "mean base?"));
}

TEST_CASE("compose: a repeated port range counts once, and overlapping ones have a limit") {
  std::string repeated = "    ports:\n";
  std::string overlapping = repeated;
  for (int i = 0; i < 2'000; ++i) {
    const std::string range = "10000-" + std::to_string(30'000 + i);
    repeated += "      - 10000-30000:10000-30000\n";
    overlapping += "      - " + range + ":" + range + "\n";
  }
  CHECK(spec_of(repeated)["EndpointSpec"]["Ports"].size() == 1);
  CHECK(Folder(web(overlapping)).wrong().find("more than 150000 ports") != std::string::npos);
}

TEST_CASE("compose: ports keep their addresses, and a long range stays a range") {
  const Json bound =
      spec_of("    ports: ['127.0.0.1:80:80', '[::1]:80:80', '127.0.0.1::53/udp']\n");
  CHECK(bound["EndpointSpec"]["Ports"].size() == 2);
  CHECK(bound["Labels"]["io.kith.port-addresses"] == "127.0.0.1::53/udp,127.0.0.1:80,[::1]:80");
  for (const std::string any : {":8080:80", "[::]:8080:80', '0.0.0.0:8080:80"})
    CHECK(spec_of("    ports: ['" + any + "']\n") == spec_of("    ports: ['8080:80']\n"));
  const Json families = spec_of("    ports: ['0.0.0.0:80:80', '[::1]:80:80', '[::0]:81:80']\n");
  CHECK(families["Labels"]["kith.port-families"] == "0.0.0.0:80,[::1]:80,[::]:81");
  CHECK_FALSE(families["Labels"].contains("io.kith.port-addresses"));
  const Json range =
      spec_of("    ports: ['50000-50300:50000-50300/udp']\n")["EndpointSpec"]["Ports"];
  REQUIRE(range.size() == 1);
  CHECK(range[0]["KithCount"] == 301);
}

TEST_CASE("compose: only what needs action is warned of") {
  const std::string bridge = "networks: {default: {driver: bridge}}\n";
  CHECK(
      stack_of(web("    container_name: c\n    build: .\n    links: [db]\n    expose: [80]\n"
                   "    mem_swappiness: 1\n    volumes: ['/a:/a:z']\n    command: sleep 600 &\n") +
               bridge)
          .warnings.empty());
  for (const auto& [lines, words] : std::vector<std::pair<std::string, std::string>>{
           {"networks: {default: {enable_ipv6: true}}\n", "containers get only IPv4"},
           {"networks: {default: {driver: macvlan}}\n", "has no ip_range"},
           {"    command: a && b\n", "command: everything from the first & on is dropped"},
           {"    environment: {UMASK: 022}\n", "UMASK: is read as a number and changes"},
           {"    volumes: ['/a:/b:rx']\n", "mode rx is ignored"},
           {"    volumes: [{type: bind, source: /a, target: /b, tmpfs: {size: 1}}]\n",
            "tmpfs: is ignored"},
           {"    deploy: {mode: global, replicas: 2}\n", "replicas: is ignored"},
           {"    network_mode: host\n    ports: ['81:80']\n", "ports: is ignored"},
           {"networks: {default: {driver_opts: {com.docker.network.bridge.name: b}}}\n",
            "bridge.name: is ignored"}}) {
    const Stack stack = stack_of(web(lines));
    REQUIRE_MESSAGE(stack.warnings.size() == 1, lines);
    CHECK_MESSAGE(has(stack.warnings[0], words), stack.warnings[0]);
  }
}

TEST_CASE("compose: a key that is no name in Docker is an alias, and the name is made from it") {
  const std::string lengthy(70, 'x');
  const Stack stack = stack_of("services: {search.node: {image: i}, " + lengthy + ": {image: i}}");
  CHECK(stack.services[0].name == "s_search-node");
  CHECK(stack.services[0].spec["TaskTemplate"]["Networks"][0]["Aliases"][0] == "search.node");
  CHECK(stack.services[1].name.size() == 63);
  CHECK(has(Folder("services: {a.b: {image: i}, a-b: {image: i}}").wrong(),
            "would both be named s_a-b"));
}

TEST_CASE("compose: volumes_from mounts the other service's volumes, unless they have no name") {
  const std::string taker =
      "services:\n  a: {image: i, volumes_from: ['b:ro'], volumes: [/own:/y]}\n";
  const Stack stack = stack_of(taker + "  b: {image: i, volumes: [d:/x, /h:/y]}\nvolumes: {d: }\n");
  REQUIRE(names(stack) == Names{"b", "a"});
  const Json& mounts = stack.services[1].spec["TaskTemplate"]["ContainerSpec"]["Mounts"];
  REQUIRE(mounts.size() == 2);
  CHECK(mounts[0]["Source"] == "s_d");
  CHECK(mounts[0]["ReadOnly"] == true);
  CHECK(mounts[1]["Source"] == "/own");
  CHECK(
      has(Folder(taker + "  b: {image: i, volumes: [/x]}\n").wrong(), "anonymous volumes cannot"));
  CHECK(has(Folder(taker + "  b: {image: i, volumes_from: [a]}\n").wrong(), "from each other"));
}

TEST_CASE("compose: only used secrets are read, and one too large to replicate is mounted") {
  Folder folder(web("    secrets: [big]\n") +
                "secrets: {big: {file: big}, unused: {file: gone}}\n");
  folder.files["/s/big"] = std::string(600'000, 'x');
  const Stack stack = folder.good();
  CHECK(stack.secrets.empty());
  CHECK(stack.services[0].spec["TaskTemplate"]["ContainerSpec"]["Mounts"].dump() ==
        R"([{"Type":"bind","Source":"/s/big","Target":"/run/secrets/big","ReadOnly":true}])");
  CHECK(has(stack.warnings.at(0), "/s/big is larger than 500 KiB"));
}

}  // namespace
}  // namespace kith::compose::test
