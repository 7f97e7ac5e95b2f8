#include "node/edits/edit_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/defects.h"
#include "base/json.h"
#include "gossip/seal.h"
#include "node/edits/drafts.h"
#include "node/edits/edit_ports.h"
#include "node/edits/restore_job.h"
#include "node/self_record.h"
#include "node/store/disk_queue.h"
#include "node/store/keys.h"
#include "node/store/replica.h"
#include "state/removed_node.h"

namespace kith {
namespace {

constexpr size_t kAskedForReceipts = 3;  // asked at once; one is enough
constexpr size_t kPingHeader = 64;       // bytes of a ping but for its rumors, at most

/// A rehearsed spec knows a network that is rehearsed before it only by name.
Edit with_network_ids(Edit edit, const Catalog& catalog) {
  std::string* json = nullptr;
  if (auto* create = std::get_if<CreateService>(&edit)) json = &create->spec_json;
  if (auto* update = std::get_if<UpdateService>(&edit)) json = &update->spec_json;
  if (json == nullptr) return edit;
  auto spec = Json::parse(*json, nullptr, false);
  if (!spec.contains("TaskTemplate") || !spec["TaskTemplate"].contains("Networks")) return edit;
  for (auto& ref : spec["TaskTemplate"]["Networks"])
    for (const auto& [name, network] : catalog.networks())
      if (ref.contains("Target") && ref["Target"] == name) ref["Target"] = network->id;
  *json = spec.dump();
  return edit;
}

/// Adds the mark that keeps a removed node out.
Drafted with_removal_mark(const Context& ctx, const NodeId& node, Drafted removal) {
  removal.with.push_back({removed_key(node),
                          false,
                          removal_mark(ctx.catalog.name_of(node), ctx.keys.ring().primary_id()),
                          {}});
  return removal;
}

/// A new node without `join` listens on the LAN for a moment before it acts alone. Edits wait for
/// that, since some would be refused meanwhile.
bool looks_for_cluster(const Context& ctx) {
  return !ctx.life.synced && ctx.life.tenure == Tenure::kHeld && !ctx.life.leaving &&
         ctx.setup.discovery && ctx.setup.seeds.empty() && ctx.catalog.roster().empty() &&
         ctx.now.mono - ctx.life.started < Lifecycle::kLonely;
}

/// A node lists itself before it has written its roster entry, and users may update what they see.
UpdateNode* update_of_unwritten_self(const Context& ctx, Edit& edit) {
  auto* update = std::get_if<UpdateNode>(&edit);
  if (update == nullptr || update->node != ctx.self()) return nullptr;
  const uint64_t unwritten = index_of(ctx.store.docs(), {});
  return update->expected_index == unwritten ? update : nullptr;
}

}  // namespace

uint64_t EditQueue::submit(Edit edit, Done done) {
  if (!done) return ask(std::move(edit), {});
  return ask(std::move(edit), [done = std::move(done)](const Result<std::string>& outcome) {
    done(outcome.has_value());
  });
}

uint64_t EditQueue::ask(Edit edit, Answered answered) {
  const size_t waiting = edits_.size() + awaiting_voters_.size();
  if (waiting >= kMaxQueuedEdits && !defective(Defect::kEditsWithoutLimit)) return 0;
  edits_.push_back({next_edit_, std::move(edit)});
  if (answered) own_[next_edit_] = std::move(answered);
  return next_edit_++;
}

void EditQueue::answer(uint64_t edit, Result<std::string> outcome) {
  if (const auto own = own_.extract(edit)) own.mapped()(outcome);
  ctx_.out.edits.push_back({edit, std::move(outcome)});
}

std::vector<Status> EditQueue::rehearse(const std::vector<Edit>& edits, Now now) {
  Catalog catalog = ctx_.catalog;
  DocStore docs = ctx_.store.docs();
  Drafting host = drafting(ctx_);
  const auto play = [&](const Edit& edit) -> Status {
    auto drafted =
        compatible(ctx_, draft(edit, catalog, docs, ctx_.work, host, now.wall, ctx_.rng), docs);
    if (!drafted) return fail(drafted.error());
    DocEffects effects;
    const auto put = docs.put(drafted->key, std::move(drafted->body), now, ctx_.self(), effects);
    if (!put) return fail(put.error());
    catalog.document_changed(docs, drafted->key);
    return {};
  };
  std::vector<Status> out;
  for (const Edit& edit : edits) {
    if (blocked(edit)) host.voters = 1;  // they would be made first
    if (const auto ingress = needs_ingress(edit, catalog)) (void)play(*ingress);
    out.push_back(play(with_network_ids(edit, catalog)));
  }
  return out;
}

void EditQueue::advance(Now now) {
  poll_gate(now);
  run_edits(now);
  received(receipts_.overdue(now.mono));
}

Instant EditQueue::next_deadline() const {
  if ((!edits_.empty() && !editing_ && !looks_for_cluster(ctx_)) || restore_due())
    return ctx_.now.mono;
  return std::min(receipts_.next_deadline(),
                  awaiting_voters_.empty() ? kNever : gate_->next_poll());
}

/// Other edits go on meanwhile.
void EditQueue::await_voters(PendingEdit pending, Now now) {
  if (std::exchange(pending.voters_first, true)) {
    const std::string why =
        ctx_.disk.fault().empty() ? "its voters are gone; try again" : ctx_.disk.fault();
    return answer(pending.id, fail(ErrorCode::kUnavailable,
                                   "the change could not be stored and was not applied: " + why));
  }
  awaiting_voters_.push_back(std::move(pending));
  if (awaiting_voters_.size() == 1) gate_->begin_opening(now);
}

void EditQueue::poll_gate(Now now) {
  if (awaiting_voters_.empty()) return;
  auto opened = gate_->poll(now);
  if (!opened) return;
  std::vector<PendingEdit> waited = std::exchange(awaiting_voters_, {});
  if (!*opened) {
    for (const PendingEdit& pending : waited) answer(pending.id, fail(opened->error()));
    return;
  }
  edits_.insert(edits_.begin(), std::make_move_iterator(waited.begin()),
                std::make_move_iterator(waited.end()));
  if (auto& first = (*opened)->first) edits_.push_front({0, std::move(*first)});
}

/// One edit at a time: it is drafted against all that came before it, written, and only then
/// merged, told and acknowledged. What the disk refused never was.
void EditQueue::run_edits(Now now) {
  if (restore_due()) continue_restore(now);
  while (!editing_ && !edits_.empty() && !looks_for_cluster(ctx_)) {
    PendingEdit pending = std::move(edits_.front());
    edits_.pop_front();
    if (const auto* keys = std::get_if<KeyEdit>(&pending.edit)) {
      edit_keys(pending.id, *keys, now);
      continue;
    }
    if (blocked(pending.edit)) {
      await_voters(std::move(pending), now);
      continue;
    }
    if (auto* restore = std::get_if<RestoreDocuments>(&pending.edit)) {
      begin_flight(
          {0, pending.id, {}, {}, {}, std::make_shared<RestoreJob>(ctx_, std::move(*restore))});
      continue_restore(now);
      continue;
    }
    // What has to come first; if that could not be made, this is refused.
    if (!std::exchange(pending.network_first, true)) {
      if (auto first = needs_ingress(pending.edit, ctx_.catalog)) {
        edits_.push_front(std::move(pending));
        pending = {0, std::move(*first), true};
      } else if (update_of_unwritten_self(ctx_, pending.edit) != nullptr &&
                 !ctx_.store.docs().find_any(roster_key(ctx_.self()))) {
        edits_.push_front(std::move(pending));
        pending = {0,
                   Enrol{ctx_.self(), ctx_.setup.name, ctx_.setup.address.text(),
                         ctx_.keys.ring().admission(ctx_.self())},
                   true};
      }
    }
    if (UpdateNode* update = update_of_unwritten_self(ctx_, pending.edit))
      if (const Document* entry = ctx_.store.docs().find(roster_key(ctx_.self()));
          entry != nullptr && entry->ancestors.empty())
        update->expected_index = version_index(entry->version);
    EditInFlight flight{0, pending.id, {}, {}, {}};
    StoreBatch batch;
    Result<Drafted> drafted = draft(pending.edit, ctx_.catalog, ctx_.store.docs(), ctx_.work,
                                    drafting(ctx_), now.wall, ctx_.rng);
    if (const auto* removal = std::get_if<RemoveNode>(&pending.edit);
        removal && drafted && ctx_.catalog.witness(removal->node) == nullptr)
      drafted = with_removal_mark(ctx_, removal->node, std::move(*drafted));
    const Status prepared = prepare(std::move(drafted), flight, batch, now);
    if (!prepared) {
      answer(pending.id, fail(prepared.error()));
      continue;
    }
    begin_flight(std::move(flight));
    commit(std::move(batch));
    if (defective(Defect::kEditBeforeDisk)) finish_edit({}, now);
  }
}

/// Adds the draft's documents to the edit and to its transaction.
Status EditQueue::prepare(Result<Drafted> drafted, EditInFlight& flight, StoreBatch& batch,
                          Now now) {
  drafted = compatible(ctx_, std::move(drafted), ctx_.store.docs());
  if (!drafted) return fail(drafted.error());
  for (Drafted& other : drafted->with)
    if (Status prepared = prepare(std::move(other), flight, batch, now); !prepared) return prepared;
  // One that yields is stamped right after what it is made from, whatever the clock says.
  DocStore scratch({.alone = ctx_.store.docs().is_alone()},
                   drafted->yields ? Stamp{} : ctx_.store.docs().last_stamp());
  const Now at = drafted->yields ? Now{now.mono, {}} : now;
  std::vector<Document> current;
  if (const auto document = ctx_.store.docs().find_any(drafted->key)) current.push_back(*document);
  scratch.restore(std::move(current), {}, ctx_.store.docs().horizon());
  DocEffects effects;
  const auto version = drafted->remove
                           ? scratch.remove(drafted->key, at, ctx_.self(), effects)
                           : scratch.put(drafted->key, drafted->body, at, ctx_.self(), effects);
  if (drafted->yields) effects.batch.last_stamp.reset();
  if (!version) return fail(version.error());
  flight.documents.push_back(*scratch.find_any(drafted->key));
  // Of the whole store, which the scratch knows nothing of.
  if (const Status room = ctx_.store.docs().has_room(flight.documents.back()); !room)
    return fail(room.error());
  if (drafted->record) {
    effects.batch.documents.push_back({drafted->record->key, encode(*drafted->record)});
    flight.documents.push_back(std::move(*drafted->record));
  }
  flight.result = drafted->result;
  batch.append(std::move(effects.batch));
  return {};
}

/// A ban removes the node in the same transaction.
void EditQueue::edit_keys(uint64_t edit, const KeyEdit& keys, Now now) {
  const bool ban = keys.what == KeyEdit::kBan;
  if (ban && keys.node == ctx_.self())
    return answer(
        edit,
        fail(ErrorCode::kConflict,
             "node " + ctx_.setup.name +
                 " cannot ban itself. Run the command on another node, or run `kith leave` here"));
  const bool removed = ctx_.store.was_removed(keys.node) && !ctx_.keys.banned(keys.node);
  if (ban && !ctx_.catalog.roster().contains(keys.node) && !removed)
    return answer(edit, fail(ErrorCode::kNotFound, "node " + keys.node.docker_id() + " not found"));
  auto ring = ctx_.peers->draft_ring(keys, now);
  if (!ring) return answer(edit, fail(ring.error()));
  EditInFlight flight{0, edit, {}, key_id_text(keys.key_id), std::move(*ring)};
  if (keys.fresh != ClusterKey{}) flight.result = key_id_text(keys.fresh.id());
  StoreBatch batch;
  const std::string key = roster_key(keys.node);
  if (const Document* document = ban ? ctx_.store.docs().find(key) : nullptr) {
    DocStore scratch({}, ctx_.store.docs().last_stamp());
    scratch.restore({*document}, {}, ctx_.store.docs().horizon());
    DocEffects effects;
    if (const auto gone = scratch.remove(key, now, ctx_.self(), effects); !gone)
      return answer(edit, fail(gone.error()));
    flight.documents.push_back(*scratch.find_any(key));
    batch = std::move(effects.batch);
  }
  batch.meta[std::string(kRingMeta)] = flight.ring->encode();
  begin_flight(std::move(flight));
  commit(std::move(batch));
}

void EditQueue::continue_restore(Now now) {
  const std::shared_ptr<RestoreJob> job = editing_->restore;
  if (!job->planning()) {
    auto last = job->merge_slice(now);
    if (!last) return;
    editing_->documents = std::move(*last);
    return finish_edit({}, now);
  }
  const auto end = [&](Result<std::string> outcome) {
    answer(end_flight().edit, std::move(outcome));
  };
  const Result<bool> planned = job->plan_slice(now);
  if (!planned) return end(fail(planned.error()));
  if (!*planned) return;

  editing_->result = text_of(job->steps());
  if (job->dry_run()) return end(editing_->result);
  if (const std::string conflicts = conflicts_in(job->steps()); !conflicts.empty())
    return end(fail(ErrorCode::kConflict, conflicts));
  if (!job->writes()) return end(editing_->result);
  commit(job->take_batch());
}

void EditQueue::begin_flight(EditInFlight flight) {
  ctx_.disk.hold(flight.ring || !defective(Defect::kFlushBehindEdit));
  editing_ = std::move(flight);
}

EditQueue::EditInFlight EditQueue::end_flight() {
  ctx_.disk.hold(false);
  return *std::exchange(editing_, std::nullopt);
}

void EditQueue::commit(StoreBatch batch) {
  editing_->persist =
      ctx_.disk.commit(std::move(batch), [this](uint64_t persist, const Status& status, Now now) {
        if (!editing_ || editing_->persist != persist) return;
        editing_->persist = 0;
        if (status && editing_->restore)
          continue_restore(now);
        else
          finish_edit(status, now);
      });
}

void EditQueue::finish_edit(const Status& status, Now now) {
  EditInFlight flight = end_flight();
  if (!status) {
    ctx_.disk.set_fault(status.error().message);
    answer(flight.edit,
           fail(ErrorCode::kUnavailable,
                "the change could not be stored and was not applied: " + ctx_.disk.fault()));
    return;
  }
  ctx_.disk.set_fault({});
  if (flight.ring) {
    ctx_.peers->ring_committed(*flight.ring, now);
    ctx_.self_record.publish(now);
  }
  std::vector<DocNews> told;
  ctx_.store.change_documents(now, [&](DocStore& docs, DocEffects& effects) {
    for (Document& document : flight.documents) docs.merge(std::move(document), now, effects);
    told = effects.news;
  });
  const bool own = own_.contains(flight.edit) || flight.edit == 0;
  if (own || flight.ring || ctx_.members.peers().empty()) {
    answer(flight.edit, flight.result);
  } else {
    await_receipt(flight.edit, std::move(flight.result), told, now);
  }
  ctx_.disk.flush(now);  // before the next edit: it waits while there is one
}

/// Tells some peers by pings, whose acks say that it was heard; what is too large for that they
/// fetch.
void EditQueue::await_receipt(uint64_t edit, std::string result,
                              const std::vector<DocNews>& documents, Now now) {
  Receipts::Waiting waiting{edit, std::move(result), ctx_.rng.next() | 1, {}};
  Message message{Ping{waiting.nonce}, 0, {}};
  size_t left = kMaxPlain - kPingHeader;
  for (const DocNews& news : documents) {
    Rumor rumor = RecordRumor{news.key, news.envelope};
    if (streams_only(news.envelope) || encode(rumor).size() > left) {
      rumor = OfferRumor{news.key, news.version};
      // The rest of a great many spreads as everything does.
      if (encode(rumor).size() > left) break;
      waiting.fetched.insert(news.key);
    }
    left -= encode(rumor).size();
    message.rumors.push_back(std::move(rumor));
  }
  std::vector<Peer> peers = ctx_.members.peers();
  ctx_.rng.shuffle(std::span(peers));
  if (peers.size() > kAskedForReceipts) peers.resize(kAskedForReceipts);
  receipts_.await(std::move(waiting), now.mono);
  for (const Peer& peer : peers) ctx_.peers->send(peer.id, peer.address, message, now);
}

void EditQueue::received(std::vector<Receipts::Waiting> edits) {
  for (Receipts::Waiting& edit : edits) answer(edit.edit, std::move(edit.result));
}

}  // namespace kith
