#include "node/leases/lease_controller.h"

#include <algorithm>
#include <utility>

#include "base/advice.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "engine/plan.h"
#include "engine/reconcile.h"
#include "failover/input.h"
#include "lease/wire.h"
#include "node/leases/voters.h"
#include "node/leases/witness_screen.h"
#include "node/self_record.h"
#include "node/store/alone_advice.h"
#include "node/store/disk_queue.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {
namespace {

/// Beyond these, who asks about a list of voters gets no answer, and asks again.
constexpr size_t kMaxVotesBeingSaved = 16;
constexpr Duration kVotersPause = std::chrono::seconds(10);
/// Without a majority for this long, a voter is cut off. A lost probe is over sooner.
constexpr Duration kCutOff = std::chrono::seconds(1);
constexpr Duration kLastRenewal = std::chrono::seconds(1);  ///< an agent that stops waits for it

bool asks_for_majority(std::string_view json) {
  if (json.find("io.kith.failover") == std::string_view::npos) return false;
  const auto spec = parse_service_spec(json);
  return spec && spec->failover == Failover::kMajority;
}

bool makes_majority_service(const Edit& edit, const Catalog& catalog) {
  if (const auto* update = std::get_if<UpdateService>(&edit))
    return std::ranges::any_of(catalog.services(), [&](const auto& item) {
      const ServiceDoc& old = *item.second;
      return old.id == update->id && !needs_lease(old) &&
             asks_for_majority(update->rollback ? old.previous_json : update->spec_json);
    });
  if (const auto* shared = std::get_if<WriteSharedWriter>(&edit))
    return shared->writer && shared->writer->leased;
  // So that `kith protect` has voters before it stops anything.
  if (const auto* setting = std::get_if<CreateData>(&edit))
    return setting->labels.contains("io.kith.protection");
  if (const auto* create = std::get_if<CreateService>(&edit))
    return asks_for_majority(create->spec_json);
  const auto* restore = std::get_if<RestoreDocuments>(&edit);
  if (restore == nullptr || restore->dry_run) return false;
  return std::ranges::any_of(restore->backup->entries, [](const Backup::Entry& entry) {
    if (!entry.key.starts_with("service/")) return false;
    // Decoding every service of a large backup would stall the agent.
    if (entry.body.find("majority") == std::string::npos) return false;
    const auto doc = service_from_json(entry.body);
    return doc && doc->spec.failover == Failover::kMajority;
  });
}

}  // namespace

LeaseController::LeaseController(Context& ctx, LocalTasks& tasks, Now now)
    : ctx_(ctx), tasks_(tasks) {
  for (const auto& [key, bytes] : ctx_.setup.loaded.meta)
    if (const uint64_t group = group_of_voters_key(key); group != 0) votes_kept_[group] = bytes;
  for (const Document* document : ctx_.store.docs().list(kVotersPrefix))
    voters_changed(document->key, now);
  ctx_.edits.set_gate(*this);
}

Instant LeaseController::next_deadline() const {
  if (!leases_.empty() && planned_at_ != tasks_.changes()) return ctx_.now.mono;
  Instant next = kNever;
  for (const auto& [group, leases] : leases_) next = std::min(next, leases.next_deadline());
  return next;
}

void LeaseController::describe(NodeInfo& info) {
  votes_ = votes();
  info.silent_voter = silent_ = silent();
  if (votes_) info.labels[std::string(kVotesLabel)] = "yes";
}

void LeaseController::describe_failover(FailoverInput& input) const {
  for (const auto& [group, leases] : leases_) input.voters[group] = leases.list().voters;
  if (const uint64_t group = usable_voters(); group != 0)
    input.voters[0] = input.voters[group];
  else if (auto first = first_voters(ctx_))
    input.voters[0] = std::move(*first);
  for (const NodeView& node : input.view.nodes) {
    const NodeInfo* info = ctx_.catalog.info(node.id);
    const Member* member = ctx_.members.find(node.id);
    // A host that has just booted is a member before it replaces its last record.
    if (info == nullptr || info->silent_voter ||
        (member != nullptr && member->epoch > info->inventory_epoch))
      input.silent_voters.insert(node.id);
    const Catalog::Witness* witness = ctx_.catalog.witness(node.id);
    if (witness != nullptr ? witness->sight.misses_a_host
                           : member != nullptr && member->stream_only)
      input.without_udp.insert(node.id);
  }
}

