// Which record of an earlier restore `kith snapshot restore` plans on.

#include "projects/operations/operation.h"
#include "scripted_agent.h"
#include "snapshots/restore_record.h"

namespace kith::restore_test {

using doctest::Contains;
using Phase = RestoreRecord::Phase;

Json restores_with(uint64_t serial, Phase phase) {
  const RestoreRecord record{
      .project = "shop", .serial = serial, .phase = phase, .parts = {{"ab12", "nas", "1"}}};
  return {{"restores", {{"shop", Json::parse(to_json(record))}}}};
}

TEST_CASE("restore: the command waits for the last record of a restore that has just ended") {
  test::ScriptedAgent agent;
  const std::vector<std::string> undo = {"snapshot", "restore", "-p", "shop", "--undo"};
  agent.answers["/kith/v1/restores"] = restores_with(4, Phase::kReplacing);
  agent.answers["/kith/v1/restores/last"] = Json::array();
  CHECK(agent.run(undo).error.c_str() == Contains("the restore of shop is unfinished"));

  agent.later_answers["/kith/v1/restores"] = restores_with(6, Phase::kOver);
  // It gets as far as asking the host that kept the replaced data.
  CHECK(agent.run(undo).error.c_str() == Contains("/kith/v1/restores/last?node=1"));
}

Json host_snapshot(const std::string& id, const std::set<std::string>& has) {
  return {{"id", id},     {"project", "host-nas"},
          {"good", true}, {"own", true},
          {"has", has},   {"parts", {{{"restic_id", id}, {"node", "nas"}}}}};
}

TEST_CASE("restore: a removed project is found in the last snapshot that has it") {
  test::ScriptedAgent agent;
  agent.answers["/kith/v1/restores"] = {{"restores", Json::object()}};
  agent.answers["/kith/v1/restores/read"] = {{"members", {{"links", Json::array()}}}};
  const auto error = [&](const char* name) {
    return agent.run({"snapshot", "restore", name, "--dry-run"}).error;
  };
  for (const std::set<std::string>& tagged : {std::set<std::string>{"links", "vault"}, {}}) {
    agent.answers["/kith/v1/snapshots"] = {host_snapshot("aa", {"links"}),
                                           host_snapshot("bb", tagged),
                                           host_snapshot("cc", {"vault"})};
    // It gets as far as reading that one.
    CHECK(error("links").c_str() == Contains("snapshot bb lacks links"));
    CHECK(error("linsk").c_str() == Contains("no good snapshot of linsk. Did you mean links?"));
  }
}

TEST_CASE("restore: a host's name means all its projects, unless a project has that name") {
  test::ScriptedAgent agent;
  agent.answers["/kith/v1/restores"] = {{"restores", Json::object()}};
  agent.answers["/kith/v1/restores/read"] = {{"members", Json::object()}};
  const auto error = [&](const char* name, const char* id) {
    return agent.run({"snapshot", "restore", name, id, "--dry-run"}).error;
  };
  agent.answers["/kith/v1/snapshots"] = Json::array({host_snapshot("aa", {"links"})});
  for (const char* name : {"nas", "host-nas"})
    CHECK(error(name, "bb").c_str() == Contains("has no snapshot bb of protected host nas"));
  CHECK(agent.run({"snapshot", "ls"}).out.find("host-nas") == std::string::npos);
  agent.answers["/kith/v1/snapshots"] = Json::array({host_snapshot("aa", {"links", "nas"})});
  CHECK(error("nas", "aa").c_str() == Contains("snapshot aa lacks nas"));
}

TEST_CASE("restore: without an ID it takes the last snapshot in which the project was healthy") {
  test::ScriptedAgent agent;
  agent.answers["/kith/v1/restores"] = {{"restores", Json::object()}};
  agent.answers["/kith/v1/restores/read"] = {{"members", Json::object()}};
  Json& all = agent.answers["/kith/v1/snapshots"];
  for (const auto& [id, day] : {std::pair("aa", "01"), {"bb", "10"}, {"cc", "11"}, {"dd", "12"}}) {
    all.push_back(host_snapshot(id, {"links", "vault"}));
    all.back()["time"] = "2027-01-" + std::string(day) + "T03:00:00.000Z";
    all.back()["failing"] = Json::array();
  }
  all[2]["failing"] = all[3]["failing"] = Json::array({"links"});
  // It gets as far as reading the one that it has chosen.
  const auto error = [&](const char* name, const char* id = "latest") {
    return agent.run({"snapshot", "restore", name, id, "--dry-run"}).error;
  };
  CHECK(error("links").c_str() == Contains("snapshot bb lacks links"));
  CHECK(error("links").c_str() == Contains("For the newer data, name dd"));
  CHECK(error("links", "dd").c_str() == Contains("snapshot dd lacks links"));
  CHECK(error("vault").c_str() == Contains("snapshot dd lacks vault"));
  CHECK(error("nas").c_str() == Contains("Afterwards, `kith snapshot restore links`"));
  all[1]["failing"] = all[2]["failing"];
  CHECK(error("links").c_str() ==
        Contains("restore links dd` has the newest data, and `kith snapshot restore links aa`"));
  all[0]["failing"] = nullptr;  // of 0.6.0
  CHECK(error("links").c_str() == Contains("None is known to be healthy"));
  CHECK(error("links").c_str() == Contains("snapshot dd lacks links"));
}

Json undo_that_is(Operation::State state) {
  const Operation undo{.project = "shop",
                       .kind = Operation::Kind::kRestore,
                       .id = "op1",
                       .owner_name = "nas",
                       .state = state,
                       .restore = {.record = {.project = "shop", .undoes = "r1"}}};
  return Json::array({{{"id", undo.id}, {"record", to_json(undo)}}});
}

TEST_CASE("restore: the command follows only a restore that its owner still runs") {
  using enum Operation::State;
  test::ScriptedAgent agent;
  const std::string here = "/kith/v1/operations?project=shop";
  const std::string owner = here + "&node=" + NodeId{}.docker_id();
  agent.answers["/kith/v1/restores"] = restores_with(6, Phase::kOver);
  agent.answers["/kith/v1/restores/last"] = Json::array();
  const auto undo = [&] {
    agent.answers[here] = undo_that_is(kRunning);
    agent.later_answers[here] = undo_that_is(kFinished);
    return agent.run({"snapshot", "restore", "-p", "shop", "--undo"});
  };
  SUBCASE("the owner has ended it") {
    agent.answers[owner] = undo_that_is(kFinished);
    CHECK(undo().error.c_str() == Contains("/kith/v1/restores/last?node=1"));
  }
  SUBCASE("the owner runs it") {
    agent.answers[owner] = undo_that_is(kRunning);
    CHECK(undo().out.c_str() == Contains("Following"));
  }
  SUBCASE("the owner does not answer") {
    CHECK(undo().out.c_str() == Contains("Following"));
  }
}

}  // namespace kith::restore_test
