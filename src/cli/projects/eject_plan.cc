#include "cli/projects/eject_plan.h"

#include <algorithm>

#include "base/json.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/projects/move_stack.h"
#include "cli/projects/old_containers.h"
#include "cli/projects/project.h"
#include "cli/projects/stack_adopt.h"
#include "cli/report.h"
#include "io/http.h"
#include "state/host_name.h"
#include "state/host_paths.h"

namespace kith {
namespace {

/// Of a row of `kith volume ls`: a container would find data under its name.
bool is_live_copy(const Json& row) {
  const std::string role = text_at(row, "role");
  const std::string state = text_at(row, "state");
  return (role.empty() || role == "primary" || role == "old") && state != "missing";
}

/// Such as a migration, whose image may well declare a VOLUME.
bool may_end(const Json& spec) {
  const Json& restart = field(spec, {"TaskTemplate", "RestartPolicy", "Condition"});
  return restart == "none" || restart == "on-failure" ||
         field(spec, {"Labels"}).contains(compose::kRestartLabel);
}

class EjectPlanner {
 public:
  EjectPlanner(const AgentClient& agent, const compose::Stack& stack)
      : agent_(agent), stack_(stack), plan_{stack.name} {}

  Result<EjectPlan> run() {
    if (Status read = read_state(); !read) return fail(read.error());
    if (Status apart = check_namesake(); !apart) return fail(apart.error());
    for (EjectedService& service : plan_.services) {
      if (!service.id.empty()) check_deployed(service);
      if (Status found = find_unlisted_volumes(service); !found) return fail(found.error());
      for (const std::string& source : data_sources(service.spec)) locate(source, service);
      for (const auto& [path, volume] : service.anonymous) locate(volume, service);
    }
    check_compose();
    note_conversion();
    if (Status checked = check_neighbours(); !checked) return fail(checked.error());
    for (const std::string& path : coverage_.excluded)
      plan_.notes.push_back(path + " is excluded, so Compose gets what this host has there");
    return std::move(plan_);
  }

 private:
  Status read_state() {
    auto setting = read_protection(agent_, plan_.name);
    if (!setting) return fail(setting.error());
    plan_.setting = std::move(*setting);
    if (plan_.setting)
      coverage_ = {.excluded = plan_.setting->excluded, .files = plan_.setting->files};
    auto containers = compose_containers(agent_, plan_.name);
    if (!containers) return fail(containers.error());
    plan_.containers = std::move(*containers);
    const auto volumes = ask_json(agent_, "/kith/v1/volumes?sizes=0");
    if (!volumes) return fail(volumes.error());
    copies_ = field(*volumes, {"volumes"});
    if (Status read = read_deployed(); !read) return read;
    return read_removed();
  }

  Status read_deployed() {
    const auto places = ask_places(agent_, plan_.name);
    if (!places) return fail(places.error());
    plan_.host = text_at(*places, "to");
    for (const Json& place : field(*places, {"services"})) {
      const std::string name = text_at(place, "name");
      const auto inspected = ask_json(agent_, "/services/" + percent_encode(name));
      if (!inspected) return fail(inspected.error());
      const compose::StackService* written = in_file(name);
      const size_t prefix = name.starts_with(plan_.name + "_") ? plan_.name.size() + 1 : 0;
      EjectedService service{name,
                             written != nullptr ? written->key : name.substr(prefix),
                             text_at(*inspected, "ID"),
                             field(*inspected, {"Spec"}),
                             place,
                             place["anonymous"].get<VolumesByPath>()};
      add_mounts(adopted_mounts(*inspected), service);
      plan_.services.push_back(std::move(service));
    }
    return {};
  }

  /// By `docker stack rm`, or by an eject that was interrupted.
  Status read_removed() {
    const auto remembered = remembered_volumes(agent_);
    if (!remembered) return fail(remembered.error());
    for (const compose::StackService& written : stack_.services) {
      if (std::ranges::count(plan_.services, written.name, &EjectedService::name) != 0) continue;
      EjectedService service{written.name, written.key, {}, written.spec};
      for (const ComposeContainer& container : plan_.containers)
        if (container.key == service.key) service.anonymous = container.anonymous;
      if (service.anonymous.empty() && remembered->contains(service.name))
        add_mounts(remembered->at(service.name).mounts, service);
      plan_.services.push_back(std::move(service));
    }
    return {};
  }

