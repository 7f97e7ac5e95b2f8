#include "state/service_spec.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <utility>

#include "base/json.h"
#include "state/daily_labels.h"
#include "state/host_paths.h"
#include "state/image_pin.h"
#include "state/in_place.h"
#include "state/ingress.h"
#include "state/json_read.h"
#include "state/network_options.h"
#include "state/run_options.h"
#include "state/schedule_labels.h"
#include "state/shared_writer.h"
#include "state/storage.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr int64_t kMaxNumber = std::numeric_limits<int64_t>::max();
constexpr size_t kMaxServiceName = 63;

template <class T, size_t kCount>
void read_word(const Value& from, T& out,
               const std::array<std::pair<std::string_view, T>, kCount>& words) {
  std::string word;
  if (!from.read(word) || word.empty()) return;
  std::string all;
  for (const auto& [name, value] : words) {
    if (word == name) {
      out = value;
      return;
    }
    all += (all.empty() ? "" : ", ") + std::string(name);
  }
  from.refuse("must be one of " + all);
}

/// Docker writes durations as nanoseconds.
bool read_duration(const Value& from, Duration& out) {
  int64_t ns = 0;
  if (!from.read_number(ns, 0, kMaxNumber)) return false;
  out = Duration(ns);
  return true;
}

void read_name(const Value& from, std::string& out) {
  const auto alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  if (!from.read(out)) return from.refuse("a service needs a name");
  // swarmkit's rule
  const bool good = !out.empty() && out.size() <= kMaxServiceName && alphanumeric(out.front()) &&
                    alphanumeric(out.back()) && std::all_of(out.begin(), out.end(), [&](char c) {
                      return alphanumeric(c) || c == '-' || c == '_';
                    });
  if (!good)
    from.refuse("name must be valid as a DNS name component: letters, digits, - and _, at most 63");
}

void read_mode(const Value& mode, ServiceSpec& spec) {
  const Value replicated = mode["Replicated"];
  const Value job = mode["ReplicatedJob"];
  const bool global = mode["Global"].present();
  const bool global_job = mode["GlobalJob"].present();
  if (replicated.present() + job.present() + global + global_job > 1)
    return mode.refuse("must name one mode");
  if (global) spec.mode = ServiceMode::kGlobal;
  if (global_job) spec.mode = ServiceMode::kGlobalJob;
  if (replicated.present()) replicated["Replicas"].read_number(spec.replicas, 0, kMaxReplicas);
  if (job.present()) {
    spec.mode = ServiceMode::kReplicatedJob;
    job["MaxConcurrent"].read_number(spec.max_concurrent, 0, kMaxReplicas);
    spec.replicas = spec.max_concurrent;
    job["TotalCompletions"].read_number(spec.replicas, 0, kMaxReplicas);
  }
}

void read_resources(const Value& from, Resources& out) {
  from["NanoCPUs"].read_number(out.nano_cpus, 0, kMaxNumber);
  from["MemoryBytes"].read_number(out.memory_bytes, 0, kMaxNumber);
}

/// Zero of a kind asks for nothing.
void read_generic(const Value& from, GenericCounts& out) {
  GenericResources named;
  from.for_each([&](const Value& one) {
    std::string kind;
    if (const Value asked = one["NamedResourceSpec"];
        asked.present() && !one["DiscreteResourceSpec"].present()) {
      std::string name;
      asked["Kind"].read(kind);
      asked["Value"].read(name);
      named.push_back(kind + "=" + name);
      if (kind.empty() || name.empty() || parse_generic_resource(named.back()).number)
        one.refuse("must have a kind, and a name that is not a number");
      return;
    }
    const Value asked = one["DiscreteResourceSpec"];
    int64_t count = 0;
    asked["Kind"].read(kind);
    asked["Value"].read_number(count, 0, kMaxNumber);
    if (kind.empty()) one.refuse("must name a kind and how many of it");
    if (count > 0 && !out.emplace(kind, count).second) one.refuse("names a kind a second time");
  });
  for (const std::string& written : named) {
    if (!out.emplace(written, 1).second) from.refuse("names " + written + " a second time");
    int64_t& count = out[parse_generic_resource(written).kind];
    count += count < kMaxNumber ? 1 : 0;
  }
  if (out.size() > kMaxGenericKinds)
    from.refuse("may name at most " + std::to_string(kMaxGenericKinds) + " kinds");
}

