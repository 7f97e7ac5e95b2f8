#include "cli/import/swarm_plan.h"

#include <algorithm>
#include <set>

#include "base/json_path.h"
#include "base/listed.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/report.h"
#include "state/daily_labels.h"
#include "state/service_spec.h"
#include "state/swarm_import.h"

namespace kith::swarm {
namespace {

using Stage = Service::Stage;
using Tasks = std::vector<const Json*>;

std::string name_of(const Json& object) {
  return text_at(object.contains("Spec") ? object["Spec"] : object, "Name");
}

/// Null if the list has none of that name.
const Json* named(const Json& list, const std::string& name) {
  for (const Json& one : list)
    if (name_of(one) == name) return &one;
  return nullptr;
}

uint32_t count_at(const Json& object, std::initializer_list<const char*> path) {
  const Json& value = field(object, path);
  return value.is_number() ? value.get<uint32_t>() : 0;
}

/// `host` and `bridge`, which every engine has.
bool is_predefined(const Json& network) {
  return field(network, {"Labels", "com.docker.swarm.predefined"}) == "true";
}

const Json& mounts_of(const Service& service) {
  return field(service.original, {"TaskTemplate", "ContainerSpec", "Mounts"});
}

/// Of a kith host.
bool runs_tasks(const Json& host) {
  return host["state"] != "witness" && host["state"] != "left";
}

std::string state_of(const Json& task) {
  return text_at(field(task, {"Status"}), "State");
}

std::string container_of(const Json& task) {
  return text_at(field(task, {"Status", "ContainerStatus"}), "ContainerID");
}

/// A replacement that waits for its turn already has a container, on whatever node.
bool has_started(const Json& task) {
  const std::string state = state_of(task);
  return !container_of(task).empty() && state != "ready" && state != "rejected";
}

/// Oldest first.
Tasks tasks_of(const Facts& facts, const std::string& service) {
  Tasks out;
  for (const Json& task : facts.tasks)
    if (text_at(task, "ServiceID") == service) out.push_back(&task);
  // Go drops the trailing zeros of a time, so the `Z` must not be compared.
  std::ranges::sort(out, {}, [](const Json* task) {
    const std::string time = text_at(*task, "CreatedAt");
    return time.substr(0, time.find('Z'));
  });
  return out;
}

/// In ascending order. Scaling down can leave gaps between them.
std::vector<uint32_t> slots_of(const Tasks& tasks, uint32_t replicas) {
  std::set<uint32_t> slots;
  for (const Json* task : tasks)
    if (is_wanted(*task)) slots.insert(count_at(*task, {"Slot"}));
  for (uint32_t slot = 1; slots.size() < replicas; ++slot) slots.insert(slot);
  return {slots.begin(), std::next(slots.begin(), replicas)};
}

Json marked_spec(const Service& service, uint32_t replicas) {
  const Record& record = service.record;
  Json spec = service.original;
  spec["Labels"][kMarkLabel] = dump({{"replicas", record.replicas},
                                     {"constraints", record.constraints},
                                     {"homes", record.homes},
                                     {"last_node", record.last_node},
                                     {"ran", record.ran},
                                     {"on_worker", record.on_worker}});
  if (service.replicated) spec["Mode"]["Replicated"]["Replicas"] = replicas;
  return spec;
}

Record record_from(const Json& json) {
  return {.replicas = count_at(json, {"replicas"}),
          .constraints = strings_in(field(json, {"constraints"})),
          .homes = strings_in(field(json, {"homes"})),
          .last_node = text_at(json, "last_node"),
          .ran = field(json, {"ran"}) == true,
          .on_worker = field(json, {"on_worker"}) == true};
}

/// With its templates expanded as far as they stay the same under kith.
std::string source_in_slot(std::string source, const std::string& service, size_t slot) {
  if (source.find("{{") != std::string::npos) std::erase(source, ' ');
  for (const auto& [key, value] : {std::pair(std::string("{{.Task.Slot}}"), std::to_string(slot)),
                                   std::pair(std::string("{{.Service.Name}}"), service)})
    for (size_t at = source.find(key); at != std::string::npos; at = source.find(key))
      source.replace(at, key.size(), value);
  return source;
}

class Planner {
 public:
  explicit Planner(const Facts& facts) : facts_(facts) {
    for (const Json& node : facts.nodes) read_node(node);
    for (const Json& service : facts.swarm.services)
      if (name_of(service) != kReaderName) read_service(service);
    std::ranges::sort(plan_.nodes, {}, &Node::name);
    std::ranges::sort(plan_.services, {}, &Service::name);
  }

