#include "cli/projects/stack_adopt.h"

#include <algorithm>
#include <filesystem>
#include <future>

#include "base/bytes.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/path_pattern.h"
#include "base/size_text.h"
#include "cli/named_network.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/projects/old_containers.h"
#include "cli/projects/project.h"
#include "cli/projects/unmounted_files.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr const char* kProjectLabel = "com.docker.compose.project";

Status post(const AgentClient& agent, const std::string& path, const Json& body = {}) {
  // A stop takes as long as the container's grace period.
  const auto answer =
      agent.ask("POST", path, body.is_null() ? "" : dump(body), AgentClient::kForEver);
  return answer ? Status{} : fail(answer.error());
}

/// False: the file mounts something else there.
bool add_mount(Json mount, Json& spec) {
  Json& mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"];
  const auto written = std::find_if(mounts.begin(), mounts.end(), [&](const Json& one) {
    return same_path(text_at(one, "Target"), text_at(mount, "Target"));
  });
  if (written == mounts.end())
    mounts.push_back(std::move(mount));
  else if (text_at(*written, "Type") == "volume" && text_at(*written, "Source").empty())
    *written = std::move(mount);
  else
    return false;
  return true;
}

std::vector<Json> anonymous_mounts(const Json& inspected, const std::string& name) {
  std::map<std::string, Json> by_target;
  for (const Json& mount : field(inspected, {"Mounts"}))
    if (text_at(mount, "Type") == "volume" && is_anonymous_volume(text_at(mount, "Name")))
      by_target[text_at(mount, "Destination")] = {
          {"Type", "volume"},
          {"Source", text_at(mount, "Name")},
          {"Target", text_at(mount, "Destination")},
          {"VolumeOptions", {{"Labels", {{kAdoptedLabel, name}}}}}};
  std::vector<Json> out;
  for (auto& [target, mount] : by_target) out.push_back(std::move(mount));
  return out;
}

/// What POST /networks/create needs to make it again.
Json creation_of(const Json& network) {
  Json body = Json::object();
  for (const char* key :
       {"Name", "Driver", "IPAM", "Internal", "Attachable", "EnableIPv6", "Options", "Labels"})
    if (!field(network, {key}).is_null()) body[key] = field(network, {key});
  return body;
}

std::string project_filter(const std::string& name) {
  return "filters=" +
         percent_encode(dump({{"label", Json::array({kProjectLabel + ("=" + name)})}}));
}

/// The folder of another Compose file, if the container writes to data there that `stack` lacks.
std::string folder_left_behind(const Json& container, const compose::Stack& stack) {
  const std::string folder =
      text_of(&field(container, {"Config", "Labels", "com.docker.compose.project.working_dir"}));
  if (std::error_code missing; !std::filesystem::is_directory(folder, missing) ||
                               std::filesystem::equivalent(folder, stack.directory, missing))
    return {};
  std::set<std::string> kept;
  for (const compose::StackService& service : stack.services)
    for (const Json& mount : field(service.spec, {"TaskTemplate", "ContainerSpec", "Mounts"}))
      kept.insert(text_at(mount, "Source"));
  for (const Json& mount : field(container, {"Mounts"}))
    if (const std::string source = text_at(mount, "Source");
        field(mount, {"RW"}) == true && source.starts_with(folder + "/") && !kept.contains(source))
      return folder;
  return {};
}

std::string archive_route(const std::string& container, const std::string& path) {
  return "/containers/" + container + "/archive?path=" + percent_encode(path);
}

/// Only a folder's name may end in a slash.
bool is_folder_in(const AgentClient& agent, const std::string& container, const std::string& path) {
  return agent.ask("HEAD", archive_route(container, path + "/")).has_value();
}

/// Such as the marker of a health check. Some programs do keep their data in /tmp.
bool is_empty_temporary_file(const AgentClient& agent, const std::string& container,
                             const std::string& path) {
  constexpr size_t kEmptyArchive = 3 * size_t{512};  // a header and the end
  if (!path_within(path, "/tmp") && !path_within(path, "/var/tmp")) return false;
  const auto archive = agent.ask("GET", archive_route(container, path));
  return archive && archive->size() <= kEmptyArchive;
}

}  // namespace

