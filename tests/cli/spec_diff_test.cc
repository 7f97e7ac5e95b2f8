#include "cli/spec_diff.h"

#include <doctest/doctest.h>

#include "base/json.h"

namespace kith {
namespace {

std::vector<std::string> diff(const char* before, const char* after) {
  return spec_diff(Json::parse(before), Json::parse(after));
}
using Lines = std::vector<std::string>;

TEST_CASE("spec diff: what says nothing is as if it were not there") {
  CHECK(diff(R"({"A":{},"B":[],"C":null,"D":"","E":false,"TaskTemplate":{"ForceUpdate":0}})", "{}")
            .empty());
  CHECK(diff("{}", R"({"Mode":{"Global":{}}})").empty());
  CHECK(diff(R"({"Replicas":1})", R"({"Replicas":0})") == Lines{"  Replicas: 1 -> 0"});
}

TEST_CASE("spec diff: a network's option counts even if it is empty") {
  CHECK(diff("{}", R"({"Options":{"encrypted":""}})") == Lines{R"(+ Options.encrypted: "")"});
}

TEST_CASE("spec diff: values, and what comes and goes, each by its path") {
  CHECK(diff(R"({"I":"a","Gone":1})", R"({"I":"b","New":true})") ==
        Lines{"- Gone: 1", "  I: \"a\" -> \"b\"", "+ New: true"});
  CHECK(diff(R"({"Args":["a","b"]})", R"({"Args":["b","a"]})") ==
        Lines{R"(  Args: ["a","b"] -> ["b","a"])"});
}

TEST_CASE("spec diff: variables, mounts and ports are told apart by what they are about") {
  CHECK(diff(R"({"C":{"Env":["A=1","B=2"]}})", R"({"C":{"Env":["B=3","A=1","C"]}})") ==
        Lines{"  C.Env[B]: \"2\" -> \"3\"", "+ C.Env[C]: unset"});
  CHECK(diff(R"({"C":{"Env":["DB_PASSWORD=old"]}})",
             R"({"C":{"Env":["DB_PASSWORD=new","api_key=x"]}})") ==
        Lines{"  C.Env[DB_PASSWORD]: (not shown)", "+ C.Env[api_key]: (not shown)"});
  CHECK(diff(R"({"Mounts":[{"Target":"/a","Source":"x"},{"Target":"/b","Source":"y"}]})",
             R"({"Mounts":[{"Target":"/b","Source":"y"},{"Target":"/a","Source":"z"}]})") ==
        Lines{"  Mounts[/a].Source: \"x\" -> \"z\""});
  CHECK(
      diff(
          R"({"Ports":[{"TargetPort":53,"Protocol":"tcp"}]})",
          R"({"Ports":[{"TargetPort":53,"Protocol":"tcp"},{"TargetPort":53,"Protocol":"udp"}]})") ==
      Lines{"+ Ports[53/udp].Protocol: \"udp\"", "+ Ports[53/udp].TargetPort: 53"});
  CHECK(diff(R"({"N":[{"Target":"a"},{"Target":"a","X":1}]})",
             R"({"N":[{"Target":"a"},{"Target":"a","X":2}]})") == Lines{"  N[a#2].X: 1 -> 2"});
}

TEST_CASE("spec diff: a long value is cut, and stays on its line") {
  const std::string line =
      diff("{}", (R"({"A":")" + std::string(500, 'x') + R"(\n"})").c_str()).at(0);
  CHECK(line.size() < 140);
  CHECK(line.find('\n') == std::string::npos);
}

TEST_CASE("spec diff: what changes behind what is shown is a change") {
  const std::string same(500, 'x');
  const auto lines =
      diff((R"({"A":")" + same + R"(1"})").c_str(), (R"({"A":")" + same + R"(2"})").c_str());
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].find("x1\"") != std::string::npos);
  CHECK(lines[0].find("x2\"") != std::string::npos);
  CHECK(lines[0].size() < 300);
}

TEST_CASE("spec diff: a label without a value is one, and so is an init that is switched off") {
  CHECK(diff("{}", R"({"Labels":{"swag":""}})") == Lines{"+ Labels.swag: \"\""});
  CHECK(diff(R"({"C":{"Labels":{"swag":""}}})", "{}") == Lines{"- C.Labels.swag: \"\""});
  CHECK(diff("{}", R"({"C":{"Init":false}})") == Lines{"+ C.Init: false"});
}

}  // namespace
}  // namespace kith
