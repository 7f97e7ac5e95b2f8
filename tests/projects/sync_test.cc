// What users choose and see of synchronous projects.

#include <doctest/doctest.h>

#include "../api/fake_cluster.h"
#include "alerts/delivery/sync_alert.h"
#include "api/health/unattended.h"
#include "api/native/metrics.h"
#include "api/native/native_json.h"
#include "base/json.h"
#include "failover/copy_sets.h"
#include "projects/promotions.h"
#include "projects/sync_report.h"
#include "report/sync_answer.h"
#include "state/features.h"
#include "state/in_place.h"
#include "state/protection.h"
#include "state/sync_choice.h"

namespace kith::sync_test {

using enum AsyncCause;
using Labels = std::map<std::string, std::string>;

constexpr int64_t kHourMs = 3'600'000;
constexpr WallTime kNow{1'800'000'000'000};

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

std::string spec_with(const Labels& labels) {
  return dump({{"Name", "blog_db"},
               {"Labels", labels},
               {"TaskTemplate", {{"ContainerSpec", {{"Image", "db"}}}}}});
}

TEST_CASE("sync: a stack's choice becomes a label, off wins, and the service's own comes back") {
  const auto label = [](const std::string& chosen, const std::string& own) {
    const Protection setting{.directory = "/srv/blog", .sync = chosen};
    const std::string plain = spec_with(own.empty() ? Labels{} : Labels{{kSyncLabel, own}});
    const std::string covered = *with_protection(plain, &setting, true);
    CHECK(*with_protection(covered, &setting, true) == covered);
    CHECK(*with_protection(covered, nullptr, true) == plain);
    Labels labels = parse_service_spec(covered)->labels;
    return labels[kSyncLabel];
  };
  CHECK(label("auto", "") == "");
  CHECK(label("auto", "false") == "false");
  CHECK(label("true", "") == "true");
  CHECK(label("true", "auto") == "true");
  CHECK(label("true", "false") == "false");
  CHECK(label("false", "true") == "false");
  CHECK(label("false", "maybe") == "maybe");
}

TEST_CASE("sync: the choices are stored, and the default leaves a setting as 0.6.0 wrote it") {
  Protection setting{.directory = "/srv/blog"};
  CHECK_FALSE(has(to_json(setting), "sync"));
  setting.sync = "false";
  CHECK(*protection_from_json(to_json(setting)) == setting);
  CHECK(has(protection_from_json(R"({"sync":"no"})").error().message,
            "'no' must be true, false or auto"));
  HostUnit unit{"host-nas"};
  unit.sync = {{"mail", false}, {"wiki", true}};
  CHECK(host_unit_in({{kInPlaceLabel, to_json(unit)}}).value().sync == unit.sync);
}

TEST_CASE("sync: each choice needs agents that know it, and the default needs none") {
  const auto of_service = [](const Labels& labels) {
    const std::string body = dump({{"spec", {{"Labels", labels}}}});
    return required_features(with_required_features("service/a", body, ""));
  };
  const auto of_setting = [](const std::string& sync) {
    const Labels labels = {{kProtectionLabel, to_json(Protection{.directory = {}, .sync = sync})}};
    return required_features(with_required_features("config/a", dump({{"labels", labels}}), ""));
  };
  const Features needed = {"sync-choice"};
  HostUnit unit{"host-nas"};
  CHECK(of_service({{kInPlaceLabel, to_json(unit)}}).empty());
  unit.sync["mail"] = false;
  CHECK(of_service({{kInPlaceLabel, to_json(unit)}}) == needed);
  CHECK(of_service({{kSyncLabel, "auto"}}) == needed);
  CHECK(of_setting("auto").empty());
  CHECK(of_setting("false") == needed);
  CHECK(missing_features(needed, own_capabilities().features).empty());
}

TEST_CASE("sync: losses together have the longest bound, and no commit only if each has none") {
  const WriteLoss held = WriteLoss::at_most(5000, true);
  const auto worst = [](WriteLoss a, WriteLoss b) {
    CHECK(WriteLoss::worst(a, b) == WriteLoss::worst(b, a));
    return WriteLoss::worst(a, b);
  };
  CHECK(worst(held, WriteLoss::none()) == held);
  CHECK(worst(held, WriteLoss::at_most(900, true)) == held);
  CHECK(worst(held, WriteLoss::at_most(900)) == WriteLoss::at_most(5000));
  CHECK(worst(held, WriteLoss::at_most(9000)) == WriteLoss::at_most(9000));
  CHECK(worst(held, WriteLoss{}) == WriteLoss{});
  CHECK(WriteLoss::of({}, false, true) == WriteLoss{});
  CHECK(held.text() == "no commit");
  CHECK(held.clause() == "no commit was lost");
}

TEST_CASE("sync: a promotion's record keeps the claim, and an earlier one makes none") {
  const Promotions stored = {{"db", {.loss = WriteLoss::at_most(5000, true)}},
                             {"web", {.loss = WriteLoss::at_most(900)}}};
  CHECK(promotions_in(to_json(stored)) == stored);
  CHECK(worst_loss(stored) == WriteLoss::at_most(5000));
  const Promotions earlier =
      promotions_in(R"({"workloads":{"db":[1,0,"",0,5000,false,false,false,true]}})");
  CHECK(earlier.at("db").loss == WriteLoss::at_most(5000));
}

/// nas is the primary of the parts of mail and wiki, and of a project that does not run.
struct Published {
  CopySet set{.members = {{"host-nas_containers", 1, {}}}};
  CopiesDoc primary{{}, "nas"};
  std::map<std::string, std::vector<StorageItem>> projects;

