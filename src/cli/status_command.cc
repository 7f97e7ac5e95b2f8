// kith status: services first, then hosts and warnings.

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

#include "api/time_text.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/json_path.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/loop.h"

namespace kith {
namespace {

constexpr size_t kReasonWidth = 300;
constexpr size_t kWarningWidth = 1000;
/// Of the services at risk, without --verbose.
constexpr size_t kMaxRisksShown = 10;

void print_field(std::string name, const std::string& value) {
  constexpr size_t kNameWidth = 12;
  name += ":";
  name.resize(kNameWidth, ' ');
  print(name + one_line(value, 0, Format::kFullTable) + "\n");
}

void print_indented(const Table& table) {
  std::string out = "  ";
  for (const char c : table.text()) out += c == '\n' ? std::string("\n  ") : std::string(1, c);
  out.resize(out.size() - 2);
  print(out + "\n");
}

void print_services(const Json& services, bool verbose, Format format) {
  std::string summary;
  Table table({"SERVICE", "STATE", "REPLICAS", "REASON"});
  bool rows = false;
  for (const char* state :
       {"down", "degraded", "updating", "starting", "up", "scheduled", "completed", "stopped"}) {
    size_t count = 0;
    for (const Json& service : services) {
      if (text_at(service, "state") != state) continue;
      ++count;
      const std::string reason = text_at(service, "reason");
      if (reason.empty() && !verbose) continue;
      rows = true;
      // The reason of a wait ends with a command, which must not be cut.
      const bool waits = text_at(service, "problem") == "waiting";
      table.add({text_at(service, "name"), state, replicas_text(service),
                 one_line(reason, waits ? kWarningWidth : kReasonWidth, format)});
    }
    if (count != 0) summary += (summary.empty() ? "" : ", ") + std::to_string(count) + " " + state;
  }
  print_field("Services", summary.empty() ? "none" : summary);
  if (rows) print_indented(table);
}

void print_survival(const Json& services, const Json& nodes, bool verbose, Format format) {
  std::vector<const Json*> shown;
  size_t at_risk = 0;
  size_t unsure = 0;
  bool known = false;
  for (const std::string_view survival : {"no", "loses_data", "unknown", "degraded", "yes"})
    for (const Json& service : services) {
      if (text_at(service, "survival") != survival ||
          (survival == "unknown" && text_at(service, "survival_reason").empty()))
        continue;
      known = true;
      const bool risk = survival != "degraded" && survival != "yes";
      if (risk) ++at_risk;
      if (survival == "unknown") ++unsure;
      if (verbose ? survival != "yes" : risk && at_risk <= kMaxRisksShown)
        shown.push_back(&service);
    }
  if (!known) return;
  if (nodes.size() == 1) return print_field("Failover", "none, because the cluster has one host");
  const std::string loss = " survive the loss of a host";
  print_field("Failover",
              at_risk == 0 ? "every running service would" + loss
              : at_risk == unsure
                  ? counted(unsure, "service") + " may not" + loss
                  : counted(at_risk - unsure, "service") + " would not" + loss +
                        (unsure == 0 ? "" : ", and " + std::to_string(unsure) + " may not"));
  if (shown.empty()) return;
  Table table({"SERVICE", "NEEDS", "REASON"});
  for (const Json* service : shown)
    table.add({text_at(*service, "name"), listed(strings_in(field(*service, {"critical_hosts"}))),
               one_line(text_at(*service, "survival_reason"), kWarningWidth, format)});
  if (shown.size() < at_risk)
    table.add({"...", "", std::to_string(at_risk - shown.size()) + " more with --verbose"});
  print_indented(table);
}

void print_projects(const Json& projects, Format format) {
  for (const Json& project : projects) {
    if (text_at(project, "directory").empty()) continue;
    std::string line = one_line(text_at(project, "summary"), kWarningWidth, format);
    const auto add = [&](const char* words, const char* key) {
      if (const auto names = strings_in(field(project, {key})); !names.empty())
        line += words + listed(names);
    };
    if (const std::string primary = text_at(project, "primary"); !primary.empty())
      line += (line.ends_with('.') ? " Primary " : ". Primary ") + primary;
    add(", standby ", "standbys");
    add(". One unit with ", "shares_with");
    add(". Not copied: ", "excluded");
    print_field("Project", line);
  }
}

/// `3 h ago`, `in 5 min`, or `otherwise` if `time` is null.
std::string from_now(const Json& time, const char* otherwise) {
  constexpr int64_t kCenturyMs = 100LL * 365 * 24 * 3600 * 1000;  // a wrong clock must not overflow
  const auto at = parse_time(text_of(&time), {});
  if (!at) return otherwise;
  const std::chrono::milliseconds ahead(
      std::clamp(at->ms - read_now().wall.ms, -kCenturyMs, kCenturyMs));
  return ahead.count() > 0 ? "in " + span_text(ahead) : span_text(-ahead) + " ago";
}

void print_snapshots(const Json& unattended, Format format) {
  const std::string state = text_at(unattended, "snapshot_state");
  if (state == "off")
    return print_field("Snapshots",
                       "not set up. Run `kith snapshot setup` to back up your projects");
  print_field("Snapshots", state);
  Table table({"PROJECT", "LAST GOOD", "ID", "NEXT", "NOTE"});
  for (const Json& one : field(unattended, {"snapshots"})) {
    const auto left_out = strings_in(field(one, {"left_out"}));
    const std::string note = field(one, {"failed"}) == true ? "the last attempt failed"
                             : left_out.empty()             ? ""
                                                            : "without " + listed(left_out);
    table.add({one_line(text_at(one, "project"), kReasonWidth, format),
               from_now(field(one, {"last_success"}), "never"), text_at(one, "id"),
               from_now(field(one, {"next"}), "-"), one_line(note, kReasonWidth, format)});
  }
  print_indented(table);
}

void print_schedule_rows(const Json& schedules) {
  if (schedules.empty()) return;
  print_field("Schedules", counted(schedules.size(), "service"));
  Table table({"SERVICE", "LAST RUN", "RESULT", "NEXT RUN"});
  for (const Json& one : schedules) {
    const Json& run = field(one, {field(one, {"running"}).is_null() ? "last" : "running"});
    table.add(
        {text_at(one, "service"), from_now(field(run, {"started"}), "never"),
         text_at(run, "outcome"),
         field(one, {"overdue"}).is_null() ? from_now(field(one, {"next"}), "-") : "overdue"});
  }
  print_indented(table);
}

void print_unattended(const Json& unattended, Format format) {
  if (!unattended.is_object()) return;
  print_schedule_rows(field(unattended, {"schedules"}));
  print_snapshots(unattended, format);
  const size_t receivers = unattended.value("alert_receivers", size_t{0});
  print_field("Alerts", receivers == 0 ? "not set up. Run `kith alerts add` to hear of failures"
                                       : counted(receivers, "receiver"));
}

/// `2 ready, 1 dead (pi)`
std::string hosts_summary(const Json& nodes) {
  std::map<std::pair<bool, std::string>, std::vector<std::string>> by_state;
  for (const Json& node : nodes) {
    std::string state = text_at(node, "state");
    const std::string availability = text_at(node, "availability");
    if (state == "ready" && availability != "active")
      state = availability == "drain" ? "drained" : "paused";
    by_state[{state != "ready", state}].push_back(text_at(node, "name"));
  }
  std::string out;
  for (const auto& [state, names] : by_state)
    out += (out.empty() ? "" : ", ") + std::to_string(names.size()) + " " + state.second +
           (state.first ? " (" + listed(names) + ")" : "");
  return out;
}

void print_floating(const Json& addresses) {
  for (const Json& floating : addresses) {
    const auto holders = strings_in(field(floating, {"holders"}));
    print_field("Floating", text_at(floating, "address") + " on " +
                                (holders.empty() ? "no host" : listed(holders)) + ", for " +
                                listed(strings_in(field(floating, {"services"}))));
  }
}

void print_internals(const Json& status) {
  const auto number = [&](const char* key) { return dump(field(status, {key})); };
  print("\n");
  print_field("Cluster ID", text_at(status, "cluster_id"));
  print_field("Node ID", text_at(status, "node_id"));
  if (const auto voters = strings_in(field(status, {"voters"})); !voters.empty())
    print_field("Voters", listed(voters));
  print_field("Started", text_at(status, "started") + " (epoch " + number("epoch") + ")");
  print_field("Digest", text_at(status, "docs_root") + " (equal on hosts that are in sync)");
  print("Counters:\n");
  for (const auto& [name, value] : field(status, {"counters"}).items())
    if (value != 0) print("  " + name + ": " + dump(value) + "\n");
}

}  // namespace

int show_status(const AgentClient& agent, bool verbose, Format format) {
  auto status = ask_json(agent, "/kith/v1/status");
  if (!status) return fail_with(status.error());
  auto services = ask_health(agent, true);
  if (!services) return fail_with(services.error());
  const Json outside = ask_outside_writers(agent, kQuickSurvey).value_or(Json());
  auto projects = ask_list(agent, "/kith/v1/projects");
  if (!projects && !unknown_route(projects.error())) return fail_with(projects.error());
  const auto unattended = ask_unattended(agent);
  if (!unattended) return fail_with(unattended.error());
  if (format == Format::kJson) {
    const auto faults = ask_list(agent, "/kith/v1/faults");
    if (!faults && !unknown_route(faults.error())) return fail_with(faults.error());
    (*status)["faults"] = faults.value_or(Json());
    (*status)["unattended"] = *unattended;
    (*status)["projects"] = projects.value_or(Json::array());
    (*status)["outside_writers"] = field(outside, {"writers"});
    (*status)["service_health"] = std::move(*services);
    return report_json(*status);
  }
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail_with(nodes.error());

  print_services(*services, verbose, format);
  if (projects) print_projects(*projects, format);
  print_survival(*services, *nodes, verbose, format);
  print_field("Hosts", hosts_summary(*nodes));
  print_floating(field(*status, {"floating"}));
  print_unattended(*unattended, format);
  print_field("Cluster", text_at(*status, "cluster") + ", as seen from " +
                             text_at(*status, "node") + " (kith " + text_at(*status, "version") +
                             ")");
  if (const Json& score = field(*status, {"health_multiplier"}); score != 0)
    print_field("Gossip",
                "this host misses probes, so it or its network may be overloaded (score " +
                    dump(score) + ")");
  for (const std::string& warning : strings_in(field(*status, {"warnings"})))
    print("WARNING: " + one_line(warning, kWarningWidth, format) + "\n");
  for (const Json& project : projects.value_or(Json()))
    if (const std::string away = text_at(project, "away"); !away.empty())
      print("WARNING: " + one_line(away, kWarningWidth, format) + "\n");
  for (const Json& problem : field(*unattended, {"problems"}))
    print("WARNING: " + one_line(problem_text(problem), kWarningWidth, format) + "\n");
  for (const Json& writer : field(outside, {"writers"}))
    print((field(writer, {"fault"}) == true ? "WARNING: " : "Note: ") +
          one_line(text_at(writer, "text"), kWarningWidth, format) + "\n");
  if (verbose) print_internals(*status);
  return 0;
}

}  // namespace kith
