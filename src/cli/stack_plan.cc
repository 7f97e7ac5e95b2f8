#include "cli/stack_plan.h"

#include <algorithm>
#include <map>
#include <optional>

#include "api/docker/spec_defaults.h"
#include "api/native/check_api.h"
#include "api/port_ranges.h"
#include "base/advice.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/network_hints.h"
#include "cli/named_network.h"
#include "cli/projects/stack_data.h"
#include "cli/projects/stack_images.h"
#include "cli/schedule_commands.h"
#include "cli/socket_hint.h"
#include "cli/spec_diff.h"
#include "io/http.h"
#include "state/service_spec.h"

namespace kith {
namespace {

using compose::Stack;
using compose::StackData;
using compose::StackNetwork;
using compose::StackService;

const Json& inside(const Json& object, std::initializer_list<const char*> path) {
  static const Json kNothing;
  const Json* at = &object;
  for (const char* key : path) {
    at = member(*at, key);
    if (at == nullptr) return kNothing;
  }
  return *at;
}

/// `docker stack deploy` writes this member into every spec, and kith never does.
bool is_from_docker_client(const Json& spec) {
  return inside(spec, {"TaskTemplate", "ContainerSpec", "Privileges"}).is_object();
}

/// `spec` without the Compose defaults and hints that Docker's client has left out of `deployed`.
Json as_docker_client_reads(Json spec, const Json& deployed) {
  for (const char* label : {compose::kRestartLabel, "kith.depends-on", "io.kith.expose"})
    if (inside(deployed, {"Labels", label}).is_null()) spec["Labels"].erase(label);
  Json& task = spec["TaskTemplate"];
  if (text(inside(task, {"LogDriver"}), "Name") == "json-file" &&
      inside(deployed, {"TaskTemplate", "LogDriver"}).is_object() &&
      text(inside(deployed, {"TaskTemplate", "LogDriver"}), "Name").empty())
    task["LogDriver"].erase("Name");
  for (Json& config : task["ContainerSpec"]["Configs"])
    for (const Json& old : inside(deployed, {"TaskTemplate", "ContainerSpec", "Configs"}))
      if (const std::string name = text(inside(old, {"File"}), "Name");
          "/" + name == text(inside(config, {"File"}), "Name"))
        config["File"]["Name"] = name;
  const Json& mounts = inside(deployed, {"TaskTemplate", "ContainerSpec", "Mounts"});
  for (Json& mount : task["ContainerSpec"]["Mounts"])
    for (const Json& old : mounts)
      if (text(old, "Target") == text(mount, "Target") && mount.contains("BindOptions") &&
          inside(old, {"BindOptions", "CreateMountpoint"}) != true)
        mount["BindOptions"].erase("CreateMountpoint");
  return spec;
}

class Planner {
 public:
  Planner(const AgentClient& agent, const Stack& stack, const PlanOptions& options)
      : agent_(agent), stack_(stack), options_(options), images_(agent, options) {}

  Result<StackPlan> plan() {
    auto services = ask_list(agent_, "/services");
    if (!services) return fail(services.error());
    services_ = std::move(*services);
    for (Json& service : services_) fold_ports(service["Spec"]);
    if (!options_.protection.empty()) {
      checks_.push_back(
          {{"what", "protection"}, {"id", stack_.name}, {"body", options_.protection}});
      places_.push_back(kNowhere);
    }
    // Those that leave their subnet to the agent get what the others leave.
    for (const bool leave_it : {false, true})
      for (const StackNetwork& network : stack_.networks)
        if (inside(network.body, {"IPAM", "Config"}).empty() == leave_it)
          if (auto done = network_change(network); !done) return fail(done.error());
    for (const StackData& secret : stack_.secrets)
      if (auto done = data_change("secret", secret); !done) return fail(done.error());
    for (const StackData& config : stack_.configs)
      if (auto done = data_change("config", config); !done) return fail(done.error());
    strays();  // first, as Docker's client: what comes may want their ports
    for (const StackService& service : stack_.services) service_change(service);
    warn_of_renames();
    if (auto done = check_whole(); !done) return fail(done.error());
    if (!wrong_.empty()) return fail(ErrorCode::kInvalid, wrong_);
    images_.finish(plan_);
    if (!from_docker_.empty())
      plan_.warnings.push_back("`docker stack deploy` has deployed " + listed(from_docker_) +
                               " from these files. `kith deploy` would add Compose's defaults and "
                               "start order, which can "
                               "restart a service; `kith deploy --dry-run` shows them");
    plan_.warnings.insert(plan_.warnings.begin(), stack_.warnings.begin(), stack_.warnings.end());
    std::ranges::move(cluster_socket_hints(stack_), std::back_inserter(plan_.warnings));
    std::ranges::move(schedule_warnings(stack_), std::back_inserter(plan_.warnings));
    return std::move(plan_);
  }

