// The plan of `kith import swarm --undo`.

#include <algorithm>
#include <iomanip>
#include <sstream>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "cli/import/swarm_marks.h"
#include "cli/import/swarm_plan.h"
#include "cli/import/swarm_services.h"
#include "cli/projects/adopted_volumes.h"
#include "overlay/plan/engine_name.h"
#include "state/swarm_import.h"

namespace kith::swarm {
namespace {

ServiceSpec spec_of(const Json& service) {
  return parse_service_spec(dump(service["Spec"])).value_or(ServiceSpec{});
}

/// The mounts that it writes its data to, by their target.
std::map<std::string, MountSpec> written_mounts(const ServiceSpec& spec) {
  std::map<std::string, MountSpec> out;
  for (const MountSpec& mount : spec.mounts)
    if ((is_host_data(mount) || is_shared_volume(mount)) && !mount.read_only &&
        !is_anonymous_volume(mount.source))
      out[mount.target] = mount;
  return out;
}

/// As `--mount-add` takes it: a line of CSV.
std::string mount_option(const MountSpec& mount) {
  std::vector<std::string> fields = {"type=" + mount.type, "src=" + mount.source,
                                     "dst=" + mount.target};
  if (!mount.driver.empty()) fields.push_back("volume-driver=" + mount.driver);
  for (const auto& [key, value] : mount.driver_options)
    fields.push_back("volume-opt=" + key + "=" + value);
  std::ostringstream line;
  for (const std::string& one : fields) {
    if (&one != &fields.front()) line << ',';
    if (one.find_first_of(",\"") == std::string::npos)
      line << one;
    else
      line << std::quoted(one, '"', '"');
  }
  return shell_word(line.str());
}

bool has_tasks(const ServiceSpec& spec) {
  return is_global(spec) || spec.replicas != 0;
}

/// A client adds the digest whenever a registry answers.
bool is_same_image(const std::string& a, const std::string& b) {
  const auto name = [](const std::string& image) { return image.substr(0, image.find('@')); };
  return a == b || name(a) == b || a == name(b);
}

std::set<std::string> published_ports(const ServiceSpec& spec) {
  std::set<std::string> out;
  for (const PortSpec& port : spec.ports)
    if (port.published != 0) out.insert(std::to_string(port.published) + "/" + port.protocol);
  return out;
}

/// Slots count from 0 here.
std::string slot_name(const Service& service, size_t slot) {
  return service.name + "." + std::to_string(slot + 1);
}

class WayBack {
 public:
  explicit WayBack(const Facts& facts) : facts_(facts), plan_(read_swarm(facts)) {
    for (const Json& service : facts.kith.services)
      if (named(facts.swarm.services, object_name(service)) == nullptr)
        staying_.push_back(spec_of(service));
  }

  Plan plan() && {
    for (const Json& network : facts_.swarm.networks)
      if (!is_predefined(network) && field(network, {"Ingress"}) != true)
        remove_object("network", network, facts_.kith.networks);
    for (const Json& secret : facts_.swarm.secrets)
      if (why_unreadable(secret).empty()) remove_object("secret", secret, facts_.kith.secrets);
    for (const Json& config : facts_.swarm.configs)
      remove_object("config", config, facts_.kith.configs);
    for (const Json& host : facts_.hosts) check_answers(host);
    for (Service& service : plan_.services) {
      check_rivals(service);
      check_job(service);
      const bool had_ended = service.ended;
      // Before the import is done, a last use is one of an earlier import.
      if (!follow_tasks(service) && service.pinned && plan_.done) follow_copies(service);
      renew_global_tasks(service, had_ended);
      note_reruns(service);
      check_homes(service);
      if (const Json* there = named(facts_.kith.services, service.name))
        compare(service, spec_of(*there));
      else if (plan_.done && !service.ended && has_tasks(service.parsed))
        plan_.note(service,
                   "it was removed in kith, and Swarm starts it again. To leave it out, run " +
                       facts_.in_swarm("service rm " + service.name));
    }
    return std::move(plan_);
  }

 private:
  void check_answers(const Json& host) {
    const std::string id = text_at(host, "id");
    const std::string name = text_at(host, "name");
    if (runs_tasks(host) && !facts_.containers.contains(id) &&
        std::ranges::count(plan_.nodes, id, &Node::host_id) == 0)
      plan_.refusals.push_back("host " + name +
                               " does not answer, so its tasks may still run. Start it, or run "
                               "`kith node rm " +
                               name + "`");
  }

