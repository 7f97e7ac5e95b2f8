// Each controller on a Core alone, without a Node or a simulated world.

#include "bench.h"
#include "node/leases/lease_controller.h"
#include "node/networks/network_controller.h"
#include "node/projects/files_controller.h"
#include "node/rollouts/rollout_controller.h"
#include "node/storage/device_controller.h"
#include "node/storage/home_controller.h"
#include "node/store/failover_input.h"
#include "node/tasks/task_controller.h"

using namespace kith;
using namespace kith::test;
using namespace std::chrono_literals;

namespace {

TaskController& with_engine(Bench& bench) {
  auto& tasks = bench.add<TaskController>(bench.core.work);
  tasks.handle(EngineUp{}, bench.core.now);
  tasks.handle(Inventory{}, bench.core.now);
  return tasks;
}

struct Gate final : Controller {
  explicit Gate(Context&) {}
  Result<Reason> hold_start(StartTask&) override { return answer; }
  Result<Reason> answer = Reason{ReasonCode::kAwaitingLease};
};

}  // namespace

TEST_CASE("task controller: starts this host's slots and publishes their records") {
  Bench bench;
  TaskController& tasks = with_engine(bench);
  REQUIRE(bench.ask(CreateService{spec_of("web")}));
  const auto starts = bench.take<StartTask>();
  REQUIRE(starts.size() == 1);
  CHECK(starts[0].slot.text() == "web.1");
  tasks.handle(TaskProgress{starts[0].task_id, TaskState::kRunning, "started", "c1", 7, {}, {}},
               bench.core.now);
  const auto& published = bench.ctx.catalog.tasks().at(bench.ctx.self()).at(starts[0].task_id);
  CHECK(published.record->state == TaskState::kRunning);
  CHECK(tasks.take_over(starts[0].slot, bench.core.now).error().code == ErrorCode::kConflict);
}

TEST_CASE("task controller: holds a start until every controller has prepared it") {
  Bench bench;
  with_engine(bench);
  Gate& gate = bench.add<Gate>();
  REQUIRE(bench.ask(CreateService{spec_of("web")}));
  CHECK(bench.take<StartTask>().empty());
  std::string fault;
  SUBCASE("prepared") {
    gate.answer = Reason{};
  }
  SUBCASE("failed") {
    gate.answer = fail(ErrorCode::kInvalid, fault = "no room");
  }
  bench.run();
  const auto starts = bench.take<StartTask>();
  REQUIRE(starts.size() == 1);
  CHECK(starts[0].fault == fault);
}

TEST_CASE(
    "task controller: a service that names what is gone is a fault, and would not fail over") {
  Bench bench;
  const TaskController& tasks = with_engine(bench);
  REQUIRE(bench.ask(CreateService{spec_of("web")}));
  const auto said = [&](const std::string& spec) {
    ServiceDoc doc = bench.service("web");
    doc.spec_json = spec;
    bench.put(service_key("web"), to_json(doc));
    bench.run();
    StatusReport report;
    tasks.report(report);
    CHECK(failover_input(bench.ctx).unstartable.size() == report.problems.size());
    return report.problems.empty() ? "" : report.problems.front().details.at(0);
  };
  const std::string id(25, 'a');
  const auto naming = [](const std::string& kind, const std::string& wanted) {
    return spec_of("web", ",\"" + kind + "s\":[{\"" + kind + "ID\":\"" + wanted + "\",\"" + kind +
                              R"(Name":"key","File":{"Name":"key"}}])");
  };
  CHECK(said(spec_of("web")) == "");
  CHECK(said(naming("Secret", id)) == "its secret key is gone");
  CHECK(said(naming("Config", id)) == "its config key is gone");
  CHECK(
      said(
          R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"},"Networks":[{"Target":")" +
          id + R"("}]}})") == "its network " + id + " is gone");
  REQUIRE(bench.ask(CreateData{DataKind::kSecret, "key", {}, "eA=="}));
  CHECK(said(naming("Secret", id)) == "its secret key was replaced by another of that name");
  CHECK(said(naming("Secret", bench.ctx.catalog.data().begin()->second->id)) == "");
  bench.put(data_key(DataKind::kConfig, "key"), "unreadable");
  CHECK(said(naming("Config", id)) == "");
}

