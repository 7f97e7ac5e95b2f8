#include "compose/stack.h"

#include <algorithm>

#include "base/suggest.h"
#include "compose/parts.h"
#include "compose/paths.h"
#include "compose/project.h"

namespace kith::compose {
namespace {

constexpr size_t kMaxServices = 500;

class Loader {
 public:
  explicit Loader(const StackInput& input) : input_(input) { around_.input = &input; }

  Result<Stack> load() {
    const std::optional<Project> project = read_project(input_, faults_);
    if (project) {
      stack_.name = around_.stack = project->name;
      around_.variables = project->variables.get();
      stack_.directory = project->directory;
      read_profiles();
      read_all(Field(&project->root, project->root.place, "", faults_));
    }
    if (faults_.any()) return fail(ErrorCode::kInvalid, faults_.text());
    stack_.warnings = faults_.warnings();
    return std::move(stack_);
  }

 private:
  void read_profiles() {
    profiles_ = input_.profiles;
    const std::string* named = around_.variables->find("COMPOSE_PROFILES");
    if (!profiles_.empty() || named == nullptr) return;
    for (std::string& one : split_list(*named, ',')) profiles_.insert(std::move(one));
  }

  void read_all(const Field& top) {
    top.only({"version", "name", "include", "services", "networks", "volumes", "secrets", "configs",
              "models"});
    for (const char* group : {"services", "networks", "volumes", "secrets", "configs"})
      if (top[group].present()) top[group].only(names_in(top[group]));
    read_top(top, around_);
    read_extension(top["x-kith"]);
    around_.protects = stack_.extension.protect;
    const auto services = top["services"].members();
    if (services.empty() && !faults_.any())
      faults_.add(top.place(), "services",
                  "there are none; a Compose file says what to run under it");
    if (services.size() > kMaxServices)
      return top["services"].refuse("more than " + std::to_string(kMaxServices) + " services");
    for (const auto& [key, from] : services) {
      (enabled(from) ? here_ : off_).insert(key);
      if (enabled(from)) stack_.services.push_back(read_service(key, top["services"], around_));
    }
    if (here_.empty() && !off_.empty())
      top["services"].refuse("each has a profile, and none is active; add --profile");
    if (faults_.any()) return;  // what is broken cannot be looked into
    for (StackService& service : stack_.services) default_restart(service);
    for (const StackService& service : stack_.services) check_depends(service, top["services"]);
    for (const StackService& service : stack_.services) check_schedule(service, top["services"]);
    for (const StackService& service : stack_.services)
      check_snapshot_paths(service, top["services"]);
    check_names(top["services"]);
    if (faults_.any()) return;
    sort_services(top["services"]);
    for (StackService& service : stack_.services) label_dependencies(service);
    for (const StackService& service : stack_.services)
      if (const Field from = top["services"][service.key]; from["build"].present())
        stack_.builds.push_back(read_build(service.key, from, around_));
    sort_builds(top["services"], stack_.builds);
    take_rest(top);
  }

  void read_extension(const Field& from) {
    if (!from.present()) return;
    from.only({"protect", "address", "failover", "exclude"});
    stack_.extension = {from["protect"].boolean().value_or(false), from["address"].text(),
                        from["failover"].word({"auto", "majority", "eager", "manual"})};
    if (from["exclude"].present()) stack_.extension.exclude = from["exclude"].texts();
  }

  static std::vector<std::string> names_in(const Field& group) {
    std::vector<std::string> out;
    for (const auto& [key, value] : group.members()) out.push_back(key);
    return out;
  }

  bool enabled(const Field& service) const {
    const Field at = service["profiles"];
    if (!at.present()) return true;
    const auto profiles = at.texts();
    return profiles.empty() || profiles_.contains("*") ||
           std::ranges::any_of(profiles, [&](const auto& one) { return profiles_.contains(one); });
  }

  /// A service that says nothing of restarts runs until it exits with 0 by itself. That is a label,
  /// because a RestartPolicy would replace the containers that kith 0.1.0 started.
  void default_restart(StackService& service) {
    Json& task = service.spec["TaskTemplate"];
    if (ends(service.key) || task.contains("RestartPolicy")) return;
    const bool awaited = std::ranges::any_of(stack_.services, [&](const StackService& other) {
      const auto on = other.depends_on.find(service.key);
      return on != other.depends_on.end() && on->second == Condition::kCompleted;
    });
    if (awaited) task["RestartPolicy"]["Condition"] = "on-failure";
    service.spec["Labels"].emplace(kRestartLabel, "unless-completed");
  }

