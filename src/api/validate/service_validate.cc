#include "api/validate/service_validate.h"

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "api/docker/spec_defaults.h"
#include "api/health/manager_socket.h"
#include "api/port_ranges.h"
#include "api/validate/image_reference.h"
#include "api/validate/mode_check.h"
#include "api/validate/posted_json.h"
#include "api/validate/run_options_check.h"
#include "api/validate/spec_keys.h"
#include "api/validate/template_check.h"
#include "base/json.h"
#include "state/image_pin.h"
#include "state/ingress.h"
#include "state/network_options.h"
#include "state/service_spec.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

using Refused = Answer<void>;

constexpr size_t kMaxPosted = 256 * 1024;  // without its ports
constexpr size_t kPortBytes = 128;
constexpr size_t kPortValues = 6;
constexpr size_t kMaxNameLength = 63;
constexpr size_t kMaxMounts = 256;
constexpr int64_t kMaxOomScore = 1000;  // proc_pid_oom_score_adj(5)
constexpr int64_t kMinNanoCpus = 1'000'000;
constexpr double kMinHealthSpan = 1e6;  // nanoseconds
constexpr int64_t kMinMemory = 4 * 1024 * 1024;

tl::unexpected<ApiError> not_yet(const std::string& field, const std::string& words) {
  return refuse(400, field + ": " + words);
}

bool empty(const Json& value) {
  return value.is_null() || value.empty();
}

Refused check_name(const Json& name) {
  if (!name.is_string() || name.get<std::string>().empty())
    return invalid("meta: name must be provided");
  const auto text = name.get<std::string>();
  if (text.size() > kMaxNameLength) return invalid("name must be 63 characters or fewer");
  const auto plain = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  const bool inside = std::all_of(text.begin(), text.end(),
                                  [&](char c) { return plain(c) || c == '-' || c == '_'; });
  if (!inside || !plain(text.front()) || !plain(text.back()))
    return invalid("name must be valid as a DNS name component");
  return {};
}

Refused check_mounts(const Json& mounts) {
  static const std::set<std::string_view> kPropagations = {
      "", "rprivate", "private", "rshared", "shared", "rslave", "slave"};
  if (mounts.is_null()) return {};
  if (!mounts.is_array() || mounts.size() > kMaxMounts)
    return invalid("ContainerSpec: mounts must be a list of at most " + std::to_string(kMaxMounts));
  std::set<std::string> targets;
  for (const Json& mount : mounts) {
    const std::string type = mount.is_object() ? text_of(member(mount, "Type")) : "";
    const std::string target = mount.is_object() ? text_of(member(mount, "Target")) : "";
    if (type != "bind" && type != "volume" && type != "tmpfs")
      return not_yet("ContainerSpec.Mounts.Type",
                     "'" + type + "' is not one of bind, volume, tmpfs");
    if (target.empty()) return invalid("invalid mount target, must not be empty");
    // Docker judges what a template makes of a path.
    if (!target.starts_with('/') && !target.starts_with("{{"))
      return invalid("invalid mount target, must be an absolute path: " + target);
    const std::string source = text_of(member(mount, "Source"));
    if (type == "bind" && !source.starts_with('/') && !source.starts_with("{{"))
      return invalid("invalid bind mount source, must be an absolute path: " + source);
    const std::string propagation =
        text_of(member(kith::field(mount, "BindOptions"), "Propagation"));
    if (!kPropagations.contains(propagation))
      return not_yet(
          "ContainerSpec.Mounts.BindOptions.Propagation",
          "'" + propagation + "' is not one of rprivate, private, rshared, shared, rslave, slave");
    if (!targets.insert(target).second)
      return invalid("ContainerSpec: duplicate mount point: " + target);
  }
  return {};
}

Refused check_health(const Json& health) {
  for (const char* field : {"Interval", "Timeout", "StartPeriod", "StartInterval"})
    if (const Json& span = kith::field(health, field);
        span.is_number() && span != 0 && span.get<double>() < kMinHealthSpan)
      return invalid("ContainerSpec: " + std::string(field) +
                     " in HealthConfig cannot be less than 1ms");
  if (const Json& retries = kith::field(health, "Retries");
      retries.is_number() && retries.get<double>() < 0)
    return invalid("ContainerSpec: Retries in HealthConfig cannot be negative");
  return {};
}

