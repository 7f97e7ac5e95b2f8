// The forecast against what a crash then does: docs/design/failover.md.

#include "failover/forecast.h"

#include "fake_copiers.h"
#include "people.h"
#include "scenario.h"
#include "state/sync_choice.h"

namespace kith::sim {
namespace {

struct ForecastRow {
  std::string name;
  std::string labels;
  std::string mounts;
  Survival survival;
  std::string constraints = {};

  [[nodiscard]] std::string spec() const {
    return R"({"Name":")" + name + R"(","Labels":{)" + labels +
           R"(},"TaskTemplate":{"ContainerSpec":{"Image":"i","Mounts":[)" + mounts +
           R"(]},"Placement":{"Constraints":[)" + constraints + "]}}}";
  }
};

std::vector<ForecastRow> forecast_rows() {
  const auto volume = [](const std::string& name) {
    return R"({"Type":"volume","Source":")" + name + R"(","Target":"/)" + name + R"("})";
  };
  const auto policy = [](const std::string& word) {
    return R"("io.kith.failover":")" + word + "\"";
  };
  const std::string copied =
      R"("io.kith.volume-copies":"2","io.kith.volume-interval":"1s","io.kith.volume-delay":"8s")";
  using enum Survival;
  return {
      {"web", "", "", kYes},
      {"manual", policy("manual"), "", kNo},
      {"pinned", "", volume("pinned"), kNo},
      {"eager", policy("eager"), volume("eager"), kLosesData},
      {"nostandby", policy("majority"), volume("nostandby"), kNo},
      {"constrained", policy("majority") + "," + copied, volume("constrained"), kNo,
       R"("node.hostname==n2")"},
      {"byhand", copied, volume("byhand"), kNo},
      {"leased", policy("majority") + "," + copied, volume("leased"), kYes},
      {"delayed", policy("eager") + "," + copied, volume("delayed"), kYes},
  };
}

/// Simulated hosts confirm no images.
FailoverInput input_of(const World& world, size_t host) {
  FailoverInput input = world.host(host).node().failover_input();
  input.has_image = {};
  return input;
}

}  // namespace

TEST_CASE("sim: deploy, status and the crash of each host agree on what survives") {
  for (size_t lost = 0; lost < 3; ++lost) {
    CAPTURE(lost);
    World world(950, 3);
    FakeCopiers& copiers = add_copiers(world);
    world.start_all();
    world.run_for(30s);
    for (const ForecastRow& row : forecast_rows()) {
      CAPTURE(row.name);
      const std::string spec = row.spec();
      const auto preview = world.host(0).node().preview({&spec, 1}, {});
      REQUIRE(preview);
      CHECK_MESSAGE(preview->front().survival == to_string(row.survival),
                    preview->front().after_loss);
      REQUIRE(world.ask(0, CreateService{spec}).result);
    }
    world.run_for(60s);
    const FailoverInput input = input_of(world, (lost + 1) % 3);
    Forecasts forecasts = forecast_services(input);
    size_t expected = 0;
    for (const ForecastRow& row : forecast_rows()) {
      CHECK_MESSAGE(forecasts[row.name].survival == row.survival,
                    (row.name + ": " + forecasts[row.name].sentence()));
      expected += world.running()[{row.name, 1, {}}] == std::vector{lost} ? 1 : 0;
    }
    const std::vector<TaskFate> fates = HostLoss(input).without(world.host(lost).id());
    CHECK(fates.size() == expected);

    const auto before = copiers.disk(lost).volumes;
    world.host(lost).crash();
    // Where each starts first: rebalancing may move a task without data on.
    std::map<SlotKey, std::vector<size_t>> first;
    for (Duration waited{}; waited < 30s; waited += 100ms) {
      world.run_for(100ms);
      first.merge(world.running());
    }
    for (const TaskFate& fate : fates) {
      INFO((fate.slot.text() + " " + fate.reason.text()));
      const std::vector<size_t> hosts = first[fate.slot];
      CHECK(world.running()[fate.slot].size() == hosts.size());
      REQUIRE(hosts ==
              (fate.replaced() ? std::vector{*world.index_of(fate.to)} : std::vector<size_t>{}));
      const StorageItem item{StorageItem::Kind::kVolume, fate.slot.service};
      if (hosts.empty() || !before.contains(item)) continue;
      const std::vector<uint64_t>& writes = copiers.disk(hosts[0]).volumes.at(item).writes;
      CHECK((std::ranges::count(writes, before.at(item).writes.front()) != 0) ==
            (fate.kind == TaskFate::Kind::kMoves));
    }
  }
}

TEST_CASE("sim: a service with a writable system file fails over only once no host has 0.6.0") {
  auto world = settled(952, 2);
  const std::string mount = R"({"Type":"bind","Source":"/etc/localtime","Target":"/t"})";
  for (const size_t host : {0, 1})
    world->host(host).engine().storage().put({StorageItem::Kind::kPath, "/etc/localtime"});
  REQUIRE(world->ask(0, CreateService{ForecastRow{"tz", "", mount, {}}.spec()}).result);
  within(*world, 30s, "it would fail over", [&] {
    return forecast_services(input_of(*world, 0))["tz"].reason.code == ReasonCode::kStarts;
  });
  FailoverInput mixed = input_of(*world, 0);
  NodeInfo older = *mixed.storage.hosts.back().info;
  std::erase(older.capabilities.features, kSyncFeature);
  mixed.storage.hosts.back().info = &older;
  CHECK(forecast_services(mixed)["tz"].survival == Survival::kNo);
}

TEST_CASE("sim: the forecast follows a voter's restart") {
  auto world = settled(951, 3);
  world->run_for(25s);
  REQUIRE(
      world
          ->ask(0,
                CreateService{ForecastRow{"db", R"("io.kith.failover":"majority")", "", {}}.spec()})
          .result);
  const auto code = [&] { return forecast_services(input_of(*world, 0))["db"].reason.code; };
  within(*world, 30s, "it would fail over", [&] { return code() == ReasonCode::kStarts; });
  const size_t voter = world->running()[{"db", 1, {}}] == std::vector<size_t>{1} ? 2 : 1;
  world->host(voter).kill_agent();
  world->start(voter);
  within(*world, 5s, "the voter does not count",
         [&] { return code() == ReasonCode::kVoterRestarted; });
  CHECK(within(*world, 25s, "it counts again", [&] { return code() == ReasonCode::kStarts; }) >
        14s);
}

TEST_CASE("sim: the forecast follows a file on the other host within 30 s") {
  auto world = settled(952, 2);
  const StorageItem file{StorageItem::Kind::kPath, "/srv/conf"};
  world->host(0).engine().storage().put(file);
  REQUIRE(world
              ->ask(0, CreateService{ForecastRow{
                           "web",
                           "",
                           R"({"Type":"bind","Source":"/srv/conf","Target":"/c","ReadOnly":true})",
                           {}}.spec()})
              .result);
  const auto survival = [&] { return forecast_services(input_of(*world, 0))["web"].survival; };
  world->run_for(30s);
  CHECK(survival() == Survival::kNo);
  world->host(1).engine().storage().put(file);
  within(*world, 30s, "the copy is seen", [&] { return survival() == Survival::kYes; });
  world->host(1).engine().storage().remove(file);
  within(*world, 30s, "its removal is seen", [&] { return survival() == Survival::kNo; });
}

}  // namespace kith::sim