  Plan import() && {
    for (const Service& service : plan_.services)
      if (plan_.done && !service.in_kith)
        note(service,
             "the import has ended, and kith does not have it. It runs nowhere until you deploy it "
             "at kith's socket");
    if (plan_.done) return std::move(plan_);
    for (const Node& node : plan_.nodes) check_availability(node);
    for (const Json& network : facts_.swarm.networks) add_network(network);
    for (const Json& secret : facts_.swarm.secrets) add_data("secret", secret, facts_.kith.secrets);
    for (const Json& config : facts_.swarm.configs) add_data("config", config, facts_.kith.configs);
    for (Service& service : plan_.services)
      if (is_new("service", service.name, service.in_kith)) translate(service);
    for (const Json& task : facts_.tasks)
      if (!field(task, {"Spec", "NetworkAttachmentSpec"}).is_null() && is_live(task))
        note_attachment(task);
    check_encryption();
    return std::move(plan_);
  }

  Plan way_back() && {
    const auto add = [&](const char* kind, const Json& of_swarm, const Json& of_kith) {
      for (const Json& one : of_swarm)
        if (const Json* there = named(of_kith, name_of(one));
            there != nullptr && !is_predefined(one) && field(one, {"Ingress"}) != true &&
            (&of_swarm != &facts_.swarm.secrets || why_unreadable(one).empty()))
          plan_.objects.push_back({kind, text_at(one, "ID"), {{"Name", name_of(one)}}});
    };
    add("network", facts_.swarm.networks, facts_.kith.networks);
    add("secret", facts_.swarm.secrets, facts_.kith.secrets);
    add("config", facts_.swarm.configs, facts_.kith.configs);
    for (const Json& host : facts_.hosts)
      if (const std::string id = text_at(host, "id");
          runs_tasks(host) && !facts_.containers.contains(id) &&
          std::ranges::count(plan_.nodes, id, &Node::host_id) == 0)
        plan_.refusals.push_back("host " + text_at(host, "name") +
                                 " does not answer, so its tasks may still run. Start it, or run "
                                 "`kith node rm " +
                                 text_at(host, "name") + "`");
    for (Service& service : plan_.services) {
      check_other_writers(service);
      // Before the import is done, a last use is one of an earlier import.
      if (!follow_tasks(service) && service.pinned && plan_.done) follow_copies(service);
      const auto image = [](const Json& spec) {
        return text_at(field(spec, {"TaskTemplate", "ContainerSpec"}), "Image");
      };
      if (const Json* there = named(facts_.kith.services, service.name);
          there != nullptr && image((*there)["Spec"]) != image(service.original))
        note(service, "Swarm runs it with the image " + image(service.original) +
                          ", on data that " + image((*there)["Spec"]) + " has written");
    }
    return std::move(plan_);
  }

 private:
  void note(const Service& service, const std::string& text) {
    plan_.notes.push_back("service " + service.name + ": " + text);
  }
  void refuse(const Service& service, const std::string& text) {
    plan_.refusals.push_back("service " + service.name + ": " + text);
  }
  [[nodiscard]] std::string host_of(const std::string& node) const {
    const Node* found = plan_.node(node);
    return found == nullptr ? "" : found->host;
  }

  // --- What both directions read -----------------------------------------------------------------

  /// A task's container proves which host a node is. Only an idle node is found by its address or
  /// its name.
  [[nodiscard]] const Json* find_host(const Json& node) const {
    const std::string id = text_at(node, "ID");
    std::set<std::string> running;
    for (const Json& task : facts_.tasks)
      if (text_at(task, "NodeID") == id && state_of(task) == "running")
        running.insert(container_of(task));
    const std::string address = text_at(field(node, {"Status"}), "Addr");
    const Json* alike = nullptr;
    for (const Json& host : facts_.hosts) {
      if (id == text_at(facts_.info, "NodeID") && host["self"] == true) return &host;
      const auto listed = facts_.containers.find(text_at(host, "id"));
      const bool answered = listed != facts_.containers.end();
      if (answered)
        for (const Json& container : listed->second)
          if (running.contains(text_at(container, "id"))) return &host;
      if (answered && !running.empty()) continue;
      const std::string at = text_at(host, "address");
      if (at.starts_with(address + ":") || at.starts_with("[" + address + "]") ||
          (alike == nullptr && host["name"] == field(node, {"Description", "Hostname"})))
        alike = &host;
    }
    return alike;
  }