 private:
  void wrong(const std::string& at, const std::string& why) {
    wrong_ += (wrong_.empty() ? "" : "\n") + at + ": " + why;
  }

  /// Nothing if there is none.
  Result<Json> find(const std::string& target) const {
    const auto body = agent_.ask("GET", target);
    if (!body && body.error().message.ends_with("not found")) return Json();
    if (!body) return fail(body.error());
    return Json::parse(*body, nullptr, false);
  }

  Status network_change(const StackNetwork& network) {
    if (network.name == "host" || network.name == "none" || network.name == "bridge") return {};
    const auto found = network_named(agent_, network.name, "?scope=swarm");
    if (!found) return fail(found.error());
    Change change{.kind = ChangeKind::kKeep,
                  .what = "network",
                  .name = network.name,
                  .body = network.body,
                  .at = network.at};
    if (!found->is_null() && !options_.freed_networks.contains(network.name)) {
      if (network.external && text(*found, "Driver") == "bridge" && several_hosts())
        plan_.warnings.push_back(
            network.at + ": network " + network.name +
            " is a local bridge: its services must run on this host and cannot reach containers on "
            "others. To span all hosts: docker network rm " +
            network.name + ", then docker network create -d overlay " + network.name);
      change.id = text(*found, "Id");
      ids_["network/" + network.name] = change.id;
      if (!network.external) compare(network, *found);
    } else if (network.external) {
      wrong(network.at, "network \"" + network.name +
                            "\" is external, and not in the cluster; create it: docker network "
                            "create -d overlay " +
                            network.name);
      return {};
    } else {
      add_hints(change, *found);
      change.kind = ChangeKind::kCreate;
      to_check(change);
    }
    if (!network.external) plan_.changes.push_back(std::move(change));
    return {};
  }

  void add_hints(Change& network, const Json& replaced) const {
    if (text(network.body, "Driver") != "overlay") return;
    for (const Json& old : inside(replaced, {"IPAM", "Config"}))
      for (const Json& asked : Json(inside(network.body, {"IPAM", "Config"})))
        if (text(old, "Subnet") == text(asked, "Subnet"))
          network.body["Labels"][std::string(kFreedSubnetPrefix) + text(old, "Subnet")] = "";
    for (const StackService& service : stack_.services)
      for (const Json& one : inside(service.spec, {"TaskTemplate", "Networks"}))
        if (const std::string address = text(inside(one, {"DriverOpts"}), "io.kith.ipv4-address");
            !address.empty() && text(one, "Target") == network.name)
          network.body["Labels"][std::string(kFixedAddressPrefix) + address] = "";
  }

  /// A network never changes once it is there.
  void compare(const StackNetwork& network, const Json& found) {
    if (text(found, "Driver") == "bridge")
      return wrong(network.at, "network " + network.name +
                                   " is a bridge of this host, as docker compose makes them; "
                                   "remove it: docker network rm " +
                                   network.name);
    if (inside(found, {"Labels", compose::kNamespaceLabel}) != stack_.name)
      return wrong(network.at, "network " + network.name +
                                   " already exists and belongs to another stack or to none; "
                                   "rename this one, or set external: true");
    const auto subnets = [](const Json& of) {
      Json out = Json::array();
      for (const Json& one : inside(of, {"IPAM", "Config"})) out.push_back(text(one, "Subnet"));
      return out;
    };
    Json now;
    Json asked;
    for (const char* key : {"Internal", "Attachable", "Labels"}) {
      now[key] = inside(found, {key});
      asked[key] = inside(network.body, {key});
    }
    for (const auto& [key, value] : inside(network.body, {"Options"}).items()) {
      asked["Options"][key] = value;
      now["Options"][key] = inside(found, {"Options", key.c_str()});
    }
    if (!inside(network.body, {"IPAM", "Config"}).empty()) {
      asked["Subnets"] = subnets(network.body);
      now["Subnets"] = subnets(found);
    }
    const auto lines = spec_diff(now, asked);
    if (lines.empty()) return;
    std::string what = lines.front();
    what.erase(0, what.find_first_not_of(' '));
    wrong(network.at, "network " + network.name +
                          " already exists with different settings, which cannot be changed (" +
                          what + "); remove it first, or give this one another name");
  }