  /// Unless a service that stays in kith uses it.
  void remove_object(const std::string& kind, const Json& object, const Json& of_kith) {
    const std::string name = object_name(object);
    const Json* there = named(of_kith, name);
    if (there == nullptr) return;
    const std::string id = text_at(*there, kind == "network" ? "Id" : "ID");
    const std::string copy = text_at(field(object, {"Spec", "Labels"}), kMarkLabel);
    if (kind == "secret" ? !copy.empty() && copy != id
                         : field(object, {"Spec", "Data"}) != field(*there, {"Spec", "Data"}))
      return plan_.notes.push_back(kind + " " + name + ": it was replaced in kith, which keeps " +
                                   "the new one. Swarm's services get the old value");
    std::vector<std::string> users;
    for (const ServiceSpec& spec : staying_)
      if (std::ranges::count(spec.networks, id, &NetworkRef::target) != 0 ||
          std::ranges::count(spec.data, id, &DataRef::id) != 0)
        users.push_back(spec.name);
    const size_t services = users.size();
    if (kind == "network") add_plain_containers(name, users);
    if (users.empty()) return plan_.objects.push_back({kind, id, {{"Name", name}}});
    const std::string stays = kind + " " + name + ": kith keeps its own for " + listed(users);
    if (kind != "network")
      plan_.notes.push_back(stays);
    else if (text_at(object, "Driver") == "overlay")
      plan_.notes.push_back(stays + ", which Swarm does not have. There no service of Swarm is " +
                            "reachable any more, such as a proxy or database");
    else
      plan_.refusals.push_back(
          stays + ", and Docker allows no second one in its subnet. " +
          (services == 0 ? "Remove that" : "Run " + facts_.in_kith("service rm " + users.front())));
  }

  void add_plain_containers(const std::string& network, std::vector<std::string>& users) const {
    for (const auto& [host, containers] : facts_.containers)
      for (const Json& container : containers)
        if (label_at(container, "io.kith.service").empty() &&
            field(container, {"NetworkSettings", "Networks"})
                .contains(engine_network_name(network, true)))
          users.push_back("the container " + listed_name(container));
  }

  /// Swarm would not run it to its end.
  void check_job(const Service& service) {
    for (const Json& task : facts_.kith_tasks)
      if (is_job(service.parsed) && task["service"] == service.name && task["state"] == "running")
        return plan_.refuse(service, "the job is running on " + text_at(task, "node") +
                                         ". Wait until it has ended");
  }

  /// The way back stops only the services that Swarm knows.
  void check_rivals(const Service& service) {
    if (!has_tasks(service.parsed)) return;
    const std::set<std::string> ports = published_ports(service.parsed);
    for (const ServiceSpec& other : staying_) {
      for (const auto& [target, theirs] : written_mounts(other))
        for (const auto& [own_target, own] : written_mounts(service.parsed))
          if (own.source == theirs.source && has_tasks(other))
            plan_.refuse(service, "kith's service " + other.name + " also writes to " + own.source +
                                      ". Remove that service, or scale it to 0");
      for (const std::string& port : published_ports(other))
        if (ports.contains(port))
          plan_.refuse(service, "kith's service " + other.name + " also publishes the port " +
                                    port + ". Remove that service, or give it another port");
    }
  }

  /// The image that it runs in kith, unless Swarm would run the same. A tag may have a newer image
  /// in kith, so the hosts' images decide where they are known.
  [[nodiscard]] std::string other_image(const Service& service, const ServiceSpec& now) const {
    const std::string& then = service.parsed.image;
    const bool same_name = is_same_image(then, now.image);
    bool same_content = false;
    for (const auto& [host, images] : facts_.images)
      for (const Json& container : facts_.containers.at(host)) {
        const std::string id = text_at(container, "ImageID");
        if (!is_task_of(container, service, Side::kKith) || container["State"] != "running" ||
            !images.contains(then) || !images.contains(id))
          continue;
        const std::string used = text_at(container, "Image");
        const bool by_digest = used.find('@') != std::string::npos;
        const bool known = !images.at(then).empty();
        if (known && images.at(then) == images.at(id))
          same_content = true;
        else if (!same_name)
          return now.image;
        else if (known || (by_digest && then.find('@') != std::string::npos &&
                           !then.ends_with(used.substr(used.find('@')))))
          return by_digest ? used : id;
      }
    return same_name || same_content ? "" : now.image;
  }

