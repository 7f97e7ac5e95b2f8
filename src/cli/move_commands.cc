// `kith move`, `kith rebalance`

#include <algorithm>
#include <cstdio>

#include "base/json.h"
#include "cli/commands.h"
#include "cli/move_consent.h"
#include "cli/move_progress.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "state/subject.h"

namespace kith {
namespace {

/// The first host that can run it.
Result<std::string> chosen(const AgentClient& agent, const std::string& slot) {
  const auto story = ask_json(agent, "/kith/v1/explain/" + percent_encode(slot));
  if (!story) return fail(story.error());
  for (const Json& step : (*story)["walk"])
    if (step["chosen"] == true) return text_of(member(step, "node"));
  const Subject subject = Subject::of(slot);
  return fail("no host is chosen for " + subject.text() + ", as `kith explain " + subject.name +
              "` shows. Name a host");
}

/// Whether the move's `data`, which may be null, has all of the task's anonymous volumes.
bool carries_all(const Json* data, const Json& task) {
  const Json names = task.value("anonymous_names", Json::object());
  if (data == nullptr || names.empty() ||
      names.size() < task.value("anonymous_paths", Json()).size())
    return false;
  const Json items = data->value("items", Json::array());
  return std::all_of(names.begin(), names.end(), [&](const Json& name) {
    return std::find(items.begin(), items.end(), name) != items.end();
  });
}

void warn_of_anonymous_volumes(const Json& tasks, const std::string& slot, const std::string& to,
                               const Json* data) {
  for (const Json& task : tasks)
    if (const std::string from = text_of(member(task, "node"));
        text_of(member(task, "slot")) == slot && text_of(member(task, "state")) == "running" &&
        from != to && task.value("anonymous_volumes", false) && !carries_all(data, task))
      print_err(
          "%s: its anonymous volumes stay on %s, and are not copied. It starts on those that it "
          "had on %s, or empty\n",
          slot.c_str(), from.c_str(), to.c_str());
}

Status move(const AgentClient& agent, const std::string& slot, const std::string& node,
            MoveConsent consent = MoveConsent::kKeepingWrites, bool no_copy = false,
            const std::vector<std::string>& binds = {}) {
  std::string target = "/kith/v1/move?slot=" + percent_encode(slot) +
                       "&to=" + percent_encode(node) + (no_copy ? "&no_copy=1" : "");
  if (consent != MoveConsent::kDiscardingWrites) target += "&keep_writes=1";
  for (const std::string& bind : binds) target += "&bind=" + percent_encode(bind);
  const auto before = ask_list(agent, "/kith/v1/tasks");
  if (!before) return fail(before.error());
  const auto asked = request_move(agent, target, node);
  if (!asked) return fail(asked.error());
  // It names what may have been asked for by an id.
  const Json moves = Json::parse(*asked, nullptr, false);
  const std::string moving = text_of(member(moves, "slot"));
  const std::string to = text_of(member(moves, "node"));
  warn_of_anonymous_volumes(*before, moving, to, member(moves, "data"));
  if (const Json* data = member(moves, "data")) {
    if (Status there = follow_transfer(agent, moving, to, *data); !there) return there;
  } else if (const std::string home = text_of(member(moves, "home")); !home.empty()) {
    print_err("%s: its volumes and folders stay on %s, and are not copied\n",
              Subject::of(moving).text().c_str(), home.c_str());
  }
  return follow_start(agent, moving.empty() ? slot : moving, to.empty() ? node : to);
}

/// No moves are planned for a service while a slot of it is unsettled. Names each; true: none is.
Result<bool> check_settled(const AgentClient& agent) {
  const auto services = ask_list(agent, "/kith/v1/services");
  if (!services) return fail(services.error());
  bool settled = true;
  for (const Json& service : *services) {
    const std::string slot = text_of(member(service, "unsettled"));
    if (slot.empty()) continue;
    settled = false;
    const Subject subject = Subject::of(slot);
    print_err(
        "%s is not rebalanced while %s is down, moving or being updated: see `kith explain %s`\n",
        Subject::of(text_of(member(service, "name"))).text().c_str(), subject.text().c_str(),
        subject.name.c_str());
  }
  return settled;
}

int show_moves(const AgentClient& agent, Format format) {
  const auto moves = ask_list(agent, "/kith/v1/moves");
  if (!moves) return fail_with(moves.error().message);
  const auto settled = check_settled(agent);
  if (!settled) return fail_with(settled.error().message);
  if (format == Format::kJson) {
    print_out("%s\n", moves->dump(2).c_str());
    return 0;
  }
  Table table({"SLOT", "FROM", "TO", "WHEN"});
  for (const Json& one : *moves)
    table.add({text_of(member(one, "slot")), text_of(member(one, "from")),
               text_of(member(one, "to")), one["by_itself"] == true ? "automatic" : "on request"});
  const char* none =
      *settled ? "The cluster is balanced: nothing to move.\n" : "Nothing can move now.\n";
  print_out("%s", moves->empty() ? none : table.text().c_str());
  return 0;
}

}  // namespace

int move_slot(const AgentClient& agent, const std::string& slot, const std::string& node,
              bool no_copy, const std::vector<std::string>& binds, bool yes) {
  const auto to = node.empty() ? chosen(agent, slot) : Result<std::string>(node);
  if (!to) return fail_with(to.error().message);
  const MoveConsent consent = consent_to_move(agent, {slot}, *to, no_copy, yes);
  if (consent == MoveConsent::kNone) return 1;
  const Status moved = move(agent, slot, *to, consent, no_copy, binds);
  if (!moved) return fail_with(moved.error().message);
  print(Subject::of(slot).text() + " runs on " + *to + "\n");
  return 0;
}

int rebalance_all(const AgentClient& agent, bool dry_run, Format format) {
  constexpr int kMost = 1000;
  if (dry_run) return show_moves(agent, format);
  for (int done = 0; done < kMost; ++done) {
    const auto moves = ask_list(agent, "/kith/v1/moves");
    if (!moves) return fail_with(moves.error().message);
    const auto next = std::find_if(moves->begin(), moves->end(),
                                   [](const Json& one) { return one["by_itself"] != true; });
    if (next == moves->end()) {
      const auto settled = check_settled(agent);
      if (!settled) return fail_with(settled.error().message);
      if (!*settled) return fail_with("run `kith rebalance` again when that is over");
      const char* even =
          done == 0 ? "The cluster is balanced: nothing to move." : "The cluster is balanced.";
      print_out("%s\n",
                moves->empty() ? even : "The remaining tasks are rebalanced automatically.");
      return 0;
    }
    const std::string slot = text_of(member(*next, "slot"));
    const std::string to = text_of(member(*next, "to"));
    if (const Status moved = move(agent, slot, to); !moved) return fail_with(moved.error().message);
    print_out("%s runs on %s\n", slot.c_str(), to.c_str());
    std::fflush(stdout);
  }
  return fail_with("still unbalanced after " + std::to_string(kMost) + " moves");
}

}  // namespace kith