void read_restart(const Value& from, RestartPolicy& out) {
  read_word<RestartCondition, 3>(from["Condition"], out.condition,
                                 {{{"none", RestartCondition::kNone},
                                   {"on-failure", RestartCondition::kOnFailure},
                                   {"any", RestartCondition::kAny}}});
  read_duration(from["Delay"], out.delay);
  from["MaxAttempts"].read_number(out.max_attempts, 0, kMaxNumber);
  read_duration(from["Window"], out.window);
}

void read_update(const Value& from, UpdateConfig& out) {
  if (!from.present()) return;
  from["Parallelism"].read_number(out.parallelism, 0, kMaxNumber);
  read_duration(from["Delay"], out.delay);
  Duration monitor{};
  if (read_duration(from["Monitor"], monitor) && monitor > Duration{}) out.monitor = monitor;
  read_word<FailureAction, 3>(from["FailureAction"], out.on_failure,
                              {{{"pause", FailureAction::kPause},
                                {"continue", FailureAction::kContinue},
                                {"rollback", FailureAction::kRollback}}});
  double ratio = 0;
  const Value max_ratio = from["MaxFailureRatio"];
  if (max_ratio.read_double(ratio)) {
    if (!(ratio >= 0 && ratio <= 1))
      max_ratio.refuse("must be from 0 to 1");
    else
      out.max_failure_ppm = static_cast<uint64_t>(ratio * 1e6 + 0.5);
  }
  read_word<bool, 2>(from["Order"], out.start_first,
                     {{{"stop-first", false}, {"start-first", true}}});
}

void read_placement(const Value& from, ServiceSpec& spec) {
  from["Constraints"].for_each([&](const Value& constraint) {
    std::string text;
    if (constraint.read(text)) spec.constraints.push_back(std::move(text));
  });
  from["Platforms"].for_each([&](const Value& of_image) {
    Platform platform;
    of_image["OS"].read(platform.os);
    of_image["Architecture"].read(platform.architecture);
    spec.platforms.push_back(std::move(platform));
  });
  from["Preferences"].for_each([&](const Value& preference) {
    std::string descriptor;
    if (preference["Spread"]["SpreadDescriptor"].read(descriptor))
      spec.spread_preferences.push_back(std::move(descriptor));
  });
  from["MaxReplicas"].read_number(spec.max_replicas_per_node, 0, kMaxReplicas);
}

void read_port(const Value& from, std::vector<PortSpec>& out) {
  PortSpec port;
  read_word<std::string, 3>(from["Protocol"], port.protocol,
                            {{{"tcp", "tcp"}, {"udp", "udp"}, {"sctp", "sctp"}}});
  if (!from["TargetPort"].read_number(port.target, 1, 65535))
    from["TargetPort"].refuse("a port needs its target");
  from["PublishedPort"].read_number(port.published, 0, 65535);
  read_word<bool, 2>(from["PublishMode"], port.host_mode, {{{"ingress", false}, {"host", true}}});
  if (port.published != 0 && !port.host_mode)
    from[kPortCountField].read_number(port.count, 1, 65536 - std::max(port.target, port.published));
  out.push_back(std::move(port));
}

void read_data(const Value& from, DataKind kind, std::vector<DataRef>& out) {
  DataRef ref;
  ref.kind = kind;
  const bool secret = kind == DataKind::kSecret;
  from[secret ? "SecretID" : "ConfigID"].read(ref.id);
  from[secret ? "SecretName" : "ConfigName"].read(ref.name);
  const Value file = from["File"];
  file["Name"].read(ref.target);
  // Docker's clients write the owner as text.
  for (const auto& [key, to] : {std::pair("UID", &ref.uid), std::pair("GID", &ref.gid)}) {
    std::string text;
    if (!file[key].present() || !file[key].read(text)) continue;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *to);
    if (!text.empty() && (error != std::errc() || end != text.data() + text.size()))
      file[key].refuse("must be a number");
  }
  file["Mode"].read_number(ref.mode, 0, 0777);
  if (ref.target.empty()) ref.target = ref.name;
  out.push_back(std::move(ref));
}

void read_network(const Value& from, std::vector<NetworkRef>& out) {
  NetworkRef network;
  from["Target"].read(network.target);
  from["Aliases"].for_each([&](const Value& alias) {
    std::string text;
    if (alias.read(text)) network.aliases.push_back(std::move(text));
  });
  network.address = fixed_address_of(from);
  if (!network.target.empty()) out.push_back(std::move(network));
}

