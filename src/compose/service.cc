// One service of a stack, as Docker's ServiceSpec.

#include <algorithm>
#include <array>
#include <set>

#include "base/hash.h"
#include "base/ipv4.h"
#include "compose/parts.h"

namespace kith::compose {
namespace {

constexpr size_t kMaxName = 63;  // what Docker takes for a service

const std::vector<std::string>& taken_keys() {
  static const std::vector<std::string> kKeys = split_list(
      "annotations attach blkio_config build cap_add cap_drop cgroup cgroup_parent command "
      "configs container_name cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus "
      "cpuset depends_on deploy develop device_cgroup_rules devices dns dns_opt dns_search "
      "domainname entrypoint env_file environment expose extends external_links extra_hosts gpus "
      "group_add "
      "healthcheck hostname image init ipc label_file labels links logging mem_limit "
      "mem_reservation mem_swappiness memswap_limit network_mode networks oom_kill_disable "
      "oom_score_adj pid pids_limit platform ports privileged profiles pull_policy read_only "
      "restart runtime scale secrets security_opt shm_size stdin_open stop_grace_period "
      "stop_signal storage_opt sysctls tmpfs tty ulimits use_api_socket user userns_mode uts "
      "volumes volumes_from working_dir ",
      ' ');
  return kKeys;
}

struct Untaken {
  const char* key;
  const char* words;
};
constexpr const char* kWindows = "is ignored, because it applies only to Windows containers";
constexpr std::array<Untaken, 5> kPassedOver = {{
    {"cpu_count", "is ignored, because it applies only to Windows containers; use cpus"},
    {"cpu_percent", "is ignored, because it applies only to Windows containers; use cpus"},
    {"credential_spec", kWindows},
    {"isolation", kWindows},
    {"pull_refresh_after", "is ignored, because a tag is resolved once per deployment"},
}};
constexpr std::array<Untaken, 7> kRefused = {{
    {"mac_address", "addresses of tasks are given by the cluster; leave it out"},
    {"models", "kith does not run Docker Model Runner; run the model server as a service"},
    {"post_start", "kith runs no hooks; put the command into the entrypoint"},
    {"pre_start", "kith runs no hooks; make it a service, and wait for it with depends_on"},
    {"pre_stop", "kith runs no hooks; handle the stop signal in the entrypoint"},
    {"provider", "kith runs only containers; give the service an image"},
    {"volume_driver", "belongs under the top-level volumes, as driver"},
}};

void check_keys(const Field& from) {
  std::vector<std::string> known = taken_keys();
  for (const Untaken& one : kPassedOver) {
    known.emplace_back(one.key);
    if (from[one.key].present()) from[one.key].warn(one.words);
  }
  for (const Untaken& one : kRefused) {
    known.emplace_back(one.key);
    if (from[one.key].present()) from[one.key].refuse(one.words);
  }
  from.only(known);
}

void read_depends(const Field& from, StackService& out) {
  const Field depends = from["depends_on"];
  if (depends.is(Node::Kind::kList)) {
    for (const Field& one : depends.list())
      if (auto key = one.text()) out.depends_on[*key] = Condition::kStarted;
    return;
  }
  for (const auto& [key, one] : depends.members()) {
    one.only({"condition", "restart", "required"});
    const auto condition = one["condition"].word(
        {"service_started", "service_healthy", "service_completed_successfully"});
    out.depends_on[key] = !condition || *condition == "service_started" ? Condition::kStarted
                          : *condition == "service_healthy"             ? Condition::kHealthy
                                                                        : Condition::kCompleted;
  }
}

/// `links` and `volumes_from` order the deployment too.
void read_implied_depends(const Field& from, StackService& out) {
  for (const char* key : {"links", "volumes_from"})
    for (const Field& one : from[key].list()) {
      const std::vector<std::string> parts = split_list(one.text_or(""), ':');
      if (!parts.empty()) out.depends_on.emplace(parts.front(), Condition::kStarted);
    }
}

/// Aliases that only this service's containers see.
void read_links(const Field& from, Json& spec) {
  std::string links;
  for (const char* key : {"links", "external_links"})
    for (const Field& one : from[key].list()) {
      const std::vector<std::string> parts = split_list(one.text_or(""), ':');
      if (parts.size() > 1 && parts.back() != parts.front())
        links += (links.empty() ? "" : ",") + parts.front() + ":" + parts.back();
    }
  if (!links.empty()) spec["Labels"]["io.kith.links"] = links;
}

bool joins_namespace(const std::string& mode) {
  return mode.starts_with("service:") || mode.starts_with("container:");
}

/// `network_mode`, `pid` and `ipc` that name another container. It starts first.
void read_namespaces(const Field& services, const Surroundings& around, StackService& out) {
  constexpr std::array kKeys = {"network_mode", "pid", "ipc"};
  const Field from = services[out.key];
  for (size_t i = 0; i < kKeys.size(); ++i) {
    const Field at = from[kKeys[i]];
    std::string mode = at.text_or("");
    if (!joins_namespace(mode)) continue;
    const std::string name = mode.substr(mode.find(':') + 1);
    std::string owner = mode.starts_with("service:") ? name : "";
    for (const auto& [key, other] : services.members())
      if (owner.empty() && other.is(Node::Kind::kMap) &&
          other["container_name"].text_or("") == name)
        owner = key;
    if (name.empty() || owner == out.key)
      at.refuse_value("another service; write service:NAME");
    else if (!owner.empty() && !services[owner].present())
      refuse_undeclared(at, owner, "services", {});
    if (!owner.empty()) {
      mode = "service:" + service_name(around.stack, owner);
      out.depends_on.emplace(owner, Condition::kStarted);
    }
    out.spec["Labels"][kNamespaceLabels[i]] = mode;
  }
  if (!joins_namespace(from["network_mode"].text_or(""))) return;
  for (const char* key : {"ports", "hostname", "dns", "extra_hosts"})
    if (from[key].present() &&
        (from[key].is(Node::Kind::kScalar) || !from[key].node()->items.empty() ||
         !from[key].node()->members.empty()))
      from[key].refuse(
          "cannot be set with this network_mode; move it to the service whose network it uses");
}

Json attachment(const std::string& target, const std::vector<std::string>& aliases) {
  Json out = {{"Target", target}};
  if (!aliases.empty()) out["Aliases"] = aliases;
  return out;
}

bool of_the_host(const std::string& network) {
  return network == "host" || network == "none" || network == "bridge";
}

/// `names`: the service's own.
Json attach(const std::vector<std::string>& names, const std::string& network, const Field& at,
            Surroundings& around) {
  const auto found = around.networks.find(network);
  if (found == around.networks.end()) {
    refuse_undeclared(at, network, "networks", keys_of(around.networks));
    return nullptr;
  }
  around.used_networks.insert(network);
  std::vector<std::string> aliases;
  if (at.is(Node::Kind::kMap)) {
    at.only({"aliases", "priority", "ipv4_address", "ipv6_address", "driver_opts", "gw_priority",
             "interface_name", "link_local_ips", "mac_address"});
    aliases = at["aliases"].texts();
    if (at["ipv6_address"].present())
      at["ipv6_address"].warn("is ignored, because containers get only IPv4 addresses");
    for (const char* fixed : {"mac_address", "link_local_ips"})
      if (at[fixed].present())
        at[fixed].refuse("addresses of tasks are given by the cluster; use the service's name");
    for (const char* ignored : {"driver_opts", "interface_name", "gw_priority", "priority"})
      if (at[ignored].present())
        at[ignored].warn("is ignored, because the cluster sets up the interfaces of tasks");
  }
  if (!of_the_host(found->second.name))
    for (const std::string& name : names)
      if (std::ranges::find(aliases, name) == aliases.end()) aliases.push_back(name);
  Json out = attachment(found->second.name, aliases);
  if (const std::string fixed = at.is(Node::Kind::kMap) ? at["ipv4_address"].text_or("") : "";
      !fixed.empty()) {
    if (!Ipv4::parse(fixed)) at["ipv4_address"].refuse_value("an IPv4 address");
    out["DriverOpts"]["io.kith.ipv4-address"] = fixed;
  }
  return out;
}

/// The key of the network that `network_mode` names: one of the file's, or else an external one.
std::string network_named(const std::string& name, const Field& at, Surroundings& around) {
  for (const auto& [key, network] : around.networks)
    if (network.name == name) return key;
  const std::string key = "network_mode " + name;  // no key of a file has a space
  around.networks[key] = {.key = key, .name = name, .external = true, .body = {}, .at = where(at)};
  return key;
}

}  // namespace

/// Docker's names of services have no dots, end in a letter or digit, and are short. On its
/// networks the service is known by its key all the same.
std::string service_name(const std::string& stack, const std::string& key) {
  std::string name = stack + "_" + key;
  std::ranges::replace(name, '.', '-');
  if (name.size() <= kMaxName && !name.ends_with('-') && !name.ends_with('_')) return name;
  const std::string suffix = "-" + std::to_string(stable_hash(std::string_view(key)) % 1'000'000);
  return name.substr(0, kMaxName - suffix.size()) + suffix;
}

void sort_by(const char* key, Json& list) {
  std::multimap<std::string, Json> sorted;
  for (Json& one : list) sorted.emplace(one[key].get<std::string>(), std::move(one));
  list = Json::array();
  for (auto& [text, one] : sorted) list.push_back(std::move(one));
}

void read_networks(const std::string& key, const Field& from, Surroundings& around, Json& spec) {
  Json& out = spec["TaskTemplate"]["Networks"];
  out = Json::array();
  const Field networks = from["networks"];
  const Node* const listed = networks.node();
  const bool has_networks =
      listed != nullptr &&
      (networks.is(Node::Kind::kScalar) || !listed->items.empty() || !listed->members.empty());
  const Field mode = from["network_mode"];
  const std::string text = mode.text_or("");
  if (!text.empty() && has_networks)
    networks.refuse("cannot be combined with network_mode; keep one of them");
  if (joins_namespace(text)) return;
  if (of_the_host(text) || text == "default") {
    out.push_back(attachment(text == "default" ? "bridge" : text, {}));
    return;
  }
  const auto add = [&](Json one) {
    if (!one.is_null()) out.push_back(std::move(one));
  };
  std::vector<std::string> names = {key};
  if (const auto also = from["container_name"].text(); also && !also->empty())
    names.push_back(*also);
  if (!text.empty()) return add(attach(names, network_named(text, mode, around), mode, around));
  if (networks.is(Node::Kind::kList)) {
    for (const Field& one : networks.list())
      if (auto name = one.text()) add(attach(names, *name, one, around));
  } else {
    for (const auto& [name, one] : networks.members()) add(attach(names, name, one, around));
  }
  if (!has_networks) add(attach(names, "default", networks, around));
  sort_by("Target", out);
}

StackService read_service(const std::string& key, const Field& services, Surroundings& around) {
  const Field from = services[key];
  StackService out;
  out.key = key;
  out.name = service_name(around.stack, key);
  out.at = from.place().text() + ": " + from.path();
  if (!from.is(Node::Kind::kMap)) {
    from.refuse_value("a group of keys; write `image: ...` below it");
    return out;
  }
  check_keys(from);
  if (key.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") !=
      key.npos)
    from.refuse("\"" + key + "\" is not the name of a service; use letters, digits and . - _");
  out.spec = {{"Name", out.name}, {"Labels", Json::object()}, {"TaskTemplate", Json::object()}};
  read_image_and_process(key, from, around, out.spec);
  read_mounts(key, services, around, out.spec);

  read_data(from, around, out.spec);
  read_networks(key, from, around, out.spec);
  read_deploy(from, out.spec);
  read_ports(from, out.spec);
  read_run_options(from, around, out.spec);
  read_devices(from, out.spec);
  read_engine_options(from, out.spec);
  if (const Field name = from["container_name"]; !name.text_or("").empty())
    out.spec["Labels"]["io.kith.container-name"] = name.text_or("");
  out.spec["Labels"][kNamespaceLabel] = around.stack;
  out.spec["Labels"][kImageLabel] = image_of(key, from, around);
  out.only_built = from["build"].present() && from["image"].text_or("").empty();
  read_depends(from, out);
  read_implied_depends(from, out);
  read_links(from, out.spec);
  read_namespaces(services, around, out);
  return out;
}

}  // namespace kith::compose
