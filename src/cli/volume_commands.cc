#include "cli/volume_commands.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <thread>

#include "api/storage/volume_list.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "base/suggest.h"
#include "base/time_text.h"
#include "cli/projects/host_commands.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "copier/archive.h"
#include "io/http.h"
#include "io/loop.h"
#include "projects/hosts/unit_request.h"

namespace kith {
namespace {

/// Of all volumes, or of the one with that name.
Result<Json> ask_volumes(const AgentClient& agent, const std::optional<std::string>& name = {}) {
  return ask_json(agent, "/kith/v1/volumes" + (name ? "?name=" + percent_encode(*name) : ""));
}

void warn_of_unchecked(const VolumeList& list) {
  for (const UncheckedHost& host : list.unchecked)
    print_err("warning: %s %s, so only what the cluster remembers of it is shown\n",
              host.node.c_str(), host.why.c_str());
}

std::string near_volume_hint(const AgentClient& agent, const std::string& name) {
  std::vector<std::string> names;
  const Json all = ask_json(agent, "/kith/v1/volumes?sizes=0").value_or(Json());
  for (const VolumeRow& one : volume_list_from(all).volumes) names.push_back(one.name);
  const std::string near = nearest(name, names);
  return near.empty() || near == name ? "" : ". Did you mean " + near + "?";
}

std::string size_of(const VolumeRow& volume) {
  if (!volume.reachable) return "?";
  if (volume.state == "slow") return "no answer";
  if (volume.state != "data" && volume.state != "file") return volume.state;
  if (!volume.bytes) return volume.role ? "" : "?";
  return (volume.bytes_partial ? "over " : "") + size_text(*volume.bytes);
}

std::string users_of(const VolumeRow& volume) {
  if (volume.name.starts_with("kith-restic-"))
    return volume.name.starts_with("kith-restic-builds-") ? "(images saved for snapshots)"
                                                          : "(snapshots)";
  if (volume.orphan) return "(unused)";
  std::string out;
  for (const std::string& service : volume.services)
    if (const Subject user = Subject::of(service); volume.projects.empty() || !user.is_host())
      out += (out.empty() ? "" : ", ") + user.text();
  for (const std::string& container : volume.containers)
    out += (out.empty() ? "container " : ", container ") + container;
  return out;
}

/// All projects may share a file such as `.env`.
std::string projects_cell(const VolumeRow& volume) {
  if (volume.projects.empty()) return "-";
  return volume.projects.size() > 2 ? counted(volume.projects.size(), "project")
                                    : listed(volume.projects);
}

std::string host_of(const VolumeRow& volume) {
  if (!volume.reachable)
    return volume.node + (volume.node_removed ? " (removed)" : " (not reached)");
  return volume.last_used && !volume.role ? volume.node + " (last used)" : volume.node;
}

std::string role_of(const VolumeRow& volume) {
  if (volume.kept_reason) return "kept data: " + *volume.kept_reason;
  return (volume.role == "kept" ? "kept data" : volume.role.value_or("")) +
         (volume.lag_ms ? ", " + span_text(std::chrono::milliseconds(*volume.lag_ms)) + " behind"
                        : "");
}

std::string age_of(int64_t at_ms) {
  return human_duration((read_now().wall.ms - at_ms) / 1000) + " ago";
}

std::string verified_of(const VolumeRow& volume) {
  if (volume.role != "primary" && volume.role != "standby") return "";
  return volume.verified_ms == 0 ? "not yet" : age_of(volume.verified_ms);
}

/// The owner's data by project, then the rest. kith's records of containers are left out unless
/// they are left over.
void print_volumes(std::vector<VolumeRow> volumes) {
  const auto is_record = [](const VolumeRow& one) {
    return one.name.starts_with(kDefinitionsLink);
  };
  std::erase_if(volumes, [&](const VolumeRow& one) { return is_record(one) && !one.orphan; });
  std::ranges::sort(volumes, {}, [&](const VolumeRow& one) {
    return std::tuple(one.projects.empty(), one.projects.size() > 1, is_record(one), one.projects,
                      one.type == "bind", one.name, one.node, one.node_id);
  });
  const bool by_project = !volumes.empty() && !volumes.front().projects.empty();
  const auto with_project = [&](std::vector<std::string> row, const std::string& project) {
    if (by_project) row.insert(row.begin(), project);
    return row;
  };
  Table table(
      with_project({"NAME", "HOST", "SIZE", "CHANGED", "USED BY", "VERIFIED", "COPY"}, "PROJECT"));
  for (const VolumeRow& one : volumes)
    table.add(with_project(
        {one.name, host_of(one), size_of(one), one.modified ? age_of(one.modified_ms) : "",
         users_of(one), verified_of(one), role_of(one)},
        projects_cell(one)));
  print(table.text());
}

std::string purpose_of(const AgentClient& agent, const Json& use) {
  const std::string kind = text_of(member(use, "kind"));
  const std::string name = project_subject(agent, text_of(member(use, "name"))).text();
  if (kind == "checkpoint") return "checkpoint of " + name;
  if (kind == "restore") return "restore staging" + (name.empty() ? "" : " for " + name);
  if (kind == "points") return "restore points";
  return kind == "rounds" ? "logs of copy rounds" : "file lists and records";
}

/// Kept copies, saved images and restic's cache are among the volumes.
void print_work_space(const AgentClient& agent) {
  const auto answer = ask_json(agent, "/kith/v1/snapshots/work-space");
  if (!answer)
    return print_err("warning: kith's working files are not shown: %s\n",
                     answer.error().message.c_str());
  for (const Json& host : field(*answer, {"unchecked"}))
    print_err("warning: kith's working files on %s are not shown: %s\n",
              text_at(host, "node").c_str(), text_at(host, "why").c_str());
  std::set<std::vector<std::string>> rows;
  for (const Json& use : field(*answer, {"uses"}))
    rows.insert({purpose_of(agent, use), text_at(use, "node"),
                 (field(use, {"bytes_partial"}) == true ? "over " : "") +
                     size_text(use.value("bytes", int64_t{0}))});
  Table table({"KITH'S WORKING FILES", "HOST", "SIZE"});
  for (const std::vector<std::string>& row : rows) table.add(row);
  if (!rows.empty()) print_out("\n%s", table.text().c_str());
}

/// False if a copy differs, or could not be compared.
Result<bool> verify_volume(const AgentClient& agent, const std::string& name) {
  using namespace std::chrono_literals;
  constexpr Duration kPatience = 15s;  // with a link that fails
  const std::string target = "/kith/v1/volumes/verify?name=" + percent_encode(name);
  const auto begun = agent.ask("POST", target);
  if (!begun) return fail(begun.error());
  const Json first = Json::parse(*begun, nullptr, false);
  const Json* number = member(first, "verification");
  if (number == nullptr) return fail("the agent's answer cannot be read");
  for (Instant working = read_now().mono;; std::this_thread::sleep_for(200ms)) {
    const auto answer = ask_json(agent, target + "&verification=" + number->dump());
    if (!answer) return fail(answer.error());
    const Json& copies = (*answer)["copies"];
    if (std::any_of(copies.begin(), copies.end(),
                    [](const Json& copy) { return copy["done"] != true && copy["error"] == ""; }))
      working = read_now().mono;
    if (std::any_of(copies.begin(), copies.end(),
                    [](const Json& copy) { return copy["done"] != true; }) &&
        read_now().mono - working < kPatience)
      continue;
    bool same = true;
    for (const Json& copy : copies) {
      const std::string wrong = copy["done"] == true
                                    ? text_of(member(copy, "difference"))
                                    : "not compared: " + text_of(member(copy, "error"));
      print_out("%s on %s: %s\n", name.c_str(), text_of(member(copy, "node")).c_str(),
                wrong.empty() ? "equal to the primary" : wrong.c_str());
      same = same && wrong.empty();
    }
    return same;
  }
}

}  // namespace

std::string full_volume_name(const std::string& given) {
  if (!given.starts_with('.') && given.find('/') == std::string::npos) return given;
  std::error_code unknown;
  std::string path = (std::filesystem::current_path(unknown) / given).lexically_normal().string();
  if (path.size() > 1 && path.ends_with('/')) path.pop_back();
  return path;
}

int list_volumes(const AgentClient& agent, bool orphans, Format format) {
  const auto answer = ask_volumes(agent);
  if (!answer) return fail_with(answer.error().message);
  VolumeList list = volume_list_from(*answer);
  warn_of_unchecked(list);
  if (format == Format::kJson) {
    // As the agent has given them, which may be of a later version.
    Json shown = Json::array();
    for (size_t i = 0; i < list.volumes.size(); ++i)
      if (!orphans || list.volumes[i].orphan) shown.push_back(field(*answer, {"volumes"})[i]);
    return report_json(shown);
  }
  std::erase_if(list.volumes, [&](const VolumeRow& one) { return orphans && !one.orphan; });
  print_volumes(std::move(list.volumes));
  if (!orphans) print_work_space(agent);
  return 0;
}

int inspect_volumes(const AgentClient& agent, const std::vector<std::string>& names) {
  Json all = Json::array();
  int status = 0;
  for (const std::string& name : names) {
    const auto answer = ask_volumes(agent, full_volume_name(name));
    if (!answer) return fail_with(answer.error().message);
    if (&name == &names.front()) warn_of_unchecked(volume_list_from(*answer));
    if (name.empty() || (*answer)["volumes"].empty()) {
      status = fail_with("volume " + name + " not found on any host" +
                         near_volume_hint(agent, full_volume_name(name)));
      continue;
    }
    for (const Json& copy : (*answer)["volumes"]) all.push_back(copy);
  }
  print_out("%s\n", all.dump(2).c_str());
  return status;
}

void await_unlisted(const AgentClient& agent,
                    const std::set<std::pair<std::string, std::string>>& removed) {
  const auto is_stale = [&](const VolumeRow& row) {
    return removed.contains({row.name, row.node}) && (row.kept_reason || row.role == "standby");
  };
  for (const Instant until = read_now().mono + std::chrono::seconds(3);
       !removed.empty() && read_now().mono < until;
       std::this_thread::sleep_for(std::chrono::milliseconds(100))) {
    const auto answer = agent.ask("GET", "/kith/v1/volumes?sizes=0");
    if (!answer || std::ranges::none_of(
                       volume_list_from(Json::parse(*answer, nullptr, false)).volumes, is_stale))
      return;
  }
}

int remove_volumes(const AgentClient& agent, const std::vector<std::string>& names,
                   const std::string& node, bool force) {
  int status = 0;
  std::set<std::pair<std::string, std::string>> removed;
  for (const std::string& name : names) {
    const auto answer =
        agent.ask("DELETE",
                  "/kith/v1/volumes?name=" + percent_encode(full_volume_name(name)) +
                      "&node=" + percent_encode(node) + (force ? "&force=1" : ""),
                  {}, AgentClient::kForEver);
    if (!answer) {
      status = fail_with(answer.error().message);
      continue;
    }
    const Json done = Json::parse(*answer, nullptr, false);
    const bool deleted = field(done, {"deleted"}) == true;
    const std::string host = text_of(member(done, "node"));
    print_out("%s %s on %s\n", deleted ? "Removed" : "Forgot", name.c_str(), host.c_str());
    if (deleted) removed.emplace(full_volume_name(name), host);
  }
  await_unlisted(agent, removed);
  return status;
}

int set_volume_aside(const AgentClient& agent, const std::string& given, const std::string& node) {
  const std::string host = node.empty() ? "this host" : node;
  const auto answer =
      agent.ask("POST",
                "/kith/v1/volumes/set-aside?name=" + percent_encode(full_volume_name(given)) +
                    (node.empty() ? "" : "&node=" + percent_encode(node)),
                {}, AgentClient::kForEver);
  if (!answer)
    return fail_with(
        "nothing was set aside on " + host + ": " +
        (unknown_route(answer.error()) ? "that needs kith 0.7.0 there" : answer.error().message));
  const std::string kept = text_at(Json::parse(*answer, nullptr, false), "kept");
  print("The files on " + host + " are kept data now. " +
        (kept.empty() ? "`kith volume prune --dry-run` lists them.\n"
                      : "`kith volume export " + shell_word(kept) +
                            "` there reads them, and `kith volume prune " + shell_word(kept) +
                            "` deletes them.\n"));
  return 0;
}

int verify_volumes(const AgentClient& agent, const std::vector<std::string>& names) {
  int status = 0;
  for (const std::string& name : names) {
    const auto same = verify_volume(agent, full_volume_name(name));
    if (!same) fail_with(same.error().message);
    if (!same || !*same) status = 1;
  }
  return status;
}

int export_volume(const AgentClient& agent, const std::string& given) {
  const std::string name = full_volume_name(given);
  if (isatty(STDOUT_FILENO) != 0)
    return fail_with("this writes a tar stream. Redirect it to a file or a pipe");
  // A host keeps the volume that a service has moved away from, and a backup of that would be
  // useless.
  const auto known = ask_volumes(agent, name);
  const auto status = ask_json(agent, "/kith/v1/status");
  if (!known || !status) return fail_with((known ? status : known).error().message);
  std::vector<std::string> others;
  std::string in_use;
  bool current = false;
  std::error_code unknown;
  bool present = name.starts_with('/') && std::filesystem::exists(name, unknown);
  for (const VolumeRow& copy : volume_list_from(*known).volumes) {
    const bool here = copy.node_id == text_at(*status, "node_id");
    if (!here) others.push_back(copy.node);
    if (!here && (copy.last_used || copy.role == "primary") && !copy.services.empty())
      in_use = copy.node;
    present = present || (here && copy.state != "missing");
    current = current || (here && copy.role == "primary");
    if (here && copy.role == "standby" && copy.lag_ms) {
      const std::string lag = span_text(std::chrono::milliseconds(*copy.lag_ms));
      if (copy.kept_reason)
        print_err("warning: this is a former standby copy, last updated %s ago\n", lag.c_str());
      else
        print_err("warning: this is a standby copy, %s behind its primary\n", lag.c_str());
      current = true;
    }
  }
  const Status done = copier::export_tree(agent.socket(), name, STDOUT_FILENO);
  if (!done && done.error().code == ErrorCode::kNotFound && !present)
    return fail_with(name + " is not on this host" +
                     (others.empty() ? near_volume_hint(agent, name)
                                     : ". Run this on a host that has it: " + listed(others)));
  if (!done) return fail_with(done.error().message);
  if (!current && !in_use.empty())
    print_err("warning: this is an old copy. Its service has last used the one on %s\n",
              in_use.c_str());
  return 0;
}

int import_volume(const AgentClient& agent, const std::string& given) {
  const std::string name = full_volume_name(given);
  if (isatty(STDIN_FILENO) != 0)
    return fail_with("this reads a tar stream. Redirect a file or a pipe into it");
  const auto known = ask_volumes(agent, name);
  if (!known) return fail_with(known.error().message);
  const Status done = copier::import_tree(agent.socket(), name, STDIN_FILENO);
  if (!done) return fail_with(done.error().message);
  print_out("Imported %s\n", name.c_str());
  if (name.starts_with("kith-volume-"))
    print_err(
        "warning: a service that is created again does not use this anonymous volume. Import the "
        "data under another name, and mount that volume at the same path\n");
  for (const VolumeRow& copy : volume_list_from(*known).volumes)
    if (copy.state == "data" && !copy.services.empty() &&
        copy.role.value_or("primary") == "primary")
      print_err("warning: service %s may go on using the %s on %s, which this has not changed\n",
                copy.services.front().c_str(), name.c_str(), copy.node.c_str());
  return 0;
}

int repair_volume(const AgentClient& agent, const std::string& given) {
  if (isatty(STDIN_FILENO) != 0)
    return fail_with("this reads a tar stream. `kith conflicts` shows the whole command");
  const auto done = copier::repair_tree(agent.socket(), full_volume_name(given), STDIN_FILENO);
  if (!done) return fail_with(done.error().message);
  for (const std::string& path : done->restored)
    print_out("Restored %s\n", escape_controls(path).c_str());
  for (const std::string& path : done->skipped)
    fail_with(escape_controls(path) + " was written to since that version, so it is left as it is");
  return done->skipped.empty() ? 0 : 1;
}

}  // namespace kith