/// Where a container sees a secret's or a config's file.
std::string path_of_data(const std::string& target, bool secret) {
  const std::filesystem::path below = secret ? "/run/secrets" : "/";
  return (below / target).lexically_normal().string();
}

/// Of secrets and configs: what is to be where, and nothing else there.
Refused check_references(const Json& container) {
  std::map<std::string, std::string> targets;
  for (const Json& mount : kith::field(container, "Mounts"))
    targets[std::filesystem::path(text_of(member(mount, "Target"))).lexically_normal().string()] =
        "a mount";
  for (const bool secret : {true, false}) {
    const std::string word = secret ? "secret" : "config";
    for (const Json& one : kith::field(container, secret ? "Secrets" : "Configs")) {
      const std::string id = text_of(member(one, secret ? "SecretID" : "ConfigID"));
      const std::string name = text_of(member(one, secret ? "SecretName" : "ConfigName"));
      const std::string target = text_of(member(kith::field(one, "File"), "Name"));
      if (id.empty() || name.empty() || target.empty())
        return invalid("malformed " + word + " reference: it needs an id, a name and a file");
      const auto [taken, fresh] = targets.emplace(path_of_data(target, secret), name);
      if (!fresh)
        return invalid(word + " references '" + taken->second + "' and '" + name +
                       "' have a conflicting target: '" + target + "'");
    }
  }
  return {};
}

Refused check_container(const Json& container) {
  if (!container.is_object() || text_of(member(container, "Image")).empty())
    return invalid("ContainerSpec: image reference must be provided");
  const std::string image = text_of(member(container, "Image"));
  if (!valid_image_reference(image))
    return invalid("ContainerSpec: \"" + image + "\" is not a valid repository/tag");
  if (auto ok = check_references(container); !ok) return ok;
  const Json& privileges = kith::field(container, "Privileges");
  if (!empty(kith::field(privileges, "CredentialSpec")))
    return not_yet("ContainerSpec.Privileges.CredentialSpec",
                   "applies only to Windows, which kith does not support");
  if (auto ok = check_privileges(privileges); !ok) return ok;
  const Json& oom = kith::field(container, "OomScoreAdj");
  if (!oom.is_null() && (!oom.is_number_integer() || oom < -kMaxOomScore || oom > kMaxOomScore))
    return not_yet("ContainerSpec.OomScoreAdj", oom.dump() + " is not a number from -1000 to 1000");
  if (auto ok = check_health(kith::field(container, "Healthcheck")); !ok) return ok;
  return check_mounts(kith::field(container, "Mounts"));
}

std::string as_cpus(double nanos) {
  char out[32];
  std::snprintf(out, sizeof out, "%g", nanos / 1e9);
  return out;
}

Refused check_swap(const Json& resources) {
  const Json& swappiness = kith::field(resources, "MemorySwappiness");
  if (!swappiness.is_null() && (!swappiness.is_number_integer() || swappiness.get<double>() < -1 ||
                                swappiness.get<double>() > 100))
    return invalid("Resources.MemorySwappiness: " + dump(swappiness) +
                   " is not a number from 0 to 100, or -1 for the default");
  const Json& swap = kith::field(resources, "SwapBytes");
  if (swap.is_null()) return {};
  constexpr double kMaxSwap = 0x1p62;  // leaves room to add the memory limit
  if (!swap.is_number_integer() || swap.get<double>() < -1 || swap.get<double>() > kMaxSwap)
    return invalid("Resources.SwapBytes: " + dump(swap) +
                   " is not a number of bytes, or -1 for unlimited swap");
  if (const Json& limit = kith::field(kith::field(resources, "Limits"), "MemoryBytes");
      limit.is_null() || limit == 0)
    return invalid("memory swap provided, but no memory-limit was set: add --limit-memory");
  return {};
}