  /// `now`: its spec in kith.
  void compare(const Service& service, const ServiceSpec& now) {
    const ServiceSpec& then = service.parsed;
    const auto in_swarm = written_mounts(then);
    const auto in_kith = written_mounts(now);
    std::vector<std::string> changes;
    std::string options;
    for (const auto& [target, mount] : in_swarm) {
      if (in_kith.contains(target) && in_kith.at(target).source == mount.source) continue;
      changes.push_back("no longer mounts " + mount.source);
      if (!in_kith.contains(target)) options += " --mount-rm " + shell_word(target);
    }
    for (const auto& [target, mount] : in_kith) {
      if (in_swarm.contains(target) && in_swarm.at(target).source == mount.source) continue;
      changes.push_back("writes to " + mount.source);
      options += " --mount-add " + mount_option(mount);
    }
    const std::string image = other_image(service, now);
    if (!image.empty() && !in_kith.empty()) {
      changes.push_back("runs " + image + " instead of " + then.image);
      options += " --image " + shell_word(image);
    } else if (!image.empty()) {
      plan_.note(service, "Swarm runs it with the image " + then.image + ", not " + image);
    }
    if (!changes.empty())
      plan_.refuse(service, "in kith it " + listed(changes) +
                                ", so Swarm's definition no longer fits its data. Undo that change "
                                "in kith, or make it in Swarm too with " +
                                facts_.in_swarm("service update -d --no-resolve-image" + options +
                                                " " + service.name));
    note_effects(service, now);
  }

  void note_surplus(const Service& service, const ServiceSpec& now) {
    std::set<std::string> hosts;
    for (const Json& task : facts_.kith_tasks)
      if (task["service"] == service.name && task["desired"] == "running")
        hosts.insert(text_at(task, "node"));
    plan_.note(service, "Swarm will run only " + std::to_string(service.parsed.replicas) +
                            " of its " + std::to_string(now.replicas) + " replicas" +
                            (written_mounts(now).empty()
                                 ? ""
                                 : ". Their data is on " + listed({hosts.begin(), hosts.end()}) +
                                       ", so give it a constraint before you scale it up"));
  }

  void note_effects(const Service& service, const ServiceSpec& now) {
    const Json& in_swarm = *named(facts_.swarm.services, service.name);
    std::set<std::string> ports = published_ports(now);
    for (const std::string& port : published_ports(service.parsed)) ports.erase(port);
    for (const Json& port : field(in_swarm, {"Endpoint", "Ports"}))
      ports.erase(text(port, "PublishedPort") + "/" + text_at(port, "Protocol"));
    if (!ports.empty())
      plan_.note(service, "Swarm does not publish " + listed({ports.begin(), ports.end()}));
    const auto is_due = [](const Json* task) {
      return is_wanted(*task) && state_of(*task) == "pending";
    };
    if (is_job(service.parsed) && std::ranges::any_of(swarm_tasks(facts_, service.id), is_due))
      plan_.note(service,
                 "Swarm runs the job again. It was updated there since the import, or it had "
                 "failed and the manager has restarted");
    if (service.replicated && now.replicas > service.parsed.replicas) note_surplus(service, now);
    const RestartPolicy& restart = service.parsed.restart;
    if (!has_tasks(now) && has_tasks(service.parsed) && !service.ended)
      plan_.note(service, "it is stopped in kith, and Swarm starts it again");
    else if (!service.ended && has_tasks(service.parsed) &&
             (service.replicated || service.record.ran ||
              restart.condition != RestartCondition::kNone) &&
             (restart.condition != RestartCondition::kAny || restart.max_attempts != 0 ||
              restart.delay > RestartPolicy{}.delay))
      plan_.note(service,
                 "Swarm runs all its tasks again at once, also those that have ended or wait for "
                 "their restart delay");
    if (const std::string kept = keep_volumes(plan_, facts_, service, Side::kKith); !kept.empty())
      plan_.note(service,
                 "Swarm starts it on new, empty anonymous volumes, like every new task. To go on "
                 "with the data, mount these by name in Swarm's service. A stopped container keeps "
                 "them: " +
                     kept);
  }

