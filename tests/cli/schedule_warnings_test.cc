#include <doctest/doctest.h>

#include <cstdlib>
#include <ctime>

#include "../compose/fixture.h"
#include "cli/schedule_commands.h"
#include "scripted_agent.h"

namespace kith::schedule_warnings_test {

using doctest::Contains;

std::string warned(const char* host_zone, const std::string& cron, const std::string& more = "") {
  setenv("TZ", host_zone, 1);
  const auto warnings = schedule_warnings(compose::test::stack_of(
      compose::test::web("    labels: {io.kith.schedule: '" + cron + "'" + more + "}\n")));
  unsetenv("TZ");
  tzset();
  return warnings.empty() ? "" : warnings.front();
}

TEST_CASE("schedules: a deploy says if both day fields have to match") {
  for (const char* cron : {"0 3 */2 * mon", "0 3 1-7 * */2"})
    CHECK(warned("UTC", cron).c_str() == Contains("match both day fields"));
  for (const char* cron : {"0 3 1-31/2 * mon", "0 3 * * mon", "0 3 */2 * *", "0 3 */1 * mon", "no"})
    CHECK(warned("UTC", cron) == "");

  test::ScriptedAgent agent;
  agent.answers["/kith/v1/schedules"].push_back(
      {{"service", "dump"}, {"schedule", "0 3 */2 * mon"}});
  CHECK(agent.run({"schedule", "ls"}).error.c_str() == Contains("dump: '0 3 */2 * mon' runs only"));
}

TEST_CASE("schedules: a deploy says if the hour is not that of this host's clock") {
  for (const std::string zone : {"Europe/Berlin", "Europe/London"})
    CHECK(warned(zone.c_str(), "@daily")
              .ends_with("`io.kith.timezone: " + zone + "`, or set that to UTC"));
  CHECK(warned("Europe/Berlin", "30 3 * * *", ", io.kith.timezone: UTC") == "");
  CHECK(warned("Europe/Berlin", "*/5 * * * *") == "");
}

}  // namespace kith::schedule_warnings_test
