// kith conflicts, and its restore and dismiss.

#include <algorithm>
#include <chrono>

#include "base/advice.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/old_disk.h"
#include "base/size_text.h"
#include "cli/host_view.h"
#include "cli/report.h"
#include "cli/spec_diff.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "report/answers.h"
#include "state/host_paths.h"
#include "state/image_pin.h"

namespace kith {
namespace {

// Without --no-trunc.
constexpr size_t kMaxDifferencesShown = 12;
constexpr size_t kDifferenceWidth = 200;

constexpr Duration kPeerPatience = std::chrono::seconds(5);

std::string conflict_path(const std::string& id) {
  return "/kith/v1/conflicts/" + percent_encode(id);
}

Result<ConflictAnswer> ask_conflict(const AgentClient& agent, const std::string& id) {
  const auto answer = ask_json(agent, conflict_path(id));
  if (!answer) return fail(answer.error());
  return answer_from<ConflictAnswer>(*answer);
}

bool is_kept_copy(const ConflictAnswer& conflict) {
  return conflict.key.starts_with("volume/");
}

/// The owner has replaced or removed it, and no other change was involved.
bool is_earlier_content(const ConflictAnswer& conflict) {
  if (!is_kept_copy(conflict)) return false;
  const std::string id = answer_from<KeptCopyAnswer>(conflict.lost).id;
  return id.starts_with("earlier-") && !id.starts_with(kOldDiskPrefix);
}

void print_detail(const std::string& text) {
  print("  " + one_line(text, 0, Format::kFullTable) + "\n");
}

/// The part of a document that users write.
Json users_part(Json document) {
  if (document.contains("spec")) document = Json(document["spec"]);
  if (!document.is_object()) return Json::object();
  for (const char* key :
       {"id", "created", "updated", "requires", "node", "address", "admission", "enrolled", "vni",
        "slice_bits", "bridges", "max_link_mtu", "fits_tunnels"})
    document.erase(key);
  document.erase(std::string(kImagePinField));
  return document;
}

/// Empty unless one name means two images. The words are those of `kith diff`.
std::string image_difference(const Json& current, const Json& lost) {
  const auto now = image_pin_of(dump(field(current, {"spec"})));
  const auto then = image_pin_of(dump(field(lost, {"spec"})));
  if (!now || !then || now->name != then->name || now->pending() || then->pending() ||
      now->same_image(*then))
    return {};
  return "  image " + now->name + ": " + now->key + " -> " + then->key;
}

void print_obstacle(const ConflictAnswer& conflict) {
  if (conflict.obstacle) print_detail("It cannot be restored: " + *conflict.obstacle + ".");
}

void print_differences(const ConflictAnswer& conflict, Format format) {
  const Json current = conflict.current.value_or(Json());
  if (conflict.removal.value_or(false))
    return print_detail(current.is_null() ? "That change removed it, and it is removed now."
                                          : "That change removed it, but it exists now.");
  const Json& lost = conflict.lost;
  if (!lost.is_object()) return print_detail("This version of kith cannot show that change.");
  auto lines = spec_diff(users_part(current), users_part(lost));
  if (std::string image = image_difference(current, lost); !image.empty())
    lines.insert(lines.begin(), std::move(image));
  if (lines.empty())
    return print_detail("It differs from the current version only in secret or internal fields.");
  print_detail(current.is_null() ? "It has been removed since. A restore would create it with:"
                                 : "A restore would change (current -> overwritten):");
  const size_t shown =
      format == Format::kFullTable ? lines.size() : std::min(lines.size(), kMaxDifferencesShown);
  for (size_t i = 0; i < shown; ++i)
    print_detail("  " + one_line(lines[i], kDifferenceWidth, format));
  if (shown < lines.size())
    print_detail("  ... " + std::to_string(lines.size() - shown) + " more with --no-trunc");
}

/// Quoted for a shell, unless it is plain.
std::string as_argument(const std::string& text) {
  const auto plain = [](char c) {
    return std::isalnum(static_cast<uint8_t>(c)) != 0 ||
           std::string_view("_-./@").find(c) != std::string_view::npos;
  };
  if (std::ranges::all_of(text, plain)) return text;
  std::string out = "'";
  for (const char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

/// The projects of protected hosts that have data in that volume or folder.
std::vector<std::string> owners_of(const std::string& item, std::span<const ProtectedHost> hosts) {
  const auto within = [&](const std::string& one) { return path_within(one, item); };
  std::vector<std::string> out;
  for (const ProtectedHost& host : hosts)
    for (const ProtectedProject& project : host.projects)
      if (std::ranges::any_of(project.data, within)) out.push_back(project.name);
  return out;
}

void print_kept_copy(const ConflictAnswer& conflict, std::span<const ProtectedHost> hosts) {
  const auto kept = answer_from<KeptCopyAnswer>(conflict.lost);
  const std::string& host = conflict.lost_author;
  const std::string name = as_argument(kept.name);
  const std::string& form = kept.form;
  print_detail(host + " has kept " + (kept.bytes ? size_text(*kept.bytes) : "this data") +
               " since " + conflict.lost_at + ", in " + kept.path + ".");
  if (const auto projects = owners_of(kept.volume, hosts); !projects.empty())
    print_detail("It is data of " + listed(projects) +
                 (conflict.won_author.empty()
                      ? "."
                      : ". The copy in use is on " + conflict.won_author + "."));
  if (form == "differences" || form == "good_files") {
    print_detail("Files that differ: " + std::to_string(kept.files));
    for (const std::string& file : kept.names) print_detail("  " + file);
    if (kept.names.size() < kept.files) print_detail("  and more in that folder");
  }
  if (kept.partial) print_detail("The disk had no room for all old files, so some are missing.");
  if (form != "good_files")
    return print_detail("Read it there with `kith volume export " + name +
                        "`, or delete it with `kith volume rm " + name + "`.");
  if (kept.power_cut)
    print_detail(
        "For a database's files this is normal. Do not restore them if it passes its integrity "
        "check.");
  const std::string& primary = conflict.won_author;
  print_detail(
      "These are the standby's previous versions. Check the disk of that time's primary, and the "
      "files" +
      (primary.empty() ? "" : " on " + primary) + ". If they are damaged, run there as root:");
  print_detail("  " +
               (primary == host
                    ? "kith volume export " + name
                    : "ssh " + as_argument(host) + " kith volume export " + as_argument(name)) +
               " | kith volume repair " + as_argument(kept.volume));

  print_detail("Then delete them with `kith volume rm " + name + "`.");
}

/// kith cannot tell whether the object was removed.
void print_doubt(const ConflictAnswer& conflict) {
  const std::string& key = conflict.key;
  const std::string id = conflict.id.value_or("");
  const size_t slash = key.find('/');
  const std::string kind = key.substr(0, slash);
  const std::string remove = "`docker " + kind + " rm " + as_argument(key.substr(slash + 1)) + "`";
  const bool here = conflict.doubt == "kept_here";
  print_detail("It was last changed on " + conflict.lost_author + " at " + conflict.lost_at +
               ", and is " +
               (here ? "still in force on this host." : "not in force on this host."));
  print_obstacle(conflict);
  if (conflict.restorable.value_or(false))
    print_detail("To keep it on every host, run `kith conflicts restore " + id + "`.");
  print_detail(here ? "To remove it, run " + remove + " on this host."
                    : "To drop it, run `kith conflicts dismiss " + id +
                          "`. If another host still has it, run " + remove + " there instead.");
  if (kind == "service") print_detail(kRemovalDeletes);
}

void print_conflict(const AgentClient& agent, const ConflictAnswer& conflict,
                    std::span<const ProtectedHost> hosts, Format format) {
  const std::string id = conflict.id.value_or("");  // an agent of 0.1.0 gives none
  const std::string& author = conflict.lost_author;
  const std::string& at = conflict.lost_at;
  std::string subject = conflict.key;
  if (is_kept_copy(conflict)) subject.replace(0, subject.find('/') + 1, "kept data ");
  if (const Subject service = Subject::of(subject.substr(subject.find('/') + 1));
      subject.starts_with("service/") && service.is_host())
    subject = service.text();
  print(one_line((id.empty() ? "" : id + "  ") + subject + ": " + conflict.reason, 0,
                 Format::kFullTable) +
        "\n");
  if (is_kept_copy(conflict)) return print_kept_copy(conflict, hosts);
  if (conflict.doubt) return print_doubt(conflict);
  const std::string& winner = conflict.won_author;
  print_detail("The change made on " + author + " at " + at +
               (winner.empty() ? " was not applied."
                               : " was overwritten by one made on " + winner + " at " +
                                     conflict.won_at + "."));
  if (id.empty()) return;
  const auto details = ask_conflict(agent, id);
  if (details)
    print_differences(*details, format);
  else
    print_detail(details.error().message);
  print_obstacle(conflict);
  if (conflict.restorable.value_or(false))
    print_detail("Apply that change again with `kith conflicts restore " + id + "`.");
  print_detail(conflict.in_use
                   ? "It is in use: " + *conflict.in_use + "."
                   : "Keep the current version with `kith conflicts dismiss " + id + "`.");
}

/// Each node keeps a list of its own. False: no node has listed it.
Result<bool> dismiss_everywhere(const AgentClient& agent, const Json& nodes, const std::string& id,
                                std::vector<std::string>& missed) {
  bool found = false;
  for (const bool self : {true, false})
    for (const Json& node : nodes) {
      const std::string state = text_at(node, "state");
      if (node.value("self", false) != self || state == "left" || field(node, {"witness"}) == true)
        continue;
      const std::string name = text_at(node, "name");
      if (state != "dead") {
        const auto done = agent.ask("DELETE", conflict_path(id) + "?node=" + text_at(node, "id"),
                                    {}, kPeerPatience);
        found = found || done.has_value();
        if (done || done.error().message.starts_with("conflict " + id + " not found")) continue;
        if (self) return fail(done.error());
      }
      if (std::ranges::count(missed, name) == 0) missed.push_back(name);
    }
  return found;
}

void warn_of_missed(const std::vector<std::string>& hosts, const std::string& arguments) {
  if (hosts.empty()) return;
  print_err(
      "warning: not dismissed on %s (unreachable, or an older kith). If it is still listed there "
      "later, run `kith conflicts dismiss %s` there\n",
      listed(hosts).c_str(), arguments.c_str());
}

}  // namespace

int list_conflicts(const AgentClient& agent, Format format) {
  const auto conflicts = ask_list(agent, "/kith/v1/conflicts");
  if (!conflicts) return fail_with(conflicts.error());
  if (format == Format::kJson) return report_json(*conflicts);
  auto all = answers_from<ConflictAnswer>(*conflicts);
  std::vector<ConflictAnswer> earlier;
  std::ranges::copy_if(all, std::back_inserter(earlier), is_earlier_content);
  std::erase_if(all, is_earlier_content);
  if (all.empty()) print("No conflicts.\n");
  std::vector<ProtectedHost> hosts;
  if (std::ranges::any_of(all, is_kept_copy)) hosts = ask_protected_hosts(agent).value_or(hosts);
  for (const ConflictAnswer& conflict : all) {
    if (&conflict != &all.front()) print("\n");
    print_conflict(agent, conflict, hosts, format);
  }
  if (!earlier.empty())
    print("\nKept data from before your own changes, which expires and needs no action:\n");
  for (const ConflictAnswer& one : earlier)
    print_detail(answer_from<KeptCopyAnswer>(one.lost).name + " on " + one.lost_author +
                 ", since " + one.lost_at);
  return 0;
}

int restore_overwritten(const AgentClient& agent, const std::string& id) {
  if (id.empty()) return fail_with({ErrorCode::kInvalid, "name a conflict by its ID"});
  const auto conflict = ask_conflict(agent, id);
  if (!conflict) return fail_with(conflict.error());
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail_with(nodes.error());
  const std::string full_id = conflict->id.value_or(id);
  if (const auto done = agent.ask("POST", conflict_path(full_id) + "/restore"); !done)
    return fail_with(done.error());
  print(
      one_line("Restored " + conflict->key + " as it was changed on " + conflict->lost_author + ".",
               0, Format::kFullTable) +
      "\n");
  std::vector<std::string> missed;
  if (const auto found = dismiss_everywhere(agent, *nodes, full_id, missed); !found)
    return fail_with(found.error());
  warn_of_missed(missed, full_id);
  return 0;
}

int dismiss_overwritten(const AgentClient& agent, std::vector<std::string> ids, bool all) {
  if (!all && (ids.empty() || std::ranges::count(ids, "") != 0))
    return fail_with({ErrorCode::kInvalid, "name conflicts by their IDs, or add --all"});
  const auto conflicts = ask_list(agent, "/kith/v1/conflicts");
  if (!conflicts) return fail_with(conflicts.error());
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail_with(nodes.error());
  if (all)
    for (const ConflictAnswer& conflict : answers_from<ConflictAnswer>(*conflicts))
      if (!is_kept_copy(conflict) && conflict.doubt != "kept_here")
        ids.push_back(conflict.id.value_or(""));
  int worst = 0;
  std::vector<std::string> missed;
  for (std::string& id : ids) {
    // A prefix could mean another conflict on another node.
    if (const auto known = ask_conflict(agent, id)) id = known->id.value_or(id);
    const auto found = dismiss_everywhere(agent, *nodes, id, missed);
    if (found && *found)
      print(id + "\n");
    else if (found)
      worst =
          fail_with({ErrorCode::kNotFound,
                     "conflict " + id + " not found; list the conflicts with `kith conflicts`"});
    else
      worst = fail_with(found.error());
  }
  warn_of_missed(missed, ids.size() == 1 ? ids.front() : "ID");
  return worst;
}

}  // namespace kith
