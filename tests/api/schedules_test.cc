#include <doctest/doctest.h>

#include "api/schedules/schedule_status.h"
#include "api/validate/service_validate.h"
#include "base/json.h"
#include "fake_cluster.h"
#include "schedules/service_schedule.h"

namespace kith::schedules_test {

using namespace std::chrono_literals;

std::string spec_with(const std::string& labels, bool of_container = false,
                      const std::string& mode = R"("Replicated":{})") {
  return R"({"Name":"dump","Mode":{)" + mode + R"(},"Labels":{)" + (of_container ? "" : labels) +
         R"(},"TaskTemplate":{"ContainerSpec":{"Image":"i","Labels":{)" +
         (of_container ? labels : "") + "}}}}";
}
const std::string kHourly = R"("io.kith.schedule":"@hourly")";

TEST_CASE("schedules: bad labels are refused with their cause, in either place") {
  const auto refused = [](const std::string& spec, const std::string& words) {
    const auto checked = check_new_service(spec, "made_up");
    REQUIRE_MESSAGE(!checked, spec);
    CHECK_MESSAGE(checked.error().message.find(words) != std::string::npos,
                  checked.error().message);
  };
  for (const bool of_container : {false, true}) {
    const std::string good =
        spec_with(kHourly + R"(,"io.kith.timezone":"Asia/Tokyo")", of_container);
    CHECK(check_new_service(good, "made_up").has_value());
    for (const auto& [labels, words] : std::vector<std::pair<std::string, std::string>>{
             {R"("io.kith.schedule":"0 24 * * *")", "hour '24'"},
             {R"("io.kith.schedule":"")", "is empty"},
             {R"("io.kith.shedule":"@daily")", "did you mean io.kith.schedule?"},
             {R"("io.kith.schedule-exec":"true")", "no effect without"},
             {kHourly + R"(,"io.kith.schedule-command":"true")", "no such label"},
             {kHourly + R"(,"io.kith.schedule-exec":"")", "is empty"},
             {kHourly + R"(,"io.kith.schedule-exec":"[\"a\", 1]")", "list of strings"},
             {kHourly + R"(,"io.kith.timezone":"Mars/Olympus")", "'Mars/Olympus'"},
             {kHourly + R"(,"io.kith.schedule-timeout":"10")", "'10' must be a time"},
             {kHourly + R"(,"io.kith.schedule-user":"33")", "needs io.kith.schedule-exec"}})
      refused(spec_with(labels, of_container), words);
  }
  refused(spec_with(kHourly, false, R"("Global":{})"), "Use one replica");
  refused(spec_with(kHourly, false, R"("Replicated":{"Replicas":2})"), "Use one replica");
  refused(spec_with(kHourly, false, R"("ReplicatedJob":{})"), "Remove the mode");
}

TEST_CASE("schedules: a command is for the shell unless it is a list") {
  const auto command = [](const std::string& text) {
    ServiceSpec spec;
    spec.schedule = {"@daily", {}, text, {}, {}};
    return service_schedule(spec, {}).value().command;
  };
  CHECK(command(R"([ "php", "a b" ])") == std::vector<std::string>{"php", "a b"});
  for (const std::string text : {"php a", "[ -e f ] && x", R"([ "$A" = 1 ] && x)"})
    CHECK(command(text) == std::vector<std::string>{"/bin/sh", "-c", text});
}

TEST_CASE("schedules: a failed, lost or overdue run is a fault, and its output stays private") {
  Loop loop;
  test::FakeCluster cluster(loop);
  cluster.create_service(spec_with(kHourly), [](const auto&) {});
  ServiceDoc& doc = cluster.service("dump").doc;
  const auto minute = [](int64_t count) { return WallTime{1'800'000'000'000 + count * 60'000}; };
  doc.updated = minute(1);
  HostRuns runs;
  const auto codes = [&](int64_t at) {
    cluster.stored_actions = {runs_record(doc, cluster.node(1).view.id, runs),
                              {"schedule/dump", cluster.self(), "{damaged"}};
    std::string all;
    for (const Symptom& symptom : schedule_symptoms(cluster, minute(at))) {
      CHECK(symptom.text.find("hunter2") == std::string::npos);
      all += symptom.code;
    }
    return all;
  };
  CHECK(codes(69) == "");
  CHECK(codes(71) == "run_overdue");
  runs.active = {1, "id", minute(60), minute(60), 3h};
  CHECK(codes(200) == "");
  CHECK(codes(251) == "run_overdue");
  cluster.node(1).view.liveness = Liveness::kDead;
  CHECK(codes(61) == "run_failed");
  runs = {.last = runs.active, .handled = {minute(60)}};
  runs.last->outcome = RunOutcome::kTimedOut;
  runs.last->output = "hunter2 \xff";
  CHECK(codes(62) == "run_failed");
  CHECK(dump(to_json(schedule_statuses(cluster, minute(62)).at(0))).find("hunter2") ==
        std::string::npos);
  runs.last->outcome = RunOutcome::kSucceeded;
  CHECK(codes(62) == "");
  doc.spec.replicas = 0;
  CHECK(codes(999) == "");
}

}  // namespace kith::schedules_test
