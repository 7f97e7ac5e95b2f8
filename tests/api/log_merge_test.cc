#include "api/logs/log_merge.h"

#include <doctest/doctest.h>

namespace kith {
namespace {

constexpr LogOutput kOut = LogOutput::kStdout;
constexpr LogOutput kErr = LogOutput::kStderr;

LogQuery query(bool details, bool timestamps = false, bool tty = false) {
  LogQuery out;
  out.service = "s";
  out.details = details;
  out.timestamps = timestamps;
  out.tty = tty;
  return out;
}

TEST_CASE("log merge: a client gets words, with their stamps if it asks; a node gets all") {
  struct Row {
    bool timestamps, tty, for_node;
    std::string stamped, unstamped;
  };
  for (const Row& row : std::vector<Row>{
           {false, false, false, log_frame(kOut, "a b\n"), log_frame(kOut, "c d\n")},
           {true, false, false, log_frame(kOut, "1 a b\n"), log_frame(kOut, "c d\n")},
           {false, true, false, "a b\n", "c d\n"},
           {false, false, true, log_frame(kOut, "t 1 a b\n"), log_frame(kOut, "t - c d\n")},
           {false, true, true, log_frame(kOut, "t 1 a b\n"), log_frame(kOut, "t - c d\n")}}) {
    CAPTURE(row.timestamps);
    CAPTURE(row.tty);
    CAPTURE(row.for_node);
    LogMerge merge(query(false, row.timestamps, row.tty), row.for_node);
    merge.pass_on("t", kOut, "1 a b\n");
    CHECK(merge.ready() == row.stamped);
    merge.pass_on("t", kOut, "- c d\n");
    CHECK(merge.ready() == row.unstamped);
    CHECK(merge.ready().empty());
  }
}

TEST_CASE("log merge: with details, an unknown task's words are held until it is known") {
  LogMerge merge(query(true), false);
  LogMerge::Held held;
  merge.know({"old"});
  merge.pass_on_or_hold(kOut, "new 3 one\n", held);
  merge.pass_on_or_hold(kOut, "old 4 two\n", held);
  merge.pass_on_or_hold(kErr, "new 2 three\n", held);
  merge.pass_on_or_hold(kOut, "other - four\n", held);
  CHECK(merge.ready() == log_frame(kOut, "two\n"));
  CHECK(held.size() == 3);
  CHECK(LogMerge::first_stamp(held) == "2");
  merge.release(held);
  CHECK(held.size() == 3);
  merge.know({"old", "new"});
  merge.release(held);
  CHECK(merge.ready() == log_frame(kOut, "one\n") + log_frame(kErr, "three\n"));
  REQUIRE(held.size() == 1);
  CHECK(LogMerge::first_stamp(held).empty());
}

TEST_CASE("log merge: without details nothing is held") {
  LogMerge merge(query(false), false);
  LogMerge::Held held;
  merge.pass_on_or_hold(kOut, "new 1 one\n", held);
  CHECK(held.empty());
  CHECK(merge.ready() == log_frame(kOut, "one\n"));
}

TEST_CASE("log merge: a task that was given up says nothing until it is known after all") {
  LogMerge merge(query(true), false);
  LogMerge::Held held;
  merge.pass_on_or_hold(kOut, "t 1 one\n", held);
  merge.give_up(held);
  merge.release(held);
  CHECK(held.empty());
  merge.pass_on_or_hold(kOut, "t 2 two\n", held);
  CHECK(held.empty());
  CHECK(merge.ready().empty());
  merge.know({"t"});
  merge.pass_on_or_hold(kOut, "t 3 three\n", held);
  CHECK(merge.ready() == log_frame(kOut, "three\n"));
  merge.know({});  // it was known once: its words are held again
  merge.pass_on_or_hold(kOut, "t 4 four\n", held);
  CHECK(held.size() == 1);
}

TEST_CASE("log merge: what is read again is in it once, unless its task was forgotten") {
  LogMerge merge(query(false), false);
  merge.know({"t"});
  merge.pass_on("t", kOut, "1 one\n");
  merge.pass_on("t", kOut, "2 two\n");
  (void)merge.ready();
  CHECK(merge.again({"t"}) == std::map<std::string, std::string>{{"t", "2"}});
  merge.pass_on("t", kOut, "2 two\n");
  merge.pass_on("t", kOut, "3 three\n");
  CHECK(merge.ready() == log_frame(kOut, "three\n"));
  merge.know({});
  CHECK(merge.again({"t"}).empty());
}

TEST_CASE("log merge: a word of kith's own looks like the task's, and only where that is shown") {
  const std::string words = "kith: this log ends here: gone\n";
  LogMerge plain(query(false), false);
  plain.say("t", "n", "gone", {});
  CHECK(plain.ready() == log_frame(kErr, words));
  LogMerge detailed(query(true, true), false);
  detailed.say("t", "n", "gone", {});
  CHECK(detailed.ready().empty());
  detailed.know({"t"});
  detailed.say("t", "n", "gone", {});
  const std::string origin =
      "com.docker.swarm.node.id=n,com.docker.swarm.service.id=s,com.docker.swarm.task.id=t";
  const std::string said = detailed.ready();
  CHECK(said.find("Z " + origin + " " + words) != std::string::npos);
  LogMerge for_node(query(true), true);  // the reader's node judges whether it knows the task
  for_node.say("t", "n", "gone", {});
  CHECK(for_node.ready() == log_frame(kErr, "t - " + origin + " " + words));
}

}  // namespace
}  // namespace kith