  Status data_change(const std::string& kind, const StackData& data) {
    if (!data.external && ids_.contains(kind + "/" + data.name))
      return wrong(data.at, kind + " " + data.name + " appears twice; rename one"), Status{};
    const Json asked = data_body(data);
    const auto body = agent_.ask("POST", "/kith/v1/check/" + kind + "s", dump(asked));
    if (!body && body.error().code == ErrorCode::kUnavailable) return fail(body.error());
    const Json answer = body ? Json::parse(*body, nullptr, false) : Json();
    if (text(answer, "id").empty()) {
      // What is wrong with it is not said again of each service that uses it.
      const bool matters = body && !data.template_driver.empty();
      checks_.push_back(
          {{"what", kind}, {"body", dump(matters ? asked : Json{{"Name", data.name}})}});
      places_.push_back(kNowhere);
    }
    if (!body) return wrong(data.at, plain(body.error().message)), Status{};
    Change change{.what = kind, .name = data.name, .id = text(answer, "id"), .at = data.at};
    if (data.external) {
      if (change.id.empty())
        wrong(data.at, kind + " \"" + data.name +
                           "\" is external, and not in the cluster; create it: docker " + kind +
                           " create " + data.name + " FILE");
      ids_[kind + "/" + data.name] = change.id;
      return {};
    }
    change.body = asked;
    for (const auto& [name, value] : data.labels) change.body["Labels"][name] = value;
    if (change.id.empty()) {
      change.kind = ChangeKind::kCreate;
    } else if (inside(answer, {"same"}) != true) {
      wrong(data.at, kind + " " + data.name +
                         " was created meanwhile with different content; run this again");
      return {};
    } else if (auto done = labels_change(change); !done) {
      return done;
    }
    ids_[kind + "/" + data.name] = change.id;
    plan_.changes.push_back(std::move(change));
    return {};
  }

  Status labels_change(Change& change) {
    const auto found = find("/" + change.what + "s/" + change.id);
    if (!found) return fail(found.error());
    const Json now = {{"Labels", inside(*found, {"Spec", "Labels"})}};
    change.lines = spec_diff(now, {{"Labels", change.body["Labels"]}});
    change.kind = change.lines.empty() ? ChangeKind::kKeep : ChangeKind::kUpdate;
    change.version = version_of(*found);
    return {};
  }

  static uint64_t version_of(const Json& object) {
    const Json& index = inside(object, {"Version", "Index"});
    return index.is_number() ? index.get<uint64_t>() : 0;
  }

  void service_change(const StackService& service) {
    Change change{.kind = ChangeKind::kCreate,
                  .what = "service",
                  .name = service.name,
                  .body = service.spec,
                  .at = service.at,
                  .service = &service};
    const auto now = std::ranges::find_if(services_, [&](const Json& one) {
      return text(inside(one, {"Spec"}), "Name") == service.name;
    });
    put_ids(change.body);
    name_partners(change);
    if (now != services_.end()) {
      const Json& theirs = inside(*now, {"Spec", "Labels", compose::kNamespaceLabel});
      if (theirs != stack_.name) {
        wrong(service.at, "service " + service.name +
                              " already exists and is not part of this stack; give the stack "
                              "another name, or remove it: docker service rm " +
                              service.name + ". " + kRemovalDeletes);
        return;
      }
      keep_what_is_not_said(*now, change.body);
      change.id = text(*now, "ID");
      change.version = version_of(*now);
    }
    const auto mounts = [](Json spec) {
      add_implied_values(spec);
      return Json{{"Mounts", inside(spec, {"TaskTemplate", "ContainerSpec", "Mounts"})}};
    };
    change.new_mounts = !spec_diff(mounts(now == services_.end() ? Json() : inside(*now, {"Spec"})),
                                   mounts(change.body))
                             .empty();
    if (auto known = images_.resolve(now == services_.end() ? Json() : *now, change); !known)
      wrong(service.at, known.error().message);
    to_check(change);
    plan_.changes.push_back(std::move(change));
  }

  bool several_hosts() {
    if (!hosts_) {
      const auto nodes = ask_list(agent_, "/nodes");
      hosts_ = nodes ? nodes->size() : 0;
    }
    return *hosts_ > 1;
  }

