#include "protected_host/standby_verdict.h"

#include <algorithm>
#include <array>

#include "base/json.h"
#include "failover/part_fates.h"
#include "protected_host/translation.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

/// No further reason is added to a refusal of this length. Those of all projects share a document.
constexpr size_t kMaxRefusal = 350;
constexpr size_t kMaxDockersWords = 200;
constexpr int kMountsImages = 28;  ///< Docker's version
/// For documentation only (RFC 5737), so that a trial takes no subnet that anyone needs.
constexpr std::array<Ipv4Prefix, 3> kSpareSubnets = {
    {{{0xcb0071f8}, 29}, {{0xc63364f8}, 29}, {{0xc00002f8}, 29}}};

/// The containers that are meant to run, and those that they cannot be created without.
std::vector<const Container*> needed_containers(const Definition& definition) {
  std::vector<const Container*> out;
  for (const Container& one : definition.containers)
    if (one.wanted || std::ranges::any_of(definition.containers, [&](const Container& other) {
          return other.wanted && other.partners.contains(one.name);
        }))
      out.push_back(&one);
  return out;
}

/// Judges some projects that this host is to run together.
class StandbyJudge {
 public:
  struct Finding {
    Objections objections = {};
    bool complete = true;  ///< each of its trials has an answer

    [[nodiscard]] std::string text() const {
      std::string out;
      for (const Objection& one : objections)
        if (out.size() < kMaxRefusal && out.find(one.text) == std::string::npos)
          out += (out.empty() ? "" : ". ") + one.text;
      return out;
    }
  };

  StandbyJudge(Step& step, Standby host) : step_(step), host_(std::move(host)) {
    present_.host->listeners = step.listeners();
    for (const auto& [name, memory] : step.sight.memory)
      present_.host->served.insert(memory.served.projects.begin(), memory.served.projects.end());
    for (const auto& [id, seen] : docker_.containers)
      present_.users.push_back({id,
                                seen.name,
                                seen.state == Inspected::State::kCreated ? "created" : "exited",
                                seen.service.empty() ? "" : seen.project,
                                {},
                                {},
                                {}});
  }

  /// Gives the networks of these projects their subnets, as a takeover would. The first refusal.
  std::string plan(const std::map<std::string, Definition>& projects) {
    to_.arriving.clear();
    for (const auto& [name, definition] : projects) to_.arriving.insert(name);
    networks_ = plan_networks(to_, projects);
    for (const auto& [name, network] : networks_)
      if (!network.obstacle.empty()) return network.obstacle;
    return {};
  }

  /// After `plan`.
  void judge(const std::string& name, const Definition& definition) {
    UnitProject summary{.links = definition.links};
    for (const Container& one : definition.containers) summary.containers.insert(one.name);
    project_ = name;
    const Provisions volumes = plan_volumes(to_, definition, host_.excluded);
    for (const auto& [volume, provision] : volumes) object(provision.obstacle);
    for (const Container* one : needed_containers(definition)) {
      partners_[name].insert(one->partners.begin(), one->partners.end());
      for (const std::string& network : one->networks) check_network(network);
      for (const auto& [volume, provision] : volumes)
        if (provision.creates() && one->mounts.contains({StorageItem::Kind::kVolume, volume}))
          object(
              volume_driver_obstacle(step_, host_, Json::parse(provision.request, nullptr, false)));
      check_container(definition, *one, summary);
    }
    judge(name, summary);
  }

  /// Only by what the unit says of it.
  void judge(const std::string& name, const UnitProject& summary) {
    project_ = name;
    Objections& all = findings_[name].objections;
    std::map<UnitPort, std::string> publishers;
    for (const auto& [id, seen] : docker_.containers)
      if (seen.active())
        for (const UnitPort& port : seen.ports) publishers[port] = seen.name;
    const Objections taken = check_unit_project(name, summary, {host_.name, present_}, publishers);
    all.insert(all.begin(), taken.begin(), taken.end());
    for (const std::string& container : summary.containers) projects_of_[container] = name;
    for (const auto& [link, place] : summary.links)
      if (const PathFacts& found = step_.path(link);
          found.kind != PathFacts::Kind::kMissing && found.identity != step_.path(place).identity)
        object(host_.name + " has its own " + link + ", which " + name +
               " uses as another name of " + place + ". Move it away there");
  }

