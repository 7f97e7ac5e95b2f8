#include "project_stories.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;

/// As the command of 0.3.0 leaves it when it is killed: downloaded, held and stopped.
RestoreRecord leave_restore(ProjectScene& scene) {
  RestoreRecord record = scene.calls.restores.plan(scene.home, kBlog)->restore.record;
  record.serial = 1;
  record.phase = RestoreRecord::Phase::kReplacing;
  record.running = {"blog_db", "blog_web"};
  record.written = scene.world.host(scene.home).now().wall;
  scene.make(scene.home, WriteAction{{kRestoreAction + kBlog, scene.world.host(scene.home).id(),
                                      to_json(record)}});
  scene.stop_project(false);
  return record;
}

void add_service(ProjectScene& scene) {
  scene.make(scene.home, CreateService{scene.spec(scene.home, "blog_cache", "cache:2")});
  scene.await("the new service runs", [&] { return scene.world.running_count("blog_cache") == 1; });
}

std::vector<ProjectStory> stories_of_agents() {
  using enum Operation::State;
  using enum OperationSignal;
  constexpr auto kProtected = ProjectScene::Start::kProtected;
  return {
      {"a drill", kProtected, kFinished, [](ProjectScene& at) { at.drill(at.home); }},
      {"a cancelled drill", kProtected, kUndone,
       [](ProjectScene& at) { at.drill(at.home).await_step("checking_standby").signal(kCancel); }},
      {"a move from its owner", kProtected, kFinished,
       [](ProjectScene& at) { at.move(at.home, at.standby); }, true},
      {"a move to its owner", kProtected, kFinished,
       [](ProjectScene& at) { at.move(at.third, at.third); }},
      {"a cancelled move", kProtected, kUndone,
       [](ProjectScene& at) {
         at.copiers.scan_time = 3s;
         at.move(at.home, at.third).pause(2s).signal(kCancel);
       }},
      {"a restore", kProtected, kFinished,
       [](ProjectScene& at) {
         add_service(at);
         at.restore(at.home);
       }},
      {"a restore from another host", kProtected, kFinished,
       [](ProjectScene& at) { at.restore(at.third); }, true},
      {"a restore that promotes the standby", kProtected, kFinished,
       [](ProjectScene& at) {
         at.stop_project();
         at.lose_host(at.home);
         at.restore(at.standby);
       }},
      {"a restore whose data cannot be replaced", kProtected, kUndone,
       [](ProjectScene& at) {
         at.calls.restores.refuses = true;
         at.restore(at.home);
       }},
      {"the abandoning of a restore", kProtected, kUndone,
       [](ProjectScene& at) {
         const RestoreOrder order{.record = leave_restore(at), .abandons = true};
         at.command(at.home).begin(
             {.project = kBlog, .kind = Operation::Kind::kRestore, .restore = order});
       }},
  };
}

std::vector<ProjectStory> stories_of_commands() {
  using enum Operation::State;
  using enum OperationSignal;
  using enum ProjectScene::Start;
  return {
      {"an adoption", kUnderCompose, kFinished,
       [](ProjectScene& at) {
         at.adopt(at.home, {"db:2", "web:2"})
             .await([&at] { return at.runs_on().has_value(); })
             .signal(kDone);
       }},
      {"an adoption whose command is gone early", kUnderCompose, kUndone,
       [](ProjectScene& at) { at.adopt(at.home, {"db:2"}).pause(3s).signal(kGone); }},
      {"an adoption whose command is gone late", kUnderCompose, kFinished,
       [](ProjectScene& at) {
         at.adopt(at.home, {"db:2", "web:2"}).signal(kGone);
       }},
      {"an adoption whose service fails", kUnderCompose, kUndone,
       [](ProjectScene& at) {
         at.adopt(at.home, {"db:2", "missing:2"}).signal(kGone);
       }},
      {"a protection whose command is gone", kUnprotected, kFinished,
       [](ProjectScene& at) { at.protect(at.home, 1).signal(kGone); }},
      {"a protection whose command fails", kUnprotected, kUndone,
       [](ProjectScene& at) { at.protect(at.home, 0).signal(kUndo); }},
      {"an ejection whose command is gone before its commit", kProtected, kUndone,
       [](ProjectScene& at) { at.eject(at.home).signal(kGone); }},
      {"an ejection whose command is gone after its commit", kProtected, kFinished,
       [](ProjectScene& at) { at.eject(at.standby).signal(kDone).signal(kGone); }},
      {"a deployment", kProtected, kFinished,
       [](ProjectScene& at) { at.redeploy(at.home).signal(kDone); }},
  };
}

}  // namespace

const std::vector<ProjectStory>& project_stories() {
  static const std::vector<ProjectStory> kAll = [] {
    std::vector<ProjectStory> all = stories_of_agents();
    for (ProjectStory& story : stories_of_commands()) all.push_back(std::move(story));
    return all;
  }();
  return kAll;
}

Duration play_project_story(World& world) {
  const ProjectStory& story = project_stories().at(world.seed() % project_stories().size());
  ProjectScene scene(world, story.start);
  world.tell(story.name);
  story.begin(scene);
  const Instant begun = world.now();
  Rng rng = world.rng().split();
  world.run_for(std::chrono::milliseconds(rng.below(12'000)));
  const std::vector<size_t> live = world.live();
  const size_t host = live.at(rng.below(live.size()));
  const auto how = static_cast<ProjectScene::Crash>(rng.below(3));
  scene.crash(host, how, rng.chance(1, 2));
  world.tell(scene.settle());
  scene.rest();
  return begun.time_since_epoch();
}

}  // namespace kith::sim
