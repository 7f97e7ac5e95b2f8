// Operations under crashes, and against each other. Each run is a fork of one that goes on without
// the fault, so that none repeats the way to its moment.

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <map>
#include <set>

#include "base/json.h"
#include "fake_crypto.h"
#include "project_stories.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/drill_record.h"
#include "scenario.h"

namespace kith::sim::operations_test {

using Kind = Operation::Kind;
using State = Operation::State;
using Crash = ProjectScene::Crash;
using Start = ProjectScene::Start;

/// `./run test --long` tries each way to crash at each moment, and waits for the verdicts of all
/// checkers.
const bool kThorough = std::getenv("KITH_SIM_LARGE") != nullptr;
/// Runs only the forks whose label has this, and prints what happened in them.
const char* const kOnly = std::getenv("KITH_SIM_ONLY");

uint64_t first_seed() {
  use_fake_crypto();
  const char* seed = std::getenv("KITH_SIM_SEED");
  return seed == nullptr ? 1 : std::strtoull(seed, nullptr, 10);
}

class Forks {
 public:
  explicit Forks(World& world) : world_(world) {}
  ~Forks() {
    for (const auto& [end, times] : ends_) std::printf("  %4zu  %s\n", times, end.c_str());
    std::printf("  in %.1f s of CPU\n", cpu_s_);
    (void)std::fflush(stdout);
  }
  Forks(const Forks&) = delete;
  Forks& operator=(const Forks&) = delete;

  /// True in the copy, which has to call `leave`. The original waits for that.
  bool enter(const std::string& label) {
    if (inside() || (kOnly != nullptr && label.find(kOnly) == std::string::npos)) return false;
    std::array<int, 2> ends{};
    REQUIRE(pipe(ends.data()) == 0);
    (void)std::fflush(nullptr);
    const pid_t child = fork();
    REQUIRE(child >= 0);
    close(ends[child == 0 ? 0 : 1]);
    if (child == 0) return report_ = ends[1], true;
    std::string text;
    std::array<char, 4096> buffer{};
    for (ssize_t size = 0; (size = read(ends[0], buffer.data(), buffer.size())) > 0;)
      text.append(buffer.data(), static_cast<size_t>(size));
    close(ends[0]);
    int status = 0;
    rusage used{};
    wait4(child, &status, 0, &used);
    cpu_s_ += static_cast<double>(used.ru_utime.tv_sec) +
              static_cast<double>(used.ru_utime.tv_usec) / 1e6;
    CHECK_MESSAGE(status == 0, label << "\n" << text);
    if (kOnly != nullptr) std::printf("%s\n%s\n", label.c_str(), text.c_str());
    ++ends_[text.substr(0, text.find('\n'))];
    return false;
  }
  [[nodiscard]] bool inside() const { return report_ >= 0; }
  [[noreturn]] void leave(const std::string& end) const {
    std::string text = end + "\n";
    for (const World::Violation& one : world_.violations())
      text += one.checker + ": " + one.what + "\n";
    if (kOnly != nullptr) text += world_.story(300);
    const bool told = std::cmp_equal(write(report_, text.data(), text.size()), text.size());
    _exit(told && world_.violations().empty() ? 0 : 1);
  }

