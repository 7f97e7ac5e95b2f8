#include "project_scene.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "node/edits/edit_operations.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/operation_report.h"
#include "projects/protection.h"
#include "projects/protection_checks.h"
#include "snapshots/definitions.h"
#include "state/lifecycle.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;
using OperationKind = Operation::Kind;
using OperationState = Operation::State;

const std::vector<std::string> kBlogServices = {"blog_db", "blog_web"};

template <class T>
T& watched(World& world, std::unique_ptr<T> checker) {
  T& kept = *checker;
  world.watch(std::move(checker));
  return kept;
}

CreateData secret_of(const std::string& project) {
  return {DataKind::kSecret, project + "_key", {{kStackNameLabel, project}}, "a2V5"};
}

/// Stands for the project's files, which the simulator's copiers do not write.
CreateData files_of(const std::string& project) {
  return {DataKind::kSecret, project + "_files", {{kBundleLabel, project}}, "e30="};
}

}  // namespace

// --- A command -----------------------------------------------------------------------------------

FakeCommand::FakeCommand(ProjectScene& scene, size_t at)
    : host(at), scene_(scene), life_(scene.world.host(at).lives()) {}

bool FakeCommand::advance() {
  if (scene_.world.host(host).lives() != life_) steps_.clear();
  while (!steps_.empty() && !waits_) {
    auto step = std::move(steps_.front());
    steps_.pop_front();
    if (step()) continue;
    steps_.push_front(std::move(step));
    break;
  }
  return ended();
}

void FakeCommand::fail_with(const std::string& why) {
  scene_.world.tell("a command on " + scene_.world.host(host).name() + " fails: " + why);
  steps_.clear();
  if (id.empty())
    refusal = why;
  else
    send(OperationSignal::kUndo);
}

void FakeCommand::send(OperationSignal signal) {
  scene_.world.host(host).take(
      [&](Node& node, Now now, NodeEffects&) { node.signal_operation(id, signal, now); });
}

FakeCommand& FakeCommand::begin(std::function<Result<std::vector<Operation>>()> plan) {
  await([this, plan = std::move(plan)] {
    auto planned = plan();
    if (!planned) return fail_with(planned.error().message), true;
    if (planned->empty()) return true;
    ChangeOperations change;
    for (Operation& one : *planned) {
      one.within = id;
      change.operations.push_back(std::make_shared<const Operation>(std::move(one)));
    }
    waits_ = true;
    scene_.calls.submit(host, std::move(change), [this](const Result<std::string>& ids) {
      waits_ = false;
      if (!ids) return fail_with(ids.error().message);
      if (id.empty()) id = ids->substr(0, ids->find(' '));
    });
    return true;
  });
  return pause({});
}

FakeCommand& FakeCommand::begin(const Operation& operation) {
  return begin([operation] { return std::vector{operation}; });
}

FakeCommand& FakeCommand::edit(std::function<Result<std::optional<Edit>>()> edit) {
  await([this, edit = std::move(edit)] {
    const auto ended = [&](const Operation& one) {
      return one.id == id && one.kind != OperationKind::kDeploy && !one.attached();
    };
    if (std::ranges::any_of(scene_.operations(host).all, ended))
      return fail_with("its operation has ended"), true;
    auto wanted = edit();
    if (!wanted) return fail_with(wanted.error().message), true;
    if (!*wanted) return true;
    waits_ = true;
    scene_.calls.submit(host, std::move(**wanted), [this](const Result<std::string>& done) {
      waits_ = false;
      if (!done) fail_with(done.error().message);
    });
    return true;
  });
  return pause({});
}

FakeCommand& FakeCommand::await(std::function<bool()> condition) {
  steps_.push_back(std::move(condition));
  return *this;
}

FakeCommand& FakeCommand::await_step(const std::string& step) {
  return await([this, step] {
    return std::ranges::any_of(scene_.operations(host).all, [&](const Operation& one) {
      return one.id == id && (one.step == step || !one.active());
    });
  });
}

FakeCommand& FakeCommand::pause(Duration time) {
  return await([&world = scene_.world, time, end = kNever]() mutable {
    end = std::min(end, world.now() + time);
    return world.now() >= end;
  });
}

FakeCommand& FakeCommand::signal(OperationSignal signal) {
  return await([this, signal] {
    if (signal == OperationSignal::kCancel) scene_.user_interferes = true;
    return send(signal), true;
  });
}

