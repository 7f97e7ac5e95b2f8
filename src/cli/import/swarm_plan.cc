// The plan of `kith import swarm`.

#include "cli/import/swarm_plan.h"

#include <algorithm>

#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "cli/import/swarm_marks.h"
#include "cli/import/swarm_nodes.h"
#include "cli/import/swarm_services.h"
#include "cli/report.h"
#include "placement/constraint.h"
#include "state/shared_writer.h"
#include "state/swarm_import.h"

namespace kith::swarm {
namespace {

bool names_field(const Json& part, std::string_view field) {
  return dump(part).find(field) != std::string::npos;
}

class ImportPlanner {
 public:
  explicit ImportPlanner(const Facts& facts)
      : facts_(facts), plan_(read_swarm(facts)), hosts_(hosts_of(facts, plan_)) {}

  Plan plan() && {
    for (const Service& service : plan_.services) {
      if (!plan_.done) continue;
      (void)keep_volumes(plan_, facts_, service, Side::kSwarm);
      if (!service.in_kith)
        plan_.note(service,
                   "the import has ended, and kith does not have it. It runs nowhere until you "
                   "deploy it at kith's socket");
    }
    if (plan_.done) return std::move(plan_);
    for (const Node& node : plan_.nodes) check_availability(node);
    check_other_hosts();
    for (const Json& own : facts_.kith.services)
      if (named(facts_.swarm.services, object_name(own)) == nullptr) check_own_service(own["Spec"]);
    for (const Json& network : facts_.swarm.networks) add_network(network);
    for (const Json& secret : facts_.swarm.secrets) add_data("secret", secret, facts_.kith.secrets);
    for (const Json& config : facts_.swarm.configs) add_data("config", config, facts_.kith.configs);
    for (Service& service : plan_.services)
      if (is_new("service", service.name, service.in_kith)) translate(service);
    for (const Node& node : plan_.nodes) check_plain_containers(node);
    check_encryption();
    return std::move(plan_);
  }

 private:
  // --- Hosts -------------------------------------------------------------------------------------

  /// Its tasks could not start there again, in kith or on the way back.
  void check_availability(const Node& node) {
    if (node.availability == "pause" && std::ranges::any_of(facts_.tasks, [&](const Json& task) {
          return text_at(task, "NodeID") == node.id && is_live(task);
        }))
      plan_.refusals.push_back("node " + node.name + " is paused and has tasks. Run " +
                               facts_.in_swarm("node update --availability active " + node.id) +
                               ", or drain it");
    for (const Json& host : facts_.hosts)
      if (text_at(host, "id") == node.host_id && node.availability == "active" &&
          text_at(host, "availability") != "active")
        plan_.refusals.push_back("node " + node.name + " takes no tasks in kith. Run " +
                                 facts_.in_kith("node update --availability active " + node.host));
  }

  void check_other_hosts() {
    for (const Host& host : hosts_)
      if (host.node == nullptr && host.active)
        plan_.notes.push_back("host " + host.after.name + " is not in the swarm. It counts as a " +
                              std::string(role_word(host.after)) +
                              ", so services may run there too");
    for (const Host& host : hosts_)
      for (const Host& other : hosts_)
        if (takes_name(other.after, host.after))
          plan_.notes.push_back("host " + host.after.name + ": in a constraint, that name means " +
                                other.after.name + ", which has it in Swarm");
  }

  /// The hosts' new labels must change nothing for a service that kith runs already.
  void check_own_service(const Json& spec) {
    const ServiceSpec parsed = parse_service_spec(dump(spec)).value_or(ServiceSpec{});
    const Json& container = field(spec, {"TaskTemplate", "ContainerSpec"});
    const bool by_id = names_field(container, ".Node.ID") ||
                       (is_global(parsed) && names_field(container, ".Task.Slot"));
    const bool by_name = names_field(container, ".Node.Hostname");
    const auto seen = [](const NodeView& view, const char* label, const std::string& otherwise) {
      return view.labels.contains(label) ? view.labels.at(label) : otherwise;
    };
    const auto refuse = [&](const std::string& text) {
      plan_.refusals.push_back("kith's own service " + parsed.name + ": " + text);
    };
    for (const Host& host : hosts_) {
      const auto changes = [&](const char* label) {
        return seen(host.before, label, host.before.name) !=
               seen(host.after, label, host.after.name);
      };
      if ((by_id && changes(kSwarmIdLabel)) || (by_name && changes(kSwarmHostnameLabel)))
        return refuse("its templates would get the ID and the name that " + host.after.name +
                      " has in Swarm. Replace them with fixed names, or remove the service");
      for (const std::string& constraint : parsed.constraints)
        if (first_unmet({constraint}, host.before) != first_unmet({constraint}, host.after))
          return refuse("Swarm's roles and labels change whether " + host.after.name +
                        " meets its constraint " + constraint + ". Run " +
                        facts_.in_kith("service update -d --constraint-rm " +
                                       shell_word(constraint) + " " + parsed.name));
    }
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
      return std::ranges::any_of(networks_of(one.original), is_overlay) ||
             std::ranges::any_of(field(one.original, {"EndpointSpec", "Ports"}), on_ingress);
    });
    for (const Json& host : facts_.hosts)
      if (const std::string why = text_at(host, "cannot_encrypt");
          plan_.needs_overlay && !why.empty() &&
          std::ranges::count(plan_.nodes, text_at(host, "id"), &Node::host_id) != 0)
        plan_.refusals.push_back("host " + text_at(host, "name") + " " + why);
  }

