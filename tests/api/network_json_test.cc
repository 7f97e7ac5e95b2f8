#include "api/network_json.h"

#include <doctest/doctest.h>

#include "base/json.h"
#include "state/ingress.h"

using namespace kith;

namespace {

NetworkEntry network(const std::string& name, bool attachable = true) {
  NetworkEntry entry;
  entry.doc.id = "0000000000000000000000" + name;
  entry.doc.name = name;
  entry.doc.attachable = attachable;
  entry.doc.subnet = *Ipv4Prefix::parse("10.192.0.0/16");
  entry.doc.gateway = entry.doc.subnet.at(1);
  return entry;
}

const std::vector<NetworkEntry>& networks() {
  static const std::vector<NetworkEntry> all = {network("app"), network("shut", false)};
  return all;
}

}  // namespace

TEST_CASE("network json: what a container asks for of overlay networks") {
  const auto none = wished_networks(R"({"HostConfig":{"NetworkMode":"bridge"}})", networks());
  REQUIRE(none);
  CHECK(none->empty());
  const auto shut = wished_networks(R"({"HostConfig":{"NetworkMode":"shut"}})", networks());
  REQUIRE_FALSE(shut);
  CHECK(shut.error().status == 403);
  const auto one = wished_networks(
      R"({"MacAddress":"02:42:00:00:00:09","hostconfig":{"networkmode":"app"},"NetworkingConfig":
          {"EndpointsConfig":{"app":{"Aliases":["db"],"IPAMConfig":{"IPv4Address":"10.192.1.9"}}}}})",
      networks());
  REQUIRE(one);
  REQUIRE(one->size() == 1);
  CHECK(one->front().address == Ipv4::parse("10.192.1.9"));
  CHECK(one->front().mac == Mac::parse("02:42:00:00:00:09"));
  CHECK(one->front().aliases == std::vector<std::string>{"db"});
}

TEST_CASE("network json: the engine is told its own names, and what was given") {
  const std::string id = networks()[0].doc.id;
  const Ipv4 address = *Ipv4::parse("10.192.1.2");
  const std::vector<Attachment> given = {{id, address, Mac::of(address), {}}};
  const auto body = parse_json(
      with_attachments(R"({"Image":"x","hostConfig":{"networkMode":")" + id + R"(","Memory":5,
          "Dns":["10.192.255.254","9.9.9.9"]},"NetworkingConfig":
          {"EndpointsConfig":{")" +
                           id + R"(":{"Aliases":["db"],"NetworkID":"old"},"other":{"X":1}}}})",
                       networks(), given, false, ApiVersion{43}));
  REQUIRE(body);
  CHECK((*body)["HostConfig"]["NetworkMode"] == "app");
  CHECK((*body)["HostConfig"]["Memory"] == 5);
  CHECK((*body)["HostConfig"]["Dns"] == Json::array({"10.192.255.254", "9.9.9.9"}));
  CHECK_FALSE((*body).contains("hostConfig"));
  CHECK((*body)["MacAddress"] == "02:42:0a:c0:01:02");
  const Json& endpoints = (*body)["NetworkingConfig"]["EndpointsConfig"];
  CHECK(endpoints["other"]["X"] == 1);
  CHECK(endpoints["app"]["Aliases"][0] == "db");
  CHECK(endpoints["app"]["IPAMConfig"]["IPv4Address"] == "10.192.1.2");
  CHECK(endpoints["app"]["MacAddress"] == "02:42:0a:c0:01:02");
  CHECK_FALSE(endpoints["app"].contains("NetworkID"));
  const auto connect =
      parse_json(with_attachments(R"({"Container":"c"})", networks(), given, true, ApiVersion{43}));
  REQUIRE(connect);
  CHECK((*connect)["EndpointConfig"]["IPAMConfig"]["IPv4Address"] == "10.192.1.2");
}

TEST_CASE("network json: from API 1.44 only the endpoint carries the MAC address") {
  const std::string posted =
      R"({"MacAddress":"02:00:00:00:00:07","HostConfig":{"NetworkMode":"app"}})";
  const std::vector<Attachment> given = {
      {networks()[0].doc.id, *Ipv4::parse("10.192.1.2"), *Mac::parse("02:00:00:00:00:07"), {}}};
  const auto body = parse_json(with_attachments(posted, networks(), given, false, ApiVersion{44}));
  REQUIRE(body);
  CHECK_FALSE(body->contains("MacAddress"));
  CHECK((*body)["NetworkingConfig"]["EndpointsConfig"]["app"]["MacAddress"] == "02:00:00:00:00:07");
}