  /// To the project that was judged last. An empty text is no objection.
  void object(const std::string& text) {
    if (!text.empty()) findings_[project_].objections.push_back({kProjectUnfit, text});
  }

  /// By project. Nothing while the step asks, since a trial must not be made from a blank.
  [[nodiscard]] std::map<std::string, Finding> finish() {
    const std::string premise = engine_premise();
    if (step_.asks()) return {};
    for (Attempt& one : attempts_) {
      project_ = one.project;
      one.trial.premise += premise;
      const auto refusal = step_.sight.trials.answer(one.trial, step_.now.mono);
      if (!refusal) findings_[project_].complete = false;
      if (!refusal || refusal->empty()) continue;
      const std::string words = refusal->substr(0, std::min(refusal->find('\n'), kMaxDockersWords));
      object("Docker on " + host_.name + " refuses " + one.subject + ": " +
             words.substr(0, words.find_last_not_of(". ") + 1) + ". " + one.fix);
    }
    while (refuse_dependent()) {
    }
    return std::move(findings_);
  }

 private:
  struct Attempt {
    std::string project;
    std::string subject;
    Trial trial;
    std::string fix;
  };

  /// All of this Docker that its answers may depend on.
  [[nodiscard]] std::string engine_premise() {
    if (attempts_.empty()) return {};
    const HostTraits& traits = docker_.host;
    return dump(Json::array(
        {host_.docker_starts, traits.version, traits.cores, traits.runtimes, step_.plugins()}));
  }

  void check_network(const std::string& name) {
    const auto at = networks_.find(name);
    if (at == networks_.end()) return;
    object(at->second.obstacle);
    const Json request = Json::parse(at->second.request, nullptr, false);
    if (!at->second.creates() || !request.is_object()) return;
    object(network_obstacle(step_, host_, request));
    const auto spare = std::ranges::find_if(kSpareSubnets, [&](const Ipv4Prefix& subnet) {
      return std::ranges::none_of(docker_.networks, [&](const auto& other) {
        return !other.first.starts_with(kRehearsalName) && other.second.subnet &&
               other.second.subnet->overlaps(subnet);
      });
    });
    if (text_at(request, "Driver") != "bridge" || spare == kSpareSubnets.end()) return;
    attempts_.push_back({project_,
                         "network " + name,
                         {Trial::Kind::kNetwork, network_trial(at->second.request, *spare)},
                         "Repair that there, or recreate the network without that option"});
  }

  /// Whether a takeover would bring the path, or its place.
  [[nodiscard]] bool comes_along(const Definition& definition, const std::string& path) const {
    const auto has_it = [&](const std::string& name) {
      return path_within(path, name) || path_within(name, path);
    };
    return path_within(path, host_.docker_root + "/volumes") ||
           std::ranges::any_of(definition.items, has_it, &StorageItem::name) ||
           std::ranges::any_of(definition.links,
                               [&](const auto& one) { return has_it(one.first); });
  }

