#include <doctest/doctest.h>

#include "../sim/keeper_driver.h"
#include "protected_host/arrival.h"
#include "protected_host/parent_entries.h"
#include "protected_host/standby_verdict.h"
#include "snapshots/restore_record.h"
#include "state/parent_rest.h"

namespace kith::protected_host::keeper_test {

using namespace std::chrono_literals;
using Goal = UnitOrder::Goal;
using Names = std::set<std::string>;

StorageItem folder(const std::string& path) {
  return {StorageItem::Kind::kPath, path};
}

struct MemoryDisk final : sim::FakePlaces {
  [[nodiscard]] PathFacts look(const std::string& path) const override {
    return paths.contains(path) ? paths.at(path) : PathFacts{};
  }
  [[nodiscard]] std::map<std::string, DockerView::Volume> volumes() const override { return named; }
  Status provide(const StorageItem& item) override {
    if (item.kind == StorageItem::Kind::kVolume) named[item.name].plain = true;
    paths.try_emplace(item.name, PathFacts{PathFacts::Kind::kFolder, item.name, item.name});
    return {};
  }
  void remove_volume(const std::string& name) override { named.erase(name); }
  [[nodiscard]] Result<Definition> definition(const StorageItem& item) const override {
    if (!files.contains(item)) return fail(ErrorCode::kNotFound, "no such file");
    return files.at(item);
  }
  Status store(const StorageItem& item, const std::optional<Definition>& next) override {
    next ? (void)(files[item] = *next) : (void)files.erase(item);
    return {};
  }

  std::map<std::string, PathFacts> paths;
  std::map<std::string, DockerView::Volume> named;
  std::map<StorageItem, Definition> files;
};

/// A host that serves the projects `blog` and `wiki`.
struct Home {
  explicit Home(std::string parent = "/srv") : top(std::move(parent)) {
    boot_agent();
    up("blog");
    up("wiki");
    for (const auto& [name, found] : driver->look(unit, now)) unit.projects[name] = found.summary;
    order.first = true;
    serve();
    order.first = false;
    wait(1s);
    REQUIRE(docker.memory.at(unit.name).served.projects == Names{"blog", "wiki"});
  }

  void boot_agent() {
    driver.emplace(docker, Site{"home", "10.0.0.1", "/data/kith"});
    driver->removing = [](const Inspected&, bool) {};
    driver->spins = [] { FAIL_CHECK("the pass does not end"); };
  }
  void up(const std::string& project, std::map<StorageItem, bool> mounts = {}) {
    mounts[folder(top + "/" + project)] = true;
    REQUIRE(docker.compose_up({project, top + "/" + project, 1, mounts}));
  }
  void pass(Goal goal) {
    order.goal = goal;
    order.unit = goal >= Goal::kRelease ? nullptr : std::make_shared<const HostUnit>(unit);
    order.placed = unit.items();
    driver->begin_pass({"nas", "/data/docker", 1, {{unit.name, order}}});
    std::optional<HostReport> ended;
    while (!(ended = driver->advance(now))) {
    }
    report = *ended;
    REQUIRE(report.units.at(unit.name));
  }
  void wait(Duration time) {
    pass(Goal::kServe);
    now.mono += time;
    pass(Goal::kServe);
  }
  /// A new task.
  void serve() {
    order.task += "t";
    pass(Goal::kPrepare);
    docker.give_permit();
    wait(1s);
  }
  void reboot() {
    docker.lose_power();
    docker.start_daemon();
    boot_agent();
  }
  /// It has served the project since, with that version of its image.
  void other_host_updates(const std::string& project) {
    Definition& definition = disk.files.at(unit.definition(project));
    definition.author = "standby";
    definition.containers.at(0).id = "theirs";
    definition.containers.at(0).image = sim::ComposeFile{project, {}, 2}.image();
    docker.images.insert(definition.containers.at(0).image.key);
    order.outdated.insert(project);
  }

  [[nodiscard]] std::string id(const std::string& project) const {
    const std::vector<std::string> ids = docker.ids_of(project);
    return ids.empty() ? "" : ids.front();
  }
  [[nodiscard]] bool runs(const std::string& project) const {
    return !id(project).empty() && docker.containers().at(id(project)).active();
  }
  [[nodiscard]] bool wanted(const std::string& project) const {
    return disk.files.at(unit.definition(project)).summary().runs;
  }
  [[nodiscard]] const UnitCandidate& found(const std::string& project) const {
    return report.units.at(unit.name)->at(project);
  }
  [[nodiscard]] ProjectPhase phase(const std::string& project) const {
    return driver->keeper().phase_of(unit.name, project);
  }