  /// Keys that differ may give one name.
  void check_names(const Field& services) {
    std::map<std::string, std::string> keys;
    for (const StackService& service : stack_.services) {
      const auto [first, fresh] = keys.emplace(service.name, service.key);
      if (!fresh)
        services[service.key].refuse("this service and " + first->second + " would both be named " +
                                     service.name + "; rename one of them");
    }
  }

  /// Not named under `depends_on`, or not required there.
  static bool is_optional(const Field& depends_on, const std::string& key) {
    if (!depends_on.is(Node::Kind::kMap)) {
      const auto named = depends_on.texts();
      return std::ranges::find(named, key) == named.end();
    }
    return depends_on.node()->find(key) == nullptr ||
           !depends_on[key]["required"].boolean().value_or(true);
  }

  /// Breaks a cycle. False if the unplaced services have no optional dependency on each other.
  bool drop_optional_dependency(const Field& services, const std::set<std::string>& placed) {
    for (StackService& service : stack_.services)
      if (std::erase_if(service.depends_on, [&](const auto& on) {
            return !placed.contains(on.first) &&
                   is_optional(services[service.key]["depends_on"], on.first);
          }) > 0)
        return true;
    return false;
  }

  void check_depends(const StackService& service, const Field& services) {
    for (const auto& [key, condition] : service.depends_on) {
      const Field at = services[service.key]["depends_on"];
      const bool optional = is_optional(at, key);
      if (here_.contains(key)) {
        if (condition == Condition::kCompleted && !ends(key))
          at.refuse("waits until " + key +
                    " has completed, but that is started again whenever it "
                    "ends; give it `restart: \"no\"` or `restart: on-failure`");
      } else if (off_.contains(key)) {
        if (!optional)
          at.refuse("depends on " + key +
                    ", whose profile is not active; add --profile, or "
                    "required: false");
      } else if (!optional) {
        refuse_undeclared(at, key, "services", {here_.begin(), here_.end()});
      }
    }
  }

  /// A forgotten `io.kith.schedule-exec` would stop a database until its next due time.
  void check_schedule(const StackService& service, const Field& services) const {
    const auto labelled = [&](const std::string& label) {
      return service.spec.contains(Json::json_pointer("/Labels/" + label)) ||
             service.spec.contains(
                 Json::json_pointer("/TaskTemplate/ContainerSpec/Labels/" + label));
    };
    if (!labelled("io.kith.schedule") || labelled("io.kith.schedule-exec") || ends(service.key))
      return;
    std::string sign;
    for (const char* key : {"healthcheck", "ports", "restart"})
      if (services[service.key][key].present()) sign = std::string("it sets `") + key + "`";
    for (const StackService& other : stack_.services)
      if (other.depends_on.contains(service.key)) sign = other.key + " depends on it";
    const Field from = services[service.key];
    const bool of_service = service.spec.contains(Json::json_pointer("/Labels/io.kith.schedule"));
    if (!sign.empty())
      (of_service ? from["deploy"] : from)["labels"].refuse(
          "io.kith.schedule would stop this service between runs, but " + sign +
          ". To run a command inside it, add io.kith.schedule-exec. To "
          "run it only on schedule, set `restart: \"no\"`");
  }

  /// `live` applies to whole mounts. A path that is like none may be a volume of the image.
  static void check_snapshot_paths(const StackService& service, const Field& services) {
    const Json::json_pointer own("/Labels/io.kith.snapshot");
    const Json& container = service.spec["TaskTemplate"]["ContainerSpec"];
    const std::string label =
        (service.spec.contains(own) ? service.spec : container).value(own, "");
    const auto plain = [](std::string path) { return path.erase(path.find_last_not_of('/') + 1); };
    std::vector<std::string> targets;
    for (const Json& mount : container.value("Mounts", Json::array()))
      targets.push_back(plain(mount.value("Target", "")));
    std::ranges::sort(targets, std::ranges::greater{});  // an inner one first
    const Field from = services[service.key];
    const Field labels = (service.spec.contains(own) ? from["deploy"] : from)["labels"];
    for (const std::string& entry : split_list(label, ',')) {
      const size_t colon = entry.find(":/");
      if (colon == entry.npos) continue;
      const std::string path = plain(entry.substr(colon + 1));
      if (std::ranges::count(targets, path) != 0) continue;
      const auto around = std::ranges::find_if(
          targets, [&](const std::string& target) { return path.starts_with(target + "/"); });
      if (around != targets.end() && entry.starts_with("off:")) continue;
      const std::string start = "io.kith.snapshot: " + entry + " has no effect, because ";
      if (around != targets.end())
        labels.warn(start + "it is only a part of the mount " + *around +
                    "; give it a mount of its own");
      else if (const std::string meant = nearest(path, targets); !meant.empty())
        labels.warn(start + "nothing is mounted there; did you mean " + meant + "?");
    }
  }

