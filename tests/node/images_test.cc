#include "bench.h"
#include "node/images/image_controller.h"
#include "node/tasks/task_controller.h"
#include "state/in_place.h"

using namespace kith;
using namespace kith::test;
using namespace std::chrono_literals;

namespace {

using Outcome = ImageFetched::Outcome;
constexpr uint64_t kMiB = 1 << 20;

/// A build that applies to the bench's host, whose engine names no platform.
ImagePin build(char digit, uint64_t size = kMiB) {
  return {.name = "i", .key = std::string(16, digit), .built = true, .platform = "/", .size = size};
}

/// The controller, and an engine that answers at once.
struct Images {
  Bench bench;
  ImageController* controller = &bench.add<ImageController>();
  std::vector<FetchedImage> stock;
  std::vector<std::string> done;  ///< `fetch 1`, `remove 1`: by the key's digit
  size_t commands = 0;
  bool fetches_fail = false;
  bool removals_fail = false;
  bool fetches_hang = false;
  ImageInfo running;

  void run(Duration time) {
    for (const Instant end = bench.core.now.mono + time; bench.core.now.mono < end;) {
      bench.run(100ms);
      while (!bench.core.out.images.empty())
        for (const ImageCommand& command : std::exchange(bench.core.out.images, {})) {
          ++commands;
          std::visit([this](const auto& one) { answer(one); }, command);
        }
    }
  }
  void tell(const ImageEvent& event) { controller->handle(event, bench.core.now); }
  void answer(const ListImages&) { tell(ImageList{stock}); }
  void answer(const CancelFetch&) { done.emplace_back("cancel"); }
  void answer(const IdentifyImage&) { tell(ContainerImage{running}); }
  void answer(const FetchImage& fetch) {
    const ImagePin& pin = fetch.request.pin;
    if (has(pin.key[0])) return tell(ImageFetched{Outcome::kPresent});
    if (pin.size > fetch.room) return tell(ImageFetched{Outcome::kOverLimit, pin.size});
    done.push_back(std::string("fetch ") + pin.key[0]);
    if (fetches_hang) return;
    if (fetches_fail) return tell(ImageFetched{Outcome::kFailed, 0, "no route"});
    stock.push_back({pin.fetched_tag(), pin.key, {}, pin.size});
    tell(ImageFetched{Outcome::kFetched});
  }
  void answer(const RemoveImage& removal) {
    done.push_back(std::string("remove ") + removal.tag.back());
    if (!removals_fail)
      std::erase_if(stock, [&](const auto& one) { return one.tag == removal.tag; });
    tell(ImageRemoved{!removals_fail});
  }

  [[nodiscard]] bool has(char digit) const {
    return std::ranges::any_of(stock, [&](const auto& one) { return one.tag.back() == digit; });
  }
  std::vector<std::string> take() { return std::exchange(done, {}); }
  /// Stores a version as a peer would send it.
  void deploy(const std::string& name, const ImagePin& pin,
              const std::optional<ImagePin>& previous = std::nullopt) {
    ServiceDoc doc;
    doc.id = doc.name = name;
    doc.spec_json = with_image_pin(spec_of(name), pin);
    if (previous) doc.previous_json = with_image_pin(spec_of(name), previous);
    bench.put(service_key(name), to_json(doc));
  }
  [[nodiscard]] StatusReport status() const {
    StatusReport report;
    controller->report(report);
    return report;
  }
};

using Done = std::vector<std::string>;

}  // namespace

TEST_CASE("image controller: keeps the current and the rollback image, then does nothing") {
  Images t;
  t.deploy("web", build('1'));
  t.run(3s);
  t.deploy("web", build('2'), build('1'));
  t.run(6s);
  CHECK(t.take() == Done{"fetch 1", "fetch 2"});
  t.deploy("web", build('3'), build('2'));
  t.run(6s);
  CHECK(t.take() == Done{"fetch 3", "remove 1"});
  const size_t before = t.commands;
  t.run(20min);
  CHECK(t.commands == before);
  CHECK(t.controller->next_deadline() == kNever);
}