  void read_node(const Json& json) {
    const Json& labels = field(json, {"Spec", "Labels"});
    Node node{.id = text_at(json, "ID"),
              .name = text_at(field(json, {"Description"}), "Hostname"),
              .availability = labels.contains(kMarkLabel) ? text_at(labels, kMarkLabel)
                                                          : text_at(json["Spec"], "Availability"),
              .labels = labels.is_object() ? labels : Json::object(),
              .manager = field(json, {"Spec", "Role"}) == "manager"};
    plan_.begun = node.labels.erase(kMarkLabel) != 0 || plan_.begun;
    plan_.done = node.labels.erase(kDoneLabel) != 0 || plan_.done;
    const Json* host = find_host(json);
    if (host != nullptr) {
      node.host_id = text_at(*host, "id");
      node.host = text_at(*host, "name");
    }
    const auto refuse_node = [&](const std::string& text) {
      plan_.refusals.push_back("node " + node.name + " " + text);
    };
    if (field(json, {"Status", "State"}) != "ready")
      refuse_node(
          "is down, so its tasks may still run. Start it. If it is gone for good, run "
          "`docker node rm --force " +
          node.id + "`");
    else if (host == nullptr)
      refuse_node("has no kith. Run `kith invite` here, and `kith install --join -` there");
    else if (!facts_.containers.contains(node.host_id))
      refuse_node("does not answer through kith. `kith doctor` shows why");
    else if (std::ranges::count(strings_in((*host)["features"]), kSwarmImportFeature) == 0)
      refuse_node("runs kith " + text_at(*host, "version") +
                  ", which cannot share Docker with "
                  "Swarm. Upgrade it");
    plan_.nodes.push_back(std::move(node));
  }

  void read_tasks(Service& service, const Tasks& tasks) const {
    Record& record = service.record;
    const std::vector<uint32_t> slots = slots_of(tasks, record.replicas);
    record.homes.resize(slots.size());
    // A start-first update that has failed leaves a newer task beside the one that runs.
    Tasks running_last;
    for (const bool running : {false, true})
      for (const Json* task : tasks)
        if ((state_of(*task) == "running") == running) running_last.push_back(task);
    for (const Json* task : running_last) {
      // The tasks from before the import say nothing new, and the data may not be theirs.
      if (!has_started(*task) || (service.stage == Stage::kReturning && !is_live(*task))) continue;
      const Node* node = plan_.node(text_at(*task, "NodeID"));
      if (node == nullptr) continue;
      const auto slot = std::ranges::find(slots, count_at(*task, {"Slot"}));
      if (slot != slots.end()) record.homes[slot - slots.begin()] = node->id;
      record.last_node = node->id;
      if (state_of(*task) != "running") continue;
      record.ran = true;
      record.on_worker = record.on_worker || !node->manager;
    }
  }

  void read_service(const Json& json) {
    Service service{.id = text_at(json, "ID"), .name = name_of(json), .original = json["Spec"]};
    Json& spec = service.original;
    service.replicated = spec["Mode"].contains("Replicated");
    service.in_kith = named(facts_.kith.services, service.name) != nullptr;
    Record& record = service.record;
    record.replicas = count_at(spec, {"Mode", "Replicated", "Replicas"});
    record.constraints = strings_in(field(spec, {"TaskTemplate", "Placement", "Constraints"}));
    const bool held = std::erase(record.constraints, kHoldConstraint) != 0;
    if (const auto mark = parse_json(text_at(field(spec, {"Labels"}), kMarkLabel))) {
      service.stage = held ? Stage::kHeld : Stage::kReturning;
      record = record_from(*mark);
      spec["Labels"].erase(kMarkLabel);
      if (service.replicated) spec["Mode"]["Replicated"]["Replicas"] = record.replicas;
    }
    if (held || service.stage != Stage::kUntouched)
      spec["TaskTemplate"]["Placement"]["Constraints"] = record.constraints;
    const Tasks tasks = tasks_of(facts_, service.id);
    if (service.stage != Stage::kHeld) read_tasks(service, tasks);
    const ServiceSpec parsed = parse_service_spec(dump(spec)).value_or(ServiceSpec{});
    const bool on_share = is_plain_single(parsed) && parsed.failover == Failover::kManual;
    service.pinned = service.replicated && parsed.failover != Failover::kEager && !on_share;
    const bool gives_up =
        parsed.restart.condition != RestartCondition::kAny || parsed.restart.max_attempts != 0;
    service.ended = is_job(parsed) ||
                    (service.stage == Stage::kUntouched && gives_up && !tasks.empty() &&
                     state_of(*tasks.back()) != "shutdown" &&
                     std::ranges::none_of(tasks, [](const Json* one) { return is_wanted(*one); }));
    plan_.services.push_back(std::move(service));
  }