std::string namesake_folder(const AgentClient& agent, const compose::Stack& stack) {
  const auto setting = read_protection(agent, stack.name).value_or(std::nullopt);
  if (!setting) return {};
  const Coverage coverage{.excluded = setting->excluded};
  std::set<std::string> data;
  for (const compose::StackService& service : stack.services)
    for (const Json& mount : field(service.spec, {"TaskTemplate", "ContainerSpec", "Mounts"}))
      if (const std::string source = text_at(mount, "Source");
          !source.empty() &&
          coverage.role_of(source, field(mount, {"ReadOnly"}) != true) == MountRole::kData)
        data.insert(source);
  std::string folder;
  for (const Json& one : ask_list(agent, "/containers/json?all=1&" + project_filter(stack.name))
                             .value_or(Json::array())) {
    const std::string theirs =
        text_of(&field(one, {"Labels", "com.docker.compose.project.working_dir"}));
    if (theirs.empty()) continue;
    if (std::error_code missing; std::filesystem::equivalent(theirs, stack.directory, missing))
      return {};
    for (const Json& mount : field(one, {"Mounts"}))
      if (data.contains(text_at(mount, "Source")) || data.contains(text_at(mount, "Name")))
        return {};
    folder = theirs;
  }
  return folder;
}

bool ComposeProject::Container::runs() const {
  return field(inspected, {"State", "Running"}) == true ||
         field(inspected, {"State", "Restarting"}) == true;
}

bool ComposeProject::Container::returns() const {
  return field(inspected, {"HostConfig", "RestartPolicy", "Name"}) == "always" &&
         field(inspected, {"State", "Status"}) != "created";
}

Result<ComposeProject> ComposeProject::find(const AgentClient& agent, const compose::Stack& stack) {
  ComposeProject project(agent);
  project.name_ = stack.name;
  if (!namesake_folder(agent, stack).empty()) return project;
  const std::string filter = project_filter(stack.name);
  const auto listed = ask_list(agent, "/containers/json?all=1&" + filter);
  // A host without a running engine, such as a witness, runs no project.
  if (!listed) return project;
  std::map<std::string, size_t> depths;
  for (const compose::StackService& service : stack.services)
    for (const auto& [key, condition] : service.depends_on)
      depths[service.key] = std::max(depths[service.key], depths[key] + 1);
  for (const compose::StackService& service : stack.services)
    for (const Json& one : *listed) {
      const Json& labels = field(one, {"Labels"});
      // A task gets Compose's labels from an image that Compose has built.
      if (text_at(labels, "com.docker.compose.service") != service.key ||
          text_at(labels, "com.docker.compose.oneoff") != "False" ||
          labels.contains("com.docker.swarm.task.id"))
        continue;
      auto inspected = ask_json(agent, "/containers/" + text_at(one, "Id") + "/json");
      if (!inspected) return fail(inspected.error());
      const std::string name = text_at(*inspected, "Name");
      project.containers_.push_back({text_at(one, "Id"), name.substr(name.starts_with('/') ? 1 : 0),
                                     service.name, std::move(*inspected), depths[service.key]});
    }
  if (auto found = project.find_networks(stack, filter); !found) return fail(found.error());
  for (const Container& container : project.containers_)
    if (container.runs() && field(container.inspected, {"HostConfig", "AutoRemove"}) == true)
      project.obstacles_.push_back(
          "container " + container.name +
          " is deleted when it stops, so it could not be started again; stop it yourself");
  for (const Container& container : project.containers_)
    if (const std::string folder = folder_left_behind(container.inspected, stack);
        container.runs() && !folder.empty())
      project.obstacles_.push_back("container " + container.name + " has its data in " + folder +
                                   ", which the Compose file in " + stack.directory +
                                   " does not mount. Run this command in " + folder);
  return project;
}

Status ComposeProject::find_networks(const compose::Stack& stack, const std::string& filter) {
  const auto listed = ask_list(*agent_, "/networks?" + filter);
  if (!listed) return fail(listed.error());
  const auto ours = successors();
  for (const Json& one : *listed) {
    const auto wanted =
        std::ranges::find(stack.networks, text_at(one, "Name"), &compose::StackNetwork::name);
    if (wanted == stack.networks.end() || wanted->external || text_at(one, "Scope") != "local")
      continue;
    // Compose was run after the deployment, and the overlay exists beside its bridge.
    if (const auto overlay = network_named(*agent_, wanted->name);
        overlay && text_at(*overlay, "Driver") == "overlay")
      continue;
    auto inspected = ask_json(*agent_, "/networks/" + text_at(one, "Id"));
    if (!inspected) return fail(inspected.error());
    for (const auto& [id, attached] : field(*inspected, {"Containers"}).items())
      if (!ours.contains(id))
        obstacles_.push_back(wanted->at + ": network " + wanted->name +
                             " is replaced by an overlay, but container " +
                             text_at(attached, "Name") +
                             " uses it and is not in the file. Add its profile with --profile, "
                             "stop it, or run `docker network disconnect " +
                             wanted->name + " " + text_at(attached, "Name") + "`");
    networks_.push_back(std::move(*inspected));
  }
  return {};
}

