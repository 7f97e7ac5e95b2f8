#include "api/projects/drill_driver.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "cluster/cluster_view.h"
#include "failover/policy.h"
#include "projects/drill_record.h"
#include "projects/protection_checks.h"
#include "projects/readiness.h"
#include "state/network_options.h"

namespace kith {
namespace {

/// Databases and SSH servers ban a client that keeps connecting without logging in.
constexpr Duration kOpenPortPause = std::chrono::milliseconds(500);

std::vector<ServiceEntry> lasting_services(Cluster& cluster, const std::string& project) {
  const ClusterView view = view_of(cluster);
  std::vector<ServiceEntry> out;
  for (const ServiceEntry* one : project_named(view, project).services) out.push_back(*one);
  return out;
}

std::vector<DrillPort> drill_ports(const std::vector<ServiceEntry>& services) {
  std::vector<DrillPort> out;
  for (const ServiceEntry& service : services) {
    const ServiceSpec& spec = service.doc.spec;
    for (const PortSpec& port : spec.ports) {
      const bool bound =
          !port.addresses.empty() && std::ranges::none_of(port.addresses, is_wildcard_address);
      // This host cannot reach what another has bound to an address of its own.
      if (port.protocol != "tcp" || port.published == 0 || spec.replicas == 0 ||
          is_scheduled(spec) || (bound && port.host_mode) || out.size() == kMaxDrillPorts)
        continue;
      out.push_back({bound                   ? port.addresses.front()
                     : spec.floating.empty() ? ""
                                             : spec.floating.front().text(),
                     port.published});
    }
  }
  return out;
}

/// Fills in what is wrong with the services, whose set is to run on `host`.
void judge_drilled(Cluster& cluster, const std::vector<ServiceEntry>& services,
                   const std::string& host, DrillFacts& facts) {
  const FailoverInput placement = cluster.storage()->placement();
  for (const ServiceHealth& service :
       service_health(services, cluster.tasks(), cluster.nodes(), &placement, read_now().wall)) {
    const bool placed =
        !facts.set->has({service.name, 1, {}}) || service.hosts == std::vector{host};
    const bool loops = service.problem == ServiceProblem::kCrashLoop;
    if (service.state == ServiceState::kStopped || service.state == ServiceState::kCompleted ||
        service.state == ServiceState::kScheduled ||
        (service.state == ServiceState::kUp && placed) || (!facts.unhealthy.empty() && !loops))
      continue;
    facts.crash_loop = loops;
    facts.unhealthy = service.name + " is not up";
    if (!service.reason.empty()) facts.unhealthy += ": " + service.reason;
    if (facts.unhealthy.ends_with('.')) facts.unhealthy.pop_back();
  }
}

bool any_member_runs(const CopySet& set, const std::vector<ServiceEntry>& services) {
  return std::ranges::any_of(services, [&](const ServiceEntry& service) {
    return service.doc.spec.replicas != 0 && !is_scheduled(service.doc.spec) &&
           set.has({service.doc.name, 1, {}});
  });
}

std::string move_instead(const Cluster& cluster, const std::string& project, const CopySet& set) {
  const std::vector<TaskRecord> tasks = cluster.tasks();
  for (const NodeEntry& node : cluster.nodes()) {
    const auto runs_there = [&](const TaskRecord& task) {
      return task.node == node.view.id && task.state == TaskState::kRunning && set.has(task.slot);
    };
    if (is_reachable(node.view) && node.view.runs_tasks && std::ranges::none_of(tasks, runs_there))
      return ". Try `kith move --stack " + project + " " + node.view.name + "`";
  }
  return {};
}

}  // namespace

const CopySet* drilled_set(Cluster& cluster, const std::string& project) {
  return project_named(view_of(cluster), project).set;
}

void store_drill(Cluster& cluster, const std::string& project, const Drill& drill,
                 Cluster::Done done) {
  const std::string name = drill_config(project);
  for (const DataEntry& config : cluster.data(DataKind::kConfig))
    if (config.doc->name == name)
      return cluster.update_data(DataKind::kConfig, config.doc->id, config.version_index,
                                 drill_labels(project, drill), std::move(done));
  cluster.create_data(DataKind::kConfig, name, drill_labels(project, drill),
                      to_base64(as_bytes(project)), {},
                      [done = std::move(done)](const Result<std::string>& made) {
                        done(made ? Status{} : fail(made.error()));
                      });
}

Answer<Drill> plan_drill(Cluster& cluster, const std::string& project) {
  const std::vector<ServiceEntry> services = lasting_services(cluster, project);
  if (services.empty())
    return refuse(404, "kith does not run the project " + project +
                           ". `kith protect` in its folder starts it");
  const auto cannot = [&](const std::string& why) {
    return refuse(409, project + " cannot be drilled: " + why);
  };
  DrillFacts facts{drilled_set(cluster, project)};
  if (facts.set == nullptr) return cannot("it is not protected. Run `kith protect` in its folder");
  const CopySet& set = *facts.set;
  if (!any_member_runs(set, services))
    return cannot("it is stopped. Run `kith deploy` in its folder");
  if (set.items.empty())
    return cannot("it has no data, and so no standby" + move_instead(cluster, project, set));
  if (set.phase != CopySet::Phase::kServing || set.primary != cluster.self())
    return cannot(set.waits ? "it " + set.waits.text()
                            : "it is starting or changing hosts. Try again when that is over");
  const ProjectChecks checks = check_projects(view_of(cluster))[project];
  for (const Objections* list : {&checks.of_services, &checks.of_hosts})
    if (!list->empty()) return cannot(list->front().text);
  if (!checks.of_return.empty())
    return cannot("it could not come back: " + checks.of_return.front().text);
  if (const auto unfit = set.unfit.find(set.primary); unfit != set.unfit.end())
    return cannot("its primary reports: " + unfit->second.cause);
  Drill drill{.home = set.primary, .ports = drill_ports(services), .started = read_now().wall};
  for (const NodeEntry& node : cluster.nodes()) {
    if (node.self) drill.home_name = node.view.name;
    const auto standby = set.record.standbys.find(node.view.id);
    if (standby == set.record.standbys.end() || standby->second != StandbyState::kCurrent ||
        node.view.liveness != Liveness::kAlive || set.obstacles.contains(node.view.id) ||
        set.unfit.contains(node.view.id))
      continue;
    drill.standby = node.view.id;
    drill.standby_name = node.view.name;
  }
  if (drill.standby.none()) return cannot("no standby is ready. `kith status` shows why");
  judge_drilled(cluster, services, drill.home_name, facts);
  if (!facts.unhealthy.empty()) return cannot(facts.unhealthy);
  return drill;
}

DrillDriver::DrillDriver(Loop& loop, Cluster& cluster, std::string project)
    : loop_(loop),
      cluster_(cluster),
      project_(std::move(project)),
      timer_(loop, [this] { tick(); }) {}

void DrillDriver::begin(Drill drill, Begun begun) {
  stored_ = std::move(drill);
  begun_ = std::move(begun);
  for (size_t i = 0; i < stored_.ports.size(); ++i) probe(i, stored_.home, PortAnswer::kServes);
  if (stored_.ports.empty()) ports_tried();
}

void DrillDriver::ports_tried() {
  for (const auto& [index, port] : ports_) stored_.ports[index].before = port.answer;
  // Many projects publish a port that they do not use, but not only such ports.
  const auto closed = [](const DrillPort& port) { return port.before == PortAnswer::kClosed; };
  if (!stored_.ports.empty() && std::ranges::all_of(stored_.ports, closed))
    return std::exchange(begun_, {})(refuse(
        409, project_ + " cannot be drilled: it does not answer at " +
                 endpoint(0, stored_.home).text() + " even now. See `kith logs` in its folder"));
  run_.emplace(stored_, false, read_now());
  store();
}

void DrillDriver::resume(Drill drill) {
  stored_ = drill;
  run_.emplace(std::move(drill), true, read_now());
  timer_.start_repeating(kTick);
}

void DrillDriver::tick() {
  if (editing_) return;
  // The record is gone after `kith eject`, and another host may have begun the next drill.
  const auto drills = stored_drills(cluster_.data(DataKind::kConfig));
  const auto record = drills.find(project_);
  if (record == drills.end() || record->second.id != stored_.id ||
      record->second.home != stored_.home)
    return timer_.stop();
  if (run_->record() != stored_) return store();
  const DrillFacts facts = gather();
  const Now now = read_now();
  switch (run_->advance(facts, now)) {
    case DrillRun::Action::kMove:
      return move(*facts.set);
    case DrillRun::Action::kProbe:
      for (auto& [index, port] : ports_)
        if (const PortAnswer wanted = stored_.ports[index].before;
            port.answer < wanted && !port.probe && now.mono >= port.next_try)
          probe(index, stored_.target(), wanted);
      return;
    case DrillRun::Action::kWait:
      if (run_->record() != stored_) store();
  }
}

void DrillDriver::store() {
  ports_.clear();
  move_.reset();
  refused_.clear();
  editing_ = true;
  store_drill(
      cluster_, project_, run_->record(), [this, alive = weak_from_this()](const Status& written) {
        if (alive.expired()) return;
        editing_ = false;
        if (written) stored_ = run_->record();
        if (written || !begun_) timer_.start_repeating(written ? kTick : DrillRun::kAskAgain);
        if (stored_.step == Drill::Step::kDone) timer_.stop();
        if (const Begun begun = std::exchange(begun_, {}))
          begun(written ? Answer<Drill>(stored_) : tl::unexpected(to_api_error(written.error())));
      });
}

DrillFacts DrillDriver::gather() {
  const std::vector<ServiceEntry> services = lasting_services(cluster_, project_);
  DrillFacts facts{.set = drilled_set(cluster_, project_), .refused = refused_};
  if (facts.set == nullptr || !any_member_runs(*facts.set, services)) return {};
  facts.standby_up = std::ranges::any_of(cluster_.nodes(), [&](const NodeEntry& node) {
    return node.view.id == stored_.standby && is_reachable(node.view);
  });
  if (const TransferDoc* last =
          move_ ? cluster_.storage()->copies().last_move(move_->slot) : nullptr)
    facts.refused = last->decisions > move_->decisions ? "a `kith move` has replaced its switch"
                                                       : last->refused;
  if (!stored_.checks()) return facts;
  const bool at_home = stored_.target() == stored_.home;
  judge_drilled(cluster_, services, at_home ? stored_.home_name : stored_.standby_name, facts);
  if (!facts.unhealthy.empty()) ports_.clear();
  for (size_t i = 0; i < stored_.ports.size(); ++i)
    if (ports_[i].answer < stored_.ports[i].before)
      facts.silent_port = endpoint(i, stored_.target()).text();
  return facts;
}

void DrillDriver::move(const CopySet& set) {
  editing_ = true;
  cluster_.storage()->copies().move(
      set.slot(), stored_.target(), false, {},
      [this, alive = weak_from_this()](const Result<std::optional<TransferDoc>>& begun) {
        if (alive.expired()) return;
        editing_ = false;
        move_ = begun.value_or(std::nullopt);
        refused_ = begun ? "" : begun.error().message;
      });
}

void DrillDriver::probe(size_t index, const NodeId& host, PortAnswer enough) {
  ports_[index].probe = std::make_unique<PortProbe>(
      loop_, endpoint(index, host), enough, [this, index](PortAnswer answer) {
        const Duration pause = answer == PortAnswer::kClosed ? Duration{} : kOpenPortPause;
        ports_[index] = {nullptr, answer, read_now().mono + pause};
        const auto tried = [](const auto& port) { return !port.second.probe; };
        if (!run_ && std::ranges::all_of(ports_, tried)) ports_tried();
      });
}

Endpoint DrillDriver::endpoint(size_t index, const NodeId& host) const {
  const DrillPort& port = stored_.ports[index];
  if (!port.address.empty()) return {port.address, port.number};
  // A host at another site may have no address that this one reaches. The routing mesh leads there.
  const bool apart = std::ranges::any_of(cluster_.status().links, [&](const LinkEntry& link) {
    return link.id == host && link.crosses_nat;
  });
  for (const NodeEntry& node : cluster_.nodes())
    if (apart ? node.self : node.view.id == host) return {node.view.address, port.number};
  return {{}, port.number};
}

}  // namespace kith
