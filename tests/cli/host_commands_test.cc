// The commands for a protected host, one of whose projects was left behind.

#include "base/json.h"
#include "scripted_agent.h"

namespace kith::host_commands_test {

using test::Said;

constexpr const char* kLeft = "mail was left on nas, which has its newest data";

Json member(const std::string& name, bool left) {
  const Json objection = {{"code", "project_left"}, {"text", kLeft}};
  return {{"name", name},
          {"unit", "host-nas"},
          {"protection", left ? "down" : "protected"},
          {"fate", left ? "left" : "protected"},
          {"data_on", left ? "nas" : "nuc"},
          {"containers", Json::array({name})},
          {"objections", left ? Json::array({objection}) : Json::array()}};
}

struct LeftAgent : test::ScriptedAgent {
  LeftAgent() {
    const Json host = {{"name", "host-nas"},
                       {"projects", Json::array({"mail", "wiki"})},
                       {"primary", "nuc"},
                       {"seen_from", "nuc"},
                       {"serving", true}};
    answers = {{"/kith/v1/projects", Json::array({member("mail", true), member("wiki", false)})},
               {"/kith/v1/hosts", Json::array({host})},
               {"/kith/v1/status", {{"node", "nuc"}, {"version", KITH_VERSION}}},
               {"/kith/v1/nodes", Json::array()},
               {"/kith/v1/health", Json::array()}};
  }
};

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

TEST_CASE_FIXTURE(LeftAgent, "left project: status warns, doctor fails, and eject refuses") {
  CHECK(has(run({"status"}).out, std::string("WARNING: ") + kLeft));
  const Said doctor = run({"doctor"});
  CHECK(doctor.status == 1);
  CHECK(has(doctor.out, std::string("FAULT  project  ") + kLeft));
  const Said eject = run({"eject", "--all", "--yes"});
  CHECK(eject.status == 1);
  CHECK(has(eject.error, kLeft));
}

TEST_CASE_FIXTURE(LeftAgent, "left project: a start on its copy says what is lost, and waits") {
  answers["/kith/v1/hosts/on-copy"] = {
      {"unit", "host-nas"}, {"projects", Json::array({"mail"})},
      {"node", "nuc"},      {"data_on", "nas"},
      {"age_ms", 720'000},  {"empty", Json::array({"/srv/attachments"})}};
  later_answers["/kith/v1/projects"] = Json::array({member("mail", false)});
  const Said said = run({"start", "--on-copy", "-p", "mail", "--yes"});
  CHECK(said.status == 0);
  for (const char* part :
       {"on the copy on nuc, which is 12 min old", "/srv/attachments. That starts empty",
        "The newer data on nas is no longer used", "mail runs on nuc."})
    CHECK_MESSAGE(has(said.out, part), said.out);
  CHECK(has(run({"start", "--on-copy", "mail"}).error, "Name it with `-p mail`"));
}

}  // namespace kith::host_commands_test