  const std::string top;  ///< holds the projects' folders
  MemoryDisk disk;
  sim::FakeDocker docker{"nas", disk};
  std::optional<sim::KeeperDriver> driver;
  HostUnit unit{.name = "host-nas", .anchored = true, .all = true};
  UnitOrder order;
  HostReport report;
  Now now{Instant(1h), {}};
};

// --- Only the owner removes a container ----------------------------------------------------------

TEST_CASE_FIXTURE(Home, "keeper: containers are removed only for the owner's deletion") {
  reboot();
  order.outdated = {"blog", "wiki"};
  unit.projects.erase("blog");
  pass(Goal::kStandBy);
  REQUIRE_FALSE(id("blog").empty());
  CHECK_FALSE(docker.start(id("blog")));
  unit.removed = {"blog"};
  pass(Goal::kStandBy);
  CHECK(id("blog").empty());
  CHECK_FALSE(id("wiki").empty());
}

TEST_CASE_FIXTURE(Home, "keeper: a skipped project stays behind the gate until the standby knows") {
  const auto gated = [&] { return docker.memory.at(unit.name).served.projects.contains("blog"); };
  unit.projects.erase("blog");
  unit.skipped = order.leaving = {"blog"};
  wait(1s);
  REQUIRE(gated());
  REQUIRE(runs("blog"));
  SUBCASE("it learns of the edit") {
    order.leaving.clear();
    wait(1s);
    CHECK_FALSE(gated());
    pass(Goal::kStop);
    CHECK(runs("blog"));
  }
  SUBCASE("the lease is lost first") {
    pass(Goal::kStop);
    CHECK_FALSE(runs("blog"));
    CHECK_FALSE(docker.start(id("blog")));
    SUBCASE("and the standby has run it") {
      order.outdated = {"blog"};
      serve();
      CHECK_FALSE(runs("blog"));
    }
    SUBCASE("and comes back") {
      serve();
      CHECK_FALSE(gated());
      CHECK(runs("blog"));
    }
  }
}

TEST_CASE_FIXTURE(Home, "keeper: a project that leaves the list between two tasks starts again") {
  order.at_home = true;
  docker.compose_stop("wiki");
  pass(Goal::kStop);
  REQUIRE_FALSE(runs("blog"));
  bool starts = true;
  const auto skip = [&] {
    unit.projects.erase("blog");
    unit.projects.erase("wiki");
    unit.skipped = {"blog", "wiki"};
  };
  SUBCASE("it is skipped") skip();
  SUBCASE("the standby has refused it") {
    unit.projects.erase("blog");
    unit.behind["blog"] = "its port is taken";
  }
  SUBCASE("it is skipped after a reboot") {
    reboot();
    pass(Goal::kHold);
    skip();
  }
  SUBCASE("it is skipped, and the host reboots") {
    skip();
    pass(Goal::kHold);
    reboot();
  }
  SUBCASE("but not if another host has run it") {
    skip();
    order.outdated = {"blog"};
    starts = false;
  }
  SUBCASE("nor if a new home has skipped it") {
    skip();
    order.at_home = starts = false;
  }
  serve();
  CHECK(runs("blog") == starts);
  CHECK_FALSE(runs("wiki"));
}

TEST_CASE_FIXTURE(Home, "keeper: a skipped project starts although its first attempt fails") {
  REQUIRE(docker.compose_up({"blog", "/srv/blog", 1, {{folder("/srv/blog"), true}}, 8001}));
  wait(1s);
  const auto running = [&] {
    return std::ranges::count_if(docker.ids_of("blog"), [&](const std::string& id) {
      return docker.containers().at(id).active();
    });
  };
  REQUIRE(running() == 2);
  pass(Goal::kStop);
  docker.taken_ports.insert(8001);
  serve();
  unit.projects.erase("blog");
  unit.skipped = order.leaving = {"blog"};
  wait(1s);
  REQUIRE(running() == 1);
  SUBCASE("under the same task") {}
  SUBCASE("under the next one") {
    pass(Goal::kStop);
    serve();
  }
  docker.taken_ports.clear();
  wait(Starter::kRetry);
  CHECK(running() == 2);
}

TEST_CASE_FIXTURE(Home, "keeper: a container that runs is never removed or replaced") {
  const std::string before = id("blog");
  docker.remove_permit();
  other_host_updates("blog");
  SUBCASE("for a deletion") {
    unit.projects.erase("blog");
    unit.removed = {"blog"};
    pass(Goal::kStandBy);
  }
  SUBCASE("for its successor") {
    serve();
    CHECK(phase("blog") == ProjectPhase::kArriving);
    CHECK(found("blog").summary.trouble.find("Stop it") != std::string::npos);
    CHECK(phase("wiki") == ProjectPhase::kOpen);
  }
  CHECK(id("blog") == before);
  CHECK(runs("blog"));
}

TEST_CASE_FIXTURE(Home, "keeper: an old container stays until its successor can be created") {
  const std::string before = id("blog");
  reboot();
  other_host_updates("blog");
  docker.images.erase("blog@2");
  serve();
  CHECK(id("blog") == before);
  CHECK_FALSE(docker.start(before));
  CHECK(runs("wiki"));
  docker.images.insert("blog@2");
  wait(Starter::kRetry);
  wait(1s);
  REQUIRE(runs("blog"));
  CHECK(sim::version_of(docker.containers().at(id("blog"))) == 2);
}

TEST_CASE_FIXTURE(Home, "keeper: data that was deleted after the last round blocks no repair") {
  const StorageItem log{StorageItem::Kind::kVolume, "log"};
  reboot();
  other_host_updates("blog");
  Definition& stored = disk.files.at(unit.definition("blog"));
  stored.items.insert(log);
  stored.containers.at(0).copied.insert(log);
  serve();
  CHECK(id("blog").empty());
  CHECK(phase("blog") == ProjectPhase::kOpen);
  CHECK(found("blog").summary.trouble.find("volume log was deleted") != std::string::npos);
  CHECK_FALSE(docker.clearances.at(unit.definition("blog")).items.contains(log));
  up("blog");
  wait(Starter::kRetry);
  wait(1s);
  CHECK(runs("blog"));
  CHECK(found("blog").summary.trouble.empty());
}

TEST_CASE_FIXTURE(Home, "keeper: a project whose definition is not in its place yet stays listed") {
  unit.projects["shop"] = unit.projects.at("blog");
  wait(1s);
  CHECK(phase("shop") == ProjectPhase::kHeld);
  CHECK_FALSE(found("shop").removed);
  REQUIRE(disk.provide(unit.definition("shop")));
  wait(1s);
  CHECK(found("shop").removed);
}

TEST_CASE("keeper: a clone from docker commit is no container of the project") {
  const std::map<std::string, std::string> labels = {{"com.docker.compose.config-hash", "abc"},
                                                     {"com.docker.compose.image", "sha256:1"}};
  const auto read = [&](const std::string& name, const std::string& hash) {
    const auto seen = read_container(
        R"({"Id":"c1","Name":"/)" + name + R"(","Image":"sha256:2","HostConfig":{},"Config":)" +
            R"({"Image":"copy","Labels":{"com.docker.compose.project":"blog",)" +
            R"("com.docker.compose.service":"db","com.docker.compose.container-number":"1",)" +
            R"("com.docker.compose.image":"sha256:1","com.docker.compose.config-hash":")" + hash +
            R"("}}})",
        {}, [&](const std::string&) { return labels; });
    REQUIRE(seen);
    return seen->project;
  };
  CHECK(read("trial", "abc") == "trial");
  CHECK(read("blog-db-1", "abc") == "blog");
  CHECK(read("own-name", "def") == "blog");
}

TEST_CASE_FIXTURE(Home, "keeper: what a prune takes from a waiting host comes back") {
  reboot();
  SUBCASE("containers") {
    docker.prune_containers();
    REQUIRE(id("blog").empty());
  }
  SUBCASE("only networks") {}
  docker.prune_networks();
  pass(Goal::kHold);
  CHECK(wanted("blog"));
  serve();
  wait(1s);
  CHECK(runs("blog"));
  CHECK(runs("wiki"));
  CHECK_FALSE(found("blog").removed);
}

TEST_CASE_FIXTURE(Home, "keeper: a pruned update that it has never seen starts no older version") {
  const sim::ComposeFile update{"blog", "/srv/blog", 2, {{folder("/srv/blog"), true}}};
  REQUIRE(docker.compose_up(update));
  reboot();
  docker.prune_containers();
  pass(Goal::kHold);
  serve();
  wait(Starter::kRetry);
  CHECK(id("blog").empty());
  CHECK(found("blog").summary.trouble.find("docker compose up -d") != std::string::npos);
  CHECK_FALSE(docker.clearances.contains(unit.definition("blog")));
  CHECK(runs("wiki"));

  REQUIRE(docker.compose_up(update));
  wait(1s);
  CHECK(runs("blog"));
  CHECK(found("blog").summary.trouble.empty());
  CHECK(docker.marks[UnitMarks::Kind::kFresh].empty());
  CHECK(docker.clearances.contains(unit.definition("blog")));
}