  // --- The import --------------------------------------------------------------------------------

  /// Once the import has begun, what kith has under that name is what the import has created.
  bool is_new(const std::string& kind, const std::string& name, bool in_kith) {
    if (in_kith && !plan_.begun)
      plan_.refusals.push_back(kind + " " + name + ": kith already has a " + kind +
                               " of that name. Remove kith's first");
    return !in_kith;
  }

  /// Its tasks could not start there again, in kith or on the way back.
  void check_availability(const Node& node) {
    if (node.availability == "pause" && std::ranges::any_of(facts_.tasks, [&](const Json& task) {
          return text_at(task, "NodeID") == node.id && is_live(task);
        }))
      plan_.refusals.push_back(
          "node " + node.name +
          " is paused and has tasks. Run `docker node update --availability active " + node.name +
          "`, or drain it");
    for (const Json& host : facts_.hosts)
      if (text_at(host, "id") == node.host_id && node.availability == "active" &&
          text_at(host, "availability") != "active")
        plan_.refusals.push_back(
            "node " + node.name + " takes no tasks in kith. Run `docker -H unix://" +
            facts_.kith_socket + " node update --availability active " + node.host + "`");
  }

  void check_encryption() {
    const auto is_overlay = [&](const Json& attachment) {
      return std::ranges::any_of(facts_.swarm.networks, [&](const Json& one) {
        return text_at(one, "Id") == text_at(attachment, "Target") &&
               text_at(one, "Driver") == "overlay";
      });
    };
    const auto on_ingress = [](const Json& port) { return text_at(port, "PublishMode") != "host"; };
    plan_.needs_overlay = std::ranges::any_of(plan_.services, [&](const Service& one) {
      return std::ranges::any_of(field(one.original, {"TaskTemplate", "Networks"}), is_overlay) ||
             std::ranges::any_of(field(one.original, {"EndpointSpec", "Ports"}), on_ingress);
    });
    for (const Json& host : facts_.hosts)
      if (const std::string why = text_at(host, "cannot_encrypt");
          plan_.needs_overlay && !why.empty() &&
          std::ranges::count(plan_.nodes, text_at(host, "id"), &Node::host_id) != 0)
        plan_.refusals.push_back("host " + text_at(host, "name") + " " + why);
  }

  /// Swarm does not say whether a user has named the subnet.
  [[nodiscard]] bool chosen_by_swarm(const std::string& text) const {
    const auto subnet = Ipv4Prefix::parse(text);
    auto pools = strings_in(field(facts_.info, {"Cluster", "DefaultAddrPool"}));
    if (pools.empty()) pools.emplace_back("10.0.0.0/8");
    return subnet && subnet->bits == count_at(facts_.info, {"Cluster", "SubnetSize"}) &&
           std::ranges::any_of(pools, [&](const std::string& pool) {
             const auto prefix = Ipv4Prefix::parse(pool);
             return prefix && prefix->contains(*subnet);
           });
  }

  void add_network(const Json& network) {
    const std::string name = name_of(network);
    if (is_predefined(network)) return;
    Json body;
    for (const char* key : {"Name", "Driver", "Internal", "Attachable", "EnableIPv6", "Labels",
                            "Options", "ConfigFrom", "IPAM"})
      body[key] = field(network, {key});
    if (body["Options"].is_object())
      body["Options"].erase("com.docker.network.driver.overlay.vxlanid_list");
    if (field(network, {"Ingress"}) == true) {
      if (!body["Options"].empty())
        plan_.notes.push_back("network " + name + ": kith has its own ingress network, without " +
                              "the options " + dump(body["Options"]));
      return;
    }
    if (!is_new("network", name, named(facts_.kith.networks, name) != nullptr)) return;
    if (const Json& subnets = field(network, {"IPAM", "Config"});
        body["Driver"] == "overlay" && subnets.size() == 1 &&
        chosen_by_swarm(text_at(subnets[0], "Subnet"))) {
      body.erase("IPAM");
      plan_.notes.push_back("network " + name + ": kith chooses another subnet than " +
                            text_at(subnets[0], "Subnet"));
    }
    plan_.objects.push_back({"network", text_at(network, "Id"), std::move(body)});
  }

