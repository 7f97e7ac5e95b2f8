#include "cli/volume_commands.h"

#include "api/json.h"
#include "api/time_text.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"
#include "placement/storage.h"

namespace kith {
namespace {

int fail_with(const std::string& message) {
  print_err("kith: %s\n", message.c_str());
  return 1;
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
  if (!volume["bytes"].is_number()) return "?";
  return (volume["bytes_partial"] == true ? "over " : "") +
         size_text(volume["bytes"].get<int64_t>());
}

std::string users_of(const Json& volume) {
  std::string out;
  for (const Json& service : volume["services"])
    out += (out.empty() ? "" : ", ") + text_of(&service);
  for (const Json& container : volume["containers"])
    out += (out.empty() ? "container " : ", container ") + text_of(&container);
  return out.empty() ? "(orphan)" : out;
}

std::string host_of(const Json& volume) {
  const std::string host = text_of(member(volume, "node"));
  if (volume["reachable"] != true)
    return host + (volume["node_removed"] == true ? " (removed)" : " (not reached)");
  return volume["last_used"] == true ? host + " (last used)" : host;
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
  Table table({"NAME", "HOST", "SIZE", "CHANGED", "USED BY"});
  for (const Json& volume : shown) {
    const int64_t age = (read_now().wall.ms - volume.value("modified_ms", int64_t{0})) / 1000;
    table.add({text_of(member(volume, "name")), host_of(volume), size_of(volume),
               volume["modified"].is_null() ? "" : human_duration(age) + " ago", users_of(volume)});
  }
  print_out("%s", table.text().c_str());
  return 0;
}

int inspect_volumes(const AgentClient& agent, const std::vector<std::string>& names) {
  Json all = Json::array();
  int status = 0;
  for (const std::string& name : names) {
    const auto answer = ask_json(agent, "/kith/v1/volumes?name=" + percent_encode(name));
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
                                  "/kith/v1/volumes?name=" + percent_encode(name) +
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

}  // namespace kith