  void check_container(const Definition& definition, const Container& one, UnitProject& summary) {
    const std::string body =
        create_request(one, docker_.host, {.old_address = definition.address}).body;
    const Json request = Json::parse(body, nullptr, false);
    if (!request.is_object()) return;
    const std::string log_driver = missing_log_driver(step_, host_, one, request);
    if (one.wanted) {
      for (const std::string& why : missing_devices(step_, host_, one, request)) object(why);
      for (const std::string& why : missing_addresses(step_, host_, one, request, networks_))
        object(why);
      summary.ports.merge(published_ports(request));
    }
    if (const std::string ignored = ignored_setting(one, docker_.host); !ignored.empty())
      object("On " + host_.name + ", " + ignored);
    if (!log_driver.empty()) return object(log_driver);

    Attempt attempt{project_,
                    "container " + one.name,
                    {},
                    "Give that host what the setting needs, or recreate the container without it"};
    std::set<std::string> missing;
    for (const Json& mount : field(request, {"HostConfig", "Mounts"})) {
      const std::string type = text_at(mount, "Type");
      const std::string source = text_at(mount, "Source");
      if (type == "image") {
        const std::string id = step_.tag(source).id;
        attempt.trial.premise += id;
        if (id.empty()) attempt.fix = "Pull or load the image " + source + " there";
        // Its Docker would only say again that it is too old.
        if (major_version(docker_.host) < kMountsImages)
          return object(id.empty() ? "After an upgrade, pull or load " + source + " there" : "");
      } else if (const std::string path = clean_path(source);
                 type == "bind" && !path.empty() && !comes_along(definition, path) &&
                 step_.path(path).kind == PathFacts::Kind::kMissing) {
        missing.insert(path);
        attempt.fix = "Create " + path + " there, or recreate the container without that mount";
      }
    }
    if (const std::string runtime = text_of(&field(request, {"HostConfig", "Runtime"}));
        !runtime.empty() && !docker_.host.runtimes.contains(runtime))
      attempt.fix = "Install the runtime " + runtime +
                    " for Docker there, or recreate the container without it";
    attempt.trial.request = container_trial(body, missing);
    attempts_.push_back(std::move(attempt));
  }

  /// Docker cannot create a container without the one whose network or volumes it uses.
  bool refuse_dependent() {
    for (const auto& [name, partners] : partners_)
      for (const std::string& partner : partners)
        if (projects_of_.contains(partner) && findings_[name].objections.empty() &&
            !findings_[projects_of_.at(partner)].objections.empty()) {
          project_ = name;
          object("It needs container " + partner + ", which " + host_.name +
                 " could not run. Follow the fix for " + projects_of_.at(partner));
          return true;
        }
    return false;
  }

  Step& step_;
  const Standby host_;
  const DockerView& docker_ = step_.sight.docker;
  Destination to_{docker_, {}, host_.name};
  StorageAnswer present_{.host = std::make_shared<HostFacts>()};
  Provisions networks_;
  std::string project_;
  std::map<std::string, Finding> findings_;
  std::vector<Attempt> attempts_;
  std::map<std::string, std::set<std::string>> partners_;  ///< by project
  std::map<std::string, std::string> projects_of_;         ///< by container
};

/// By project. It lacks those whose first round has not come.
std::map<std::string, Definition> standby_definitions(Step& step, const HostUnit& unit) {
  std::map<std::string, Definition> out;
  for (const auto& [name, project] : unit.projects)
    if (const auto* copy = step.definition(standby_copy_of(unit.definition(name))); copy && *copy)
      out.emplace(name, **copy);
  return out;
}

/// On this host's standby copies of these projects of the unit.
std::map<std::string, StandbyJudge::Finding> judge_copies(Step& step, const HostOrders& orders,
                                                          const UnitOrder& order,
                                                          const std::set<std::string>& names) {
  const HostUnit& unit = *order.unit;
  StandbyJudge judge(
      step, {orders.host, orders.docker_root, orders.docker_starts, unit.excluded, order.floating});
  const std::map<std::string, Definition> copies = standby_definitions(step, unit);
  if (step.asks()) return {};
  judge.plan(copies);
  for (const auto& [name, project] : unit.projects) {
    if (!names.contains(name)) continue;
    const Result<Definition>& copy = *step.definition(standby_copy_of(unit.definition(name)));
    copy ? judge.judge(name, *copy) : judge.judge(name, project);
    if (!copy && copy.error().code == ErrorCode::kInvalid)
      judge.object("On " + orders.host + ", " + copy.error().message);
    for (const Container& one : copy ? std::span(copy->containers) : std::span<const Container>())
      if (one.wanted && !step.has_image(one.image))
        judge.object("On " + orders.host + ", Docker lacks the image that container " + one.name +
                     " ran, " + one.image.name +
                     (order.judges() ? ". kith fetches it again" : ". Put that image there"));
  }
  return judge.finish();
}

