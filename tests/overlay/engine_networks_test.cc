#include "overlay/vxlan/engine_networks.h"

#include <doctest/doctest.h>

using namespace kith;

TEST_CASE("engine networks: what is asked for is what is read back") {
  HostNetwork network;
  network.id = "net1";
  network.name = "app";
  network.bridge = "kbrnet1";
  network.subnet = *Ipv4Prefix::parse("10.192.0.0/16");
  network.slice = *Ipv4Prefix::parse("10.192.3.0/24");
  network.mtu = 1450;
  const std::string body = create_body(network);
  for (const char* part :
       {R"("Gateway":"10.192.3.1")", R"("IPRange":"10.192.3.0/24")", R"("last":"10.192.3.255")",
        R"("io.kith.network":"net1")", R"("com.docker.network.bridge.name":"kbrnet1")"})
    CHECK_MESSAGE(body.find(part) != std::string::npos, part);
  // The engine shows what it was given.
  const std::string shown =
      R"([{"Id":"e2","Name":"other"},)" + body.substr(0, body.size() - 1) + R"(,"Id":"e1"}])";
  const auto networks = engine_networks(shown);
  REQUIRE(networks);
  REQUIRE(networks->size() == 1);
  CHECK(networks->front().engine_id == "e1");
  CHECK(networks->front().slice == network.slice);
  CHECK(networks->front().mtu == 1450);
  CHECK_FALSE(engine_networks("{}"));
}

TEST_CASE("engine networks: containers have their addresses, running or not") {
  const std::vector<EngineNetwork> ours = {{"e1", "app", "net1", {}, 1450}};
  const auto containers = host_containers(
      R"([{"Id":"c2","Names":["/box"],"State":"running","Labels":{},"NetworkSettings":{"Networks":{
            "app":{"NetworkID":"e1","IPAddress":"10.192.3.2","MacAddress":"02:42:0a:c0:03:02"},
            "bridge":{"NetworkID":"x","IPAddress":"172.17.0.2"}}}},
          {"Id":"c1","Names":["/web.1.t1"],"State":"exited","Labels":{"io.kith.task":"t1"},
           "NetworkSettings":{"Networks":{"app":{"NetworkID":"","IPAddress":"",
             "IPAMConfig":{"IPv4Address":"10.192.3.3"}}}}},
          {"Id":"c3","Names":["/else"],"State":"running","NetworkSettings":{"Networks":{
            "bridge":{"NetworkID":"x","IPAddress":"172.17.0.3"}}}}])",
      ours);
  REQUIRE(containers);
  REQUIRE(containers->size() == 2);
  const HostContainer& task = containers->at(0);
  CHECK(task.task_id == "t1");
  CHECK_FALSE(task.running);
  CHECK(task.attachments.at(0).address.text() == "10.192.3.3");
  CHECK(task.attachments.at(0).mac.text() == "02:42:0a:c0:03:03");
  HostContainer box = containers->at(1);
  add_names(R"({"Config":{"Hostname":"vault"},"NetworkSettings":{"Networks":{
      "app":{"NetworkID":"e1","IPAddress":"10.192.3.2","Aliases":["db"]},
      "bridge":{"NetworkID":"x","IPAddress":"172.17.0.2","Aliases":["not"]}}}})",
            ours, box);
  CHECK(box.hostname == "vault");
  CHECK(box.name == "box");
  CHECK(box.running);
  REQUIRE(box.attachments.size() == 1);
  CHECK(box.attachments[0].network == "net1");
  CHECK(box.attachments[0].aliases == std::vector<std::string>{"db"});
}

TEST_CASE("engine networks: which events make one look") {
  CHECK(concerns_networks(R"({"Type":"network","Action":"destroy","Actor":{}})"));
  CHECK(concerns_networks(
      R"({"Type":"container","Action":"create","Actor":{"Attributes":{"name":"box"}}})"));
  CHECK_FALSE(concerns_networks(
      R"({"Type":"container","Action":"die","Actor":{"Attributes":{"io.kith.task":"t"}}})"));
  CHECK(concerns_networks(
      R"({"Type":"container","Action":"destroy","Actor":{"Attributes":{"io.kith.task":"t"}}})"));
  CHECK_FALSE(concerns_networks("no json"));
}
