#include "unit_host.h"

#include <algorithm>

#include "base/hash.h"
#include "base/json.h"
#include "protected_host/standby_verdict.h"
#include "wishes.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;
using OrderGoal = protected_host::UnitOrder::Goal;
using UnitMark = protected_host::UnitMarks::Kind;

// As in agent/protected_host.
constexpr Duration kEventsSettle = 100ms;
constexpr Duration kUnitRecheck = 20s;
constexpr Duration kFollowAgain = 1s;
constexpr Duration kMarksWatched = 500ms;

constexpr std::array<const char*, 8> kGoalNames = {"apart", "stand by", "hold",    "prepare",
                                                   "serve", "stop",     "release", "abandon"};
constexpr std::array<const char*, 6> kFateNames = {"protected", "first copy", "too old",
                                                   "unfit",     "held",       "left"};

std::string changed_items(const HostUnit& before, const HostUnit& next) {
  std::string out;
  const auto add_missing = [&](const HostUnit& in, const HostUnit& other, const char* sign) {
    for (const auto& [name, project] : in.projects) {
      const auto same = other.projects.find(name);
      if (same == other.projects.end()) out += sign + name;
      for (const StorageItem& item : project.items)
        if (same != other.projects.end() && !same->second.items.contains(item))
          out += sign + name + ":" + item.name;
    }
  };
  add_missing(next, before, " +");
  add_missing(before, next, " -");
  return out;
}

}  // namespace

const protected_host::Definition* UnitHost::Fleet::definition_in(const Folder* folder) const {
  if (folder == nullptr || folder->torn || folder->writes.empty()) return nullptr;
  const auto at = definitions.find(folder->writes.back());
  return at == definitions.end() ? nullptr : at->second.get();
}

UnitHost::UnitHost(World& world, FakeCopiers& copiers, Fleet& fleet, size_t index)
    : docker(world.host(index).name(), *this),
      world_(world),
      copiers_(copiers),
      fleet_(fleet),
      index_(index),
      host_(world.host(index)),
      rng_(world.rng().split()) {
  host_.engine().unit_service = fleet.names.service();
  host_.images = std::bind_front(&UnitHost::fetch, this);
  docker.clock = [this] { return host_.now().wall; };
  docker.events.changed = [this] { pass_by(kEventsSettle); };
}

const CopySet* UnitHost::set() const {
  if (!host_.agent_up()) return nullptr;
  return host_.node().work().storage().copy_set_of({host_.engine().unit_service, 1, {}});
}

bool UnitHost::expects_unit() const {
  return agent_ && std::ranges::any_of(agent_->orders.units, [](const auto& one) {
           return one.second.coming.has_value();
         });
}

bool UnitHost::is_open(const std::string& project) {
  return docker.gate_open() && docker.marks[UnitMark::kOpen].contains(project);
}

bool UnitHost::cleared(const NodeId& peer, const std::vector<StorageItem>& items) {
  return std::ranges::all_of(items, [&](const StorageItem& item) {
    if (!is_definition(item) || is_anchor(item)) return true;
    const std::string of_project = item.name.substr(item.name.find('.'));
    const bool fresh = std::ranges::any_of(docker.marks[UnitMark::kFresh], [&](const auto& name) {
      return name.ends_with(of_project);
    });
    const auto at = docker.clearances.find(item);
    return at != docker.clearances.end() && at->second.allows(peer, items, fresh);
  });
}

// --- The disk ------------------------------------------------------------------------------------

protected_host::PathFacts UnitHost::look(const std::string& path) const {
  const StorageItem item{StorageItem::Kind::kPath, path};
  const FakeCopiers::Disk& disk = copiers_.disk(index_);
  const bool unmounted = disk.lacks_disk_of({item.kind, path + "/"});
  const Folder* folder = disk.in_place(item);
  protected_host::PathFacts out;
  // The parent is a mount point, so an empty folder stays.
  if (folder != nullptr || item == kApps)
    out = {protected_host::PathFacts::Kind::kFolder, path, folder == nullptr ? path : folder->root};
  else
    out.unmounted = unmounted && disk.in_fstab;
  out.mount = unmounted                    ? "/"
              : path.starts_with(kUsbDisk) ? std::string(kUsbDisk)
              : lies_in(item, kApps)       ? kApps.name
                                           : "/";
  if (item != kApps || unmounted) return out;
  for (const auto& [entry, inner] : disk.volumes)
    if (entry != item && lies_in(entry, item) && !is_rest(entry)) out.entries.push_back(entry.name);
  out.entries.insert(out.entries.end(), loose_files.begin(), loose_files.end());
  return out;
}

