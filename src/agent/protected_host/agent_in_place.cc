#include "agent/protected_host/agent_in_place.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "agent/agent_storage.h"
#include "agent/log.h"
#include "base/json.h"
#include "copier/control.h"
#include "probes/cluster_view.h"
#include "projects/protection_checks.h"
#include "protected_host/docker/gate.h"
#include "protected_host/docker/marks.h"
#include "protected_host/standby_verdict.h"
#include "state/host_facts.h"

namespace kith {
namespace {

using UnitGoal = protected_host::UnitOrder::Goal;

constexpr const char* kOwnerEvents =
    R"({"event":["create","start","stop","die","destroy","rename","update","health_status","connect",)"
    R"("disconnect","tag","untag","pull","import","load","delete","reload","kill","oom","pause",)"
    R"("unpause"]})";
/// Docker's events come in bursts.
constexpr Duration kEventsSettle = std::chrono::milliseconds(100);
/// A temporary file in a parent folder is gone again after this, and needs no copy.
constexpr Duration kEntriesSettle = std::chrono::milliseconds(500);
/// For what causes no event, such as a removed folder or gate.
constexpr Duration kUnitRecheck = std::chrono::seconds(20);
/// The copier does not say which files a round has changed.
constexpr Duration kCopyWatch = std::chrono::seconds(2);
/// A keeper that has not reported for so long no longer vouches for a project.
constexpr Duration kVerdictLasts = std::chrono::seconds(60);
/// The engine may change between two, and a takeover cuts one short.
constexpr int kRehearsalRounds = 3;

/// Docker's `StartedAt` is the beginning of a start, which takes seconds when many run at once. Its
/// event comes at the end.
void note_container_start(const protected_host::HostOrders& orders, const std::string& container,
                          protected_host::HostReport& report) {
  for (auto& [unit, found] : report.units) {
    const auto order = orders.units.find(unit);
    if (!found || order == orders.units.end() || !order->second.unit) continue;
    for (const auto& [name, project] : order->second.unit->projects)
      if (project.containers.contains(container)) (*found)[name].started = read_now().wall;
  }
}

void keep_container_starts(const protected_host::HostReport& before,
                           protected_host::HostReport& report) {
  for (auto& [unit, found] : report.units) {
    const auto earlier = before.units.find(unit);
    if (!found || earlier == before.units.end() || !earlier->second) continue;
    for (auto& [name, project] : *found)
      if (const auto was = earlier->second->find(name); was != earlier->second->end())
        project.started = std::max(project.started, was->second.started);
  }
}

/// `event`: `die` or `oom`.
void note_exit(const Json& event, protected_host::LastExit& exit) {
  const WallTime at{count_at(event, "time") * 1000};
  if (text_at(event, "Action") == "oom") {
    exit.memory_kill = at;
    return;
  }
  const std::string code = text_of(&field(event, {"Actor", "Attributes", "exitCode"}));
  exit = {static_cast<int>(std::strtol(code.c_str(), nullptr, 10)), at, exit.memory_kill};
}

}  // namespace

AgentInPlace::AgentInPlace(Loop& loop, Cluster& cluster, const Node& node, GuardLink& guard,
                           const Config& config, const std::string& address, UnitTasks::Tell tell,
                           TellUnfit tell_unfit, TellStopsLater tell_stops_later)
    : loop_(loop),
      cluster_(cluster),
      node_(node),
      data_dir_(config.data_dir),
      tell_unfit_(std::move(tell_unfit)),
      tell_stops_later_(std::move(tell_stops_later)),
      docker_(loop, StreamAddress::local(config.engine.docker_socket)),
      tasks_(loop, guard, std::move(tell), [this] { pass_by(read_now().mono); }),
      editor_(
          loop, cluster, config.data_dir,
          [this](const HostUnit& unit, const UnitEditor::Found& found) {
            if (!worker().submit([this, unit] { return keeper_.look(unit); }, found))
              found(fail("Docker does not answer"));
          },
          [this](const HostUnit& unit, const std::set<std::string>& projects,
                 const Cluster::Created& done) {
            if (!worker().submit(
                    [this, unit, projects] { return keeper_.describe(unit, projects); }, done))
              done(fail("Docker does not answer"));
          },
          [this] { pass_by(read_now().mono); }),
      keeper_(config.engine.docker_socket, {node.self().hex(), address, config.data_dir},
              ipv4_listeners),
      report_{.served = keeper_.served()},
      rehearsals_(loop, config),
      timer_(loop, [this] { pass(); }),
      copy_watch_(loop, [this] { watch_copies(); }),
      converted_recheck_(loop, [this] { guard_converted(*converted_); }) {}

Worker& AgentInPlace::worker() {
  if (!worker_) worker_ = std::make_unique<Worker>(loop_);
  return *worker_;
}

void AgentInPlace::observe(HostEvent& event) {
  tasks_.amend(event);
  if (std::holds_alternative<EngineDown>(event)) docker_up_ = false;
  const auto* up = std::get_if<EngineUp>(&event);
  if (up == nullptr) return;
  docker_up_ = true;
  docker_apart_ = up->apart;
  orders_.docker_root = up->root_dir;
  ++orders_.docker_starts;
  report_.gate_proven = false;
  report_.gate_fault.clear();  // it may say that Docker does not answer
  report_.units.clear();
  report_.accepted.clear();
  rehearsals_.clean_up();
  // Only a host with the gate makes proofs, and it may have no unit left to make another for.
  if (protected_host::is_there(protected_host::kGatePath))
    (void)worker().submit([this] { keeper_.clean_up(); }, [] {});
  if (!orders_.units.empty()) pass_by(read_now().mono);
}

void AgentInPlace::protect(const std::string& body, const Cluster::Created& done) {
  const auto request = unit_request_from(body);
  if (!request) return done(fail(request.error()));
  if (const Status synced = node_.check_synced(); !synced) {
    const std::vector<std::string> shared = shared_addresses(cluster_view(cluster_));
    return done(
        fail(ErrorCode::kInvalid, shared.empty() ? synced.error().message : shared.front()));
  }
  editor_.protect(*request, done);
}

void AgentInPlace::describe(HostFacts& facts, bool plans) const {
  facts.gate_proven = report_.gate_proven;
  facts.gate_fault = report_.gate_fault;
  if (plans && docker_apart_)
    facts.gate_fault =
        "its Docker is rootless or Docker Desktop, whose containers kith cannot fence. Use Docker "
        "Engine as root";
  if (plans && facts.gate_fault.empty())
    facts.gate_fault =
        facts.gate_proven ? protected_host::gate_boot_obstacle() : protected_host::gate_obstacle();
  for (const auto& [unit, projects] : report_.served)
    facts.served.insert(projects.begin(), projects.end());
}

WallTime AgentInPlace::started(const std::string& unit, const std::string& project) const {
  const auto found = report_.units.find(unit);
  const bool known =
      found != report_.units.end() && found->second && found->second->contains(project);
  return known ? found->second->at(project).started : WallTime{};
}

bool AgentInPlace::has_ended(const std::string& unit, const std::string& project) const {
  if (!processes_.contains(unit) || !processes_.at(unit).contains(project)) return false;
  return std::ranges::any_of(processes_.at(unit).at(project),
                             [](const auto& one) { return !runs_in(one.second, one.first); });
}

// --- Rehearsals ----------------------------------------------------------------------------------

void AgentInPlace::rehearse(const std::string& body, const Cluster::Created& done) {
  auto request = protected_host::rehearsal_request_from(body);
  if (!request) return done(fail(request.error()));
  judge(std::make_shared<const protected_host::RehearsalRequest>(std::move(*request)),
        kRehearsalRounds, done);
}

void AgentInPlace::judge(const std::shared_ptr<const protected_host::RehearsalRequest>& request,
                         int rounds, const Cluster::Created& done) {
  const auto judged = [this, request, rounds, done](Result<protected_host::PlanVerdict> verdict) {
    if (!verdict) return done(fail(verdict.error()));
    const bool complete = verdict->verdicts.size() == request->projects.size();
    if (complete && (verdict->trials.empty() || rounds < kRehearsalRounds))
      return done(protected_host::verdicts_json(verdict->verdicts));
    if (rounds == 0) return done(fail(ErrorCode::kUnavailable, "its Docker is busy"));
    perform(std::move(verdict->trials),
            [this, request, rounds, done](bool) { judge(request, rounds - 1, done); });
  };
  protected_host::HostOrders orders = orders_;
  orders.host = node_.catalog().name_of(node_.self());
  if (!docker_up_ ||
      !worker().submit([this, request, orders] { return keeper_.judge(orders, *request); }, judged))
    done(fail(ErrorCode::kUnavailable, "its Docker does not answer"));
}

void AgentInPlace::perform(std::set<protected_host::Trial> trials,
                           const std::function<void(bool all)>& then) {
  const size_t count = trials.size();
  rehearsals_.perform(std::move(trials), [this, count, then](protected_host::TrialAnswers answers) {
    const bool all = answers.size() == count;
    if (!worker().submit([this, noted = std::move(answers)] { keeper_.note(noted); },
                         [then, all] { then(all); }))
      then(false);
  });
}

/// A new definition is judged at once, and the last verdicts expire.
void AgentInPlace::watch_copies() {
  std::string stamps;
  for (const auto& [unit, order] : orders_.units) {
    if (!order.judges()) continue;
    for (const auto& [name, project] : order.unit->projects) {
      const StorageItem copy = protected_host::standby_copy_of(order.unit->definition(name));
      struct stat info {};
      (void)stat((copy.name + "/" + protected_host::kDefinitionFile).c_str(), &info);
      stamps +=
          std::to_string(info.st_ctim.tv_sec) + "." + std::to_string(info.st_ctim.tv_nsec) + " ";
    }
  }
  stamps.empty() ? copy_watch_.stop() : copy_watch_.start(kCopyWatch);
  const Instant now = read_now().mono;
  if (std::exchange(copy_stamps_, stamps) != stamps) pass_by(now);
  if (reported_at_ < now - kVerdictLasts) report_.accepted.clear();
  if (report_.accepted.empty()) publish_verdicts();
}

void AgentInPlace::publish_verdicts() {
  if (!unfit_ && orders_.units.empty()) return;
  // The refusals of this host's last agent stand until this one has its own answers.
  UnfitProjects next = protected_host::published_verdicts(
      orders_, report_, unfit_.value_or(copies_ ? copies_->unfit : UnfitProjects{}));
  if (std::exchange(unfit_, next) != next) tell_unfit_(std::move(next));
}

// --- Orders --------------------------------------------------------------------------------------

/// On a host without the gate, the markers and ComposeTwins are the only guards.
void AgentInPlace::guard_converted(const protected_host::ConvertedServices& services) {
  // The worker may have yet to install the gate with the rules before these.
  const bool had_rules = converted_ && !converted_->empty();
  converted_ = services;
  converted_recheck_.stop();
  if (services.empty() && !had_rules && !protected_host::is_there(protected_host::kGatePath))
    return;
  converted_recheck_.start(kUnitRecheck);
  (void)worker().submit(
      [services, root = orders_.docker_root] {
        return protected_host::gate_converted(services, root);
      },
      [this](const Status& done) {
        const std::string fault = done ? "" : done.error().message;
        if (std::exchange(converted_fault_, fault) != fault && !done)
          log_line(LogLevel::kWarn,
                   "the gate's rules for stacks with a standby cannot be written: " + fault);
      });
}

void AgentInPlace::refresh() {
  if (node_.synced() && !orders_.docker_root.empty() && !docker_apart_)
    if (const auto services = converted_rules_.of(node_.self(), node_.catalog());
        services != converted_)
      guard_converted(services);
  std::map<std::string, UnitTask> tasks;
  for (const auto& [unit, task] : tasks_.by_unit()) {
    using enum UnitTasks::Task::Phase;
    tasks[unit] = {task.info.task_id, task.phase >= kStopping    ? UnitTask::Phase::kStopping
                                      : task.phase == kPreparing ? UnitTask::Phase::kPreparing
                                                                 : UnitTask::Phase::kServing};
  }
  auto units = unit_orders({node_.self(), node_.catalog(), node_.work().storage(), node_.synced(),
                            tasks, report_.served, orders_.units, restores_.in(node_.documents()),
                            updates_.in(node_.documents(), node_.self())});
  for (const auto& [unit, order] : units)
    if (order.goal == UnitGoal::kRelease && order.task.empty()) tasks_.release(unit);
  // It changes with a first round, which brings the first definitions.
  if (const auto own = node_.catalog().copies().find(node_.self());
      own != node_.catalog().copies().end() && std::exchange(copies_, own->second) != own->second)
    copy_watch_.start({});
  if (units == orders_.units) return;
  orders_.host = node_.catalog().name_of(node_.self());
  if (std::exchange(orders_.units, std::move(units)).empty())
    if (const Status linked = protected_host::link_definitions(data_dir_); !linked)
      log_line(LogLevel::kError, linked.error().message);
  rehearsals_.yield(std::ranges::any_of(
      orders_.units, [](const auto& one) { return one.second.goal == UnitGoal::kPrepare; }));
  publish_verdicts();
  copy_watch_.start({});
  pass_by(read_now().mono);
}

// --- Passes --------------------------------------------------------------------------------------

void AgentInPlace::follow_events() {
  following_ = outdated_.all = true;
  event_line_.clear();
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [](const HttpResponseHead&) {};
  callbacks.on_data = [this](ByteView bytes) {
    for (const std::string& line : copier::take_lines(event_line_, bytes)) {
      const Json event = Json::parse(line, nullptr, false);
      const std::string type = text_at(event, "Type");
      const std::string action = text_at(event, "Action");
      if (action == "stop" || action == "start")
        outdated_.stopped[text_of(&field(event, {"Actor", "ID"}))] = action == "stop";
      if (action == "die" || action == "oom")
        note_exit(event, outdated_.exits[text_of(&field(event, {"Actor", "ID"}))]);
      const std::string name = text_of(&field(event, {"Actor", "Attributes", "name"}));
      if (type == "container" && action == "start") note_container_start(orders_, name, report_);
      if (action == "kill") {
        note_signal(name);
        continue;
      }
      outdated_.all = outdated_.all || type == "daemon";
      outdated_.images = outdated_.images || type == "image";
      outdated_.containers.insert(
          text_of(type == "container" ? &field(event, {"Actor", "ID"})
                                      : &field(event, {"Actor", "Attributes", "container"})));
      pass_by(read_now().mono + kEventsSettle);
    }
  };
  callbacks.on_end = [this](const Status&) { following_ = false; };
  events_ = docker_.stream(json_request("GET", "/events?filters=" + percent_encode(kOwnerEvents)),
                           {}, std::move(callbacks));
}

/// A pass that stops a unit reports only once all its containers have ended.
void AgentInPlace::note_signal(const std::string& container) {
  for (const auto& [unit, order] : orders_.units) {
    if (order.goal != UnitGoal::kStop || !order.unit) continue;
    for (const auto& [name, project] : order.unit->projects)
      if (project.containers.contains(container) &&
          report_.stops_later.erase(unit + "/" + name) != 0)
        tell_stops_later_(report_.stops_later);
  }
}

void AgentInPlace::follow_entries() {
  const int events = keeper_.entry_events();
  if (entry_watch_ || events < 0) return;
  entry_watch_.emplace(loop_, events, [this, events] {
    for (std::array<char, 4096> unread{}; read(events, unread.data(), unread.size()) > 0;) {
    }
    pass_by(read_now().mono + kEntriesSettle);
  });
}

void AgentInPlace::pass_by(Instant at) {
  due_ = std::min(due_, at);
  if (!passing_ && due_ != kNever) timer_.start(due_ - read_now().mono);
}

void AgentInPlace::pass() {
  refresh();
  timer_.stop();
  due_ = kNever;
  if (!docker_up_) return;
  if (orders_.units.empty()) {
    events_.cancel();
    following_ = false;
  } else if (!following_) {
    follow_events();
  }
  passing_ = worker().submit(
      [this, orders = orders_, outdated = std::exchange(outdated_, {})] {
        return keeper_.pass(orders, outdated);
      },
      [this, orders = orders_](protected_host::HostReport report) {
        passed(orders, std::move(report));
      });
}

void AgentInPlace::passed(const protected_host::HostOrders& orders,
                          protected_host::HostReport report) {
  passing_ = false;
  follow_entries();
  const protected_host::HostReport before = std::exchange(report_, std::move(report));
  keep_container_starts(before, report_);
  if (report_.stops_later != before.stops_later) tell_stops_later_(report_.stops_later);
  std::erase_if(processes_, [&](const auto& one) { return !orders.units.contains(one.first); });
  for (const auto& [unit, found] : report_.units) {
    if (!found) continue;
    processes_[unit].clear();
    for (const auto& [name, project] : *found) processes_[unit][name] = project.processes;
  }
  reported_at_ = read_now().mono;
  if (orders.docker_starts != orders_.docker_starts) {
    report_.gate_proven = false;
    report_.accepted.clear();
  }
  for (const auto& [unit, order] : orders.units) {
    const Result<UnitCandidates>& found = report_.units.at(unit);
    const bool failed_before = before.units.contains(unit) && !before.units.at(unit);
    if (!found && !failed_before) log_line(LogLevel::kError, unit + ": " + found.error().message);
    // One failure is usual while Docker starts, and the next pass comes within seconds.
    if (!found && failed_before && report_.gate_fault.empty())
      report_.gate_fault = "its containers cannot be recorded: " + found.error().message;
    tasks_.carried_out(unit, order, found ? Status{} : fail(found.error()));
    if (const auto task = tasks_.by_unit().find(unit);
        found && order.goal == UnitGoal::kServe && task != tasks_.by_unit().end() &&
        task->second.phase == UnitTasks::Task::Phase::kServing &&
        protected_host::is_there(UnitFiles(unit).permit))
      editor_.follow(*order.unit, *found, order.task, task->second.info.created);
  }
  if (!report_.trials.empty() && !std::exchange(rehearsing_, true))
    perform(std::move(report_.trials), [this](bool all) {
      rehearsing_ = false;
      if (all) pass_by(read_now().mono);
    });
  publish_verdicts();
  refresh();
  pass_by(orders_.units.empty() ? kNever : std::min(report_.again, read_now().mono + kUnitRecheck));
}

}  // namespace kith