TEST_CASE_FIXTURE(Home, "keeper: a pruned container starts although the agent ends in its repair") {
  reboot();
  order.task += "t";
  pass(Goal::kPrepare);
  docker.prune_containers();
  docker.give_permit();
  order.goal = Goal::kServe;
  driver->begin_pass({"nas", "/data/docker", 1, {{unit.name, order}}});
  while (id("blog").empty()) REQUIRE_FALSE(driver->advance(now));
  boot_agent();
  wait(1s);
  wait(Starter::kRetry);
  CHECK(runs("blog"));
  CHECK(runs("wiki"));
}

TEST_CASE_FIXTURE(Home, "keeper: a pruned container does not come back without its volume") {
  up("blog", {{{StorageItem::Kind::kVolume, "db"}, true}});
  wait(1s);
  unit.projects["blog"] = found("blog").summary;
  reboot();
  docker.prune_containers();
  disk.named.clear();
  serve();
  CHECK(id("blog").empty());
  CHECK(found("blog").summary.trouble.find("volume db was removed") != std::string::npos);
  CHECK(runs("wiki"));
}

TEST_CASE_FIXTURE(Home, "keeper: an uninstall removes only stopped containers without their data") {
  const bool serves = [&] {
    SUBCASE("with the permit") return true;
    SUBCASE("without") reboot();
    return false;
  }();
  disk.files.erase(unit.definition("blog"));
  pass(Goal::kAbandon);
  CHECK(docker.gate.empty());
  CHECK(docker.memory.empty());
  CHECK(id("blog").empty() == !serves);
  CHECK_FALSE(id("wiki").empty());
  CHECK(runs("wiki") == serves);
}

TEST_CASE_FIXTURE(Home, "keeper: an arrival removes what is left of a removed volume") {
  const std::string local = R"({"Driver":"local"})";
  const DockerView::Volume empty{
      .request = local, .project = "blog", .plain = true, .vacant = true};
  DockerView here;
  for (const char* name : {"removed", "recorded", "filled", "other"}) here.volumes[name] = empty;
  here.volumes["filled"].vacant = false;
  here.volumes["other"].project = "camera";
  here.volumes["share"] = {.request = local, .project = "blog", .remote = true};
  here.volumes["plugin"] = {.request = R"({"Driver":"rclone"})", .project = "blog"};
  const auto removed = [&](const Names& served) {
    Create plan;
    plan.definitions["blog"].volumes["recorded"] = local;
    CHECK(provide(here, order, {"blog"}, {GateRule{unit.name, served}}, plan).empty());
    Names out;
    for (const auto& [name, volume] : plan.volumes)
      if (volume.removes()) out.insert(name);
    return out;
  };
  CHECK(removed({"blog"}) == Names{"removed", "share"});
  CHECK(removed({}).empty());
}

// --- The owner's intent --------------------------------------------------------------------------

TEST_CASE_FIXTURE(Home, "keeper: a stop during a shutdown is not the owner's") {
  docker.compose_stop("wiki");
  wait(kStopCountsAfter);
  docker.shutting_down = true;
  docker.compose_down("blog");
  wait(kStopCountsAfter);
  pass(Goal::kStop);
  CHECK(wanted("blog"));
  reboot();
  serve();
  wait(1s);
  CHECK(runs("blog"));
  CHECK_FALSE(runs("wiki"));
}

TEST_CASE("keeper: the units of a host stop together") {
  Sight sight;
  HostOrders orders{"nas", "/data/docker", 1, {}};
  for (const std::string unit : {"host-nas", "host-nuc"}) {
    orders.units[unit].goal = Goal::kStop;
    sight.marks[unit][UnitMarks::Kind::kLive] = {unit};
    Inspected& container = sight.docker.containers[unit];
    container.id = unit;
    container.state = Inspected::State::kRunning;
  }
  Keeper keeper(Site{"home", "10.0.0.1", "/data/kith"});
  keeper.begin_pass(orders);
  std::vector<std::vector<std::string>> stopped;
  int permits = 2;
  for (int steps = 0; steps < 10; ++steps)
    for (const Effect& effect : keeper.step(sight, Now{})) {
      permits -= std::holds_alternative<RemovePermit>(effect) ? 1 : 0;
      if (const auto* stop = std::get_if<Stop>(&effect)) {
        CHECK(permits == 0);
        stopped.emplace_back();
        for (const Stop::One& one : stop->containers) stopped.back().push_back(one.id);
      }
    }
  CHECK(stopped == std::vector<std::vector<std::string>>{{"host-nas", "host-nuc"}});
}

TEST_CASE("keeper: a container's stop waits only for its users, and for slower projects") {
  std::map<std::string, Inspected> all;
  const auto add = [&](const std::string& project, const std::string& service) -> Inspected& {
    Inspected& one = all[project + "-" + service];
    one.id = one.name = project + "-" + service;
    one.project = project;
    one.service = service;
    return one;
  };
  add("wiki", "db").stop_grace = 1s;
  add("wiki", "web").depends_on = {{"db", "service_started"}};
  add("blog", "web");
  add("vpn", "app").stop_grace = 5min;
  add("torrent", "app").partners = {"vpn-app"};
  std::vector<const Inspected*> running;
  for (const auto& [name, one] : all) running.push_back(&one);
  const auto waits = [&](bool in_waves) {
    std::map<std::string, std::set<std::string>> out;
    const Stop stop = stop_order(running, in_waves);
    for (const Stop::One& one : stop.containers) {
      CHECK(one.grace == all.at(one.id).stop_grace);
      for (const Stop::One& other : stop.containers)
        if (one.waits_for(other)) out[one.id].insert(other.id);
    }
    return out;
  };
  using Waits = decltype(waits(false));
  CHECK(waits(false) == Waits{{"wiki-db", {"wiki-web"}}, {"vpn-app", {"torrent-app"}}});
  CHECK(waits(true) == Waits{{"wiki-db", {"wiki-web", "vpn-app", "torrent-app"}},
                             {"wiki-web", {"vpn-app", "torrent-app"}},
                             {"blog-web", {"vpn-app", "torrent-app"}},
                             {"vpn-app", {"torrent-app"}}});
}