// --- Preparing -----------------------------------------------------------------------------------

ProjectScene::ProjectScene(World& whole, Start start)
    : world(whole),
      copiers(add_copiers(world)),
      calls(watched(world, std::make_unique<FakeCalls>(world, copiers))),
      checker(watched(world, std::make_unique<OperationChecker>(world, copiers, calls))),
      start_(start) {
  checker.storing = [this](const Operation& one) {
    if (one.active() && one.step == "set_home" && has_tasks() &&
        runs_on() != world.index_of(one.move.to))
      world.violated("operations", one.title() + " has arrived, but it does not run there");
    const std::string flaw = one.state == OperationState::kFinished ? flaw_of_finished(one)
                             : one.state == OperationState::kUndone ? flaw_of_undone(one)
                                                                    : "";
    if (!flaw.empty())
      world.violated("operations",
                     one.title() + " is " + std::string(to_string(one.state)) + ", but " + flaw);
  };
  for (size_t host = 0; host < world.size(); ++host)
    world.host(host).engine().began = [this, host](const ContainerInfo& task, bool) {
      if (task.slot.service == kBlogServices.front()) db_hosts_.insert(host);
    };
  copiers.copy_steps = 10;
  if (start == Start::kUnderCompose) {
    world.host(home).engine().storage().put(data_of(kBlog));
    calls.compose[home] = {.runs = true, .restarts = true};
    projects_.push_back(kBlog);
  }
  world.start_all();
  await("the hosts find each other", [&] { return world.converged(); });
  world.run_for(25s);
  if (start == Start::kUnderCompose) return;
  deploy(kBlog, start == Start::kProtected);
  home = runs_on().value_or(0);
  standby = (home + 1) % world.size();
  for (size_t host = 0; host < world.size(); ++host)
    if (copiers.disk(host).standbys.contains(data_of(kBlog))) standby = host;
  third = 3 - home - standby;
}

void ProjectScene::await(const std::string& what, const std::function<bool()>& condition,
                         Duration limit) {
  for (const Instant end = world.now() + limit; world.violations().empty() && !condition();
       world.run_for(250ms))
    if (world.now() >= end) return world.violated("operations", "it never happens that " + what);
}

void ProjectScene::make(size_t host, Edit edit) {
  const auto answered = std::make_shared<bool>();
  calls.submit(host, std::move(edit), [this, answered](const Result<std::string>& done) {
    *answered = true;
    if (!done) world.violated("operations", "an edit is refused: " + done.error().message);
  });
  await("an edit is answered", [&] { return *answered; });
}

CreateData ProjectScene::setting(const std::string& project, size_t host) const {
  const Protection protection{.directory = "/srv/" + project,
                              .home = world.host(host).name(),
                              .services = {project + "_db", project + "_web"}};
  return {DataKind::kConfig,
          protection_config_name(project),
          {{kProtectedStackLabel, project}, {kProtectionLabel, to_json(protection)}},
          "YmxvZw=="};
}

/// With the labels of the project's setting, as the API adds them.
std::string ProjectScene::spec(size_t host, const std::string& service,
                               const std::string& image) const {
  const std::string project = service.substr(0, service.find('_'));
  Json out = {{"Name", service},
              {"Labels", {{kStackNameLabel, project}}},
              {"TaskTemplate",
               {{"ContainerSpec",
                 {{"Image", image.find('@') == std::string::npos ? with_digest(image) : image}}}}},
              {"Mode", {{"Replicated", {{"Replicas", 1}}}}}};
  if (service.ends_with("_db"))
    out["TaskTemplate"]["ContainerSpec"]["Mounts"].push_back(
        {{"Type", "volume"}, {"Source", data_of(project).name}, {"Target", "/data"}});
  if (service.ends_with("_web")) {
    out["Labels"]["kith.depends-on"] = project + "_db";
    out["EndpointSpec"]["Ports"].push_back(
        {{"Protocol", "tcp"}, {"TargetPort", 80}, {"PublishedPort", project == kBlog ? 80 : 81}});
  }
  const auto settings = protection_settings(world.host(host).node().data(DataKind::kConfig));
  return *with_protection(dump(out), settings.contains(project) ? &settings.at(project) : nullptr,
                          true);
}

