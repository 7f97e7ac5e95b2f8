#include "cli/projects/host_commands.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <thread>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/host_view.h"
#include "cli/projects/move_stack.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"
#include "projects/hosts/unit_request.h"
#include "protected_host/gate_script.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr Duration kHostPoll = std::chrono::milliseconds(300);

/// An agent before 0.4.0 has none.
Json protected_hosts(const AgentClient& agent) {
  return ask_list(agent, "/kith/v1/hosts?verdict=0").value_or(Json::array());
}

bool has_project(const Json& host, const std::string& name) {
  return text_at(host, "name") == name ||
         std::ranges::count(strings_in(field(host, {"projects"})), name) != 0;
}

/// As Compose reads a mount's source: what is no path names a volume.
std::set<std::string> absolute_sources(const std::vector<std::string>& names) {
  std::set<std::string> out;
  for (const std::string& name : names) {
    std::error_code unknown;
    const bool path = name.starts_with('.') || name.find('/') != std::string::npos;
    out.insert(path ? std::max<std::string>(
                          clean_path(std::filesystem::absolute(name, unknown).string()), "/")
                    : name);
  }
  return out;
}

Result<Json> ask_protection(const AgentClient& agent, const UnitRequest& request) {
  constexpr int kTries = 4;
  Result<std::string> answer;
  for (int i = 0; i < kTries; ++i) {
    answer = agent.ask("POST", "/kith/v1/hosts/protect", to_json(request), std::chrono::minutes(3));
    if (answer || answer.error().code != ErrorCode::kConflict) break;
  }
  if (!answer) return fail(answer.error());
  return Json::parse(*answer, nullptr, false);
}

std::string behind_lines(const Json& plan) {
  std::string out;
  for (const Json& one : field(plan, {"behind"})) {
    out += "Not protected: " + text_at(one, "name") + ". " + text_at(one, "reason") + ".\n";
    if (const auto others = strings_in(field(one, {"neighbours"})); !others.empty())
      out += "  It shares a network or folder with " + listed(others) + ".\n";
  }
  return out;
}

std::string unmounted_line(const Json& plan) {
  std::vector<std::string> named;
  for (const Json& project : field(plan, {"projects"}))
    for (const auto& one : field(project, {"unmounted"}).items())
      if (one.value().is_number_integer())
        named.push_back(one.key() + " (" + size_text(one.value().get<int64_t>()) + ")");
  return "Files that a container keeps outside its volumes and mounts are not copied." +
         (named.empty() ? "" : " `docker diff` lists those of " + listed(named) + ".") + "\n";
}

/// The owner's choices of --sync and --no-sync.
std::string sync_lines(const Json& plan) {
  std::string out;
  for (const bool on : {true, false}) {
    std::vector<std::string> names;
    for (const Json& project : field(plan, {"projects"})) {
      const std::string name = text_at(project, "name");
      const Json& own = field(plan, {"project_sync", name.c_str()});
      if (own.is_null() ? text_at(plan, "sync") == (on ? "true" : "false") : own == on)
        names.push_back(name);
    }
    if (names.empty()) continue;
    out += (on ? "With --sync, replies wait also for a distant standby or an SD card: "
               : "With --no-sync, a failover can lose the last commits: ") +
           listed(names) + ".\n";
  }
  return out;
}