  // --- Networks, secrets and configs -------------------------------------------------------------

  /// Once the import has begun, what kith has under that name is what the import has created.
  bool is_new(const std::string& kind, const std::string& name, bool in_kith) {
    if (in_kith && !plan_.begun)
      plan_.refusals.push_back(kind + " " + name + ": kith already has a " + kind +
                               " of that name. Remove kith's first");
    return !in_kith;
  }

  /// The way back leaves what kith's own services use.
  [[nodiscard]] bool was_undone() const {
    return !plan_.begun && std::ranges::any_of(hosts_, [](const Host& host) {
      return host.node != nullptr && host.before.labels.contains(kSwarmIdLabel) &&
             host.before.labels.at(kSwarmIdLabel) == host.node->id;
    });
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
    const std::string name = object_name(network);
    if (is_predefined(network)) return;
    Json body = {{"Scope", "swarm"}};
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
    const Json* there = named(facts_.kith.networks, name);
    if (there != nullptr && was_undone() && field(*there, {"Driver"}) == body["Driver"] &&
        field(*there, {"Internal"}) == body["Internal"] &&
        field(*there, {"Attachable"}) == body["Attachable"])
      return plan_.notes.push_back("network " + name + ": kith has it from an earlier import");
    if (!is_new("network", name, there != nullptr)) return;
    if (named(facts_.local_networks, name) != nullptr)
      plan_.refusals.push_back("network " + name + ": this host also has a local network of " +
                               "that name. Remove it, or run the import on another manager");
    if (const Json& subnets = field(network, {"IPAM", "Config"});
        body["Driver"] == "overlay" && subnets.size() == 1 &&
        chosen_by_swarm(text_at(subnets[0], "Subnet"))) {
      body.erase("IPAM");
      plan_.notes.push_back("network " + name + ": kith chooses another subnet than " +
                            text_at(subnets[0], "Subnet"));
    }
    plan_.objects.push_back({"network", text_at(network, "Id"), std::move(body)});
  }

  void add_data(const std::string& kind, const Json& data, const Json& of_kith) {
    const std::string name = object_name(data);
    const bool in_kith = named(of_kith, name) != nullptr;
    if (const std::string why = kind == "secret" ? why_unreadable(data) : ""; why.empty()) {
      const bool kept = in_kith && was_undone();
      if (!kept && !is_new(kind, name, in_kith)) return;
      Json body = data["Spec"];
      if (body["Labels"].is_object()) body["Labels"].erase(kMarkLabel);
      plan_.objects.push_back({kind, text_at(data, "ID"), std::move(body), kept});
    } else if (in_kith) {
      plan_.notes.push_back("secret " + name + ": kith's own secret of that name takes its place");
    } else {
      plan_.refusals.push_back(
          "secret " + name + " cannot be read, because " + why +
          ". Create it in kith first: " + facts_.in_kith("secret create " + name + " FILE"));
    }
  }

  /// Swarm gives a drained node no address on its networks.
  void check_plain_containers(const Node& node) {
    const auto listed = facts_.containers.find(node.host_id);
    if (listed == facts_.containers.end()) return;
    for (const Json& container : listed->second) {
      if (!label_at(container, "com.docker.swarm.task.id").empty() ||
          !label_at(container, "io.kith.service").empty())
        continue;
      const std::string subject = "container " + listed_name(container) + " on " + node.host;
      for (const auto& endpoint : field(container, {"NetworkSettings", "Networks"}).items()) {
        const std::string& name = endpoint.key();
        const Json* network = named(facts_.swarm.networks, name);
        if (network == nullptr || field(*network, {"Attachable"}) != true) continue;
        if (text_at(*network, "Driver") != "overlay" && container["State"] == "running")
          plan_.refusals.push_back(subject + " keeps Swarm's network " + name +
                                   " there, and Docker allows no second one in its subnet. Stop " +
                                   "it, and create it again through kith's socket afterwards");
        else
          plan_.notes.push_back(
              subject + " stays on Swarm's network " + name +
              ", where it reaches no service. Once it has stopped, as at a reboot, it cannot " +
              "start again. Create it again through kith's socket after the import");
      }
    }
  }