TEST_CASE_FIXTURE(Home, "keeper: a start that the gate has refused is owed") {
  docker.compose_down("blog");
  wait(kStopCountsAfter);
  REQUIRE_FALSE(wanted("blog"));
  reboot();
  REQUIRE_FALSE(docker.compose_up({"blog", "/srv/blog", 1, {{folder("/srv/blog"), true}}}));
  serve();
  wait(1s);
  CHECK(runs("blog"));
  CHECK(wanted("blog"));
}

TEST_CASE_FIXTURE(Home, "keeper: a stop just after a start counts, also with exit status 1") {
  reboot();
  serve();
  REQUIRE(runs("blog"));
  docker.stop(id("blog"), 1);
  wait(kStopCountsAfter);
  CHECK_FALSE(wanted("blog"));
  CHECK(found("blog").summary.trouble == "");
  wait(Starter::kRetry);
  CHECK_FALSE(runs("blog"));
}

TEST_CASE_FIXTURE(Home, "keeper: a standby needs the image of what a shutdown has removed") {
  const NodeId standby;
  const auto is_cleared = [&] {
    return docker.clearances.at(unit.definition("blog")).peers.contains(standby);
  };
  order.images[standby] = {};
  docker.shutting_down = true;
  docker.compose_down("blog");
  wait(1s);
  CHECK_FALSE(is_cleared());
  order.images[standby] = docker.images;
  wait(1s);
  CHECK(is_cleared());
}

TEST_CASE_FIXTURE(Home, "keeper: an update that a shutdown has removed unseen gets no round") {
  const auto& fresh = docker.marks[UnitMarks::Kind::kFresh];
  REQUIRE(docker.compose_up({"blog", "/srv/blog", 2, {{folder("/srv/blog"), true}}}));
  const std::string mark = id("blog") + ".blog";
  Names expected;
  SUBCASE("it was recorded first") wait(1s);
  SUBCASE("it was not") expected = {mark};
  docker.shutting_down = true;
  docker.compose_down("blog");
  wait(1s);
  CHECK(fresh == expected);
}

TEST_CASE_FIXTURE(Home, "keeper: a recorded container is no update of the project that it mounts") {
  up("blog", {{folder("/srv/wiki"), true}});
  wait(1s);
  docker.marks[UnitMarks::Kind::kFresh].insert(id("blog") + ".wiki");
  docker.shutting_down = true;
  for (const char* name : {"blog", "wiki"}) docker.compose_down(name);
  wait(1s);
  CHECK(docker.marks[UnitMarks::Kind::kFresh].empty());
}

TEST_CASE_FIXTURE(Home, "keeper: what a removed project has only read does not keep it listed") {
  up("blog", {{folder("/srv/wiki/pages"), false}});
  wait(1s);
  unit.projects["blog"] = found("blog").summary;
  docker.compose_down("blog");
  wait(5s);
  CHECK(found("blog").summary.items.contains(folder("/srv/wiki/pages")));
  disk.paths.erase("/srv/blog");
  wait(5s);
  CHECK(found("blog").removed);
}

TEST_CASE_FIXTURE(Home, "keeper: a project that is down keeps the folder that another one mounts") {
  bool writes = false;
  SUBCASE("read-only") {}
  SUBCASE("writable") writes = true;
  up("blog", {{folder("/srv/wiki"), writes}});
  wait(1s);
  unit.projects["blog"] = found("blog").summary;
  docker.compose_down("wiki");
  wait(5s);
  CHECK(found("wiki").summary.containers.empty());
  CHECK(found("wiki").summary.items == std::set{folder("/srv/wiki")});
}

TEST_CASE_FIXTURE(Home, "keeper: a removal between a start and a move counts") {
  reboot();
  serve();
  REQUIRE(runs("blog"));
  docker.compose_down("blog");
  pass(Goal::kStop);
  CHECK_FALSE(wanted("blog"));
  CHECK(wanted("wiki"));
}

TEST_CASE_FIXTURE(Home, "keeper: a project that cannot arrive holds up none that shares its data") {
  up("wiki", {{folder("/srv/blog"), true}});
  wait(1s);
  unit.projects["wiki"] = found("wiki").summary;
  reboot();
  other_host_updates("wiki");
  docker.images.erase(sim::ComposeFile{"wiki", {}, 2}.image().key);
  serve();
  wait(Starter::kRetry);
  REQUIRE(phase("wiki") == ProjectPhase::kArriving);
  CHECK(runs("blog"));
  CHECK_FALSE(runs("wiki"));
}

TEST_CASE_FIXTURE(Home, "keeper: a project whose data has a successor is down at once") {
  docker.compose_down("blog");
  wait(100ms);
  REQUIRE(wanted("blog"));
  REQUIRE(docker.compose_up({"news", "/srv/blog", 2, {{folder("/srv/blog"), true}}}));
  wait(100ms);
  CHECK_FALSE(wanted("blog"));
}

// --- Trouble stays in its project ----------------------------------------------------------------

TEST_CASE_FIXTURE(Home, "keeper: a project that is left or held stays shut and listed") {
  reboot();
  SUBCASE("left") order.left["blog"] = true;
  SUBCASE("held") order.held = {"blog"};
  disk.paths.erase("/srv/blog");
  serve();
  CHECK(phase("blog") == (order.held.empty() ? ProjectPhase::kLeft : ProjectPhase::kHeld));
  CHECK_FALSE(docker.start(id("blog")));
  CHECK_FALSE(found("blog").removed);
  CHECK(found("blog").summary.items == std::set{folder("/srv/blog")});
  CHECK(runs("wiki"));
  REQUIRE(disk.provide(folder("/srv/blog")));
  order.left.clear();
  order.held.clear();
  wait(1s);
  wait(1s);
  CHECK(runs("blog"));
}

TEST_CASE_FIXTURE(Home, "keeper: a restore stops only its project, and leaves its definition") {
  const std::string first = id("blog");
  const WallTime wiki_started = docker.containers().at(id("wiki")).started;
  order.restoring = {"blog"};
  order.restore = "r1";
  wait(10s);
  CHECK(phase("blog") == ProjectPhase::kRestoring);
  CHECK(found("blog").summary.trouble == kStoppedForRestore + order.restore);
  CHECK_FALSE(found("blog").removed);
  CHECK_FALSE(runs("blog"));
  CHECK_FALSE(docker.start(first));
  CHECK(wanted("blog"));
  bool replaced = false;
  SUBCASE("it is given up") {}
  SUBCASE("it replaces the definition") {
    other_host_updates("blog");
    order.outdated.clear();
    const Definition restored = disk.files.at(unit.definition("blog"));
    wait(10s);
    CHECK(disk.files.at(unit.definition("blog")) == restored);
    replaced = true;
  }
  order.restoring.clear();
  wait(1s);
  CHECK(runs("blog"));
  CHECK((id("blog") != first) == replaced);
  CHECK(found("blog").summary.trouble.empty());
  CHECK(runs("wiki"));
  CHECK(docker.containers().at(id("wiki")).started == wiki_started);
}

