#include "cli/projects/stack_placement.h"

#include <algorithm>

#include "base/json.h"
#include "base/listed.h"
#include "base/move_commands.h"
#include "base/path_pattern.h"
#include "cli/report.h"
#include "cli/table.h"
#include "state/protection.h"

namespace kith {
namespace {

/// `h1 (2), h2`
std::string hosts_text(const Json& nodes) {
  std::map<std::string, size_t> counts;
  for (const std::string& host : strings_in(nodes)) ++counts[host];
  std::string out;
  for (const auto& [host, count] : counts)
    out += (out.empty() ? "" : ", ") + host + (count > 1 ? " (" + std::to_string(count) + ")" : "");
  return out.empty() ? "none" : out;
}

/// The agent does not know an image's VOLUME paths before a task has run.
Json with_image_volumes(Json spec, const Change& change) {
  Json& mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"];
  if (!mounts.is_array()) mounts = Json::array();
  for (const std::string& path : change.image_volumes.value_or(std::vector<std::string>{}))
    if (std::none_of(mounts.begin(), mounts.end(),
                     [&](const Json& mount) { return same_path(path, text_at(mount, "Target")); }))
      mounts.push_back({{"Type", "volume"}, {"Target", path}});
  return spec;
}

std::string after_loss(const Change& change, const Json& service) {
  const Json& mode = field(change.body, {"Mode"});
  if (mode.contains("Global") || mode.contains("GlobalJob"))
    return "keeps running on the other hosts";
  return text_at(service, "survival") == "yes" ? "fails over" : text_at(service, "survival_reason");
}

/// Until it has an id, a network that the plan creates would be taken for one of a single host.
Json without_new_networks(Json spec, const StackPlan& plan) {
  Json kept = Json::array();
  for (const Json& network : field(spec, {"TaskTemplate", "Networks"}))
    if (std::ranges::none_of(plan.changes, [&](const Change& change) {
          return change.what == "network" && change.name == text_at(network, "Target");
        }))
      kept.push_back(network);
  spec["TaskTemplate"]["Networks"] = std::move(kept);
  return spec;
}

class PlacementReader {
 public:
  PlacementReader(const compose::Stack& stack, const StackPlan& plan, Json answer)
      : stack_(stack), plan_(plan), answer_(std::move(answer)) {}

  StackPlacement read(const std::map<std::string, std::string>& replaced) {
    Table table({"SERVICE", "HOST", "REASON", "IF THE HOST IS LOST"});
    for (const Json& service : answer_["services"]) {
      const Change& change = change_of(text_at(service, "name"));
      const std::string reason = text_at(service, "reason");
      const std::string waits = text_at(service, "waits");
      const bool placed = !field(service, {"nodes"}).empty();
      table.add({change.name, hosts_text(field(service, {"nodes"})),
                 !placed          ? waits
                 : reason.empty() ? "any host will do"
                                  : reason,
                 placed ? after_loss(change, service) : ""});
      if (!check_external(change, service) || field(service, {"storage_fault"}) != true) continue;
      const std::string fault = text_at(service, "storage_fault_text");  // since 0.3.0
      std::string line = change.at + ": " + (fault.empty() ? waits : fault);
      if (text_at(service, "storage_fault_code") == "data_elsewhere" &&
          field(change.body, {"Labels"}).contains(kProtectedLabel))
        line += ". To keep that data, first bring the project to it with " +
                move_commands("--stack " + stack_.name,
                              strings_in(field(service, {"storage_fault_nodes"})));
      (change.kind == ChangeKind::kKeep ? out_.warnings : out_.faults).push_back(line);
    }
    for (const Json& container : answer_["containers"]) {
      const auto successor = replaced.find(text_at(container, "id"));
      for (const Json& write : field(container, {"writes"}))
        if (successor == replaced.end())
          check_writer(container, write);
        else if (successor->second == text_at(write, "service"))
          check_same_data(container, write);
    }
    warn_of_unchecked();
    out_.table = table.text();
    return std::move(out_);
  }

 private:
  const Change& change_of(const std::string& service) const {
    return *std::ranges::find_if(plan_.changes, [&](const Change& one) {
      return one.service != nullptr && one.name == service;
    });
  }

  const Json& placed(const std::string& service) const {
    return *std::ranges::find_if(answer_["services"],
                                 [&](const Json& one) { return text_at(one, "name") == service; });
  }

  /// False: one is missing. Docker would create it empty.
  bool check_external(const Change& change, const Json& service) {
    bool all = true;
    for (const Json& mount : field(service, {"mounts"})) {
      const auto external = stack_.external_volumes.find(text_at(mount, "name"));
      if (text_at(mount, "type") != "volume" || external == stack_.external_volumes.end() ||
          !field(mount, {"nodes"}).empty() || change.kind == ChangeKind::kKeep)
        continue;
      const std::string line =
          external->second + ": volume " + external->first + " is external, and ";
      if (answer_["complete"] != true) {
        add_once(out_.warnings, line + "none of the hosts that could be checked has it");
        continue;
      }
      all = false;
      add_once(out_.faults, line +
                                "no host has it. Check its name with `kith volume ls`, or run "
                                "`docker volume create " +
                                external->first +
                                "` on the host that is to keep it, which starts it empty");
    }
    return all;
  }