void LeaseController::describe_drafting(Drafting& host) const {
  host.voters = usable_voters();
  if (host.voters != 0)
    host.round_trip = round_trip_to(ctx_, leases_.at(host.voters).list());
  else if (const auto voters = first_voters(ctx_))
    host.round_trip = round_trip_to(ctx_, {0, *voters});
  else
    host.no_voters = voters.error().message;
  host.shortest_lease = shortest_lease(host.round_trip);
}

LeaseChoice LeaseController::choice_for(const ServiceDoc& service) const {
  const CopySet* set = ctx_.work.storage().copy_set_of({service.name, 1, {}});
  const auto group = leases_.find(service.voters);
  if (set == nullptr || group == leases_.end() || !needs_lease(service)) return {};
  return choose_lease(ctx_, *set, group->second.list(), facts_);
}

std::span<const NodeId> LeaseController::voters_of(const CopySet& set) const {
  for (const SlotKey& member : set.members)
    if (const auto service = ctx_.catalog.services().find(member.service);
        service != ctx_.catalog.services().end() && needs_lease(*service->second) &&
        leases_.contains(service->second->voters))
      return leases_.at(service->second->voters).list().voters;
  return {};
}

void LeaseController::report(StatusReport& report) const {
  std::map<std::string, std::vector<std::string>> sets_by_text;
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    if (set.host != ctx_.self() && !set.record.standbys.contains(ctx_.self())) continue;
    for (const SlotKey& member : set.members) {
      const auto service = ctx_.catalog.services().find(member.service);
      if (service == ctx_.catalog.services().end() || !needs_lease(*service->second)) continue;
      if (const LeaseChoice choice = choice_for(*service->second); !choice.why_longer.empty())
        sets_by_text[span_text(choice.kind.length) + ", because " + choice.why_longer].push_back(
            set.name());
      break;
    }
  }
  for (const auto& [text, sets] : sets_by_text)
    report.notes.push_back("a failover of " + listed(sets) +
                           " from this host waits for a lease of " + text);
}

Instant LeaseController::remembers_since() const {
  return ctx_.life.started - (ctx_.setup.new_identity ? kLeaseTime : Duration{});
}

/// For people; `waits`: no copy runs.
std::string LeaseController::explain(const ServiceDoc& service, bool waits) const {
  if (!needs_lease(service) || service.policy_change != 0) return {};
  const std::string voters = Subject::of(service.name).voters();
  const auto at = leases_.find(service.voters);
  if (at == leases_.end()) return "waits for its lease: " + voters + " are not known here yet";
  const VoterList& list = at->second.list();
  const std::string names = names_of(ctx_, list);
  const CopySet* set = ctx_.work.storage().copy_set_of({service.name, 1, {}});
  if (set != nullptr && !set->alone.none())
    return waits ? "" : "it was started alone, and needs no lease until " + voters + " are back";
  if (!can_vote(ctx_, list)) {
    std::string way_out = set == nullptr ? "" : alone_advice(ctx_, *set);
    if (service.shared_writer)
      way_out =
          ". It writes to shared storage, and another host may run it. Start them, or remove "
          "those that are gone for good with `kith node rm`. " +
          std::string(kRemovalDeletes);
    if (way_out.empty())
      way_out =
          ". If they are gone for good, remove them with `kith node rm`, then recreate the "
          "service. " +
          std::string(kRemovalDeletes);
    return "needs a lease from " + std::to_string(list.majority()) + " of " + voters + " (" +
           names + "), and fewer are reachable" + way_out;
  }
  if (waits && is_scheduled(service.spec)) return {};
  if (waits)
    return "waits for its lease from " + voters + " (" + names +
           "): a previous holder may keep it for up to 20 s";
  const std::string held = "it has a lease from " + voters + " (" + names + ")";
  if (running_task(ctx_.catalog, service.name, ctx_.self()) == nullptr) return held;
  const LeaseKind kind = choice_for(service).kind;
  return held + " for " + span_text(kind.length) + " at a time, and " +
         (kind.freezes ? "freezes" : "stops") + " without it";
}