Refused check_resources(const Json& resources) {
  if (auto ok = check_swap(resources); !ok) return ok;
  if (!empty(kith::field(kith::field(resources, "Limits"), "GenericResources")))
    return not_yet("Resources.Limits.GenericResources",
                   "these can be reserved, not limited: Resources.Reservations takes them");
  for (const Json& asked : kith::field(kith::field(resources, "Reservations"), "GenericResources"))
    if (kith::field(asked, "DiscreteResourceSpec").is_object() ==
        kith::field(asked, "NamedResourceSpec").is_object())
      return invalid("Resources.Reservations.GenericResources: " + dump(asked) +
                     " must have either a DiscreteResourceSpec or a NamedResourceSpec");
  for (const char* side : {"Limits", "Reservations"}) {
    const Json& one = kith::field(resources, side);
    const Json& cpus = kith::field(one, "NanoCPUs");
    if (cpus.is_number_integer() && cpus.get<int64_t>() != 0 && cpus.get<int64_t>() < kMinNanoCpus)
      return invalid("invalid cpu value " + as_cpus(cpus.get<double>()) +
                     ": Must be at least 0.001");
    const Json& memory = kith::field(one, "MemoryBytes");
    if (memory.is_number_integer() && memory.get<int64_t>() != 0 &&
        memory.get<int64_t>() < kMinMemory)
      return invalid("invalid memory value " + memory.dump() + ": Must be at least 4MiB");
  }
  return {};
}

Refused check_networks(const Json& networks) {
  if (networks.is_null()) return {};
  if (!networks.is_array()) return invalid("networks must be a list");
  for (const Json& network : networks) {
    const std::string target = network.is_object() ? text_of(member(network, "Target")) : "";
    if (target.empty()) return invalid("networks: a target must be provided");
    if (target == "ingress") return refuse(500, "network ingress not found");
    const Json& options = kith::field(network, "DriverOpts");
    if (!options.is_null() &&
        (!options.is_object() || !std::ranges::all_of(options, &Json::is_string)))
      return invalid("Networks.DriverOpts: " + dump(options) +
                     " must be a map from string to string");
    for (const auto& option : options.items())
      if (option.key().starts_with("io.kith.") && option.key() != kFixedAddressOption)
        return not_yet("Networks.DriverOpts",
                       option.key() + ": kith's only option is " + kFixedAddressOption);
  }
  if (networks.size() > kMaxAttachments)
    return invalid("networks: " + std::to_string(networks.size()) + " are named; at most " +
                   std::to_string(kMaxAttachments) + " can be");
  return {};
}

Refused check_task(const Json& task) {
  if (!task.is_object()) return invalid("TaskSpec: missing runtime");
  const std::string runtime = text_of(member(task, "Runtime"));
  if (!runtime.empty() && runtime != "container")
    return not_yet("TaskTemplate.Runtime", "'" + runtime +
                                               "' is not container, which is all that "
                                               "kith runs");
  for (const char* field : {"PluginSpec", "NetworkAttachmentSpec"})
    if (!empty(kith::field(task, field)))
      return not_yet("TaskTemplate." + std::string(field), "kith runs containers only");
  if (auto ok = check_container(kith::field(task, "ContainerSpec")); !ok) return ok;
  if (auto ok = check_resources(kith::field(task, "Resources")); !ok) return ok;
  const Json& delay = kith::field(kith::field(task, "RestartPolicy"), "Delay");
  if (delay.is_number() && delay.get<double>() < 0)
    return invalid("TaskSpec: restart-delay cannot be negative");
  for (const Json& constraint : kith::field(kith::field(task, "Placement"), "Constraints")) {
    const std::string text = constraint.is_string() ? constraint.get<std::string>() : "";
    if (text.find("==") == text.npos && text.find("!=") == text.npos)
      return invalid("constraint expected one operator from ==, !=: " + text);
  }
  return check_networks(kith::field(task, "Networks"));
}