void ProjectScene::deploy(const std::string& project, bool protect) {
  projects_.push_back(project);
  world.host(home).engine().storage().put(data_of(project));
  if (protect) make(home, files_of(project));
  if (protect) make(home, setting(project, home));
  make(home, secret_of(project));
  make(home, CreateService{spec(home, project + "_db", "db:2")});
  make(home, CreateService{spec(home, project + "_web", "web:2")});
  await(project + " runs", [&] {
    return world.running_count(project + "_web") == 1 && (!protect || is_protected(home, project));
  });
  world.run_for(3s);
  calls.restores.take_snapshot(home, project);
}

std::optional<Edit> ProjectScene::stop(size_t host, const std::string& service) const {
  for (const ServiceEntry& one : world.host(host).node().services()) {
    if (one.doc.name != service) continue;
    Json stopped = Json::parse(one.doc.spec_json);
    mark_stopped(stopped, std::nullopt);
    return UpdateService{one.doc.id, one.version_index, dump(stopped)};
  }
  return std::nullopt;
}

void ProjectScene::stop_project(bool by_user) {
  stopped_ = by_user;
  for (const char* service : {"blog_web", "blog_db"}) make(home, *stop(home, service));
  await("blog stops", [&] { return !has_tasks(); });
  world.run_for(3s);
}

void ProjectScene::lose_host(size_t host) {
  world.tell(world.host(host).name() + " loses its power");
  world.disturb();
  world.host(host).crash();
  await("it is missed", [&] { return world.views_agree(); });
  world.run_for(10s);
}

// --- Commands ------------------------------------------------------------------------------------

FakeCommand& ProjectScene::command(size_t host) {
  FakeCommand& made = commands_.emplace_back(*this, host);
  calls.until([&made] { return made.advance(); });
  return made;
}

FakeCommand& ProjectScene::drill(size_t host) {
  return command(host).begin([this, host]() -> Result<std::vector<Operation>> {
    const ClusterView seen = view(host);
    auto planned = plan_drill(project_named(seen, kBlog), seen);
    if (!planned) return fail(planned.error());
    for (DrillPort& port : planned->drill.ports) port.before = PortAnswer::kServes;
    db_hosts_.clear();
    return std::vector{*planned};
  });
}

FakeCommand& ProjectScene::move(size_t host, size_t to) {
  return command(host).begin(
      {.project = kBlog,
       .kind = OperationKind::kMove,
       .patience = 10min,
       .move = {.to = world.host(to).id(), .to_name = world.host(to).name(), .sets_home = true}});
}

FakeCommand& ProjectScene::restore(size_t host, const std::vector<std::string>& projects) {
  return command(host).begin([this, host, projects]() -> Result<std::vector<Operation>> {
    std::vector<Operation> out;
    for (const std::string& project : projects) {
      const Status free = operations(host).check(Activity::kRestore, project);
      auto planned = free ? calls.restores.plan(host, project) : fail(free.error());
      if (!planned) return fail(planned.error());
      if (projects.size() > 1) planned->restore.batch = "batch";
      out.push_back(std::move(*planned));
    }
    return out;
  });
}

FakeCommand& ProjectScene::adopt(size_t host, const std::vector<std::string>& images) {
  const WayBack way_back{
      .pid = 4242,
      .takes_over = true,
      .new_setting = true,
      .containers = {{.id = "c0ffee", .name = "blog-db-1", .service = "blog_db", .ran = true}},
      .created = {{"secret", "blog_key"}, {"service", "blog_db"}, {"service", "blog_web"}}};
  FakeCommand& out = command(host)
                         .begin({.project = kBlog,
                                 .kind = OperationKind::kProtect,
                                 .patience = 30s,
                                 .services = kBlogServices,
                                 .way_back = way_back})
                         .edit([] { return files_of(kBlog); })
                         .edit([this, host] { return setting(kBlog, host); })
                         .await([this, host] { return calls.compose[host] = {}, true; })
                         .edit([] { return secret_of(kBlog); });
  for (size_t i = 0; i < images.size(); ++i)
    out.edit([this, host, i, images] {
      return CreateService{spec(host, kBlogServices.at(i), images[i])};
    });
  return out;
}

/// An empty `image` keeps the present one.
Result<std::optional<Edit>> ProjectScene::update(size_t host, const std::string& service,
                                                 const std::string& image) const {
  for (const ServiceEntry& one : world.host(host).node().services()) {
    if (one.doc.name != service) continue;
    if (const Status free = operations(host).check(Activity::kStart, kBlog); !free)
      return fail(free.error());
    return UpdateService{one.doc.id, one.version_index,
                         spec(host, service, image.empty() ? one.doc.spec.image : image)};
  }
  return fail("service " + service + " not found");
}