  bool ends(const std::string& key) const {
    const auto found = std::ranges::find(stack_.services, key, &StackService::key);
    const Json& mode = found->spec["Mode"];
    if (mode.contains("ReplicatedJob") || mode.contains("GlobalJob")) return true;
    const Json& task = found->spec["TaskTemplate"];
    return task.contains("RestartPolicy") && task["RestartPolicy"].contains("Condition") &&
           task["RestartPolicy"]["Condition"] != "any";
  }

  /// What one depends on before it, else by name; a fault if they go round.
  void sort_services(const Field& services) {
    std::vector<StackService> sorted;
    std::set<std::string> placed;
    std::ranges::sort(stack_.services, {}, &StackService::key);
    while (!stack_.services.empty()) {
      const auto ready = [&](const StackService& one) {
        return std::ranges::all_of(one.depends_on, [&](const auto& on) {
          return placed.contains(on.first) || !here_.contains(on.first);
        });
      };
      const auto next = std::ranges::find_if(stack_.services, ready);
      if (next == stack_.services.end()) {
        if (drop_optional_dependency(services, placed)) continue;
        std::string round;
        for (const StackService& one : stack_.services)
          round += (round.empty() ? "" : ", ") + one.key;
        services[stack_.services.front().key]["depends_on"].refuse("these wait for each other: " +
                                                                   round);
        return;
      }
      placed.insert(next->key);
      sorted.push_back(std::move(*next));
      stack_.services.erase(next);
    }
    stack_.services = std::move(sorted);
  }

  /// A migration does not run again after a failover or a boot, so those who wait for its end also
  /// wait for its database.
  std::map<std::string, Condition> awaited_by(const StackService& service) const {
    std::map<std::string, Condition> out = service.depends_on;
    for (auto other = stack_.services.rbegin(); other != stack_.services.rend(); ++other)
      if (const auto on = out.find(other->key);
          on != out.end() && on->second == Condition::kCompleted)
        for (const auto& [key, condition] : other->depends_on)
          out[key] = std::max(out[key], condition);
    return out;
  }

  /// The label lacks the prefix `io.kith.`, under which older agents refuse unknown names. A job
  /// gets none, because any change of its spec runs it again.
  void label_dependencies(StackService& service) const {
    const Json& mode = service.spec["Mode"];
    if (mode.contains("ReplicatedJob") || mode.contains("GlobalJob")) return;
    std::string list;
    for (const auto& [key, condition] : awaited_by(service)) {
      const auto other = std::ranges::find(stack_.services, key, &StackService::key);
      if (other == stack_.services.end()) continue;
      list += (list.empty() ? "" : ",") + other->name;
      if (condition == Condition::kHealthy) list += ":healthy";
      if (condition == Condition::kCompleted) list += ":completed";
    }
    if (!list.empty()) service.spec["Labels"]["kith.depends-on"] = list;
  }

  void take_rest(const Field& top) {
    for (const auto& [key, volume] : around_.volumes)
      if (volume.external) stack_.external_volumes[volume.name] = where(top["volumes"][key]);
    for (auto& [key, network] : around_.networks)
      if (around_.used_networks.contains(key)) stack_.networks.push_back(std::move(network));
    for (auto& [key, one] : around_.secrets)
      if (one.used && one.host_path.empty()) stack_.secrets.push_back(std::move(one.data));
    for (auto& [key, one] : around_.configs)
      if (one.used && one.host_path.empty()) stack_.configs.push_back(std::move(one.data));
  }

  const StackInput& input_;
  std::set<std::string> profiles_;  ///< that are on
  Faults faults_;
  Surroundings around_;
  Stack stack_;
  std::set<std::string> here_;
  std::set<std::string> off_;  ///< by their profiles
};

}  // namespace

Result<Stack> load_stack(const StackInput& input) {
  std::set<std::string> files;
  StackInput noting = input;
  noting.read = [&](const std::string& path) {
    auto text = input.read(path);
    if (text && !path.ends_with("/-")) files.insert(path);
    return text;
  };
  auto stack = Loader(noting).load();
  if (stack) stack->read_files = std::move(files);
  return stack;
}

}  // namespace kith::compose
