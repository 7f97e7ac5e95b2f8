// kith volume prune

#include <algorithm>
#include <map>

#include "api/storage/volume_list.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "cli/volume_commands.h"
#include "io/loop.h"

namespace kith {
namespace {

Result<PruneList> ask_prune(const AgentClient& agent, const PruneRequest& request,
                            const std::string& node = {}) {
  const auto answer =
      agent.ask("POST", "/kith/v1/volumes/prune" + (node.empty() ? "" : "?node=" + node),
                dump(to_json(request)), AgentClient::kForEver);
  if (!answer) return fail(answer.error());
  const Json list = Json::parse(*answer, nullptr, false);
  if (!field(list, {"kept"}).is_array()) return fail("the agent's answer cannot be read");
  return prune_list_from(list);
}

std::string kept_name(const KeptRow& row) {
  return row.definition_of ? "kith's record of project " + *row.definition_of : row.name;
}

std::string total_size(const std::vector<KeptRow>& rows) {
  int64_t bytes = 0;
  bool more = false;
  for (const KeptRow& row : rows)
    bytes += row.bytes.value_or(0), more = more || row.bytes_partial || !row.bytes;
  return (more ? "over " : "") + size_text(bytes);
}

void print_kept_rows(const std::string& title, const std::vector<KeptRow>& rows) {
  if (rows.empty()) return;
  Table table({"NAME", "HOST", "SIZE", "AGE", "REASON", rows[0].stays ? "STAYS BECAUSE" : ""});
  for (const KeptRow& row : rows)
    table.add({kept_name(row), row.node, row.bytes ? total_size({row}) : "?",
               row.since_ms == 0 ? "?" : human_duration((read_now().wall.ms - row.since_ms) / 1000),
               row.reason, row.stays.value_or("")});
  print(title + "\n" + table.indented());
}

/// kith's own records go with their data, so one is named only if its host has no data left. None
/// is named while a host is unchecked.
void suggest_naming(const std::vector<KeptRow>& staying, bool all_checked) {
  const auto stays_alone = [&](const KeptRow& record) {
    return all_checked && std::ranges::none_of(staying, [&](const KeptRow& row) {
             return !row.definition_of && row.node_id == record.node_id;
           });
  };
  std::set<std::string> names;
  for (const KeptRow& row : staying)
    if (row.reachable && (!row.definition_of || stays_alone(row))) names.insert(row.name);
  std::string words;
  for (const std::string& name : names) words += " " + escape_controls(shell_word(name));
  if (!names.empty())
    print(
        "To remove some of what stays, name each one. This would delete it for good:\n  "
        "kith volume prune" +
        words + "\n\n");
}

/// Each host decides again. Returns the exit status.
int remove_kept_rows(const AgentClient& agent, PruneRequest request,
                     const std::vector<KeptRow>& rows) {
  std::map<std::string, std::vector<KeptRow>> by_node;
  for (const KeptRow& row : rows) by_node[row.node_id].push_back(row);
  int status = 0;
  std::vector<KeptRow> removed;
  for (const auto& [node, own] : by_node) {
    request.remove.clear();
    for (const KeptRow& row : own) request.remove.push_back(row.name);
    const auto done = ask_prune(agent, request, node);
    if (!done) {
      status = fail_with("cannot prune on " + own[0].node + ": " + done.error().message);
      continue;
    }
    std::map<std::pair<std::string, std::string>, const KeptRow*> results;
    for (const KeptRow& row : done->kept) results.try_emplace({row.name, row.reason}, &row);
    for (const KeptRow& row : own) {
      const KeptRow* result = results[{row.name, row.reason}];
      const std::string what = escape_controls(kept_name(row) + " on " + row.node);
      if (result == nullptr) {
        status = fail_with(what + " was not removed: it is in use again, or gone already");
      } else if (result->stays) {
        status = fail_with(what + " was not removed: " + *result->stays);
      } else {
        print("Removed " + what + "\n");
        removed.push_back(*result);
      }
    }
  }
  std::set<std::pair<std::string, std::string>> copies;
  for (const KeptRow& row : removed) copies.emplace(row.name, row.node);
  await_unlisted(agent, copies);
  if (!removed.empty()) print("Removed " + total_size(removed) + " in all.\n");
  return status;
}

}  // namespace

int prune_volumes(const AgentClient& agent, const std::vector<std::string>& names, bool dry_run,
                  bool yes) {
  PruneRequest request;
  for (const std::string& name : names) request.named.push_back(full_volume_name(name));
  const auto plan = ask_prune(agent, request);
  if (!plan) return fail_with(plan.error());
  for (const UncheckedHost& host : plan->unchecked)
    print_err("warning: %s %s, so kith cannot see what it has, and removes nothing there\n",
              host.node.c_str(), host.why.c_str());
  for (const std::string& name : request.named)
    if (std::ranges::count(plan->kept, name, &KeptRow::name) == 0)
      return fail_with(name +
                       " is not kept data, so nothing was removed. `kith volume ls` shows "
                       "what uses each volume");
  std::vector<KeptRow> going;
  std::vector<KeptRow> staying;
  int status = 0;
  for (const KeptRow& row : plan->kept) {
    (row.stays ? staying : going).push_back(row);
    if (row.stays && std::ranges::count(request.named, row.name) != 0)
      status = fail_with(row.name + " cannot be removed on " + row.node + ": " + *row.stays);
  }
  print_kept_rows("Kept data that stays:", staying);
  if (!staying.empty())
    print(
        "`kith conflicts` shows the files that differ from the data in use, and `kith volume "
        "export` reads them.\n");
  suggest_naming(staying, plan->unchecked.empty());
  print_kept_rows("Kept data to remove:", going);
  if (going.empty())
    print(staying.empty() && plan->unchecked.empty() ? "There is no kept data.\n"
                                                     : "Nothing was removed.\n");
  if (going.empty() || dry_run) return status;
  if (!confirm("Remove " + total_size(going) + " of kept data?" +
                   (names.empty() ? "" : " What you have named may exist nowhere else."),
               yes))
    return 1;
  return std::max(status, remove_kept_rows(agent, request, going));
}

}  // namespace kith