void read_mount(const Value& from, std::vector<MountSpec>& out) {
  MountSpec mount;
  mount.type = "volume";
  from["Type"].read(mount.type);
  from["Source"].read(mount.source);
  from["Target"].read(mount.target);
  from["ReadOnly"].read(mount.read_only);
  // An earlier kith stored this field unchecked, so a bad value must not make the spec unreadable.
  Fault ignored;
  Value(from.json(), "", ignored)["BindOptions"]["CreateMountpoint"].read(mount.create);
  const Value driver = from["VolumeOptions"]["DriverConfig"];
  driver["Name"].read(mount.driver);
  driver["Options"].read(mount.driver_options);
  out.push_back(std::move(mount));
}

bool below(std::string_view path, std::string_view directory) {
  return path == directory || (path.size() > directory.size() && path.starts_with(directory) &&
                               path[directory.size()] == '/');
}

void read_failover(const Value& labels, ServiceSpec& spec) {
  spec.failover = default_failover(spec);
  // Label keys are taken as they are written, unlike Docker's own fields.
  constexpr const char* kLabel = "io.kith.failover";
  if (!labels.present() || !labels.json()->is_object() || !labels.json()->contains(kLabel)) return;
  read_word<Failover, 4>(labels[kLabel], spec.failover,
                         {{{"eager", Failover::kEager},
                           {"pinned", Failover::kPinned},
                           {"manual", Failover::kManual},
                           {"majority", Failover::kMajority}}});
}

/// kith's own labels of a service.
void read_own_labels(const Value& labels, ServiceSpec& spec) {
  if (!labels.present() || !labels.json()->is_object()) return;
  constexpr const char* kDeadline = "io.kith.progress-deadline";
  constexpr const char* kPull = "io.kith.pull";
  std::string text;
  if (labels.json()->contains(kDeadline) && labels[kDeadline].read(text)) {
    const auto deadline = duration_from(text);
    if (deadline && *deadline > Duration{})
      spec.progress_deadline = *deadline;
    else
      labels[kDeadline].refuse("must be a time such as 90s or 10m");
  }
  if (labels.json()->contains(kRebalanceLabel))
    read_word<bool, 2>(labels[kRebalanceLabel], spec.rebalanced,
                       {{{"auto", true}, {"manual", false}}});
  if (labels.json()->contains(kPriorityLabel) && labels[kPriorityLabel].read(text)) {
    const char* const end = text.data() + text.size();
    const auto read = std::from_chars(text.data(), end, spec.priority);
    if (read.ec != std::errc{} || read.ptr != end || spec.priority > kMaxPriority ||
        spec.priority < -kMaxPriority)
      labels[kPriorityLabel].refuse(
          "'" + text +
          "' is not a whole number of up to 1000000000. Use 10, for example, for a service that "
          "is more important than the others, or -10 for one that is less so");
  }
  bool unless_completed = false;
  if (labels.json()->contains(kRestartLabel))
    read_word<bool, 1>(labels[kRestartLabel], unless_completed, {{{"unless-completed", true}}});
  if (unless_completed && spec.restart.condition != RestartCondition::kNone) {
    spec.restart.condition = RestartCondition::kOnFailure;
    spec.restart.resumes = true;
  }
  bool always = false;  // the engine's part of the spec says it again
  if (labels.json()->contains(kPull))
    read_word<bool, 2>(labels[kPull], always, {{{"always", true}, {"missing", false}}});
}

/// `NAME[:CONDITION],...`. Older agents accept any value, so none may make the spec unreadable.
void read_dependencies(ServiceSpec& spec) {
  const auto label = spec.labels.find("kith.depends-on");
  if (label == spec.labels.end()) return;
  std::string_view rest = label->second;
  while (!rest.empty() && spec.dependencies.size() < kMaxDependencies) {
    const std::string_view entry = rest.substr(0, rest.find(','));
    rest.remove_prefix(std::min(rest.size(), entry.size() + 1));
    Dependency& on = spec.dependencies.emplace_back();
    on.service = entry.substr(0, entry.find(':'));
    if (entry.ends_with(":healthy")) on.until = Dependency::Until::kHealthy;
    if (entry.ends_with(":completed")) on.until = Dependency::Until::kCompleted;
  }
}