  /// Compose tells the containers of two projects with one name apart only by their services.
  Status check_namesake() {
    const std::string folder = namesake_folder(agent_, stack_);
    if (folder.empty()) return {};
    const std::string other =
        "this host has another Compose project named " + plan_.name + ", in " + folder;
    for (const ComposeContainer& container : plan_.containers)
      if (!container.placeholder &&
          std::ranges::count(plan_.services, container.key, &EjectedService::key) != 0)
        return fail(other + ", and Compose would replace its container " + container.name +
                    ". Run `docker compose down` in that folder, or eject on another host");
    plan_.notes.push_back(other +
                          ". The two will share networks of the same name, and Compose's "
                          "--remove-orphans in either folder would remove the other's containers");
    return {};
  }

  static void add_mounts(const Json& mounts, EjectedService& service) {
    for (const Json& mount : mounts)
      service.anonymous[text_at(mount, "Target")] = text_at(mount, "Source");
  }

  [[nodiscard]] const compose::StackService* in_file(const std::string& name) const {
    const auto at = std::ranges::find(stack_.services, name, &compose::StackService::name);
    return at == stack_.services.end() ? nullptr : &*at;
  }

  /// The named volumes, folders and files that it writes to, and that are the project's own.
  [[nodiscard]] std::set<std::string> data_sources(const Json& spec) const {
    std::set<std::string> out;
    for (const Json& mount : field(spec, {"TaskTemplate", "ContainerSpec", "Mounts"})) {
      const Json& device = field(mount, {"VolumeOptions", "DriverConfig", "Options", "device"});
      const std::string source = device.is_null() ? text_at(mount, "Source") : text_of(&device);
      if (!source.empty() && !is_anonymous_volume(source) && field(mount, {"ReadOnly"}) != true &&
          coverage_.role_of(source, true) == MountRole::kData)
        out.insert(source.starts_with('/') ? clean_path(source) : source);
    }
    return out;
  }

  void check_deployed(const EjectedService& service) {
    const Json& place = service.place;
    if (const std::string why = text_at(place, "out_of_reach");
        !why.empty() && doubts_.insert(text_at(place, "doubt")).second)
      plan_.refusals.push_back(why);
    if (const compose::StackService* written = in_file(service.name)) {
      const std::set<std::string> mounted = data_sources(written->spec);
      for (const std::string& source : data_sources(service.spec))
        if (!mounted.contains(source))
          plan_.refusals.push_back(
              written->at + ": Compose would start without " + source +
              ". Use the folder and files of the last `kith deploy`, or deploy these first");
    } else {
      plan_.notes.push_back(service.name + " is not in these files or profiles, and ends too");
    }
    if (place["has_data"] != true) return;
    if (place["spread"] == true)
      plan_.notes.push_back("Compose gets the data of one replica of " + service.name +
                            ". The anonymous volumes of the others are deleted");
    if (const std::string host = text_at(place, "host"); !host.empty() && host != plan_.host)
      add_elsewhere("the data of " + service.name + " is on " + host, service);
  }

  /// Only a running task shows a service's anonymous volumes. Removing the service deletes them.
  Status find_unlisted_volumes(EjectedService& service) {
    if (service.id.empty() || !service.place["anonymous"].empty()) return {};
    const VolumesByPath adopted = service.anonymous;
    const Json filter = {{"label", Json::array({"io.kith.service_id=" + service.id})}};
    const auto here = ask_json(agent_, "/volumes?filters=" + percent_encode(dump(filter)));
    if (!here) return fail(here.error());
    for (const Json& volume : field(*here, {"Volumes"})) {
      const Json& labels = field(volume, {"Labels"});
      const std::string link = text_at(labels, "io.kith.volume.link");
      service.anonymous.try_emplace(text_at(labels, "io.kith.volume.target"),
                                    link.empty() ? text_at(volume, "Name") : link);
    }
    for (const Json& row : copies_) {
      const std::string name = text_at(row, "name");
      const std::string node = text_at(row, "node");
      if (!name.starts_with(kOwnVolumePrefix + service.name + ".") || !is_live_copy(row) ||
          node == plan_.host || service.place["spread"] == true ||
          std::ranges::count(adopted, name, &VolumesByPath::value_type::second) != 0)
        continue;
      const std::string what = "the anonymous volume " + name + " on " + node;
      if (plan_.setting || may_end(service.spec))
        plan_.notes.push_back(what + " is deleted, because no running task has it");
      else
        plan_.refusals.push_back(
            what + " moves only while " + service.name +
            " runs. Start that, or delete the volume with `kith volume rm --force --node " + node +
            " " + name + "`");
    }
    return {};
  }

