#include "api/native/conflicts_api.h"

#include <optional>
#include <utility>
#include <vector>

#include "api/error.h"
#include "api/exchange.h"
#include "api/native/native_json.h"
#include "base/advice.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "cluster/cluster_storage.h"
#include "state/kinds.h"

namespace kith {
namespace {

constexpr std::string_view kKeptCopyPrefix = "volume/";

/// Answers the client if there is not exactly one whose id starts with `id`.
std::optional<ConflictEntry> find_conflict(const ExchangePtr& exchange, const Cluster& cluster,
                                           const std::string& id) {
  std::vector<ConflictEntry> found = cluster.conflicts();
  std::erase_if(found, [&](const ConflictEntry& one) { return !conflict_id(one).starts_with(id); });
  if (found.size() == 1) return std::move(found.front());
  exchange->send_error(found.empty() ? 404 : 400,
                       "conflict " + id + (found.empty() ? " not found" : " is ambiguous") +
                           "; list the conflicts with `kith conflicts`");
  return std::nullopt;
}

/// Empty if it can be restored.
std::string why_not_restored(const ConflictEntry& conflict) {
  const size_t slash = conflict.key.find('/');
  const std::string kind = conflict.key.substr(0, slash);
  const std::string name = conflict.key.substr(slash + 1);
  if (conflict.key.starts_with(kKeptCopyPrefix)) {
    std::string beside = name;
    if (const size_t id = beside.rfind('@'); id != std::string::npos) beside[id] = '-';
    return name + " is kept data. To use it, run `kith volume export " + shell_word(name) +
           " | kith volume import " + shell_word(beside) + "` on " + conflict.lost_author;
  }
  const auto node = kind == "roster" ? NodeId::from_hex(name) : std::nullopt;
  if (!kind_of(conflict.key).in_backups)
    return conflict.key + " is maintained by the agents and cannot be restored; dismiss it";
  if (conflict.lost_body.empty())
    return "the overwritten change was a removal. To repeat it, run `docker " +
           (node ? "node rm " + node->docker_id() : kind + " rm " + name) + "`" +
           (kind == "service" ? std::string(". ") + kRemovalDeletes : "");
  return restore_obstacle(conflict);
}

/// Restoring an existing service changes only its spec. Empty unless that would drop a move.
std::string overwritten_move(const ConflictEntry& conflict, const Cluster& cluster) {
  if (!conflict.key.starts_with("service/")) return {};
  const auto lost = service_from_json(conflict.lost_body);
  if (!lost) return {};
  for (ServiceEntry& now : cluster.services())
    for (const auto& [index, moves] : lost->storage.moves) {
      const auto home = lost->homes.find(index);
      if (now.doc.id != lost->id || home == lost->homes.end() ||
          now.doc.storage.moves[index] > moves || now.doc.homes[index] == home->second)
        continue;
      for (const NodeEntry& node : cluster.nodes())
        if (node.view.id == home->second) {
          const std::string slot = SlotKey{lost->name, index, {}}.text();
          return "the overwritten change moved " + slot + " to " + node.view.name +
                 ", which may have other writes. To use that data, run `kith move --no-copy " +
                 slot + " " + node.view.name + "` and restore again; otherwise dismiss it";
        }
    }
  return {};
}

}  // namespace

std::string conflict_id(const ConflictEntry& conflict) {
  // The size of a kept copy changes.
  const std::string body = conflict.key.starts_with(kKeptCopyPrefix) ? "" : conflict.lost_body;
  const uint64_t hash = hash_combine(hash_combine(stable_hash(conflict.key), stable_hash(body)),
                                     static_cast<uint64_t>(conflict.lost_at.ms));
  Bytes bytes;
  for (int shift = 0; shift < 48; shift += 8) bytes.push_back(static_cast<uint8_t>(hash >> shift));
  return to_hex(bytes);
}

std::string restore_obstacle(const ConflictEntry& conflict) {
  if (!conflict.needs) return {};
  const GoneObject& gone = *conflict.needs;
  return "that version uses " + gone.kind + " " + gone.name + ", which " +
         (gone.replaced ? "has been replaced by another of that name" : "does not exist") +
         ", so its tasks could not start. " +
         (gone.replaced ? "Deploy"
                        : "If `kith conflicts` lists the " + gone.kind +
                              ", restore that first. Otherwise deploy") +
         " the service again with the change, and dismiss the conflict";
}

std::string dismissal_obstacle(const ConflictEntry& conflict) {
  if (conflict.used_by.empty()) return {};
  const std::string kind = conflict.key.substr(0, conflict.key.find('/'));
  return "this conflict has the only copy of the " + kind + " for " + listed(conflict.used_by) +
         ". Create that " + kind +
         " under another name, and put it in with `docker service update --" + kind + "-rm " +
         shell_word(conflict.key.substr(kind.size() + 1)) + " --" + kind + "-add NEW " +
         shell_word(conflict.used_by.front()) + "`. Then dismiss the conflict";
}

void show_conflict(const ExchangePtr& exchange, const Cluster& cluster, const std::string& id) {
  const auto conflict = find_conflict(exchange, cluster, id);
  if (!conflict) return;
  std::string current;
  for (const auto& document : cluster.backup().documents)
    if (document->key == conflict->key) current = document->body;
  exchange->send_json(200, conflict_json(*conflict, current));
}

void restore_conflict(const ExchangePtr& exchange, Cluster& cluster, const std::string& id) {
  const auto conflict = find_conflict(exchange, cluster, id);
  if (!conflict) return;
  if (const std::string why = why_not_restored(*conflict); !why.empty())
    return exchange->send_error(409, why);
  if (const std::string why = overwritten_move(*conflict, cluster); !why.empty())
    return exchange->send_error(409, why);
  Backup version;
  version.entries.push_back({conflict->key, {}, conflict->lost_body});
  cluster.restore(std::move(version), {false, true, false},
                  [exchange](const Result<std::string>& steps) {
                    if (!steps) return refuse_with(exchange, steps.error());
                    // A restore reports what it skips with two leading spaces.
                    if (steps->starts_with("  "))
                      return exchange->send_error(409, steps->substr(2, steps->size() - 3));
                    exchange->send_json(200, dump(Json{{"result", *steps}}));
                  });
}

void dismiss_conflict(const ExchangePtr& exchange, Cluster& cluster, const std::string& id) {
  const auto conflict = find_conflict(exchange, cluster, id);
  if (!conflict) return;
  if (conflict->key.starts_with(kKeptCopyPrefix)) {
    const std::string name = conflict->key.substr(kKeptCopyPrefix.size());
    return exchange->send_error(
        409, name + " is kept data, and is listed for as long as it exists. To delete " +
                 "it, run `kith volume rm " + name + "`");
  }
  if (conflict->doubt == Doubt::kKeptHere)
    return exchange->send_error(
        409, conflict->key + " exists on this host, and is listed until you keep or remove it. " +
                 "`kith conflicts` shows both commands");
  if (const std::string why = dismissal_obstacle(*conflict); !why.empty())
    return exchange->send_error(409, why);
  if (cluster.storage() == nullptr) return exchange->send_error(404, "page not found");
  cluster.storage()->dismiss(*conflict);
  exchange->send_json(200, dump(Json{{"id", conflict_id(*conflict)}}));
}

}  // namespace kith
