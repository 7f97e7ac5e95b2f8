#include "state/features.h"

#include <doctest/doctest.h>

using namespace kith;

namespace {

constexpr const char* kWriter = R"({"shared_writer":{}})";

Features required_after(const char* body, std::string_view before) {
  return required_features(with_required_features("service/a", body, before));
}

}  // namespace

TEST_CASE("features: a service requires a recent feature while it uses it") {
  const std::string stored = with_required_features("service/a", kWriter, "");
  CHECK(required_features(stored) == Features{"shared-writers"});
  CHECK(required_after(R"({"requires":["shared-writers"],"spec":{}})", stored).empty());
  CHECK(with_required_features("config/a", kWriter, "") == kWriter);
}

TEST_CASE("features: the names that 0.6.0 has listed stay, and all of them are announced") {
  const char* listed = R"({"requires":["image-pin","projects"],"spec":{}})";
  CHECK(with_required_features("service/a", listed, listed) == listed);
  CHECK(required_after(R"({"requires":["image-pin"],"shared_writer":{}})", listed) ==
        Features{"image-pin", "shared-writers"});
  CHECK(required_features(with_required_features("copies/a", R"({"a":1})", "")) ==
        Features{"volume-copies"});
  const Features own = own_capabilities().features;
  CHECK(missing_features(own, recent_features(own)).size() == 31);
}

TEST_CASE("features: templates with logic need agents that expand them") {
  const auto of_container = [](const std::string& spec, const std::string& members) {
    return required_after(
        ("{\"" + spec + R"(":{"TaskTemplate":{"ContainerSpec":{)" + members + "}}}}").c_str(), "");
  };
  const Features logic = {"template-logic"};
  CHECK(of_container("spec", R"("Env":["A={{.Task.Slot}}"],"Args":["{{len `a`}}"])").empty());
  CHECK(of_container("spec", R"("Env":["A={{len `a`}}"])") == logic);
  CHECK(of_container("previous", R"("Hostname":"{{$.Task.Slot}}")") == logic);
  CHECK(of_container("spec", R"("Mounts":[{"VolumeOptions":{"Labels":{"a":"{{.Node}}"}}}])") ==
        logic);
  for (const char* key : {"secret/a", "config/a"}) {
    const auto of_data = [&](const std::string& members, std::string_view text) {
      return required_features(with_required_features(
          key, "{" + members + R"("data":")" + to_base64(as_bytes(text)) + "\"}", ""));
    };
    CHECK(of_data(R"("templating":"golang",)", "{{if 1}}{{end}}") == logic);
    CHECK(of_data(R"("templating":"golang",)", "{{env `A`}}").empty());
    CHECK(of_data("", "{{if 1}}{{end}}").empty());
  }
}

TEST_CASE("features: a use that an earlier release has stored stays editable beside its agents") {
  CHECK(required_after(kWriter, kWriter).empty());
}

TEST_CASE("features: only the top-level list counts, and a malformed one is never satisfied") {
  CHECK(required_features(R"({"labels":{"requires":"x"}})").empty());
  CHECK(required_features(R"({"labels":{"a":1,"requires":["x"]}})").empty());
  CHECK(required_features(R"({"requires":["x"],"z":["a","requires"]})") == Features{"x"});
  CHECK(
      required_features(R"({"a": "requires", "b\"{": ["requires"], "requires": ["x"], "z": 1})") ==
      Features{"x"});
  for (const char* body : {R"({"requires":"x"})", R"({"requires":[1]})", R"({"requires":[""]})"})
    CHECK_FALSE(missing_features(required_features(body), own_capabilities().features).empty());
}

TEST_CASE("features: a greeting is decoded within its limits") {
  Greeting greeting{"n1", own_capabilities(), {"a"}};
  const auto decoded = decode_greeting(encode(greeting));
  REQUIRE(decoded);
  CHECK(decoded->capabilities == own_capabilities());
  CHECK(decoded->in_use == Features{"a"});
  greeting.in_use.resize(kMaxFeatures + 1, "a");
  CHECK_FALSE(decode_greeting(encode(greeting)));
}
