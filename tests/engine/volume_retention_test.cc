#include "engine/volume_retention.h"

#include <doctest/doctest.h>

namespace kith::test {
namespace {

/// The service `db` with three replicas, about to change.
struct Change {
  Change() {
    before.id = "first";
    before.name = "db";
    before.spec.replicas = 3;
    *after = before;
    REQUIRE(docs.put(key, "{}", now, {}, effects));
  }

  [[nodiscard]] std::string outcome() const {
    const auto command = volume_retention("db", &before, services, docs);
    if (!command) return "nothing";
    const auto* removal = std::get_if<RemoveVolumes>(&*command);
    if (removal == nullptr) return "keep";
    std::string text =
        "remove " + removal->service_id + " from " + std::to_string(removal->first_slot);
    for (const std::string& name : removal->spared) text += " but " + name;
    return text;
  }

  std::string key = service_key("db");
  Now now{Instant{}, WallTime{1'790'000'000'000}};
  DocStore docs{DocStoreConfig{}};
  DocEffects effects;
  ServiceDoc before;
  std::shared_ptr<ServiceDoc> after = std::make_shared<ServiceDoc>();
  std::map<std::string, std::shared_ptr<const ServiceDoc>> services{{"db", after}};
};

TEST_CASE_FIXTURE(Change, "volume retention: only scaling down to one or more removes slots") {
  CHECK(outcome() == "nothing");
  after->spec.replicas = 4;
  CHECK(outcome() == "keep");
  after->spec.replicas = 0;
  CHECK(outcome() == "keep");
  after->spec.replicas = 1;
  CHECK(outcome() == "remove first from 2");
  SUBCASE("a rollback") {
    after->rolled_back = true;
  }
  SUBCASE("another service of the same name") {
    after->id = "second";
  }
  CHECK(outcome() == "keep");
}

TEST_CASE_FIXTURE(Change, "volume retention: an absent service needs a tombstone") {
  services.clear();
  CHECK(outcome() == "keep");  // stored, but not readable
  REQUIRE(docs.remove(key, now, {}, effects));
  CHECK(outcome() == "remove first from 0");
  CHECK_FALSE(volume_retention("db", nullptr, services, docs));

  before.spec.mounts = {{"volume", "mine", "/data", false, false, "", {}}};
  after->spec.mounts = {{"volume", "theirs", "/data", false, false, "", {}}};
  services["other"] = after;
  CHECK(outcome() == "remove first from 0 but mine but theirs");
}

TEST_CASE_FIXTURE(Change, "volume retention: removing a namesake across a partition keeps them") {
  DocStore other_side{DocStoreConfig{}};
  now.wall.ms += 1000;
  REQUIRE(other_side.put(key, "[]", now, {}, effects));
  REQUIRE(other_side.remove(key, now, {}, effects));
  REQUIRE(docs.merge(*other_side.find_any(key), now, effects) == MergeOutcome::kApplied);
  services.clear();
  CHECK(outcome() == "keep");
}

}  // namespace
}  // namespace kith::test