  static std::string why_unreadable(const Json& secret) {
    if (!field(secret, {"Spec", "Driver"}).is_null()) return "a plugin keeps its value";
    if (!field(secret, {"Spec", "Templating"}).is_null())
      return "it is a template, and a task sees only the result";
    return {};
  }

  void add_data(const std::string& kind, const Json& data, const Json& of_kith) {
    const std::string name = name_of(data);
    const bool in_kith = named(of_kith, name) != nullptr;
    if (const std::string why = kind == "secret" ? why_unreadable(data) : ""; why.empty()) {
      if (is_new(kind, name, in_kith))
        plan_.objects.push_back({kind, text_at(data, "ID"), data["Spec"]});
    } else if (in_kith) {
      plan_.notes.push_back("secret " + name + ": kith's own secret of that name takes its place");
    } else {
      plan_.refusals.push_back("secret " + name + " cannot be read, because " + why +
                               ". Create it in kith first: `docker -H unix://" +
                               facts_.kith_socket + " secret create " + name + " FILE`");
    }
  }

  [[nodiscard]] std::string network_name(const std::string& id) const {
    for (const Json& network : facts_.swarm.networks)
      if (text_at(network, "Id") == id) return name_of(network);
    return id;
  }

  void note_attachment(const Json& task) {
    const std::string id = text_at(field(task, {"Spec", "NetworkAttachmentSpec"}), "ContainerID");
    std::string name = id;
    for (const auto& [host, containers] : facts_.containers)
      for (const Json& container : containers)
        if (text_at(container, "id") == id) name = text_at(container, "name");
    for (const Json& network : field(task, {"Spec", "Networks"}))
      plan_.notes.push_back("container " + name + " on " + host_of(text_at(task, "NodeID")) +
                            " stays on Swarm's network " +
                            network_name(text_at(network, "Target")) +
                            ", where it reaches no service. Create it again through kith's socket");
  }

  void translate_constraints(Service& service) {
    for (size_t i = 0; i < service.record.constraints.size(); ++i) {
      const std::string& written = service.record.constraints[i];
      std::string text = written;
      std::erase(text, ' ');
      const size_t value = text.find_last_of('=') + 1;
      if (text.starts_with("node.role"))
        note(service, "every host meets its constraint " + written + ", as kith has no roles");
      for (const Node& node : plan_.nodes) {
        const bool by_id = text.starts_with("node.id") && text.substr(value) == node.id;
        const bool renamed = text.starts_with("node.hostname") && text.substr(value) == node.name &&
                             node.host != node.name;
        if (!by_id && !renamed) continue;
        const std::string now = "node.hostname" + text.substr(value - 2, 2) + node.host;
        service.spec["TaskTemplate"]["Placement"]["Constraints"][i] = now;
        note(service, "its constraint " + written + " becomes " + now + ". Change your file too");
      }
    }
  }

  void keep_ports(Service& service, const ServiceSpec& parsed, const Json& given) {
    std::set<uint32_t> taken;
    for (const PortSpec& port : parsed.ports) taken.insert(port.published);
    for (size_t i = 0; i < parsed.ports.size(); ++i)
      for (const Json& port : given) {
        const PortSpec& asked = parsed.ports[i];
        const uint32_t number = count_at(port, {"PublishedPort"});
        if (asked.published != 0 || asked.host_mode ||
            text_at(port, "Protocol") != asked.protocol ||
            count_at(port, {"TargetPort"}) != asked.target || !taken.insert(number).second)
          continue;
        service.spec["EndpointSpec"]["Ports"][i]["PublishedPort"] = number;
        note(service, "its spec names the port " + std::to_string(number) + ", which Swarm chose");
        break;
      }
  }

  void translate_socket(Service& service, const ServiceSpec& parsed) {
    const auto mount = std::ranges::find_if(parsed.mounts, [](const MountSpec& one) {
      return one.type == "bind" && is_engine_socket(one.source);
    });
    if (mount == parsed.mounts.end()) return;
    if (service.record.on_worker)
      return note(service, "it keeps " + mount->source + ", which lists none of kith's services");
    service
        .spec["TaskTemplate"]["ContainerSpec"]["Mounts"][mount - parsed.mounts.begin()]["Source"] =
        facts_.kith_socket;
    service.spec["Labels"][kManagerSocketLabel] = mount->target;
    note(service, "it mounts kith's socket " + facts_.kith_socket + " instead of " + mount->source +
                      ", and has the label " + kManagerSocketLabel);
  }