/// A new group, or the next list of one that is known.
void LeaseController::voters_changed(const std::string& key, Now now) {
  const Document* document = key.starts_with(kVotersPrefix) ? ctx_.store.docs().find(key) : nullptr;
  const auto doc = document == nullptr ? std::nullopt : voters_from(key, document->body);
  if (!doc) return;
  planned_at_.reset();
  voters_on_record_[doc->group] = doc->number;
  const VoterList list{doc->number, doc->voters};
  if (const auto at = leases_.find(doc->group); at != leases_.end())
    return at->second.adopt(list, now.mono);
  // It may have voted before its last crash, and the document not have been on disk then.
  const Leases::Voter self{doc->group, ctx_.self(), ctx_.setup.boot, remembers_since(),
                           ctx_.setup.epoch};
  leases_.try_emplace(doc->group, self, list, votes_kept_[doc->group], ctx_.rng.split(), now.mono);
}

// --- Datagrams ---------------------------------------------------------------------------------

void LeaseController::receive(const NodeId& from, ByteView bytes, Now now) {
  auto message = decode_lease_message(bytes);
  if (!message) return;
  if (const auto group = leases_.find(message->group); ctx_.catalog.witness(from) != nullptr)
    screen_witness(ctx_, from, group == leases_.end() ? nullptr : &group->second.list(), *message);
  answered_ = true;
  hear_lease(from, *message, now);
}

/// Where the two know of different groups a document is on its way, and who asks asks again.
void LeaseController::hear_lease(const NodeId& from, const LeaseMessage& message, Now now) {
  LeaseEffects effects;
  if (const auto at = leases_.find(message.group); at != leases_.end())
    at->second.hear(from, message, now.mono, effects);
  else if (message.succession && usable_voters() == 0)
    founding().hear(from, message, now.mono, effects);
  carry_out(effects, message.group, now);
}

void LeaseController::send_lease(const LeaseSend& sending, Now now) {
  if (sending.to == ctx_.self()) return hear_lease(ctx_.self(), sending.message, now);
  ctx_.peers->send_lease(sending.to, encode(sending.message));
}

void LeaseController::carry_out(const LeaseEffects& effects, uint64_t group, Now now) {
  for (const LeaseSend& sending : effects.sends) send_lease(sending, now);
  for (const LeaseEffects::Keep& keep : effects.keeps) keep_vote(keep, group, now);
  if (!effects.proposed || !*effects.proposed) return;
  ctx_.events.note("cluster", "voters", voters_key(group), "voters",
                   "leases are granted by " + names_of(ctx_, leases_.at(group).list()) + " now",
                   now);
}

/// A voter answers only with what it cannot forget. A question that comes again, or is refused,
/// changes nothing: a write for each would keep a slow disk behind for ever.
void LeaseController::keep_vote(const LeaseEffects::Keep& keep, uint64_t group, Now now) {
  if (votes_kept_[group] == keep.state) {
    for (const LeaseSend& sending : keep.then) send_lease(sending, now);
    return;
  }
  const bool under_way = std::ranges::any_of(votes_being_saved_, [&](const auto& write) {
    return write.second.group == group && write.second.keep.state == keep.state;
  });
  const bool asked_for = !keep.then.empty();
  if (under_way || (asked_for && votes_being_saved_.size() >= kMaxVotesBeingSaved)) return;
  StoreBatch batch;
  batch.meta[voters_key(group)] = keep.state;
  const uint64_t persist =
      ctx_.disk.commit(std::move(batch), std::bind_front(&LeaseController::lease_written, this));
  votes_being_saved_[persist] = {group, keep};
}

void LeaseController::lease_written(uint64_t persist, const Status& status, Now now) {
  const auto at = votes_being_saved_.find(persist);
  const VoteWrite vote = std::move(at->second);
  votes_being_saved_.erase(at);
  if (!status) return;
  votes_kept_[vote.group] = vote.keep.state;
  for (const LeaseSend& sending : vote.keep.then) send_lease(sending, now);
}

// --- Slots -------------------------------------------------------------------------------------

void LeaseController::advance(Now now) {
  if (leases_.empty()) return;
  note_isolation(now);
  renew_leases(now);
  if (silent_ != silent()) ctx_.self_record.publish(now);
  tend_voters(now);
}

