#include "node/peers/anti_entropy.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "node/edits/edit_queue.h"
#include "node/peers/refused_peers.h"
#include "node/store/keys.h"
#include "node/store/replica.h"

namespace kith {
namespace {

constexpr Duration kSeedPauseMax = std::chrono::seconds(5);
constexpr Duration kHurriedPause = std::chrono::milliseconds(300);
constexpr Duration kReunion = std::chrono::seconds(10);  // within it an exchange follows
constexpr size_t kMaxOffersAPeer = kMaxFetchKeys;
constexpr size_t kMaxOfferingPeers = 64;  // what more offer comes with the next exchange
/// Probes meet so many peers within half a minute, and those found alike need no exchange. Among
/// more, a crowd that joined would be asked one by one, for minutes.
constexpr size_t kMetInTime = 64;

static_assert(kMaxSyncFrame < kMaxFrame, "a frame of a link begins with a byte of its own");

}  // namespace

AntiEntropy::AntiEntropy(Context& ctx, Streams& streams, Transport& transport,
                         const Inventories& inventories, std::function<void()> synced, Now now)
    : ctx_(ctx),
      streams_(streams),
      transport_(transport),
      inventories_(inventories),
      on_synced_(std::move(synced)),
      next_sync_(now.mono + kSyncInterval) {
  for (const Endpoint& to : ctx_.setup.seeds) seeds_.push_back({to, {}, false, 0, now.mono});
}

void AntiEntropy::forget(const NodeId& node) {
  roots_.forget(node);
  offers_.erase(node);
  sync_wanted_.erase(node);
}

Instant AntiEntropy::next_deadline() const {
  Instant next = next_sync_;
  if (ctx_.life.leaving) return next;
  if (!sync_wanted_.empty() && syncing_ == 0) next = std::min(next, sync_not_before_);
  for (const Seed& seed : seeds_) {
    if (seed.stream != 0 || met(seed)) continue;
    next = std::min(next, std::max(seed.next, ctx_.now.mono + std::chrono::milliseconds(20)));
  }
  return next;
}

// --- Seeds -------------------------------------------------------------------------------------

/// No need to dial it: it is this node, or a member that is here or said goodbye.
bool AntiEntropy::met(const Seed& seed) const {
  if (seed.self || seed.met_at == ctx_.members.changes()) return true;
  if (!is_member(seed)) return false;
  seed.met_at = ctx_.members.changes();
  return true;
}

bool AntiEntropy::is_member(const Seed& seed) const {
  const auto here = [](const Member& member) {
    return member.present() || member.state == MemberState::kLeft;
  };
  const Member* member = seed.node.none() ? nullptr : ctx_.members.find(seed.node);
  if (member != nullptr && here(*member)) return true;
  // Until it has answered once, a seed may be anybody that is present already.
  const auto there = [&](const Member& other) {
    return other.present() && other.id != ctx_.self() && other.address == seed.to;
  };
  if (member = ctx_.members.find(seed.seen); member != nullptr && there(*member)) return true;
  for (const auto& [id, other] : ctx_.members.members()) {
    if (!there(other)) continue;
    seed.seen = id;
    return true;
  }
  return false;
}

void AntiEntropy::dial_seeds(Now now) {
  for (Seed& seed : seeds_) {
    if (seed.stream != 0 || seed.next > now.mono || met(seed)) continue;
    seed.stream = streams_.dial(seed.to, {}, LinkPurpose::kSync, now);
    // Hosts that were switched on together must not knock together: a seed takes so many at a time.
    seed.next = now.mono + seed.pause * static_cast<int>(50 + ctx_.rng.below(51)) / 100;
    seed.pause = std::min<Duration>(seed.pause * 2, kSeedPauseMax);
  }
}

void AntiEntropy::seed_answered(uint64_t stream, const NodeId& peer) {
  for (Seed& seed : seeds_) {
    if (seed.stream != stream) continue;
    seed.node = peer;
    seed.self = peer == ctx_.self();
  }
}

void AntiEntropy::seed_is_twin(uint64_t stream) {
  for (Seed& seed : seeds_)
    if (seed.stream == stream) seed = {seed.to, {}, false, 0, seed.next, seed.pause};
}

void AntiEntropy::seed_lost(uint64_t stream, const Error& why, bool established, bool another_key,
                            Now now) {
  for (Seed& seed : seeds_) {
    if (seed.stream != stream) continue;
    seed.stream = 0;
    if (another_key) seed.next = now.mono;
    if (established) continue;
    std::string fault = why.code == ErrorCode::kUnauthentic
                            ? "nobody answers with this key at " + seed.to.text() +
                                  ": its key or its cluster name differs, or this host was banned"
                            : "no answer at " + seed.to.text() + ": " + why.message;
    if (fault != seed.fault && ctx_.members.present_count() <= 1)
      ctx_.events.note("cluster", "no answer", {}, seed.to.text(), fault, now);
    seed.fault = std::move(fault);
  }
}

bool AntiEntropy::nobody_to_ask() const {
  return std::ranges::all_of(seeds_, &Seed::self);
}

std::vector<std::string> AntiEntropy::seed_faults() const {
  std::vector<std::string> out;
  for (const Seed& seed : seeds_)
    if (!seed.fault.empty()) out.push_back(seed.fault);
  return out;
}

// --- When to sync ------------------------------------------------------------------------------

void AntiEntropy::fetch_offers(Now now) {
  for (auto& [node, keys] : offers_) {
    if (keys.empty()) continue;
    const Member* member = ctx_.members.find(node);
    if (member != nullptr && streams_.dialled(member->address, LinkPurpose::kFetch)) continue;
    if (member != nullptr && member->present()) {
      const uint64_t stream = streams_.dial(member->address, node, LinkPurpose::kFetch, now);
      if (stream != 0) talks_[stream].keys.assign(keys.begin(), keys.end());
    }
    keys.clear();
  }
  std::erase_if(offers_, [](const auto& item) { return item.second.empty(); });
}

void AntiEntropy::start_syncs(Now now) {
  if (syncing_ != 0 && !streams_.links().alive(syncing_)) syncing_ = 0;
  if (now.mono >= next_sync_) {
    // Less often in a larger cluster: each exchange then covers more of it.
    uint64_t stretch = 1;
    for (size_t n = ctx_.members.present_count(); n > 32; n /= 2) ++stretch;
    next_sync_ = now.mono + kSyncInterval * static_cast<int64_t>(stretch) +
                 std::chrono::milliseconds(ctx_.rng.below(3000));
    if (const auto peer = any_peer()) sync_wanted_.insert(*peer);
  }
  if (hurried_ > 0 && sync_wanted_.empty())
    if (const auto peer = any_peer()) sync_wanted_.insert(*peer);
  if (syncing_ != 0 || now.mono < sync_not_before_) return;
  if (ctx_.life.synced && defective(Defect::kNoAntiEntropy)) return sync_wanted_.clear();
  // Who has just started asks for what is still missing, and soon: it waits for that 3 s at most.
  if (ctx_.life.synced && !ctx_.life.booted && !inventories_.all_listed())
    sync_wanted_.insert(inventories_.unlisted());
  while (!sync_wanted_.empty() && syncing_ == 0) {
    auto at = sync_wanted_.begin();
    std::advance(at, static_cast<ptrdiff_t>(ctx_.rng.below(sync_wanted_.size())));
    const Member* member = ctx_.members.find(*at);
    if (member != nullptr && member->present() && member->id != ctx_.self())
      syncing_ = streams_.dial(member->address, member->id, LinkPurpose::kSync, now);
    sync_wanted_.erase(at);
  }
  if (syncing_ == 0) return;
  sync_begun_ = now.mono;
  sync_not_before_ = now.mono + (ctx_.life.booted ? kSyncPause : kSeedPause) +
                     std::chrono::milliseconds(ctx_.rng.below(1000));
  if (hurried_ > 0 && --hurried_ > 0) sync_by(now.mono + kHurriedPause);
}

/// Not closer to the last than looks are to each other: both cost more in a larger cluster.
void AntiEntropy::sync_by(Instant when) {
  sync_not_before_ = std::min(sync_not_before_, std::max(when, sync_begun_ + ctx_.pass.pause()));
}

void AntiEntropy::hurry_syncs() {
  hurried_ = static_cast<unsigned>(std::min<size_t>(kHurried, ctx_.members.peers().size()));
  sync_by(sync_begun_ + kHurriedPause);
}

std::optional<NodeId> AntiEntropy::any_peer() {
  const std::vector<Peer>& peers = ctx_.members.peers();
  if (peers.empty()) return std::nullopt;
  return peers[ctx_.rng.below(peers.size())].id;
}

void AntiEntropy::ask_anyone(Now now) {
  if (sync_wanted_.empty() && syncing_ == 0)
    if (const auto peer = any_peer()) sync_wanted_.insert(*peer);
  sync_not_before_ = std::min(sync_not_before_, now.mono + std::chrono::milliseconds(500));
}

void AntiEntropy::compare_root(const NodeId& from, uint64_t root, Now now) {
  if (root == 0) return;
  using enum RootWatch::Verdict;
  switch (roots_.meet(from, root, transport_.root(), ctx_.members.peers().size(), now.mono)) {
    case kOnItsWay:
      return;
    case kAllAlike:
      transport_.forget_told_records();
      // If one of them holds something else, it is the odd one, and asks by itself.
      if (ctx_.life.synced && ctx_.members.peers().size() > kMetInTime &&
          sync_wanted_.size() > kHurried)
        sync_wanted_.clear();
      [[fallthrough]];
    case kAlike:
      // Wanted because it joined: the news was quicker. Of n that join at once, each would ask all.
      if (ctx_.life.synced) sync_wanted_.erase(from);
      return;
    case kOddOneOut:
      sync_by(now.mono);
      [[fallthrough]];
    case kUnlike:
      sync_wanted_.insert(from);
  }
}

// --- One exchange ------------------------------------------------------------------------------

bool AntiEntropy::refuses(const NodeId& peer) const {
  return ctx_.store.compatibility().refuses(peer);
}

/// And the others have had their time to answer, as for a node that is alone.
bool AntiEntropy::has_only_refused_peers() const {
  return ctx_.now.mono - ctx_.life.unsynced_since >= Lifecycle::kLonely &&
         std::ranges::all_of(ctx_.members.peers(),
                             [&](const Peer& peer) { return refuses(peer.id); });
}

const DocStore& AntiEntropy::documents_for(uint64_t stream) {
  Talk& talk = talks_[stream];
  talk.refused = refuses(streams_.links().peer(stream));
  if (!talk.refused) return ctx_.store.docs();
  std::vector<Document> copies;
  for (const std::string& prefix : prefixes_for_refused_peers())
    for (const Document* one : ctx_.store.docs().list(prefix)) copies.push_back(*one);
  talk.copies = std::make_unique<DocStore>(DocStoreConfig{});
  talk.copies->restore(std::move(copies), {}, {});
  return *talk.copies;
}

void AntiEntropy::begin(uint64_t stream, LinkPurpose purpose) {
  Talk& talk = talks_[stream];
  const DocStore& docs = documents_for(stream);
  if (purpose == LinkPurpose::kSync && !talk.refused) offer_roster(stream);
  talk.session = std::make_unique<SyncSession>(
      purpose == LinkPurpose::kSync
          ? SyncSession::initiate(docs, ctx_.store.observed(), *this, streams_.links().peer(stream))
          : SyncSession::fetch(docs, ctx_.store.observed(), *this, std::move(talk.keys)));
  pump(stream);
}

/// Who I am, and a digest of the rest. A peer with another digest answers with its roster, and gets
/// what that lacks of mine.
void AntiEntropy::offer_roster(uint64_t stream) {
  std::vector<MemberRumor> own = ctx_.members.self().accusations;
  own.insert(own.begin(), ctx_.members.self_rumor());
  streams_.send_frame(stream, kMessageFrame,
                      encode(Message{Gossip{}, ctx_.members.roster_digest(),
                                     transport_.as_rumors(std::move(own))}));
}

void AntiEntropy::send_roster(uint64_t stream) {
  Talk& talk = talks_[stream];
  std::vector<Rumor> rumors =
      transport_.as_rumors(ctx_.members.roster(std::exchange(talk.alike, {})));
  for (size_t at = 0; at < rumors.size(); at += kMaxRumorsAMessage) {
    Message message;
    message.body = Gossip{};
    const size_t end = std::min(at + kMaxRumorsAMessage, rumors.size());
    message.rumors.assign(rumors.begin() + static_cast<ptrdiff_t>(at),
                          rumors.begin() + static_cast<ptrdiff_t>(end));
    streams_.send_frame(stream, kMessageFrame, encode(message));
  }
}

void AntiEntropy::take_roster(uint64_t stream, const Message& roster, Now now) {
  transport_.hear(roster, streams_.links().peer(stream), streams_.links().key_id(stream), true,
                  now);
  if (!streams_.links().alive(stream)) return;
  Talk& talk = talks_[stream];
  if (!std::exchange(talk.whole, true))
    talk.roster_due = roster.root == 0 || roster.root != ctx_.members.roster_digest();
  for (const Rumor& rumor : roster.rumors)
    if (const auto* alive = std::get_if<MemberRumor>(&rumor);
        alive && transport_.holds_alive(*alive))
      talk.alike.insert(talk.alike.end(), alive->subject);
}

void AntiEntropy::sync_frame(uint64_t stream, ByteView payload, Now now) {
  Talk& talk = talks_[stream];
  const NodeId peer = streams_.links().peer(stream);
  if (std::exchange(talk.roster_due, false)) send_roster(stream);
  if (!talk.session) {
    if (streams_.links().purpose(stream) != LinkPurpose::kServe) return;
    talk.session = std::make_unique<SyncSession>(
        SyncSession::respond(documents_for(stream), ctx_.store.observed(), *this, peer));
    talk.begun = now.mono;
  }
  // A peer counts as synced after an exchange that began with a roster. That of a refused peer is
  // left to time out, so an agent that has just started does not act on its outdated documents.
  if (talk.refused && talk.whole) return;
  if (talk.refused != refuses(peer)) {
    request(peer);
    sync_by(now.mono);
    return streams_.links().drop(stream, now, ctx_.out.streams);
  }
  if (const Status taken = talk.session->receive(payload); !taken) {
    streams_.close(stream);
    return;
  }
  pump(stream);
}

void AntiEntropy::pump(uint64_t stream) {
  const auto talk = talks_.find(stream);
  if (talk == talks_.end() || !talk->second.session) return;
  while (auto frame = talk->second.session->next_frame())
    streams_.send_frame(stream, kSyncFrame, *frame);
  if (talk->second.session->done() && !talk->second.counted) exchange_over(stream);
}

void AntiEntropy::exchange_over(uint64_t stream) {
  Talk& talk = talks_[stream];
  talk.counted = true;
  const LinkPurpose purpose = streams_.links().purpose(stream);
  const NodeId peer = streams_.links().peer(stream);
  if (purpose == LinkPurpose::kSync || (purpose == LinkPurpose::kServe && talk.whole)) {
    roots_.forget(peer);
    if (!talk.refused || has_only_refused_peers()) on_synced_();
  }
  for (Seed& seed : seeds_)
    if (seed.stream == stream) {
      seed.stream = 0;
      if (!talk.refused) seed.pause = kSeedPause;
      seed.fault.clear();
    }
  if (purpose != LinkPurpose::kServe) {
    streams_.close(stream);
  }
}

void AntiEntropy::served(uint64_t stream) {
  const auto at = talks_.find(stream);
  if (at == talks_.end() || !at->second.session) return;
  // Who fetches closes once it has all; before that it may yet be on the way.
  const Talk& talk = at->second;
  if (talk.session->done()) ctx_.edits.fetched(talk.session->asked(), talk.begun);
}

// --- Records -----------------------------------------------------------------------------------

void AntiEntropy::take_record(const RecordRumor& rumor, const NodeId& from, Now now) {
  if (transport_.queued(rumor)) return;
  if (rumor.key.starts_with("node/")) {
    const auto observed = decoded(ctx_.setup.pool.get(), decode_observed, rumor.envelope);
    if (!observed || !ctx_.store.observed().wants(*observed)) return;
    // Of one that was out of reach while it said them anew: an exchange brings all of it together.
    const Member* member = ctx_.members.find(observed->node);
    if (member != nullptr && now.mono - member->since < kReunion && !ctx_.life.leaving &&
        ctx_.store.observed().voids_others(*observed)) {
      sync_wanted_.insert(from);
      sync_by(now.mono + kSeedPause);
      return;
    }
    std::vector<Observed> one;
    one.push_back(*observed);
    take_observed(std::move(one));
    return;
  }
  const auto document = decoded(ctx_.setup.pool.get(), decode_document, rumor.envelope);
  if (!document || !ctx_.store.docs().wants(document->key, document->version) ||
      ctx_.store.docs().needs_a_sync(*document))
    return;
  ctx_.store.merge(*document, now);
}

void AntiEntropy::take_offer(const OfferRumor& rumor, const NodeId& from) {
  const bool wanted = rumor.key.starts_with("node/")
                          ? ctx_.store.observed().wants_offer(rumor.key, rumor.version)
                          : ctx_.store.docs().wants_offer(rumor.key, rumor.version);
  if (!wanted || (offers_.size() >= kMaxOfferingPeers && !offers_.contains(from))) return;
  std::set<std::string>& keys = offers_[from];
  if (keys.size() < kMaxOffersAPeer) keys.insert(rumor.key);
}

void AntiEntropy::take_documents(std::vector<Document> documents, const SyncPeer* peer) {
  if (peer != nullptr && refuses(peer->node))  // it sends all that it has
    std::erase_if(documents, [&](const Document& one) {
      return !ctx_.store.docs().wants(one.key, one.version, peer);
    });
  ctx_.store.change_documents(ctx_.now, [&](DocStore& docs, DocEffects& effects) {
    for (Document& document : documents) docs.merge(std::move(document), ctx_.now, effects, peer);
    if (effects.news.size() > kCrowd) {
      hurry_syncs();
      // Enrolments and claims are the crowd. A service stays with it: who heard of it ahead of its
      // tasks would start them again.
      std::erase_if(effects.news, [&](const DocNews& news) {
        const Document* entry = node_of_roster_key(news.key) ? docs.find(news.key) : nullptr;
        return (entry != nullptr && entry->ancestors.empty()) || node_of_claim_key(news.key) ||
               news.key.starts_with("service/") || docs.removed(news.key);
      });
    }
  });
}

void AntiEntropy::take_observed(std::vector<Observed> records) {
  ctx_.store.change_records(ctx_.now, [&](ObservedStore& observed, ObservedEffects& effects) {
    for (Observed& record : records) {
      if (!observed.wants(record) || ctx_.keys.banned(record.node) ||
          ctx_.store.was_removed(record.node))
        continue;
      if (!transport_.authentic(record)) continue;
      observed.merge(std::move(record), effects);
    }
    if (effects.news.size() > kCrowd) {
      hurry_syncs();
      effects.news.clear();
      ctx_.pass.request();
    }
  });
}

void AntiEntropy::compared(const SyncPeer& peer, const std::vector<std::string>& refused,
                           bool complete) {
  if (refuses(peer.node)) return;
  ctx_.store.change_documents(ctx_.now, [&](DocStore& docs, DocEffects& effects) {
    docs.compared(peer, refused, complete && !ctx_.store.compatibility().lacks_documents(),
                  ctx_.now, effects);
  });
  if (!refused.empty()) ctx_.pass.request();
}

void AntiEntropy::skip_record(const std::string& key) {
  ctx_.store.compatibility().skipped(key);
  ctx_.pass.request();
}

}  // namespace kith
