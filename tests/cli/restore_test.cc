// Which record of an earlier restore `kith snapshot restore` plans on.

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

}  // namespace kith::restore_test
