#include "projects/readiness.h"

#include <doctest/doctest.h>

#include <deque>

#include "../api/fake_cluster.h"
#include "api/health/disk_use.h"
#include "base/hash.h"
#include "failover/forecast.h"

namespace kith {
namespace {

constexpr WallTime kNow{1'700'000'100'000};

/// Hosts ant, bee and cat, with placement worked out from the tasks as an agent does it.
struct World {
  std::vector<NodeEntry> nodes = {test::make_node(1, "ant"), test::make_node(2, "bee"),
                                  test::make_node(3, "cat")};
  std::deque<ServiceEntry> services;
  std::deque<TaskRecord> tasks;
  std::map<std::string, StorageNeeds> needs;
  Presence presence = Presence::kData;  ///< of every volume on the first host
  std::map<NodeId, CopiesDoc> copies;
  std::vector<FailoverInput::Entrance> entrances;
  std::set<NodeId> silent_voters;
  std::map<SlotKey, std::vector<std::string>> anonymous_paths;
  FailoverInput::ImageHosts has_image;
  std::map<std::string, Reason> unstartable;

  /// One running replica on each of `hosts`. Add services in the order of their names.
  ServiceDoc& add(const std::string& name, const std::vector<size_t>& hosts) {
    ServiceDoc& doc = services
                          .emplace_back(test::make_service(
                              name, R"({"Name":")" + name +
                                        R"(","TaskTemplate":{"ContainerSpec":{"Image":"i"}}})"))
                          .doc;
    doc.spec.replicas = static_cast<uint32_t>(hosts.size());
    for (uint32_t i = 0; i < hosts.size(); ++i)
      tasks.emplace_back(test::make_task(doc, i + 1, id(hosts[i]))).since = kNow;
    return doc;
  }
  ServiceDoc& add_with_volume(const std::string& name, Failover failover) {
    ServiceDoc& doc = add(name, {0});
    doc.spec.failover = failover;
    if (failover == Failover::kPinned) doc.homes[1] = id(0);
    needs[name].items = {{{StorageItem::Kind::kVolume, name}, 0, true, true, true}};
    return doc;
  }
  /// Service db runs on ant, and bee has its current standby. Gives the primary's record.
  PublishedCopy& add_with_standby() {
    ServiceDoc& doc = add_with_volume("db", Failover::kEager);
    doc.spec.labels["io.kith.failover"] = "eager";
    needs["db"].copies.count = 2;
    const StorageItem item = needs["db"].items[0].item;
    PublishedCopy standby;
    standby.copy.round = 7;
    standby.since = {hash_combine(stable_hash(doc.id), doc.storage.copies_since) >> 16};
    copies[id(1)].copies[item] = standby;
    PublishedCopy& primary = copies[id(0)].copies[item] = standby;
    primary.copy.role = CopyRole::kPrimary;
    primary.standbys[id(1)] = StandbyState::kCurrent;
    return primary;
  }
  [[nodiscard]] NodeId id(size_t host) const { return nodes.at(host).view.id; }