std::map<std::string, protected_host::DockerView::Volume> UnitHost::volumes() const {
  std::map<std::string, protected_host::DockerView::Volume> out;
  for (const StorageItem& item : copiers_.disk(index_).markers)
    if (item.kind == StorageItem::Kind::kVolume) out[item.name] = {.request = "{}", .plain = true};
  for (const auto& [item, folder] : copiers_.disk(index_).volumes)
    if (is_anonymous(item))
      out[item.name] = {.request = "{}", .plain = true, .anonymous = true};
    else if (item.kind == StorageItem::Kind::kVolume)
      out[item.name] = {.request = R"({"Driver":"local"})",
                        .project = item.name.substr(0, item.name.find('_')),
                        .plain = true,
                        .vacant = folder.writes.empty()};
  return out;
}

Status UnitHost::provide(const StorageItem& item) {
  const FakeCopiers::Disk& disk = copiers_.disk(index_);
  // Docker makes a folder below the bare mount point, which the disk hides again.
  if (disk.lacks_disk_of(item)) return {};
  if (disk.markers.contains(item)) return fail(item.text() + " is a standby's marker");
  copiers_.create(index_, item);
  return {};
}

void UnitHost::remove_volume(const std::string& name) {
  copiers_.remove(index_, {StorageItem::Kind::kVolume, name});
}

Result<protected_host::Definition> UnitHost::definition(const StorageItem& item) const {
  const auto* stored = fleet_.definition_in(copiers_.disk(index_).in_place(item));
  // A standby makes no trials here, so it judges by the unit's list until it expects a failover.
  if (stored == nullptr && (docker.has_permit() || expects_unit()))
    for (const auto& [original, copy] : copiers_.disk(index_).standbys)
      if (is_definition(original) && protected_host::standby_copy_of(original) == item)
        stored = fleet_.definition_in(&copy);
  if (stored == nullptr) return fail(ErrorCode::kNotFound, "no such file");
  return *stored;
}

Status UnitHost::store(const StorageItem& item,
                       const std::optional<protected_host::Definition>& definition) {
  if (copiers_.disk(index_).in_place(item) == nullptr)
    return definition ? fail(item.name + " does not exist") : Status{};
  fleet_.definitions[copiers_.write(index_, item)] =
      definition ? std::make_shared<const protected_host::Definition>(*definition) : nullptr;
  return {};
}

// --- The host and the task -----------------------------------------------------------------------

void UnitHost::follow_host() {
  if (agent_ && host_.lives() != life_) agent_.reset();
  if (std::exchange(powered_, host_.up()) && !powered_) {
    docker.lose_power();
    permitted_.clear();
  }
  if (!powered_) return;
  const FakeEngine::Container* task = host_.engine().unit_task();
  if (task != nullptr && task_ != task->info.task_id) {
    task_ = task->info.task_id;
    task_since_ = host_.now().wall;
  }
  if (docker.up() && !host_.engine().up()) docker.stop_daemon(true);
  if (!permitted_.empty() && (task == nullptr || task->info.task_id != permitted_)) {
    permitted_.clear();
    docker.end_group();
  }
  docker.set_frozen(task != nullptr && task->fenced);
  if (!docker.up() && host_.engine().up()) {
    docker.start_daemon();
    pass_by({});
  }
}

void UnitHost::later(Duration wait, std::function<void()> action) {
  world_.at(wait, [this, life = host_.lives(), action = std::move(action)] {
    if (host_.lives() != life) return;
    if (host_.frozen()) return later(100ms, action);
    follow_host();
    action();
  });
}

