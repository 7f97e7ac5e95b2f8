#include "protected_host/docker/host_keeper.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>

#include "base/json.h"
#include "copier/places.h"
#include "copier/tree/files.h"
#include "io/command.h"
#include "io/in_parallel.h"
#include "io/loop.h"
#include "protected_host/docker/gate.h"
#include "protected_host/docker/injected_files.h"
#include "protected_host/docker/marks.h"
#include "protected_host/docker/recreation.h"
#include "state/in_place_json.h"

namespace kith::protected_host {
namespace {

/// A step asks or changes something, and containers start in at most so many waves.
constexpr int kMostSteps = 1000;
constexpr Duration kDockerRetry = std::chrono::seconds(2);
constexpr Duration kLongestStart = std::chrono::minutes(2);
/// For Docker's answer, beyond a container's grace period.
constexpr Duration kStopAnswer = std::chrono::minutes(1);
constexpr Duration kProveAgain = std::chrono::seconds(30);
/// Less than this outside a container's mounts is mostly PID files and generated settings.
constexpr int64_t kNotableLayer = 100'000;

std::string folder_of(const UnitFiles& files, UnitMarks::Kind kind) {
  const std::array<std::string, UnitMarks::kKinds> folders = {
      files.open, files.live, files.fresh, files.refused, files.owed, files.top + "/earlier"};
  return folders.at(static_cast<size_t>(kind));
}

/// The gate's second copy of UnitFiles::fresh, which outlasts a boot.
std::string lasting_fresh(const Site& site, const std::string& unit) {
  return site.data_dir + "/fresh/" + unit;
}

std::string definition_file(const StorageItem& item) {
  return item.name + "/" + kDefinitionFile;
}

/// It sends nothing.
bool can_bind(const std::string& address) {
  const auto binds = [](int family, const auto& place) {
    const copier::Fd probe(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    return bind(probe.get(), reinterpret_cast<const sockaddr*>(&place), sizeof place) == 0;
  };
  sockaddr_in v4{};
  sockaddr_in6 v6{};
  v4.sin_family = AF_INET;
  v6.sin6_family = AF_INET6;
  if (inet_pton(AF_INET, address.c_str(), &v4.sin_addr) == 1) return binds(AF_INET, v4);
  return inet_pton(AF_INET6, address.c_str(), &v6.sin6_addr) == 1 && binds(AF_INET6, v6);
}

bool host_shuts_down() {
  if (copier::read_file("/run/openrc/softlevel").value_or("").starts_with("shutdown")) return true;
  if (!is_there("/run/systemd/system")) return false;
  const auto end = run_command({"systemctl", "is-system-running"});
  return end && end->output.starts_with("stopping");
}

}  // namespace

KITH_JSON(GateRule, unit, projects, names, items, data, above)
KITH_JSON(UnitMemory, served, held, preparation, own_tags)

Status link_definitions(const std::string& data_dir) {
  const std::string folder = data_dir + "/definitions";
  std::error_code shows_below;
  if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST)
    return copier::errno_fault("create", folder);
  if (std::filesystem::read_symlink(kDefinitionsLink, shows_below) == folder) return {};
  std::filesystem::create_directories(kInPlaceRun, shows_below);
  (void)unlink(kDefinitionsLink);
  return symlink(folder.c_str(), kDefinitionsLink) == 0
             ? Status{}
             : copier::errno_fault("create", kDefinitionsLink);
}

HostKeeper::HostKeeper(const std::string& docker_socket, Site site, Listeners listeners)
    : site_(std::move(site)),
      listeners_(std::move(listeners)),
      keeper_(site_),
      docker_(docker_socket, sight_.docker, site_.address) {
  if (auto read = from_json_text<decltype(stored_)>(
          copier::read_file(site_.data_dir + "/in-place.json").value_or(""), "in-place.json"))
    stored_ = std::move(*read);
}

std::map<std::string, std::set<std::string>> HostKeeper::served() const {
  std::map<std::string, std::set<std::string>> out;
  for (const auto& [unit, memory] : stored_) out[unit] = memory.served.projects;
  return out;
}

/// The marks first: only the containers that they name are sure to be listed by Docker.
Status HostKeeper::read() {
  using Kind = UnitMarks::Kind;
  sight_.marks.clear();
  sight_.paths.clear();
  sight_.tags.clear();
  sight_.injected.clear();
  for (const auto& [unit, order] : orders_.units) {
    const UnitFiles files(unit);
    UnitMarks& marks = sight_.marks[unit];
    marks.permit = is_there(files.permit);
    // The watchdog renames the file of a live container.
    for (const Kind kind :
         {Kind::kOpen, Kind::kLive, Kind::kFresh, Kind::kRefused, Kind::kOwed, Kind::kEarlier})
      marks[kind] = marks_in(folder_of(files, kind), kind == Kind::kLive);
    std::error_code gate_does_without;
    if (marks.permit || order.goal == UnitOrder::Goal::kPrepare)
      std::filesystem::create_directories(lasting_fresh(site_, unit), gate_does_without);
    marks[Kind::kFresh].merge(marks_in(lasting_fresh(site_, unit), false));
  }
  const Status refreshed = docker_.refresh();
  for (auto& [unit, marks] : sight_.marks)
    marks.permit = marks.permit && is_there(UnitFiles(unit).permit);
  return refreshed;
}

// --- Effects -------------------------------------------------------------------------------------

Status HostKeeper::perform(const Look& look) {
  paths_.answer(look.paths, sight_.paths);
  for (const std::string& name : look.tags) {
    auto image = docker_.image(name, name);
    if (!image) return fail(image.error());
    sight_.tags[name] = std::move(*image);
  }
  for (const UnitImage& image : look.images) {
    const auto id = docker_.local_id(image);
    if (!id) return fail(id.error());
    sight_.images[image.key] = !id->empty();
  }
  for (const StorageItem& item : look.definitions) {
    const auto text = copier::read_file(definition_file(item));
    sight_.definitions.insert_or_assign(item,
                                        text ? definition_from_json(*text) : fail(text.error()));
  }
  for (const std::string& id : look.injected)
    sight_.injected[id] = injected_files(docker_, *sight_.docker.find(id));
  if (look.listeners)
    sight_.listeners = listeners_ ? listeners_() : std::vector<HostFacts::Listener>{};
  if (look.shutting_down) sight_.shutting_down = host_shuts_down();
  for (const std::string& address : look.addresses) sight_.addresses[address] = can_bind(address);
  if (look.devices) {
    if (Status seen = docker_.read_traits(); !seen) return seen;
    sight_.devices = sight_.docker.host.devices;
  }
  return look.plugins ? read_plugins() : Status{};
}

/// Docker lists only the plugins that it manages. It finds the others by a file in these folders.
Status HostKeeper::read_plugins() {
  const auto body = docker_.engine.ask("GET", "/plugins");
  if (!body) return fail(body.error());
  std::set<std::string> names;
  if (const Json list = Json::parse(*body, nullptr, false); list.is_array())
    for (const Json& one : list)
      if (field(one, {"Enabled"}) == true) names.insert(text_at(one, "Name"));
  if (names != managed_plugins_)
    if (Status seen = docker_.read_traits(); !seen) return seen;
  managed_plugins_ = names;
  for (const char* folder :
       {"/run/docker/plugins", "/etc/docker/plugins", "/usr/lib/docker/plugins"})
    for (const std::string& file : marks_in(folder, false)) {
      const size_t dot = std::min(file.rfind('.'), file.size());
      for (const std::string end : {".sock", ".spec", ".json"})
        if (file.substr(dot) == end)
          names.insert(file.substr(0, dot));
        else if (is_there(folder + ("/" + file + "/" + file + end)))
          names.insert(file);
    }
  sight_.plugins = std::move(names);
  return {};
}

Status HostKeeper::perform(const SetMark& effect) {
  const std::string folder = folder_of(UnitFiles(effect.unit), effect.kind);
  if (!effect.present) unmark(folder, effect.name);
  if (!effect.present && effect.kind == UnitMarks::Kind::kFresh)
    unmark(lasting_fresh(site_, effect.unit), effect.name);
  if (!effect.present || mark(folder, effect.name)) return {};
  return copier::errno_fault("write to", folder);
}

Status HostKeeper::perform(const StoreDefinition& effect) {
  const std::string path = definition_file(effect.item);
  return effect.definition ? copier::replace_file(path, to_json(*effect.definition))
                           : copier::remove_tree(path);
}

Status HostKeeper::perform(const SetClearance& effect) {
  const UnitFiles files = UnitFiles::of(effect.item);
  const std::string path = files.clearance(effect.item);
  if (!effect.clearance) return copier::remove_tree(path);
  Clearance next = *effect.clearance;
  next.serial = copier::random_number();
  std::error_code shows_below;
  std::filesystem::create_directories(files.top, shows_below);
  return copier::replace_file(path, to_json(next));
}

Status HostKeeper::perform(const Commit& effect) {
  if (effect.memory != stored_)
    if (Status written =
            copier::replace_file(site_.data_dir + "/in-place.json", json_text(effect.memory));
        !written)
      return written;
  stored_ = effect.memory;
  return gate_units(effect.rules, orders_.docker_root);
}

Status HostKeeper::perform(const RemovePermit& effect) {
  (void)unlink(UnitFiles(effect.unit).permit.c_str());
  return {};
}

Status HostKeeper::perform(const RemoveMarks& effect) {
  sight_.marks.erase(effect.unit);
  sight_.clearances.clear();
  (void)copier::remove_tree(lasting_fresh(site_, effect.unit));
  return copier::remove_tree(UnitFiles(effect.unit).top);
}

Status HostKeeper::perform(const Remove& effect) {
  const std::vector<std::string> ids(effect.containers.begin(), effect.containers.end());
  in_parallel(ids.size(), [&](size_t i) { (void)docker_.remove(ids[i]); });
  return read();
}

Status HostKeeper::perform(const Create& effect) {
  auto created = recreate(docker_, effect);
  if (!created) return fail(created.error());
  sight_.created = std::move(*created);
  return read();
}

Status HostKeeper::perform(const Start& effect) {
  const std::vector<std::string>& ids = effect.containers;
  const copier::Engine patient = docker_.engine.with_timeout(kLongestStart);
  std::vector<std::string> errors(ids.size());
  in_parallel(ids.size(), [&](size_t i) {
    if (const auto started = patient.ask("POST", "/containers/" + ids[i] + "/start"); !started)
      errors[i] = started.error().message;
  });
  for (size_t i = 0; i < ids.size(); ++i) {
    sight_.docker.stopped.erase(ids[i]);
    sight_.start_errors.erase(ids[i]);
    if (!errors[i].empty()) sight_.start_errors[ids[i]] = errors[i];
  }
  docker_.note({.containers = {ids.begin(), ids.end()}});
  return read();
}

Status HostKeeper::perform(const Stop& effect) {
  const std::vector<Stop::One>& all = effect.containers;
  std::vector<std::promise<void>> ends(all.size());
  std::vector<std::shared_future<void>> ended;
  ended.reserve(all.size());
  for (std::promise<void>& end : ends) ended.push_back(end.get_future().share());
  const auto stop = [&](size_t i) {
    for (size_t other = 0; other < all.size(); ++other)
      if (all[i].waits_for(all[other])) ended[other].wait();
    (void)docker_.engine.with_timeout(all[i].grace + kStopAnswer)
        .ask("POST", "/containers/" + all[i].id + "/stop");
    ends[i].set_value();
  };
  in_parallel(all.size(), stop, all.size());
  return read();
}

// --- Passes --------------------------------------------------------------------------------------

void HostKeeper::check_gate(HostReport& report) {
  if (!report.gate_fault.empty()) return;
  const bool gated = sight_.gate && !sight_.gate->empty();
  std::set<std::string> runtimes = {"runc"};
  for (const auto& [id, seen] : sight_.docker.containers)
    for (const auto& [unit, memory] : stored_)
      if (memory.served.matches(seen)) runtimes.insert(seen.runtime);
  const bool hurried = std::ranges::any_of(
      orders_.units, [](const auto& one) { return one.second.goal == UnitOrder::Goal::kPrepare; });
  for (const std::string& runtime : runtimes) {
    if (!gated || hurried || proven_.contains(runtime) || read_now().mono < prove_at_) continue;
    const Status proof = prove_gate(docker_, runtime);
    proof_fault_ = proof ? "" : proof.error().message;
    if (proof)
      proven_.insert(runtime);
    else
      prove_at_ = read_now().mono + kProveAgain;
  }
  report.gate_proven = gated && std::ranges::includes(proven_, runtimes);
  if (report.gate_proven) report.gate_fault = gate_boot_obstacle();
  if (!gated || report.gate_proven || proof_fault_.empty()) return;
  report.gate_fault = proof_fault_;
  report.again = std::min(report.again, prove_at_);
}

HostReport HostKeeper::pass(const HostOrders& orders, Outdated outdated) {
  if (std::exchange(orders_, orders).docker_starts != orders.docker_starts) {
    proven_.clear();
    prove_at_ = Instant::min();
  }
  for (const auto& [unit, memory] : stored_) orders_.units.try_emplace(unit);
  docker_.note(std::move(outdated));
  sight_.forget_answers();
  sight_.memory = stored_;
  sight_.gate.reset();  // someone may have removed it
  keeper_.begin_pass(orders_);
  Status seen = read();
  for (int steps = 0; seen; ++steps) {
    const std::vector<Effect> effects = keeper_.step(sight_, read_now());
    if (effects.empty()) break;
    Status done = steps % kMostSteps == kMostSteps - 1 ? fail("its keeper does not come to an end")
                                                       : Status{};
    for (const Effect& effect : effects)
      if (done) done = std::visit([&](const auto& one) { return perform(one); }, effect);
    if (done) continue;
    keeper_.failed(done.error());
    sight_.forget_answers();
    sight_.clearances.clear();
    sight_.memory = stored_;
    sight_.gate.reset();
    seen = read();
  }
  HostReport report{.served = served(), .again = read_now().mono + kDockerRetry};
  if (!seen) {
    for (const auto& [unit, order] : orders_.units) report.units.emplace(unit, fail(seen.error()));
    return report;
  }
  report = keeper_.report(sight_, read_now().mono);
  check_gate(report);
  return report;
}

Status HostKeeper::consider(const std::function<void(Step&)>& work) {
  sight_.forget_answers();
  sight_.memory = stored_;
  Status seen = read();
  for (bool asks = true; seen && asks;) {
    Step step(sight_, read_now());
    work(step);
    asks = step.asks();
    if (asks) seen = perform(std::get<Look>(std::move(step).finish().back()));
  }
  return seen;
}

Result<std::string> HostKeeper::describe(const HostUnit& unit,
                                         const std::set<std::string>& projects) {
  const auto root = orders_.units.empty() ? docker_.engine.root_dir() : orders_.docker_root;
  if (!root) return fail(root.error());
  RehearsalRequest request{unit.name, unit.excluded};
  for (const std::string& name : projects) request.projects[name];
  const Status seen =
      consider([&](Step& step) { (void)keeper_.survey(step, unit, *root, &request); });
  if (!seen) return fail(seen.error());
  return to_json(std::move(request));
}

Result<PlanVerdict> HostKeeper::judge(const HostOrders& orders, const RehearsalRequest& request) {
  // Without a unit, nobody follows Docker's events.
  docker_.note({.all = orders.units.empty()});
  PlanVerdict out;
  const Status seen = consider([&](Step& step) { out = plan_verdict(step, orders, request); });
  if (!seen) return fail(seen.error());
  return out;
}

void HostKeeper::clean_up() const {
  remove_canary(docker_.engine);
}

void HostKeeper::note(const TrialAnswers& answers) {
  sight_.trials.note(answers, read_now().mono);
}

Result<UnitCandidates> HostKeeper::look(const HostUnit& unit) {
  docker_.note({.all = true});
  const auto root = docker_.engine.root_dir();
  if (!root) return fail(root.error());
  std::optional<UnitCandidates> found;
  if (Status seen = consider([&](Step& step) { found = keeper_.survey(step, unit, *root); }); !seen)
    return fail(seen.error());
  for (const auto& [id, bytes] : docker_.layer_sizes())
    if (const Inspected* one = sight_.docker.find(id);
        one != nullptr && bytes >= kNotableLayer && found->contains(one->project) &&
        found->at(one->project).summary.containers.contains(one->name))
      found->at(one->project).unmounted[one->name] = bytes;
  for (auto& [name, candidate] : *found)
    for (const UnitImage& image : candidate.summary.images)
      if (const std::string fix = docker_.export_fix(image); !fix.empty())
        candidate.caveats.insert({Caveat::Kind::kPartialImage, image.name, fix});
  return std::move(*found);
}

}  // namespace kith::protected_host
