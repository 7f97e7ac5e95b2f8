// kith doctor: checks of the services, the hosts, and the paths between them.

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <thread>
#include <vector>

#include "api/health/disk_use.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/cause_view.h"
#include "cli/commands.h"
#include "cli/host_view.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/command.h"
#include "io/loop.h"

namespace kith {
namespace {

/// Beyond this, the order of logs and of concurrent changes is visibly wrong.
constexpr int64_t kMaxClockSkewMs = 5000;
/// Of one kind, without --verbose. Each network has a path to each host.
constexpr ptrdiff_t kMaxPassedShown = 4;

struct Check {
  std::string what;
  bool good = true;
  std::string found;
  bool note = false;         ///< advice, which does not change the exit status
  std::string subject = {};  ///< the host, service or project by which its cause is looked up
  std::string risk = {};     ///< of `failover`: the agent's own words
  [[nodiscard]] const char* verdict() const { return note ? "note" : good ? "ok" : "FAULT"; }
};

void check_node(const Json& node, std::vector<Check>& out) {
  const std::string name = text(node, "name");
  const std::string state = text(node, "state");
  const std::string what = name + " (" + text(node, "address") + ") is " + state;
  if (node.value("self", false)) {
    const std::string engine = text(node, "engine");
    const std::string error = text(node, "engine_error");
    out.push_back({"docker", error.empty(),
                   !error.empty()   ? error
                   : engine.empty() ? "none on this host"
                                    : engine + " answers",
                   false, name});
  } else if (state == "ready" || state == "left" || state == "witness" || state == "full member") {
    out.push_back({"node", true, what});
  } else if (field(node, {"shut_down"}) == true) {
    out.push_back({"node", false, name + " was shut down: unless it is rebooting, switch it on",
                   false, name});
  } else if (state != "dead" && state != "suspect") {
    out.push_back({"node", false, what + ": run `kith doctor` there", false, name});
  } else {
    out.push_back(
        {"node", false,
         what +
             ": check that the host is up, that its agent runs, and that no firewall blocks that "
             "port (TCP and UDP). If it is gone for good, run `kith node rm " +
             name + "`",
         false, name});
  }
}

bool is_being_tested(const Json& path) {
  return field(path, {"testing"}) == true || text(path, "route") == "untested";
}

/// The status after a new test of every path. An agent of 0.1.0 has only its last results.
Result<Json> status_after_path_test(const AgentClient& agent) {
  (void)agent.ask("POST", "/kith/v1/paths/test", {}, std::chrono::seconds(5));
  const Instant deadline = read_now().mono + std::chrono::seconds(15);
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
    auto status = ask_json(agent, "/kith/v1/status");
    if (!status || read_now().mono >= deadline) return status;
    const Json& paths = field(*status, {"paths"});
    const Json& links = field(*status, {"links"});
    if (std::none_of(paths.begin(), paths.end(), is_being_tested) &&
        std::none_of(links.begin(), links.end(), is_being_tested))
      return status;
  }
}

void check_paths(const Json& paths, std::vector<Check>& out) {
  for (const Json& path : paths) {
    if (field(path, {"tested"}) != true || is_being_tested(path)) {
      out.push_back({"path", true, "to " + text(path, "node") + " is not tested yet", true,
                     text(path, "node")});
      continue;
    }
    const auto mtu = path.value("mtu", 0U);
    const auto passes = path.value("passes", 0U);
    out.push_back({"path", passes >= mtu,
                   "to " + text(path, "node") + " on network " + text(path, "network") +
                       ": packets of " + std::to_string(passes) + " of " + std::to_string(mtu) +
                       " bytes there and back",
                   false, text(path, "node")});
  }
}

/// Null if Docker does not answer, which the check `docker` reports.
Json ask_docker(const AgentClient& agent, const std::string& target) {
  const auto body = agent.ask("GET", target, {}, std::chrono::seconds(5));
  return body && Json::accept(*body) ? Json::parse(*body) : Json();
}

/// A bind mount of the socket's file keeps the socket that existed when the container started.
void check_socket_mounts(const AgentClient& agent, std::vector<Check>& out) {
  struct stat socket {};
  if (stat(agent.socket().c_str(), &socket) != 0) return;
  const int64_t created_ms =
      int64_t{socket.st_mtim.tv_sec} * 1000 + socket.st_mtim.tv_nsec / 1'000'000;
  const auto is_socket = [&](const Json& mount) {
    const std::string source = text(mount, "Source");
    struct stat file {};
    // Other sources are not touched: one may be an NFS mount that hangs.
    return std::filesystem::path(source).filename() ==
               std::filesystem::path(agent.socket()).filename() &&
           stat(source.c_str(), &file) == 0 && file.st_dev == socket.st_dev &&
           file.st_ino == socket.st_ino;
  };
  for (const Json& listed : ask_docker(agent, "/containers/json")) {
    const Json* mounts = member(listed, "Mounts");
    if (mounts == nullptr || std::none_of(mounts->begin(), mounts->end(), is_socket)) continue;
    const Json container = ask_docker(agent, "/containers/" + text(listed, "Id") + "/json");
    const Json* state = member(container, "State");
    const auto started = state ? parse_time(text(*state, "StartedAt"), {}) : std::nullopt;
    if (!started || *started >= WallTime{created_ms}) continue;
    const std::string name = text(container, "Name").erase(0, 1);
    const std::string service =
        text_of(&field(listed, {"Labels", "com.docker.swarm.service.name"}));
    out.push_back({"socket", false,
                   "container " + name + " mounted " + agent.socket() +
                       " before the agent recreated it and cannot connect; restart the container "
                       "with `docker " +
                       (service.empty() ? "restart " + name : "service update --force " + service) +
                       "`"});
  }
}

/// A fault only where the labels ask for a failover with data, and it is known not to work.
void check_failover(const Json& services, std::vector<Check>& out) {
  size_t surviving = 0;
  std::vector<std::string> others;
  for (const Json& service : services) {
    const std::string survival = text(service, "survival");
    const std::string reason = text(service, "survival_reason");
    if (survival == "yes" || survival == "degraded")
      ++surviving;
    else if (field(service, {"protected"}) == true)
      out.push_back({"failover", survival == "unknown", reason, survival == "unknown",
                     text(service, "stack"), reason});
    else if (!reason.empty())
      others.push_back(text(service, "name"));
  }
  if (surviving > 0)
    out.push_back(
        {"failover", true, counted(surviving, "service") + " would survive the loss of a host"});
  if (!others.empty())
    out.push_back({"failover", true,
                   listed(others) + " may not survive the loss of a host. `kith status` says why",
                   true});
}

void check_protected_host(const ProtectedHost& host, std::vector<Check>& out) {
  const size_t before = out.size();
  const std::string subject = Subject::of_unit(host.name).text();
  if (host.state == "down")
    out.push_back({"service", false, host.story, false, host.service});
  else if (!host.story.empty())
    out.push_back({"project", true, host.story, true, host.lost_host});
  for (const HostFinding& risk : host.risks)
    out.push_back(
        {"failover", risk.passing,
         subject + (risk.passing ? " is not protected yet: " : " is at risk: ") + risk.text,
         risk.passing, host.name, risk.text});
  for (const ProtectedProject& project : host.projects)
    for (const HostFinding& one : project.findings) {
      const bool of_copy = !is_fault_in_place(Json{{"code", one.code}});
      out.push_back({of_copy ? "failover" : "project", one.passing,
                     (of_copy && !one.passing ? project.name + " is at risk: " : "") + one.text,
                     one.passing});
    }
  if (out.size() != before) return;
  out.push_back({"project", true, "protected projects: " + host_summary(host)});
  if (!host.outlook.empty()) out.push_back({"failover", true, host.outlook});
}

/// After the other checks, which report most objections in the same words.
void check_projects(const AgentClient& agent, std::span<const ProtectedHost> hosts,
                    std::vector<Check>& out) {
  for (const Json& project :
       without_hosts(ask_list(agent, "/kith/v1/projects").value_or(Json()), hosts)) {
    for (const Json& objection : field(project, {"objections"})) {
      const std::string words = text(objection, "text");
      const auto says_it = [&](const Check& one) {
        return one.found.find(words) != std::string::npos;
      };
      const std::string unit = text_at(project, "unit");
      if (is_fault_in_place(objection)) out.push_back({"project", false, words});
      if (text(project, "protection") == "at_risk" &&
          !(text(project, "directory") + unit).empty() &&
          text(objection, "code") != "service_degraded" && std::ranges::none_of(out, says_it))
        out.push_back({"failover", false, text(project, "name") + " is at risk: " + words, false,
                       unit.empty() ? text(project, "name") : unit, words});
    }
    if (const std::string away = text_at(project, "away"); !away.empty())
      out.push_back({"warning", true, away, true});
  }
}

void check_services(const AgentClient& agent, std::span<const ProtectedHost> hosts,
                    std::vector<Check>& out) {
  auto services = ask_health(agent, true);
  if (!services) return out.push_back({"service", false, services.error().message});
  *services = without_hosts(*services, hosts);
  for (const ProtectedHost& host : hosts) check_protected_host(host, out);
  const size_t before = out.size();
  for (const Json& service : *services) {
    if (!has_problem(service)) continue;
    const std::string name = text(service, "name");
    const std::string problem = text(service, "problem");
    const std::string state = problem == "crash_loop" ? "in a crash loop" : text(service, "state");
    out.push_back({"service", false,
                   name + " is " + state + " (" + replicas_text(service) +
                       "): " + text(service, "reason") + " See `kith " +
                       (problem == "waiting" ? "explain " : "logs ") + name + "`",
                   false, name});
  }
  if (out.size() == before && !services->empty())
    out.push_back(
        {"service", true, "no task fails or waits in " + counted(services->size(), "service")});
  check_failover(*services, out);
}

void check_outside_writers(const AgentClient& agent, std::vector<Check>& out) {
  const auto found = ask_outside_writers(agent, kThoroughSurvey);
  if (!found) return out.push_back({"writer", true, "not checked: " + found.error().message, true});
  for (const Json& writer : field(*found, {"writers"})) {
    const bool harmless = field(writer, {"fault"}) != true;
    out.push_back({"writer", harmless, text(writer, "text"), harmless});
  }
  if (field(*found, {"complete"}) != false) return;
  for (const Json& host : field(*found, {"unchecked"}))
    out.push_back(
        {"writer", true, "not checked: " + text(host, "node") + " " + text(host, "why"), true});
}

/// A fault only once alerts are set up.
void check_curl(bool needed, std::vector<Check>& out) {
  if (const auto curl = run_command({"curl", "-q", "--version"}); curl && curl->status == 0)
    return out.push_back({"curl", true, "is installed"});
  out.push_back(
      {"curl", !needed,
       "this host cannot send alerts without curl. Install it, for example with `apt install curl`",
       !needed});
}

void check_unattended(const AgentClient& agent, std::vector<Check>& out) {
  const auto state = ask_unattended(agent);
  if (!state) return out.push_back({"agent", false, state.error().message});
  if (state->is_null()) return;
  for (const Json& problem : field(*state, {"problems"}))
    out.push_back({"warning", false, problem_text(problem)});
  check_curl(field(*state, {"alert_receivers"}) != 0, out);
}

bool can_be_asked(const Json& node) {
  const std::string state = text(node, "state");
  return state != "dead" && state != "left" && state != "suspect" && state != "witness";
}

void check_versions(const Json& status, const Json& nodes, std::vector<Check>& out) {
  std::map<std::string, std::vector<std::string>> hosts;
  for (const Json& node : nodes)
    if (text(node, "state") != "left" && !text(node, "version").empty())
      hosts[text(node, "version")].push_back(text(node, "name"));
  std::string versions;
  for (const auto& [version, names] : hosts)
    versions += (versions.empty() ? "" : "; ") + version + " on " + listed(names);
  if (hosts.size() > 1)
    out.push_back({"version", true,
                   "the hosts run different versions of kith (" + versions +
                       "). Newer features are refused until you upgrade the older hosts",
                   true});
  if (const std::string mismatch = version_mismatch(text(status, "version")); !mismatch.empty())
    out.push_back({"version", true, mismatch, true});
}

/// False: a disk is full or nearly so.
bool check_disks(const Json& host, std::vector<Check>& out) {
  const size_t before = out.size();
  for (const Json& one : field(host, {"disks"})) {
    const auto number = [&](const char* key) { return one.value(key, uint64_t{0}); };
    const DiskUse disk{text(one, "use"),          text(one, "path"), number("size_bytes"),
                       number("available_bytes"), number("inodes"),  number("available_inodes")};
    if (disk.nearly_full())
      out.push_back({"disk", !disk.full(), disk.text(text(host, "node")), !disk.full()});
  }
  return out.size() == before;
}

/// The host has read its clock at some moment between `asked` and `answered`. False: it is off.
bool check_clock(const Json& host, const std::string& here, WallTime asked, WallTime answered,
                 std::vector<Check>& out) {
  const int64_t time_ms = host.value("time_ms", asked.ms);
  const int64_t skew_ms = time_ms - std::min(std::max(time_ms, asked.ms), answered.ms);
  if (std::abs(skew_ms) <= kMaxClockSkewMs) return true;
  out.push_back({"clock", false,
                 "the clock of " + text(host, "node") + " is " +
                     span_text(std::chrono::milliseconds(std::abs(skew_ms))) +
                     (skew_ms > 0 ? " ahead of" : " behind") + " that of " + here +
                     ", so the wrong one of two concurrent changes can win. Run `timedatectl "
                     "set-ntp true` on both"});
  return false;
}

void check_clocks_and_disks(const AgentClient& agent, const Json& nodes, const std::string& here,
                            std::vector<Check>& out) {
  size_t checked = 0;
  bool disks_good = true;
  bool clocks_good = true;
  std::vector<std::string> unchecked;
  for (const Json& node : nodes) {
    if (!can_be_asked(node)) continue;
    const WallTime asked = read_now().wall;
    const auto body = agent.ask("GET", "/kith/v1/nodes/" + text(node, "id") + "/host", {},
                                std::chrono::seconds(3));
    const WallTime answered = read_now().wall;
    const Json host = body ? parse_json(*body).value_or(Json()) : Json();
    if (!host.is_object()) {
      unchecked.push_back(text(node, "name"));
      continue;
    }
    ++checked;
    disks_good = check_disks(host, out) && disks_good;
    clocks_good = check_clock(host, here, asked, answered, out) && clocks_good;
  }
  if (disks_good && checked > 0)
    out.push_back({"disk", true, "enough space is free on " + counted(checked, "host")});
  if (clocks_good && checked > 1)
    out.push_back({"clock", true, "the clocks of " + counted(checked, "host") + " agree"});
  if (!unchecked.empty())
    out.push_back({"host", true,
                   "disks and clock were not checked on " + listed(unchecked) +
                       ": no answer, or an older kith",
                   true});
}

/// It also gives the protected hosts that it has checked.
std::vector<Check> checks(const AgentClient& agent, std::vector<ProtectedHost>& hosts) {
  const auto status = status_after_path_test(agent);
  if (!status) return {{"agent", false, status.error().message}};
  if (field(*status, {"witness"}) == true) {
    std::vector<Check> out = {{"agent", true, "the witness " + text(*status, "node") + " answers"}};
    for (const std::string& warning : strings_in(field(*status, {"warnings"})))
      out.push_back({"warning", false, warning});
    return out;
  }
  auto described = ask_protected_hosts(agent);
  if (!described) return {{"agent", false, described.error().message}};
  hosts = std::move(*described);
  std::vector<Check> out = {
      {"agent", true, text(*status, "version") + " on " + text(*status, "node") + " answers"}};
  const auto nodes = ask_json(agent, "/kith/v1/nodes");
  if (!nodes) return {{"agent", false, nodes.error().message}};
  check_services(agent, hosts, out);
  check_outside_writers(agent, out);
  check_unattended(agent, out);
  for (const Json& node : *nodes) check_node(node, out);
  check_versions(*status, *nodes, out);
  check_clocks_and_disks(agent, *nodes, text(*status, "node"), out);
  for (const Json& link : field(*status, {"links"}))
    out.push_back({"link", text(link, "route") != "down",
                   "to " + text(link, "node") + ": " + text(link, "text"), is_being_tested(link),
                   text(link, "node")});
  if (const Json* paths = member(*status, "paths")) check_paths(*paths, out);
  check_socket_mounts(agent, out);
  if (const Json* notes = member(*status, "notes"))
    for (const Json& note : *notes) out.push_back({"host", true, text_of(&note), true});
  for (const std::string& warning : strings_in(field(*status, {"warnings"})))
    // The check `disk` has reported this host's full disks.
    if (warning.find(" on " + text(*status, "node") + " is full: ") == std::string::npos &&
        !is_told_by(hosts, warning))
      out.push_back({"warning", false, warning});
  check_projects(agent, hosts, out);
  return out;
}

const FaultAnswer* cause_of(const Check& one, const CauseView& view) {
  if (one.good && !one.note) return nullptr;
  if (one.what == "warning") return view.of_warning(one.found);
  if (one.what == "service") return view.of_service(one.subject);
  if (one.what == "failover") return view.of_risk(one.subject, one.risk);
  return view.of_failed_host(one.subject);
}

/// Whether a consequence says more than its cause and the table of projects do.
bool adds_advice(const Check& one, const std::string& headline, bool dead, CauseView& view,
                 const Json& services) {
  for (const Json& service : services)
    if (one.what == "service" && text(service, "name") == one.subject)
      return view.adds_service(service);
  if (one.what == "link" || one.what == "path") return !dead;
  // Of a protected host. No row has its risks, and the headline has its story.
  if (one.what == "failover" && view.is_protected_host(one.subject)) return true;
  if (one.what == "project" || (one.what == "service" && Subject::of(one.subject).is_host()))
    return headline.find(one.found) == std::string::npos;
  return one.what == "warning" ? view.adds_command(one.found) : one.what != "failover";
}

void print_check(const char* verdict, const std::string& what, const std::string& found) {
  print_out("%-6s %-8s %s\n", verdict, what.c_str(),
            one_line(found, 0, Format::kFullTable).c_str());
}

/// Prints each cause with its consequences, and removes those from `all`.
void print_causes(std::vector<Check>& all, CauseView& view, const Json& services, bool verbose) {
  for (const FaultAnswer& cause : view.causes()) {
    const auto follows = [&](const Check& one) { return cause_of(one, view) == &cause; };
    std::vector<Check> own;
    for (const Check& one : all)
      if (follows(one)) own.insert(one.what == "node" ? own.begin() : own.end(), one);
    std::erase_if(all, follows);
    // The check of a dead host has the fuller advice.
    const bool dead = !own.empty() && cause.code == "host_down";
    const std::string headline = view.headline(cause, !dead);
    print_check(std::ranges::all_of(own, &Check::good) ? "note" : "FAULT", "host", headline);
    for (const Check& one : own)
      if (verbose || adds_advice(one, headline, dead, view, services))
        print_check("", verbose ? one.what : "", one.found);
  }
}

void print_checks(const AgentClient& agent, std::vector<Check> all,
                  const std::vector<ProtectedHost>& hosts, bool verbose) {
  if (!all.front().good) return print_check("FAULT", all.front().what, all.front().found);
  const bool faulty = !std::ranges::all_of(all, &Check::good);
  const Json services = without_hosts(ask_health(agent, false).value_or(Json()), hosts);
  CauseView view(ask_list(agent, "/kith/v1/faults").value_or(Json()),
                 without_hosts(ask_list(agent, "/kith/v1/projects").value_or(Json()), hosts),
                 services, hosts, Format::kTable);
  print_causes(all, view, services, verbose);
  size_t unlisted = 0;
  for (const std::string_view verdict : {"FAULT", "note", "ok"})
    for (const Check& one : all) {
      if (one.verdict() != verdict) continue;
      const bool routine =
          faulty || std::ranges::count(all, one.what, &Check::what) > kMaxPassedShown;
      if (verdict == "ok" && routine && !verbose)
        ++unlisted;
      else
        print_check(one.verdict(), one.what, one.found);
    }
  if (unlisted != 0)
    print_check("ok", "other", counted(unlisted, "check") + " passed. --verbose shows everything");
  std::string tables;
  for (const ProtectedHost& host : hosts) tables += host_table(host, Format::kTable);
  tables += view.project_table();
  if (!tables.empty()) print("\n" + tables.substr(0, tables.size() - 1));
}

}  // namespace

int show_checks(const AgentClient& agent, bool verbose, Format format) {
  std::vector<ProtectedHost> hosts;
  const std::vector<Check> all = checks(agent, hosts);
  Json list = Json::array();
  for (const Check& one : all)
    list.push_back({{"check", one.what}, {"good", one.good}, {"found", one.found}});
  format == Format::kJson ? print_out("%s\n", list.dump(2).c_str())
                          : print_checks(agent, all, hosts, verbose);
  return std::ranges::all_of(all, &Check::good) ? 0 : 1;
}

}  // namespace kith