Status ComposeProject::keep_anonymous_volumes(compose::Stack& stack) const {
  const auto deployed = ask_list(*agent_, "/services");
  if (!deployed) return fail(deployed.error());
  const auto remembered = remembered_volumes(*agent_);
  if (!remembered) return fail(remembered.error());
  for (compose::StackService& service : stack.services) {
    const auto now = std::find_if(deployed->begin(), deployed->end(), [&](const Json& one) {
      return field(one, {"Spec", "Name"}) == service.name;
    });
    if (now != deployed->end()) {
      for (const Json& mount : adopted_mounts(*now)) add_mount(mount, service.spec);
      continue;
    }
    const auto count = std::ranges::count(containers_, service.name, &Container::service);
    if (const auto earlier = remembered->find(service.name);
        count == 0 && earlier != remembered->end())
      for (const Json& mount : earlier->second.mounts)
        if (add_mount(mount, service.spec))
          stack.warnings.push_back(service.at + ": " + text_at(mount, "Target") +
                                   " is the adopted volume " + text_at(mount, "Source") +
                                   " again. To start with an empty one, run `docker config rm " +
                                   earlier->second.config + "` before the service is created");
    const Json& replicas = field(service.spec, {"Mode", "Replicated", "Replicas"});
    for (const Container& container : containers_) {
      if (container.service != service.name) continue;
      for (Json& mount : anonymous_mounts(container.inspected, container.name))
        if (count == 1 && (replicas.is_null() || replicas == 1))
          add_mount(std::move(mount), service.spec);
        else
          stack.warnings.push_back(service.at + ": its replicas start without what " +
                                   container.name + " has in " + text_at(mount, "Target") +
                                   ", which stays in volume " + text_at(mount, "Source"));
    }
  }
  return {};
}

std::vector<std::string> ComposeProject::lost_files(const compose::Stack& stack) const {
  constexpr int64_t kMoreThanScratch = 5'000'000;
  constexpr size_t kMostNamed = 5;
  constexpr size_t kMostLookedUp = 100;
  std::vector<std::string> out;
  for (const Container& container : containers_) {
    // An earlier adoption could only rename it.
    if (!container.runs() && container.name.starts_with(kRetiredPrefix)) continue;
    const std::string list = "`docker diff " + container.name + "`";
    const auto changes =
        agent_->ask("GET", "/containers/" + container.id + "/changes", {}, AgentClient::kForEver);
    if (!changes) {
      out.push_back(container.name + " may have files outside its mounts. " + list +
                    " has failed: " + changes.error().message);
      continue;
    }
    const auto service =
        std::ranges::find(stack.services, container.service, &compose::StackService::name);
    std::vector<std::string> files =
        unmounted_files(Json::parse(*changes, nullptr, false), container.inspected, service->spec);
    const Json sized =
        ask_json(*agent_, "/containers/" + container.id + "/json?size=1").value_or(Json());
    const Json& bytes = field(sized, {"SizeRw"});
    const bool is_large = bytes.is_number() && bytes > kMoreThanScratch;
    if (files.size() <= kMostLookedUp)
      std::erase_if(files, [&](const std::string& path) {
        return is_folder_in(*agent_, container.id, path) ||
               (!is_large && is_empty_temporary_file(*agent_, container.id, path));
      });
    if (files.empty()) {
      if (is_large)
        out.push_back(container.name + " has written " + size_text(bytes.get<int64_t>()) +
                      " outside its mounts, which " + list + " lists");
      continue;
    }
    if (const size_t count = files.size(); count > kMostNamed) {
      files.resize(kMostNamed);
      files.push_back(std::to_string(count - kMostNamed) + " more, which " + list + " lists");
    }
    out.push_back(container.name + " has written outside its mounts: " + listed(files));
  }
  return out;
}