TEST_CASE("image controller: a removed service's image outlasts a new deploy and a restart") {
  Images t;
  t.deploy("web", build('1'));
  t.run(3s);
  REQUIRE(t.bench.ask(RemoveService{"web"}));
  t.run(5min);
  SUBCASE("the agent runs on") {}
  SUBCASE("the agent restarts") {
    t.bench.core.controllers.clear();
    t.controller = &t.bench.add<ImageController>();
  }
  t.run(4min);
  CHECK(t.has('1'));
  t.run(7min);
  CHECK_FALSE(t.has('1'));
}

TEST_CASE("image controller: removes nothing that may be needed") {
  Images t;
  t.stock = {{build('1').fetched_tag(), "id", {"sha256:d"}}};
  SUBCASE("a container uses it") {
    t.stock[0].used = true;
  }
  SUBCASE("a spec has it under another key") {
    t.bench.core.setup.images.standby_bytes = 0;
    ImagePin pin = build('2');
    pin.id = t.stock[0].id = "sha256:" + std::string(64, '2');
    t.deploy("web", pin);
  }
  SUBCASE("a service is unreadable") {
    t.bench.put("service/new", R"({"requires":["later"]})");
  }
  SUBCASE("the host is not in sync") {
    t.bench.core.life.synced = false;
  }
  SUBCASE("images.cleanup is off") {
    t.bench.core.setup.images.cleanup = false;
  }
  t.run(11min);
  CHECK(t.take().empty());
}

TEST_CASE(
    "image controller: an image goes with its last container, and a refusal is not repeated") {
  Images t;
  t.stock = {{build('1').fetched_tag(), "id", {}, 1, true}};
  t.run(11min);
  t.stock[0].used = false;
  t.removals_fail = true;
  t.tell(ImagesChanged{ImagesChanged::What::kContainerRemoved});
  t.run(30min);
  CHECK(t.take() == Done{"remove 1"});
}

TEST_CASE("image controller: fetches again what the user pruned") {
  Images t;
  t.deploy("web", build('1'));
  t.run(3s);
  t.stock.clear();
  t.tell(ImagesChanged{});
  t.run(3s);
  CHECK(t.take() == Done{"fetch 1", "fetch 1"});
}

TEST_CASE("image controller: stays within images.standby_mb") {
  Images t;
  t.bench.core.setup.images.standby_bytes = 10 * kMiB;
  t.deploy("a", build('1', 6 * kMiB));
  t.deploy("b", build('2', 6 * kMiB));
  t.deploy("c", build('3', 4 * kMiB));
  t.run(1min);
  CHECK(t.take() == Done{"fetch 1", "fetch 3"});
  CHECK(t.status().notes.size() == 1);
  SUBCASE("an unneeded image makes room at once") {
    REQUIRE(t.bench.ask(RemoveService{"a"}));
    t.run(3s);
    CHECK(t.take() == Done{"remove 1", "fetch 2"});
    CHECK(t.status().notes.empty());
  }
  SUBCASE("a build for a rollback does not") {
    t.deploy("a", build('4', 6 * kMiB), build('1', 6 * kMiB));
    t.run(1min);
    CHECK(t.take().empty());
  }
}

TEST_CASE("image controller: a limit of zero turns background fetches off") {
  Images t;
  t.bench.core.setup.images.standby_bytes = 0;
  t.deploy("web", build('1', 0));
  t.run(1min);
  CHECK(t.take().empty());
  CHECK(t.status().notes.empty());
}

TEST_CASE("image controller: a failing fetch backs off and warns until it succeeds") {
  Images t;
  t.fetches_fail = true;
  t.deploy("web", build('1'));
  t.run(10s);
  CHECK(t.status().warnings.empty());
  t.run(50s);
  CHECK(t.take().size() == 4);
  CHECK(t.status().warnings.size() == 1);
  t.fetches_fail = false;
  t.run(1min);
  CHECK(t.has('1'));
  CHECK(t.status().warnings.empty());
}