void UnitHost::tick() {
  follow_host();
  if (!host_.agent_up() || host_.frozen() || host_.no_docker) return;
  if (!agent_) {
    life_ = host_.lives();
    agent_.emplace(docker, protected_host::Site{host_.id().hex(), host_.name(), "/var/lib/kith"});
    agent_->driver.removing = removing;
    agent_->driver.spins = [this] {
      world_.violated("unit", "the keeper of " + host_.name() + " does not come to an end");
    };
    agent_->report.served = agent_->driver.served();
    agent_->announced = permitted_;
  }
  const FakeEngine::Container* task = host_.engine().unit_task();
  if (task != nullptr && !permitted_.empty() && !task->stopping && !docker.has_permit())
    return host_.engine().end(task->info.task_id);
  if (docker.gate_open() &&
      (!docker.marks[UnitMark::kFresh].empty() || !docker.marks[UnitMark::kRefused].empty()))
    pass_by(kMarksWatched);
  const Node& node = host_.node();
  uint64_t inputs = hash_combine(node.work().changes(), node.catalog().layout_changes());
  inputs = hash_combine(inputs, task == nullptr ? 0 : task->stopping ? 1 : 2 + permitted_.size());
  for (const auto& [id, entry] : node.catalog().roster())
    if (const NodeInfo* info = node.catalog().info(id))
      for (const uint64_t mark : info->images) inputs = hash_combine(inputs, mark);
  if (std::exchange(agent_->inputs, inputs) != inputs) refresh();
  if (!agent_->passing && world_.now() >= agent_->due) pass();
}

std::map<std::string, UnitTask> UnitHost::tasks() const {
  const FakeEngine::Container* task = host_.engine().unit_task();
  if (task == nullptr) return {};
  using enum UnitTask::Phase;
  const auto phase = task->stopping ? kStopping : permitted_.empty() ? kPreparing : kServing;
  return {{fleet_.names.name, {task->info.task_id, phase}}};
}

/// As UnitTasks::carried_out.
void UnitHost::carried_out(const protected_host::UnitOrder& order, const Status& done) {
  FakeEngine& engine = host_.engine();
  const FakeEngine::Container* task = engine.unit_task();
  if (task == nullptr || task->info.task_id != order.task) return;
  if (order.goal == OrderGoal::kStop) return engine.end(order.task);
  if (task->stopping) return;
  const bool prepared = order.goal == OrderGoal::kPrepare && permitted_.empty();
  if (prepared && !done) return engine.end(order.task, done.error().message);
  if (prepared) {
    permitted_ = order.task;
    docker.give_permit();
    engine.open(order.task);
  }
  const bool runs = prepared ? !order.first : order.goal == OrderGoal::kServe && done;
  if (runs && std::exchange(agent_->announced, order.task) != order.task)
    engine.announce(order.task);
}

// --- Passes --------------------------------------------------------------------------------------

void UnitHost::pass_by(Duration wait) {
  if (agent_) agent_->due = std::min(agent_->due, world_.now() + wait);
}

void UnitHost::refresh() {
  const Node& node = host_.node();
  auto units =
      unit_orders({node.self(), node.catalog(), node.work().storage(), node.synced(), tasks(),
                   agent_->report.served, agent_->orders.units, restores_.in(node.documents())});
  if (units != agent_->orders.units) {
    agent_->orders = {host_.name(), "/var/lib/docker", 1, std::move(units)};
    pass_by({});
  }
  tell_plan();
}

void UnitHost::tell_plan() {
  const CopySet* plan = set();
  if (plan == nullptr) return;
  const Catalog& catalog = host_.node().catalog();
  const auto order = agent_->orders.units.find(fleet_.names.name);
  std::string text =
      order == agent_->orders.units.end() ? "" : kGoalNames.at(size_t(order->second.goal));
  text += ", " + std::string(kPhaseNames.at(static_cast<size_t>(plan->phase))) + " on " +
          catalog.name_of(plan->primary);
  for (const PartFate& part : plan->fates) {
    if (part.state == PartFate::State::kProtected) continue;
    text += ";";
    for (const std::string& project : part.projects) text += " " + project;
    text += std::string(" ") + kFateNames.at(static_cast<size_t>(part.state));
    if (!part.why.empty()) text += " (" + part.why + ")";
  }
  if (std::exchange(plan_, text) != text) world_.tell(host_.name() + " plans: " + text);
}

void UnitHost::pass() {
  refresh();
  agent_->due = kNever;
  if (!docker.up()) return;
  agent_->passing = true;
  agent_->driver.begin_pass(agent_->orders);
  act(std::make_shared<const protected_host::HostOrders>(agent_->orders));
}

void UnitHost::act(const std::shared_ptr<const protected_host::HostOrders>& orders) {
  // A busy host keeps the thread waiting now and then.
  const Duration stall = rng_.chance(1, 100) ? std::chrono::milliseconds(rng_.below(600)) : 0ms;
  later(agent_->driver.next_takes() + stall, [this, orders] {
    if (auto report = agent_->driver.advance(host_.now()))
      return passed(*orders, std::move(*report));
    act(orders);
    if (interruption && actions_before_interruption-- == 0) std::exchange(interruption, {})();
  });
}

