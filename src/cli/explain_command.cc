// kith explain: a service or one of its replicas, in sentences.

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "cli/host_view.h"
#include "cli/projects/host_commands.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

/// Of one service, unless the format is JSON.
constexpr size_t kMaxReplicasExplained = 10;

void print_sentence(const std::string& text, const char* indent = "") {
  if (text.empty()) return;
  print(indent + one_line(text, 0, Format::kFullTable) + (text.ends_with('.') ? "\n" : ".\n"));
}

void print_other_hosts(const Json& walk) {
  std::map<std::string, std::vector<std::string>> by_reason;
  for (const Json& step : walk)
    if (field(step, {"chosen"}) != true)
      by_reason[text_at(step, "reason")].push_back(text_at(step, "node"));
  for (auto& [reason, hosts] : by_reason) {
    std::ranges::sort(hosts);
    const char* verb = hosts.size() == 1 ? " is not used: " : " are not used: ";
    print_sentence(listed(hosts) + (reason.empty() ? " could also run it" : verb + reason), "  ");
  }
}

/// `name`: the slot as users write it. `brief`: only the verdict.
void print_replica(const Json& story, const std::string& name, bool brief) {
  std::string verdict = text_at(story, "verdict");
  // The agent names a global service's slot by its node's id.
  if (const std::string slot = text_at(story, "slot"); verdict.starts_with(slot))
    verdict.replace(0, slot.size(), name);
  print_sentence(verdict);
  for (const std::string& wish : strings_in(field(story, {"unmet_wishes"})))
    print_sentence(wish, "  ");
  print_sentence(text_at(story, "last_move"), "  ");
  if (brief) return;
  for (const Json& task : field(story, {"seats"})) {
    const std::string note = text_at(task, "note");  // `term 2, healthy`
    const size_t details = note.find(", ");
    print_sentence("Its task on " + text_at(task, "node") + " is " + text_at(task, "state") +
                       (details == std::string::npos ? "" : note.substr(details)),
                   "  ");
  }
  print_other_hosts(field(story, {"walk"}));
}

/// Docker has the output, and a container that was replaced as unhealthy stays for its log.
/// `tasks`: the newest first. Only the slot's task and the one before it count.
void print_failed_check(const AgentClient& agent, const Json& tasks, const std::string& slot) {
  constexpr size_t kOutputWidth = 500;
  int seen = 0;
  bool recovered = false;
  for (const Json& task : tasks) {
    if (text_at(task, "slot") != slot || ++seen > 2) continue;
    const std::string health = text_at(task, "health");
    const std::string container = text_at(task, "container");
    const bool replaced = std::exchange(recovered, health == "healthy");
    if (health.empty() || recovered || container.empty() || (replaced && health != "unhealthy"))
      continue;
    const auto answer = agent.ask("GET", "/containers/" + percent_encode(container) + "/json", {},
                                  std::chrono::seconds(2));
    const Json inspected = Json::parse(answer.value_or(""), nullptr, false);
    const Json& log = field(inspected, {"State", "Health", "Log"});
    if (!log.is_array() || log.empty() || field(log.back(), {"ExitCode"}) == 0) continue;
    std::string output = text_at(log.back(), "Output");
    output.erase(output.find_last_not_of(" \r\n") + 1);
    return print((replaced ? "  It has replaced an unhealthy task, whose" : "  Its") +
                 std::string(" last health check on ") + text_at(task, "node") + " exited with " +
                 dump(field(log.back(), {"ExitCode"})) +
                 (output.empty() ? " and printed nothing."
                                 : ": " + one_line(output, kOutputWidth, Format::kTable)) +
                 "\n");
  }
}

void print_service(const Json& service) {
  const std::string name = text_at(service, "name");
  const std::string state = text_at(service, "state");
  if (state == "stopped") return print_sentence(name + " is stopped: it has no replicas");
  if (state == "completed") return print_sentence(name + " has completed");
  if (state == "scheduled")
    return print_sentence(name + " runs at its due times, which `kith schedule ls` shows");
  const auto hosts = strings_in(field(service, {"hosts"}));
  print_sentence(name + " is " + state + ", with " + dump(field(service, {"running"})) + " of " +
                 counted(service.value("desired", 0U), "replica") + " running" +
                 (hosts.empty() ? "" : " on " + listed(hosts)));
  print_sentence(text_at(service, "reason"));
  static const std::map<std::string, std::string> kSurvival = {
      {"yes", "It would survive the loss of any one host. "},
      {"degraded", "It would survive the loss of any one host, with fewer replicas. "},
      {"unknown", "It may not survive the loss of a host. "},
      {"loses_data", "It would lose its data with its host. "},
      {"no", "It would not survive the loss of a host. "}};
  if (const auto at = kSurvival.find(text_at(service, "survival"));
      at != kSurvival.end() &&
      (at->first != "unknown" || !text_at(service, "survival_reason").empty()))
    print_sentence(at->second + text_at(service, "survival_reason"));
}