TEST_CASE("network controller: a task gets an address, and starts once its network is up") {
  Bench bench;
  auto& networks = bench.add<NetworkController>(bench.tasks);
  networks.handle(HostContainers{}, bench.core.now);
  NewNetwork wanted;
  wanted.name = "app";
  const auto id = bench.ask(CreateNetwork{wanted});
  REQUIRE(id);
  bench.run(10s);
  REQUIRE(networks.index());

  StartTask start;
  start.task_id = bench.tasks.records.emplace_back().id = "t1";
  start.spec_json = R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"},)"
                    R"("Networks":[{"Target":")" +
                    *id + R"("}]}})";
  CHECK_FALSE(networks.prepare_start(start).value());
  bench.run();
  REQUIRE(bench.core.out.overlay);
  REQUIRE(bench.core.out.overlay->networks.size() == 1);
  CHECK(bench.core.out.overlay->networks[0].id == *id);

  networks.handle(NetworkUp{*id, 1450}, bench.core.now);
  CHECK(networks.prepare_start(start).value());
  REQUIRE(start.networks.size() == 1);
  CHECK(bench.ctx.catalog.networks().at("app")->subnet.contains(
      start.networks[0].attachment.address));

  networks.handle(NetworkDown{*id, "no VXLAN"}, bench.core.now);
  CHECK(networks.prepare_start(start).error().message == "no VXLAN");
}

TEST_CASE("lease controller: refuses a majority service on one host") {
  Bench bench;
  bench.add<LeaseController>(bench.tasks, bench.core.now);
  const auto made =
      bench.ask(CreateService{spec_of("db", "", R"(,"Labels":{"io.kith.failover":"majority"})")});
  REQUIRE_FALSE(made);
  CHECK(made.error().message.find("three hosts have to vote") != std::string::npos);
}

TEST_CASE("lease controller: asks the voters, and grants no lease on its own vote") {
  Bench bench;
  auto& leases = bench.add<LeaseController>(bench.tasks, bench.core.now);
  std::vector<NodeId> voters = {bench.ctx.self(), Identity::generate().id(),
                                Identity::generate().id()};
  std::ranges::sort(voters);
  bench.put(voters_key(7), to_json(VotersDoc{7, 0, voters}));
  ServiceDoc doc;
  doc.id = docker_id_from(as_bytes("db"));
  doc.name = "db";
  doc.spec_json = spec_of("db", "", R"(,"Labels":{"io.kith.failover":"majority"})");
  doc.voters = 7;
  bench.put(service_key("db"), to_json(doc));
  bench.tasks.wishes = {{{"db", 1, {}}, Instant::min()}};
  bench.run(30s);

  CHECK(bench.ctx.catalog.info(bench.ctx.self())->labels.contains(std::string(kVotesLabel)));
  for (const NodeId& voter : voters)
    CHECK((std::ranges::count(bench.peers.lease_messages, voter) > 0) ==
          (voter != bench.ctx.self()));
  REQUIRE(bench.tasks.renewals.size() == 1);
  CHECK(bench.tasks.renewals[0].until == Instant::min());
  CHECK(leases.explain(bench.service("db"), true).starts_with("needs a lease from 2"));
}

TEST_CASE("rollout controller: ends a rollout that is stable, and rolls back one that failed") {
  Bench bench;
  bench.add<RolloutController>(bench.tasks);
  const std::string back = R"(,"UpdateConfig":{"FailureAction":"rollback"})";
  const auto id = bench.ask(CreateService{spec_of("web", "", back)});
  REQUIRE(id);
  const uint64_t index = index_of(bench.core.store.docs(), service_key("web"));
  REQUIRE(bench.ask(UpdateService{*id, index, spec_of("web", R"(,"Env":["A=1"])", back)}));

  bool stable = true;
  SUBCASE("stable") {}
  SUBCASE("failed") {
    stable = false;
  }
  RolloutNote note{{"web", 1, {}}, bench.service("web").rollout, stable};
  if (!stable) note.failure = {bench.core.now.wall, "t1", "exit 1"};
  bench.tasks.notes = {note};
  ++bench.tasks.version;
  bench.run();

  const RolloutDoc* known = bench.ctx.catalog.rollout_of(bench.service("web"));
  REQUIRE(known != nullptr);
  CHECK(known->ended == stable);
  CHECK(bench.service("web").rolled_back == !stable);
}