void UnitHost::passed(const protected_host::HostOrders& orders, protected_host::HostReport report) {
  agent_->passing = false;
  agent_->report = std::move(report);
  const protected_host::HostReport& now = agent_->report;
  for (const auto& [unit, order] : orders.units) {
    const Result<UnitCandidates>& found = now.units.at(unit);
    if (!found) world_.tell(host_.name() + ": its keeper fails: " + found.error().message);
    carried_out(order, found ? Status{} : fail(found.error()));
    const auto task = tasks();
    if (found && order.goal == OrderGoal::kServe && docker.gate_open() && !task.empty() &&
        task.begin()->second.phase == UnitTask::Phase::kServing)
      follow(*order.unit, *found, order.task);
  }
  if (std::exchange(agent_->unfit, now.unfit) != now.unfit)
    host_.take([unfit = now.unfit](Node& node, Now at, NodeEffects&) {
      node.projects_checked(unfit, at);
    });
  refresh();
  const Instant mono = host_.now().mono;
  if (!agent_->orders.units.empty()) pass_by(std::min(now.again, mono + kUnitRecheck) - mono);
}

// --- Edits, as by UnitEditor ---------------------------------------------------------------------

StorageAnswer UnitHost::answer(const StorageQuestion& question) const {
  StorageAnswer out{.host = std::make_shared<HostFacts>()};
  for (const StorageItem& item : question.items) {
    const Folder* folder = copiers_.disk(index_).in_place(item);
    out.items[item].presence = folder == nullptr        ? Presence::kMissing
                               : folder->writes.empty() ? Presence::kEmpty
                                                        : Presence::kData;
    if (item == kApps) out.items[item].presence = Presence::kData;
    if (is_rest(item)) out.items[item].presence = Presence::kMissing;  // no file has that name
  }
  for (const uint16_t port : docker.taken_ports) out.host->listeners.push_back({"tcp", port});
  for (const auto& [unit, memory] : docker.memory)
    out.host->served.insert(memory.served.projects.begin(), memory.served.projects.end());
  for (const auto& [id, one] : docker.containers()) {
    const bool created = one.state == protected_host::Inspected::State::kCreated;
    out.users.push_back({id, one.name, created ? "created" : "exited", one.project, {}, {}, {}});
    for (const auto& [item, writes] : one.mounts)
      (writes ? out.users.back().writes : out.users.back().reads).push_back(item);
  }
  return out;
}

void UnitHost::survey(const StorageQuestion& question,
                      std::function<void(const SurveyOutcome&)> then) {
  SurveyOutcome outcome;
  for (const auto& other : fleet_.hosts)
    if (const SimHost& at = other->host_; at.agent_up() && !at.no_docker && other->docker.up() &&
                                          world_.connected(index_, at.index()))
      outcome.answers[at.id()] = other->answer(question);
  later(std::chrono::milliseconds(5 + rng_.below(200)),
        [outcome, next = std::move(then)] { next(outcome); });
}

void UnitHost::await(std::shared_ptr<Answer> reply, const Done& done) {
  if (reply->done) return done(reply->error ? fail(*reply->error) : Status{});
  later(20ms, [this, reply, done] { await(reply, done); });
}

void UnitHost::update(const HostUnit& before, const HostUnit& wanted, const Protection* setting,
                      const Done& done) {
  const ClusterView now = view();
  auto next = edited_unit(before, wanted, now);
  if (!next) return done(fail(next.error()));
  if (fleet_.anchorless) {
    next->anchored = next->by_writers = next->has_rests = false;
    next->joining.erase(next->anchor());
    next->taking.clear();
  }
  if (*next == before && setting == nullptr) return done({});
  editing(before, *next);
  if (const std::string text = changed_items(before, *next); !text.empty())
    world_.tell(host_.name() + " edits the list:" + text);
  for (const auto& [name, project] : next->projects) {
    if (before.projects.contains(name)) continue;
    const StorageItem folder = next->definition(name);
    copiers_.remove_marker(index_, folder);
    if (!copiers_.create(index_, folder).writes.empty()) (void)store(folder, std::nullopt);
  }
  const ServiceEntry* service = project_named(now, next->name).service(next->service());
  std::string spec =
      service != nullptr ? with_unit(service->doc.spec_json, *next) : unit_spec(*next);
  if (service == nullptr && !fleet_.max_lag.empty())
    spec.insert(spec.find(R"("Labels":{)") + 10,
                R"("io.kith.volume-max-lag":")" + fleet_.max_lag + R"(",)");
  if (setting != nullptr)
    spec = *with_protection(spec, setting, is_witnessed(next->name, now.nodes, now.services));
  await(world_.edit(index_, service != nullptr
                                ? Edit(UpdateService{service->doc.id, service->version_index, spec})
                                : CreateService{spec}),
        done);
}