  Published() {
    set.policy.unit = std::make_shared<const HostUnit>(HostUnit{"host-nas"});
    for (const std::string name : {"mail", "old", "wiki"}) {
      projects[name] = {{StorageItem::Kind::kPath, "/srv/" + name}};
      if (name != "old") primary.sync.push_back({projects[name].front(), kNone, {}, kNow});
    }
  }
  void make(size_t part, AsyncCause cause, const std::string& detail = {}, int64_t age_ms = 0) {
    PublishedSync& state = primary.sync.at(part);
    state = {state.item, cause, detail, {kNow.ms - age_ms}};
    if (age_ms != 0) state.lacking_since = state.since;
  }
  [[nodiscard]] StatusReport report() const {
    StatusReport out;
    report_sync(set, primary, projects, out);
    CHECK(out.warnings.empty());
    CHECK(out.symptoms.empty());
    return out;
  }
  [[nodiscard]] std::vector<Fault> alerts(std::vector<Fault> others = {}) const {
    add_sync_faults(report().sync, kNow, others);
    return others;
  }
};

TEST_CASE_FIXTURE(Published, "sync: each project that runs has the state of its own part") {
  make(1, kOff);
  const StatusReport seen = report();
  REQUIRE(seen.sync.size() == 2);
  CHECK(seen.sync[0].project == "mail");
  CHECK(seen.sync[0].synchronous());
  CHECK(seen.sync[0].text == "");
  CHECK(seen.sync[1].project == "wiki");
  CHECK(seen.sync[1].text == "Asynchronous by choice");
}

TEST_CASE_FIXTURE(Published, "sync: doctor names each cause that the owner can fix once") {
  for (const AsyncCause cause : {kNone, kOff, kStarting, kNoCurrentCopy}) {
    make(0, cause);
    CHECK(report().notes.empty());
  }
  for (const AsyncCause cause : {kSlowRounds, kDistant, kSdCard, kTooMany, kUnsupported}) {
    for (const size_t part : {0U, 1U}) make(part, cause, "pi");
    REQUIRE(report().notes.size() == 1);
    CHECK(report().notes[0].starts_with("mail and wiki are asynchronous"));
  }
}

TEST_CASE_FIXTURE(Published, "sync: the fix is the one of a host, of a stack or of a service") {
  make(0, kSdCard, "pi");
  CHECK(has(report().sync[0].text, "SD card of pi"));
  CHECK(has(report().sync[0].text, "`kith protect --sync -p mail`"));
  set.policy = {.project = "mail"};
  CHECK(has(report().sync[0].text, "`kith protect --sync` in its folder"));
  set.policy = {};
  CHECK(has(report().sync[0].text, "io.kith.volume-sync=true"));
  make(0, kUnsupported, "its data is on ZFS");
  CHECK(report().sync[0].text == "Asynchronous on nas: its data is on ZFS");
}

TEST_CASE_FIXTURE(Published, "sync: doctor names a project whose clients mostly wait") {
  primary.sync[1].mostly_waits = true;
  REQUIRE(report().notes.size() == 1);
  CHECK(report().notes[0].starts_with("the clients of wiki wait for the standby most of the time"));
  CHECK(has(report().notes[0], "--no-sync"));
  primary.sync[1].cause = kOff;
  CHECK(report().notes.empty());
}

TEST_CASE_FIXTURE(Published, "sync: a remark leaves out what passes, or what is told already") {
  const auto remark = [&](AsyncCause cause, const char* protection) {
    make(0, cause, "nuc");
    return sync_answer_from(sync_json(report().sync[0])).value().remark(protection);
  };
  CHECK(remark(kStarting, "protected") == "");
  CHECK(remark(kNoCurrentCopy, "at_risk") == "");
  CHECK(remark(kNoCurrentCopy, "manual") == "Asynchronous, because the copy on nuc is not current");
  CHECK(has(remark(kDistant, "at_risk"), "nuc is over 5 ms away"));
  CHECK_FALSE(sync_answer_from(sync_json(std::nullopt)));
}

TEST_CASE_FIXTURE(Published, "sync: one alert after an hour of lacking") {
  CHECK(alerts().empty());
  make(0, kSlowRounds, {}, kHourMs - 1);
  CHECK(alerts().empty());
  make(0, kSlowRounds, {}, kHourMs);
  REQUIRE(alerts().size() == 1);
  const Fault first = alerts().front();
  CHECK(first.code == "stays_asynchronous");
  CHECK(first.title.starts_with("mail has been asynchronous for most of the last hour"));
  // A moment between two fallbacks, and a further project, are the same incident.
  make(0, kNone, {}, kHourMs);
  make(1, kNoCurrentCopy, "nuc", kHourMs);
  REQUIRE(alerts().size() == 1);
  CHECK(alerts().front().key == first.key);
  CHECK(alerts().front().projects == std::vector<std::string>{"mail", "wiki"});
}

TEST_CASE_FIXTURE(Published, "sync: the alert about a missing standby stands for it") {
  make(0, kNoCurrentCopy, "nuc", kHourMs);
  const std::string key = alerts().at(0).key;
  const Fault down{.key = "host/nuc", .code = "host_down", .title = {}, .host = "nuc"};
  REQUIRE(alerts({down}).size() == 1);
  CHECK(alerts({down}).front().absorbed == std::vector{key});
  CHECK(alerts({{.key = "host/pi", .code = "host_down", .title = {}, .host = "pi"}}).size() == 2);
  make(0, kNoCurrentCopy, {}, kHourMs);
  CHECK(alerts({{.key = "a", .code = "too_few", .title = {}, .projects = {"mail"}}}).size() == 1);
}

TEST_CASE_FIXTURE(Published, "sync: the status and the metrics have each project") {
  Loop loop;
  struct Reporting : test::FakeCluster {
    using FakeCluster::FakeCluster;
    StatusReport given;
    StatusReport status() const override { return given; }
  } cluster(loop);
  make(1, kSlowRounds);
  primary.sync[1].fallbacks = 3;
  cluster.given = report();
  const Json row = Json::parse(status_json(cluster.given, {}, 0))["project_sync"][1];
  CHECK(row["project"] == "wiki");
  CHECK(row["sync"] == Json{{"synchronous", false},
                            {"cause", "slow_rounds"},
                            {"text", cluster.given.sync[1].text},
                            {"since_ms", kNow.ms},
                            {"fallbacks", 3},
                            {"mostly_waits", false}});
  const std::string text = metrics_text(cluster, nullptr, {}, {}, kNow);
  const std::string slot = R"(",slot="host-nas_containers.1")";
  CHECK(has(text, "kith_project_synchronous{project=\"mail" + slot + "} 1\n"));
  CHECK(has(text, "kith_project_synchronous{project=\"wiki" + slot + "} 0\n"));
  CHECK(has(text, "kith_project_sync_fallbacks_total{project=\"wiki" + slot + "} 3\n"));
  CHECK(has(text, "_cause{project=\"wiki" + slot + ",cause=\"slow_rounds\"} 1\n"));
  CHECK_FALSE(has(text, "_cause{project=\"mail"));
}

}  // namespace kith::sync_test
