// kith status: what is wrong, then services, projects and hosts.

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/alert_commands.h"
#include "cli/cause_view.h"
#include "cli/host_view.h"
#include "cli/import/import_command.h"
#include "cli/report.h"
#include "cli/snapshots/verify_command.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/loop.h"
#include "snapshots/definitions.h"

namespace kith {
namespace {

constexpr size_t kReasonWidth = 300;
/// Of the services at risk, without --verbose.
constexpr size_t kMaxRisksShown = 10;
/// Longer tables of schedules and snapshots need --verbose. A failure is a warning anyway.
constexpr size_t kMaxRoutineRows = 4;

void print_field(std::string name, const std::string& value) {
  constexpr size_t kNameWidth = 12;
  name += ":";
  name.resize(kNameWidth, ' ');
  print(name + one_line(value, 0, Format::kFullTable) + "\n");
}

void print_services(const Json& services, CauseView& view, bool verbose, Format format) {
  std::string summary;
  Table table({"SERVICE", "STATE", "REPLICAS", "REASON"});
  bool rows = false;
  for (const char* state : kServiceStates) {
    size_t count = 0;
    for (const Json& service : services) {
      if (text_at(service, "state") != state) continue;
      ++count;
      const std::string reason = text_at(service, "reason");
      const bool caused = view.of_service(text_at(service, "name")) != nullptr;
      if (!verbose && (reason.empty() || (caused && !view.adds_service(service)))) continue;
      rows = true;
      // The reason of a wait ends with a command, which must not be cut.
      const bool waits = text_at(service, "problem") == "waiting";
      table.add({text_at(service, "name"), state, replicas_text(service),
                 one_line(reason, waits ? kWarningWidth : kReasonWidth, format)});
    }
    if (count != 0) summary += (summary.empty() ? "" : ", ") + std::to_string(count) + " " + state;
  }
  print_field("Services", summary.empty() ? "none" : summary);
  if (rows) print(table.indented());
}

/// Whether its project's row or a failed host already says why it is at risk.
bool risk_is_told(const Json& service, const CauseView& view) {
  const std::string reason = text_at(service, "survival_reason");
  const std::string stack = text_at(service, "stack");
  if (field(service, {"protected"}) != true && !view.causes().empty()) return true;
  return view.of_risk(stack, reason) != nullptr ||
         view.project_table().find(reason) != std::string::npos ||
         (text_at(service, "survival_code") == "manual_failover" &&
          view.project_table().find("--stack " + stack + " ") != std::string::npos);
}

void print_survival(const Json& services, const Json& nodes, const CauseView& view, bool verbose,
                    Format format) {
  std::vector<const Json*> shown;
  size_t at_risk = 0;
  size_t unsure = 0;
  size_t thinned = 0;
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
      const bool displaced =
          survival == "degraded" && field(service, {"would_be_displaced"}) == true;
      if (displaced) ++thinned;
      if (verbose ? survival != "yes"
                  : (risk || displaced) && shown.size() < kMaxRisksShown &&
                        !risk_is_told(service, view))
        shown.push_back(&service);
    }
  if (!known) return;
  if (nodes.size() == 1) return print_field("Failover", "none, because the cluster has one host");
  const std::string loss = " survive the loss of a host";
  const std::string summary =
      at_risk == 0        ? "every running service would" + loss
      : at_risk == unsure ? counted(unsure, "service") + " may not" + loss
                          : counted(at_risk - unsure, "service") + " would not" + loss +
                                (unsure == 0 ? "" : ", and " + std::to_string(unsure) + " may not");
  print_field("Failover", summary +
                              (thinned == 0 ? ""
                                            : "; " + counted(thinned, "service") +
                                                  " would lose replicas to more important ones") +
                              (shown.size() < at_risk + thinned ? ". --verbose lists all" : ""));
  if (shown.empty()) return;
  Table table({"SERVICE", "NEEDS", "REASON"});
  for (const Json* service : shown)
    table.add({text_at(*service, "name"), listed(strings_in(field(*service, {"critical_hosts"}))),
               one_line(text_at(*service, "survival_reason"), kWarningWidth, format)});
  print(table.indented());
}

/// Of the services with a standby that are in no project's row.
void print_service_sync(const Json& status, Format format) {
  Table table({"SERVICE", "LAG", "NOTE"});
  size_t count = 0;
  for (const Json& one : field(status, {"project_sync"})) {
    const std::string slot = text_at(one, "slot");
    const auto sync = sync_answer_from(field(one, {"sync"}));
    if (!sync || text_at(one, "project") != slot) continue;
    std::optional<Duration> lag;
    for (const Json& copy : field(status, {"project_copies"}))
      if (const Json& ms = field(copy, {"lag_ms"}); text_at(copy, "slot") == slot && ms.is_number())
        lag = std::max<std::optional<Duration>>(lag, std::chrono::milliseconds(ms.get<int64_t>()));
    ++count;
    table.add({slot,
               sync->synchronous ? "synchronous"
               : lag             ? span_text(*lag)
                                 : "-",
               one_line(sync->remark("protected"), kWarningWidth, format)});
  }
  if (count == 0) return;
  print_field("Standbys", "for " + counted(count, "service"));
  print(table.indented());
}

/// Its lasting risks are warnings, unless they follow from a failed host.
bool warns_of(const HostFinding& risk, const CauseView& view) {
  return !risk.passing && view.causes().empty();
}

void print_outlook(const ProtectedHost& host, const CauseView& view, bool named) {
  constexpr int64_t kFailoverShownMs = int64_t{7} * 24 * 3600 * 1000;
  std::string out = host.outlook;
  for (const HostFinding& risk : host.risks)
    if (!warns_of(risk, view))
      out += (out.empty() ? "" : out == host.outlook ? ": " : ". ") + risk.text;
  if (const auto& last = host.last_failover; last && !(last->current && host.away()) &&
                                             last->at_ms > read_now().wall.ms - kFailoverShownMs)
    add_sentence(out, "The last failover was " + from_now(rfc3339({last->at_ms})) + ", from " +
                          last->from + " to " + last->to);
  if (!out.empty())
    print_field("Failover",
                (named ? "for " + Subject::of_unit(host.name).text() + ", " : "") + out);
}

/// `projects`: with those of protected hosts, each of which has the drill of its host.
void print_drills(const Json& projects, std::span<const ProtectedHost> hosts, bool verbose,
                  Format format) {
  std::map<std::string, Json> drills;
  for (const Json& one : projects)
    if (one.contains("drill") && text_at(one, "protection") != "off")
      drills[text_at(one, text_at(one, "unit").empty() ? "name" : "unit")] = one.at("drill");
  std::vector<std::string> untried;
  std::vector<std::string> passed;
  for (const auto& [name, drill] : drills) {
    const std::string subject = project_subject(hosts, name).text();
    const std::string result = text_at(drill, "result");
    if (drill.is_null()) {
      untried.push_back(subject);
    } else if (result == "passed" && !verbose && drills.size() > kMaxRoutineRows) {
      passed.push_back(subject);
    } else {
      const std::string when =
          result == "running" ? "under way" : from_now(rfc3339({count_at(drill, "ended_ms")}));
      print_field("Last drill", (drills.size() > 1 ? "for " + subject + ", " : "") + when + ". " +
                                    one_line(text_at(drill, "summary"), kReasonWidth, format));
    }
  }
  if (!passed.empty())
    print_field("Last drill", "passed for " + listed(passed) + ". --verbose shows when");
  if (!untried.empty())
    print_field("Last drill", "never" + (drills.size() > 1 ? " for " + listed(untried) : "") +
                                  ". `kith drill` tries a failover");
}

/// While the host is down. A protected host has that in its story.
void print_lost_writes(const AgentClient& agent, const Json& services, Format format) {
  const auto of_service = [&](const Json& outage) {
    const bool may_have_lost =
        !field(outage, {"lost_ms"}).is_null() ||
        (text_at(outage, "loss") == "unknown" && !text_at(outage, "ran_on").empty());
    return may_have_lost && std::ranges::any_of(services, [&](const Json& service) {
             return text_at(service, "name") == text_at(outage, "name");
           });
  };
  for (const Json& incident : ask_list(agent, "/kith/v1/history").value_or(Json()))
    if (field(incident, {"ended_ms"}).is_null() &&
        std::ranges::any_of(field(incident, {"outages"}), of_service))
      print_field("Incident", one_line(text_at(incident, "summary"), kWarningWidth, format));
}

void print_snapshots(const Json& unattended, bool second, std::span<const ProtectedHost> hosts,
                     bool verbose, Format format) {
  std::string state = text_at(unattended, second ? "second_snapshot_state" : "snapshot_state");
  if (second && (state.empty() || state == "off")) return;
  if (second) state += " in the second repository";
  if (state == "off")
    return print_field("Snapshots",
                       "not set up. Run `kith snapshot setup` to back up your projects");
  const Json& all = field(unattended, {second ? "second_snapshots" : "snapshots"});
  const bool brief = !verbose && (second || all.size() > kMaxRoutineRows);
  const auto taken = [](const Json& one) { return field(one, {"last_success"}); };
  const auto subject = [&](const Json& one) {
    return project_subject(hosts, text_at(one, "project"));
  };
  const auto oldest = std::min_element(
      all.begin(), all.end(), [&](const Json& a, const Json& b) { return taken(a) < taken(b); });
  const auto note_on = [](const Json& one) -> std::string {
    const auto left_out = strings_in(field(one, {"left_out"}));
    return field(one, {"failed"}) == true    ? "the last attempt failed"
           : field(one, {"damaged"}) == true ? "damaged"
           : left_out.empty()                ? ""
                                             : "without " + listed(left_out);
  };
  // The table of a protected host's projects is long enough.
  if (!verbose && all.size() == 1 && subject(all[0]).is_host()) {
    std::string line = state + ". Last good one: " + from_now(taken(all[0]), "never") +
                       ". Next: " + from_now(field(all[0], {"next"})) +
                       ". Verified: " + verified_text(field(all[0], {"verified"}));
    if (const std::string note = note_on(all[0]); !note.empty()) line += ". Note: " + note;
    return print_field("Snapshots", line);
  }
  print_field("Snapshots", !brief ? state
                                  : state +
                                        ". Longest without a good one: " + subject(*oldest).text() +
                                        " (" + from_now(taken(*oldest), "never") + ")");
  bool rows = false;
  Table table({"PROJECT", "LAST GOOD", "ID", "NEXT", "VERIFIED", "NOTE"});
  for (const Json& one : all) {
    if (brief && (second || field(one, {"left_out"}).empty())) continue;
    rows = true;
    std::string note = note_on(one);
    if (note.empty() && text_at(one, "project") == kClusterProject)
      note = "what belongs to no project";
    table.add({one_line(subject(one).text(), kReasonWidth, format), from_now(taken(one), "never"),
               text_at(one, "id"), from_now(field(one, {"next"})),
               verified_text(field(one, {"verified"})), one_line(note, kReasonWidth, format)});
  }
  if (rows) print(table.indented());
}

void print_schedule_rows(const Json& schedules, bool verbose) {
  if (schedules.empty()) return;
  print_field("Schedules", counted(schedules.size(), "service"));
  if (!verbose && schedules.size() > kMaxRoutineRows) return;
  Table table({"SERVICE", "LAST RUN", "RESULT", "NEXT RUN"});
  for (const Json& one : schedules) {
    const Json& run = field(one, {field(one, {"running"}).is_null() ? "last" : "running"});
    table.add({text_at(one, "service"), from_now(field(run, {"started"}), "never"),
               text_at(run, "outcome"),
               field(one, {"overdue"}).is_null() ? from_now(field(one, {"next"})) : "overdue"});
  }
  print(table.indented());
}

void print_unattended(const Json& unattended, std::span<const ProtectedHost> hosts, bool verbose,
                      Format format) {
  if (!unattended.is_object()) return;
  print_schedule_rows(field(unattended, {"schedules"}), verbose);
  for (const bool second : {false, true})
    print_snapshots(unattended, second, hosts, verbose, format);
  const size_t receivers = unattended.value("alert_receivers", size_t{0});
  print_field("Alerts", receivers == 0 ? "not set up. Run `kith alerts add --help` to see how"
                                       : counted(receivers, "receiver"));
  for (const Json& mute : field(unattended, {"mutes"})) print_field("Muted", mute_text(mute));
}

/// `2 ready, 1 dead (pi)`
std::string hosts_summary(const Json& nodes) {
  std::map<std::pair<bool, std::string>, std::vector<std::string>> by_state;
  for (const Json& node : nodes) {
    std::string state = field(node, {"shut_down"}) == true ? "shut down" : text_at(node, "state");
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

int show_witness(const Json& status) {
  for (const std::string& warning : strings_in(field(status, {"warnings"})))
    print("WARNING: " + warning + "\n\n");
  print_field("Witness", text_at(status, "node") + " of cluster " + text_at(status, "cluster") +
                             (field(status, {"votes"}) == true      ? ", a voter"
                              : field(status, {"enrolled"}) == true ? ", not a voter yet"
                                                                    : ", not enrolled yet"));
  for (const Json& host : field(status, {"hosts"}))
    if (field(host, {"self"}) != true)
      print_field("Host",
                  text_at(host, "name") +
                      (text_at(host, "state") == "ready" ? " answers" : " does not answer"));
  print("A witness knows no services. Run `kith status` on another host.\n");
  return 0;
}

void print_floating(const Json& addresses, const Json& projects,
                    std::span<const ProtectedHost> hosts, bool verbose) {
  for (const Json& floating : addresses) {
    const auto holders = strings_in(field(floating, {"holders"}));
    const auto has_it = [&](const Json& one) {
      return text_at(one, "address") == text_at(floating, "address");
    };
    const bool of_host =
        std::ranges::count(hosts, text_at(floating, "address"), &ProtectedHost::address) != 0;
    if (!verbose && holders.size() <= 1 && of_host) continue;
    // The project's row has the address, and objects if no host holds it.
    if (!verbose && holders.size() <= 1 && std::ranges::any_of(projects, [&](const Json& one) {
          return has_it(one) && !text_at(one, "directory").empty();
        }))
      continue;
    std::vector<std::string> users = strings_in(field(floating, {"services"}));
    for (std::string& name : users) name = Subject::of(name).text();
    print_field("Floating", text_at(floating, "address") + " on " +
                                (holders.empty() ? "no host" : listed(holders)) + ", for " +
                                listed(users));
  }
}

void print_warnings(const Json& status, const Json& projects, std::span<const ProtectedHost> hosts,
                    CauseView& view, bool verbose, Format format) {
  std::string out;
  const auto add = [&](const std::string& words, const char* before = "WARNING: ") {
    if (!words.empty()) out += before + one_line(words, kWarningWidth, format) + "\n";
  };
  std::vector<std::string> warnings = strings_in(field(status, {"warnings"}));
  std::erase_if(warnings, [&](const std::string& one) { return is_told_by(hosts, one); });
  for (const FaultAnswer& cause : view.causes()) {
    add(view.headline(cause));
    for (const std::string& warning : warnings)
      if (view.of_warning(warning) == &cause && (verbose || view.adds_command(warning)))
        add(warning, "  ");
  }
  for (const ProtectedHost& host : hosts) {
    if (!view.tells(host))
      add(host.story, host.state == "down" || !host.lost_host.empty() ? "WARNING: " : "Note: ");
    for (const HostFinding& risk : host.risks)
      if (warns_of(risk, view))
        add(Subject::of_unit(host.name).text() + " is at risk: " + risk.text);
    if (const std::string troubled = troubled_projects(host); !troubled.empty())
      add(troubled + ". The table says why");
  }
  for (const std::string& warning : warnings)
    if (view.of_warning(warning) == nullptr) add(warning);
  for (const Json& project : projects) {
    add(text_at(project, "away"));
    for (const Json& objection : field(project, {"objections"}))
      if (is_fault_in_place(objection)) add(text_at(objection, "text"));
  }
  for (const Json& problem : field(status, {"unattended", "problems"})) add(problem_text(problem));
  for (const Json& writer : field(status, {"outside_writers"}))
    add(text_at(writer, "text"), field(writer, {"fault"}) == true ? "WARNING: " : "Note: ");
  if (!out.empty()) print(out + "\n");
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
  if (const std::string mismatch = version_mismatch(text_at(*status, "version")); !mismatch.empty())
    (*status)["warnings"].push_back(mismatch);
  if (field(*status, {"witness"}) == true)
    return format == Format::kJson ? report_json(*status) : show_witness(*status);
  auto services = ask_health(agent, true);
  if (!services) return fail_with(services.error());
  const Json outside = ask_outside_writers(agent, kQuickSurvey).value_or(Json());
  auto projects = ask_list(agent, "/kith/v1/projects");
  if (!projects && !unknown_route(projects.error())) return fail_with(projects.error());
  if (!projects) projects = Json::array();
  const auto unattended = ask_unattended(agent);
  if (!unattended) return fail_with(unattended.error());
  const auto faults = ask_list(agent, "/kith/v1/faults");
  if (!faults && !unknown_route(faults.error()) && format == Format::kJson)
    return fail_with(faults.error());
  const auto hosts = ask_host_states(agent);
  if (!hosts) return fail_with(hosts.error());
  Json& described = (*status)["protected_hosts"] = Json::array();
  for (const ProtectedHost& host : *hosts) described.push_back(to_json(host));
  (*status)["faults"] = faults.value_or(Json());
  (*status)["unattended"] = *unattended;
  (*status)["projects"] = *projects;
  (*status)["outside_writers"] = field(outside, {"writers"});
  (*status)["service_health"] = *services;
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  for (const Json& node : nodes.value_or(Json()))
    if (field(node, {"self"}) == true && text_at(node, "state") == "ready")
      if (const std::string why = unfinished_import(agent, text_at(node, "id")); !why.empty())
        (*status)["warnings"].push_back(why);
  if (format == Format::kJson) return report_json(*status);
  if (!nodes) return fail_with(nodes.error());

  *projects = without_hosts(*projects, *hosts);
  if (!verbose) *services = without_hosts(*services, *hosts);
  const bool only_hosts = !hosts->empty() && services->empty();
  CauseView view(field(*status, {"faults"}), *projects, *services, *hosts, format);
  print_warnings(*status, *projects, *hosts, view, verbose, format);
  if (!only_hosts) print_services(*services, view, verbose, format);
  for (const ProtectedHost& host : *hosts) {
    print_field("Projects", host_summary(host));
    print(host_table(host, format));
  }
  if (!projects->empty()) print_field("Projects", std::to_string(projects->size()));
  print(view.project_table());
  print_service_sync(*status, format);
  for (const ProtectedHost& host : *hosts)
    print_outlook(host, view, !only_hosts || hosts->size() > 1);
  print_survival(*services, *nodes, view, verbose, format);
  print_drills(field(*status, {"projects"}), *hosts, verbose, format);
  print_lost_writes(agent, *services, format);
  print_field("Hosts", hosts_summary(*nodes));
  print_floating(field(*status, {"floating"}), *projects, *hosts, verbose);
  print_unattended(*unattended, *hosts, verbose, format);
  print_field("Cluster", text_at(*status, "cluster") + ", as seen from " +
                             text_at(*status, "node") + " (kith " + text_at(*status, "version") +
                             ")");
  if (const Json& score = field(*status, {"health_multiplier"}); score != 0)
    print_field("Gossip",
                "this host misses probes, so it or its network may be overloaded (score " +
                    dump(score) + ")");
  if (verbose) print_internals(*status);
  return 0;
}

}  // namespace kith