  /// The rows of the hosts that have something in a volume or folder of their own.
  [[nodiscard]] std::vector<const Json*> copies_of(const std::string& source) const {
    std::vector<const Json*> out;
    for (const Json& row : facts_.volumes)
      if (text_at(row, "name") == source && text_at(row, "state") == "data" &&
          text_at(row, "role") != "standby")
        out.push_back(&row);
    return out;
  }

  void check_mounts(const Service& service, const ServiceSpec& parsed, const Tasks& tasks) {
    const std::vector<std::string>& homes = service.record.homes;
    const std::vector<uint32_t> slots = slots_of(tasks, service.record.replicas);
    for (const MountSpec& mount : parsed.mounts) {
      if (mount.source.find(".Task.Slot") != std::string::npos && service.replicated &&
          service.stage == Stage::kUntouched && !slots.empty() && slots.back() != slots.size())
        refuse(service, "it mounts " + mount.source +
                            ", and its slots have gaps, which kith's do " + "not. Scale it to " +
                            std::to_string(slots.back()) + " first");
      if (mount.source.find(".Service.ID") != std::string::npos ||
          mount.source.find(".Node.ID") != std::string::npos)
        refuse(service, "it mounts " + mount.source + ", and kith has other IDs. Copy the data " +
                            "to a volume with a fixed name first");
      for (size_t slot = 0; service.pinned && slot < std::max<size_t>(homes.size(), 1); ++slot) {
        const std::string source = source_in_slot(mount.source, service.name, slot + 1);
        std::vector<std::string> hosts;
        bool used_by_kith = false;
        for (const Json* row : copies_of(source)) {
          hosts.push_back(text_at(*row, "node"));
          used_by_kith = used_by_kith || field(*row, {"last_used"}) == true;
        }
        if (hosts.size() < 2 || (!homes.empty() && !homes[slot].empty())) continue;
        const std::string doubt = listed(hosts) + " have the volume " + source +
                                  ", and Swarm does not know which was used last. ";
        // kith would go by its own last use, which may be older than Swarm's.
        if (used_by_kith)
          refuse(service, doubt +
                              "The last use that kith remembers may be outdated. Let it run once, "
                              "and import it while it runs");
        else if (homes.empty())
          note(service, doubt + "Compare them with `kith volume ls` before you scale it up");
        else
          refuse(service, doubt + "Let it run once, or scale it to 0");
        break;
      }
    }
    const bool has_data = service.replicated && std::ranges::any_of(parsed.mounts, ties_to_host);
    if ((service.pinned || has_data) && parsed.failover != Failover::kPinned)
      refuse(service, "remove its label io.kith.failover, and add that again after the import");
  }

  void note_anonymous_volumes(const Service& service) {
    std::set<std::string> places;
    for (const Node& node : plan_.nodes)
      if (const auto listed = facts_.containers.find(node.host_id);
          listed != facts_.containers.end())
        for (const Json& container : listed->second)
          for (const Json& item : container["writes"])
            if (text_at(container, "name").starts_with(service.name + ".") &&
                container["state"] == "running" && is_anonymous_volume(text_at(item, "name")))
              places.insert(text_at(item, "name") + " on " + node.host);
    if (!places.empty())
      note(service,
           "it starts without the data of its anonymous volumes, as every new task of "
           "Swarm does. Swarm deletes them with the stopped tasks: " +
               listed({places.begin(), places.end()}));
  }

  void translate_ended(Service& service, const ServiceSpec& parsed, const Tasks& tasks) {
    service.spec["Labels"][kEndedLabel] = "true";
    if (is_job(parsed)) {
      if (std::ranges::any_of(tasks, [](const Json* one) {
            return is_live(*one) || (state_of(*one) == "pending" && is_wanted(*one));
          }))
        return refuse(service, "the job has not finished. Wait for it, or remove it");
      const bool failed = !tasks.empty() && state_of(*tasks.back()) != "complete";
      note(service,
           std::string(failed ? "the job has failed" : "the job has ended") +
               ". It gets the label kith.ended, so kith lists it as completed and does not run it");
      return;
    }
    service.spec["Labels"][kStoppedLabel] =
        service.replicated ? std::to_string(service.record.replicas) : "global";
    if (service.replicated)
      service.spec["Mode"]["Replicated"]["Replicas"] = 0;
    else
      service.spec["TaskTemplate"]["Placement"]["Constraints"].push_back(kStoppedConstraint);
    note(service,
         "it has ended, so kith has it as stopped, with the label kith.ended. It runs again when "
         "you change or scale it");
  }