void print_host_plan(const Json& plan) {
  const std::string primary = text_at(plan, "primary");
  const std::string standby = text_at(plan, "standby");
  Table table({"PROJECT", "CONTAINERS", "SIZE", "COPIED"});
  const auto add_row = [&](const Json& project, const std::string& copied) {
    const auto bytes = project.value("bytes", int64_t{-1});
    table.add({text_at(project, "name"), std::to_string(field(project, {"containers"}).size()),
               bytes < 0 ? "-" : size_text(bytes), copied});
  };
  for (const Json& project : field(plan, {"projects"})) {
    std::vector<std::string> items = strings_in(field(project, {"items"}));
    for (std::string& item : items)
      if (constexpr size_t kDockersName = 64; item.size() == kDockersName && from_hex(item))
        item = "an anonymous volume";
    add_row(project, items.empty() ? "no data" : listed(items));
  }
  for (const Json& project : field(plan, {"behind"}))
    if (project.contains("bytes")) add_row(project, "nothing, because it is not protected");
  std::string text = field(plan, {"projects"}).empty() ? "" : table.text() + "\n";
  text += behind_lines(plan);
  for (const Json& project : field(plan, {"projects"}))
    if (const std::string why = text_at(project, "unfit"); !why.empty())
      text += "At risk: " + text_at(project, "name") + ". " + why + ".\n";
  for (const auto& [key, title] :
       {std::pair("skipped", "Skipped: "),
        {"excluded", "Excluded, so a failover finds the standby's own: "},
        {"shares", "Network shares, which are not copied: "}})
    if (const auto names = strings_in(field(plan, {key})); !names.empty())
      text += title + listed(names) + ".\n";
  text += sync_lines(plan);
  for (const Json& one : field(plan, {"warnings"})) text += text_at(one, "message") + ".\n";
  if (field(plan, {"refusals"}).empty() && standby.empty()) {
    text +=
        "These projects have no standby until a second host with Docker joins. Run `kith invite` "
        "for that. Nothing restarts.\n";
  } else if (field(plan, {"refusals"}).empty()) {
    const bool three = count_at(plan, "copies") == 3;
    text += "Docker keeps running these containers on " + primary + ", and " + standby +
            (three ? " and one more host are their standbys" : " is their standby") +
            ". Nothing restarts.\n" + unmounted_line(plan) + (three ? "All three" : "Both") +
            " hosts get the script " + protected_host::kGatePath +
            ", which lets these containers start on only one of them.\n";
    if (text_at(plan, "failover") == "manual") text += "A failover takes one command.\n";
  }
  print(text);
}

int refuse_protection(const Json& plan) {
  std::string message = "nothing was changed:";
  for (const std::string& line : strings_in(field(plan, {"refusals"}))) message += "\n- " + line;
  return fail_with(message);
}

/// `stranded`: how many of its projects wait for their owner.
void print_protected(const Json& host, const Json& plan, size_t stranded) {
  const size_t count = field(host, {"projects"}).size() - stranded;
  const std::string address = text_at(host, "address");
  const std::vector<std::string> standbys = strings_in(field(host, {"standbys"}));
  const std::string standby = standbys.empty() ? "" : standbys.front();
  const bool manual =
      text_at(host, "protection") == "manual" ||
      (!field(host, {"objections"}).empty() && text_at(host, "failover") == "manual");
  print(text_at(host, "primary") + ": " + counted(count, "project") +
        (count == 1 ? " is " : " are ") + (manual ? "copied" : "protected") +
        (address.empty() ? "" : " at " + address) +
        (standbys.size() > 1 ? ". Standbys " : ". Standby ") + listed(standbys) + ".\n" +
        behind_lines(plan));
  if (manual)
    print("If this host fails, run `kith move --all " + standby + "` on " + standby +
          ". With a third host as a witness, that is automatic.\n");
  print("Keep using Docker and Compose as before. Try a failover with `kith drill`.\n");
  if (address.empty())
    print("For an address that survives the host, repeat this command with --address IP.\n");
  if (field(host, {"alert_receivers"}) == 0)
    print("To hear of a failover, see `kith alerts add --help`.\n");
}

/// The rows of the unit's projects in GET /kith/v1/projects.
Result<std::vector<Json>> unit_members(const AgentClient& agent, const std::string& unit) {
  const auto all = ask_list(agent, "/kith/v1/projects");
  if (!all) return fail(all.error());
  std::vector<Json> out;
  for (const Json& one : *all)
    if (text_at(one, "unit") == unit && text_at(one, "behind").empty()) out.push_back(one);
  if (out.empty())
    return fail(ErrorCode::kNotFound, Subject::of_unit(unit).text() + " is no longer protected");
  return out;
}

/// How far the start of a unit's projects is. Each set has sentences.
struct UnitStart {
  std::set<std::string> waits = {};
  std::set<std::string> troubles = {};
  std::set<std::string> warnings = {};

  void add(const Json& project, bool stays) {
    for (const Json& objection : field(project, {"objections"})) {
      const std::string code = text_at(objection, "code");
      const std::string words = text_at(objection, "text");
      if (code == "service_starting" || code == "service_down" || code == "service_degraded")
        waits.insert(words);
      if (code == "container_down" || code == "project_held") troubles.insert(words);
      if (code == "project_left") (stays ? warnings : troubles).insert(words);
    }
  }
};

/// Fails if the projects' end as plain containers on `here` would strand one on another host.
Status check_none_left(const AgentClient& agent, const std::string& unit, const std::string& here) {
  const auto members = unit_members(agent, unit);
  if (!members) return fail(members.error());
  std::string lines;
  for (const Json& one : *members)
    if (text_at(one, "fate") == "left" && text_at(one, "data_on") != here)
      lines += "\n- " + text_at(field(one, {"objections"}).front(), "text");
  if (lines.empty()) return {};
  return fail("the protection goes on, because not all projects have their newest data on " + here +
              ":" + lines);
}