  /// A container that stays and writes to a service's storage.
  void check_writer(const Json& container, const Json& write) {
    const Change& change = change_of(text_at(write, "service"));
    if (change.kind == ChangeKind::kKeep) return;
    const std::string project = text_at(container, "project");
    const std::string item = text_at(write, "item");
    const std::string code = text_at(write, "code");
    const std::string line = change.at + ": container " + text_at(container, "name") + " on " +
                             text_at(container, "node") + " writes to " + item;
    if (code == "outside_writer" && item.starts_with("volume "))
      add_once(out_.warnings, line + " too");
    if (code != "second_writer") return;
    add_once(change.kind == ChangeKind::kCreate ? out_.faults : out_.warnings,
             line + ", and " + change.name + " would be a second writer. Stop it" +
                 (project.empty()
                      ? ""
                      : ", or take its project over on that host with `kith deploy --adopt " +
                            project + "`"));
  }

  void check_same_data(const Json& container, const Json& write) {
    const Change& change = change_of(text_at(write, "service"));
    const std::string host = text_at(container, "node");
    const std::vector<std::string> hosts = strings_in(field(placed(change.name), {"nodes"}));
    if (change.kind != ChangeKind::kCreate || hosts.empty() ||
        std::ranges::count(hosts, host) != 0 || field(write, {"shared"}) == true ||
        text_at(container, "state") != "running")
      return;
    const std::string volume = text_at(write, "volume");
    add_once(out_.faults,
             change.at + ": container " + text_at(container, "name") + " uses " +
                 text_at(write, "item") + " on " + host + ", but " + change.name +
                 " would start on " + hosts.front() + " (" +
                 text_at(placed(change.name), "reason") +
                 "). Constrain it to node.hostname == " + host +
                 (volume.empty() ? ", or move the other copy away"
                                 : ", or delete the other copy with `kith volume rm --node " +
                                       hosts.front() + " " + volume + "`"));
  }

  void warn_of_unchecked() {
    const bool new_data = std::ranges::any_of(answer_["services"], [&](const Json& service) {
      return change_of(text_at(service, "name")).kind == ChangeKind::kCreate &&
             std::ranges::any_of(field(service, {"mounts"}), [](const Json& mount) {
               return field(mount, {"data"}) == true && field(mount, {"nodes"}).empty();
             });
    });
    if (!new_data) return;
    for (const Json& host : answer_["unchecked"])
      out_.warnings.push_back(text_at(host, "node") + " " + text_at(host, "why") +
                              ", so it was not searched for data that this stack creates");
  }

  static void add_once(std::vector<std::string>& lines, std::string line) {
    if (std::ranges::count(lines, line) == 0) lines.push_back(std::move(line));
  }

  const compose::Stack& stack_;
  const StackPlan& plan_;
  Json answer_;
  StackPlacement out_;
};

}  // namespace

Json draft_specs(const StackPlan& plan) {
  Json specs = Json::array();
  for (const Change& change : plan.changes)
    if (change.service != nullptr)
      specs.push_back(dump(with_image_volumes(without_new_networks(change.body, plan), change)));
  return specs;
}

Result<StackPlacement> place_stack(const AgentClient& agent, const compose::Stack& stack,
                                   const StackPlan& plan,
                                   const std::map<std::string, std::string>& replaced) {
  const Json specs = draft_specs(plan);
  const auto body = agent.ask("POST", "/kith/v1/storage/plan", dump(specs));
  if (!body) return fail(body.error());
  Json answer = Json::parse(*body, nullptr, false);
  if (field(answer, {"services"}).size() != specs.size() || !answer.contains("containers") ||
      !answer.contains("unchecked"))
    return fail("the agent's placement cannot be read: is it of another version?");
  const bool needs_overlay = std::ranges::any_of(plan.changes,
                                                 [](const Change& one) {
                                                   return one.what == "network" &&
                                                          field(one.body, {"Driver"}) == "overlay";
                                                 }) ||
                             std::ranges::any_of(answer["services"], [](const Json& one) {
                               return field(one, {"nodes"}).empty();
                             });
  StackPlacement placement = PlacementReader(stack, plan, std::move(answer)).read(replaced);
  if (!needs_overlay || (replaced.empty() && placement.faults.empty())) return placement;
  const auto hosts = ask_list(agent, "/kith/v1/nodes");
  if (!hosts) return fail(hosts.error());
  for (const Json& host : *hosts) {
    const std::string why = text_at(host, "cannot_encrypt");
    if (why.empty()) continue;
    const std::string line = "host " + text_at(host, "name") + " " + why;
    // The project's containers would be stopped for services that cannot start beside their data.
    if (field(host, {"self"}) == true && !replaced.empty()) return StackPlacement{{}, {line}, {}};
    placement.warnings.push_back(line);
  }
  return placement;
}

}  // namespace kith