Refused check_update_config(const Json& config) {
  const Json& ratio = kith::field(config, "MaxFailureRatio");
  if (ratio.is_number() && (ratio.get<double>() < 0 || ratio.get<double>() > 1))
    return invalid("TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1");
  for (const char* field : {"Delay", "Monitor"})
    if (kith::field(config, field).is_number() && kith::field(config, field).get<double>() < 0)
      return invalid("TaskSpec: update-" +
                     std::string(field == std::string("Delay") ? "delay" : "monitor") +
                     " cannot be negative");
  return {};
}

Refused check_ports(const Json& endpoint) {
  const Json& ports = kith::field(endpoint, "Ports");
  if (ports.is_null()) return {};
  if (!ports.is_array() || ports.size() > kMaxPortEntries)
    return invalid("EndpointSpec: ports must be a list of at most " +
                   std::to_string(kMaxPortEntries) + "; a range of ingress ports counts as one");
  std::set<std::string> published;
  for (const Json& port : ports) {
    for (const char* field : {"TargetPort", "PublishedPort"})
      if (const Json& value = kith::field(port, field);
          !value.is_null() && (!value.is_number_unsigned() || value.get<uint64_t>() > 65535))
        return invalid("EndpointSpec: " + std::string(field) + " " + value.dump() +
                       " is not a port number");
    const Json& target = kith::field(port, "TargetPort");
    if (target.is_null() || target == 0)
      return invalid("EndpointSpec: a target port must be given");
    const Json& host = kith::field(port, "PublishedPort");
    if (text_of(member(port, "PublishMode")) == "ingress" &&
        text_of(member(endpoint, "Mode")) == "dnsrr")
      return invalid(
          "EndpointSpec: port published with ingress mode can't be used with dnsrr mode");
    const std::string protocol = text_of(member(port, "Protocol"));
    if (protocol != "tcp" && protocol != "udp" && protocol != "sctp")
      return invalid("EndpointSpec: protocol '" + protocol + "' is not one of tcp, udp, sctp");
    if (host.is_null() || host == 0) continue;
    if (!published.insert(host.dump() + "/" + protocol).second)
      return invalid("EndpointSpec: duplicate published ports provided");
  }
  return {};
}

void set_if_blank(Json& object, const char* key, std::string_view value) {
  if (!object.is_object()) return;
  Json& current = object[key];
  if (current.is_null() || current == "") current = value;
}

// In place, before the checks, which then see one shape only.
void normalise(Json& spec) {
  set_default(spec, "Labels", Json::object());
  normalise_mode(spec);
  if (Json& task = spec["TaskTemplate"]; task.is_object()) {
    // Where clients before 1.25 put them.
    if (empty(kith::field(task, "Networks")) && !empty(kith::field(spec, "Networks")))
      task["Networks"] = spec["Networks"];
    spec.erase("Networks");
    set_default(task, "ForceUpdate", 0U);
    set_if_blank(task, "Runtime", "container");
    if (kith::field(kith::field(task, "ContainerSpec"), "Mounts").is_array())
      for (Json& mount : task["ContainerSpec"]["Mounts"]) set_if_blank(mount, "Type", "bind");
  }
  for (const char* key : {"UpdateConfig", "RollbackConfig"}) {
    if (!spec.contains(key)) continue;
    set_if_blank(spec[key], "FailureAction", "pause");
    set_if_blank(spec[key], "Order", "stop-first");
  }
  if (!spec.contains("EndpointSpec")) return;
  Json& endpoint = spec["EndpointSpec"];
  set_if_blank(endpoint, "Mode", "vip");
  if (!endpoint.is_object() || !endpoint.contains("Ports") || !endpoint["Ports"].is_array()) return;
  for (Json& port : endpoint["Ports"]) {
    set_if_blank(port, "Protocol", "tcp");
    set_if_blank(port, "PublishMode", "ingress");
  }
}