/// What a move to that node does not take along, because it is not protected.
void print_unprotected(const AgentClient& agent, const std::string& unit, const std::string& node) {
  const auto hosts = ask_protected_hosts(agent).value_or(std::vector<ProtectedHost>{});
  const ProtectedHost* host = host_with(hosts, unit);
  if (host == nullptr || host->runs_on == node) return;
  for (const ProtectedProject& one : host->projects)
    if (!one.behind.empty() && one.host != node)
      print(one.name + " stays on " + one.host + ", because it is not protected.\n");
  if (!host->excluded.empty() && node != host->home)
    print("Not copied, so the projects find what " + node +
          " has there: " + listed(host->excluded) + ".\n");
}

Json preview_move(const AgentClient& agent, const std::string& unit, const std::string& node,
                  const std::set<std::string>& leaves = {}) {
  std::string route =
      "/kith/v1/move/preview?slot=" + HostUnit{unit}.service() + ".1&to=" + percent_encode(node);
  for (const std::string& project : leaves) route += "&leave=" + percent_encode(project);
  return ask_json(agent, route).value_or(Json());
}

int move_unit(const AgentClient& agent, const std::string& unit, const std::string& node, bool home,
              bool yes, const std::set<std::string>& leaves) {
  const Json preview = preview_move(agent, unit, node, leaves);
  print_unprotected(agent, unit, node);
  if (const int status = move_stack(agent, unit, node, home, yes, leaves)) return status;
  if (home)
    print("The projects that " + node + " had before stay unprotected. `kith protect --all " +
          "--dry-run` there lists them as skipped.\n");
  const Status up = await_containers(agent, unit, {.staying = staying_projects(preview)});
  return up ? 0 : fail_with(up.error());
}

/// Whether that node's own agent knows the unit. Nothing if it does not answer.
std::optional<bool> knows_unit(const AgentClient& agent, const std::string& node,
                               const std::string& unit) {
  const auto answer = agent.ask("GET", "/kith/v1/hosts?verdict=0&node=" + percent_encode(node), {},
                                std::chrono::seconds(2));
  if (!answer) return std::nullopt;
  const Json hosts = Json::parse(*answer, nullptr, false);
  return std::any_of(hosts.begin(), hosts.end(),
                     [&](const Json& host) { return text_at(host, "name") == unit; });
}

/// A standby that misses the end of a protection would take the projects over.
Status await_unprotected(const AgentClient& agent, const std::string& standby,
                         const std::string& unit) {
  const Instant until = read_now().mono + std::chrono::seconds(15);
  for (; knows_unit(agent, standby, unit) != false; std::this_thread::sleep_for(kHostPoll))
    if (read_now().mono >= until)
      return fail("the protection has ended here, but " + standby +
                  " has not confirmed that, and may start the projects on its copy. Check `docker "
                  "ps` there, and the network between the hosts");
  return {};
}

/// A script, and an option that only a conversion has, mean what they meant in 0.4.0.
bool offers_in_place(const StackChoice& choice) {
  return isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0 && !choice.protect.yes &&
         !choice.force && !choice.with_registry_auth && choice.protect.failover != "eager" &&
         std::ranges::count(choice.files, "-") == 0;
}

/// Empty unless Docker Compose runs the project on this host, and kith has no services of it.
std::string project_of_compose(const AgentClient& agent, const StackChoice& choice) {
  const std::string name = running_project(agent, choice).value_or("");
  if (name.empty() || !project_services(agent, name).value_or(Json()).empty()) return {};
  const auto running =
      list_by_label(agent, "/containers/json", "com.docker.compose.project=" + name);
  return running.value_or(Json()).empty() ? "" : name;
}

}  // namespace

Subject project_subject(const AgentClient& agent, const std::string& project) {
  const Json hosts = protected_hosts(agent);
  const auto is_it = [&](const Json& host) { return text_at(host, "name") == project; };
  return Subject::of_project(project, std::any_of(hosts.begin(), hosts.end(), is_it));
}

std::string unit_of_host(const AgentClient& agent, const std::string& host) {
  const std::string own = unit_name_of(host);
  std::vector<std::string> guests;
  for (const Json& one : host.empty() ? Json() : protected_hosts(agent)) {
    if (text_at(one, "name") == own) return own;
    if (unit_name_of(text_at(one, "home")) == own) guests.push_back(text_at(one, "name"));
  }
  return guests.size() == 1 ? guests.front() : own;
}

