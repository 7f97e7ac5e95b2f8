#include "node/peers/key_manager.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "gossip/crypto.h"
#include "node/self_record.h"
#include "node/store/replica.h"

namespace kith {
namespace {

constexpr Duration kExchangePause = std::chrono::milliseconds(100);
constexpr Duration kFailedPause = std::chrono::seconds(1);

}  // namespace

/// An old key alone opens nothing: it is for members that have not heard of the new one yet. Nor
/// does one that is being replaced: a banned host has it, and could come as somebody else.
bool KeyManager::admits(const NodeId& peer, uint64_t key_id) const {
  if (keys_.banned(peer)) return false;
  if (ctx_.store.marked_removed(peer)) return true;  // only to be told so
  const bool rotated = keys_.wire().find(key_id) != nullptr &&
                       (key_id != keys_.ring().primary_id() || keys_.ring().rotating());
  return (keys_.lets_in(key_id) && !rotated) || ctx_.catalog.roster().contains(peer);
}

std::map<NodeId, KeyHolder> KeyManager::key_holders() const {
  std::map<NodeId, KeyHolder> out;
  const auto add = [&](const NodeId& node) {
    if (keys_.banned(node) || ctx_.store.marked_removed(node)) return;
    KeyHolder& holder = out[node];
    const Member* member = ctx_.members.find(node);
    holder.present = node == ctx_.self() || (member != nullptr && member->present());
    const NodeInfo* info = ctx_.catalog.info(node);
    if (info == nullptr) return;
    holder.primary = info->key;
    holder.keys = info->keys;
  };
  for (const auto& [node, doc] : ctx_.catalog.roster()) add(node);
  for (const auto& [node, member] : ctx_.members.members())
    if (member.present()) add(node);
  return out;
}

/// Takes a ring into use.
void KeyManager::adopt(SharedRing ring, Now now) {
  const uint64_t before = keys_.ring().primary_id();
  std::vector<NodeId> banned;
  for (const NodeId& node : ring.banned())
    if (!keys_.banned(node)) banned.push_back(node);
  keys_.set(std::move(ring));
  transport_.keys_changed();
  keys_differ_ = true;
  ctx_.pass.request();
  if (const uint64_t primary = keys_.ring().primary_id(); primary != before)
    ctx_.events.note("cluster", "key", key_id_text(primary), ctx_.setup.name,
                     "key " + key_id_text(primary) + " is the primary on " + ctx_.setup.name +
                         " now, instead of " + key_id_text(before),
                     now);
  for (const NodeId& node : banned) shut_out(node, now);
  recheck_roster(keys_.ring().primary_id() != before, now);
}

/// Whose entry counts follows from the ring. Who is here under a key that was replaced without its
/// knowledge may be anybody who ever had that: it has to come in once more, under today's.
void KeyManager::recheck_roster(bool primary_changed, Now now) {
  for (const Document* document : ctx_.store.docs().list("roster/"))
    if (const auto node = node_of_roster_key(document->key); node && !keys_.banned(*node))
      ctx_.store.document_changed(document->key, now);
  if (!primary_changed) return;
  ctx_.self_record.hurry_enrolment(now);
  std::vector<NodeId> leave;
  for (const auto& [node, member] : ctx_.members.members())
    if (node != ctx_.self() && !keys_.ring().listed(node) && !ctx_.catalog.roster().contains(node))
      leave.push_back(node);
  for (const NodeId& node : leave) {
    const std::string name = ctx_.catalog.name_of(node);
    ctx_.events.note("node", "turn out", node.docker_id(), name,
                     "node " + name +
                         " joined with a key that had been replaced. Put the current key into its "
                         "kith.yaml to let it join again",
                     now);
    part_with_(node, now);
  }
}

/// Nothing is left here of a banned node but the ban.
void KeyManager::shut_out(const NodeId& node, Now now) {
  if (node == ctx_.self()) return;
  ctx_.events.note("node", "ban", node.docker_id(), ctx_.catalog.name_of(node),
                   "node " + ctx_.catalog.name_of(node) + " is banned", now);
  part_with_(node, now);
  ctx_.store.hide(node);
}

// --- Between two members -----------------------------------------------------------------------

void KeyManager::info_changed(const NodeInfo& info) {
  if (info.ring != 0 && info.ring != keys_.digest()) keys_differ_ = true;
}

void KeyManager::member_came(const NodeId& node) {
  if (ctx_.catalog.info(node) != nullptr && !has_my_ring(node)) keys_differ_ = true;
}

void KeyManager::stream_established(uint64_t stream) {
  const LinkPurpose purpose = streams_.links().purpose(stream);
  keys_.welcomed(streams_.links().address(stream));
  // First of all: what else is said may be sealed with a key that one side lacks.
  if (purpose == LinkPurpose::kSync || purpose == LinkPurpose::kKeys ||
      !has_my_ring(streams_.links().peer(stream)))
    send_ring(stream, false);
}

bool KeyManager::stream_lost(uint64_t stream, const Error& why, bool established, Now now) {
  if (stream == ring_link_ && !established) ring_not_before_ = now.mono + kFailedPause;
  const bool turned_away = !established && why.code == ErrorCode::kUnauthentic &&
                           streams_.links().purpose(stream) != LinkPurpose::kServe;
  // It may have another key of the ring only, if it was away.
  return turned_away && keys_.turned_away(streams_.links().address(stream));
}

/// 8 bytes of digest, then the ring if the other end's was another.
void KeyManager::send_ring(uint64_t stream, bool whole) {
  const auto digest = u64_bytes(keys_.digest());
  Bytes frame(digest.begin(), digest.end());
  if (whole) {
    const Bytes ring = keys_.ring().encode();
    frame.insert(frame.end(), ring.begin(), ring.end());
  }
  streams_.send_frame(stream, kRingFrame, frame);
}

/// As far as its signed word or an exchange with it goes.
bool KeyManager::has_my_ring(const NodeId& peer) const {
  const auto at = agreed_.find(peer);
  if (at != agreed_.end() && at->second == keys_.digest()) return true;
  const NodeInfo* info = ctx_.catalog.info(peer);
  return info != nullptr && info->ring == keys_.digest();
}

void KeyManager::take_ring(uint64_t stream, ByteView payload, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  const bool asked = streams_.links().purpose(stream) != LinkPurpose::kServe;
  if (payload.size() < sizeof(uint64_t)) return;
  const uint64_t theirs = get_u64(payload.data());
  const ByteView whole = payload.subspan(sizeof(uint64_t));
  const bool differed = theirs != keys_.digest();
  if (!whole.empty()) {
    const auto ring = SharedRing::decode(whole);
    SharedRing mine = keys_.ring();
    // A clock that was reset knows from the documents that it is later.
    const WallTime wall{std::max(now.wall.ms, ctx_.store.docs().last_stamp().wall().ms)};
    if (ring && mine.merge(*ring, SharedRing::limit(wall))) adopt(std::move(mine), now);
    if (!streams_.links().alive(stream)) return;  // it is I who should not have talked to it
  }
  if (theirs == keys_.digest() || !whole.empty()) agreed_[peer] = keys_.digest();
  // The one that was asked answers; the one that asked has the last word, if there is one.
  if (!asked && whole.empty()) send_ring(stream, differed);
  if (asked && theirs != keys_.digest()) send_ring(stream, true);
  if (asked && streams_.links().purpose(stream) == LinkPurpose::kKeys) {
    streams_.close(stream);
  }
}

/// Seeks out those present whose ring is another than mine, one after the other.
void KeyManager::exchange_rings(Now now) {
  if (ring_link_ != 0 && !streams_.links().alive(ring_link_)) ring_link_ = 0;
  if (!keys_differ_ || ring_link_ != 0 || now.mono < ring_not_before_) return;
  std::vector<Peer> others;
  for (const Peer& peer : ctx_.members.peers()) {
    const NodeInfo* info = ctx_.catalog.info(peer.id);
    if (info != nullptr && info->ring != 0 && !has_my_ring(peer.id)) others.push_back(peer);
  }
  keys_differ_ = !others.empty();
  if (others.empty()) return;
  const Peer& peer = others[ctx_.rng.below(others.size())];
  ring_link_ = streams_.dial(peer.address, peer.id, LinkPurpose::kKeys, now);
  ring_not_before_ = now.mono + kExchangePause + std::chrono::milliseconds(ctx_.rng.below(50));
}

/// What a rotation still waits for may have come about.
void KeyManager::settle_keys(Now now) {
  const auto waits = [this] {
    const SharedRing& ring = keys_.ring();
    const auto& others = keys_.wire().others();
    return ring.rotating() || std::any_of(others.begin(), others.end(), [&](const ClusterKey& key) {
             return ring.retiring(key.id());
           });
  };
  if (!ctx_.life.synced || ctx_.life.leaving || !ctx_.catalog.roster().contains(ctx_.self()) ||
      !waits())
    return;
  SharedRing ring = keys_.ring();
  if (ring.settle(key_holders())) adopt(std::move(ring), now);
}

// --- Edits -------------------------------------------------------------------------------------

/// The names of those for whom `lacks` holds, as in `a, b and c`; empty if there are none.
std::string KeyManager::names_of_lacking(const std::function<bool(const KeyHolder&)>& lacks) const {
  std::vector<std::string> names;
  for (const auto& [node, holder] : key_holders())
    if (lacks(holder)) names.push_back(ctx_.catalog.name_of(node));
  std::sort(names.begin(), names.end());
  std::string out;
  for (size_t i = 0; i < names.size(); ++i)
    out += (i == 0 ? "" : i + 1 == names.size() ? " and " : ", ") + names[i];
  return out;
}

Result<SharedRing> KeyManager::draft_ring(const KeyEdit& edit, Now now) const {
  SharedRing ring = keys_.ring();
  const std::string id = key_id_text(edit.key_id);
  const auto lacks = [&](const KeyHolder& holder) {
    return holder.present &&
           std::find(holder.keys.begin(), holder.keys.end(), edit.key_id) == holder.keys.end();
  };
  const auto names_another = [&](const KeyHolder& holder) {
    return holder.primary != ring.primary_id();
  };
  std::set<NodeId> roster;
  Status done;
  switch (edit.what) {
    case KeyEdit::kAdd:
      done = ring.add(edit.fresh, now.wall);
      break;
    case KeyEdit::kRotate:
      done = ring.rotate(edit.fresh, now.wall);
      break;
    case KeyEdit::kBan:
      done = ring.ban(edit.node, edit.fresh, now.wall);
      break;
    case KeyEdit::kUse:
      if (const std::string names = names_of_lacking(lacks);
          !names.empty() && !edit.force && ring.standing(edit.key_id) != KeyStanding::kUnknown)
        return fail(ErrorCode::kConflict, "key " + id + " has not reached " + names +
                                              " yet, and using it would cut them off. Wait until "
                                              "`kith key ls` shows that it has, or add --force");
      if (!ctx_.life.synced)
        return fail(ErrorCode::kUnavailable,
                    "this host has not heard from the others since it started, and cannot tell who "
                    "else needs the key; try again in a few seconds");
      for (const auto& [node, holder] : key_holders()) roster.insert(node);
      done = ring.use(edit.key_id, now.wall, std::move(roster));
      break;
    case KeyEdit::kRemove:
      if (const std::string names = names_of_lacking(names_another);
          !names.empty() && !edit.force && ring.standing(edit.key_id) == KeyStanding::kOlder)
        return fail(
            ErrorCode::kConflict,
            "key " + id + " is the last that " + names + " may have: " + names +
                " has not confirmed the primary key " + key_id_text(ring.primary_id()) +
                ", and cannot rejoin without this key. Start the agent there, remove the node with "
                "`kith node rm`, or add --force and put the new key into its kith.yaml");
      done = ring.remove(edit.key_id);
      break;
  }
  if (!done) return fail(done.error());
  return ring;
}

void KeyManager::ring_committed(const SharedRing& committed, Now now) {
  keys_.set_stored(committed);
  SharedRing ring = keys_.ring();
  const bool unsaved = keys_.unsaved;
  if (ring.merge(committed)) adopt(std::move(ring), now);
  // Unless another's came in meanwhile, it is on disk as it is.
  keys_.unsaved = unsaved || keys_.ring() != keys_.stored();
}

std::vector<KeyEntry> KeyManager::key_entries() const {
  std::vector<KeyEntry> out;
  const SharedRing& ring = keys_.ring();
  const auto holders = key_holders();
  for (const auto& [id, key] : ring.live()) {
    KeyEntry entry;
    entry.id = key_id_text(id);
    if (key.created != Stamp{}) entry.created = key.created.wall();
    if (key.used != Stamp{}) entry.used = key.used.wall();
    entry.primary = id == ring.primary_id();
    entry.configured = id == keys_.configured().id();
    entry.next = !entry.primary && key.next && key.used == Stamp{};
    entry.leaving = ring.retiring(id);
    for (const auto& [node, holder] : holders) {
      const bool has = entry.primary ? holder.primary == id
                                     : std::find(holder.keys.begin(), holder.keys.end(), id) !=
                                           holder.keys.end();
      if (!has) entry.lacking.push_back(ctx_.catalog.name_of(node));
      // What keeps an old key: who may have no newer one.
      if (entry.leaving && holder.primary != ring.primary_id())
        entry.needed_by.push_back(ctx_.catalog.name_of(node));
    }
    std::sort(entry.lacking.begin(), entry.lacking.end());
    std::sort(entry.needed_by.begin(), entry.needed_by.end());
    out.push_back(std::move(entry));
  }
  std::sort(out.begin(), out.end(), [](const KeyEntry& a, const KeyEntry& b) {
    return std::tie(b.primary, a.created.ms, a.id) < std::tie(a.primary, b.created.ms, b.id);
  });
  return out;
}

}  // namespace kith