/// The slots that the service still asks for, with whether each runs. Those that do not come first.
std::vector<std::pair<bool, std::string>> replicas_of(const Json& tasks) {
  std::vector<std::string> slots;
  std::set<std::string> running;
  for (const Json& task : tasks) {
    if (text_at(task, "desired") == "remove") continue;
    const std::string slot = text_at(task, "slot");
    if (slots.empty() || slots.back() != slot) slots.push_back(slot);
    if (text_at(task, "state") == "running" && text_at(task, "desired") != "shutdown")
      running.insert(slot);
  }
  std::vector<std::pair<bool, std::string>> out;
  for (const bool runs : {false, true})
    for (const std::string& slot : slots)
      if (running.contains(slot) == runs) out.emplace_back(runs, slot);
  return out;
}

/// `name`: the host's, or that of one of its projects.
int explain_host(const ProtectedHost& host, const std::string& name, Format format) {
  if (format == Format::kJson) return report_json(to_json(host));
  print_sentence("Protected projects: " + host_summary(host));
  print_sentence(host.story);
  if (!host.outlook.empty()) print_sentence("Failover: " + host.outlook);
  for (const HostFinding& risk : host.risks) print_sentence(risk.text, "  ");
  const std::string table = host_table(host, Format::kFullTable, name == host.name ? "" : name);
  print("\n" + table.substr(0, table.size() - 1));
  return 0;
}

int explain_service(const AgentClient& agent, const std::string& name, Format format) {
  // This resolves a name, an id or a prefix of one as Docker does.
  const auto inspected = ask_json(agent, "/services/" + percent_encode(name));
  if (!inspected) {
    const auto hosts = ask_protected_hosts(agent).value_or(std::vector<ProtectedHost>{});
    for (const std::string& meant : {name, unit_of_host(agent, name)})
      if (const ProtectedHost* host = host_with(hosts, meant))
        return explain_host(*host, meant, format);
    return fail_with(inspected.error().message +
                     (refused(inspected.error()) ? near_name_hint(agent, name) : ""));
  }
  const std::string id = text_at(*inspected, "ID");
  const auto tasks = ask_list(agent, "/kith/v1/tasks?service=" + percent_encode(id));
  if (!tasks) return fail_with(tasks.error());
  const auto services = ask_health(agent, true);
  if (!services) return fail_with(services.error());
  const auto service =
      std::ranges::find_if(*services, [&](const Json& one) { return text_at(one, "id") == id; });
  if (service == services->end())
    return fail_with({ErrorCode::kNotFound, "service " + name + " not found"});

  const bool json = format == Format::kJson;
  if (!json) print_service(*service);
  const auto replicas = replicas_of(*tasks);
  Json stories = Json::array();
  for (const auto& [runs, slot] : replicas) {
    if (!json && stories.size() == kMaxReplicasExplained) {
      print_sentence("For the other replicas, name one: `kith explain " + slot + "`");
      break;
    }
    auto story = ask_json(agent, "/kith/v1/explain/" + percent_encode(slot));
    // The agent refuses a slot that is no longer placed, such as that of a drained host.
    if (!story && refused(story.error())) continue;
    if (!story) return fail_with(story.error());
    if (!json && stories.empty()) print("\n");
    if (!json) print_replica(*story, slot, runs);
    if (!json) print_failed_check(agent, *tasks, slot);
    stories.push_back(std::move(*story));
  }
  return json ? report_json({{"service", *service}, {"slots", std::move(stories)}}) : 0;
}

}  // namespace

int show_explanation(const AgentClient& agent, const std::string& name, Format format) {
  if (name.empty())
    return fail_with(
        {ErrorCode::kInvalid, "name a service, such as web, or a replica, such as web.2"});
  if (name.find('.') == std::string::npos) return explain_service(agent, name, format);
  const auto story = ask_json(agent, "/kith/v1/explain/" + percent_encode(name));
  if (!story) return fail_with(story.error());
  if (format == Format::kJson) return report_json(*story);
  print_replica(*story, name, false);
  const std::string service = percent_encode(name.substr(0, name.find('.')));
  print_failed_check(agent, ask_list(agent, "/kith/v1/tasks?service=" + service).value_or(Json()),
                     name);
  return 0;
}

}  // namespace kith