TEST_CASE("home controller: pins a slot to the host where it runs") {
  Bench bench;
  bench.add<HomeController>();
  ServiceDoc doc;
  doc.id = docker_id_from(as_bytes("db"));
  doc.name = "db";
  doc.spec_json = spec_of("db", "", R"(,"Labels":{"io.kith.failover":"pinned"})");
  bench.put(service_key("db"), to_json(doc));
  bench.run();
  CHECK(bench.service("db").homes.empty());

  TaskRecord task;
  task.id = docker_id_from(as_bytes("task"));
  task.slot = {"db", 1, {}};
  task.service_id = doc.id;
  task.generation = doc.generation;
  task.node = bench.ctx.self();
  task.state = TaskState::kRunning;
  bench.core.store.publish(task_key(task.node, task.id), encode(task), bench.core.now);
  bench.run();
  CHECK(bench.service("db").homes == std::map<uint32_t, NodeId>{{1, bench.ctx.self()}});
}

TEST_CASE("files controller: a host that follows the files is in doubt until it has the latest") {
  Bench bench;
  auto& files = bench.add<FilesController>(bench.tasks);
  REQUIRE(bench.ask(
      CreateService{spec_of("app_web", "", R"(,"Labels":{"com.docker.stack.namespace":"app"})")}));
  REQUIRE(bench.ask(PublishFiles{{.project = "app", .read = {"/app/compose.yaml"}}}));
  const uint64_t version = bundle_in(*bench.ctx.catalog.data().at(bundle_key("app")))->version;
  const auto doubt = [&] {
    return failover_input(bench.ctx).files_doubt({"app_web", 1, {}}, bench.ctx.self());
  };
  CHECK_FALSE(doubt());

  CopierFacts facts{true};
  facts.files["app"].state = {.version = version + 1, .joined = true, .ready = true};
  files.handle(facts);
  CHECK(doubt().name() == "storage_unchecked");
  facts.files["app"].state.version = version;
  files.handle(facts);
  CHECK_FALSE(doubt());
}

TEST_CASE("disk queue: staged rows wait behind an edit, and are written again after a failure") {
  Keys keys(ClusterKey::generate(), {});
  NodeEffects out;
  DiskQueue disk(keys, out);
  Now now{};
  disk.stage_meta("a", {1});
  disk.hold(true);
  disk.flush(now);
  CHECK(out.persists.empty());

  disk.hold(false);
  disk.flush(now);
  REQUIRE(out.persists.size() == 1);
  disk.stage_meta("b", {2});
  disk.written(out.persists[0].id, fail(ErrorCode::kUnavailable, "disk full"), now);
  CHECK(disk.fault() == "disk full");

  now.mono = disk.next_deadline();
  disk.flush(now);
  REQUIRE(out.persists.size() == 2);
  CHECK(out.persists[1].batch.meta.size() == 2);
}

TEST_CASE("device controller: reports for each service whether this host has its device") {
  Bench bench;
  auto& controller = bench.add<DeviceController>();
  const auto answer = [&](const std::optional<HostDevices>& devices) {
    const auto asked = bench.take<ProbeStorage>();
    REQUIRE(asked.size() == 1);
    HostEvent found = StorageFound{
        asked[0].id,
        StorageAnswer{.host = std::make_shared<HostFacts>(HostFacts{.devices = devices})}};
    controller.host_event(found, bench.core.now);
    bench.run(std::chrono::seconds(1));
    const auto& lacking = bench.ctx.work.nodes().at(0).lacks_device;
    return !failover_input(bench.ctx).devices.at("films").contains(bench.ctx.self()) ? "unknown"
           : lacking.contains("films") ? lacking.at("films").reason
                                       : "";
  };
  REQUIRE(bench.ask(CreateService{spec_of("web")}));
  CHECK(bench.take<ProbeStorage>().empty());

  REQUIRE(bench.ask(CreateService{spec_of("films", "", R"(,"Labels":{"io.kith.gpus":"all"})")}));
  CHECK(answer(HostDevices{}).starts_with("it uses a GPU, and n1 lacks"));
  bench.run(DeviceController::kAskAgain);
  CHECK(answer(HostDevices{.gpu_vendor = "nvidia"}).empty());
  bench.run(DeviceController::kAskAgain);
  CHECK(answer(std::nullopt) == "unknown");
  CHECK_FALSE(failover_input(bench.ctx).devices.contains("web"));
}