 private:
  World& world_;
  int report_ = -1;
  double cpu_s_ = 0;
  std::map<std::string, size_t> ends_;
};

std::string settle(ProjectScene& scene) {
  std::string end = scene.settle();
  if (kThorough) scene.rest();
  return end;
}

/// Forks at a moment for each way to crash, or for the one whose `turn` it is.
void crash_at(const OperationChecker::Moment& moment, const std::string& story, size_t turn,
              ProjectScene& scene, Forks& forks) {
  constexpr std::array kCrashes = {"kill", "reboot", "power cut"};
  for (const bool stored : {false, true}) {
    if (!moment.action.empty() && !stored) continue;
    const std::string when = !moment.action.empty() ? " after '" + moment.action + "' in "
                             : stored               ? " after storing "
                                                    : " before storing ";
    const Crash due = (turn + (stored ? 1 : 0)) % 2 == 0 ? Crash::kKill : Crash::kPowerCut;
    for (const Crash how : {Crash::kKill, Crash::kReboot, Crash::kPowerCut})
      if ((how == due || kThorough) &&
          forks.enter(story + ": " + kCrashes.at(static_cast<size_t>(how)) + when +
                      position_of(moment.record) + " of " + moment.record.project))
        return scene.crash(moment.host, how, stored);
  }
}

/// Gives the last record of the story's first operation.
Operation crash_everywhere(const ProjectStory& story, std::set<std::string>& reached) {
  std::printf("%s\n", story.name.c_str());
  World world(first_seed(), 3);
  ProjectScene scene(world, story.start);
  Forks forks(world);
  Operation last;
  size_t turn = world.seed();
  scene.checker.reached = [&](const OperationChecker::Moment& moment) {
    if (last.id.empty() || last.id == moment.record.id) last = moment.record;
    // Another story has the way to an undo.
    if (story.end == State::kUndone && moment.record.state == State::kRunning) return;
    reached.insert(position_of(moment.record));
    world.at({}, [&, moment] { crash_at(moment, story.name, turn++, scene, forks); });
  };
  story.begin(scene);
  const std::string end = settle(scene);
  if (forks.inside()) forks.leave(end);
  if (!kThorough && kOnly == nullptr) scene.rest();
  sound(world);
  CHECK_MESSAGE(last.state == story.end, end << "\n" << world.story());
  return last;
}

TEST_CASE("operations: the owner crashes before and after each step of each plan and its undo") {
  std::set<std::string> planned;
  std::set<std::string> reached_anywhere;
  std::set<Kind> kinds;
  for (const ProjectStory& story : project_stories()) {
    if (kOnly != nullptr && !std::string_view(kOnly).starts_with(story.name + ":")) continue;
    if (story.variant && !kThorough) continue;
    CAPTURE(story.name);
    std::set<std::string> reached;
    Operation operation = crash_everywhere(story, reached);
    kinds.insert(operation.kind);
    const op::Plan plan = op::plan_of(operation);
    for (const State state : {State::kRunning, State::kUndoing})
      for (const op::PlannedStep& step : state == State::kRunning ? plan.steps : plan.undo) {
        operation.state = state;
        operation.step = step.name;
        planned.insert(position_of(operation));
        if ((state == State::kUndoing) == (story.end == State::kUndone))
          CHECK_MESSAGE(reached.contains(position_of(operation)), position_of(operation));
      }
    reached_anywhere.merge(reached);
  }
  if (kOnly != nullptr) return;
  CHECK(kinds.size() == static_cast<size_t>(Kind::kEject) + 1);
  for (const std::string& step : planned) CHECK_MESSAGE(reached_anywhere.contains(step), step);
}

// --- Pairs ---------------------------------------------------------------------------------------

enum class Meeting : uint8_t { kOneHost, kTwoHosts, kSameInstant, kOwnerDead };

FakeCommand& start(ProjectScene& scene, Kind kind, size_t host, size_t move_to) {
  switch (kind) {
    case Kind::kDrill:
      return scene.drill(host);
    case Kind::kMove:
      return scene.move(host, move_to);
    case Kind::kRestore:
      return scene.restore(host);
    case Kind::kDeploy:
      return scene.redeploy(host).signal(OperationSignal::kDone);
    case Kind::kProtect:
      return scene.protect(host, 2).pause(3s).signal(OperationSignal::kDone);
    case Kind::kEject:
    case Kind::kUpdate:
      break;
  }
  return scene.eject(host).signal(OperationSignal::kDone);
}

bool may_overlap(Kind first, Kind second) {
  if (first == Kind::kDeploy) return second != Kind::kRestore && second != Kind::kEject;
  if (first == Kind::kMove && second == Kind::kMove) return true;
  return first <= Kind::kMove && second == Kind::kDeploy;
}

void expect(World& world, bool holds, const std::string& what) {
  if (!holds) world.violated("pairs", what);
}

void check_refusal(ProjectScene& scene, const FakeCommand& first, const FakeCommand& second) {
  for (const Operation& one : scene.operations(first.host).all) {
    if (one.id != first.id) continue;
    const std::string cancel = one.attached() && one.kind != Kind::kDeploy
                                   ? "`kill 4242`"
                                   : "`kith operation cancel -p blog`";
    const auto names = [&](const std::string& part) {
      return second.refusal.find(part) != std::string::npos;
    };
    for (const std::string& part : {one.title(), " on " + one.owner_name,
                                    std::string("`kith operation follow -p blog`"), cancel})
      expect(scene.world, names(part), "the refusal lacks '" + part + "': " + second.refusal);
    // It may have gone on since.
    expect(scene.world,
           std::ranges::any_of(op::plan_of(one).steps,
                               [&](const op::PlannedStep& step) { return names(step.doing); }),
           "the refusal names no step: " + second.refusal);
  }
}

std::string meet(ProjectScene& scene, Kind first_kind, Kind second_kind, Meeting meeting) {
  World& world = scene.world;
  scene.user_interferes = true;
  // A drill begins on the primary, also if it is asked for elsewhere.
  const bool apart = meeting != Meeting::kOneHost;
  const size_t one =
      apart && second_kind == Kind::kDrill && first_kind != Kind::kDrill ? scene.third : scene.home;
  size_t other = apart && one == scene.home ? scene.third : scene.home;
  if (second_kind == Kind::kDrill && meeting == Meeting::kSameInstant) other = scene.home;
  const FakeCommand& first = start(scene, first_kind, one, scene.standby);
  if (meeting != Meeting::kSameInstant) {
    scene.await("the first begins", [&] { return !first.id.empty(); });
    world.run_for(meeting == Meeting::kOwnerDead ? 1200ms : 400ms);
  }
  if (meeting == Meeting::kOwnerDead) {
    scene.lose_host(one);
    world.run_for(10s);
    expect(world, first_kind == Kind::kDeploy || !scene.faults(other).empty(),
           "no fault tells of the operation whose owner is down");
  }
  const FakeCommand& second = start(scene, second_kind, other, scene.third);
  scene.await("the second is answered",
              [&] { return !second.id.empty() || !second.refusal.empty(); });
  const bool in_the_way = second.refusal.find("is under way") != std::string::npos;
  if (meeting == Meeting::kOwnerDead) {
    expect(world, !in_the_way, "an operation whose owner is down is in the way: " + second.refusal);
    world.run_for(2s);
    world.calm();
  } else if (meeting != Meeting::kSameInstant) {
    expect(world, in_the_way != may_overlap(first_kind, second_kind),
           in_the_way ? "it is refused: " + second.refusal : "it is not refused");
    if (in_the_way) check_refusal(scene, first, second);
    if (in_the_way) scene.user_interferes = false;
    // Every kind refuses an ejection, so each is followed to its end once.
    if (in_the_way && second_kind != Kind::kEject && !kThorough) return "refused";
  }
  return (second.refusal.empty() ? "" : "refused; ") + settle(scene);
}

TEST_CASE("operations: of each pair, the second is refused, or both end soundly") {
  constexpr std::array kMeetings = {"on one host", "on two hosts", "at the same instant",
                                    "after the death of its owner"};
  constexpr size_t kKinds = static_cast<size_t>(Kind::kEject) + 1;
  World world(first_seed(), 3);
  ProjectScene scene(world, Start::kProtected);
  for (size_t meeting = 0; meeting < kMeetings.size(); ++meeting) {
    std::printf("pairs %s\n", kMeetings.at(meeting));
    Forks forks(world);
    for (size_t pair = 0; pair < kKinds * kKinds; ++pair) {
      const auto first = static_cast<Kind>(pair / kKinds);
      const auto second = static_cast<Kind>(pair % kKinds);
      if (forks.enter(std::string(to_string(first)) + " meets " + std::string(to_string(second)) +
                      " " + kMeetings.at(meeting)))
        forks.leave(meet(scene, first, second, static_cast<Meeting>(meeting)));
    }
  }
  sound(world);
}

// --- Single cases --------------------------------------------------------------------------------

struct Protected {
  World world{first_seed(), 3};
  ProjectScene scene{world, Start::kProtected};