  /// `container:NAME` means the service of another stack that has this `container_name`.
  void name_partners(Change& change) {
    for (const char* label : compose::kNamespaceLabels) {
      const std::string mode = text(change.body["Labels"], label);
      if (!mode.starts_with("container:")) continue;
      const std::string name = mode.substr(mode.find(':') + 1);
      const auto owner = std::ranges::find_if(services_, [&](const Json& one) {
        return inside(one, {"Spec", "Labels", "io.kith.container-name"}) == name;
      });
      change.body["Labels"].erase(label);
      if (owner == services_.end())
        wrong(change.at,
              "no service has container_name " + name + "; deploy the stack that has it first");
      else
        change.body["Labels"][label] = "service:" + text(inside(*owner, {"Spec"}), "Name");
    }
  }

  static bool same_image(const Json& now, const Json& spec) {
    return inside(now, {"Spec", "Labels", compose::kImageLabel}) ==
           inside(spec, {"Labels", compose::kImageLabel});
  }

  /// The change that is about to be put into the plan.
  void to_check(const Change& change) {
    checks_.push_back({{"what", change.what}, {"id", change.id}, {"body", dump(change.body)}});
    places_.push_back(plan_.changes.size());
  }

  /// What the agent says to all of it, made in this order.
  Status check_whole() {
    const auto body = agent_.ask("POST", "/kith/v1/check/stack", dump(checks_));
    if (!body) return fail(body.error());
    const Json answers = Json::parse(*body, nullptr, false);
    if (!answers.is_array() || answers.size() != places_.size())
      return fail("the agent's answer is not a list; it may run another version");
    std::set<std::string> said;
    for (size_t i = 0; i < places_.size(); ++i) {
      if (places_[i] == kNowhere) continue;
      Change& change = plan_.changes[places_[i]];
      // A fault of the setting is one of each service.
      if (const std::string why = text(answers[i], "error");
          !why.empty() && (said.insert(why).second || options_.protection.empty()))
        wrong(change.at, plain(why));
      for (const Json& warning : inside(answers[i], {"warnings"}))
        plan_.warnings.push_back(change.at + ": " + text_of(&warning));
      for (const char* set_by_protection : {"Labels", "UpdateConfig", "RollbackConfig"})
        if (const Json& value = inside(answers[i], {"spec", set_by_protection});
            !options_.protection.empty() && !value.is_null())
          change.body[set_by_protection] = value;
      if (change.id.empty()) continue;
      const auto now = std::ranges::find_if(
          services_, [&](const Json& one) { return text(one, "ID") == change.id; });
      change.lines = differences(change.name, inside(*now, {"Spec"}), inside(answers[i], {"spec"}));
      if (change.lines.empty() && failed_for_good(change)) {
        Json& task = change.body["TaskTemplate"];
        task["ForceUpdate"] = task.value("ForceUpdate", uint64_t{0}) + 1;
        change.lines = {"it has failed, and is started again"};
      }
      if (change.lines.empty() && inside(*now, {"UpdateStatus", "State"}) == "paused")
        change.lines = {"its paused update is tried again"};
      change.kind = change.lines.empty() ? ChangeKind::kKeep : ChangeKind::kUpdate;
    }
    return {};
  }

  std::vector<std::string> differences(const std::string& service, const Json& deployed,
                                       const Json& spec) {
    std::vector<std::string> lines = spec_diff(deployed, spec);
    if (lines.empty() || !options_.accepts_docker_specs || !is_from_docker_client(deployed) ||
        !spec_diff(deployed, as_docker_client_reads(spec, deployed)).empty())
      return lines;
    from_docker_.push_back(service);
    return {};
  }

  /// Its restart policy has given up on every slot. `docker compose up` starts such a service.
  bool failed_for_good(const Change& change) const {
    if (const auto spec = parse_service_spec(dump(change.body)); spec && is_scheduled(*spec))
      return false;
    const Json& mode = inside(change.body, {"Mode"});
    if (mode.contains("ReplicatedJob") || mode.contains("GlobalJob") ||
        inside(mode, {"Replicated", "Replicas"}) == 0)
      return false;
    const auto tasks = ask_list(agent_, "/kith/v1/tasks?service=" + change.id);
    if (!tasks) return false;
    std::map<std::string, bool> failed;  // by slot, whose newest task is listed first
    for (const Json& task : *tasks)
      if (text(task, "desired") == "running" ||
          !failed.try_emplace(text(task, "slot"), text(task, "state") == "failed").first->second)
        return false;
    return !failed.empty();
  }

  /// Without the prefix that only Swarm's clients expect.
  static std::string plain(std::string words) {
    constexpr std::string_view kEnd = " desc = ";
    if (const size_t at = words.find(kEnd); words.starts_with("rpc error: ") && at != words.npos)
      words.erase(0, at + kEnd.size());
    return words;
  }