FakeCommand& ProjectScene::protect(size_t host, size_t services) {
  const bool first = start_ == Start::kUnprotected;
  FakeCommand& out = command(host).begin({.project = kBlog,
                                          .kind = OperationKind::kProtect,
                                          .services = kBlogServices,
                                          .way_back = {.pid = 4242, .new_setting = first}});
  if (first)
    out.edit([] { return files_of(kBlog); }).edit([this, host] { return setting(kBlog, host); });
  for (size_t i = 0; i < services; ++i)
    out.edit([this, host, i] { return update(host, kBlogServices.at(i), {}); });
  return out;
}

FakeCommand& ProjectScene::eject(size_t host) {
  const auto fetch_data = [this, host] {
    const Operation move{.project = kBlog,
                         .kind = OperationKind::kMove,
                         .move = {world.host(host).id(), world.host(host).name(), true}};
    return runs_on() == host ? std::vector<Operation>() : std::vector{move};
  };
  const auto fetched = [this, host] {
    return std::ranges::none_of(operations(host).all, [](const Operation& one) {
      return one.active() && !one.within.empty();
    });
  };
  return command(host)
      .begin({.project = kBlog,
              .kind = OperationKind::kEject,
              .services = kBlogServices,
              .way_back = {.pid = 4242, .stopped = kBlogServices}})
      .begin(fetch_data)
      .await(fetched)
      .pause(1s)
      .edit([this, host] { return stop(host, "blog_web"); })
      .edit([this, host] { return stop(host, "blog_db"); })
      .pause(2s);
}

FakeCommand& ProjectScene::redeploy(size_t host) {
  return command(host)
      .begin({.project = kBlog, .way_back = {.pid = 4242}})
      .edit([this, host] { return update(host, "blog_db", "db:3"); })
      .edit([this, host] { return update(host, "blog_web", "web:3"); })
      .pause(3s);
}

// --- Looking -------------------------------------------------------------------------------------

ClusterView ProjectScene::view(size_t host) const {
  return world.host(host).node().view(world.host(host).now());
}

Operations ProjectScene::operations(size_t host) const {
  const Node& node = world.host(host).node();
  return stored_operations(node.catalog(), node.documents(), node.work(), node.self(),
                           world.host(host).now().wall);
}

std::vector<Symptom> ProjectScene::faults(size_t host, const std::string& project) const {
  const ClusterView seen = view(host);
  std::vector<Symptom> out = operation_symptoms(
      seen.operations, [&] { return project_named(seen, project).health(seen); });
  std::erase_if(out, [&](const Symptom& one) {
    return one.project != project || one.text.find(project) == std::string::npos;
  });
  return out;
}

std::optional<size_t> ProjectScene::runs_on(const std::string& project) const {
  auto running = world.running();
  const std::vector<size_t>& hosts = running[{project + "_db", 1, {}}];
  const std::vector<size_t>& of_web = running[{project + "_web", 1, {}}];
  // Only protection ties a service without data to the others.
  const bool together = of_web == hosts || (start_ == Start::kUnprotected && of_web.size() == 1);
  return hosts.size() == 1 && together ? std::optional(hosts.front()) : std::nullopt;
}

bool ProjectScene::has_tasks() const {
  return std::ranges::any_of(
      world.running(), [](const auto& slot) { return slot.first.service.starts_with(kBlog); });
}

bool ProjectScene::is_protected(size_t host, const std::string& project) const {
  return std::ranges::any_of(project_statuses(view(host)), [&](const ProjectStatus& status) {
    return status.name == project && status.state == ProjectState::kProtected;
  });
}

bool ProjectScene::is_restored(size_t host, const std::string& project) const {
  const auto& volumes = copiers.disk(host).volumes;
  const auto data = volumes.find(data_of(project));
  return data != volumes.end() && calls.restores.is_restored(data->second);
}

bool ProjectScene::has_restored_standby(const std::string& project) const {
  for (size_t host = 0; host < world.size(); ++host)
    if (const auto& standbys = copiers.disk(host).standbys;
        standbys.contains(data_of(project)) &&
        calls.restores.is_restored(standbys.at(data_of(project))))
      return true;
  return false;
}

