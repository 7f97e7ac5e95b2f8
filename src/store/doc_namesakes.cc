// Which of two objects stays in force if they were created apart under one name. See
// docs/design/state.md, "Two objects of one name".

#include <algorithm>

#include "base/json.h"
#include "state/json_read.h"
#include "state/kinds.h"
#include "state/network_doc.h"
#include "state/records.h"
#include "store/doc_store.h"

namespace kith {
namespace {

Stamp beginning_of(const Document& document) {
  return document.ancestors.empty() ? document.version.stamp : document.ancestors.back().stamp;
}

std::string object_id(const Document& document) {
  const auto body = parse_object(document.body);
  json_read::Fault ignored;
  std::string id;
  json_read::Value(body ? &*body : nullptr, "", ignored)["id"].read(id);
  return id;
}

/// Its history then counts as whole.
Document with_short_history(Document document) {
  if (document.ancestors.size() >= kMaxAncestors) document.ancestors.resize(kMaxAncestors - 1);
  return document;
}

/// A restored object has its old ID and a new history. A network's ID derives from its name.
bool is_namesake(const Document& mine, const Document& theirs) {
  if (mine.key.starts_with(kNetworkPrefix))
    return unrelated(mine, theirs) && mine.body != theirs.body;
  return unrelated(with_short_history(mine), theirs) && object_id(mine) != object_id(theirs);
}

/// The other side has decided already, and two sides must not outbid each other.
bool was_carried_since(const Document& document, Stamp since) {
  const auto is_carried = [&](const Ancestor& one) {
    return one.stamp > since && one.content_hash >> DocVersion::kHashBits == kCarriedStep;
  };
  return is_carried({document.version.stamp, document.version.content_hash}) ||
         std::ranges::any_of(document.ancestors, is_carried);
}

/// It has only the time of `later` in its history. So it does not descend from that version, and
/// every host lists that as a conflict.
Document restated_after(const Document& later, const Document& value) {
  Document next = carried_past(later, value);
  // Two hosts can give the same stamp, and a history must be strictly ordered.
  const Stamp passed = std::max(later.version.stamp, Stamp{value.version.stamp.value + 1});
  next.ancestors = {{passed, 0}, {value.version.stamp, value.version.content_hash}};
  next.ancestors.insert(next.ancestors.end(), value.ancestors.begin(), value.ancestors.end());
  next = with_short_history(std::move(next));
  next.version.content_hash = content_hash_of(next);
  return next;
}

}  // namespace

DocStore::Sides DocStore::sides() const {
  Sides out;
  for (const NodeId& host : familiar_)
    if (!removed(roster_key(host))) ++out.roster;
  for (const NodeId& host : config_.reachable())
    ++(familiar_.contains(host) ? out.familiar : out.strangers);
  return out;
}

void DocStore::note_complete_sync(const NodeId& peer) {
  familiar_.insert(peer);
  if (config_.reachable && !started_in_majority_) started_in_majority_ = sides().has_majority();
}

void DocStore::note_creation(const Document& document) {
  if (!config_.reachable || kind_of(document.key).removed_by != RemovedBy::kUsers) return;
  if (document.deleted)
    made_in_majority_.erase(document.key);
  else if (find(document.key) == nullptr || document.step() == kCarriedStep)
    made_in_majority_[document.key] = sides().has_majority();
}

std::optional<Document> DocStore::prevailing(const Document& mine, const Document& theirs,
                                             const SyncPeer* peer) const {
  if (!config_.reachable || kind_of(mine.key).removed_by != RemovedBy::kUsers || mine.deleted ||
      theirs.deleted || theirs.version < mine.version || !is_namesake(mine, theirs) ||
      was_carried_since(theirs, beginning_of(mine)) || may_be_removed(mine, peer))
    return std::nullopt;
  const Sides hosts = sides();
  bool is_cluster = hosts.strangers < hosts.familiar;
  if (hosts.strangers == 0) {
    const auto made = made_in_majority_.find(mine.key);
    is_cluster =
        made == made_in_majority_.end() ? started_in_majority_.value_or(false) : made->second;
  } else if (hosts.strangers == hosts.familiar) {
    // A sync brings the roster first, and with it the other side's hosts that are down.
    const size_t listed = list("roster/").size();
    const size_t other_roster = std::max(hosts.strangers, listed - std::min(listed, hosts.roster));
    is_cluster = config_.serves() &&
                 (hosts.roster == other_roster ? beginning_of(mine) < beginning_of(theirs)
                                               : hosts.roster > other_roster);
  }
  if (!is_cluster) return std::nullopt;
  Document next = restated_after(theirs, mine);
  if (encode(next).size() > max_document_size(next.key)) return std::nullopt;
  return next;
}

}  // namespace kith