Refused check(const Json& spec) {
  if (auto ok = check_name(kith::field(spec, "Name")); !ok) return ok;
  const Json& labels = kith::field(spec, "Labels");
  const bool strings = labels.is_object() && std::all_of(labels.begin(), labels.end(),
                                                         [](auto& l) { return l.is_string(); });
  if (!strings) return invalid("Labels: must be a map from string to string");
  if (auto ok = check_kith_labels(spec); !ok) return ok;
  if (auto ok = check_majority(spec); !ok) return ok;
  if (auto ok = check_mode(spec); !ok) return ok;
  if (auto ok = check_task(kith::field(spec, "TaskTemplate")); !ok) return ok;
  if (auto ok = check_spec_templates(spec); !ok) return ok;
  if (auto ok = check_networks(kith::field(spec, "Networks")); !ok) return ok;
  for (const char* key : {"UpdateConfig", "RollbackConfig"})
    if (auto ok = check_update_config(kith::field(spec, key)); !ok) return ok;
  return check_ports(kith::field(spec, "EndpointSpec"));
}

Refused check_ranges(const std::vector<PortSpec>& ports) {
  size_t count = 0;
  for (size_t i = 0; i < ports.size(); ++i) {
    count += ports[i].count;
    for (size_t j = 0; j < i; ++j)
      if (clash(ports[i], ports[j]))
        return invalid("EndpointSpec: duplicate published ports provided");
  }
  if (count <= kMaxServicePorts) return {};
  return invalid("EndpointSpec: " + std::to_string(count) +
                 " ports are published, and the limit is " + std::to_string(kMaxServicePorts) +
                 "; publish fewer, or use the host's network");
}

size_t ports_posted(std::string_view body) {
  constexpr std::string_view kKey = "\"TargetPort\"";
  size_t count = 0;
  for (size_t at = body.find(kKey); at != body.npos; at = body.find(kKey, at + 1)) ++count;
  return count;
}

Answer<CheckedSpec> check_posted(std::string_view body, std::string_view default_name,
                                 const Json& stored) {
  const size_t ports = ports_posted(body);
  if (body.size() > kMaxPosted + ports * kPortBytes)
    return refuse(400, "the spec is " + std::to_string(body.size()) + " bytes long; at most " +
                           std::to_string(kMaxSpecBytes) + " can be kept");
  const auto posted = parse_json(body, kMaxJsonValues + ports * kPortValues);
  if (!posted) return refuse(400, posted.error().message);
  if (!posted->is_object()) return refuse(400, "invalid JSON: a service spec is an object");
  Json spec = canonical_spec(*posted);
  if (!default_name.empty()) set_if_blank(spec, "Name", default_name);
  remove_implied_values(spec, stored);
  normalise(spec);
  fold_ports(spec);
  if (auto ok = check(spec); !ok) return tl::unexpected(ok.error());
  CheckedSpec out{spec["Name"].get<std::string>(), dump(spec)};
  spec.erase(std::string(kImagePinField));  // it has a limit of its own
  if (dump(spec).size() > kMaxSpecBytes)
    return refuse(400, "the spec is " + std::to_string(out.json.size()) + " bytes long; at most " +
                           std::to_string(kMaxSpecBytes) + " can be kept");
  // What the rest of the cluster will read of it; also the types of all that was not looked at.
  const auto parsed = parse_service_spec(out.json);
  if (!parsed) return refuse(400, parsed.error().message);
  if (auto ok = check_ranges(parsed->ports); !ok) return tl::unexpected(ok.error());
  return out;
}

}  // namespace

Answer<CheckedSpec> check_new_service(std::string_view body, std::string_view default_name) {
  return check_posted(body, default_name, Json());
}

Answer<CheckedSpec> check_service_update(std::string_view body, const ServiceDoc& current) {
  auto checked = check_posted(body, {}, parse_json(current.spec_json).value_or(Json()));
  if (!checked) return checked;
  if (checked->name != current.name)
    return refuse(501, "rpc error: code = Unimplemented desc = renaming services is not supported");
  const auto parsed = parse_service_spec(checked->json);
  if (parsed && parsed->mode != current.spec.mode)
    return refuse(501, "rpc error: code = Unimplemented desc = service mode change is not allowed");
  if (auto kept = with_kept_ports(checked->json, current.spec)) checked->json = std::move(*kept);
  checked->json = with_swarm_labels(with_kept_socket(checked->json, current.spec), current.spec);
  return checked;
}

}  // namespace kith
