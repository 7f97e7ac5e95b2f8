#include "engine/docker/container_spec.h"

#include <algorithm>
#include <set>
#include <sstream>
#include <utility>

#include "base/bytes.h"
#include "base/json.h"
#include "engine/task_data.h"
#include "state/copies.h"
#include "state/daily_labels.h"
#include "state/engine_options.h"
#include "state/host_name.h"
#include "state/network_options.h"
#include "state/protection.h"
#include "state/run_options.h"
#include "state/service_spec.h"

namespace kith {
namespace {

bool filled(const Json& value) {
  return !value.is_null() && !value.empty();
}

void copy(const Json& from, const char* key, Json& to, const char* as) {
  if (const Json& value = at(from, key); filled(value)) to[as] = value;
}

std::map<std::string, std::string> service_labels(const Json& spec) {
  std::map<std::string, std::string> out;
  if (const Json& labels = at(spec, "Labels"); labels.is_object())
    for (const auto& [key, value] : labels.items()) out[key] = text(value);
  return out;
}

Status expand_templates(Json& container, const TemplateScope& scope) {
  Status out;
  each_template(container, [&](const std::string& what, std::string& written) {
    if (auto expanded = expand_template(written, scope, kMaxExpandedText))
      written = std::move(*expanded);
    else if (out)
      out = fail(ErrorCode::kInvalid, "expanding " + what + " failed: " + expanded.error().message);
  });
  return out;
}

Json labels_of(const StartTask& task, const Json& container) {
  Json labels = at(container, "Labels").is_object() ? at(container, "Labels") : Json::object();
  labels["com.docker.swarm.service.id"] = task.service_id;
  labels["com.docker.swarm.service.name"] = task.slot.service;
  labels["com.docker.swarm.task"] = "";
  labels["com.docker.swarm.task.id"] = task.task_id;
  labels["com.docker.swarm.task.name"] = container_name(task);
  labels["com.docker.swarm.node.id"] = task.node.docker_id();
  labels[kTaskLabel] = task.task_id;
  labels[kServiceLabel] = task.slot.service;
  labels[kSlotLabel] =
      task.slot.node.none() ? std::to_string(task.slot.index) : task.slot.node.hex();
  labels[kServiceIdLabel] = task.service_id;
  labels[kGenerationLabel] = std::to_string(task.generation);
  labels[kTermLabel] = std::to_string(task.term);
  if (!task.moved.empty()) labels[kMovedLabel] = task.moved;
  return labels;
}

/// A bind mount whose directory is made where it is missing: engines before 25 do that only for
/// binds in this form. Empty for what cannot be said in it.
std::string bind_of(const Json& mount) {
  const Json& options = at(mount, "BindOptions");
  if (text(at(mount, "Type")) != "bind" || at(options, "CreateMountpoint") != true) return {};
  const std::string source = text(at(mount, "Source"));
  const std::string target = text(at(mount, "Target"));
  if ((source + target).find(':') != std::string::npos) return {};
  const std::string propagation = text(at(options, "Propagation"));
  return source + ":" + target + (at(mount, "ReadOnly") == true ? ":ro" : ":rw") +
         (propagation.empty() ? "" : "," + propagation);
}

// Swarm keeps hosts as in /etc/hosts (`address name...`), the engine as `name:address`.
void add_hosts(const Json& container, Json& host) {
  for (const Json& line : at(container, "Hosts")) {
    std::istringstream words(text(line));
    std::string address;
    words >> address;
    for (std::string name; words >> name;) host["ExtraHosts"].push_back(name + ":" + address);
  }
}

void add_resources(const Json& spec, Json& host) {
  const Json& resources = at(spec, "Resources");
  const Json& limits = at(resources, "Limits");
  copy(limits, "NanoCPUs", host, "NanoCpus");
  copy(limits, "MemoryBytes", host, "Memory");
  copy(limits, "Pids", host, "PidsLimit");
  copy(at(resources, "Reservations"), "MemoryBytes", host, "MemoryReservation");
  copy(resources, "MemorySwappiness", host, "MemorySwappiness");
  const Json& memory = at(limits, "MemoryBytes");
  const Json& swap = at(resources, "SwapBytes");
  if (!memory.is_number_integer() || !swap.is_number_integer() || memory.get<int64_t>() <= 0)
    return;
  // The engine limits the sum of memory and swap; -1 is unlimited.
  int64_t sum = 0;
  const bool unlimited = swap.get<int64_t>() < 0 ||
                         __builtin_add_overflow(memory.get<int64_t>(), swap.get<int64_t>(), &sum);
  host["MemorySwap"] = unlimited ? -1 : sum;
}

/// `parsed`: the same ports, if any of them is bound to an address.
void add_ports(const Json& spec, const std::vector<PortSpec>& parsed, Json& body) {
  size_t place = 0;
  for (const Json& port : at(at(spec, "EndpointSpec"), "Ports")) {
    std::vector<std::string> addresses = {""};
    if (place < parsed.size() && !parsed[place].addresses.empty())
      addresses = parsed[place].addresses;
    ++place;
    if (text(at(port, "PublishMode")) != "host" || !at(port, "TargetPort").is_number()) continue;
    const std::string protocol = text(at(port, "Protocol"));
    const std::string key = std::to_string(at(port, "TargetPort").get<int>()) + "/" +
                            (protocol.empty() ? "tcp" : protocol);
    const Json& published = at(port, "PublishedPort");
    const int number = published.is_number() ? published.get<int>() : 0;
    body["ExposedPorts"][key] = Json::object();
    for (const std::string& address : addresses)
      body["HostConfig"]["PortBindings"][key].push_back(
          {{"HostIp", address}, {"HostPort", number == 0 ? "" : std::to_string(number)}});
  }
}

/// Overlay networks without aliases: the engine would answer them itself, and only for this host.
Json endpoint_of(const Json& network, const TaskNetwork* overlay) {
  Json endpoint = Json::object();
  if (const Json& options = at(network, "DriverOpts"); options.is_object())
    for (const auto& [key, value] : options.items())
      if (key != kFixedAddressOption) endpoint["DriverOpts"][key] = text(value);
  if (overlay == nullptr) {
    copy(network, "Aliases", endpoint, "Aliases");
    return endpoint;
  }
  endpoint["IPAMConfig"]["IPv4Address"] = overlay->attachment.address.text();
  endpoint["MacAddress"] = overlay->attachment.mac.text();
  return endpoint;
}

void add_networks(const Json& spec, const StartTask& task, ApiVersion api, Json& body,
                  ContainerSpec& out) {
  bool first = true;
  const auto add = [&](const std::string& name, Json endpoint, bool is_overlay) {
    if (std::exchange(first, false)) {
      body["HostConfig"]["NetworkMode"] = name;
      if (is_overlay && needs_container_wide_mac(api)) body["MacAddress"] = endpoint["MacAddress"];
    } else if (!creates_on_several_networks(api)) {
      out.connects.push_back({name, endpoint.dump()});
      return;
    }
    body["NetworkingConfig"]["EndpointsConfig"][name] = std::move(endpoint);
  };
  std::set<std::string> named;
  const Json& of_task = at(at(spec, "TaskTemplate"), "Networks");
  for (const Json& network : filled(of_task) ? of_task : at(spec, "Networks")) {
    const std::string target = text(at(network, "Target"));
    const auto overlay = std::ranges::find_if(
        task.networks, [&](const TaskNetwork& one) { return one.attachment.network == target; });
    const bool is_overlay = overlay != task.networks.end();
    named.insert(target);
    Json endpoint = endpoint_of(network, is_overlay ? &*overlay : nullptr);
    if (const auto given = task.addresses.find(target); given != task.addresses.end())
      endpoint["IPAMConfig"]["IPv4Address"] = given->second.text();
    const auto local = task.local_networks.find(target);
    add(is_overlay                           ? overlay->engine_name
        : local != task.local_networks.end() ? local->second
                                             : target,
        std::move(endpoint), is_overlay);
  }
  for (const TaskNetwork& network : task.networks)  // such as the ingress, which no spec names
    if (!named.contains(network.attachment.network))
      add(network.engine_name, endpoint_of(Json::object(), &network), true);
}

/// As Swarm's executor says it to the engine.
void add_privileges(const Json& privileges, Json& host) {
  const auto add = [&](const std::string& option) { host["SecurityOpt"].push_back(option); };
  if (at(privileges, "NoNewPrivileges") == true) add("no-new-privileges");
  const Json& seccomp = at(privileges, "Seccomp");
  if (text(at(seccomp, "Mode")) == "unconfined") add("seccomp=unconfined");
  if (text(at(seccomp, "Mode")) == "custom")
    if (const auto profile = from_base64(text(at(seccomp, "Profile"))))
      add("seccomp=" + std::string(as_text(*profile)));
  if (text(at(at(privileges, "AppArmor"), "Mode")) == "disabled") add("apparmor=unconfined");
  const Json& selinux = at(privileges, "SELinuxContext");
  if (at(selinux, "Disable") == true) add("label=disable");
  for (const auto& [key, word] :
       {std::pair("User", "user"), {"Role", "role"}, {"Type", "type"}, {"Level", "level"}})
    if (const std::string value = text(at(selinux, key)); !value.empty())
      add("label=" + std::string(word) + ":" + value);
}

/// What Docker's ServiceSpec has no word for.
Status add_run_options(const StartTask& task, const Json& spec, Json& host) {
  const auto options = parse_run_options(service_labels(spec));
  if (!options) return fail(options.error());
  if (options->privileged) host["Privileged"] = true;
  for (const RunOptions::Device& device : options->devices)
    host["Devices"].push_back({{"PathOnHost", device.host},
                               {"PathInContainer", device.container},
                               {"CgroupPermissions", device.permissions}});
  for (const std::string& rule : options->device_cgroup_rules)
    host["DeviceCgroupRules"].push_back(rule);
  for (const std::string& option : options->security_opt)
    if (option == "systempaths=unconfined")  // a word of clients, which the engine does not know
      host.update({{"MaskedPaths", Json::array()}, {"ReadonlyPaths", Json::array()}});
    else
      host["SecurityOpt"].push_back(option);
  if (options->shm_size > 0) host["ShmSize"] = options->shm_size;
  if (!options->cpuset.empty()) host["CpusetCpus"] = options->cpuset;
  if (options->cpu_shares != 0) host["CpuShares"] = options->cpu_shares;
  if (options->memswap_limit != 0) host["MemorySwap"] = options->memswap_limit;
  if (options->mem_swappiness) host["MemorySwappiness"] = *options->mem_swappiness;
  if (!options->pid.empty()) host["PidMode"] = options->pid;
  if (!options->ipc.empty()) host["IpcMode"] = options->ipc;
  for (const auto& [owner, key] : {std::pair(options->network_of, "NetworkMode"),
                                   {options->pid_of, "PidMode"},
                                   {options->ipc_of, "IpcMode"}}) {
    if (owner.empty()) continue;
    const auto container = task.partners.find(owner);
    if (container == task.partners.end())
      return fail(ErrorCode::kUnavailable, "service " + owner + " does not run on this host");
    host[key] = "container:" + container->second;
  }
  if (!options->runtime.empty()) host["Runtime"] = options->runtime;
  if (options->gpus != 0 || !options->gpu_ids.empty()) {
    Json request = {{"Count", options->gpus},
                    {"Capabilities", Json::array({Json::array({"gpu"})})}};
    if (!options->gpu_ids.empty()) request["DeviceIDs"] = options->gpu_ids;
    host["DeviceRequests"].push_back(std::move(request));
  }
  return {};
}

/// As Swarm does: DOCKER_RESOURCE_GPU=UUID1,UUID2, after the service's own variables.
void add_generic(const GenericResources& given, Json& body) {
  if (given.empty()) {
    body["Labels"].erase(std::string(kGenericLabel));  // nobody else's to set
    return;
  }
  body["Labels"][kGenericLabel] = dump(Json(given));
  std::map<std::string, std::string> variables;
  for (const std::string& written : given) {
    const GenericResource one = parse_generic_resource(written);
    std::string& value = variables[one.kind];
    value += (value.empty() ? "" : ",") + one.value;
  }
  for (const auto& [kind, value] : variables) {
    std::string name = "DOCKER_RESOURCE_" + kind;
    for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    body["Env"].push_back(name + "=" + value);
  }
}

/// The engine's own resolver in the container asks there for what it does not know. Whoever answers
/// on one network knows all that the container is on.
void add_resolver(const StartTask& task, Json& host) {
  if (task.networks.empty()) return;
  Json servers = Json::array({task.networks.front().resolver.text()});
  for (const Json& other : at(host, "Dns")) servers.push_back(other);
  host["Dns"] = std::move(servers);
}

Json host_config(const Json& spec, const Json& container) {
  const Json& task = at(spec, "TaskTemplate");
  Json host = {{"RestartPolicy", {{"Name", "no"}}}};
  for (const Json& mount : at(container, "Mounts")) {
    if (!mount.is_object()) continue;
    if (const std::string bind = bind_of(mount); !bind.empty())
      host["Binds"].push_back(bind);
    else
      host["Mounts"].push_back(mount);
  }
  copy(container, "ReadOnly", host, "ReadonlyRootfs");
  copy(container, "Groups", host, "GroupAdd");
  copy(container, "CapabilityAdd", host, "CapAdd");
  copy(container, "CapabilityDrop", host, "CapDrop");
  copy(container, "Sysctls", host, "Sysctls");
  copy(container, "Ulimits", host, "Ulimits");
  copy(container, "Init", host, "Init");
  copy(container, "OomScoreAdj", host, "OomScoreAdj");
  copy(task, "LogDriver", host, "LogConfig");
  if (host.contains("LogConfig")) {  // the same two fields under other names
    const Json driver = host["LogConfig"];
    host["LogConfig"] = {{"Type", text(at(driver, "Name"))}};
    copy(driver, "Options", host["LogConfig"], "Config");
  }
  add_hosts(container, host);
  const Json& dns = at(container, "DNSConfig");
  copy(dns, "Nameservers", host, "Dns");
  copy(dns, "Search", host, "DnsSearch");
  copy(dns, "Options", host, "DnsOptions");
  add_resources(task, host);
  add_privileges(at(container, "Privileges"), host);
  return host;
}

void add_one_off(const Json& labels, Json& body) {
  // The end of its client's input is the end of its own.
  const bool open = at(body, "OpenStdin") == true;
  body.update({{"StdinOnce", open}, {"AttachStdin", open}});
  const Json binds = parse_sorted(text(at(labels, kOneOffBindsLabel)));
  if (binds.is_array())
    for (const Json& bind : binds) body["HostConfig"]["Binds"].push_back(text(bind));
}

/// A container in the namespaces of its host or of another container has their name.
void add_stable_host_name(const StartTask& task, const Json& labels, Json& body) {
  const std::string network = text(at(body["HostConfig"], "NetworkMode"));
  if (task.slot.index == 1 && !body.contains("Hostname") && network != "host" &&
      !network.starts_with("container:") && !body["HostConfig"].contains("UTSMode"))
    copy(labels, kHostNameLabel, body, "Hostname");
}

ContainerSpec image_fields(const Json& spec) {
  ContainerSpec out;
  out.reference = out.image = text(at(at(at(spec, "TaskTemplate"), "ContainerSpec"), "Image"));
  out.registry_auth = text(at(spec, kRegistryAuthField.data()));
  out.pull_always = text(at(at(spec, "Labels"), kPullLabel.data())) == "always";
  return out;
}

}  // namespace

ContainerSpec image_spec(const std::string& spec_json) {
  return image_fields(parse_sorted(spec_json));
}

Result<ContainerSpec> container_spec(const StartTask& task, const std::vector<PlacedFile>& files,
                                     const GenericResources& given, ApiVersion api) {
  const Json spec = parse_sorted(task.spec_json);
  if (!spec.is_object()) return fail(ErrorCode::kInvalid, "the service's spec is not JSON");
  Json container = at(at(spec, "TaskTemplate"), "ContainerSpec");
  ContainerSpec out = image_fields(spec);
  if (out.image.empty()) return fail(ErrorCode::kInvalid, "the service's spec names no image");

  const auto labels = service_labels(spec);
  if (auto expanded = expand_templates(container, start_scope(task, labels)); !expanded)
    return fail(expanded.error());
  Json body = {{"Image", out.image}, {"Labels", labels_of(task, container)}};
  copy(container, "Command", body, "Entrypoint");
  copy(container, "Args", body, "Cmd");
  for (const Json& variable : at(container, "Env")) body["Env"].push_back(text(variable));
  add_generic(given, body);
  if (const std::string name = text(at(container, "Hostname")); !name.empty())
    body["Hostname"] = name;
  copy(container, "User", body, "User");
  copy(container, "Dir", body, "WorkingDir");
  copy(container, "TTY", body, "Tty");
  copy(container, "OpenStdin", body, "OpenStdin");
  copy(container, "StopSignal", body, "StopSignal");
  copy(container, "Healthcheck", body, "Healthcheck");
  if (const Json& grace = at(container, "StopGracePeriod"); grace.is_number_integer())
    body["StopTimeout"] = (grace.get<int64_t>() + 999'999'999) / 1'000'000'000;
  body["HostConfig"] = host_config(spec, container);
  // Docker refuses a limit above its host's cores, and all of them is what such a limit allows.
  if (const Json& cpus = at(body["HostConfig"], "NanoCpus");
      task.host_nano_cpus > 0 && cpus.is_number() && cpus > task.host_nano_cpus)
    body["HostConfig"]["NanoCpus"] = task.host_nano_cpus;
  if (auto added = add_run_options(task, spec, body["HostConfig"]); !added)
    return fail(added.error());
  for (const PlacedFile& file : files)
    body["HostConfig"]["Mounts"].push_back(
        {{"Type", "bind"}, {"Source", file.source}, {"Target", file.target}, {"ReadOnly", true}});
  Result<ServiceSpec> bound;
  if (labels.contains(kPortAddressesLabel) || labels.contains(kPortFamiliesLabel))
    bound = parse_service_spec(task.spec_json);
  if (!bound) return fail(bound.error());
  add_ports(spec, bound->ports, body);
  add_networks(spec, task, api, body, out);
  add_resolver(task, body["HostConfig"]);
  out.one_off = labels.contains(kOneOffLabel);
  if (out.one_off) add_one_off(at(spec, "Labels"), body);
  if (auto set = apply_engine_options(labels, body); !set) return fail(set.error());
  add_stable_host_name(task, at(spec, "Labels"), body);
  out.sole_writer =
      !out.one_off && body["Labels"].contains(kStackNameLabel) && filled(at(container, "Mounts"));
  out.excluded = coverage_of(labels).value_or(Coverage{}).excluded;
  out.copied = labels.contains(std::string(kCopiesLabel));
  out.body = dump(body);
  return out;
}

void tolerate_copy_rounds(ContainerSpec& spec, const Json& image) {
  constexpr int kDefaultRetries = 3;  // for which 0 stands
  if (!spec.copied) return;
  Json body = parse_sorted(spec.body);
  const Json& own = at(at(body, "Healthcheck"), "Retries");
  const Json& retries = own > 0 ? own : at(at(at(image, "Config"), "Healthcheck"), "Retries");
  if (retries > 0 && retries < kDefaultRetries) body["Healthcheck"]["Retries"] = kDefaultRetries;
  spec.body = dump(body);
}

void use_image(ContainerSpec& spec, std::string reference) {
  Json body = parse_sorted(spec.body);
  spec.reference = std::move(reference);
  body["Image"] = spec.reference;
  body["Labels"][kImageNameLabel] = spec.image;
  spec.body = dump(body);
}

}  // namespace kith
