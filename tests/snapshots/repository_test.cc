#include <doctest/doctest.h>

#include <nlohmann/json.hpp>
#include <sstream>

#include "snapshots/restic_output.h"
#include "snapshots/retention.h"

namespace kith::repository_test {
namespace {

using nlohmann::json;
using Ids = std::vector<std::string>;

constexpr int64_t kHour = 3'600'000;
constexpr int64_t kDay = 24 * kHour;
constexpr int64_t kNewYear = 1'798'761'600'000;  // 2027-01-01, a Friday

json restic_entry(const std::string& id, const std::string& tags, int bytes = 9) {
  json out = {{"id", id}, {"summary", {{"total_bytes_processed", bytes}}}};
  std::istringstream list(tags);
  for (std::string tag; std::getline(list, tag, ',');) out["tags"].push_back(tag);
  return out;
}

Snapshot taken(const std::string& id, int64_t age, SnapshotKind kind = SnapshotKind::kScheduled) {
  return {id, {"blog", "ours", id, kind, {kNewYear - age}}, true, {{1, id, "h1"}}};
}

Ids expired(const std::vector<Snapshot>& all, const char* keep) {
  return expired_snapshots(all, "ours", parse_retention(keep).value(), {kNewYear});
}

Result<SnapshotSetting> setting_for(const std::string& repository) {
  return snapshot_setting_from_json(json{{"env",
                                          {{"RESTIC_REPOSITORY", repository},
                                           {"RESTIC_PASSWORD", "hunter\"2"},
                                           {"AWS_SECRET_ACCESS_KEY", "wJalr"}}}}
                                        .dump());
}

TEST_CASE("layout: a snapshot is good only with every part and every marker") {
  const SnapshotRun run{"a,b=c/../%41", "ours", "r1", SnapshotKind::kDeploy, {kNewYear}, 2};
  const json whole = {restic_entry("bb", part_tags(run, 2, "nas, old")),
                      restic_entry("aaaaaaaa00", part_tags(run, 1, "h1")),
                      restic_entry("cc", marker_tags(run, 1)),
                      restic_entry("dd", marker_tags(run, 2))};
  const Snapshot one = read_snapshots(whole.dump()).value().at(0);
  CHECK(one.good);
  CHECK(one.id == "aaaaaaaa");
  CHECK(one.run.project == run.project);
  CHECK(one.run.kind == run.kind);
  CHECK(one.parts.at(1).node == "nas, old");
  CHECK(snapshot_root("../x") == "/kith/%2e.%2fx");
  for (size_t lost = 0; lost < whole.size(); ++lost) {
    json rest = whole;
    rest.erase(lost);
    CHECK_FALSE(read_snapshots(rest.dump()).value().at(0).good);
  }
  json interrupted = whole;
  interrupted[3] = restic_entry("dd", marker_tags(run, 2), 0);
  CHECK_FALSE(read_snapshots(interrupted.dump()).value().at(0).good);
}

TEST_CASE("layout: format 1 stays readable, and nothing else is taken for it") {
  const std::string tags = ",project=blog,series=s,run=r,kind=scheduled,at=5,parts=1";
  const json list = {restic_entry("aa", "kith=1" + tags + ",part=1,node=h1"),
                     restic_entry("bb", "kith=1" + tags + ",complete=1"),
                     restic_entry("cc", "kith=2,run=new" + tags + ",part=1"),
                     restic_entry("--prune", "kith=1,run=odd" + tags + ",part=1"),
                     restic_entry("dd", "mine"),
                     {{"id", 3}, {"tags", nullptr}},
                     7};
  const auto all = read_snapshots(list.dump()).value();
  REQUIRE(all.size() == 1);
  CHECK(all[0].good);
  CHECK_FALSE(read_snapshots(list.dump().substr(0, 200)));
  const auto contents =
      part_contents_from_json(R"({"format":1,"trees":[{"item":"/srv/db","file":true}]})").value();
  CHECK(contents.trees.at(0).file);
  CHECK(snapshot_path(contents.trees[0].item) == "folders/srv/db");
  CHECK_FALSE(part_contents_from_json(R"({"format":2})"));
}

TEST_CASE("retention: a year of daily passes keeps the last of each period") {
  std::vector<Snapshot> all;
  for (int age = 365; age >= 0; --age) {
    all.push_back(taken(std::to_string(age), age * kDay));
    const Ids gone = expired(all, "daily=3,weekly=3,monthly=4");
    std::erase_if(all, [&](const Snapshot& one) { return std::ranges::count(gone, one.id) != 0; });
  }
  Ids left;
  for (const Snapshot& one : all) left.push_back(one.id);
  CHECK(left == Ids{"62", "32", "12", "5", "2", "1", "0"});
}

TEST_CASE("retention: a rule that is not full keeps the oldest snapshot too") {
  const std::vector all = {taken("first", 3 * kHour), taken("second", 2 * kHour),
                           taken("third", kHour)};
  CHECK(expired(all, "daily=2") == Ids{"second"});
  CHECK(expired(all, "daily=1") == Ids{"second", "first"});
}

TEST_CASE(
    "retention: only a good scheduled snapshot of the same project and cluster displaces one") {
  std::vector all = {taken("old", 2 * kHour), taken("new", kHour)};
  CHECK(expired(all, "last=1") == Ids{"old"});
  CHECK(expired(all, "all").empty());
  SUBCASE("partial") {
    all[1].good = false;
  }
  SUBCASE("with gaps") {
    all[1].gaps = true;
  }
  SUBCASE("manual") {
    all[1].run.kind = SnapshotKind::kManual;
  }
  SUBCASE("from the future") {
    all[1].run.at.ms += 400 * kDay;
  }
  SUBCASE("another project") {
    all[1].run.project = "shop";
  }
  SUBCASE("another cluster") {
    all[0].run.series = "theirs";
  }
  SUBCASE("before a deploy") {
    all[0].run.kind = SnapshotKind::kDeploy;
  }
  CHECK(expired(all, "last=1").empty());
}

TEST_CASE("retention: the last snapshot that has a project of a protected host stays") {
  std::vector<Snapshot> all;
  for (const std::set<std::string>& lacks : std::vector<std::set<std::string>>{
           {}, {}, {"blog"}, {"blog"}, {"blog", "new"}, {"blog", "new"}}) {
    const std::string id = "0" + std::to_string(all.size());
    const SnapshotRun run = taken(id, kDay - std::ssize(all) * kHour).run;
    const json listed = {
        restic_entry(id, part_tags(run, 1, "h1", !lacks.empty(), lacks, {"my.wiki"})),
        restic_entry("ff", marker_tags(run, 1))};
    all.push_back(read_snapshots(listed.dump()).value().at(0));
    all.back().markers.clear();
    CHECK(all.back().lacks == lacks);
    CHECK(all.back().has == std::set<std::string>{"my.wiki"});
  }
  CHECK(expired(all, "last=1") == Ids{"04", "02", "00"});
}

TEST_CASE("retention: the last snapshot in which a project was healthy stays") {
  std::vector<Snapshot> all;
  for (const std::set<std::string>& failing : std::vector<std::set<std::string>>{
           {}, {}, {"my.wiki"}, {"my.wiki"}, {"blog", "my.wiki"}, {"blog", "my.wiki"}}) {
    const std::string id = "0" + std::to_string(all.size());
    const SnapshotRun run = taken(id, kDay - std::ssize(all) * kHour).run;
    const json listed = {restic_entry(id, part_tags(run, 1, "h1", false, {}, {}, failing)),
                         restic_entry("ff", marker_tags(run, 1))};
    all.push_back(read_snapshots(listed.dump()).value().at(0));
    all.back().markers.clear();
    CHECK(all.back().failing == failing);
  }
  CHECK(expired(all, "last=1") == Ids{"04", "02", "00"});
}

TEST_CASE("retention: old manual and superseded partial snapshots expire with their markers") {
  std::vector all = {taken("manual", 31 * kDay, SnapshotKind::kManual), taken("partial", kDay),
                     taken("new", 0)};
  all[0].markers = {"marker"};
  all[1].good = false;
  CHECK(expired(all, "daily=1") == Ids{"partial", "marker", "manual"});
  for (const char* bad : {"", "daily", "daily=", "daily=-1", "daily=0", "dayly=3", "7",
                          "manual-days=3", "last=10001"})
    CHECK_FALSE(parse_retention(bad));
}

TEST_CASE("setting: a change keeps the rest, and no text shows a secret") {
  const SnapshotSetting first = setting_for("rest:https://me:p@ss@nas/kith").value();
  CHECK(first.repository.location() == "rest:https://nas/kith");
  CHECK(first.repository.redact("p@ss wJalr hunter\"2 nas") == "*** *** *** nas");
  const auto changed = snapshot_setting_from_json(R"({"keep":"daily=2, yearly=1"})", first).value();
  const auto stored = snapshot_setting_from_json(to_json(changed)).value();
  CHECK(stored.repository.env == first.repository.env);
  CHECK(to_string(stored.keep) == "daily=2,yearly=1,manual-days=30");
  CHECK(setting_for("local:/mnt/@nas/restic/").value().repository.folder() == "/mnt/@nas/restic");
  CHECK(setting_for("b2:bucket:path").value().repository.folder().empty());
  for (const char* bad : {"", "backups", "local:backups", "/", "sftp:me@nas:/kith",
                          "rest:http://me:top/secret@nas/"}) {
    REQUIRE_FALSE(setting_for(bad));
    CHECK(setting_for(bad).error().message.find("secret") == std::string::npos);
  }
  CHECK_FALSE(snapshot_setting_from_json(
      R"({"env":{"RESTIC_REPOSITORY":"/r","RESTIC_PASSWORD":"p","a;b":"c"}})"));
}

TEST_CASE("restic's output: a status counts only if it shows progress") {
  ResticOutput output({}, "exit-");
  const auto status = [&](int seconds, int bytes) {
    return output.take_output(R"({"message_type":"status","seconds_elapsed":)" +
                              std::to_string(seconds) + ",\"bytes_done\":" + std::to_string(bytes) +
                              "}\n");
  };
  CHECK(status(1, 5));
  CHECK_FALSE(status(2, 5));
  CHECK(status(259'200, 6));
  CHECK(output.bytes() == 6);
  CHECK(output.take_output("[0:01] 1 / 5 packs\n[0:0"));
  CHECK_FALSE(output.take_output("2] 1 / 5 packs\n"));
  CHECK(output.take_output("[]\nrest"));
  CHECK_FALSE(output.finish());
  output.take_errors("exit-0\n");
  CHECK(output.finish().value() == "[]\nrest");
}

TEST_CASE("restic's output: a failure has its first and last causes, and no secret") {
  ResticOutput output(setting_for("s3:host/bucket").value().repository, "exit-");
  output.take_errors("Save(<data/1>) returned error, retrying after 1s: bad key wJ");
  output.take_errors("alr\n");
  for (int i = 0; i < 100; ++i)
    output.take_errors(json{{"error", {{"message", std::to_string(i)}}}}.dump() + "\n");
  output.take_errors(json{{"message", "Fatal:\nhunter\"2"}}.dump() + "\nexit-1\n");
  CHECK(output.retries() == 1);
  CHECK_FALSE(output.succeeded());
  CHECK(output.finish().error().message ==
        "restic has ended with status 1: bad key ***; 98; 99; Fatal: ***");
}

}  // namespace
}  // namespace kith::repository_test