  /// Of those that are still to be made, a word stands in; a network's name is as good.
  void put_ids(Json& spec) const {
    for (Json& network : spec["TaskTemplate"]["Networks"])
      if (const auto known = ids_.find("network/" + text(network, "Target")); known != ids_.end())
        network["Target"] = known->second;
    Json& container = spec["TaskTemplate"]["ContainerSpec"];
    for (const auto& [kind, list, id, name] :
         {std::tuple("secret", "Secrets", "SecretID", "SecretName"),
          {"config", "Configs", "ConfigID", "ConfigName"}}) {
      if (!container.contains(list)) continue;
      for (Json& one : container[list]) {
        const auto known = ids_.find(std::string(kind) + "/" + text(one, name));
        one[id] =
            known == ids_.end() || known->second.empty() ? std::string(kToBeMade) : known->second;
      }
    }
  }

  /// As Docker's client: an image that was pinned to a digest stays so while its name does, and
  /// forced updates are counted on.
  static void keep_what_is_not_said(const Json& now, Json& spec) {
    const Json& task = inside(now, {"Spec", "TaskTemplate"});
    if (same_image(now, spec))
      spec["TaskTemplate"]["ContainerSpec"]["Image"] = inside(task, {"ContainerSpec", "Image"});
    if (const Json& force = inside(task, {"ForceUpdate"}); !force.is_null())
      spec["TaskTemplate"]["ForceUpdate"] = force;
  }

  void strays() {
    for (const Json& one : services_) {
      const std::string name = text(inside(one, {"Spec"}), "Name");
      if (inside(one, {"Spec", "Labels", compose::kNamespaceLabel}) != stack_.name) continue;
      if (std::ranges::find(stack_.services, name, &StackService::name) != stack_.services.end())
        continue;
      if (options_.prune) {
        checks_.push_back({{"what", "removal"}, {"id", text(one, "ID")}});
        places_.push_back(kNowhere);
      }
      plan_.changes.push_back({.kind = options_.prune ? ChangeKind::kRemove : ChangeKind::kStray,
                               .what = "service",
                               .name = name,
                               .id = text(one, "ID"),
                               .body = inside(one, {"Spec"})});
    }
  }

  void warn_of_renames() {
    for (const Change& old : plan_.changes)
      for (const Change& change : plan_.changes)
        if (const std::string source =
                old.kind == ChangeKind::kStray ? taken_over(old, change) : "";
            !source.empty())
          plan_.warnings.push_back(change.at + ": service " + old.name +
                                   " is not in the file, and keeps writing to " + source +
                                   ". If you renamed it, add --prune, which removes it with its "
                                   "anonymous volumes before " +
                                   change.name + " starts");
  }

  const AgentClient& agent_;
  const Stack& stack_;
  const PlanOptions& options_;
  StackImages images_;
  std::optional<size_t> hosts_;  ///< how many there are, once somebody asked
  Json services_;
  std::map<std::string, std::string> ids_;  ///< `secret/shop_word`
  static constexpr size_t kNowhere = std::string::npos;
  Json checks_ = Json::array();
  std::vector<size_t> places_;            ///< of each of those in the plan's changes
  std::vector<std::string> from_docker_;  ///< see PlanOptions::accepts_docker_specs
  std::string wrong_;
  StackPlan plan_;
};

}  // namespace

std::string taken_over(const Change& old, const Change& change) {
  if (change.service == nullptr || change.kind == ChangeKind::kKeep) return {};
  for (const Json& written : inside(old.body, {"TaskTemplate", "ContainerSpec", "Mounts"}))
    for (const Json& mount : inside(change.body, {"TaskTemplate", "ContainerSpec", "Mounts"}))
      if (const std::string source = text(written, "Source");
          !source.empty() && source == text(mount, "Source") &&
          inside(written, {"ReadOnly"}) != true && inside(mount, {"ReadOnly"}) != true &&
          !source.ends_with(".sock"))
        return source;
  return {};
}

bool StackPlan::anything() const {
  return !pulls.empty() || std::ranges::any_of(changes, [](const Change& one) {
    return one.kind != ChangeKind::kKeep && one.kind != ChangeKind::kStray;
  });
}

Result<StackPlan> plan_stack(const AgentClient& agent, const Stack& stack,
                             const PlanOptions& options) {
  return Planner(agent, stack, options).plan();
}

}  // namespace kith