  /// Swarm may know no home, as after a deploy to its socket, which drops the record.
  void settle_slot(Service& service, size_t slot, const std::string& host) {
    std::string& home = service.record.homes[slot];
    const auto node = std::ranges::find(plan_.nodes, host, &Node::host);
    if (!service.pinned) {
      home = node == plan_.nodes.end() ? "" : node->id;
      return;
    }
    if (plan_.node(home) == nullptr)
      home = (node == plan_.nodes.end() ? plan_.nodes.front() : *node).id;
    if (plan_.host_of(home) != host)
      plan_.refuse(service,
                   "its data is now on " + host +
                       (service.in_kith ? ". Bring" : ". Deploy it in kith again, and bring") +
                       " it back with `kith move " + slot_name(service, slot) + " " +
                       plan_.host_of(home) + "`, with `--bind` for each of its folders");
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
      for (size_t slot = 0; slot < service.record.homes.size(); ++slot)
        // A replica that has always been pending has no data on the host that it waits for.
        if (task["slot"] == slot_name(service, slot) &&
            !(task["state"] == "pending" && service.record.idle != 0 &&
              service.record.homes[slot].empty()))
          settle_slot(service, slot, host);
      if (task["state"] == "running" && !is_job(service.parsed)) follow_run(service, task);
    }
    follow_volumes(service);
    return any;
  }

  /// A slot that runs has not ended, whatever it had under Swarm.
  void follow_run(Service& service, const Json& task) const {
    const auto node = std::ranges::find(plan_.nodes, text_at(task, "node"), &Node::host);
    EndedSlots ended = ended_slots(service.record.ended);
    ended.erase(text_at(task, "slot").substr(service.name.size() + 1));
    if (node != plan_.nodes.end()) ended.erase(node->id);
    service.record.ended = ended_label(ended);
    service.ended = false;
  }

  /// Only a new task template makes Swarm replace a global task that it does not restart. That runs
  /// those that have ended too, so it needs a task that runs, or that the import has stopped.
  void renew_global_tasks(Service& service, bool had_ended) const {
    const RestartPolicy& restart = service.parsed.restart;
    if (service.replicated || service.ended ||
        (service.stage != Service::Stage::kHeld && !service.in_kith) ||
        (!had_ended && restart.condition == RestartCondition::kAny && restart.max_attempts == 0))
      return;
    const auto runs = [&](const Json& task) {
      return task["service"] == service.name && task["desired"] == "running" &&
             task["state"] == "running";
    };
    service.record.ran =
        service.in_kith ? std::ranges::any_of(facts_.kith_tasks, runs) : service.record.ran;
    if (service.record.ran)
      service.original["TaskTemplate"]["ForceUpdate"] =
          count_at(service.original, {"TaskTemplate", "ForceUpdate"}) + 1;
  }

  /// A node that restarts reports its old tasks again, and Swarm takes the last report for the
  /// newest task. At the node's next update it replaces that task if its template is outdated.
  void note_reruns(const Service& service) {
    if (service.replicated || !service.ended || is_job(service.parsed)) return;
    const auto written = [](const Json* task) {
      const std::string time = text_at(*task, "UpdatedAt");
      return time.substr(0, time.find('Z'));
    };
    std::vector<std::string> names;
    for (const Node& node : plan_.nodes) {
      Tasks tasks = swarm_tasks(facts_, service.id);
      std::erase_if(tasks, [&](const Json* task) { return text_at(*task, "NodeID") != node.id; });
      if (!tasks.empty() && takes_tasks(&node, service) &&
          field(*std::ranges::max(tasks, {}, written), {"Spec"}) != field(*tasks.back(), {"Spec"}))
        names.push_back(node.name);
    }
    if (!names.empty())
      plan_.note(service, "Swarm runs it once more on " + listed(names) +
                              ", as at any update of a node that has restarted with a task from "
                              "before the service's last update. To prevent that, run " +
                              facts_.in_swarm("service rm " + service.name) +
                              ", which leaves it in kith");
  }

  [[nodiscard]] bool runs_in_kith(const Service& service, size_t slot) const {
    return std::ranges::any_of(facts_.kith_tasks, [&](const Json& task) {
      return task["slot"] == slot_name(service, slot) && task["desired"] == "running" &&
             task["state"] != "pending";
    });
  }