  Protected() = default;
  Protected(const Protected&) = delete;
  Protected& operator=(const Protected&) = delete;
  ~Protected() { sound(world); }

  /// Changes when a task starts or ends, or a document of the project is edited.
  [[nodiscard]] std::vector<uint64_t> activity() const {
    std::vector<uint64_t> out = {scene.calls.restores.replacements()};
    for (size_t host = 0; host < world.size(); ++host)
      out.push_back(world.host(host).engine().starts());
    const ClusterView view = scene.view(scene.third);
    for (const ServiceEntry& service : view.services) out.push_back(service.version_index);
    for (const DataEntry& config : view.configs) out.push_back(config.version_index);
    return out;
  }
};

TEST_CASE_FIXTURE(Protected, "operations: an unreadable record changes nothing, and is a fault") {
  const SimHost& owner = world.host(scene.home);
  const Operation move{.project = kBlog,
                       .kind = Kind::kMove,
                       .move = {world.host(scene.third).id(), world.host(scene.third).name()}};
  for (const Operation& asked : {move, *scene.calls.restores.plan(scene.home, kBlog),
                                 Operation{.project = kBlog, .kind = Kind::kEject}})
    for (const Json& damage :
         {Json{{"kind", "garbage"}, {"owner", 7}}, Json{{"format", 2}}, Json{{"step", "warp"}}}) {
      Operation accepted = *op::accept(asked, owner.id(), owner.name(), owner.now().wall);
      accepted.id = "damaged";
      Json body = Json::parse(to_json(accepted));
      body.update(damage);
      INFO(to_string(asked.kind) << " with " << dump(damage));
      const std::vector<uint64_t> before = activity();
      scene.make(scene.home, WriteAction{{accepted.record_name(), owner.id(), dump(body)}});
      world.run_for(2s);
      scene.crash(scene.home, Crash::kKill, true);
      world.run_for(10s);
      for (size_t host = 0; host < world.size(); ++host) CHECK(scene.faults(host).size() == 1);
      const Status free = scene.operations(scene.third).check(Activity::kRestore, kBlog);
      CHECK((!free && free.error().message.find("kith operation cancel") != std::string::npos));
      scene.make(scene.third, ChangeOperations{ChangeOperations::kDismiss, {}, kBlog});
      world.run_for(2s);
      for (size_t host = 0; host < world.size(); ++host) CHECK(scene.faults(host).empty());
      CHECK(activity() == before);
      CHECK(scene.runs_on() == scene.home);
    }
}

TEST_CASE_FIXTURE(Protected, "operations: a drill that 0.3.0 has left on the standby goes home") {
  scene.make(scene.home, MoveSlot{{"blog_db", 1, {}}, world.host(scene.standby).id()});
  scene.await("it runs on the standby", [&] { return scene.runs_on() == scene.standby; });
  const SimHost& home = world.host(scene.home);
  const Json stored = {{"id", 4},
                       {"step", "checking_standby"},
                       {"from", home.name()},
                       {"from_id", home.id().hex()},
                       {"to", world.host(scene.standby).name()},
                       {"to_id", world.host(scene.standby).id().hex()},
                       {"ports", {{{"address", ""}, {"port", 80}, {"before", "serves"}}}},
                       {"started_ms", home.now().wall.ms},
                       {"error", ""},
                       {"interrupted", false}};
  scene.make(scene.home, CreateData{DataKind::kConfig,
                                    drill_config(kBlog),
                                    {{"io.kith.drill-of", kBlog}, {"io.kith.drill", dump(stored)}},
                                    "YmxvZw=="});
  scene.crash(scene.home, Crash::kKill, true);
  CHECK(scene.settle() == "undone drill (" + home.name() + " restarted during the drill)");
  CHECK(scene.runs_on() == scene.home);
  const Drill last = stored_drills(scene.view(scene.third).configs).at(kBlog);
  CHECK(last.id == 4);
  CHECK(last.step == Drill::Step::kDone);
  CHECK(last.interrupted);
}

TEST_CASE("operations: a move gives up the last writes only if that was accepted, or known") {
  using enum MoveOrder::Loss;
  struct Case {
    MoveOrder::Loss loss;
    bool known;  ///< the primary counts as down when the move begins
    bool moves;
  };
  for (const Case& one :
       {Case{kRefused, false, false}, Case{kRefused, true, false}, Case{kUnstated, false, false},
        Case{kUnstated, true, true}, Case{kAccepted, false, true}}) {
    INFO(static_cast<int>(one.loss) << " " << one.known);
    World world(first_seed(), 3);
    ProjectScene scene(world, Start::kUnprotected);
    scene.make(scene.home,
               CreateService{
                   R"({"Name":"shop_db","Labels":{"com.docker.stack.namespace":"shop",)"
                   R"("io.kith.volume-copies":"2"},"TaskTemplate":{"ContainerSpec":{"Image":"db",)"
                   R"("Mounts":[{"Type":"volume","Source":"orders","Target":"/data"}]}}})"});
    world.run_for(60s);
    const SlotKey slot{"shop_db", 1, {}};
    const CopySet set = *world.host(scene.home).node().work().storage().copy_set_of(slot);
    REQUIRE(set.record.standbys.size() == 1);
    const size_t standby = *world.index_of(set.record.standbys.begin()->first);
    world.disturb();
    world.host(*world.index_of(set.primary)).crash();
    if (one.known) world.run_for(20s);
    const SimHost& to = world.host(standby);
    scene.command(standby).begin({.project = "shop",
                                  .kind = Kind::kMove,
                                  .patience = 1min,
                                  .move = {.to = to.id(), .to_name = to.name(), .loss = one.loss}});
    world.run_for(60s);
    CHECK(world.running_count("shop_db") == size_t{one.moves});
    const Operations operations = scene.operations(standby);
    REQUIRE(operations.all.size() == 1);
    CHECK((operations.all[0].error.find("is out of reach") == std::string::npos) == one.moves);
  }
}

TEST_CASE_FIXTURE(Protected, "operations: a batch has each project once, and no command") {
  const Operation restore = *scene.calls.restores.plan(scene.home, kBlog);
  const auto refusal = [&](const Operation& second) {
    const FakeCommand& command = scene.command(scene.home).begin([&] {
      return std::vector{restore, second};
    });
    scene.await("it is answered", [&] { return command.ended(); });
    return command.refusal;
  };
  CHECK(refusal(restore) == "blog is named twice. Name each project once");
  CHECK(refusal({.project = "shop", .kind = Kind::kEject}) ==
        "the ejection of shop needs its command. Post it alone");
  CHECK(scene.operations(scene.home).all.empty());
}

TEST_CASE_FIXTURE(Protected, "operations: the restores of a batch take each stage together") {
  scene.deploy("shop", true);
  Forks forks(world);
  scene.checker.reached = [&](const OperationChecker::Moment& moment) {
    if (!moment.action.empty() || (moment.record.step != "swap" && !kThorough)) return;
    world.at({}, [&, moment] {
      if (forks.enter("a batch: " + position_of(moment.record) + " of " + moment.record.project))
        scene.crash(moment.host, Crash::kKill, true);
    });
  };
  scene.restore(scene.third, {kBlog, "shop"});
  const std::string end = settle(scene);
  if (forks.inside()) forks.leave(end);
  CHECK(end == "finished restore, finished restore");
  CHECK(scene.calls.restores.replacements() == 2);
  CHECK(scene.checker.judged().at("stages of batches") > 0);
}

}  // namespace kith::sim::operations_test