template <typename Map>
std::set<std::string> names_in(const Map& projects) {
  std::set<std::string> out;
  for (const auto& [name, project] : projects) out.insert(name);
  return out;
}

PlanVerdict verdict_of(Step& step, const std::map<std::string, StandbyJudge::Finding>& findings) {
  PlanVerdict out;
  for (const auto& [name, found] : findings)
    if (found.complete) out.verdicts[name] = found.text();
  out.trials = step.sight.trials.take_due();
  return out;
}

}  // namespace

StandbyVerdict standby_verdict(Step& step, const HostOrders& orders, const UnitOrder& order) {
  const HostUnit& unit = *order.unit;
  const auto findings = judge_copies(step, orders, order, names_in(unit.projects));
  if (step.asks()) return {};
  StandbyVerdict out;
  for (const auto& [name, found] : findings)
    if (!found.objections.empty())
      out.unfit[unit.definition(name)] = refusal_entry(found.objections.front().code, found.text());
    else if (found.complete && (*step.definition(standby_copy_of(unit.definition(name))) ||
                                !unit.projects.at(name).runs))
      out.accepted.insert(unit.definition(name));
  out.trials = step.sight.trials.take_due();
  return out;
}

PlanVerdict plan_verdict(Step& step, const HostOrders& orders, const RehearsalRequest& request) {
  const auto known = orders.units.find(request.unit);
  const UnitOrder order = known == orders.units.end() ? UnitOrder{} : known->second;
  if (request.on_copy && order.unit)
    return verdict_of(step, judge_copies(step, orders, order, names_in(request.projects)));
  StandbyJudge judge(step, {orders.host, orders.docker_root, orders.docker_starts, request.excluded,
                            order.floating});
  std::map<std::string, Definition> fitted;
  if (order.unit) fitted = standby_definitions(step, *order.unit);
  if (step.asks()) return {};
  std::map<std::string, Definition> all = request.projects;
  all.insert(fitted.begin(), fitted.end());
  // A new project must not take the last subnets from one that is protected.
  const bool one_by_one = !judge.plan(all).empty() && judge.plan(fitted).empty();
  if (!one_by_one) judge.plan(all);
  for (const auto& [name, definition] : request.projects) {
    fitted[name] = definition;
    const std::string obstacle = one_by_one ? judge.plan(fitted) : "";
    judge.judge(name, definition);
    judge.object(obstacle);
    if (!obstacle.empty()) fitted.erase(name);
  }
  return verdict_of(step, judge.finish());
}

UnfitProjects published_verdicts(const HostOrders& orders, const HostReport& report,
                                 const UnfitProjects& before) {
  UnfitProjects out;
  for (const auto& [unit, order] : orders.units) {
    if (order.unit && !report.gate_fault.empty()) out[order.unit->anchor()] = report.gate_fault;
    if (!order.judges()) continue;
    for (const auto& [name, project] : order.unit->projects)
      if (const StorageItem item = order.unit->definition(name); report.unfit.contains(item))
        out[item] = report.unfit.at(item);
      else if (!report.accepted.contains(item))
        out[item] = before.contains(item) ? before.at(item) : kNoVerdict;
  }
  return out;
}

StorageItem standby_copy_of(const StorageItem& definition) {
  const size_t slash = definition.name.rfind('/');
  return {definition.kind, definition.name.substr(0, slash) + kStandbyCopyPrefix +
                               definition.name.substr(slash + 1) + "/copy"};
}

std::string on_copy_obstacle(Step& step, const HostOrders& orders, const UnitOrder& order,
                             const std::string& project) {
  return judge_copies(step, orders, order, {project})[project].text();
}

}  // namespace kith::protected_host