/// The entries between its commas, without blanks around them. The API checks them.
std::vector<std::string> label_entries(const ServiceSpec& spec, const char* name) {
  const auto label = spec.labels.find(name);
  if (label == spec.labels.end()) return {};
  std::vector<std::string> out;
  const std::string_view text = label->second;
  for (size_t at = 0; at <= text.size() && out.size() <= kMaxWishes;) {
    std::string_view entry = text.substr(at, text.find(',', at) - at);
    at += entry.size() + 1;
    entry.remove_prefix(std::min(entry.size(), entry.find_first_not_of(' ')));
    out.emplace_back(entry.substr(0, entry.find_last_not_of(' ') + 1));
  }
  return out;
}

void read_stop_timeout(ServiceSpec& spec) {
  const auto label = spec.labels.find(kStopTimeoutLabel);
  if (label != spec.labels.end() &&
      (spec.replicas == 0 || std::ranges::count(spec.constraints, kStoppedConstraint) != 0))
    spec.stop_grace = duration_from(label->second).value_or(spec.stop_grace);
}

/// Older agents accept any label of a container, so none may make the spec unreadable.
void read_schedule(const Value& container, ServiceSpec& spec) {
  Fault ignored;
  std::map<std::string, std::string> labels;
  Value(container.json(), "", ignored)["Labels"].read(labels);
  for (const auto& [name, field] : kScheduleLabels)
    spec.schedule.*field = spec.labels.contains(name) ? spec.labels.at(name) : labels[name];
  if (is_scheduled(spec)) spec.restart = {.condition = RestartCondition::kNone, .resumes = true};
}

/// Whether a field of a task's template means the same when it is left out.
bool is_default(const std::string& key, const Json& value) {
  if (value.is_structured()) return value.empty();
  if (key == "StopGracePeriod") return value == ServiceSpec{}.stop_grace.count();
  if (key == "Delay") return value == RestartPolicy{}.delay.count();
  if (value.is_number())
    return value == 0 && key != "Mode" && key != "SwapBytes" && key != "MemorySwappiness";
  if (value.is_boolean()) return value == false && key != "Init";
  return value == "" || (key == "Isolation" && value == "default") ||
         (key == "Condition" && value == "any");
}

/// Drops what says nothing: clients differ in whether they write it.
void prune(Json& json, bool holds_data = false) {
  constexpr std::array<std::string_view, 5> kMaps = {"Labels", "DriverOpts", "Options", "Sysctls",
                                                     "RunOptions"};
  if (json.is_array())
    for (Json& element : json) prune(element);
  if (!json.is_object()) return;
  // Swarm writes this propagation only there. Elsewhere it changes how Docker's own folder is
  // bound.
  if (json.value("NonRecursive", Json()) == true && json.value("Propagation", Json()) == "rprivate")
    json.erase("Propagation");
  for (auto at = json.begin(); at != json.end();) {
    prune(*at, std::ranges::count(kMaps, at.key()) != 0);
    if (at->is_null() || (!holds_data && is_default(at.key(), *at)))
      at = json.erase(at);
    else
      ++at;
  }
}

void erase_field(Json& object, std::string_view name) {
  Fault fault;
  const Value field = Value(&object, "", fault)[name];
  if (!field.present()) return;
  for (auto at = object.begin(); at != object.end(); ++at) {
    if (&*at == field.json()) {
      object.erase(at);
      return;
    }
  }
}

}  // namespace

bool ties_to_host(const MountSpec& mount) {
  if (mount.type == "bind") {
    if (mount.read_only || mount.source == "/var/run/docker.sock") return false;
    constexpr std::array<std::string_view, 4> kTheHostsOwn = {"/proc", "/sys", "/dev", "/run"};
    return std::none_of(kTheHostsOwn.begin(), kTheHostsOwn.end(),
                        [&](std::string_view directory) { return below(mount.source, directory); });
  }
  // An anonymous volume does not pin its slot: on another host the slot gets another one.
  if (mount.type != "volume" || mount.source.empty()) return false;
  if (!mount.driver.empty() && mount.driver != "local") return false;
  const auto type = mount.driver_options.find("type");
  if (type == mount.driver_options.end()) return true;
  return !type->second.starts_with("nfs") && type->second != "cifs";
}

bool is_host_data(const MountSpec& mount) {
  const std::string path = mount.type == "bind" ? clean_path(mount.source) : "";
  const bool of_system = path.starts_with("/etc/") || path.starts_with("/var/run/") ||
                         path_within(path, "/lib/modules") ||
                         path_within(path, "/usr/share/zoneinfo");
  return ties_to_host(mount) && !path.ends_with(".sock") && !(of_system && system_path(path));
}

