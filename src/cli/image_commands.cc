// Commands about images.

#include <unistd.h>

#include <cstdio>
#include <set>

#include "base/json.h"
#include "cli/commands.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

struct Target {
  std::string name;
  std::string id;
  bool self = false;
  std::string skipped = {};  ///< why it is not tried
};

/// The hosts that can have images, or those of them that are named; this one among them.
Result<std::vector<Target>> targets(const AgentClient& agent,
                                    const std::vector<std::string>& names) {
  const auto body = agent.ask("GET", "/kith/v1/nodes");
  if (!body) return fail(body.error());
  const auto nodes = parse_json(*body);
  if (!nodes || !nodes->is_array()) return fail("the agent's answer is not JSON");
  std::vector<Target> out;
  std::set<std::string> unknown(names.begin(), names.end());
  for (const Json& node : *nodes) {
    Target target{text_of(member(node, "name")), text_of(member(node, "id")),
                  field(node, "self") == true};
    const bool named = unknown.erase(target.name) + unknown.erase(target.id) > 0;
    const std::string state = text_of(member(node, "state"));
    const bool wanted =
        names.empty() ? state != "witness" && state != "full member" && state != "left" : named;
    // It may be a witness, which the state of a host that does not answer does not show.
    const bool unknown_kind = state == "suspect" && text_of(member(node, "engine")).empty();
    if (!named && (state == "dead" || unknown_kind)) target.skipped = "it is down";
    if (!named && state == "engine down") target.skipped = "its Docker is down";
    if (wanted || target.self) out.push_back(std::move(target));
  }
  if (!unknown.empty())
    return fail("there is no node '" + *unknown.begin() + "'; `kith node ls` lists them");
  return out;
}

/// One host fetches it; false: a line on stderr says why not.
bool send(const AgentClient& agent, const std::string& image, const Target& to,
          const std::string& from) {
  bool came = false;
  bool done = false;
  std::string fault;
  const bool live = isatty(STDOUT_FILENO) != 0;
  const auto line = [&](std::string_view text) {
    const auto said = parse_json(text);
    if (!said) return;
    if (const Json* error = member(*said, "error")) fault = text_of(error);
    if (field(*said, "done") == true) done = true;
    if (const Json* percent = member(*said, "percent");
        percent != nullptr && percent->is_number()) {
      came = true;
      if (live) rewind_line();
      if (live) print_out("%s: %d%%", to.name.c_str(), percent->get<int>());
      if (live) std::fflush(stdout);
    }
  };
  const Status status = agent.follow(
      "/kith/v1/nodes/" + to.id + "/images?image=" + percent_encode(image) + "&from=" + from, line,
      "POST");
  if (live && came) rewind_line();
  if (!status) fault = status.error().message;
  if (fault.empty() && !done) fault = "the transfer was interrupted";
  if (fault.empty())
    print_out("%s: %s\n", to.name.c_str(), came ? "sent" : "has it");
  else
    print_err("kith: %s: %s\n", to.name.c_str(), fault.c_str());
  return fault.empty();
}

}  // namespace

int push_image(const AgentClient& agent, const std::string& image,
               const std::vector<std::string>& names) {
  const auto here = agent.ask("GET", "/images/" + percent_encode(image) + "/json");
  if (!here)
    return fail_with(here.error().code == ErrorCode::kUnavailable
                         ? here.error().message
                         : "this host's engine has no image '" + image +
                               "'; `docker images` lists what it has");
  const auto to = targets(agent, names);
  if (!to) return fail_with(to.error().message);
  std::string from;
  for (const Target& target : *to)
    if (target.self) from = target.id;
  bool well = true;
  for (const Target& target : *to) {
    if (target.self) continue;
    if (target.skipped.empty())
      well = send(agent, image, target, from) && well;
    else
      print_err("kith: %s: skipped, because %s\n", target.name.c_str(), target.skipped.c_str());
  }
  return well ? 0 : 1;
}

}  // namespace kith