void UnitHost::follow(const HostUnit& unit, const UnitCandidates& found, const std::string& task) {
  if (agent_->editing) return pass_by(kFollowAgain);
  const auto inquiry = agent_->follower.begin(unit, found, task, task_since_, view());
  if (!inquiry) return pass_by(kFollowAgain);
  agent_->editing = true;
  const Done ended = [this, settles = is_settling(unit)](const Status& stored) {
    agent_->editing = false;
    if (!stored && stored.error().code != ErrorCode::kConflict)
      world_.tell(host_.name() + " cannot edit the unit: " + stored.error().message);
    if (!stored || settles) pass_by(kFollowAgain);
  };
  if (inquiry->changes.added.empty()) return update(unit, inquiry->changes.next, nullptr, ended);
  survey(inquiry->question(), [this, unit, asked = *inquiry, ended](const SurveyOutcome& outcome) {
    const auto next = agent_->follower.decide(asked, outcome, view());
    next ? update(unit, *next, nullptr, ended) : ended(fail(next.error()));
  });
}

void UnitHost::protect(const UnitRequest& request) {
  tick();
  if (!agent_ || host_.frozen() || !docker.up()) return;
  const auto refused = [this](const std::string& why) {
    world_.tell(host_.name() + ": kith protect fails: " + why);
  };
  auto asked = UnitProposal::begin(request, view());
  if (!asked) return refused(asked.error().message);
  const StorageQuestion question =
      asked->take(agent_->driver.look(asked->unit(), host_.now()), view());
  survey(question, [this, refused, proposal = *asked](const SurveyOutcome& outcome) {
    const UnitDecision decision = proposal.decide(view(), outcome);
    if (!decision.refusals.empty()) return refused(decision.refusals.front());
    const std::string& unit = fleet_.names.name;
    const CreateData config{
        DataKind::kConfig,
        protection_config_name(unit),
        {{kProtectedStackLabel, unit}, {kProtectionLabel, to_json(decision.setting)}},
        to_base64(as_bytes(unit))};
    update(proposal.before(), decision.plan.unit, &decision.setting,
           [this, refused, config](const Status& stored) {
             if (!stored) return refused(stored.error().message);
             if (host_.node().data(DataKind::kConfig).empty()) (void)world_.edit(index_, config);
           });
  });
}

std::string UnitHost::rehearse_copies(const std::set<std::string>& projects) const {
  Json out = Json::object();
  if (agent_ && agent_->orders.units.contains(fleet_.names.name))
    for (const std::string& project : projects)
      out[project] =
          agent_->driver.rehearse_copy(agent_->orders, fleet_.names.name, project, host_.now());
  return out.dump();
}

// --- Images --------------------------------------------------------------------------------------

void UnitHost::fetch(const ImageCommand& command) {
  const auto tell = [this](const ImageEvent& event) {
    host_.take([event](Node& node, Now now, NodeEffects& out) { node.images(event, now, out); });
  };
  const uint64_t number = ++fetches_;
  if (std::holds_alternative<ListImages>(command))
    return later(3ms, [tell] { tell(ImageList{std::vector<FetchedImage>()}); });
  const auto* asked = std::get_if<FetchImage>(&command);
  if (asked == nullptr) return;
  const std::string key = asked->request.pin.key;
  const bool present = docker.images.contains(key);
  later(std::chrono::milliseconds(present ? 3 : 100 + rng_.below(1500)), [=, this] {
    using enum ImageFetched::Outcome;
    if (number != fetches_) return;
    if (docker.images.contains(key)) return tell(ImageFetched{kPresent});
    const auto offers = [&](const auto& other) {
      return other->host_.agent_up() && world_.connected(index_, other->index_) &&
             other->docker.images.contains(key);
    };
    if (std::ranges::none_of(fleet_.hosts, offers))
      return tell(ImageFetched{kFailed, 0, "no host has it"});
    docker.images.insert(key);
    tell(ImageFetched{kFetched});
  });
}

void UnitHost::prune_images() {
  if (!docker.prune_images()) return;
  host_.take([](Node& node, Now now, NodeEffects& out) { node.images(ImagesChanged{}, now, out); });
}

}  // namespace kith::sim