bool ProjectScene::runs_images(const std::string& project, const std::string& tag) const {
  const auto host = runs_on(project);
  return host && std::ranges::all_of(world.host(*host).engine().running(), [&](const auto* task) {
           return !task->slot.service.starts_with(project) || has_tag(task->image, tag);
         });
}

bool ProjectScene::is_gone(const ClusterView& seen) const {
  const Project project = project_named(seen, kBlog);
  return project.services.empty() && !project.setting && seen.secrets.empty() && !has_tasks();
}

bool ProjectScene::has_newest_data(size_t host) const {
  const StorageItem item = data_of(kBlog);
  if (!copiers.disk(host).volumes.contains(item)) return false;
  const Copies& own = copiers.disk(host).ledger;
  for (size_t other = 0; other < world.size(); ++other)
    if (const Copies& theirs = copiers.disk(other).ledger;
        theirs.contains(item) &&
        (!own.contains(item) || own.at(item).rank.below(theirs.at(item).rank)))
      return false;
  return true;
}

// --- Judging -------------------------------------------------------------------------------------

std::string ProjectScene::flaw_of_finished(const Operation& one) const {
  const size_t owner = *world.index_of(one.owner);
  const ClusterView seen = view(owner);
  const Project project = project_named(seen, one.project);
  const auto host = runs_on(one.project);
  const auto unless = [](bool holds, const char* flaw) { return std::string(holds ? "" : flaw); };
  switch (one.kind) {
    case OperationKind::kDrill:
      return unless(host == owner && db_hosts_.contains(*world.index_of(one.drill.standby)),
                    "the project has not run on its standby and come home");
    case OperationKind::kMove: {
      const size_t to = *world.index_of(one.move.to);
      // A crash in its last step can be followed by a failover.
      return unless(has_newest_data(to) || (one.move.sets_home && world.was_disturbed()),
                    "its data is not there") +
             unless(!one.move.sets_home || project.setting->home == one.move.to_name,
                    "its home is the old one");
    }
    case OperationKind::kRestore:
      return unless(host && is_restored(*host, one.project) && runs_images(one.project, "1") &&
                        project.services.size() == one.services.size(),
                    "it does not run as in the snapshot") +
             unless(has_restored_standby(one.project), "no standby has its data");
    case OperationKind::kProtect:
      return unless(
                 project.setting &&
                     std::ranges::all_of(project.services,
                                         [](const ServiceEntry* service) {
                                           return coverage_of(service->doc.spec.labels).has_value();
                                         }),
                 "it is not covered by a setting") +
             unless(!one.way_back.takes_over || calls.compose[owner].retired,
                    "Compose's containers can start again");
    case OperationKind::kEject:
      return unless(is_gone(seen), "kith still has some of it") +
             unless(has_newest_data(owner), "its data is on another host");
    case OperationKind::kDeploy:
    case OperationKind::kUpdate:
      break;
  }
  return {};
}

std::string ProjectScene::flaw_of_undone(const Operation& one) const {
  const size_t owner = *world.index_of(one.owner);
  const ClusterView seen = view(owner);
  const Project project = project_named(seen, one.project);
  const bool started = std::ranges::none_of(
      project.services, [](const ServiceEntry* service) { return is_stopped(service->doc.spec); });
  if (one.kind == OperationKind::kDrill) return runs_on() == owner ? "" : "it does not run at home";
  if (one.kind == OperationKind::kMove) {
    if (project.set != nullptr && project.set->transfer && project.set->transfer->to == one.move.to)
      return "its data is still on its way";
    return {};
  }
  if (one.kind == OperationKind::kRestore) {
    for (size_t host = 0; host < world.size() && !user_interferes; ++host)
      if (is_restored(host, one.project)) return "its data is replaced";
    if (one.restore.record.holds()) return "it is still held";
    return started || stopped_ || user_interferes ? "" : "it is stopped";
  }
  if (one.kind == OperationKind::kEject) return started ? "" : "it is stopped";
  if (one.way_back.takes_over)
    return is_gone(seen) && calls.compose[owner].runs ? "" : "it does not run under Compose alone";
  const bool covered = std::ranges::any_of(project.services, [](const ServiceEntry* service) {
    return service->doc.spec.labels.contains(kProtectedLabel);
  });
  return project.setting.has_value() == covered ? "" : "its setting and its services disagree";
}