TEST_CASE_FIXTURE(Home, "keeper: a restore starts nothing that was stopped just before it") {
  docker.compose_stop("wiki");
  wait(1s);
  order.restoring = {"blog", "wiki"};
  wait(1s);
  bool restarted = false;
  SUBCASE("for good") {}
  SUBCASE("as half of a restart") {
    REQUIRE(docker.start(id("wiki")));
    restarted = true;
  }
  wait(kStopCountsAfter);
  wait(1s);
  REQUIRE(phase("wiki") == ProjectPhase::kRestoring);
  REQUIRE_FALSE(runs("blog"));
  REQUIRE_FALSE(runs("wiki"));
  order.restoring.clear();
  wait(1s);
  CHECK(runs("blog"));
  CHECK(runs("wiki") == restarted);
}

TEST_CASE_FIXTURE(Home, "keeper: a project stays stopped for its restore through a reboot") {
  order.restoring = {"blog"};
  wait(1s);
  reboot();
  serve();
  CHECK_FALSE(runs("blog"));
  CHECK(runs("wiki"));
  order.restoring.clear();
  wait(1s);
  CHECK(runs("blog"));
}

TEST_CASE_FIXTURE(Home,
                  "keeper: a path that does not answer stops the rounds of its project only") {
  disk.paths.at("/srv/blog").kind = PathFacts::Kind::kSilent;
  up("wiki", {{folder("/srv/wiki/new"), true}});
  wait(1s);
  CHECK(found("blog").unseen);
  CHECK(found("blog").summary.trouble.starts_with("/srv/blog does not answer"));
  CHECK_FALSE(docker.clearances.contains(unit.definition("blog")));
  CHECK(docker.clearances.contains(unit.definition("wiki")));
  CHECK(docker.marks[UnitMarks::Kind::kFresh].empty());
}

TEST_CASE_FIXTURE(Home, "keeper: a project waits for the disk of a folder that is no item yet") {
  unit.projects.at("blog").items.clear();
  const PathFacts mounted = std::exchange(disk.paths.at("/srv/blog"), {.unmounted = true});
  SUBCASE("it is recorded") {}
  SUBCASE("it has no definition yet") {
    const std::string place = unit.definition("blog").name;
    disk.files.erase(unit.definition("blog"));
    disk.paths[place] = {PathFacts::Kind::kFolder, place, place};
  }
  reboot();
  serve();
  CHECK(runs("wiki"));
  CHECK_FALSE(runs("blog"));
  CHECK(found("blog").summary.trouble.ends_with("its disk is not mounted"));
  disk.paths.at("/srv/blog") = mounted;
  wait(6s);
  wait(1s);
  CHECK(runs("blog"));
}

TEST_CASE_FIXTURE(Home, "keeper: a project that is down outlasts its missing disk") {
  docker.compose_down("blog");
  wait(kStopCountsAfter);
  disk.paths.at("/srv/blog") = {.unmounted = true};
  wait(1s);
  CHECK_FALSE(found("blog").removed);
  CHECK(found("blog").summary.items == std::set{folder("/srv/blog")});
  disk.paths.erase("/srv/blog");
  wait(1s);
  CHECK(found("blog").removed);
}

TEST_CASE_FIXTURE(Home, "keeper: a folder that goes right after its arrival was not deleted") {
  docker.compose_down("blog");
  wait(kStopCountsAfter);
  disk.files.at(unit.definition("blog")).author = "standby";
  reboot();
  disk.paths.erase("/srv/blog");
  serve();
  wait(1s);
  CHECK_FALSE(found("blog").removed);
  CHECK(found("blog").deleted.empty());
}

TEST_CASE_FIXTURE(Home,
                  "keeper: a recorded removal counts after a reboot, which holds the project") {
  docker.compose_down("blog");
  disk.paths.erase("/srv/blog");
  wait(kStopCountsAfter);
  reboot();
  order.held = {"blog"};
  serve();
  CHECK(found("blog").removed);
}

// --- Paths ---------------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Home, "keeper: two spellings of one folder are one item") {
  disk.paths["/opt/link"] = disk.paths.at("/srv/blog");
  up("wiki", {{folder("/opt/link"), true}});
  wait(1s);
  CHECK(found("wiki").summary.items == std::set{folder("/srv/blog"), folder("/srv/wiki")});
  CHECK(found("wiki").summary.links == decltype(UnitProject::links){{"/opt/link", "/srv/blog"}});
}

TEST_CASE_FIXTURE(Home, "keeper: the folders of Docker and of kith are never items") {
  disk.paths["/opt/logs"] = {PathFacts::Kind::kFolder, "/data/docker/containers", "logs"};
  up("wiki", {{folder("/data/docker"), false},
              {folder("/data/kith/x"), true},
              {folder("/opt/logs"), true},
              {folder("/data"), true}});
  wait(1s);
  CHECK(found("wiki").summary.items == std::set{folder("/srv/wiki")});
  CHECK(std::ranges::count(found("wiki").mounts, MountRole::kTooBroad, &ProjectMount::role) == 1);
}

TEST_CASE_FIXTURE(Home, "keeper: a folder counts as read-only while no container writes in it") {
  up("wiki", {{folder("/srv/certs"), false}, {folder("/srv/keys"), false}});
  up("blog", {{folder("/srv/keys/new"), true}});
  wait(1s);
  for (const char* name : {"blog", "wiki"}) unit.projects[name] = found(name).summary;
  CHECK(unit.read_only() == std::vector{folder("/srv/certs")});
}

TEST_CASE_FIXTURE(Home, "keeper: nothing starts on older data that a new, left project has taken") {
  unit.projects["heir"] = {.folder = "/srv/old", .items = {folder("/srv/old")}};
  unit.unchecked = {unit.definition("heir")};
  order.left["heir"] = true;
  wait(1s);
  CHECK_FALSE(docker.compose_up({"old", "/srv/old", 1, {{folder("/srv/old"), true}}}));
}

TEST_CASE_FIXTURE(Home, "keeper: a reader does not arrive on a copy that lacks its folder") {
  up("wiki", {{folder("/srv/blog/films"), false}});
  wait(1s);
  unit.projects["wiki"] = found("wiki").summary;
  wait(1s);
  reboot();
  other_host_updates("wiki");
  disk.paths.erase("/srv/blog/films");
  serve();
  CHECK(phase("wiki") == ProjectPhase::kArriving);
  CHECK(found("wiki").summary.trouble.find("reads /srv/blog/films") != std::string::npos);
  CHECK_FALSE(disk.paths.contains("/srv/blog/films"));
  CHECK(runs("blog"));
  REQUIRE(disk.provide(folder("/srv/blog/films")));
  wait(1min);
  wait(1s);
  CHECK(runs("wiki"));
}