bool is_plain_single(const ServiceSpec& spec) {
  return spec.mode == ServiceMode::kReplicated && spec.replicas < 2 && !is_scheduled(spec) &&
         !spec.labels.contains("io.kith.failover") && !spec.labels.contains(kOneOffLabel);
}

bool answers_on_its_host(const ServiceSpec& spec) {
  return std::ranges::any_of(spec.ports, &PortSpec::host_mode) ||
         std::ranges::any_of(spec.networks, [](const NetworkRef& network) {
           return !is_docker_id(network.target) && network.target != "bridge";
         });
}

bool is_shared_volume(const MountSpec& mount) {
  const auto type = mount.driver_options.find("type");
  return mount.type == "volume" && !mount.source.empty() &&
         (shared_volume(mount.driver, mount.driver_options) ||
          (type != mount.driver_options.end() && network_file_system(type->second)));
}

bool writes_shared_volume(const ServiceSpec& spec) {
  return std::ranges::any_of(spec.mounts, [](const MountSpec& mount) {
    return !mount.read_only && is_shared_volume(mount);
  });
}

Failover default_failover(const ServiceSpec& spec) {
  if (is_job(spec)) return Failover::kEager;  // every slot is to complete, on whatever host
  if (const auto shared = spec.labels.find(kSwarmSharedLabel);
      shared != spec.labels.end() && spec.replicas > 1 &&
      shared->second == std::to_string(tying_mounts(spec)))
    return Failover::kEager;
  if (std::ranges::any_of(spec.mounts, is_host_data)) return Failover::kPinned;
  return is_plain_single(spec) && writes_shared_volume(spec) ? Failover::kManual : Failover::kEager;
}

std::optional<Duration> duration_from(std::string_view text) {
  constexpr std::array<std::pair<std::string_view, Duration>, 4> kUnits = {
      {{"ms", std::chrono::milliseconds(1)},
       {"h", std::chrono::hours(1)},
       {"m", std::chrono::minutes(1)},
       {"s", std::chrono::seconds(1)}}};
  constexpr uint32_t kMost = 1'000'000;
  Duration sum{};
  if (text.empty()) return std::nullopt;
  while (!text.empty()) {
    uint32_t count = 0;
    const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), count);
    if (error != std::errc{} || count > kMost) return std::nullopt;
    text.remove_prefix(static_cast<size_t>(stop - text.data()));
    const auto unit = std::find_if(kUnits.begin(), kUnits.end(),
                                   [&](const auto& one) { return text.starts_with(one.first); });
    if (unit == kUnits.end()) return std::nullopt;
    text.remove_prefix(unit->first.size());
    sum += count * unit->second;
  }
  return sum;
}

Result<ServiceSpec> parse_service_spec(std::string_view json) {
  const std::optional<Json> parsed = parse_object(json);
  if (!parsed) return fail(ErrorCode::kInvalid, "service spec: not a JSON object");
  Fault fault;
  const Value root(&*parsed, "", fault);
  ServiceSpec spec;
  read_name(root["Name"], spec.name);
  const Value labels = root["Labels"];
  labels.read(spec.labels);
  read_mode(root["Mode"], spec);
  const Value task = root["TaskTemplate"];
  const Value container = task["ContainerSpec"];
  const Value image = container["Image"];
  image.read(spec.image);
  if (spec.image.empty()) image.refuse("a service needs an image");
  container["Mounts"].for_each([&](const Value& mount) { read_mount(mount, spec.mounts); });
  container["Secrets"].for_each(
      [&](const Value& one) { read_data(one, DataKind::kSecret, spec.data); });
  container["Configs"].for_each(
      [&](const Value& one) { read_data(one, DataKind::kConfig, spec.data); });
  read_duration(container["StopGracePeriod"], spec.stop_grace);
  read_resources(task["Resources"]["Reservations"], spec.reservations);
  read_generic(task["Resources"]["Reservations"]["GenericResources"], spec.reservations.generic);
  read_resources(task["Resources"]["Limits"], spec.limits);
  read_restart(task["RestartPolicy"], spec.restart);
  // Swarm takes `any` for a job, and does not run again what has completed.
  if (is_job(spec) && spec.restart.condition == RestartCondition::kAny)
    spec.restart.condition = RestartCondition::kOnFailure;
  read_placement(task["Placement"], spec);
  read_update(root["UpdateConfig"], spec.update);
  read_update(root["RollbackConfig"], spec.rollback);
  // Where older clients put them is looked at if the newer place is empty, as swarmkit does.
  for (const Value& networks : {task["Networks"], root["Networks"]})
    if (spec.networks.empty())
      networks.for_each([&](const Value& network) { read_network(network, spec.networks); });
  read_word<bool, 2>(root["EndpointSpec"]["Mode"], spec.dnsrr, {{{"vip", false}, {"dnsrr", true}}});
  root["EndpointSpec"]["Ports"].for_each([&](const Value& port) { read_port(port, spec.ports); });
  if (uses_ingress(spec)) spec.networks.push_back({std::string(kIngressId), {}});
  for (const NetworkRef& network : spec.networks)
    if (is_docker_id(network.target)) spec.overlay = OverlayUse::kPlain;
  // The only replica would lose its connections and its memory for the sake of balance.
  // Swarm never rebalances, so clients may rely on the hosts that have its ports.
  spec.rebalanced =
      spec.replicas != 1 && !(spec.labels.contains(kSwarmIdLabel) && answers_on_its_host(spec));
  read_own_labels(labels, spec);
  read_dependencies(spec);
  spec.prefer = label_entries(spec, kPreferLabel);
  spec.apart = label_entries(spec, kApartLabel);
  spec.uses_devices =
      spec.labels.contains("io.kith.gpus") || spec.labels.contains("io.kith.device-requests");
  if (auto unit = host_unit_in(spec.labels))
    spec.unit = std::make_shared<const HostUnit>(std::move(*unit));
  read_stop_timeout(spec);
  read_schedule(container, spec);
  read_failover(labels, spec);
  read_network_options(root, spec);
  if (fault.any()) return fail(ErrorCode::kInvalid, fault.message);
  return spec;
}

