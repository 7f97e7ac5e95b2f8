#include "node/peers/cluster_history.h"

#include <algorithm>
#include <utility>

#include "base/command_options.h"
#include "gossip/crypto.h"
#include "node/store/disk_queue.h"
#include "node/store/keys.h"
#include "node/store/replica.h"
#include "state/claim_doc.h"
#include "state/storage.h"

namespace kith {
namespace {

/// One byte, which is 1 if the history is presumed, and then 8 bytes for each key's ID.
constexpr const char* kHistoryMeta = "history";

bool has_had(const Introduction& node, uint64_t key_id) {
  return std::ranges::binary_search(node.history, key_id);
}

}  // namespace

bool one_cluster(const Introduction& mine, const std::optional<Introduction>& theirs,
                 uint64_t key_id) {
  if (mine.knows_you) return true;
  if (!theirs) return !mine.presumed && has_had(mine, key_id);
  if (theirs->knows_you) return true;
  if ((mine.presumed || theirs->presumed) && !mine.blank && !theirs->blank) return false;
  return std::ranges::any_of(mine.history, [&](uint64_t id) { return has_had(*theirs, id); });
}

ClusterHistory::ClusterHistory(Context& ctx) : ctx_(ctx) {
  const auto& meta = ctx_.setup.loaded.meta;
  if (const auto at = meta.find(kHistoryMeta); at != meta.end()) stored_ = at->second;
  const SharedRing& ring = ctx_.keys.ring();
  const uint64_t configured = ctx_.keys.configured().id();
  if (ring.untouched() && stores_nothing()) {
    keys_ = {configured};
  } else if (stored_.size() > sizeof(uint64_t)) {
    presumed_ = stored_[0] == 1;
    for (size_t at = 1; at + sizeof(uint64_t) <= stored_.size(); at += sizeof(uint64_t))
      keys_.insert(get_u64(&stored_[at]));
  } else {
    // Agents before 0.5.0 stored the keyring only once it had changed.
    for (const auto& [id, key] : ring.live()) keys_.insert(id);
    presumed_ = ring.untouched() && !ctx_.setup.same_configuration;
  }
  if (ctx_.setup.confirmed) {
    keys_.insert(configured);
    presumed_ = false;
  }
  ring_changed();
}

void ClusterHistory::ring_changed() {
  for (const auto& [id, key] : ctx_.keys.ring().live()) {
    // A key without a timestamp comes from some host's configuration.
    if (key.order() != Stamp{}) keys_.insert(id);
    keys_.insert(key.after.begin(), key.after.end());
  }
  store();
}

void ClusterHistory::store() {
  // Every node drops the same keys, so what they keep still overlaps.
  for (auto at = keys_.begin(); keys_.size() > kMaxKeyHistory;)
    at = ctx_.keys.wire().find(*at) == nullptr ? keys_.erase(at) : std::next(at);
  Bytes row{presumed_ ? uint8_t{1} : uint8_t{0}};
  for (const uint64_t id : keys_) {
    const auto bytes = u64_bytes(id);
    row.insert(row.end(), bytes.begin(), bytes.end());
  }
  if (std::exchange(stored_, row) == row) return;
  ctx_.disk.stage_meta(kHistoryMeta, std::move(row));
  refused_.clear();  // the answer may be another now
}

bool ClusterHistory::stores_nothing() const {
  const DocStore& docs = ctx_.store.docs();
  size_t own = 0;
  for (const auto key_of : {roster_key, claim_key, storage_key})
    own += docs.find_any(key_of(ctx_.self())) != nullptr ? 1 : 0;
  return docs.size() == own;
}

bool ClusterHistory::knows(const NodeId& peer) const {
  return peer == first_peer_ || ctx_.store.docs().find_any(roster_key(peer)) != nullptr;
}

Introduction ClusterHistory::introduce(const NodeId& peer) const {
  return {.history = {keys_.begin(), keys_.end()},
          .presumed = presumed_,
          .blank = first_peer_.none() && stores_nothing(),
          .knows_you = knows(peer)};
}

bool ClusterHistory::doubts(const NodeId& peer, uint64_t key_id) const {
  return (presumed_ || !keys_.contains(key_id)) && !knows(peer);
}

bool ClusterHistory::accept(const NodeId& peer, const std::string& name,
                            const std::optional<Introduction>& theirs, uint64_t key_id, Now now) {
  const Introduction mine = introduce(peer);
  std::erase_if(refused_,
                [&](const auto& one) { return now.mono - one.second.at >= kRefusalMemory; });
  if (!one_cluster(mine, theirs, key_id)) {
    Refused why = refusal(name.empty() ? peer.docker_id() : name, theirs, key_id);
    why.at = now.mono;
    if (!refused_.contains(peer)) {
      if (refused_.size() >= kMaxRefused) return false;
      ctx_.events.note("cluster", "other cluster", peer.docker_id(), why.name, why.text, now);
      ctx_.pass.request();
    }
    refused_.insert_or_assign(peer, std::move(why));
    return false;
  }
  refused_.erase(peer);
  if (first_peer_.none()) first_peer_ = peer;
  if (!theirs) {
    // An older agent merges with whoever has its key, so that key is this cluster's.
    keys_.insert(key_id);
    presumed_ = false;
  } else if (theirs->presumed) {
    presumed_ = presumed_ || mine.blank;
  } else if (!theirs->blank) {
    if (std::exchange(presumed_, false)) keys_.clear();
    keys_.insert(theirs->history.begin(), theirs->history.end());
  }
  ring_changed();
  return true;
}

ClusterHistory::Refused ClusterHistory::refusal(const std::string& name,
                                                const std::optional<Introduction>& theirs,
                                                uint64_t key_id) const {
  if (theirs && !has_had(*theirs, key_id) && keys_.contains(key_id))
    return {"foreign_host",
            name,
            "host " + name +
                " has this cluster's key but the state of another cluster, so it is refused. Run "
                "`kith reset` there to let it join as a new, empty host",
            {}};
  if (!presumed_ && keys_.contains(key_id))
    return {"foreign_host",
            name,
            "host " + name +
                " is refused, because its state may be of another cluster. `kith status` on that "
                "host shows what to do",
            {}};
  const std::string& options = ctx_.setup.command_options;
  const std::string finding =
      presumed_ ? "this host's data_dir may hold the state of another cluster than " + name +
                      "'s: they have never met, and the configuration has changed since a kith "
                      "before 0.5.0 stored that state"
                : "this host's data_dir holds the state of another cluster than " + name +
                      "'s: it was stored under another key";
  return {"foreign_state",
          name,
          finding + ". Nothing is merged. To set it aside and join as a new, empty host, run " +
              suggested("`kith reset`", options) +
              "; volumes and containers stay. If both hosts are of one cluster, run " +
              suggested("`kith confirm`", options) + " to merge their state",
          {}};
}

void ClusterHistory::report(StatusReport& report) const {
  bool foreign_state = false;
  for (const auto& entry : refused_) {
    const Refused& why = entry.second;
    const auto joined_since = [&](const auto& one) {  // as a new host
      return one.second.name == why.name && one.second.present() && one.second.since > why.at;
    };
    if (ctx_.now.mono - why.at >= kRefusalMemory ||
        std::ranges::any_of(ctx_.members.members(), joined_since))
      continue;
    // One warning is enough for all hosts of the other cluster.
    if (why.code == std::string_view("foreign_state") && std::exchange(foreign_state, true))
      continue;
    report.warn_here(why.code, why.name, why.text);
  }
  if (!foreign_state && !keys_.contains(ctx_.keys.ring().primary_id()))
    report.warn_here("other_key", {},
                     "this host's data_dir was stored under another key than the configured one, "
                     "and no host has confirmed that the two are of one cluster. After a rotation "
                     "that happens by itself. To join another cluster as a new, empty host, run " +
                         suggested("`kith reset`", ctx_.setup.command_options) +
                         ". If you have replaced the key by hand, run " +
                         suggested("`kith confirm`", ctx_.setup.command_options));
}

}  // namespace kith