std::string project_meant(const AgentClient& agent, const std::string& name) {
  const std::string unit = unit_of_host(agent, name);
  const bool means_host = project_subject(agent, unit).is_host() &&
                          unit_or_project(agent, name) == name &&
                          project_services(agent, name).value_or(Json()).empty();
  return means_host ? unit : name;
}

std::string slot_called(const AgentClient& agent, const std::string& name) {
  for (const Json& host : protected_hosts(agent))
    if (const std::string unit = text_at(host, "name");
        unit == name || Subject::of_unit(unit).name == name)
      return HostUnit{unit}.service() + ".1";
  // A service keeps its name when a host that is called so too becomes a home.
  const std::string unit = unit_of_host(agent, name);
  const bool means_host =
      unit != unit_name_of(name) && !ask_json(agent, "/services/" + percent_encode(name));
  return means_host ? HostUnit{unit}.service() + ".1" : name;
}

Result<std::string> running_project(const AgentClient& agent, const StackChoice& choice) {
  std::error_code unknown;
  if (!names_project(choice))
    for (const Json& one : ask_list(agent, "/containers/json?all=1").value_or(Json()))
      if (const Json& labels = field(one, {"Labels"}); std::filesystem::equivalent(
              text_at(labels, "com.docker.compose.project.working_dir"), ".", unknown))
        return text_at(labels, "com.docker.compose.project");
  return project_name(agent, choice);
}

int protect_in_place(const AgentClient& agent, const StackChoice& choice) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  const ProtectChoice& flags = choice.protect;
  const auto project = flags.all ? Result<std::string>() : running_project(agent, choice);
  if (!project) return fail_with(project.error());
  UnitRequest request{flags.all,
                      *project,
                      flags.address,
                      flags.standby,
                      flags.failover,
                      {flags.skip.begin(), flags.skip.end()},
                      absolute_sources(flags.exclude),
                      absolute_sources(flags.include),
                      flags.stay,
                      true,
                      flags.return_after,
                      flags.sync,
                      flags.copies};
  auto plan = ask_protection(agent, request);
  if (!plan) return fail_with(plan.error());
  if ((!flags.return_after.empty() && !plan->contains("return_after_ms")) ||
      (!flags.sync.empty() && !plan->contains("sync")) ||
      (flags.copies != 0 && !plan->contains("copies")))
    return fail_with(
        version_mismatch(text_at(ask_json(agent, "/kith/v1/status").value_or(Json()), "version")));
  print_host_plan(*plan);
  if (!field(*plan, {"refusals"}).empty()) return refuse_protection(*plan);
  if (choice.dry_run) return 0;
  const bool alone = text_at(*plan, "standby").empty();
  const bool only_chooses = !flags.all && !flags.in_place;
  if (!confirm(alone || only_chooses ? "Change their settings?" : "Protect them?", flags.yes))
    return 1;
  request.dry_run = false;
  plan = ask_protection(agent, request);
  if (!plan) return fail_with(plan.error());
  if (!field(*plan, {"refusals"}).empty()) return refuse_protection(*plan);
  if (alone) {
    const Status up = await_containers(agent, text_at(*plan, "name"), {});
    if (up) print("The settings are changed.\n");
    return up ? 0 : fail_with(up.error());
  }
  // The second standby is chosen a moment after the first.
  await_late_news([&] {
    const Json state = project_state(agent, text_at(*plan, "name")).value_or(Json());
    return flags.copies == 0 || list_at(state, "standbys").size() + 1 == flags.copies;
  });
  const auto host = await_protected(agent, text_at(*plan, "name"),
                                    std::chrono::seconds(choice.timeout_s), stranded_codes());
  const auto members = host ? unit_members(agent, text_at(*plan, "name")) : fail(host.error());
  if (!members) return fail_with(members.error());
  std::set<std::string> stranded;
  // An agent before 0.6.0 has no `stuck`.
  for (const Json& one : *members)
    if (const std::string fate = text_at(one, "fate"); fate == "left" || fate == "held")
      stranded.insert(text_at(one, "name"));
  for (const Json& one : field(*host, {"objections"}))
    if (one.contains("stuck")) stranded.insert(text_at(one, "stuck"));
  if (const std::string state = text_at(*host, "protection");
      stranded.contains(*project) || stranded.size() >= field(*host, {"projects"}).size() ||
      (state != "protected" && state != "manual" && field(*host, {"objections"}).empty()))
    return fail_with(text_at(*host, "summary"));
  print_protected(*host, *plan, stranded.size());
  warn_of_objections(*host);
  return 0;
}