TEST_CASE(
    "image controller: repeated failures block a unit's first copy, but a transfer does not") {
  HostUnit unit{"host-nas"};
  unit.projects["wiki"].images = {{"i", build('1').key}};
  CopySet set;
  set.policy.unit = std::make_shared<const HostUnit>(unit);
  Images t;
  t.fetches_fail = true;
  t.deploy("web", build('1'));
  t.run(10s);
  CHECK(t.controller->blocks_copy(set, nullptr).empty());
  t.run(10s);
  CHECK(t.controller->blocks_copy(set, nullptr) == "cannot fetch image i of wiki: no route");
  CHECK(t.controller->blocks_copy(CopySet{}, nullptr).empty());
  unit.anchored = true;
  CopySet with_fates{.members = {}, .fates = {{{}, {"wiki"}}, {{}, {"mail"}}}};
  with_fates.policy.unit = std::make_shared<const HostUnit>(unit);
  CHECK(t.controller->blocks_copy(with_fates, nullptr).empty());
  CHECK(
      t.controller->blocks_copy(with_fates, &with_fates.fates.front()).starts_with("cannot fetch"));
  CHECK(t.controller->blocks_copy(with_fates, &with_fates.fates.back()).empty());
  t.fetches_hang = true;
  t.run(30s);
  CHECK(t.controller->blocks_copy(set, nullptr).empty());
}

TEST_CASE("image controller: cancels the fetch of an image that was replaced") {
  Images t;
  t.fetches_hang = true;
  t.deploy("web", build('1'));
  t.run(3s);
  t.deploy("web", build('2'));
  t.run(3s);
  CHECK(t.take() == Done{"fetch 1", "cancel", "fetch 2"});
}

TEST_CASE("image controller: the first task that runs settles a pending pin, and keeps running") {
  Images t;
  auto& tasks = t.bench.add<TaskController>(t.bench.core.work);
  tasks.handle(EngineUp{}, t.bench.core.now);
  tasks.handle(Inventory{}, t.bench.core.now);
  t.running.id = "sha256:" + std::string(64, '1');
  REQUIRE(t.bench.ask(CreateService{with_image_pin(spec_of("web"), ImagePin{"i"})}));
  t.run(3s);
  const auto pin = [&] {
    return image_pin_of(t.bench.service("web").spec_json).value_or(build('0'));
  };
  CHECK(pin().pending());
  const std::string task = t.bench.take<StartTask>().at(0).task_id;
  tasks.handle(TaskProgress{task, TaskState::kRunning, "started", "c1", 7, {}, {}},
               t.bench.core.now);
  t.run(1s);
  CHECK(pin().id == t.running.id);
  t.run(10s);
  CHECK(t.bench.take<StopTask>().empty());
  CHECK(t.bench.take<StartTask>().empty());
}

TEST_CASE("image controller: the pin of a service that always pulls follows each start") {
  Images t;
  auto& tasks = t.bench.add<TaskController>(t.bench.core.work);
  tasks.handle(EngineUp{}, t.bench.core.now);
  tasks.handle(Inventory{}, t.bench.core.now);
  const auto image = [](char digit) { return "sha256:" + std::string(64, digit); };
  const std::string spec = spec_of("web", "", R"(,"Labels":{"io.kith.pull":"always"})");
  REQUIRE(t.bench.ask(CreateService{with_image_pin(spec, pin_to_digest("i", image('1')))}));
  const Generation generation = t.bench.service("web").generation;
  for (const char version : {'1', '2', '3'}) {
    t.run(10s);
    const std::string task = t.bench.take<StartTask>().at(0).task_id;
    const std::string container(1, version);
    t.running.id = image(version);
    t.running.digests = {"i@" + image(version)};
    tasks.handle(TaskProgress{task, TaskState::kRunning, "started", container, 7, {}, {}},
                 t.bench.core.now);
    t.run(1s);
    CHECK(image_pin_of(t.bench.service("web").spec_json).value().digest == image(version));
    t.run(1min);
    const size_t before = t.commands;
    t.run(1min);
    CHECK(t.commands == before);
    CHECK(t.bench.service("web").generation == generation);
    CHECK(t.bench.take<StopTask>().empty());
    tasks.handle(TaskExited{task, 1, false, {}}, t.bench.core.now);
  }
}

