// Port ranges and the labels for networking, from a posted spec to the parsed one.

#include <doctest/doctest.h>

#include <string>

#include "api/port_ranges.h"
#include "api/validate/service_validate.h"
#include "base/json.h"
#include "state/ingress.h"
#include "state/service_spec.h"

namespace kith::network_options_test {
namespace {

/// Publishes `count` UDP ports from 10,000 one by one, as Docker's client does.
std::string posted_with(int count, const std::string& labels = "") {
  std::string ports;
  for (int port = 10'000; port < 10'000 + count; ++port)
    ports += std::string(ports.empty() ? "" : ",") + R"({"Protocol":"udp","TargetPort":)" +
             std::to_string(port) + R"(,"PublishedPort":)" + std::to_string(port) +
             R"(,"PublishMode":"ingress"})";
  return R"({"Name":"rtp","TaskTemplate":{"ContainerSpec":{"Image":"i"}},"Labels":{)" + labels +
         R"(},"EndpointSpec":{"Ports":[)" + ports + "]}}";
}

ServiceSpec accepted_spec(const std::string& posted) {
  const auto checked = check_new_service(posted, "");
  if (!checked) FAIL(checked.error().message);
  return *parse_service_spec(checked->json);
}

std::string refusal_of(const std::string& posted) {
  const auto checked = check_new_service(posted, "");
  return checked ? "accepted" : checked.error().message;
}

}  // namespace

TEST_CASE("ports: a range of 10,000 is stored as one entry, and listed in full") {
  const std::string posted = posted_with(10'000);
  const auto checked = check_new_service(posted, "");
  REQUIRE(checked);
  CHECK(checked->json.size() < 500);
  const bool same = Json::parse(unfold_ports(checked->json))["EndpointSpec"]["Ports"] ==
                    Json::parse(posted)["EndpointSpec"]["Ports"];
  CHECK(same);
  CHECK(accepted_spec(posted_with(256)).ports.size() == 256);
  CHECK(refusal_of(posted_with(36'001)).find("the limit is 36000") != std::string::npos);
}

TEST_CASE("ports: text that looks like a range stays text") {
  const std::string text = dump(
      Json{{"Env", R"({"KithCount":9,"TargetPort":1,"PublishedPort":1,"PublishMode":"ingress"})"}});
  CHECK(unfold_ports(text) == text);
}

TEST_CASE("ports: binding a part of a range splits it, and different addresses do not clash") {
  const ServiceSpec spec =
      accepted_spec(posted_with(1'000, R"("io.kith.port-addresses":"127.0.0.1:10100-10199/udp")"));
  REQUIRE(spec.ports.size() == 3);
  CHECK(spec.ports[0].published == 10'100);
  CHECK(spec.ports[0].count == 100);
  CHECK(spec.ports[0].addresses == std::vector<std::string>{"127.0.0.1"});
  CHECK(spec.ports[1].count + spec.ports[2].count == 900);
  PortSpec other{"udp", 1, 10'199, false};
  CHECK(clash(spec.ports[0], other));
  other.addresses = {"10.0.0.1"};
  CHECK_FALSE(clash(spec.ports[0], other));
}

TEST_CASE("network labels: a bad value is refused with the label's name") {
  for (const std::string label :
       {R"(io.kith.port-addresses":"127.0.0.1:9)",
        R"(io.kith.port-addresses":"localhost:10000/udp)", R"(io.kith.port-addresses":")",
        R"(io.kith.floating-ip":"10.0.0.1/24)", R"(io.kith.floating-ip":"fd00::1)",
        R"(io.kith.links":"db)", R"(io.kith.preserve-client-ip":"yes)"}) {
    const std::string refusal = refusal_of(posted_with(1, '"' + label + '"'));
    CAPTURE(refusal);
    CHECK(refusal.find(label.substr(0, label.find('"'))) != std::string::npos);
  }
}

}  // namespace kith::network_options_test
