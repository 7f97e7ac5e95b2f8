#include "report/event_summary.h"

#include <doctest/doctest.h>

namespace kith {
namespace {

std::string summary(const char* type, const char* action, const char* name,
                    std::map<std::string, std::string> attributes = {{"node", "nuc"}}) {
  return event_summary({{1}, type, action, "id", name, "the text", std::move(attributes)});
}

TEST_CASE("events: the summary comes from the codes, and keeps an error") {
  CHECK(summary("node", "suspect", "nas") == "nas does not answer");
  CHECK(summary("node", "suspect", "nas", {{"shut_down", "true"}}) == "nas is shutting down");
  CHECK(summary("node", "dead", "nas", {{"shut_down", "true"}}) == "nas was shut down");
  CHECK(summary("task", "shutdown", "host-nas_containers.1") ==
        "nas's projects have stopped on nuc");
  CHECK(summary("task", "shutdown", "web.1", {{"node", "nuc"}, {"error", "100% @ once"}}) ==
        "web.1 has stopped on nuc: 100% @ once");
  CHECK(summary("service", "update", "host-nas_containers") ==
        "nas's projects or their settings have changed");
  CHECK(summary("task", "move", "host-nas_containers.1") == "nuc takes over nas's projects");
  CHECK(summary("cluster", "kept", "db", {{"node", "nuc"}, {"data", "volume db"}}) ==
        "nuc no longer uses its copy of volume db, and keeps it");
  CHECK(summary("config", "create", "kith-project-abc") ==
        "kith has stored a version of a project's protection settings");
  CHECK(summary("config", "create", "motd") == "the text");
  CHECK(summary("service", "update", "web") == "the text");
  CHECK(summary("service", "update", "web", {{"updatestate.new", "rollback_completed"}}) ==
        "web has been rolled back");
  CHECK(summary("task", "running", "web.1", {{"node", "nuc"}, {"error", "exit 255"}}) ==
        "web.1 is running on nuc");
  CHECK(summary("task", "failed", "web.1") == "the text");
}

}  // namespace
}  // namespace kith