  // --- Services ----------------------------------------------------------------------------------

  /// The nodes on which Swarm may run it.
  [[nodiscard]] std::vector<const Node*> nodes_for(const Service& service) const {
    std::vector<const Node*> out;
    for (const Node& node : plan_.nodes)
      if (node.availability == "active" && swarm_admits(node, service.record.constraints))
        out.push_back(&node);
    return out;
  }

  void check_constraints(const Service& service) {
    const std::vector<std::string>& constraints = service.record.constraints;
    for (const Host& host : hosts_) {
      const bool admitted = !first_unmet(constraints, host.after);
      const std::string& name = host.after.name;
      if (host.node != nullptr && admitted != swarm_admits(*host.node, constraints))
        return plan_.refuse(
            service, name + (admitted ? " meets" : " does not meet") +
                         " its constraints under kith, unlike under Swarm: " + listed(constraints) +
                         ". Give the host the same labels in both, or use a label for an address "
                         "or architecture");
      if (host.node == nullptr && host.active && admitted && is_global(service.parsed) &&
          std::ranges::any_of(service.parsed.mounts, is_host_data) && !service.shared)
        plan_.refuse(service, "it would also start on " + name +
                                  ", which is not in the swarm, without its data. Give it a " +
                                  "constraint, or run " +
                                  facts_.in_kith("node update --availability pause " + name));
    }
  }