int protect_project(const AgentClient& agent, const StackChoice& choice) {
  if (!choice.protect.sync.empty())
    if (const std::string project = running_project(agent, choice).value_or("");
        unit_or_project(agent, project) != project)
      return protect_in_place(agent, choice);
  const std::string name = offers_in_place(choice) ? project_of_compose(agent, choice) : "";
  if (name.empty()) return deploy_stack(agent, choice);
  print(
      "Docker Compose runs " + name +
      ". kith can protect it in two ways:\n"
      "  In place (recommended): nothing restarts, and you keep using Docker Compose. `kith "
      "protect --all`\n    does that for all projects of this host.\n"
      "  As a stack: it restarts once as services, and you manage it with `kith deploy` from then "
      "on.\n"
      "Protect it in place? [Y/n] ");
  (void)std::fflush(stdout);
  std::array<char, 64> line{};
  const bool answered = std::fgets(line.data(), line.size(), stdin) != nullptr;
  const int first = std::tolower(static_cast<unsigned char>(line[0]));
  if (answered && first == 'n') return deploy_stack(agent, choice);
  if (!answered || (first != 'y' && first != '\n'))
    return fail_with("nothing was changed. Answer y or n, or add --in-place");
  StackChoice in_place = choice;
  in_place.name = name;
  in_place.protect.in_place = true;
  return protect_in_place(agent, in_place);
}

Result<Json> chosen_host(const AgentClient& agent, const StackChoice& choice) {
  const auto hosts = ask_list(agent, "/kith/v1/hosts?verdict=0");
  if (!hosts) return hosts;
  std::vector<Json> fitting;
  for (const Json& host : *hosts)
    if (choice.name.empty() || has_project(host, choice.name) ||
        text_at(host, "name") == unit_name_of(choice.name))
      fitting.push_back(host);
  if (fitting.empty())
    std::ranges::copy_if(*hosts, std::back_inserter(fitting),
                         [unit = unit_of_host(agent, choice.name)](const Json& host) {
                           return text_at(host, "name") == unit;
                         });
  if (fitting.size() == 1) return fitting.front();
  if (fitting.empty())
    return fail(ErrorCode::kNotFound,
                (choice.name.empty() ? "no host is" : choice.name + " is not") +
                    " protected in place. `kith protect --all` does that" +
                    (choice.name.empty() || hosts.value_or(Json()).empty()
                         ? ""
                         : near_name_hint(agent, choice.name)));
  std::vector<std::string> options;
  options.reserve(fitting.size());
  // Only the unit's name tells a host from another host's project of the same name.
  for (const Json& host : fitting)
    options.push_back("-p " + Subject::of_project(text_at(host, "name"), choice.name.empty()).name);
  return fail(ErrorCode::kConflict,
              "several hosts are protected in place. Add one of " + listed(options));
}

std::string unit_meant(const AgentClient& agent, const StackChoice& choice) {
  const Json hosts = protected_hosts(agent);
  if (hosts.empty()) return {};
  const std::string name = choice.name.empty() ? running_project(agent, choice).value_or("")
                                               : project_meant(agent, choice.name);
  std::vector<std::string> fitting;
  for (const Json& host : hosts)
    if (name.empty() || has_project(host, name)) fitting.push_back(text_at(host, "name"));
  return fitting.size() == 1 ? fitting.front() : "";
}

std::string unit_or_project(const AgentClient& agent, const std::string& project) {
  for (const Json& host : project.empty() ? Json() : protected_hosts(agent))
    if (has_project(host, project)) return text_at(host, "name");
  return project;
}

Status check_not_in_place(const AgentClient& agent, const std::string& project,
                          const std::string& instead) {
  for (const Json& host : protected_hosts(agent))
    if (has_project(host, project))
      return fail(project + " is protected in place, and Docker runs it on " +
                  text_at(host, "primary") + " with that host's other projects. Use " + instead);
  return {};
}

