// Anonymous volumes belong to the slot, and outlive its containers.

#include "scripted_host.h"

namespace kith::test {
namespace {

struct Volumes : Scripted {
  Volumes() { engine.image_volumes = {{"/data/", Json::object()}}; }

  /// Starts a task; the name of the volume at /data, or empty.
  std::string run(Watched& agent, const StartTask& start) {
    agent.run(start);
    const Json mounts =
        engine.containers.at(agent.running(start.task_id).container_id).more["Mounts"];
    REQUIRE(mounts.size() <= 1);
    return mounts.empty() ? "" : mounts[0].value("Name", "");
  }
  /// The same for a task that is removed again.
  std::string run_once(const Json& container = Json::object(), uint32_t slot = 1) {
    const std::string id = "t" + std::to_string(++tasks);
    std::string name = run(host, start_of(id, service({"sleep"}, container), slot));
    remove(id);
    return name;
  }
  std::string run_with_mount(const char* mount) {
    return run_once({{"Mounts", Json::array({Json::parse(mount)})}});
  }
  void remove(const std::string& task) {
    host.stop(task);
    REQUIRE(host.until([&] { return !host.removing(); }));
  }
  /// A container in slot 1 whose volume the engine named; the volume's name.
  std::string put_old(char digit, const std::string& state, int term) {
    std::string name(64, digit);
    auto& container = engine.containers.at(engine.put(std::string("old") + digit, 1, state));
    container.labels["io.kith.term"] = std::to_string(term);
    container.more["Mounts"] = {{{"Name", name}, {"Destination", "/data"}}};
    engine.volumes[name] = nullptr;
    return name;
  }
  /// Returns when the earlier removals that can run are done.
  void await_removals() {
    engine.volumes["last"] = {{"io.kith.service_id", "z"}, {"io.kith.volume.slot", "1"}};
    host.run(RemoveVolumes{"z"});
    REQUIRE(host.until([&] { return !engine.volumes.contains("last"); }));
  }

  int tasks = 0;
};

TEST_CASE_FIXTURE(Volumes, "volumes: each slot of each service gets its own volume again") {
  const std::string name = run_once();
  CHECK(name == "kith-volume-web.1.ce9lw5k13wh97yb5wbncaxopr");  // must never change
  CHECK(run_once() == name);
  CHECK(run_once(Json::object(), 2) != name);
  StartTask namesake = start_of("other", service({"sleep"}));
  namesake.service_id = "service2";
  CHECK(run(host, namesake) != name);

  engine.image_volumes = nullptr;
  CHECK(run_once().empty());
  CHECK(run_with_mount(R"({"Type":"volume","Target":"/data"})") == name);
  CHECK(engine.volumes.size() == 3);
  CHECK(engine.count("v=1") == 0);
}

TEST_CASE_FIXTURE(Volumes, "volumes: a copy of a volume that another engine named is mounted") {
  const std::string name(64, 'a');
  engine.volumes[name] = nullptr;
  StartTask start = start_of("moved", service({"sleep"}));
  start.listed_volumes["/data"] = {name};
  CHECK(run(host, start) == name);
  remove("moved");
  CHECK(run_once() == name);
}

TEST_CASE_FIXTURE(Volumes, "volumes: a mount in the spec takes precedence over the image") {
  CHECK(run_with_mount(R"({"Type":"tmpfs","Target":"/data"})").empty());
  CHECK(run_with_mount(R"({"Type":"bind","Source":"/x","Target":"/data",
                           "BindOptions":{"CreateMountpoint":true}})")
            .empty());
  const std::string named(64, 'c');
  CHECK(run_once({{"Mounts", {{{"Type", "volume"}, {"Source", named}, {"Target", "/data"}}}}}) ==
        named);
  const std::string share = run_with_mount(R"({"Type":"volume","Target":"/data",
      "VolumeOptions":{"DriverConfig":{"Options":{"type":"nfs","device":":/a"}}}})");
  CHECK_FALSE(host.running("t4").exclusive_volumes);
  const std::string own = run_once();
  CHECK(host.running("t5").exclusive_volumes);
  CHECK(own != share);
  CHECK(own != named);
}

