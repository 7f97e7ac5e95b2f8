#include "cli/snapshots/snapshot_commands.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/snapshots/recovery_file.h"
#include "cli/snapshots/restore_choice.h"
#include "cli/snapshots/restore_time.h"
#include "cli/snapshots/snapshot_env.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "copier/parents.h"
#include "snapshots/restic/part_upload.h"

namespace kith {
namespace {

/// More parameters can follow, each after `&`.
std::string snapshots_route(const std::string& below, bool second) {
  return "/kith/v1/snapshots" + below + (second ? "?second=1" : "?second=0");
}

/// Each element is a value of `second`.
Result<std::vector<bool>> repositories_meant(const AgentClient& agent, bool only_second) {
  const Result<bool> has = has_second_repository(agent);
  if (!only_second) return has.value_or(false) ? std::vector{false, true} : std::vector{false};
  if (!has) return fail(has.error());
  return std::vector{true};
}

/// The agent has the deadlines for restic.
Result<Json> ask_snapshots(const AgentClient& agent, const char* method, const std::string& target,
                           std::string body = {}) {
  const auto answer = agent.ask(method, target, std::move(body), std::chrono::hours(1));
  return answer ? parse_json(*answer, SIZE_MAX) : fail(answer.error());
}

/// `2026-11-24 01:22:19`
std::string snapshot_time(const Json& object, const char* key) {
  const std::string time = text_at(object, key);
  return time.size() < 19 ? "-" : time.substr(0, 10) + " " + time.substr(11, 8);
}

/// Creates it, but not in the place of a disk or share that is not mounted.
Status prepare_repository_folder(const std::string& folder) {
  if (Status mounted = copier::check_parents(folder + "/config", {}); !mounted) return mounted;
  (void)mkdir(folder.c_str(), 0700);  // the agent says if it is missing
  return {};
}

Result<Json> setting_in_file(const std::string& path, std::string_view text,
                             const compose::Values& environment) {
  if (is_recovery_file(text)) return read_recovery_file(path, text);
  const auto env = read_restic_env(path, text, environment);
  if (!env) return fail(env.error());
  for (const std::string& line : env->warnings) print_err("warning: %s\n", line.c_str());
  return Json{{"env", env->values}, {"files", env->files}};
}

/// Fills in what `setup` leaves open.
Result<Json> posted_snapshot_setting(const AgentClient& agent, SnapshotSetup& setup) {
  compose::Values environment;
  for (char** entry = environ; *entry != nullptr; ++entry)
    if (const std::string one = *entry; one.find('=') != std::string::npos)
      environment.emplace(one.substr(0, one.find('=')), one.substr(one.find('=') + 1));
  Json out = Json::object();
  if (!setup.env_file.empty()) {
    const auto content = read_setting_file(setup.env_file);
    if (!content) return fail(content.error());
    // Its repository has existed, so a missing one is not created.
    if (is_recovery_file(*content) && !setup.force) setup.existing = true;
    const auto read = setting_in_file(setup.env_file, *content, environment);
    if (!read) return read;
    out = *read;
    const Repository repository{
        {{"RESTIC_REPOSITORY", text_at(field(out, {"env"}), "RESTIC_REPOSITORY")}}};
    // If the one in use is missing, its disk is more likely unmounted than lost.
    if (!setup.force &&
        repository.location() ==
            text_at(ask_json(agent, snapshots_route("/setting", setup.second)).value_or(Json()),
                    "repository"))
      setup.existing = true;
    if (const std::string folder = repository.folder(); !folder.empty() && !setup.existing)
      if (const Status ready = prepare_repository_folder(folder); !ready)
        return fail(ready.error());
  }
  if (!setup.ssh_key.empty() && setup.known_hosts.empty())
    setup.known_hosts = environment["HOME"] + "/.ssh/known_hosts";
  for (const auto& [key, path] :
       {std::pair{"ssh_key", setup.ssh_key}, {"known_hosts", setup.known_hosts}}) {
    if (path.empty()) continue;
    const auto content = read_setting_file(path);
    if (!content) return fail(content.error());
    out[key] = *content;
  }
  for (const auto& [key, value] : {std::pair{"image", setup.image},
                                   {"at", setup.at},
                                   {"timezone", setup.timezone},
                                   {"keep", setup.keep},
                                   {"limit_upload", setup.limit_upload}})
    if (!value.empty()) out[key] = value;
  if (!setup.exclude.empty()) out["exclude"] = setup.exclude;
  if (!setup.options.empty()) out["options"] = setup.options;
  return out;
}

void print_snapshot_setting(const AgentClient& agent, const Json& setting) {
  for (const std::string& note : texts_at(setting, "notes")) print(note + ".\n");
  const bool second = field(setting, {"second"}) == true;
  print("Repository: " + text_at(setting, "repository") + (second ? " (the second one)" : "") +
        "\nImage:      " + text_at(setting, "image") + "\nSchedule:   " + text_at(setting, "at") +
        " (" + text_at(setting, "timezone") + ")\nKeep:       " + text_at(setting, "keep") + "\n");
  for (const std::string& pattern : texts_at(setting, "exclude"))
    print("Exclude:    " + pattern + "\n");
  for (const std::string& option : texts_at(setting, "options"))
    print("Option:     " + option + "\n");
  if (const int64_t limit = count_at(setting, "limit_upload"); limit != 0)
    print("Upload:     at most " + std::to_string(limit) + " KiB/s\n");
  if (!text_at(setting, "checked").empty())
    print("Checked:    " + snapshot_time(setting, "checked") + " UTC\n");
  const std::string state = text_at(setting, "state");
  if (state == "unconfirmed")
    return print(
        "This cluster is new to the repository, and takes no snapshots yet. Restore what you need, "
        "and then run `" +
        snapshot_command("resume", second) + "`.\n");
  Table table({"PROJECT", "LAST GOOD (UTC)", "NEXT (UTC)"});
  std::string remarks;
  for (const Json& project : field(setting, {"projects"})) {
    const Subject subject = project_subject(agent, text_at(project, "name"));
    const std::string name = subject.text();
    table.add({subject.name, snapshot_time(project, "last"), snapshot_time(project, "next")});
    if (const std::string error = text_at(project, "error"); !error.empty())
      remarks += "The last snapshot of " + name + " has failed: " + error + "\n";
    for (const std::string& what : texts_at(project, "left_out"))
      remarks += "Left out of " + name + ": " + what + "\n";
  }
  print("\n" + table.text() + remarks +
        (state == "paused"
             ? "Snapshots are paused until `" + snapshot_command("resume", second) + "`.\n"
             : "`" + snapshot_command("create", second) + "` takes them now.\n"));
}

void explain_no_snapshot(const AgentClient& agent, const std::string& project, bool second) {
  SnapshotCatalog catalog(agent, std::chrono::minutes(5), second);
  if (!catalog.read_state() || !catalog.read_snapshots()) return;
  const std::string unit = catalog.name_by_snapshots(project, {}).value_or(project);
  print(unit == project
            ? "There is no snapshot of " + project + "." + catalog.near_name(project) + "\n"
            : project + " is in snapshots that `" +
                  snapshot_command("ls " + Subject::of_unit(unit).name, second) + "` lists.\n",
        stderr);
}

}  // namespace

int set_up_snapshots(const AgentClient& agent, const SnapshotSetup& options) {
  SnapshotSetup setup = options;
  const auto meant = repositories_meant(agent, setup.second);
  const auto posted = meant ? posted_snapshot_setting(agent, setup) : fail(meant.error());
  if (!posted) return fail_with(posted.error());
  const std::string route = snapshots_route("/setting", setup.second);
  // The agent does not follow links, since the disk may hang.
  const Repository repository{
      {{"RESTIC_REPOSITORY", text_at(field(*posted, {"env"}), "RESTIC_REPOSITORY")}}};
  std::error_code unresolved;
  const std::string query =
      std::string("&force=") + (setup.force ? "1" : "0") + (setup.existing ? "&existing=1" : "") +
      "&real_folder=" +
      percent_encode(std::filesystem::canonical(repository.folder(), unresolved).string());
  const auto setting = posted->empty() ? ask_json(agent, route)
                                       : ask_snapshots(agent, "POST", route + query, dump(*posted));
  if (!setting) return fail_with(setting.error());
  if (!setting->contains("exclude") &&
      (!setup.exclude.empty() || !setup.options.empty() || !setup.limit_upload.empty()))
    return fail_with(
        "the agent has ignored --exclude, --option and --limit-upload, which need kith 0.4.0 or "
        "later on every host. `kith node ls` shows the versions");
  if (setup.recovery_file != "-") print_snapshot_setting(agent, *setting);
  if (setup.recovery_file != "-" && meant->size() > 1)
    print("The second repository has a setting of its own: `kith snapshot setup --second`.\n");
  // A restore has its file already.
  const Status kept =
      !setup.recovery_file.empty() ? write_recovery_file(agent, setup.recovery_file, setup.second)
      : posted->empty() || options.existing ? Status{}
                                            : offer_recovery_file(agent, setup.second);
  return kept ? 0 : fail_with(kept.error());
}

int switch_snapshots(const AgentClient& agent, const std::string& word, bool second) {
  auto meant = repositories_meant(agent, second);
  if (!meant) return fail_with(meant.error());
  // There is no second one without the first.
  if (word == "off" && meant->size() > 1) *meant = {true, false};
  for (const bool one : *meant) {
    const auto setting = word == "off"
                             ? ask_snapshots(agent, "DELETE", snapshots_route("/setting", one))
                             : ask_snapshots(agent, "POST", snapshots_route("/" + word, one));
    if (!setting) return fail_with(setting.error());
    if (word != "off" && one && !second) print("\n");
    word == "off" ? print(std::string(one ? "Snapshots to the second repository" : "Snapshots") +
                          " are off, and the cluster has forgotten the password. The "
                          "repository is unchanged.\n")
                  : print_snapshot_setting(agent, *setting);
  }
  return 0;
}

Result<TakenSnapshot> take_snapshot(const AgentClient& agent, const std::string& project,
                                    const std::string& kind, bool second) {
  using enum SnapshotNews::State;
  const bool terminal = isatty(STDOUT_FILENO) != 0;
  const std::string subject =
      project_subject(agent, project).text() + (second ? " in the second repository" : "");
  SnapshotNews last;
  bool repeated = false;
  const Status followed = agent.follow(
      snapshots_route("", second) + "&project=" + percent_encode(project) + "&kind=" + kind,
      [&](std::string_view line) {
        const SnapshotNews before = std::exchange(last, SnapshotNews::read(line));
        repeated = repeated || last.again;
        if (!last.ends() && !last.error.empty() && last.error != before.error)
          print(subject + (last.again ? " begins again: " : " waits: ") + last.error + ".\n");
        if (terminal) {
          const std::string read = last.total == 0
                                       ? "preparing"
                                       : size_text(last.bytes) + " of " + size_text(last.total);
          print_out("%-70s", last.state == kRunning ? (subject + ": " + read).c_str() : "");
          rewind_line();
        }
        (void)std::fflush(stdout);
      },
      "POST");
  if (last.state != kGood)
    return fail("no snapshot of " + subject +
                " was taken: " + (followed ? last.error : followed.error().message));
  print("Snapshot " + last.id + " of " + subject + " holds " + size_text(last.total) + "; " +
        size_text(last.uploaded) + " uploaded" + (repeated ? " in the last attempt.\n" : ".\n"));
  for (const std::string& what : last.left_out) print("Left out: " + what + "\n");
  if (!last.failing.empty())
    print_err("warning: %s %s failing, so a restore prefers an earlier snapshot\n",
              listed(last.failing).c_str(), last.failing.size() == 1 ? "was" : "were");
  if (last.gaps)
    return fail("snapshot " + last.id + " lacks data or an image that the project needs");
  return TakenSnapshot{last.id, !last.failing.empty()};
}

int create_snapshots(const AgentClient& agent, std::vector<std::string> projects, bool second) {
  const auto meant = repositories_meant(agent, second);
  if (!meant) return fail_with(meant.error());
  if (projects.empty()) {
    const auto setting = ask_json(agent, snapshots_route("/setting", second));
    if (!setting) return fail_with(setting.error());
    for (const Json& project : field(*setting, {"projects"}))
      projects.push_back(text_at(project, "name"));
  }
  if (meant->size() > 1) {
    print("The first repository comes first. With --second, only the second gets snapshots.\n");
    (void)std::fflush(stdout);
  }
  int status = 0;
  for (const bool one : *meant)
    for (const std::string& project : projects)
      if (const auto id = take_snapshot(
              agent, unit_or_project(agent, project_meant(agent, project)), "manual", one);
          !id)
        status = fail_with(id.error());
  return status;
}

int show_snapshots(const AgentClient& agent, const std::string& project, bool all, bool second,
                   Format format) {
  const auto meant = repositories_meant(agent, second);
  if (!meant) return fail_with(meant.error());
  const auto ask = [&](const std::string& name) {
    return ask_snapshots(
        agent, "GET",
        snapshots_route("", second) + "&project=" + percent_encode(name) + (all ? "&all=1" : ""));
  };
  // They need no repository, which may be slow or missing.
  const bool has_points = format != Format::kJson && !second && print_point_ranges(agent, project);
  if (has_points &&
      text_at(ask_json(agent, "/kith/v1/restores").value_or(Json()), "snapshots") == "off") {
    print(
        "\nRestore points are no backup. `kith snapshot setup` adds a repository for snapshots.\n");
    return 0;
  }
  if (has_points) print("\n");
  auto list = ask(unit_or_project(agent, project));
  // The name of a protected host, which this cluster may no longer have.
  if (list && list->empty() && !project.empty() &&
      project_services(agent, project).value_or(Json()).empty())
    if (auto of_host = ask(unit_of_host(agent, project));
        of_host && !of_host->empty() && snapshot_subject(of_host->back()).is_host())
      list = std::move(of_host);
  const std::string more =
      meant->size() > 1 ? "\n`kith snapshot ls --second` lists the second repository.\n" : "";
  if (!list) return fail_with(list.error()), print(more, stderr), 1;
  if (format == Format::kJson) return report_json(*list);
  Table table({"ID", "PROJECT", "TIME (UTC)", "KIND", "SIZE", "HOSTS", "NOTE"});
  for (const Json& one : *list) {
    std::vector<std::string> hosts;
    for (const Json& part : field(one, {"parts"})) hosts.push_back(text_at(part, "node"));
    std::vector<std::string> notes;
    if (field(one, {"good"}) != true) notes.emplace_back("incomplete");
    if (field(one, {"gaps"}) == true) notes.emplace_back("with gaps");
    if (const auto failing = texts_at(one, "failing"); !failing.empty())
      notes.push_back(listed(failing) + " failing");
    if (field(one, {"own"}) != true) notes.emplace_back("from another cluster");
    table.add({text_at(one, "id"), snapshot_subject(one).name, snapshot_time(one, "time"),
               text_at(one, "kind"), size_text(count_at(one, "bytes")), listed(hosts),
               listed(notes)});
  }
  print(table.text() + more);
  if (list->empty() && !project.empty()) explain_no_snapshot(agent, project, second);
  return 0;
}

}  // namespace kith
