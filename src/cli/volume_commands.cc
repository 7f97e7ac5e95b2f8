#include "cli/volume_commands.h"

#include <unistd.h>

#include <filesystem>
#include <set>
#include <thread>

#include "base/escape.h"
#include "base/json_path.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"
#include "volumes/archive.h"

namespace kith {
namespace {

/// A volume's name as it is, and a folder by its absolute path.
std::string full_name(const std::string& given) {
  if (!given.starts_with('.') && given.find('/') == std::string::npos) return given;
  std::error_code unknown;
  std::string path = (std::filesystem::current_path(unknown) / given).lexically_normal().string();
  if (path.size() > 1 && path.ends_with('/')) path.pop_back();
  return path;
}

void warn_of_unchecked(const Json& answer) {
  for (const Json& host : answer["unchecked"])
    print_err("warning: %s %s, so only what the cluster remembers of it is shown\n",
              text_of(member(host, "node")).c_str(), text_of(member(host, "why")).c_str());
}

std::string size_of(const Json& volume) {
  const std::string state = text_of(member(volume, "state"));
  if (volume["reachable"] != true) return "?";
  if (state == "slow") return "no answer";
  if (state != "data" && state != "file") return state;
  if (!volume["bytes"].is_number()) return text_of(member(volume, "role")).empty() ? "?" : "";
  return (volume["bytes_partial"] == true ? "over " : "") +
         size_text(volume["bytes"].get<int64_t>());
}

std::string users_of(const Json& volume) {
  std::string out;
  for (const Json& service : volume["services"])
    out += (out.empty() ? "" : ", ") + text_of(&service);
  for (const Json& container : volume["containers"])
    out += (out.empty() ? "container " : ", container ") + text_of(&container);
  const std::string name = text_of(member(volume, "name"));
  if (name.starts_with("kith-restic-"))
    return name.starts_with("kith-restic-builds-") ? "(images saved for snapshots)" : "(snapshots)";
  return volume["orphan"] == true ? "(orphan)" : out;
}

std::string host_of(const Json& volume) {
  const std::string host = text_of(member(volume, "node"));
  if (volume["reachable"] != true)
    return host + (volume["node_removed"] == true ? " (removed)" : " (not reached)");
  return volume["last_used"] == true && text_of(member(volume, "role")).empty()
             ? host + " (last used)"
             : host;
}

std::string role_of(const Json& volume) {
  const Json* lag = member(volume, "lag_ms");
  return text_of(member(volume, "role")) +
         (lag != nullptr && lag->is_number()
              ? ", " + span_text(std::chrono::milliseconds(lag->get<int64_t>())) + " behind"
              : "");
}

std::string verified_of(const Json& volume) {
  if (volume["role"] != "primary" && volume["role"] != "standby") return "";
  const int64_t at = volume.value("verified_ms", int64_t{0});
  return at == 0 ? "not yet" : human_duration((read_now().wall.ms - at) / 1000) + " ago";
}

std::string purpose_of(const Json& use) {
  const std::string kind = text_of(member(use, "kind"));
  const std::string name = text_of(member(use, "name"));
  if (kind == "checkpoint") return "checkpoint of " + name;
  if (kind == "restore") return "restore staging" + (name.empty() ? "" : " for " + name);
  return kind == "rounds" ? "logs of copy rounds" : "file lists and records";
}

/// Kept copies, saved images and restic's cache are among the volumes.
void print_work_space(const AgentClient& agent) {
  const auto answer = ask_json(agent, "/kith/v1/snapshots/work-space");
  if (!answer) {
    if (!unknown_route(answer.error()))
      print_err("warning: kith's working files are not shown: %s\n",
                answer.error().message.c_str());
    return;
  }
  for (const Json& host : field(*answer, {"unchecked"}))
    print_err("warning: kith's working files on %s are not shown: %s\n",
              text_at(host, "node").c_str(), text_at(host, "why").c_str());
  std::set<std::vector<std::string>> rows;
  for (const Json& use : field(*answer, {"uses"}))
    rows.insert({purpose_of(use), text_at(use, "node"),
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

int list_volumes(const AgentClient& agent, bool orphans, Format format) {
  auto answer = ask_json(agent, "/kith/v1/volumes");
  if (!answer) return fail_with(answer.error().message);
  warn_of_unchecked(*answer);
  Json shown = Json::array();
  for (const Json& volume : (*answer)["volumes"])
    if (!orphans || volume["orphan"] == true) shown.push_back(volume);
  if (format == Format::kJson) {
    print_out("%s\n", shown.dump(2).c_str());
    return 0;
  }
  Table table({"NAME", "HOST", "SIZE", "CHANGED", "USED BY", "VERIFIED", "COPY"});
  for (const Json& volume : shown) {
    const int64_t age = (read_now().wall.ms - volume.value("modified_ms", int64_t{0})) / 1000;
    table.add({text_of(member(volume, "name")), host_of(volume), size_of(volume),
               volume["modified"].is_null() ? "" : human_duration(age) + " ago", users_of(volume),
               verified_of(volume), role_of(volume)});
  }
  print_out("%s", table.text().c_str());
  if (!orphans) print_work_space(agent);
  return 0;
}

int inspect_volumes(const AgentClient& agent, const std::vector<std::string>& names) {
  Json all = Json::array();
  int status = 0;
  for (const std::string& name : names) {
    const auto answer = ask_json(agent, "/kith/v1/volumes?name=" + percent_encode(full_name(name)));
    if (!answer) return fail_with(answer.error().message);
    if (&name == &names.front()) warn_of_unchecked(*answer);
    if (name.empty() || (*answer)["volumes"].empty()) {
      status = fail_with("volume " + name + " not found on any host");
      continue;
    }
    for (const Json& copy : (*answer)["volumes"]) all.push_back(copy);
  }
  print_out("%s\n", all.dump(2).c_str());
  return status;
}

int remove_volumes(const AgentClient& agent, const std::vector<std::string>& names,
                   const std::string& node, bool force) {
  int status = 0;
  for (const std::string& name : names) {
    const auto answer = agent.ask("DELETE",
                                  "/kith/v1/volumes?name=" + percent_encode(full_name(name)) +
                                      "&node=" + percent_encode(node) + (force ? "&force=1" : ""),
                                  {}, AgentClient::kForEver);
    if (!answer) {
      status = fail_with(answer.error().message);
      continue;
    }
    const Json done = Json::parse(*answer, nullptr, false);
    const Json* deleted = member(done, "deleted");
    print_out("%s %s on %s\n", deleted != nullptr && *deleted == true ? "Removed" : "Forgot",
              name.c_str(), text_of(member(done, "node")).c_str());
  }
  return status;
}

int verify_volumes(const AgentClient& agent, const std::vector<std::string>& names) {
  int status = 0;
  for (const std::string& name : names) {
    const auto same = verify_volume(agent, full_name(name));
    if (!same) fail_with(same.error().message);
    if (!same || !*same) status = 1;
  }
  return status;
}

int export_volume(const AgentClient& agent, const std::string& given) {
  const std::string name = full_name(given);
  if (isatty(STDOUT_FILENO) != 0)
    return fail_with("this writes a tar stream. Redirect it to a file or a pipe");
  // A host keeps the volume that a service has moved away from, and a backup of that would be
  // useless.
  const auto known = ask_json(agent, "/kith/v1/volumes?name=" + percent_encode(name));
  const auto status = ask_json(agent, "/kith/v1/status");
  if (!known || !status) return fail_with((known ? status : known).error().message);
  std::vector<std::string> others;
  std::string in_use;
  bool current = false;
  for (const Json& copy : (*known)["volumes"]) {
    const std::string node = text_of(member(copy, "node"));
    const bool here = text_of(member(copy, "node_id")) == text_of(member(*status, "node_id"));
    if (!here) others.push_back(node);
    if (!here && (copy["last_used"] == true || copy["role"] == "primary") &&
        !copy["services"].empty())
      in_use = node;
    current = current || (here && copy["role"] == "primary");
    if (here && copy["role"] == "standby" && copy["lag_ms"].is_number()) {
      print_err("warning: this is a standby copy, %s behind its primary\n",
                span_text(std::chrono::milliseconds(copy["lag_ms"].get<int64_t>())).c_str());
      current = true;
    }
  }
  const Status done = volumes::export_tree(agent.socket(), name, STDOUT_FILENO);
  if (!done && done.error().code == ErrorCode::kNotFound)
    return fail_with(name + " is not on this host" +
                     (others.empty() ? "" : ". Run this on a host that has it: " + listed(others)));
  if (!done) return fail_with(done.error().message);
  if (!current && !in_use.empty())
    print_err("warning: this is an old copy. Its service has last used the one on %s\n",
              in_use.c_str());
  return 0;
}

int import_volume(const AgentClient& agent, const std::string& given) {
  const std::string name = full_name(given);
  if (isatty(STDIN_FILENO) != 0)
    return fail_with("this reads a tar stream. Redirect a file or a pipe into it");
  const auto known = ask_json(agent, "/kith/v1/volumes?name=" + percent_encode(name));
  if (!known) return fail_with(known.error().message);
  const Status done = volumes::import_tree(agent.socket(), name, STDIN_FILENO);
  if (!done) return fail_with(done.error().message);
  print_out("Imported %s\n", name.c_str());
  if (name.starts_with("kith-volume-"))
    print_err(
        "warning: a service that is created again does not use this anonymous volume. Import the "
        "data under another name, and mount that volume at the same path\n");
  for (const Json& copy : (*known)["volumes"])
    if (copy["state"] == "data" && !copy["services"].empty() &&
        (copy["role"].is_null() || copy["role"] == "primary"))
      print_err("warning: service %s may go on using the %s on %s, which this has not changed\n",
                text_of(&copy["services"].front()).c_str(), name.c_str(),
                text_of(member(copy, "node")).c_str());
  return 0;
}

int repair_volume(const AgentClient& agent, const std::string& given) {
  if (isatty(STDIN_FILENO) != 0)
    return fail_with("this reads a tar stream. `kith conflicts` shows the whole command");
  const auto done = volumes::repair_tree(agent.socket(), full_name(given), STDIN_FILENO);
  if (!done) return fail_with(done.error().message);
  for (const std::string& path : done->restored)
    print_out("Restored %s\n", escape_controls(path).c_str());
  for (const std::string& path : done->skipped)
    fail_with(escape_controls(path) + " was written to since that version, so it is left as it is");
  return done->skipped.empty() ? 0 : 1;
}

}  // namespace kith