/// `/srv/a` also has a folder and a link that belong to no project.
struct Parent : Home {
  Parent() : Home("/srv/a") {
    unit.has_rests = order.at_home = true;
    REQUIRE(disk.provide(folder("/srv/a")));
    for (const char* name : {"blog", "wiki", "tool", "old"}) add_entry(name);
    disk.paths.at("/srv/a").link_texts = {{"/srv/a/latest", "old"}};
  }
  void add_entry(const std::string& name) {
    REQUIRE(disk.provide(folder("/srv/a/" + name)));
    disk.paths.at("/srv/a").entries.push_back("/srv/a/" + name);
  }
  const UnitProject& list(const std::string& project) {
    REQUIRE(disk.provide(unit.definition(project)));
    wait(1s);
    unit.projects[project] = found(project).summary;
    wait(1s);
    return unit.projects[project] = found(project).summary;
  }
  [[nodiscard]] StorageItem in_rest(const std::string& name) const {
    return folder(rest.name + "/" + name);
  }

  const StorageItem rest = rest_of(unit, "/srv/a");
};

TEST_CASE_FIXTURE(Parent, "keeper: a mount of a parent folder takes nothing from those inside") {
  bool writes = false;
  SUBCASE("a backup tool") {}
  SUBCASE("a stack manager") writes = true;
  up("tool", {{folder("/srv/a"), writes}});
  const UnitProject listed = list("tool");
  CHECK(listed.items == std::set{rest, folder("/srv/a/tool")});
  CHECK(listed.parents == decltype(UnitProject::parents){{"/srv/a", writes}});
  CHECK(listed.writes(rest) == writes);

  for (size_t i = 0; i <= kMaxParentEntries; ++i) add_entry(std::to_string(i));
  disk.paths.erase("/srv/a/old");
  CHECK(list("tool") == listed);
  CHECK(found("tool").obstacles.empty());
  CHECK(found("tool").deleted.empty());

  add_entry("shop");
  up("shop");
  CHECK(list("shop").items == std::set{folder("/srv/a/shop")});
  CHECK(list("tool") == listed);
  for (const UnitPart& part : unit.parts()) CHECK(part.projects.size() <= 1);
}

TEST_CASE_FIXTURE(Parent,
                  "keeper: a path in a rest stays there, unless a writer copies it quickly") {
  up("tool", {{folder("/srv/a"), false}});
  list("tool");
  bool writes = true;
  SUBCASE("for a reader") writes = false;
  SUBCASE("a large one") disk.paths.at("/srv/a/old").large = true;
  SUBCASE("while the home keeps the rest in place") order.at_home = false;
  up("wiki", {{folder("/srv/a/old"), writes}});
  CHECK(list("wiki").items == std::set{in_rest("old"), folder("/srv/a/wiki")});
  for (const UnitPart& one : unit.parts())
    if (std::ranges::count(one.items, rest) != 0)
      CHECK((writes ? one.projects : one.readers).contains("wiki"));
  // Its snapshots have it under that name.
  disk.paths.at("/srv/a/old").large = false;
  order.at_home = true;
  CHECK(list("wiki").items.contains(in_rest("old")));
  unit.projects.erase("tool");
  CHECK(std::ranges::count(unit.items(), rest) == 1);
}

TEST_CASE_FIXTURE(Parent, "keeper: another disk in a parent folder is an item of its own") {
  disk.paths.at("/srv/a").disks = {"/srv/a/old"};
  disk.paths.at("/srv/a/old").mount = "/srv/a/old";
  up("tool", {{folder("/srv/a"), false}});
  const std::set all = {rest, folder("/srv/a/old"), folder("/srv/a/tool")};
  CHECK(list("tool").items == all);
  disk.paths.at("/srv/a").disks.clear();
  disk.paths.at("/srv/a/old") = {.mount = "/"};
  CHECK(list("tool").items == all);
  CHECK(found("tool").deleted.empty());
}

TEST_CASE_FIXTURE(Parent, "keeper: only what is missing from a disk that is there was deleted") {
  disk.paths.at("/srv/a/old").mount = "/srv";
  up("wiki", {{folder("/srv/a/old"), true}});
  list("wiki");
  up("wiki");
  REQUIRE(list("wiki").items.contains(folder("/srv/a/old")));
  bool deleted = false;
  SUBCASE("its disk is gone, and no fstab names it") {}
  SUBCASE("it was deleted") deleted = true;
  disk.paths.at("/srv/a/old") = {.mount = deleted ? "/srv" : "/"};
  pass(Goal::kServe);
  CHECK(found("wiki").deleted.contains(folder("/srv/a/old")) == deleted);
  CHECK(list("wiki").items.contains(folder("/srv/a/old")) != deleted);
}

TEST_CASE_FIXTURE(Parent,
                  "keeper: the entries of 0.6.0 are listed until the standby has the rest") {
  unit.has_rests = false;
  add_entry("library");
  disk.paths.at("/srv/a/library").large = true;
  up("tool", {{folder("/srv/a"), true}});
  std::set items = {folder("/srv/a/library"), folder("/srv/a/old"), folder("/srv/a/tool")};
  REQUIRE(list("tool").items == items);
  const auto links = [&] { return disk.files.at(unit.definition("tool")).entry_links.size(); };
  CHECK(links() == 1);

  unit.has_rests = true;
  items.insert(rest);
  CHECK(list("tool").items == items);
  CHECK(list("tool").superseded.at("/srv/a") == std::set{folder("/srv/a/old")});
  CHECK(links() == 1);
  order.arrived = {rest};
  items.erase(folder("/srv/a/old"));
  CHECK(list("tool").items == items);
  CHECK(list("tool").superseded.empty());
  CHECK(found("tool").deleted.empty());
  CHECK(links() == 0);
}

TEST_CASE_FIXTURE(Parent, "keeper: the rest of a removed project is listed until it is home") {
  up("tool", {{folder("/srv/a"), true}});
  REQUIRE(list("tool").items.contains(rest));
  order.at_home = false;
  docker.compose_down("tool");
  disk.paths.erase("/srv/a/tool");
  wait(5s);
  CHECK(list("tool").items == std::set{rest});
  order.at_home = true;
  wait(1s);
  CHECK(found("tool").removed);
}