TEST_CASE("image controller: a pin puts no update out of sequence, but a user's update does") {
  Bench bench;
  const auto spec = [](const std::string& rest) {
    return with_image_pin(spec_of("web", "", rest), ImagePin{"i"});
  };
  const std::string id = bench.ask(CreateService{spec("")}).value();
  const uint64_t read = index_of(bench.core.store.docs(), service_key("web"));
  const ImagePin pin = pin_to_digest("i", "sha256:" + std::string(64, '1'));
  REQUIRE(bench.ask(PinImage{"web", bench.service("web").generation, pin}));
  REQUIRE(index_of(bench.core.store.docs(), service_key("web")) != read);
  CHECK(bench.ask(UpdateService{id, read, spec(R"(,"Labels":{"a":"1"})"), false}));
  CHECK(image_pin_of(bench.service("web").spec_json).value_or(ImagePin{}).key == pin.key);
  CHECK_FALSE(bench.ask(UpdateService{id, read, spec(R"(,"Labels":{"a":"2"})"), false}));
}

// --- Which hosts stand by ------------------------------------------------------------------------

namespace {

struct FiveHosts {
  PlacementView view;
  std::map<std::string, ImagePin> pins;

  FiveHosts() {
    for (uint8_t i = 1; i <= 5; ++i) {
      NodeView& node = view.nodes.emplace_back();
      node.id.key.fill(i);
      node.name = "n" + std::to_string(i);
    }
  }
  /// Places a service and starts its tasks.
  void add(const std::string& name, const ImagePin& pin, const std::string& rest = "") {
    ServiceDoc& doc = view.services.emplace_back();
    doc.id = doc.name = name;
    doc.spec = parse_service_spec(spec_of(name, "", rest)).value();
    pins[name] = pin;
    put_in_order(view);
    const Assignment placed = assign(view);
    ServiceDoc& placed_doc = *std::ranges::find(view.services, name, &ServiceDoc::name);
    for (const SlotTarget& slot : placed.services.at(name).slots) {
      view.seats.push_back({slot.slot, slot.target, name, 1, 1, true, false, {}, 0});
      if (placed_doc.spec.failover == Failover::kPinned)
        placed_doc.homes[slot.slot.index] = slot.target;
    }
    put_in_order(view);
  }
  [[nodiscard]] std::set<NodeId> hosts_of(const std::string& name) const {
    const Ring ring(view);
    const Assignment assignment = assign(view, ring);
    const StoragePlan storage;
    const FailoverInput input{view, ring, assignment, {}, storage};
    HostLoss loss(input);
    StandbyPlan plan(view.nodes, assignment, pins);
    while (!plan.done()) plan.add_loss(loss);
    std::set<NodeId> out;
    for (const NodeView& node : view.nodes)
      if (plan.services_of(node.id).contains(name)) out.insert(node.id);
    return out;
  }
};

}  // namespace

TEST_CASE("standby plan: a replica's image is on its host and on the one that takes over") {
  FiveHosts t;
  for (int i = 0; i < 20; ++i) t.add("s" + std::to_string(i), {"i", "key"});
  for (const Seat& seat : t.view.seats) {
    PlacementView after = t.view;
    std::ranges::find(after.nodes, seat.node, &NodeView::id)->liveness = Liveness::kDead;
    CHECK(t.hosts_of(seat.slot.service) ==
          std::set{seat.node, assign(after).find(seat.slot)->target});
  }
}

TEST_CASE("standby plan: a pinned slot has no standby, but a build has a second copy") {
  FiveHosts t;
  const std::string pinned = R"(,"Labels":{"io.kith.failover":"pinned"})";
  t.add("pulled", {"i", "key"}, pinned);
  t.add("built", build('1'), pinned);
  t.add("stopped", build('2'), R"(,"Mode":{"Replicated":{"Replicas":0}})");
  CHECK(t.hosts_of("pulled").size() == 1);
  CHECK(t.hosts_of("built").size() == 2);
  for (const NodeView& builder : t.view.nodes) {
    t.pins["stopped"].node = builder.id;
    CHECK(t.hosts_of("stopped").contains(builder.id));
    CHECK(t.hosts_of("stopped").size() == 2);
  }
  for (size_t i = 1; i < 5; ++i) t.view.nodes[i].engine.architecture = "aarch64";
  CHECK(t.hosts_of("built") == std::set{t.view.nodes[0].id});
}