  void translate(Service& service) {
    const Json& json = *named(facts_.swarm.services, service.name);
    const Tasks tasks = tasks_of(facts_, service.id);
    service.spec = service.original;
    const auto parsed = parse_service_spec(dump(service.spec));
    if (!parsed) return refuse(service, parsed.error().message);
    for (size_t i = 0; i < field(service.spec, {"TaskTemplate", "Networks"}).size(); ++i) {
      Json& target = service.spec["TaskTemplate"]["Networks"][i]["Target"];
      target = network_name(text_of(&target));
    }
    keep_ports(service, *parsed, field(json, {"Endpoint", "Ports"}));
    translate_constraints(service);
    translate_socket(service, *parsed);
    check_mounts(service, *parsed, tasks);
    note_anonymous_volumes(service);
    for (const std::string& home : service.record.homes)
      service.spec[kHomesField].push_back(plan_.node(home) == nullptr ? ""
                                                                      : plan_.node(home)->host_id);
    if (service.ended) return translate_ended(service, *parsed, tasks);
    if (service.stage == Stage::kUntouched && std::ranges::any_of(tasks, [&](const Json* task) {
          return state_of(*task) == "running" &&
                 field(*task, {"Spec", "ContainerSpec"}) !=
                     field(json, {"Spec", "TaskTemplate", "ContainerSpec"});
        }))
      refuse(service, "its update has not finished. Wait for it, or run `docker service rollback " +
                          service.name + "`");
  }

  // --- The way back ------------------------------------------------------------------------------

  /// Swarm may know no home, as after a deploy to its socket, which drops the record.
  void settle_slot(Service& service, size_t slot, const std::string& host) {
    std::string& home = service.record.homes[slot];
    if (const auto node = std::ranges::find(plan_.nodes, host, &Node::host); home.empty())
      home = (node == plan_.nodes.end() ? plan_.nodes.front() : *node).id;
    if (host_of(home) != host)
      refuse(service, "its data is now on " + host +
                          (service.in_kith ? ". Bring" : ". Deploy it in kith again, and bring") +
                          " it back with `kith move " + service.name + "." +
                          std::to_string(slot + 1) + " " + host_of(home) +
                          "`, with `--bind` for each of its folders");
  }

  /// The way back stops only the services that Swarm knows.
  void check_other_writers(const Service& service) {
    const auto written = [](const Json& spec) {
      const ServiceSpec parsed = parse_service_spec(dump(spec)).value_or(ServiceSpec{});
      std::set<std::string> sources;
      for (const MountSpec& mount : parsed.mounts)
        if (ties_to_host(mount) && !mount.read_only && (is_global(parsed) || parsed.replicas != 0))
          sources.insert(mount.source);
      return sources;
    };
    const std::set<std::string> own = written(service.original);
    for (const Json& other : facts_.kith.services) {
      if (own.empty() || named(facts_.swarm.services, name_of(other)) != nullptr) continue;
      for (const std::string& source : written(other["Spec"]))
        if (own.contains(source))
          refuse(service, "kith's service " + name_of(other) + " also writes to " + source +
                              ". Remove that service, or scale it to 0");
    }
  }

  /// False if kith has no task of the service, and so says nothing about its hosts.
  bool follow_tasks(Service& service) {
    bool any = false;
    for (const Json& task : facts_.kith_tasks) {
      const std::string host = text_at(task, "node");
      if (text_at(task, "service") != service.name || task["desired"] != "running" || host.empty())
        continue;
      any = true;
      service.record.ran =
          service.record.ran ||
          (task["state"] == "running" && (!service.replicated || service.record.replicas != 0));
      for (size_t slot = 0; service.pinned && slot < service.record.homes.size(); ++slot)
        if (task["slot"] == service.name + "." + std::to_string(slot + 1))
          settle_slot(service, slot, host);
    }
    return any;
  }

  /// Whether any service would use that volume or folder on the host under Swarm.
  [[nodiscard]] bool used_on(const std::string& source, const std::string& host) const {
    for (const Service& service : plan_.services)
      for (const Json& mount : mounts_of(service))
        for (size_t slot = 0; slot < service.record.homes.size(); ++slot)
          if (source_in_slot(text_at(mount, "Source"), service.name, slot + 1) == source &&
              host_of(service.record.homes[slot]) == host)
            return true;
    return false;
  }