std::set<std::string> ComposeProject::networks() const {
  std::set<std::string> out;
  for (const Json& network : networks_) out.insert(text_at(network, "Name"));
  return out;
}

std::map<std::string, std::string> ComposeProject::successors() const {
  std::map<std::string, std::string> out;
  for (const Container& container : containers_) out[container.id] = container.service;
  return out;
}

std::vector<std::string> ComposeProject::container_names() const {
  std::vector<std::string> out;
  for (const Container& container : containers_) out.push_back(container.name);
  return out;
}

Json ComposeProject::container_of(const std::string& service) const {
  const auto at = std::ranges::find(containers_, service, &Container::service);
  return at == containers_.end() ? Json() : at->inspected;
}

std::string ComposeProject::subnet_of(const std::string& network) const {
  for (const Json& one : networks_)
    if (const Json& ranges = field(one, {"IPAM", "Config"});
        text_at(one, "Name") == network && !ranges.empty())
      return text_at(ranges.front(), "Subnet");
  return {};
}

bool ComposeProject::runs() const {
  return std::ranges::any_of(containers_, &Container::runs);
}

std::string ComposeProject::in_the_way() const {
  std::vector<std::string> running;
  std::vector<std::string> returning;
  for (const Container& container : containers_)
    if (container.runs() || container.returns())
      (container.runs() ? running : returning).push_back(container.name);
  const std::set<std::string> names = networks();
  const std::string what =
      !running.empty()     ? "is running " + listed(running)
      : !returning.empty() ? "would start " + listed(returning) + " again at the next boot"
      : !names.empty()     ? "still has the network " + listed({names.begin(), names.end()})
                           : "";
  if (what.empty()) return {};
  return "the Compose project " + name_ + " on this host " + what +
         ". Add --adopt to take it over with its data";
}

Status ComposeProject::stop(const Container& container) const {
  const std::string path = "/containers/" + container.id;
  // First, so that a reboot from here on starts no second writer.
  if (auto done = post(*agent_, path + "/update", {{"RestartPolicy", {{"Name", "no"}}}}); !done)
    return done;
  if (container.runs()) print_out("Stopping container %s\n", container.name.c_str());
  // Docker answers 304 if it has stopped by itself, so only its state counts.
  const Status stopped = post(*agent_, path + "/stop");
  const auto now = ask_json(*agent_, path + "/json");
  if (!now) return fail(now.error());
  if (field(*now, {"State", "Running"}) == false) return {};
  return stopped ? fail("it is running again") : stopped;
}

Status ComposeProject::take_over() const {
  // As Compose does: dependents first, and independent containers side by side.
  std::map<size_t, std::vector<const Container*>, std::greater<>> by_depth;
  for (const Container& container : containers_) by_depth[container.depth].push_back(&container);
  for (const auto& [depth, level] : by_depth) {
    std::vector<std::future<Status>> stops;
    for (const Container* container : level)
      stops.push_back(std::async([this, container] { return stop(*container); }));
    for (size_t i = 0; i < level.size(); ++i)
      if (const Status done = stops[i].get(); !done)
        return fail("cannot stop container " + level[i]->name + ": " + done.error().message);
  }
  for (const Json& network : networks_) {
    const std::string name = text_at(network, "Name");
    print_out("Removing bridge network %s\n", name.c_str());
    if (const auto done = agent_->ask("DELETE", "/networks/" + text_at(network, "Id")); !done)
      return fail("cannot remove network " + name + ": " + done.error().message);
  }
  return {};
}

WayBack ComposeProject::way_back() const {
  WayBack out{.takes_over = !in_the_way().empty()};
  for (const Json& network : networks_)
    out.networks[text_at(network, "Name")] = dump(creation_of(network));
  for (const Container& container : containers_) {
    OldContainer& old = out.containers.emplace_back(OldContainer{
        container.id, container.name, container.service,
        dump(field(container.inspected, {"HostConfig", "RestartPolicy"})), container.runs()});
    for (const auto& [network, endpoint] :
         field(container.inspected, {"NetworkSettings", "Networks"}).items()) {
      if (!out.networks.contains(network)) continue;
      Json config = Json::object();
      for (const char* key : {"Aliases", "IPAMConfig", "Links", "DriverOpts"})
        if (!field(endpoint, {key}).is_null()) config[key] = field(endpoint, {key});
      old.endpoints[network] = dump(config);
    }
  }
  return out;
}

}  // namespace kith