  std::vector<ServiceHealth> all() {
    PlacementView view;
    for (const NodeEntry& node : nodes) view.nodes.push_back(node.view);
    StorageView storage;
    for (const NodeView& node : view.nodes)
      storage.hosts.push_back(
          {node.id, &node, nullptr, copies.contains(node.id) ? &copies[node.id] : nullptr});
    std::deque<StorageReport> reports;
    for (const ServiceEntry& entry : services) {
      if (!needs.contains(entry.doc.name)) continue;
      auto& service =
          storage.services.emplace_back(StorageView::Service{&entry.doc, &needs[entry.doc.name]});
      for (const NodeView& node : view.nodes) {
        const bool has = node.id == id(0) || presence == Presence::kShared;
        StorageReport& report = reports.emplace_back(StorageReport{entry.doc.id, {}});
        for (const StorageNeed& need : service.needs->items) {
          const bool everywhere = need.item.kind == StorageItem::Kind::kPath;
          report.entries.push_back(
              {need.item.hash(), has || everywhere ? presence : Presence::kMissing, -1, {}});
        }
        std::ranges::sort(report.entries, {}, &StorageReport::Entry::item);
        service.reports[node.id] = &report;
      }
      service.tasks.push_back({1, id(0), true, 1});
    }
    const StoragePlan plan = plan_storage(storage);
    for (const ServiceEntry& entry : services) view.services.push_back(plan.limited(entry.doc));
    for (const TaskRecord& task : tasks)
      if (task.state == TaskState::kRunning)
        view.seats.push_back(
            {task.slot, task.node, task.service_id, task.generation, 1, true, false, {}, 0});
    put_in_order(view);
    const Ring ring(view);
    const Assignment assignment = assign(view, ring);
    FailoverInput input{view,
                        ring,
                        assignment,
                        storage,
                        plan,
                        entrances,
                        {{0, {id(0), id(1), id(2)}}},
                        silent_voters,
                        anonymous_paths,
                        has_image};
    input.unstartable = unstartable;
    auto out = service_health(std::vector(services.begin(), services.end()),
                              std::vector(tasks.begin(), tasks.end()), nodes, &input, kNow);
    add_survival(out, input);
    return out;
  }
  ServiceHealth first() { return all().front(); }
};

void exits(TaskRecord& task, int32_t code) {
  task.exit_code = code;
  task.error = "task: non-zero exit (" + std::to_string(code) + ")";
}

void back_off(TaskRecord& task, uint32_t failures) {
  task.state = TaskState::kReady;
  task.backing_off = true;
  task.failures = failures;
  task.error = "task: non-zero exit (1)";
}

TEST_CASE("health: a replica whose new image cannot be fetched is not up to date") {
  World world;
  ServiceDoc& doc = world.add("web", {0});
  TaskRecord& next = world.tasks.emplace_front(world.tasks[0]);
  next.generation = ++doc.generation;
  ++next.term;
  next.state = TaskState::kPreparing;
  next.desired = TaskState::kReady;
  next.message = "pulling i";
  CHECK(world.first().problem == ServiceProblem::kNone);
  CHECK(world.first().reason == "web.1 waits for its new image on ant: pulling i.");
  next.state = TaskState::kRejected;
  next.desired = TaskState::kShutdown;
  next.error = "denied";
  CHECK(world.first().state == ServiceState::kDegraded);
  CHECK(world.first().reason == "web.1 still runs its old version on ant: denied.");
}

TEST_CASE("health: a service is up, degraded or down by how many of its replicas run") {
  World world;
  world.add("web", {0, 1});
  CHECK(world.first().state == ServiceState::kUp);
  CHECK(world.first().reason.empty());
  CHECK(world.first().hosts == std::vector<std::string>{"ant", "bee"});
  back_off(world.tasks[1], 1);
  CHECK(world.first().state == ServiceState::kDegraded);
  CHECK(world.first().reason == "web.2 failed on bee and is restarting: task: non-zero exit (1).");
  back_off(world.tasks[0], 4);
  CHECK(world.first().state == ServiceState::kDown);
  CHECK(world.first().problem == ServiceProblem::kCrashLoop);
  CHECK(world.first().reason ==
        "web.1 keeps failing on ant (4 times in a row): task: non-zero exit (1).");
}

TEST_CASE("health: a crash loop shows between its crashes, and ends with a long run") {
  World world;
  world.add("web", {0});
  world.tasks[0].failures = 5;
  CHECK(world.first().problem == ServiceProblem::kCrashLoop);
  world.tasks[0].since = {kNow.ms - 3'600'000};
  CHECK(world.first().state == ServiceState::kUp);
}

TEST_CASE("health: a crash every few minutes is a loop too, but a bad start is not") {
  World world;
  const ServiceDoc& doc = world.add("web", {0});
  for (int64_t i = 1; i <= 3; ++i) {
    TaskRecord& failed = world.tasks.emplace_back(test::make_task(doc, 1, world.id(0)));
    failed.desired = TaskState::kShutdown;
    failed.state = TaskState::kFailed;
    failed.error = "out of memory";
    failed.failures = 1;
    failed.since = {kNow.ms - i * 120'000};
  }
  CHECK(world.first().problem == ServiceProblem::kCrashLoop);
  CHECK(world.first().reason.ends_with("(3 times in 15 min): out of memory."));
  world.tasks[2].failures = 2;  // one of the restarts failed at once
  CHECK(world.first().problem == ServiceProblem::kCrashLoop);
  SUBCASE("long ago") {
    world.tasks[3].since = {kNow.ms - 3'600'000};
  }
  SUBCASE("one was a restart of Docker") {
    exits(world.tasks[3], 143);
  }
  SUBCASE("one was a power cut") {
    exits(world.tasks[3], 255);
  }
  SUBCASE("in a row") {
    world.tasks[1].failures = 3;
    world.tasks[2].failures = 2;
  }
  CHECK(world.first().state == ServiceState::kUp);
}

TEST_CASE("health: a command that succeeds once a day is no crash loop") {
  World world;
  ServiceDoc& doc = world.add("backup", {0});
  TaskRecord& last = world.tasks.emplace_back(test::make_task(doc, 1, world.id(0)));
  last.desired = TaskState::kShutdown;
  last.state = TaskState::kComplete;
  world.tasks[0].failures = 9;
  CHECK(world.first().problem == ServiceProblem::kCrashLoop);
  doc.spec.restart.delay = std::chrono::hours(24);
  CHECK(world.first().state == ServiceState::kUp);
  back_off(world.tasks[0], 10);
  world.tasks[0].error.clear();
  CHECK(world.first().state == ServiceState::kCompleted);
  last.state = TaskState::kFailed;
  CHECK(world.first().state == ServiceState::kDown);
}

TEST_CASE("health: a service is up only while a reachable host holds its floating address") {
  constexpr Ipv4 kAddress{0xc0a80135};
  constexpr Ipv4 kOwn{0xc0a80102};
  World world;
  world.add("dns", {1}).spec.floating = {kAddress};
  world.nodes[0].info->floating = {{kAddress, 1}};
  CHECK(world.first().state == ServiceState::kUp);
  world.nodes[0].view.liveness = Liveness::kSuspect;
  CHECK(world.first().state == ServiceState::kUp);
  world.nodes[0].view.liveness = Liveness::kDead;
  CHECK(world.first().state == ServiceState::kDegraded);
  world.nodes[1].info->addresses = {{kOwn, 24, Mac::of(kOwn)}};
  CHECK(world.first().state == ServiceState::kStarting);
  world.nodes[1].info->floating = {{kAddress, 0, Mac::of(kAddress)}};
  CHECK(world.first().state == ServiceState::kDegraded);
  CHECK(world.first().reason.find("192.168.1.53 leads to an unreachable") != std::string::npos);
}

TEST_CASE("health: a port in host mode is out of reach at an address that its host cannot hold") {
  constexpr Ipv4 kAddress{0xc0a80135};
  constexpr Ipv4 kOwn{0xc0a80102};
  World world;
  ServiceSpec& spec = world.add("dns", {1}).spec;
  spec.floating = {kAddress};
  spec.ports = {{.target = 53, .published = 53}};
  world.nodes[0].info->floating = {{kAddress, 1}};
  CHECK(world.first().state == ServiceState::kUp);
  spec.ports.front().host_mode = true;
  CHECK(world.first().state == ServiceState::kDegraded);
  CHECK(world.first().reason.find("192.168.1.53 is out of reach") != std::string::npos);
  world.nodes[1].info->addresses = {{kOwn, 24, Mac::of(kOwn)}};
  CHECK(world.first().state == ServiceState::kUp);
}

TEST_CASE("survival: a floating address needs another host in its subnet") {
  World world;
  world.add("dns", {0, 1});
  world.entrances = {{{world.id(0), world.id(2)},
                      {ReasonCode::kFloatingAddressLost, {"dns", 1, {}}, {}, {"192.168.1.53"}}}};
  CHECK(world.first().forecast.survival == Survival::kYes);
  world.entrances[0].hosts = {world.id(2)};
  CHECK(world.first().forecast.survival == Survival::kNo);
  CHECK(world.first().forecast.critical_hosts == std::vector<std::string>{"cat"});
  CHECK(world.first().forecast.sentence().find("floating address 192.168.1.53") !=
        std::string::npos);
}

TEST_CASE("survival: a task that would not start is not said to lose only its address") {
  World world;
  world.add_with_volume("db", Failover::kPinned);
  const std::string without_address = world.first().forecast.sentence();
  REQUIRE(without_address.find("waits for ant") != std::string::npos);
  world.entrances = {
      {{world.id(0)}, {ReasonCode::kFloatingAddressLost, {"db", 1, {}}, {}, {"192.168.1.53"}}}};
  CHECK(world.first().forecast.sentence() == without_address);
}

TEST_CASE("health: a task that starts is no problem until its deadline, one that waits is") {
  World world;
  world.add("web", {0});
  TaskRecord& task = world.tasks[0];
  task.state = TaskState::kPreparing;
  task.message = "pulling 3 of 7 layers";
  CHECK(world.first().state == ServiceState::kStarting);
  CHECK(world.first().reason == "web.1 is starting on ant: pulling 3 of 7 layers.");
  task.since = {kNow.ms - 3'600'000};
  CHECK(world.first().state == ServiceState::kDown);
  task.message = kUnscheduledMessage;
  task.error = "no suitable node (ant: drained)";
  CHECK(world.first().problem == ServiceProblem::kWaiting);
  CHECK(world.first().reason == "web.1 is pending: no suitable node (ant: drained).");
  task.error = "needs a lease";
  task.waits = true;
  CHECK(world.first().reason == "web.1 needs a lease.");
}

TEST_CASE("health: a task that failed stays a problem while the next host tries it") {
  World world;
  ServiceDoc& doc = world.add("web", {1});
  TaskRecord& next = world.tasks[0];
  next.state = TaskState::kPreparing;
  TaskRecord& last = world.tasks.emplace_back(test::make_task(doc, 1, world.id(0)));
  last.desired = TaskState::kShutdown;
  last.state = TaskState::kRejected;
  last.error = "no such image";
  last.held_since = last.since = kNow;
  SUBCASE("before it has a host") {
    next.state = TaskState::kPending;
    next.message = kUnscheduledMessage;
    world.nodes[0].view.liveness = Liveness::kDead;  // a later task may have run there
    CHECK(world.first().problem == ServiceProblem::kNone);
    world.nodes[0].view.liveness = Liveness::kAlive;
  }
  SUBCASE("on that host") {
    next.term = last.term + 2;  // a later task ran on a host that is down
    CHECK(world.first().problem == ServiceProblem::kNone);
    next.term = last.term + 1;
  }
  CHECK(world.first().state == ServiceState::kDown);
  CHECK(world.first().reason == "web.1 failed on ant and is restarting: no such image.");

  next.generation = ++doc.generation;  // an update may have fixed it
  CHECK(world.first().problem == ServiceProblem::kNone);
  last.generation = next.generation;
  last.state = TaskState::kShutdown;  // a move is no failure
  CHECK(world.first().problem == ServiceProblem::kNone);
}

TEST_CASE("health: an exit in or before a blackout is not why the next task has not started") {
  World world;
  const ServiceDoc& doc = world.add("web", {1});
  TaskRecord& next = world.tasks[0];
  next.state = TaskState::kPreparing;
  next.message = "pulling i";
  next.term = 2;
  TaskRecord& last = world.tasks.emplace_back(test::make_task(doc, 1, world.id(0)));
  last.desired = TaskState::kShutdown;
  last.state = TaskState::kFailed;
  last.since = kNow;
  SUBCASE("the power cut ended it") {
    exits(last, 255);
  }
  SUBCASE("and its own host starts the next") {
    exits(last, 255);
    last.node = next.node;
    next.error = last.error;
  }
  SUBCASE("the shutdown ended it") {
    exits(last, 143);
    last.held_since = kNow;
  }
  SUBCASE("it had exited before, and was found after the boot") {
    exits(last, 3);
  }
  CHECK(world.first().state == ServiceState::kStarting);
  CHECK(world.first().reason == "web.1 is starting on bee: pulling i.");

  // An agent has stopped it, with the same signal as a shutdown.
  exits(last, 143);
  last.held_since = kNow;
  last.error = "task: not healthy within the progress deadline";
  if (last.node == next.node) next.error = last.error;
  CHECK(world.first().reason.ends_with("is restarting: " + last.error + "."));
}

TEST_CASE("health: a task on a host whose Docker is down does not count as running") {
  World world;
  world.add("web", {0});
  world.nodes[0].view.engine.up = false;
  CHECK(world.first().state == ServiceState::kDown);
}

TEST_CASE("health: an earlier task on a host whose Docker is down neither serves nor stands by") {
  World world;
  const ServiceDoc& doc = world.add("web", {1});
  world.tasks.push_back(test::make_task(doc, 1, world.id(0)));
  world.nodes[0].view.engine.up = world.nodes[0].view.runs_tasks = false;
  const ServiceHealth health = world.first();
  CHECK(health.state == ServiceState::kUp);
  CHECK(health.hosts == std::vector<std::string>{"bee"});
  CHECK(health.forecast.sentence() ==
        "If bee fails, web.1 may not work on ant: its Docker is down.");
}

TEST_CASE("health: a service is not up before a host that has booted has listed its containers") {
  World world;
  world.add("web", {0});
  world.nodes[1].info->inventory_epoch = 0;
  CHECK(world.first().state == ServiceState::kUp);
  world.nodes[0].info->inventory_epoch = 0;
  CHECK(world.first().state == ServiceState::kStarting);
}

TEST_CASE("health: zero replicas and a successful exit are no problems, a final failure is") {
  World world;
  world.add("idle", {});
  world.add("init", {0});
  world.tasks[0].desired = TaskState::kShutdown;
  world.tasks[0].state = TaskState::kComplete;
  CHECK(world.all()[0].state == ServiceState::kStopped);
  CHECK(world.all()[1].state == ServiceState::kCompleted);
  world.tasks[0].state = TaskState::kFailed;
  CHECK(world.all()[1].state == ServiceState::kDown);
}

TEST_CASE("health: a global service that no host may run is down") {
  World world;
  ServiceDoc& doc = world.add("agent", {});
  doc.spec.mode = ServiceMode::kGlobal;
  doc.spec.constraints = {"node.hostname == dog"};
  CHECK(world.first().state == ServiceState::kDown);
  doc.spec.constraints = {"node.hostname == bee", "node.labels.usb == yes"};
  CHECK(world.first().reason.ends_with(
      "Add the node label usb=yes with `docker node update --label-add usb=yes bee`."));
}

TEST_CASE("survival: constraints, free memory and manual failover decide") {
  World world;
  ServiceSpec& spec = world.add("web", {0}).spec;
  CHECK(world.first().forecast.survival == Survival::kYes);
  CHECK(world.first().forecast.critical_hosts.empty());
  SUBCASE("a constraint") {
    spec.constraints = {"node.hostname == ant"};
  }
  SUBCASE("manual failover") {
    spec.failover = Failover::kManual;
  }
  SUBCASE("its secret is gone") {
    world.unstartable["web"] = {ReasonCode::kNamedObjectGone, {}, {}, {"its secret key is gone"}};
    CHECK(world.first().forecast.sentence().starts_with(
        "If ant fails, web.1 cannot start a new task, because its secret key is gone."));
  }
  SUBCASE("other services have reserved the memory") {
    spec.reservations.memory_bytes = 5'000'000'000;
    world.add("zoo", {1, 2}).spec.reservations.memory_bytes = 5'000'000'000;
    CHECK(world.all()[1].forecast.survival == Survival::kDegraded);
    CHECK(world.all()[1].forecast.critical_hosts == std::vector<std::string>{"bee", "cat"});
  }
  CHECK(world.first().forecast.survival == Survival::kNo);
  CHECK(world.first().forecast.critical_hosts == std::vector<std::string>{"ant"});
}

TEST_CASE("survival: a local volume ties a service to its host, or stays behind") {
  World world;
  world.add_with_volume("db", Failover::kPinned);
  world.add_with_volume("eager", Failover::kEager);
  CHECK(world.first().forecast.survival == Survival::kNo);
  CHECK(world.first().forecast.sentence() ==
        "If ant fails, db.1 waits for ant, which has its volume db.");
  CHECK(world.all()[1].forecast.survival == Survival::kLosesData);
  world.presence = Presence::kShared;
  CHECK(world.all()[1].forecast.survival == Survival::kYes);
}

TEST_CASE("survival: a standby copy helps only while it is current") {
  World world;
  PublishedCopy& primary = world.add_with_standby();
  CHECK(world.first().forecast.survival == Survival::kYes);
  CHECK(world.first().forecast.sentence() ==
        "If ant fails, db.1 starts on the standby copy on bee after 3 min.");
  CHECK(world.first().forecast.promised);
  primary.standbys[world.id(1)] = StandbyState::kLagging;
  CHECK(world.first().forecast.survival == Survival::kLosesData);
  primary.standbys[world.id(1)] = StandbyState::kStale;
  CHECK(world.first().forecast.survival == Survival::kNo);
}

TEST_CASE("survival: a majority service depends on every voter once one is down") {
  World world;
  world.add("db", {0}).spec.failover = Failover::kMajority;
  CHECK(world.first().forecast.survival == Survival::kYes);
  world.nodes[2].view.liveness = Liveness::kDead;
  CHECK(world.first().forecast.survival == Survival::kNo);
  CHECK(world.first().forecast.critical_hosts == std::vector<std::string>{"ant", "bee"});
}

TEST_CASE("survival: whatever a standby's host lacks is named") {
  using enum ReasonCode;
  World world;
  world.add_with_standby();
  ServiceSpec& spec = world.services[0].doc.spec;
  const auto is = [&](Survival survival, ReasonCode code, const std::string& named) {
    const ServiceForecast forecast = world.first().forecast;
    INFO(forecast.sentence());
    CHECK(forecast.survival == survival);
    CHECK(forecast.reason.code == code);
    CHECK(forecast.sentence().find(named) != std::string::npos);
  };
  SUBCASE("an image's VOLUME") {
    world.anonymous_paths[{"db", 1, {}}] = {"/data/pgdata"};
    is(Survival::kLosesData, kStandbyLacksData, "anonymous volume at /data/pgdata");
  }
  SUBCASE("an anonymous volume on an older agent") {
    world.anonymous_paths[{"db", 1, {}}] = {};
    is(Survival::kLosesData, kStandbyLacksData, "anonymous volumes");
  }
  SUBCASE("a folder that both hosts have, and that is not copied") {
    world.needs["db"].items.push_back({{StorageItem::Kind::kPath, "/srv/uploads"}, 0, true, true});
    is(Survival::kLosesData, kStandbyLacksData, "folder /srv/uploads");
  }
  SUBCASE("the image") {
    world.has_image = [&](const std::string&, const NodeId& host) { return host != world.id(1); };
    is(Survival::kUnsure, kImageUnconfirmed, "bee");
  }
  SUBCASE("a working copier") {
    world.copies[world.id(1)].troubles["db.1"] = "its copier does not answer";
    is(Survival::kUnsure, kStandbyInDoubt, "its copier does not answer");
  }
  SUBCASE("free memory") {
    spec.reservations.memory_bytes = 5'000'000'000;
    world.add("zoo", {1}).spec.reservations.memory_bytes = 5'000'000'000;
    is(Survival::kNo, kUnplaceable, "cannot start");
  }
  SUBCASE("a CPU of the cpuset") {
    spec.labels["io.kith.cpuset"] = "0,2-3";
    world.nodes[1].view.nano_cpus = 4'000'000'000;
    is(Survival::kYes, kStartsOnStandby, "bee");
    world.nodes[1].view.nano_cpus = 3'000'000'000;
    is(Survival::kNo, kCpusetTooWide, "0,2-3");
  }
  SUBCASE("half of the hosts") {
    world.nodes[2].view.liveness = Liveness::kDead;
    is(Survival::kNo, kNoQuorum, "kith move db.1 bee");
  }
}

TEST_CASE("survival: a service is lost with those that it depends on") {
  World world;
  world.add("app", {1}).spec.dependencies = {{"db"}};
  world.add_with_volume("db", Failover::kPinned);
  world.add("proxy", {1, 2}).spec.dependencies = {{"app"}};
  world.add("report", {2}).spec.dependencies = {{"db", Dependency::Until::kCompleted}};
  const std::vector<ServiceHealth> all = world.all();
  CHECK(all[0].forecast.sentence() == "If ant fails, app.1 loses db, on which it depends.");
  CHECK(all[2].forecast.survival == Survival::kNo);
  CHECK(all[2].forecast.critical_hosts == std::vector<std::string>{"ant"});
  CHECK(all[3].forecast.survival == Survival::kYes);
}

TEST_CASE("survival: a voter that has just started does not count") {
  World world;
  world.add("db", {0}).spec.failover = Failover::kMajority;
  world.silent_voters = {world.id(1)};
  CHECK(world.first().forecast.reason.code == ReasonCode::kVoterRestarted);
  CHECK(world.first().forecast.critical_hosts == std::vector<std::string>{"ant", "cat"});
}

TEST_CASE("survival: of 1,000 tasks on 50 hosts, exactly those with volumes are at risk") {
  World world;
  for (uint8_t i = 4; i <= 50; ++i) world.nodes.push_back(test::make_node(i, std::to_string(i)));
  for (size_t i = 100; i < 200; ++i)
    world.add_with_volume("db" + std::to_string(i), Failover::kPinned);
  for (size_t i = 100; i < 400; ++i)
    world.add("web" + std::to_string(i), {i % 50, (i + 1) % 50, (i + 2) % 50});
  for (const ServiceHealth& service : world.all())
    CHECK(service.forecast.survival ==
          (service.name.starts_with("db") ? Survival::kNo : Survival::kYes));
}

TEST_CASE("disks: a large disk is not full at 95 %, and inodes count") {
  constexpr uint64_t kGb = 1'000'000'000;
  CHECK_FALSE(DiskUse{"docker", "/d", 8000 * kGb, 300 * kGb, 0, 0}.nearly_full());
  CHECK_FALSE(DiskUse{"docker", "/d", 32 * kGb, 2 * kGb, 0, 0}.full());
  CHECK(DiskUse{"docker", "/d", 32 * kGb, 2 * kGb, 0, 0}.nearly_full());
  CHECK(DiskUse{"docker", "/d", 32 * kGb, kGb / 2, 0, 0}.full());
  CHECK(DiskUse{"docker", "/d", 32 * kGb, 20 * kGb, 1'000'000, 3}.text("nas").starts_with(
      "Docker's disk on nas is full: /d has 3 inodes free."));
}

}  // namespace
}  // namespace kith