  void follow_copies(Service& service) {
    for (const Json& mount : mounts_of(service))
      for (size_t slot = 0; slot < service.record.homes.size(); ++slot) {
        const std::string source = source_in_slot(text_at(mount, "Source"), service.name, slot + 1);
        const auto copies = copies_of(source);
        for (const Json* row : copies)
          if (const std::string host = text_at(*row, "node");
              (field(*row, {"last_used"}) == true || copies.size() == 1) &&
              (service.record.homes[slot].empty() || !used_on(source, host)))
            settle_slot(service, slot, host);
      }
  }

  const Facts& facts_;
  Plan plan_;
};

}  // namespace

const Node* Plan::node(const std::string& id) const {
  const auto found = std::ranges::find(nodes, id, &Node::id);
  return found == nodes.end() ? nullptr : &*found;
}

Status check_manager(const Json& info) {
  const std::string state = text_at(info, "LocalNodeState");
  if (state == "locked") return fail("the swarm is locked. Run `docker swarm unlock` first");
  if (state.empty() || state == "inactive")
    return fail("this host's Docker is in no swarm. Run the command on a manager");
  if (state != "active" || !text_at(info, "Error").empty())
    return fail("the swarm does not work on this host: " + state + ". " + text_at(info, "Error"));
  if (field(info, {"ControlAvailable"}) == true) return {};
  std::vector<std::string> managers;
  for (const Json& manager : field(info, {"RemoteManagers"})) {
    const std::string address = text_at(manager, "Addr");
    managers.push_back(address.substr(0, address.rfind(':')));
  }
  return fail("this host is a worker of the swarm. Run the command on a manager: " +
              listed(managers));
}

Plan plan_import(const Facts& facts) {
  return Planner(facts).import();
}

Plan plan_way_back(const Facts& facts) {
  return Planner(facts).way_back();
}

Json held_spec(const Service& service, uint32_t replicas) {
  Json spec = marked_spec(service, replicas);
  spec["TaskTemplate"]["Placement"]["Constraints"].push_back(kHoldConstraint);
  return spec;
}

Json returning_spec(const Plan& plan, const Service& service, uint32_t replicas) {
  Json spec = marked_spec(service, replicas);
  const std::vector<std::string>& homes = service.record.homes;
  if (!service.pinned || homes.empty() || std::ranges::count(homes, "") != 0) return spec;
  for (const Node& node : plan.nodes)
    if (std::ranges::count(homes, node.id) == 0)
      spec["TaskTemplate"]["Placement"]["Constraints"].push_back("node.id!=" + node.id);
  return spec;
}

bool is_live(const Json& task) {
  static const std::set<std::string> kLive = {"assigned", "accepted", "preparing",
                                              "ready",    "starting", "running"};
  return kLive.contains(state_of(task));
}

bool is_wanted(const Json& task) {
  const std::string desired = text_at(task, "DesiredState");
  return desired == "ready" || desired == "running" ||
         (desired == "complete" && state_of(task) != "complete");
}

std::string still_on(const Plan& plan, const Facts& facts, const Service& service, Side side) {
  if (side == Side::kSwarm)
    for (const Json* task : tasks_of(facts, service.id))
      if (const Node* node = plan.node(text_at(*task, "NodeID")); is_live(*task))
        return node == nullptr ? text_at(*task, "NodeID") : node->name;
  // Under kith the service may have gone to a host outside the swarm.
  for (const Json& host : facts.hosts) {
    const std::string id = text_at(host, "id");
    if (side == Side::kSwarm ? std::ranges::count(plan.nodes, id, &Node::host_id) == 0
                             : !runs_tasks(host))
      continue;
    const auto listed = facts.containers.find(id);
    if (listed == facts.containers.end()) return text_at(host, "name") + ", which does not answer";
    for (const Json& container : listed->second) {
      // kith removes the containers of a service that is gone. Swarm keeps the stopped ones.
      const std::string name = text_at(container, "name");
      const std::string state = text_at(container, "state");
      if (side == Side::kKith
              ? container["service"] == service.name
              : container["service"] == "" && name.starts_with(service.name + ".") &&
                    is_docker_id(name.substr(name.rfind('.') + 1)) && state != "exited" &&
                    state != "created" && state != "dead")
        return text_at(host, "name");
    }
  }
  return {};
}

}  // namespace kith::swarm