TEST_CASE_FIXTURE(Parent, "keeper: one of two writers that are removed together keeps the rest") {
  for (const std::string name : {"tool", "old"}) {
    up(name, {{folder("/srv/a"), true}});
    REQUIRE(list(name).writes(rest));
  }
  order.at_home = false;
  for (const char* name : {"tool", "old"}) docker.compose_down(name);
  SUBCASE("the list still has their containers") {}
  SUBCASE("it shows them as down") {
    wait(5s);
    for (const char* name : {"tool", "old"}) REQUIRE(list(name).containers.empty());
  }
  disk.paths.erase("/srv/a/tool");
  disk.paths.erase("/srv/a/old");
  wait(5s);
  CHECK(found("tool").removed != found("old").removed);
}

TEST_CASE_FIXTURE(Parent, "keeper: beside 0.6.0, an entry that is removed counts as deleted") {
  unit.has_rests = false;
  SUBCASE("on the first home") {}
  SUBCASE("on a new one") order.new_home = std::exchange(order.at_home, false);
  up("tool", {{folder("/srv/a"), false}});
  REQUIRE(list("tool").items.contains(folder("/srv/a/old")));
  std::erase(disk.paths.at("/srv/a").entries, "/srv/a/old");
  disk.paths.erase("/srv/a/old");
  wait(1s);
  CHECK(found("tool").deleted == std::set{folder("/srv/a/old")});
}

TEST_CASE_FIXTURE(Parent, "keeper: a reader that came first ties no later writers together") {
  const StorageItem media = folder("/srv/media");
  for (const char* name : {"", "/0", "/1"}) REQUIRE(disk.provide(folder(media.name + name)));
  up("tool", {{media, false}});
  REQUIRE(list("tool").items.contains(media));
  up("torrent", {{folder("/srv/media/0"), true}});
  SUBCASE("at home") {
    CHECK(driver->look(unit, now).at("tool").summary.parents.contains(media.name));
    CHECK(list("tool").read_only == std::set{rest_of(unit, media.name)});
    list("torrent");
    up("usenet", {{folder("/srv/media/1"), true}});
    list("usenet");
    for (const UnitPart& part : unit.parts()) CHECK(part.projects.size() <= 1);
    return;
  }
  SUBCASE("but not for a skipped writer") unit.skipped = {"torrent"};
  SUBCASE("nor on a host that stands in") order.at_home = false;
  SUBCASE("nor once a writer has its copy there") {
    REQUIRE(disk.provide(unit.definition("torrent")));
    unit.projects["torrent"].items = {folder("/srv/a/torrent"), folder("/srv/media/0")};
    up("usenet", {{folder("/srv/media/1"), true}});
  }
  CHECK(list("tool").read_only == std::set{media});
}

TEST_CASE_FIXTURE(Parent, "keeper: a folder of a project that stays behind swallows no item") {
  const StorageItem inner = folder("/srv/a/old/inner");
  REQUIRE(disk.provide(inner));
  up("wiki", {{inner, true}});
  list("wiki");
  up("sorter", {{folder("/srv/a/old"), true}});
  unit.behind["sorter"] = "Its port is taken";
  up("tool", {{folder("/srv/a"), false}});
  CHECK(list("tool").items == std::set{rest, folder("/srv/a/tool")});
  CHECK(std::ranges::count(unit.items(), inner) == 1);
}

TEST_CASE_FIXTURE(Parent, "keeper: an unlisted writer of a parent stops and starts with the unit") {
  up("manager", {{folder("/srv/a"), true}});
  up("backup", {{folder("/srv/a"), false}});
  up("own", {{folder("/srv/a"), true}});
  unit.skipped = {"own"};
  wait(1s);
  pass(Goal::kStop);
  CHECK_FALSE(runs("manager"));
  CHECK(runs("backup"));
  CHECK(runs("own"));
  reboot();
  CHECK_FALSE(docker.start(id("manager")));
  serve();
  wait(1s);
  CHECK(runs("manager"));
}

TEST_CASE_FIXTURE(Parent, "keeper: a host that stands in keeps its own writer of a parent") {
  up("own", {{folder("/srv/a"), true}});
  order.at_home = false;
  serve();
  pass(Goal::kStop);
  CHECK(runs("own"));
}

TEST_CASE_FIXTURE(Parent, "keeper: an outer item of an earlier release stays whole") {
  unit.projects["tool"].items = {folder("/srv/a")};
  up("tool", {{folder("/srv/a"), false}});
  CHECK(list("tool").items == std::set{folder("/srv/a")});
}

TEST_CASE_FIXTURE(Parent, "keeper: a host that takes over listed entries keeps its own files") {
  unit.has_rests = false;
  up("tool", {{folder("/srv/a"), true}});
  list("tool");
  reboot();
  other_host_updates("tool");
  order.at_home = false;
  add_entry("dns");
  serve();
  CHECK(runs("tool"));
  add_entry("new");
  reboot();
  serve();
  CHECK(list("tool").items ==
        std::set{folder("/srv/a/new"), folder("/srv/a/old"), folder("/srv/a/tool")});
  unit.has_rests = true;
  CHECK(list("tool").items.contains(rest));
  CHECK(list("tool").spared == Names{"/srv/a/dns"});
}

TEST_CASE_FIXTURE(
    Parent, "keeper: a new rest lacks only the folders of skipped projects and the host's own") {
  add_entry("gpu");
  up("gpu");
  add_entry("dns");
  up("dns");
  unit.behind["gpu"] = "It needs a GPU";
  Names spared = {"/srv/a/dns"};
  SUBCASE("at home") spared.clear();
  SUBCASE("with a skipped one") unit.skipped = {"dns"};
  SUBCASE("on another host") {
    order.at_home = unit.all = false;
    reboot();
    serve();
  }
  up("tool", {{folder("/srv/a"), false}});
  CHECK(list("tool").items == std::set{rest, folder("/srv/a/tool")});
  CHECK(list("tool").spared == spared);
}

TEST_CASE_FIXTURE(Parent, "keeper: a reader waits for a left writer, and no writer for a reader") {
  std::map<StorageItem, bool> mounts = {{folder("/srv/a/blog"), false}};
  SUBCASE("of its folder") {}
  SUBCASE("of the parent") mounts = {{folder("/srv/a"), false}};
  up("tool", mounts);
  list("tool");
  reboot();
  order.left["tool"] = true;
  serve();
  CHECK(runs("blog"));

  reboot();
  order.left = {{"blog", true}};
  order.absent = {folder("/srv/a/blog")};
  serve();
  CHECK(phase("tool") == ProjectPhase::kHeld);
  CHECK(found("tool").summary.trouble.ends_with("waits for /srv/a/blog"));
  CHECK_FALSE(docker.start(id("tool")));
  CHECK(runs("wiki"));
  order.left.clear();
  order.absent.clear();
  wait(6s);
  wait(1s);
  CHECK(runs("tool"));
}