Status await_containers(const AgentClient& agent, const std::string& unit,
                        const AwaitedProjects& awaited) {
  const Instant until = read_now().mono + std::chrono::minutes(5);
  for (Instant well_at = read_now().mono;; std::this_thread::sleep_for(kHostPoll)) {
    const auto members = unit_members(agent, unit);
    if (!members) return fail(members.error());
    UnitStart arrival;
    for (const Json& one : *members)
      if (const std::string name = text_at(one, "name");
          awaited.only.empty() || awaited.only.contains(name))
        arrival.add(one, awaited.staying.contains(name));
    const Instant now = read_now().mono;
    if (arrival.troubles.empty()) well_at = now;
    if (arrival.troubles.empty() && arrival.waits.empty()) {
      for (const std::string& line : arrival.warnings) print("warning: " + line + "\n");
      return {};
    }
    // An application may exit a few times until its database answers.
    if (now < until && now - well_at < std::chrono::seconds(30)) continue;
    std::string message = "not all is up:";
    for (const std::string& line : arrival.troubles.empty() ? arrival.waits : arrival.troubles)
      message += "\n- " + line;
    return fail(message);
  }
}

std::set<std::string> staying_projects(const Json& preview) {
  std::set<std::string> out;
  for (const auto& one : field(preview, {"stays"}).items()) out.insert(one.key());
  return out;
}

int move_host(const AgentClient& agent, const StackChoice& choice, const std::string& node,
              bool home, bool yes) {
  const auto host = chosen_host(agent, choice);
  if (!host) return fail_with(host.error());
  const std::string name = text_at(*host, "name");
  std::set<std::string> leaves;
  const auto finds_unfit = [&] {
    const size_t known = leaves.size();
    for (std::string& project : strings_in(field(preview_move(agent, name, node), {"unfit"})))
      leaves.insert(std::move(project));
    return leaves.size() != known;
  };
  (void)finds_unfit();
  // A project can turn out to be unfit while the move waits for it, which ends that move.
  for (;;)
    if (const int status = move_unit(agent, name, node, home, yes, leaves);
        status == 0 || !finds_unfit())
      return status;
}

int eject_host(const AgentClient& agent, const StackChoice& choice, bool yes) {
  const auto host = chosen_host(agent, choice);
  if (!host) return fail_with(host.error());
  const std::string name = text_at(*host, "name");
  const std::string here = text_at(*host, "seen_from");
  const std::string primary = text_at(*host, "primary");
  const std::string address = text_at(*host, "address");
  if (const Status whole = check_none_left(agent, name, here); !whole)
    return fail_with(whole.error());
  print("kith stops protecting " + listed(strings_in(field(*host, {"projects"}))) + ". " +
        (primary.empty() || primary == here
             ? "Their containers keep running.\n"
             : "They move from " + primary + " to this host first, which restarts them.\n") +
        (address.empty() ? "" : "The address " + address + " ends.\n"));
  if (!confirm("Go on?", yes)) return 1;
  // Only the host with the newest data may keep the containers.
  if (!primary.empty()) {
    const auto places = ask_places(agent, name);
    if (!places) return fail_with(places.error());
    for (const Json& place : field(*places, {"services"}))
      if (!text_at(place, "doubt").empty())
        return fail_with("the newest data may not be here: " + text_at(place, "doubt") +
                         ". To go on with this host's copy, run `kith start --alone -p " +
                         Subject::of_unit(name).name + "` first");
    if (primary != here || field(*host, {"serving"}) != true)
      if (const int status = move_unit(agent, name, here, false, yes, {})) return status;
  }
  // The move leaves a project that was held.
  if (const Status whole = check_none_left(agent, name, here); !whole)
    return fail_with(whole.error());
  for (const Json& one : unit_members(agent, name).value_or(std::vector<Json>{}))
    if (text_at(one, "fate") == "held")
      print("warning: " + text_at(one, "name") + " does not run, because its data on " + here +
            " cannot be used. Start it with Docker once that is repaired.\n");
  // One that is down hears of it from the others before it can get the lease.
  std::vector<std::string> standbys =
      strings_in(field(project_state(agent, name).value_or(Json()), {"standbys"}));
  std::erase_if(standbys, [&](const std::string& node) { return !knows_unit(agent, node, name); });
  if (const auto removed = agent.ask("DELETE", "/services/" + HostUnit{name}.service()); !removed)
    return fail_with(removed.error());
  if (const Status removed = remove_protection(agent, name); !removed)
    return fail_with(removed.error());
  for (const std::string& node : standbys)
    if (const Status heard = await_unprotected(agent, node, name); !heard)
      return fail_with(heard.error());
  print("They are plain Docker containers on " + here +
        " again. The standby's copies are kept data, which `kith volume prune --dry-run` lists.\n");
  return 0;
}

}  // namespace kith
