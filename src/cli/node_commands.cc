// `kith node rm`

#include <unistd.h>

#include <chrono>
#include <iostream>
#include <thread>

#include "base/json.h"
#include "base/listed.h"
#include "cli/commands.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr auto kBanPoll = std::chrono::milliseconds(200);
constexpr int kBanPolls = 15;
constexpr const char* kBannedRunsOn =
    "A banned host is not told: if it starts, it runs the services on its old data. Keep it off, "
    "or "
    "uninstall kith there.\n";

Status delete_node(const AgentClient& agent, const std::string& name, const char* query) {
  auto answer = agent.ask("DELETE", "/nodes/" + percent_encode(name) + query);
  if (answer) return {};
  if (answer.error().message.ends_with("can't be removed"))
    answer.error().message +=
        ": stop its agent (`kith leave` there) first, or ban it with --force, which hands over "
        "none of its data";
  return fail(answer.error());
}

Status ban_removed_node(const AgentClient& agent, const std::string& id) {
  const auto answer = agent.ask("POST", "/kith/v1/removed-nodes/" + percent_encode(id) + "/ban");
  return answer ? Status{} : fail(answer.error());
}

/// A member, or else the removed nodes of that name. A new host often has its predecessor's.
Status ban_node(const AgentClient& agent, const std::string& name, const Json& removed) {
  const auto present = ask_json(agent, "/nodes/" + percent_encode(name));
  if (!present && present.error().code != ErrorCode::kNotFound)
    return delete_node(agent, name, "?force=1&ban=1");
  bool found = false;
  for (const Json& node : removed) {
    const std::string id = text_at(node, "id");
    if (name.empty() || (id != name && text_at(node, "name") != name)) continue;
    if (present && node.value("has_key", false))
      return fail(name + " is both the member " + text_at(*present, "ID") +
                  " and the removed node " + id + "; name the one to ban by its ID");
    if (present) continue;
    if (Status banned = ban_removed_node(agent, id); !banned) return banned;
    found = true;
  }
  return found ? Status{} : delete_node(agent, name, "?force=1&ban=1");
}

/// The ban travels with the new key.
Result<std::vector<std::string>> members_without_ban(const AgentClient& agent) {
  for (int poll = 0;; ++poll) {
    const auto keys = ask_list(agent, "/kith/v1/keys");
    if (!keys) return fail(keys.error());
    std::vector<std::string> lacking;
    for (const Json& key : *keys)  // the primary comes first, and the newest last
      if (key.value("primary", false) || key.value("next", false))
        lacking = strings_in(field(key, {"lacking"}));
    if (lacking.empty() || poll == kBanPolls) return lacking;
    std::this_thread::sleep_for(kBanPoll);
  }
}

void report_ban(const AgentClient& agent) {
  const auto lacking = members_without_ban(agent);
  if (!lacking)
    print_err("warning: cannot tell who has the ban: %s\n", lacking.error().message.c_str());
  else if (!lacking->empty())
    print_err(
        "warning: the ban is not confirmed by %s. A host without it accepts the banned one. "
        "`kith key ls` shows who lacks the new key.\n",
        listed(*lacking).c_str());
  print(
      "The cluster key is rotated, so earlier invitations and YAML files admit no new host.\n"
      "If someone else has the banned host, replace what it stored: secrets, the values in env "
      "files, registry logins, restic's password and credentials, and the addresses of alerts.\n",
      stderr);
  print(kBannedRunsOn, stderr);
}

bool can_ask_user() {
  return isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0;
}

bool user_says_yes(const std::string& question, bool by_default) {
  print(question + (by_default ? " [Y/n] " : " [y/N] "));
  (void)std::fflush(stdout);
  std::string answer;
  if (!std::getline(std::cin, answer)) return false;
  return answer.empty() ? by_default : answer.starts_with('y') || answer.starts_with('Y');
}

bool user_wants_ban(const std::string& name) {
  return can_ask_user() &&
         user_says_yes(name +
                           " still has the cluster key. A ban rotates it, so that earlier "
                           "invitations and YAML files admit no new host.\n" +
                           kBannedRunsOn + "Ban " + name + "?",
                       true);
}

/// A host that is cut off would stop the healthy ones for good.
Status check_not_cut_off(const AgentClient& agent) {
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail(nodes.error());
  const auto dead =
      static_cast<size_t>(std::count_if(nodes->begin(), nodes->end(), [](const Json& node) {
        return text_at(node, "state") == "dead";
      }));
  if (2 * dead <= nodes->size()) return {};
  print("warning: this host cannot reach " + std::to_string(dead) + " of the " +
            std::to_string(nodes->size()) +
            " nodes, so it may be the one that is cut off. A removed host stops its containers "
            "when it "
            "is back, even if it has the newer data, and can return only as a new node.\n",
        stderr);
  return !can_ask_user() || user_says_yes("Remove anyway?", false) ? Status{}
                                                                   : fail("nothing was removed");
}

/// Whether it was also banned.
Result<bool> remove_one_node(const AgentClient& agent, const std::string& name, bool force) {
  const auto before = ask_list(agent, "/kith/v1/removed-nodes");
  if (!before) return fail(before.error());
  // A witness has no key to rotate.
  const std::string wanted =
      text_at(ask_json(agent, "/nodes/" + percent_encode(name)).value_or(Json()), "ID");
  for (const Json& node : ask_list(agent, "/kith/v1/nodes").value_or(Json()))
    if (text_at(node, "id") == wanted && field(node, {"witness"}) == true) force = false;
  const Status done = force ? ban_node(agent, name, *before) : delete_node(agent, name, "");
  if (!done) return fail(done.error());
  print(name + "\n");
  if (force) return true;
  const auto after = ask_list(agent, "/kith/v1/removed-nodes");
  if (!after) return fail(after.error());
  for (const Json& node : *after) {
    const std::string id = text_at(node, "id");
    const auto is_it = [&](const Json& earlier) { return text_at(earlier, "id") == id; };
    if (std::any_of(before->begin(), before->end(), is_it)) continue;
    const std::string known_as = text_at(node, "name");
    if (user_wants_ban(known_as.empty() ? "Node " + id : known_as)) {
      const Status banned = ban_removed_node(agent, id);
      return banned ? Result<bool>(true) : fail(banned.error());
    }
    if (!node.value("refused", false)) print("warning: " + text_at(node, "advice") + ".\n", stderr);
  }
  return false;
}

}  // namespace

int remove_nodes(const AgentClient& agent, const std::vector<std::string>& names, bool force) {
  if (const Status sure = force ? Status{} : check_not_cut_off(agent); !sure)
    return fail_with(sure.error());
  int worst = 0;
  bool any_banned = false;
  for (const std::string& name : names) {
    const auto banned = remove_one_node(agent, name, force);
    if (!banned) worst = fail_with(banned.error());
    any_banned = any_banned || banned.value_or(false);
  }
  if (any_banned) report_ban(agent);
  return worst;
}

}  // namespace kith