void LeaseController::renew_leases(Now now) {
  const bool replans = std::exchange(planned_at_, tasks_.changes()) != tasks_.changes();
  const auto due = [&](const auto& one) { return one.second.next_deadline() <= now.mono; };
  // Most wake-ups are for gossip, and change nothing of what is wanted or granted.
  if (!std::exchange(answered_, false) && !replans && std::ranges::none_of(leases_, due)) return;
  Holdings::Wants wanted;
  if (replans) wanted = holdings_.plan(tasks_.lease_wishes(), facts_, stopping_since_ != kNever);
  for (auto& [group, leases] : leases_) {
    LeaseEffects effects;
    if (replans) leases.want(wanted[group], effects);
    leases.advance(now.mono, effects);
    carry_out(effects, group, now);
  }
  tasks_.renewed(holdings_.deadlines(), now);
}

void LeaseController::announce(Senders senders, Now) {
  std::map<uint64_t, LeaseAnnouncement> announced = holdings_.announce(senders);
  for (auto& [group, leases] : leases_) leases.announce(std::move(announced[group]));
  planned_at_.reset();
}

bool LeaseController::is_announced(const SlotKey& slot) const {
  const Leases* leases = holdings_.leases_of(slot);
  return leases != nullptr && leases->is_announced(slot.hash());
}

bool LeaseController::holds(const SlotKey& slot) const {
  const Leases* leases = holdings_.leases_of(slot);
  return leases != nullptr && ctx_.now.mono < leases->until(slot.hash());
}

bool LeaseController::can_spare_a_voter(const SlotKey& slot) const {
  const Leases* leases = holdings_.leases_of(slot);
  if (leases == nullptr) return false;
  const auto answers = [&](const NodeId& voter) {
    return present_voter(ctx_, voter) && !leases->lags(slot.hash(), voter);
  };
  return std::cmp_greater(std::ranges::count_if(leases->list().voters, answers),
                          leases->list().majority());
}

bool LeaseController::inherits_announcement() const {
  return std::ranges::any_of(tasks_.lease_wishes(), [&](const LeaseWish& wish) {
    const CopySet* set = ctx_.work.storage().copy_set_of(wish.slot);
    return wish.occupied && wish.until > ctx_.now.mono - kLeaseStall && !is_announced(wish.slot) &&
           (set == nullptr || set->alone.none());
  });
}

void LeaseController::handle(const CopierFacts& copier) {
  facts_.copied_at.clear();
  for (const CopyLink& link : copier.links)
    if (link.sends && !link.items.empty() && link.current_at != Instant::min())
      facts_.copied_at[{link.items.front(), link.peer}] = link.current_at;
}

void LeaseController::note_isolation(Now now) {
  const auto answers = [&](const NodeId& node) {
    const Member* member = ctx_.members.find(node);
    return member == nullptr ? present_voter(ctx_, node)
                             : node == ctx_.self() || member->state == MemberState::kAlive;
  };
  for (auto& [group, leases] : leases_) {
    const VoterList& list = leases.list();
    if (std::cmp_greater_equal(std::ranges::count_if(list.voters, answers), list.majority()))
      alone_since_.erase(group);
    else if (now.mono >= alone_since_.try_emplace(group, now.mono).first->second + kCutOff)
      leases.cut_off(now.mono);
  }
}

/// Null unless the slot has a lease at whose end its task is stopped.
const VoterList* LeaseController::stopping_voters(const SlotKey& slot) const {
  const auto service = ctx_.catalog.services().find(slot.service);
  if (service == ctx_.catalog.services().end() || !needs_lease(*service->second) ||
      choice_for(*service->second).kind.freezes)
    return nullptr;
  const auto group = leases_.find(service->second->voters);
  return group == leases_.end() ? nullptr : &group->second.list();
}

bool LeaseController::loses_majority(const SlotKey& slot) const {
  const VoterList* list = stopping_voters(slot);
  return list != nullptr && can_vote(ctx_, *list) && !keeps_majority(ctx_, *list);
}

bool LeaseController::is_cut_off(Now now) const {
  return !alone_since_.empty() && holdings_.freezes_before(now.mono + kLeaseStall);
}

bool LeaseController::lease_ends(const SlotKey& slot) const {
  if (!ctx_.life.ends_by(Leave::kAgentStop)) return loses_majority(slot);
  // A set with standby copies is handed over instead.
  return stopping_voters(slot) != nullptr && ctx_.work.storage().copy_set_of(slot) == nullptr;
}

void LeaseController::amend(Situation& situation) const {
  if (leases_.empty()) return;
  for (auto& [slot, facts] : situation.slots) facts.evicted = facts.evicted || lease_ends(slot);
}