std::map<std::string, std::string> variables_of(std::string_view spec_json) {
  std::map<std::string, std::string> out;
  const std::optional<Json> json = parse_object(spec_json);
  Fault ignored;
  const Value root(json ? &*json : nullptr, "", ignored);
  root["TaskTemplate"]["ContainerSpec"]["Env"].for_each([&](const Value& one) {
    std::string text;
    one.read(text);
    if (const size_t equals = text.find('='); equals != text.npos)
      out.emplace(text.substr(0, equals), text.substr(equals + 1));
  });
  return out;
}

Result<std::string> task_template_of(std::string_view spec_json) {
  const std::optional<Json> parsed = parse_object(spec_json);
  if (!parsed) return fail(ErrorCode::kInvalid, "service spec: not a JSON object");
  Fault fault;
  const Value root(&*parsed, "", fault);
  const Value task = root["TaskTemplate"];
  Json result = Json::object();
  if (task.present() && task.json()->is_object()) {
    Json kept = *task.json();
    erase_field(kept, "Placement");
    uint64_t force = 0;
    if (Value(&kept, "", fault)["ForceUpdate"].read_number(force, 0, kMaxNumber) && force == 0)
      erase_field(kept, "ForceUpdate");
    result["TaskTemplate"] = std::move(kept);
  }
  Json host_ports = Json::array();
  root["EndpointSpec"]["Ports"].for_each([&](const Value& port) {
    std::string mode;
    if (port["PublishMode"].read(mode) && mode == "host")
      host_ports.push_back(*port.json());
    else
      result["Ingress"] = true;  // a network of its containers, whatever the port
  });
  std::map<std::string, std::string> labels;
  root["Labels"].read(labels);
  if (fault.any()) return fail(ErrorCode::kInvalid, fault.message);
  if (!host_ports.empty() && labels.contains(kPortAddressesLabel))
    result["HostAddresses"] = labels[kPortAddressesLabel];
  if (!host_ports.empty() && labels.contains(kPortFamiliesLabel))
    if (const auto spec = parse_service_spec(dump_sorted(*root.json())))
      for (const PortSpec& port : spec->ports)
        if (port.host_mode && std::ranges::any_of(port.addresses, is_wildcard_address))
          result["HostFamilies"].push_back(
              Json::array({port.published, port.protocol, port.addresses}));
  result["HostPorts"] = std::move(host_ports);
  for (const auto& [name, value] : labels)
    if (shapes_container(name)) result["RunOptions"][name] = value;
  if (labels["io.kith.failover"] == "majority" && !labels.contains(kInPlaceLabel))
    result["Leased"] = true;  // it mounts a gate
  if (const auto pin = image_pin_of(spec_json);
      pin && !pin->pending() && !pin->adopted && root[kImagePinField].present())
    result["Image"] = pin->key;
  prune(result);
  return dump_sorted(result);
}

}  // namespace kith