TEST_CASE("network json: a prune of local networks honours labels, age and time zones") {
  const std::string unused = R"([
      {"Name":"old","Created":"2024-01-01T13:00:00.123456789+02:00"},
      {"Name":"new","Created":"2024-01-01T11:00:00-01:30"},
      {"Name":"kept","Created":"2020-01-01T00:00:00Z","Labels":{"keep":""}},
      {"Name":"overlay","Created":"2020-01-01T00:00:00Z","Labels":{"io.kith.network":"x"}},
      {"Name":"template","Created":"2020-01-01T00:00:00Z","ConfigOnly":true}])";
  const auto choose = [&](const char* filters) {
    return prunable_local_networks(unused, *Filters::parse(filters), {});
  };
  const auto chosen = choose(R"({"label!":["keep"],"until":["2024-01-01T12:00:00Z"]})");
  REQUIRE(chosen);
  REQUIRE(chosen->size() == 1);
  CHECK(chosen->front().name == "old");
  CHECK_FALSE(choose(R"({"label!":["keep"],"until":["soon"]})"));
  CHECK_FALSE(choose(R"({"label!":["keep"],"name":["old"]})"));
}

TEST_CASE("network json: a spec holds ids of overlay networks and names of others") {
  const auto named = name_networks(
      R"({"TaskTemplate":{"Networks":[{"Target":"app","Aliases":["x"]},{"Target":"mine"}]}})",
      networks());
  const auto spec = parse_json(named.spec_json);
  REQUIRE(spec);
  CHECK((*spec)["TaskTemplate"]["Networks"][0]["Target"] == networks()[0].doc.id);
  CHECK((*spec)["TaskTemplate"]["Networks"][0]["Aliases"][0] == "x");
  CHECK(named.local == std::vector<std::string>{"mine"});
}

TEST_CASE("network json: containers show the cluster's ids, and are found by them") {
  const std::string id = networks()[0].doc.id;
  const std::string one =
      R"({"NetworkSettings":{"Networks":{"app":{"NetworkID":"e"},"bridge":{"NetworkID":"b"}}}})";
  const std::string ours = R"({"NetworkSettings":{"Networks":{"app":{"NetworkID":")" + id +
                           R"("},"bridge":{"NetworkID":"b"}}}})";
  CHECK(with_network_ids(one, networks()) == ours);
  CHECK(with_network_ids("[" + one + ",{}]", networks()) == "[" + ours + ",{}]");
  CHECK(with_network_ids("{", networks()) == "{");
  CHECK(with_network_names(R"({"network":[")" + id + R"("]})", networks()) ==
        R"({"network":[")" + id + R"(","app"]})");
  CHECK(with_network_names(R"({"network":{")" + id + R"(":true}})", networks()) ==
        R"({"network":{")" + id + R"(":true,"app":true}})");
  CHECK_FALSE(with_network_names(R"({"status":["running"]})", networks()));
}

TEST_CASE("network json: a prune takes what its filters leave, and never the ingress") {
  std::vector<NetworkEntry> all = {network("new"), network("kept"), network("old")};
  all[0].doc.created = WallTime{90'000};
  all[1].doc.labels = {{"keep", "yes"}};
  all.push_back(network("ingress"));
  all.back().doc.id = kIngressId;
  const auto left = [&](const std::string& filters) {
    std::string names;
    for (const NetworkEntry& one :
         prunable_networks(all, *Filters::parse(filters), WallTime{100'000}))
      names += one.doc.name + " ";
    return names;
  };
  CHECK(left("") == "new kept old ");
  CHECK(left(R"({"label":["keep"]})") == "kept ");
  CHECK(left(R"({"label!":["keep=yes"]})") == "new old ");
  CHECK(left(R"({"until":["30s"]})") == "kept old ");
  CHECK(left(R"({"until":["whenever"]})").empty());
  CHECK(left(R"({"bogus":["1"]})").empty());
}

TEST_CASE("network json: the list has no networks of the engine's that stand behind ours") {
  const auto merged = merged_networks(
      R"([{"Name":"bridge","Id":"b"},{"Name":"app","Id":"e","Labels":{"io.kith.network":"x"}}])",
      networks());
  REQUIRE(merged);
  const auto list = parse_json(*merged);
  REQUIRE(list);
  REQUIRE(list->size() == 3);
  CHECK((*list)[0]["Id"] == networks()[0].doc.id);
  CHECK((*list)[2]["Name"] == "bridge");
  CHECK_FALSE(merged_networks("{}", networks()));
}
