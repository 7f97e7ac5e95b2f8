// kith doctor: what this host checked of itself and of its ways to the others.

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <vector>

#include "api/json.h"
#include "api/time_text.h"
#include "cli/commands.h"
#include "cli/terminal.h"

namespace kith {
namespace {

struct Check {
  std::string what;
  bool good = true;
  std::string found;
  bool note = false;  ///< advice, which does not change the exit status
  [[nodiscard]] const char* verdict() const { return note ? "note" : good ? "ok" : "FAULT"; }
};

std::string text(const Json& object, const char* key) {
  return text_of(member(object, key));
}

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
                                    : engine + " answers"});
  } else if (state == "ready" || state == "left" || state == "witness") {
    out.push_back({"node", true, what});
  } else if (state != "dead" && state != "suspect") {
    out.push_back({"node", false, what + ": `kith status` there says more"});
  } else {
    out.push_back({"node", false,
                   what +
                       ": see there whether the host is up and `kith agent` runs, and whether a "
                       "firewall blocks that port (TCP and UDP); `kith node rm " +
                       name + "` if it is gone for good"});
  }
}

void check_paths(const Json& paths, std::vector<Check>& out) {
  for (const Json& path : paths) {
    const Json* tested = member(path, "tested");
    if (tested == nullptr || *tested != true) continue;
    const auto mtu = path.value("mtu", 0U);
    const auto passes = path.value("passes", 0U);
    out.push_back({"path", passes >= mtu,
                   "to " + text(path, "node") + " on network " + text(path, "network") +
                       ": packets of " + std::to_string(passes) + " of " + std::to_string(mtu) +
                       " bytes there and back"});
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
    out.push_back({"socket", false,
                   "container " + text(container, "Name").erase(0, 1) + " mounted " +
                       agent.socket() +
                       " before the agent recreated it and cannot connect; restart the container, "
                       "or run `docker service update --force` on its service"});
  }
}

std::vector<Check> checks(const AgentClient& agent) {
  const auto status = ask_json(agent, "/kith/v1/status");
  if (!status) return {{"agent", false, status.error().message}};
  std::vector<Check> out = {
      {"agent", true, text(*status, "version") + " on " + text(*status, "node") + " answers"}};
  const auto nodes = ask_json(agent, "/kith/v1/nodes");
  if (!nodes) return {{"agent", false, nodes.error().message}};
  for (const Json& node : *nodes) check_node(node, out);
  if (const Json* paths = member(*status, "paths")) check_paths(*paths, out);
  check_socket_mounts(agent, out);
  if (const Json* notes = member(*status, "notes"))
    for (const Json& note : *notes) out.push_back({"host", true, text_of(&note), true});
  for (const Json& warning : (*status)["warnings"])
    out.push_back({"warning", false, text_of(&warning)});
  return out;
}

}  // namespace

int show_checks(const AgentClient& agent, Format format) {
  int worst = 0;
  Json all = Json::array();
  for (const Check& one : checks(agent)) {
    if (!one.good) worst = 1;
    if (format == Format::kJson)
      all.push_back({{"check", one.what}, {"good", one.good}, {"found", one.found}});
    else
      print_out("%-6s %-8s %s\n", one.verdict(), one.what.c_str(), one.found.c_str());
  }
  if (format == Format::kJson) print_out("%s\n", all.dump(2).c_str());
  return worst;
}

}  // namespace kith