/// Once all hosts are up and no operation is active.
std::string ProjectScene::flaw_at_rest(const std::string& name) const {
  const ClusterView seen = view(home);
  const bool faulty = !faults(home, name).empty();
  const auto host = runs_on(name);
  bool with_kith = start_ != Start::kUnderCompose;
  bool restored = false;
  bool left_stopped = false;
  for (const Operation& one : seen.operations.all) {
    if (one.project != name) continue;
    const bool excused = one.state == OperationState::kInterrupted &&
                         (user_interferes || one.kind == OperationKind::kDeploy);
    // The loss of its other host can end a drill or move. That is a fault only if the project is
    // down.
    const bool thwarted =
        one.kind <= OperationKind::kMove && crashed_ && crashed_ != world.index_of(one.owner);
    if (one.state >= OperationState::kInterrupted && !excused && !thwarted && !faulty)
      return "there is no fault for the " + position_of(one) + ": " + one.error;
    if (one.way_back.takes_over && one.state != OperationState::kUndone) with_kith = true;
    left_stopped = left_stopped || (excused && one.kind == OperationKind::kEject);
    if (one.state != OperationState::kFinished) continue;
    if (one.kind == OperationKind::kEject) with_kith = false;
    if (one.kind == OperationKind::kRestore) restored = true;
  }
  if (faulty) return {};
  if (!with_kith && !is_gone(seen)) return "kith still has some of it";
  if (!with_kith)
    return start_ != Start::kUnderCompose || calls.compose[home].runs ? "" : "nothing runs it";
  if (stopped_ && !restored) return has_tasks() ? "it was started" : "";
  // An ejection that a user has ended where it was is not undone.
  if (!host && left_stopped) return {};
  if (!host) return "it does not run, and there is no fault";
  if (restored && !is_restored(*host, name)) return "the restored data is gone";
  for (const ProjectStatus& status : project_statuses(seen))
    if (status.name == name && status.setting && status.state != ProjectState::kProtected)
      return "it " + status.summary();
  return calls.restores.stages() == 0 || user_interferes ? "" : "a download is left";
}

void ProjectScene::crash(size_t host, Crash how, bool stored) {
  SimHost& at = world.host(host);
  world.tell(at.name() + (how == Crash::kKill ? "'s agent is killed" : " loses its power"));
  world.disturb();
  crashed_ = host;
  at.disk().settle(stored);
  how == Crash::kKill ? at.kill_agent() : at.crash();
  ++boots_due_;
  world.at(how == Crash::kKill     ? 1s
           : how == Crash::kReboot ? 3s
                                   : 25s,
           [this, &at] {
             --boots_due_;
             at.boot();
             world.start(at.index());
           });
}

std::string ProjectScene::settle() {
  const auto idle = [&] {
    return boots_due_ == 0 && std::ranges::all_of(commands_, &FakeCommand::ended) &&
           std::ranges::all_of(world.live(), [&](size_t host) {
             const Operations known = operations(host);
             return std::ranges::none_of(known.all,
                                         [&](const Operation& one) { return known.live(one); });
           });
  };
  // One may wait for a host that is still down.
  for (const Instant end = world.now() + 1min; !idle() && world.now() < end;) world.run_for(250ms);
  world.calm();
  await(
      "the hosts agree", [&] { return idle() && world.converged(); }, 12min);
  if (!world.violations().empty()) return "cut short";
  for (const std::string& project : projects_) {
    for (const Instant end = world.now() + 90s;
         !flaw_at_rest(project).empty() && world.now() < end;)
      world.run_for(1s);
    if (const std::string flaw = flaw_at_rest(project); !flaw.empty())
      world.violated("operations", project + " has come to rest, but " + flaw);
  }
  std::string ends;
  for (const Operation& one : operations(home).all)
    ends += (ends.empty() ? "" : ", ") + position_of(one) +
            (one.error.empty() ? "" : " (" + one.error + ")");
  for (const Symptom& fault : faults(home)) ends += ", fault " + fault.code;
  return ends.empty() ? "never begun" : ends;
}

void ProjectScene::rest() {
  // A failed undo can leave a service that no host can run, and the other checkers want it to.
  for (const ServiceEntry& service : world.host(home).node().services())
    if (service.doc.spec.image.starts_with("missing")) make(home, RemoveService{service.doc.id});
  world.calm();
  world.run_for(kSettle + 35s);
}

}  // namespace kith::sim