  /// By where it was last used, which also decides where a later `kith protect` starts.
  void locate(const std::string& source, const EjectedService& service) {
    if (field(service.place, {"spread"}) == true ||
        coverage_.role_of(source, true) != MountRole::kData)
      return;
    const Json* newest = nullptr;
    const auto rank = [&](const Json& row) {
      return std::tuple(is_live_copy(row), row["last_used"] == true, row["node"] == plan_.host);
    };
    for (const Json& row : copies_) {
      if (row["name"] != source) continue;
      if (row["state"] == "shared") return;
      if (newest == nullptr || rank(row) > rank(*newest)) newest = &row;
    }
    if (newest == nullptr || (is_live_copy(*newest) && (*newest)["node"] == plan_.host)) return;
    const std::string where = source + " is on " + text_at(*newest, "node");
    if (field(service.place, {"movable"}) == true) {
      if (service.place["host"] != (*newest)["node"]) add_elsewhere(where, service);
    } else if ((*newest)["reachable"] != true) {
      plan_.refusals.push_back("the newest data is out of reach: " + where +
                               ", which does not answer. Bring that host back");
    } else {
      add_elsewhere(where, service);
    }
  }

  void add_elsewhere(std::string what, const EjectedService& service) {
    plan_.elsewhere.insert(std::move(what));
    if (field(service.place, {"movable"}) != true && field(service.place, {"job"}) != true)
      plan_.needs_deploy = true;
  }

  void note_conversion() {
    for (const EjectedService& service : plan_.services) {
      if (!retired_containers(agent_, service.name).empty() ||
          (plan_.needs_deploy &&
           std::ranges::count(plan_.containers, service.key, &ComposeContainer::key) != 0))
        plan_.notes.push_back("the files that " + service.key +
                              " had outside volumes before its adoption are removed");
      if (const std::string name = text_of(&field(service.spec, {"Labels", kHostNameLabel}));
          !name.empty() && field(service.place, {"has_data"}) == true)
        plan_.notes.push_back(
            service.key + " gets a new host name. If its data depends on that, add \"hostname: " +
            name + "\" to the file");
    }
  }

  /// It may run what kith no longer has, unless it does so on outdated data.
  void check_compose() {
    for (const ComposeContainer& container : plan_.containers) {
      const auto service = std::ranges::find(plan_.services, container.key, &EjectedService::key);
      if (!container.runs || service == plan_.services.end() ||
          (service->id.empty() && plan_.elsewhere.empty()))
        continue;
      return plan_.refusals.push_back(
          "Compose runs " + container.name + " here" +
          (plan_.elsewhere.empty() ? " beside kith" : ", but " + *plan_.elsewhere.begin()) +
          ". Run `docker compose stop` first");
    }
  }

  /// What other stacks need of this one.
  Status check_neighbours() {
    const Json state = project_state(agent_, plan_.name).value_or(Json());
    for (const std::string& other : strings_in(field(state, {"shares_with"})))
      if (read_protection(agent_, other).value_or(std::nullopt))
        plan_.refusals.push_back(other + " shares data with " + plan_.name +
                                 ", and a failover would take it from Compose. Run `kith protect "
                                 "--off` in its folder first");
    const auto networks = list_by_label(agent_, "/networks", kStackNameLabel + ("=" + plan_.name));
    if (!networks) return fail(networks.error());
    const auto services = ask_list(agent_, "/services");
    if (!services) return fail(services.error());
    for (const Json& service : *services) {
      if (field(service, {"Spec", "Labels", kStackNameLabel}) == plan_.name) continue;
      for (const Json& joined : field(service, {"Spec", "TaskTemplate", "Networks"}))
        for (const Json& network : *networks)
          if (text_at(joined, "Target") == text_at(network, "Id"))
            plan_.refusals.push_back(
                text_at(service["Spec"], "Name") + " uses the network " + text_at(network, "Name") +
                ", which Compose has to create again. Take that service down first");
    }
    return {};
  }

  const AgentClient& agent_;
  const compose::Stack& stack_;
  EjectPlan plan_;
  Coverage coverage_;
  Json copies_;  ///< the rows of `kith volume ls`
  std::set<std::string> doubts_;
};

}  // namespace

bool EjectPlan::deployed() const {
  return std::ranges::any_of(services, [](const EjectedService& one) { return !one.id.empty(); });
}

bool EjectPlan::replaces(const ComposeContainer& container) const {
  const auto service = std::ranges::find(services, container.key, &EjectedService::key);
  return service != services.end() && !container.runs &&
         (!service->id.empty() || container.stranded);
}

Result<EjectPlan> plan_eject(const AgentClient& agent, const compose::Stack& stack) {
  return EjectPlanner(agent, stack).run();
}

}  // namespace kith