  void keep_ports(Service& service, const Json& given) {
    const ServiceSpec& parsed = service.parsed;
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
        plan_.note(service,
                   "its spec names the port " + std::to_string(number) + ", which Swarm chose");
        break;
      }
  }

  /// On a manager, Docker's socket is the cluster's API.
  void translate_socket(Service& service) {
    const std::vector<MountSpec>& mounts = service.parsed.mounts;
    const auto mount = std::ranges::find_if(mounts, [](const MountSpec& one) {
      return one.type == "bind" && is_engine_socket(one.source);
    });
    if (mount == mounts.end()) return;
    const auto allows_worker = [&](const Node& node) {
      return !node.manager && swarm_admits(node, service.record.constraints);
    };
    if (service.record.on_worker ||
        (!service.record.ran && std::ranges::any_of(plan_.nodes, allows_worker)))
      return plan_.note(service, "it is not only for managers, so it keeps " + mount->source +
                                     ", which lists none of kith's services");
    service.spec["TaskTemplate"]["ContainerSpec"]["Mounts"][mount - mounts.begin()]["Source"] =
        facts_.kith_socket;
    service.spec["Labels"][kManagerSocketLabel] = mount->target;
    plan_.note(service, "it mounts kith's socket " + facts_.kith_socket + " instead of " +
                            mount->source + ", and has the label " + kManagerSocketLabel);
  }

  /// kith numbers the slots without gaps.
  void check_slot_numbers(const Service& service, const Tasks& tasks) {
    if (!service.slot_gaps || service.stage != Service::Stage::kUntouched) return;
    const auto is_template = [&](const DataRef& ref) {
      const bool secret = ref.kind == DataKind::kSecret;
      const Json* data = named(secret ? facts_.swarm.secrets : facts_.swarm.configs, ref.name);
      return data != nullptr && !field(*data, {"Spec", "Templating"}).is_null();
    };
    if (!names_field(field(service.original, {"TaskTemplate"}), ".Task.Slot") &&
        std::ranges::none_of(service.parsed.data, is_template))
      return;
    uint32_t highest = 0;
    for (const Json* task : tasks) highest = std::max(highest, count_at(*task, {"Slot"}));
    plan_.refuse(
        service,
        "its templates may depend on .Task.Slot, and its slots have gaps, which " +
            std::string("kith's do not. Fill them with ") +
            facts_.in_swarm("service scale -d " + service.name + "=" + std::to_string(highest)));
  }

  void check_copies(const Service& service, const MountSpec& mount) {
    const std::vector<std::string>& homes = service.record.homes;
    for (size_t slot = 0; slot < std::max<size_t>(homes.size(), 1); ++slot) {
      if (!homes.empty() && !homes[slot].empty()) continue;
      const std::string source = source_in_slot(plan_, service, mount, slot);
      std::vector<std::string> hosts;
      bool used_by_kith = false;
      bool undecided = false;  // a copy is on a host that no other slot has
      for (const Json* row : facts_.copies_of(source)) {
        const std::string host = text_at(*row, "node");
        const auto is_there = [&](const std::string& home) { return plan_.host_of(home) == host; };
        const auto allowed = [&](const Node* node) { return node->host == host; };
        if (std::ranges::none_of(nodes_for(service), allowed)) continue;
        hosts.push_back(host);
        used_by_kith = used_by_kith || field(*row, {"last_used"}) == true;
        undecided = undecided || std::ranges::none_of(homes, is_there);
      }
      if (hosts.size() < 2 || !undecided) continue;
      const std::string doubt = listed(hosts) + " have the volume " + source +
                                ", and Swarm does not know which was used last. ";
      // kith would go by its own last use, which may be older than Swarm's.
      if (used_by_kith)
        return plan_.refuse(service, doubt +
                                         "The last use that kith remembers may be outdated. Let "
                                         "it run once, and import it while it runs");
      if (is_job(service.parsed)) return;  // it runs on its last host
      if (homes.empty())
        return plan_.note(service, doubt +
                                       "Its next task waits until you choose one. Compare them "
                                       "with `kith volume ls`");
      return plan_.refuse(service, doubt + "Let it run once, or scale it to 0");
    }
  }

  void translate_storage(Service& service) {
    const ServiceSpec& parsed = service.parsed;
    const bool single_job = parsed.mode == ServiceMode::kReplicatedJob && parsed.replicas == 1;
    for (const MountSpec& mount : parsed.mounts)
      if (service.pinned || (single_job && !service.shared && is_host_data(mount)))
        check_copies(service, mount);
    const bool has_data = service.replicated && std::ranges::any_of(parsed.mounts, is_host_data);
    if (parsed.labels.contains("io.kith.failover") && (service.pinned || has_data) &&
        parsed.failover != Failover::kPinned)
      plan_.refuse(service, "remove its label io.kith.failover with " +
                                facts_.in_swarm("service update -d --label-rm io.kith.failover " +
                                                service.name) +
                                ", and add that again after the import");
    if (service.shared && has_data)  // its mounts may now have kith's socket
      service.spec["Labels"][kSwarmSharedLabel] =
          std::to_string(tying_mounts(parse_service_spec(dump(service.spec)).value_or(parsed)));
    if (!service.replicated || parsed.replicas == 0 || nodes_for(service).size() < 2) return;
    constexpr int kHostsForLease = 3;
    const auto is_member = [](const Json& host) { return host["state"] != "left"; };
    if (service.pinned)
      plan_.note(service,
                 "it has data on its host, so it waits for that host instead of failing over. "
                 "Swarm would start it elsewhere without that data. The label "
                 "io.kith.volume-copies=2 gives it a standby, and with io.kith.failover=majority "
                 "that takes over by itself");
    else if (service.shared && is_plain_single(parsed) &&
             std::ranges::count_if(facts_.hosts, is_member) < kHostsForLease)
      plan_.note(service,
                 "it writes to shared storage, so it waits for a failed host instead of failing "
                 "over, which could give it two writers. It fails over once kith has a third host, "
                 "such as a witness");
  }

  void translate_anonymous_volumes(Service& service) {
    const std::string kept = keep_volumes(plan_, facts_, service, Side::kSwarm);
    if (!service.record.anonymous.empty()) service.spec[kAnonymousField] = service.record.anonymous;
    if (kept.empty()) return;
    std::string text = "it goes on with its anonymous volumes";
    if (!service.replicated)
      text = "it starts without the data of its anonymous volumes, like every new task of Swarm";
    else if (is_plain_single(service.parsed) && !service.pinned)
      text += ". If they have data, it waits for their host instead of failing over";
    plan_.note(service, text + ". A stopped container keeps Swarm from deleting them: " + kept);
  }

  void translate_job(Service& service, const Tasks& tasks) {
    service.spec["Labels"][kEndedLabel] = "true";
    if (std::ranges::any_of(tasks, [](const Json* one) {
          return is_live(*one) || (state_of(*one) == "pending" && is_wanted(*one));
        }))
      return plan_.refuse(service, "the job has not finished. Wait for it, or remove it");
    const bool failed = !tasks.empty() && state_of(*tasks.back()) != "complete";
    plan_.note(service, std::string(failed ? "the job has failed" : "the job has ended") +
                            ". It gets the label kith.ended, so kith lists it as completed and "
                            "does not run it");
  }

  void translate_runs(Service& service) {
    const Record& record = service.record;
    EndedSlots slots;
    size_t waiting = 0;
    for (const auto& [slot, ended] : ended_slots(record.ended)) {
      slots[plan_.node(slot) == nullptr ? slot : plan_.node(slot)->host_id] = ended;
      waiting += ended.outcome == EndedInSwarm::Outcome::kRestarts ? 1 : 0;
    }
    if (!slots.empty()) service.spec["Labels"][kSwarmEndedLabel] = ended_label(slots);
    if (waiting != 0)
      plan_.note(service, "it waits for its restart delay, and kith waits for the rest of it");
    if (slots.size() > waiting)
      plan_.note(service, std::string(service.ended ? "it has" : "some of its tasks have") +
                              " ended. As under Swarm, only an update of the task runs " +
                              (service.ended ? "it" : "them") + " again");
    if (record.idle > slots.size())
      plan_.note(service, std::to_string(record.idle - slots.size()) +
                              " of its tasks are pending or fail under Swarm. The import does not "
                              "wait for them, and kith starts them when it can");
    const RestartPolicy& restart = service.parsed.restart;
    if (record.ran &&
        (restart.condition == RestartCondition::kNone || restart.delay > RestartPolicy{}.delay))
      plan_.note(service,
                 "its running tasks are stopped, and start again at once in kith, whatever their "
                 "restart policy. If they do a piece of work, wait until they have finished");
  }

  void translate(Service& service) {
    const Json& json = *named(facts_.swarm.services, service.name);
    const Tasks tasks = swarm_tasks(facts_, service.id);
    Json& spec = service.spec = service.original;
    if (const auto parsed = parse_service_spec(dump(spec)); !parsed)
      return plan_.refuse(service, parsed.error().message);
    spec["Labels"][kSwarmIdLabel] = service.id;
    spec.erase("Networks");
    spec["TaskTemplate"].erase("Networks");
    for (Json network : networks_of(service.original)) {
      network["Target"] = facts_.network_name(text_at(network, "Target"));
      spec["TaskTemplate"]["Networks"].push_back(std::move(network));
    }
    keep_ports(service, field(json, {"Endpoint", "Ports"}));
    check_constraints(service);
    check_slot_numbers(service, tasks);
    translate_socket(service);
    translate_storage(service);
    translate_anonymous_volumes(service);
    for (const std::string& home : service.record.homes)
      spec[kHomesField].push_back(plan_.node(home) == nullptr ? "" : plan_.node(home)->host_id);
    if (const Node* last = plan_.node(service.record.last_node);
        last != nullptr && service.parsed.mode == ServiceMode::kReplicatedJob)
      spec[kHomesField] = Json::array({last->host_id});
    if (is_job(service.parsed)) return translate_job(service, tasks);
    translate_runs(service);
    const auto is_outdated = [&](const Json* task) {
      return state_of(*task) == "running" &&
             field(*task, {"Spec", "ContainerSpec"}) !=
                 field(json, {"Spec", "TaskTemplate", "ContainerSpec"});
    };
    if (service.stage == Service::Stage::kUntouched && std::ranges::any_of(tasks, is_outdated))
      plan_.refuse(service, "its update has not finished. Wait for it, or run " +
                                facts_.in_swarm("service rollback -d " + service.name));
  }

  const Facts& facts_;
  Plan plan_;
  std::vector<Host> hosts_;
};

}  // namespace

const Node* Plan::node(const std::string& id) const {
  const auto found = std::ranges::find(nodes, id, &Node::id);
  return found == nodes.end() ? nullptr : &*found;
}

std::string Plan::host_of(const std::string& node_id) const {
  const Node* found = node(node_id);
  return found == nullptr ? "" : found->host;
}

void Plan::note(const Service& service, const std::string& text) {
  notes.push_back("service " + service.name + ": " + text);
}

void Plan::refuse(const Service& service, const std::string& text) {
  refusals.push_back("service " + service.name + ": " + text);
}

Status check_manager(const Json& info) {
  const std::string state = text_at(info, "LocalNodeState");
  if (state == "locked") return fail("the swarm is locked. Run `docker swarm unlock` first");
  if (state.empty() || state == "inactive")
    return fail(
        "this host's Docker is in no swarm. Run the command on a manager. Once all "
        "managers have left the swarm, an import cannot be undone");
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
  return ImportPlanner(facts).plan();
}

}  // namespace kith::swarm
