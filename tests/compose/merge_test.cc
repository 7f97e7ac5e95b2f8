// Override files, by Compose's rules.

#include "fixture.h"

namespace kith::compose::test::merge_test {
namespace {

Json container(const Stack& stack) {
  return stack.services.at(0).spec["TaskTemplate"]["ContainerSpec"];
}

Stack merged(const std::string& base, const std::string& over) {
  Folder folder(web(base));
  folder.input.files = {"compose.yaml", "over.yaml"};
  folder.files["/s/over.yaml"] = "services:\n  web:\n" + over;
  return folder.good();
}

TEST_CASE("override: values are replaced, groups joined, names put over names") {
  CHECK(container(merged("    hostname: a\n", "    hostname: b\n"))["Hostname"] == "b");
  CHECK(container(merged("    hostname: a\n", "    tty: true\n"))["Hostname"] == "a");
  CHECK(container(merged("    environment: [A=1, B=2]\n", "    environment: {B: 3, C: 4}\n"))["Env"]
            .dump() == R"(["A=1","B=3","C=4"])");
  CHECK(container(merged("    labels: {a: 1}\n", "    labels: [a=2]\n"))["Labels"]["a"] == "2");
  CHECK(container(merged("    command: a b\n", "    command: [c]\n"))["Args"].dump() == R"(["c"])");
  CHECK(container(merged("    entrypoint: [a, b]\n", "    entrypoint: [c]\n"))["Command"].dump() ==
        R"(["c"])");
  CHECK(container(merged("    healthcheck: {test: [CMD, a], retries: 2}\n",
                         "    healthcheck: {test: [CMD, b]}\n"))["Healthcheck"]
            .dump() == R"({"Test":["CMD","b"],"Retries":2})");
  CHECK(container(merged("    extra_hosts: [\"a:1.1.1.1\"]\n",
                         "    extra_hosts: {a: 2.2.2.2}\n"))["Hosts"]
            .dump() == R"(["1.1.1.1 a","2.2.2.2 a"])");
  CHECK(container(merged("    environment: {HOME: x}\n", "    environment: [HOME]\n"))["Env"]
            .dump() == R"(["HOME=/home/me"])");
  CHECK(merged("    logging: {driver: a, options: {b: c}}\n", "    logging: {driver: d}\n")
            .services[0]
            .spec["TaskTemplate"]["LogDriver"]
            .dump() == R"({"Name":"d"})");
  const StackBuild build = merged("    build: ./a\n", "    build: {args: [A=1]}\n").builds.at(0);
  CHECK(build.context == "/s/a");
  CHECK(build.options == std::vector<std::string>{"--build-arg=A=1"});
  CHECK(container(merged("    dns: 1.1.1.1\n", "    dns: [2.2.2.2]\n"))["DNSConfig"]["Nameservers"]
            .size() == 2);
  const Stack deploy = merged("    deploy: {replicas: 2, labels: [a=1]}\n",
                              "    deploy: {replicas: 3, labels: {b: 2}}\n");
  CHECK(deploy.services[0].spec["Mode"]["Replicated"]["Replicas"] == 3);
  CHECK(deploy.services[0].spec["Labels"]["a"] == "1");
  CHECK(deploy.services[0].spec["Labels"]["b"] == "2");
}

TEST_CASE("override: what is one thing in two spellings stands once") {
  const Json ports = merged("    ports: [\"80:80\", \"53:53/udp\"]\n",
                            "    ports: [{target: 80, published: 80, mode: host}, \"81:81\"]\n")
                         .services[0]
                         .spec["EndpointSpec"]["Ports"];
  REQUIRE(ports.size() == 3);
  CHECK(ports[1]["PublishMode"] == "host");
  const Json mounts =
      container(merged("    volumes: [/a:/x, /b:/y]\n", "    volumes: [/c:/x:ro]\n"))["Mounts"];
  REQUIRE(mounts.size() == 2);
  CHECK(mounts[0]["Source"] == "/c");
  CHECK(merged("    devices: [/dev/a:/dev/x]\n", "    devices: [/dev/b:/dev/x]\n")
            .services[0]
            .spec["Labels"]["io.kith.devices"] == "/dev/b:/dev/x");
  CHECK(container(merged("    cap_add: [A]\n", "    cap_add: [A, B]\n"))["CapabilityAdd"].size() ==
        2);
}

TEST_CASE("override: !reset takes away, !override replaces") {
  CHECK_FALSE(
      container(merged("    volumes: [/a:/x]\n", "    volumes: !reset []\n")).contains("Mounts"));
  CHECK(container(merged("    environment: {A: 1}\n", "    environment: !override {B: 2}\n"))["Env"]
            .dump() == R"(["B=2"])");
}

TEST_CASE("override: further services, and networks of services") {
  Folder folder(web("    networks: [front]\n") + "networks: {front: , back: }\n");
  folder.input.files = {"compose.yaml", "over.yaml"};
  folder.files["/s/over.yaml"] =
      "services:\n  web: {networks: {back: {aliases: [b]}}}\n  db: {image: d}\n";
  const Stack stack = folder.good();
  REQUIRE(stack.services.size() == 2);
  CHECK(stack.services[1].spec["TaskTemplate"]["Networks"].size() == 2);
  folder.files["/s/over.yaml"] = "services:\n  web: {imag: x}\n";
  CHECK(has(folder.wrong(), "over.yaml:2: services.web.imag: no such key; did you mean `image`?"));
}

}  // namespace
}  // namespace kith::compose::test::merge_test