bool LeaseController::hands_over() const {
  bool stops = false;
  tasks_.each_task([&](const TaskRecord& task) {
    stops = stops || (task.state == TaskState::kRunning && lease_ends(task.slot));
  });
  return stops;
}

bool LeaseController::ready_to_stop(Now now) {
  if (stopping_since_ == kNever) {
    stopping_since_ = now.mono;
    planned_at_.reset();
    renew_leases(now);
  }
  return !holdings_.freezes_before(stopping_since_ + kLeaseStop) ||
         now.mono >= stopping_since_ + kLastRenewal;
}

// --- Voters ------------------------------------------------------------------------------------

bool LeaseController::votes() const {
  return std::any_of(leases_.begin(), leases_.end(),
                     [this](const auto& one) { return one.second.list().has(ctx_.self()); });
}

bool LeaseController::silent() const {
  return std::ranges::any_of(leases_, [this](const auto& one) {
    return one.second.list().has(ctx_.self()) && !one.second.grants(ctx_.now.mono);
  });
}

/// The group that a new service gets; 0: one has to be made first. The same on both sides of a cut,
/// since another service of its name may run on the other.
uint64_t LeaseController::usable_voters() const {
  if (leases_.empty() || given_up(ctx_, leases_.begin()->second.list())) return 0;
  return leases_.begin()->first;
}

/// The first of the voters that are here sees to the list, and to its document.
void LeaseController::tend_voters(Now now) {
  if (!ctx_.life.synced || ctx_.life.leaving || now.mono < voters_not_before_) return;
  voters_not_before_ = now.mono + kVotersPause;
  if (votes_ != votes()) ctx_.self_record.publish(now);
  for (auto& [group, leases] : leases_) {
    const VoterList& list = leases.list();
    const auto first = std::ranges::find_if(list.voters, [this](const NodeId& node) {
      return present_voter(ctx_, node) && ctx_.catalog.witness(node) == nullptr;
    });
    if (first == list.voters.end() || *first != ctx_.self()) continue;
    if (voters_on_record_[group] < list.number)
      (void)ctx_.edits.submit(WriteVoters{{group, list.number, list.voters}});
    const std::vector<NodeId> next = next_voters(ctx_, list, now);
    if (next.empty() || leases.proposing()) continue;
    LeaseEffects effects;
    (void)leases.propose(next, now.mono, effects);
    carry_out(effects, group, now);
  }
}

/// Where no voters can be proposed the edit itself is refused, with why.
bool LeaseController::blocks(const Edit& edit) const {
  return makes_majority_service(edit, ctx_.catalog) && usable_voters() == 0 && first_voters(ctx_);
}

/// Of the group after the newest that is known here.
Founding& LeaseController::founding() {
  const uint64_t id =
      Founding::after(leases_.empty() ? Founding::kNoGroup : leases_.begin()->first);
  if (!founding_ || founding_->id() != id)
    founding_.emplace(id, ctx_.self(), ctx_.setup.boot, votes_kept_[id], ctx_.rng.split());
  return *founding_;
}

void LeaseController::begin_opening(Now now) {
  std::vector<NodeId> hosts;
  for (const NodeView& node : ctx_.work.nodes()) hosts.push_back(node.id);
  std::ranges::sort(hosts);
  LeaseEffects effects;
  founding().propose(std::move(hosts), *first_voters(ctx_), now.mono, effects);
  carry_out(effects, founding_->id(), now);
}

/// Lets what waited go on once there is a group, whoever founded it.
std::optional<Result<EditGate::Opened>> LeaseController::poll(Now now) {
  std::optional<Founded> founded;
  if (usable_voters() == 0) {
    LeaseEffects effects;
    founding().advance(now.mono, effects);
    carry_out(effects, founding_->id(), now);
    founded = founding_->founded();
    if (!founded && founding_->proposing()) return std::nullopt;
  }
  if (founded) return Opened{WriteVoters{{founded->group, 0, founded->voters}}};
  if (usable_voters() != 0) return Opened{};
  return Result<Opened>(fail(ErrorCode::kUnavailable,
                             "io.kith.failover=majority: more than half of the " +
                                 std::to_string(ctx_.work.nodes().size()) +
                                 " hosts have to agree on the first voters, and too few did in "
                                 "time; nothing was changed. See `kith status`, and try again"));
}

}  // namespace kith