TEST_CASE_FIXTURE(Parent, "keeper: a stopped reader does not arrive without what it reads") {
  up("tool", {{folder("/srv/a/blog"), false}});
  list("tool");
  docker.compose_stop("tool");
  wait(5s);
  reboot();
  other_host_updates("tool");
  order.left = {{"blog", true}};
  order.absent = {folder("/srv/a/blog")};
  serve();
  CHECK(phase("tool") == ProjectPhase::kHeld);
}

TEST_CASE_FIXTURE(Parent, "keeper: a held reader lists the image that its rounds wait for") {
  up("tool", {{folder("/srv/a/blog"), false}});
  list("tool");
  reboot();
  other_host_updates("tool");
  order.left = {{"blog", true}};
  order.absent = {folder("/srv/a/blog")};
  serve();
  REQUIRE(phase("tool") == ProjectPhase::kHeld);
  CHECK(found("tool").summary.images.contains(sim::ComposeFile{"tool", {}, 2}.image()));
}

TEST_CASE_FIXTURE(Home, "keeper: a standby's gate spares unchecked items and its own project") {
  reboot();
  for (const char* name : {"own", "new"}) up(name);
  docker.compose_down("new");
  unit.projects["own"] = {.folder = "/opt/own", .items = {folder("/opt/own")}};
  unit.projects["blog"].items.insert(folder("/srv/new"));
  unit.unchecked = {folder("/srv/new")};
  order.runs_on = "nuc";
  pass(Goal::kStandBy);
  CHECK(report.unfit.contains(unit.definition("own")));
  docker.compose_stop("own");
  CHECK(docker.start(id("own")));
  up("new");
  CHECK_FALSE(docker.compose_up({"guest", "/srv/guest", 1, {{folder("/opt/own"), true}}}));
  unit.unchecked.clear();
  pass(Goal::kStandBy);
  docker.compose_stop("new");
  CHECK_FALSE(docker.start(id("new")));
}

TEST_CASE_FIXTURE(Home, "keeper: a project that is left says whether its copy could start") {
  const StorageItem item = unit.definition("blog");
  Definition& copy = disk.files[standby_copy_of(item)] = disk.files.at(item);
  order.left["blog"] = true;
  wait(1s);
  CHECK(found("blog").summary.trouble == "");
  const std::string body = std::exchange(
      copy.containers.at(0).body, R"({"HostConfig":{"Devices":[{"PathOnHost":"/dev/ttyUSB0"}]}})");
  wait(1s);
  CHECK(found("blog").summary.trouble.find("/dev/ttyUSB0, which nas lacks") != std::string::npos);
  copy.containers.at(0).body =
      R"({"HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":"8096"}]}}})";
  docker.taken_ports = {8096};
  wait(1s);
  CHECK(found("blog").summary.trouble.find("port 8096") != std::string::npos);
  copy.containers.at(0).body = body;
  copy.containers.at(0).image.key = "pruned";
  wait(1s);
  CHECK(found("blog").summary.trouble.starts_with("On nas, Docker lacks the image"));
  order.runs_on = "nuc";
  pass(Goal::kStandBy);
  CHECK(report.unfit.contains(item));
  CHECK_FALSE(report.unfit.contains(unit.definition("wiki")));
}

TEST_CASE_FIXTURE(Home, "keeper: a renamed project gives its folder up to its successor") {
  docker.compose_down("blog");
  unit.projects.at("wiki").items.insert(folder("/srv/blog"));
  wait(5s);
  CHECK_FALSE(found("blog").removed);
  unit.projects.at("wiki").folder = "/srv/blog";
  wait(5s);
  CHECK(found("blog").removed);
}

// --- Before a failover ---------------------------------------------------------------------------

/// The host has pruned what an earlier visit had left, and has standby copies of both projects.
struct Heir : Home {
  Heir() {
    reboot();
    docker.prune_containers();
    docker.prune_networks();
    for (const char* project : {"blog", "wiki"}) {
      other_host_updates(project);
      auto file = disk.files.extract(unit.definition(project));
      disk.files[standby_copy_of(file.key())] = file.mapped();
    }
    order.coming = {"blog", "wiki"};
  }

  Definition& copy(const std::string& project) {
    return disk.files.at(standby_copy_of(unit.definition(project)));
  }
  [[nodiscard]] Names networks() const {
    Names out;
    for (const auto& [name, network] : docker.networks()) out.insert(name);
    return out;
  }
};

TEST_CASE_FIXTURE(Heir,
                  "keeper: a later agent removes the networks of a failover that never came") {
  docker.create_network("own");
  const auto tags = docker.tags;
  pass(Goal::kStandBy);
  REQUIRE(networks() == Names{"blog_default", "own", "wiki_default"});
  CHECK(docker.containers().empty());
  CHECK(docker.tags == tags);
  const std::string preparation = docker.memory.at(unit.name).preparation;
  reboot();
  order.coming.reset();
  SUBCASE("the primary has returned") {
    pass(Goal::kStandBy);
    CHECK(networks() == Names{"own"});
    // Docker completes a request of the last agent.
    docker.create_network("wiki_default", preparation);
    now.mono += Preparation::kLateRemains;
    pass(Goal::kStandBy);
    CHECK(docker.memory.at(unit.name).preparation == "");
  }
  SUBCASE("kith is removed") {
    pass(Goal::kAbandon);
  }
  CHECK(networks() == Names{"own"});
}

TEST_CASE_FIXTURE(Heir, "keeper: a takeover keeps the networks of the projects that have come") {
  pass(Goal::kStandBy);
  const std::string prepared = docker.networks().at("blog_default").id;
  disk.files[unit.definition("blog")] = copy("blog");
  order.coming.reset();
  order.left["wiki"] = true;
  serve();
  REQUIRE(runs("blog"));
  CHECK(networks() == Names{"blog_default"});
  // It is the owner's now.
  reboot();
  docker.prune_containers();
  pass(Goal::kStandBy);
  CHECK(docker.networks().at("blog_default").id == prepared);
}

TEST_CASE_FIXTURE(Heir, "keeper: no network is created ahead that would change the host") {
  for (const char* request : {R"({"Driver":"macvlan"})", R"({"EnableIPv6":true})",
                              R"({"Options":{"com.docker.network.bridge.enable_icc":"false"}})",
                              R"({"Options":{"com.docker.network.bridge.name":"br0"}})"}) {
    copy("wiki").networks.at("wiki_default") = request;
    pass(Goal::kStandBy);
    CHECK_MESSAGE(networks() == Names{"blog_default"}, request);
  }
}

}  // namespace kith::protected_host::keeper_test