TEST_CASE_FIXTURE(Volumes, "volumes: a second task of the slot waits until the first has ended") {
  run(host, start_of("first", service({"sleep"})));
  host.run(start_of("second", service({"sleep"})));
  REQUIRE(host.sees<TaskProgress>("second"));
  CHECK(host.find<TaskProgress>("second")->message.ends_with("in use by task first"));
  host.stop("first");
  CHECK(host.runs("second"));
  CHECK(engine.most_running == 1);
}

TEST_CASE_FIXTURE(Volumes, "volumes: one that the engine named outlives container and agent") {
  put_old('1', "exited", 1);
  const std::string name = put_old('2', "exited", 2);
  put_old('3', "created", 3);
  bool pruned = false;
  SUBCASE("no fault") {}
  SUBCASE("the link cannot be stored at first") {
    engine.rules.push_back({.where = "/volumes/create", .times = 30});
  }
  SUBCASE("the containers cannot be inspected") {
    engine.rules.push_back({.where = "a/json", .times = 3});
  }
  SUBCASE("a prune removes the link") {
    pruned = true;
  }
  REQUIRE(host.inventory().containers.size() == 3);
  remove("old1");
  remove("old3");
  if (pruned)
    REQUIRE(std::erase_if(engine.volumes, [](auto& one) { return one.first.ends_with(".link"); }));
  remove("old2");
  host.destroy();

  Watched next(loop, engine.socket(), quick_patience());
  next.is_up();
  CHECK(run(next, start_of("new", service({"sleep"}))) == name);
}

TEST_CASE_FIXTURE(Volumes, "volumes: of two adopted containers the surviving one counts") {
  const std::string name = put_old('1', "running", 1);
  put_old('2', "running", 2);
  REQUIRE(host.inventory().containers.size() == 2);
  remove("old2");
  remove("old1");
  CHECK(run_once() == name);
  CHECK(engine.volumes.rbegin()->second["io.kith.volume.link"] == name);
}

TEST_CASE_FIXTURE(Volumes, "volumes: that of a failed start-first update is not reused") {
  const std::string name = put_old('1', "running", 1);
  put_old('2', "running", 2);
  auto& original = engine.containers.begin()->second;
  auto& update = engine.containers.rbegin()->second;
  SUBCASE("both are found exited") {
    original.state = update.state = "exited";
    update.more["State"]["FinishedAt"] = "2026-01-02T00:00:00Z";
    original.more["State"]["FinishedAt"] = "2026-01-03T00:00:00Z";
    REQUIRE(host.inventory().containers.size() == 2);
  }
  SUBCASE("both exit after their adoption") {
    REQUIRE(host.inventory().containers.size() == 2);
    engine.die(update.id, 1);
    REQUIRE(host.sees<TaskExited>("old2"));
    const WallTime first_exit = read_now().wall;
    REQUIRE(host.until([&] { return read_now().wall > first_exit; }));
    engine.die(original.id, 1);
    REQUIRE(host.sees<TaskExited>("old1"));
  }
  CHECK(run_once() == name);
}

TEST_CASE("volumes: no container is created while its volume is in doubt") {
  for (const char* step : {"/images/box/json", ".link"}) {
    for (const Fault fault : kFaults) {
      CAPTURE(step);
      CAPTURE(static_cast<int>(fault));
      Scripted s(fault);
      s.engine.image_volumes = {{"/data", Json::object()}};
      s.engine.rules.push_back({.where = step, .fault = fault});
      s.host.run(start_of("t1", service({"sleep"})));
      CHECK_FALSE(s.host.failure("t1").error.empty());
      CHECK(s.engine.count("/containers/create") == 0);
    }
  }
}

TEST_CASE_FIXTURE(Volumes, "volumes: a removal takes only its slots, after their containers") {
  const std::string first = put_old('1', "running", 1);
  REQUIRE(host.inventory().containers.size() == 1);
  const std::string second = run_once(Json::object(), 2);
  const std::string third = run_once(Json::object(), 3);
  host.run(RemoveVolumes{"service1", 2, {third}});
  await_removals();
  CHECK_FALSE(engine.volumes.contains(second));
  CHECK(engine.volumes.contains(third));

  host.run(RemoveVolumes{"service1"});
  await_removals();
  host.run(KeepVolumes{"service1"});
  remove("old1");
  await_removals();
  CHECK(engine.volumes.contains(first));

  host.run(RemoveVolumes{"service1"});
  await_removals();
  CHECK(engine.volumes.empty());
}

}  // namespace
}  // namespace kith::test
