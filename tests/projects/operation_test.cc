#include "projects/operations/operation.h"

#include <doctest/doctest.h>

#include "base/json.h"
#include "projects/operations/overlap.h"
#include "projects/operations/plans.h"

namespace kith::operation_test {

// Records as 0.4.0 stores them. Every later version has to read these.
constexpr const char* kStoredRestore = R"({"format":1,"project":"blog","kind":2,"id":"r1",
  "owner":"1111111111111111111111111111111111111111111111111111111111111111","owner_name":"nas",
  "boot":7,"state":1,"step":"unstage","doing":"deleting the download","started":1800000000000,
  "written":1800000009000,"patience":300000000000,"within":"","services":["blog_db"],
  "error":"it was cancelled","notes":["a note"],
  "move":{"to":"2222222222222222222222222222222222222222222222222222222222222222","to_name":"nuc",
    "data_only":true,"sets_home":true,"slot":"blog_db.1","transfer":"{}","brought":["blog_db"]},
  "restore":{"begun":true,"spare_id":"b2","reader":"host1","running":["blog_db"],"batch":"a1",
    "providers":["shop"],"abandons":true,"defined":true,"intact":false,"adds":true,"incomplete":true,
    "record":{"project":"blog","serial":3,"phase":2,"id":"a1","snapshot":"1a2b3c4d",
      "parts":[{"restic_id":"1a2b","from":"nas","host":"host1"}],"renames":{},"running":["blog_db"],
      "mixed":false,"decisions":4,"spared":[],"needs_images":true,"written":1800000008000,"kept":[],
      "path":"/volumes/blog_db/rows","undoes":"a0","skips":true,"incomplete":true},
    "earlier":{"project":"","serial":0,"phase":0,"id":"","snapshot":"","parts":[],"renames":{},
      "running":[],"mixed":false,"decisions":0,"spared":[],"needs_images":true,"written":0,
      "kept":[],"path":"","undoes":"","skips":false,"incomplete":false}}})";
constexpr const char* kStoredAdoption = R"({"format":1,"project":"blog","kind":4,"id":"p1",
  "owner":"1111111111111111111111111111111111111111111111111111111111111111","owner_name":"nas",
  "boot":7,"state":0,"step":"command","doing":"creating its services","started":1800000000000,
  "written":1800000000000,"patience":300000000000,"within":"e1","services":["blog_db"],"error":"",
  "notes":[],
  "way_back":{"pid":4242,"checked":true,"takes_over":true,"new_setting":true,
    "containers":[{"id":"c0ffee","name":"blog-db-1","service":"blog_db",
      "restart_policy":"{\"Name\":\"always\"}","ran":true,"endpoints":{"blog_default":"{}"}}],
    "networks":{"blog_default":"{}"},"created":[{"kind":"service","name":"blog_db"}],
    "stopped":["blog_web"]}})";

TEST_CASE("operation: a record of format 1 is read, and written again as it was") {
  for (const char* stored : {kStoredRestore, kStoredAdoption}) {
    const auto read = operation_from_json(stored);
    REQUIRE_MESSAGE(read, (read ? "" : read.error().message));
    CHECK(nlohmann::json::parse(to_json(*read)) == nlohmann::json::parse(stored));
    CHECK(read->patience == std::chrono::minutes(5));
  }
  const Operation restore = *operation_from_json(kStoredRestore);
  CHECK(restore.record_name() == "operation/blog/restore");
  CHECK(restore.state == Operation::State::kUndoing);
  CHECK(restore.restore.record.phase == RestoreRecord::Phase::kStopping);
  const Operation adoption = *operation_from_json(kStoredAdoption);
  CHECK(adoption.title() == "the adoption of blog");
  CHECK(adoption.attached());
}

TEST_CASE("operation: a restore speaks of a promotion only if it has one") {
  Operation restore{.project = "shop", .kind = Operation::Kind::kRestore};
  CHECK(op::plan_of(restore).steps.front().doing == "preparing the restore");
  restore.move = {
      .to = NodeId::from_hex(std::string(NodeId{}.hex().size(), '1')).value_or(NodeId{}),
      .to_name = "nuc"};
  CHECK(op::plan_of(restore).steps.front().doing == "promoting the standby nuc");
}

TEST_CASE("operation: a damaged record, or one of a newer kith, is listed as unreadable") {
  const Operation sound = *operation_from_json(kStoredRestore);
  const auto read = [&](const std::string& body) {
    const std::vector<ActionRecord> records = {{sound.record_name(), sound.owner, body}};
    return Operations::read(records, {}, {}, {sound.owner}, sound.written);
  };
  REQUIRE(read(kStoredRestore).all == std::vector{sound});
  std::vector<std::string> bodies = {"", "garbage", "[]", "{}"};
  for (const Json& damage : {Json{{"format", 2}}, Json{{"kind", 6}}, Json{{"state", 6}},
                             Json{{"step", "warp"}}, Json{{"step", "download"}},
                             Json{{"project", "shop"}}, Json{{"owner", std::string(64, '2')}}}) {
    Json body = Json::parse(kStoredRestore);
    body.update(damage);
    bodies.push_back(dump(body));
  }
  for (const std::string& body : bodies) {
    CAPTURE(body);
    const Operations found = read(body);
    CHECK(found.all.empty());
    REQUIRE(found.unreadable.size() == 1);
    CHECK(found.unreadable.front().project == "blog");
    CHECK_FALSE(found.check(Activity::kRestore, "blog"));
    CHECK(found.check(Activity::kRestore, "shop"));
  }
}

}  // namespace kith::operation_test