  /// The options of `docker node update` that make a node like its host in kith.
  [[nodiscard]] std::string like_its_host(const Node& node) const {
    std::string out;
    if (node.availability == "drain") out = " --label-add " + std::string(kMarkLabel) + "=active";
    for (const Json& host : facts_.kith_nodes)
      for (const auto& [key, value] : labels_in(field(host, {"Spec", "Labels"})))
        if (host["ID"] == node.host_id && !node.host_labels().contains(key))
          out += " --label-add " + shell_word(key + "=" + value);
    return out;
  }

  /// Swarm has to be able to start each replica that runs, where it has its data.
  void check_homes(const Service& service) {
    const std::string leave =
        "To leave it in kith, run " + facts_.in_swarm("service rm " + service.name);
    const bool own_data = std::ranges::any_of(service.parsed.mounts, [](const MountSpec& mount) {
      return mount.source.find(".Task.") != std::string::npos;
    });
    std::string pending;
    for (size_t slot = 0; slot < service.record.homes.size(); ++slot) {
      const auto node = std::ranges::find(plan_.nodes, service.record.homes[slot], &Node::id);
      Node* home = node == plan_.nodes.end() ? nullptr : &*node;
      const std::string name = slot_name(service, slot);
      const bool runs = runs_in_kith(service, slot);
      if (home != nullptr && service.pinned && home->availability == "pause" &&
          (runs || service.record.idle == 0) && !std::exchange(home->resumes, true))
        plan_.notes.push_back("node " + home->name + " is paused in Swarm. It is active until " +
                              name + " has started, so global services and jobs may start there");
      if (takes_tasks(home, service)) {
        if (!service.pinned || pending.empty()) continue;
        const std::string swap =
            "Swarm may give the host of " + name + " to " + pending + ", which has none";
        if (own_data) return plan_.refuse(service, swap + " and other volumes. " + leave);
        return plan_.note(service, swap + ", as at each restart under Swarm");
      }
      if (!runs) {
        pending = name;
      } else if (service.pinned && home != nullptr) {
        const std::string options = like_its_host(*home);
        plan_.refuse(
            service,
            name + " has its data on " + home->name + ", where Swarm would not start it. " +
                (options.empty()
                     ? leave
                     : "Run " + facts_.in_swarm("node update" + options + " " + home->id)));
      } else if (service.bound && !service.pinned) {
        plan_.note(service, "Swarm cannot run " + name +
                                " on its host in kith, so its clients need another address");
      }
    }
  }

  /// For an import that follows an interrupted way back.
  void follow_volumes(Service& service) const {
    for (const auto& [host, containers] : facts_.containers)
      for (const Json& container : containers) {
        if (!is_task_of(container, service, Side::kKith) || container["State"] != "running")
          continue;
        for (size_t slot = 0; slot < service.record.homes.size(); ++slot)
          if (label_at(container, "io.kith.slot") == std::to_string(slot + 1))
            if (Json volumes = unnamed_volumes(container, service); !volumes.empty())
              service.record.anonymous[slot] = std::move(volumes);
      }
  }

  /// Whether any service would use that volume or folder on the host under Swarm.
  [[nodiscard]] bool used_on(const std::string& source, const std::string& host) const {
    for (const Service& service : plan_.services)
      for (const MountSpec& mount : service.parsed.mounts)
        for (size_t slot = 0; slot < service.record.homes.size(); ++slot)
          if (source_in_slot(plan_, service, mount, slot) == source &&
              plan_.host_of(service.record.homes[slot]) == host)
            return true;
    return false;
  }

  void follow_copies(Service& service) {
    for (const MountSpec& mount : service.parsed.mounts)
      for (size_t slot = 0; slot < service.record.homes.size(); ++slot) {
        const std::string source = source_in_slot(plan_, service, mount, slot);
        const auto copies = facts_.copies_of(source);
        for (const Json* row : copies)
          if (const std::string host = text_at(*row, "node");
              (field(*row, {"last_used"}) == true || copies.size() == 1) &&
              (service.record.homes[slot].empty() || !used_on(source, host)))
            settle_slot(service, slot, host);
      }
  }

  const Facts& facts_;
  Plan plan_;
  std::vector<ServiceSpec> staying_;  ///< kith's services that Swarm does not have
};

}  // namespace

Plan plan_way_back(const Facts& facts) {
  return WayBack(facts).plan();
}

}  // namespace kith::swarm
