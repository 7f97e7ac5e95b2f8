// Node: documents, records, edits, and the disk.

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "engine/volume_retention.h"
#include "node/edits/edit_ports.h"
#include "node/node.h"

namespace kith {
namespace {

constexpr Duration kSaveRetry = std::chrono::seconds(5);
constexpr Duration kEnrolPause = std::chrono::seconds(5);
constexpr Duration kHomesPause = std::chrono::seconds(5);
constexpr Duration kClaimRetry = std::chrono::seconds(5);
constexpr size_t kAskedForReceipts = 3;  // asked at once; one is enough
constexpr size_t kPingHeader = 64;       // bytes of a ping but for its rumors, at most

}  // namespace

void Node::document_changed(const std::string& key, Now now) {
  dirty_ = true;
  compatibility_.stored(key);
  if (const Document* stored = setup_.watcher ? docs_.find_any(key) : nullptr)
    setup_.watcher->document_stored(*stored);
  if (key.starts_with("claim/") || key.starts_with("roster/")) claims_dirty_ = true;
  if (key.starts_with(kNetworkPrefix)) networks_dirty_ = true;
  if (const std::string_view name = service_of_rollout(key); !name.empty())
    return rollout_changed(key, std::string(name), now);
  const auto was_about = catalog_.subject_of(key);
  const auto node = node_of_roster_key(key);
  const auto before = node ? catalog_.roster().find(*node) : catalog_.roster().end();
  const std::optional<std::string> was =
      before == catalog_.roster().end() ? std::nullopt : std::optional(before->second.name);
  const auto service_before =
      was_about && was_about->type == "service" ? catalog_.services().at(was_about->name) : nullptr;
  catalog_.document_changed(docs_, key);
  voters_changed(key, now);
  if (key.starts_with(kNetworkPrefix)) name_the_adopted();
  if (was && !catalog_.roster().contains(*node)) removed(*node, *was, now);
  if (catalog_.unreadable().contains(key))
    return note("cluster", "unreadable", {}, key, compatibility_.unreadable_warning(key), now);
  const auto is_about = catalog_.subject_of(key);
  if (!was_about && !is_about) return;
  const Catalog::Subject& about = is_about ? *is_about : *was_about;
  if (about.type == "service" && setup_.has_engine)
    if (auto command =
            volume_retention(about.name, service_before.get(), catalog_.services(), docs_))
      out_.commands.push_back(std::move(*command));
  const char* verb = !was_about ? "create" : is_about ? "update" : "remove";
  note(about.type, verb, about.id, about.name, about.type + " " + about.name + " " + verb + "d",
       now);
}

/// It is not in the roster any more.
void Node::removed(const NodeId& node, const std::string& name, Now now) {
  note("node", "remove", node.docker_id(), name, "node " + name + " removed", now);
  const Member* member = swim_.find(node);
  if (node == self() || (member != nullptr && member->present())) return;
  swim_.forget(node);
  compatibility_.forget(node);
  guard_.forget(node.short_id());
  disseminator_.invalidate(node);
  unsaved_.meta[std::string(kAliveMeta) + node.hex()] = {};
  ObservedEffects effects;
  observed_.drop_node(node, effects);
  apply(effects, now);
}

void Node::apply(DocEffects& effects, Now now) {
  unsaved_.append(std::move(effects.batch));
  effects.batch = {};
  tell(effects, now);
  for (const std::string& key : effects.changed) document_changed(key, now);
}

void Node::apply(const ObservedEffects& effects, Now now) {
  tell(effects, now);
  if (!others_known_ && !effects.news.empty()) dirty_ = true;  // a tombstone may be what it lacked
  for (const ObservedChange& change : effects.changed) {
    dirty_ = true;
    const auto before = catalog_.task(change.node, change.key);
    catalog_.observed_changed(observed_, change.node, change.key);
    if (const auto after = catalog_.task(change.node, change.key)) {
      if (setup_.watcher && !before) setup_.watcher->task_heard(*after);
      note_task(before.get(), *after, now);
      continue;
    }
    if (change.key != node_info_key(change.node)) continue;
    const NodeInfo* info = catalog_.info(change.node);
    if (info != nullptr && change.node != self())
      compatibility_.learn(change.node, {info->name, info->capabilities, {}}, now.mono);
    if (info != nullptr && info->ring != 0 && info->ring != keys_.digest()) keys_differ_ = true;
    if (info == nullptr || info->inventory_epoch == 0) continue;
    Superseding& waits = inventories_[change.node];
    if (waits.epoch != info->inventory_epoch)
      waits = {info->inventory_epoch, now.mono + kInventoryGrace, now.mono + kInventoryLimit};
    supersede_at_ = std::min(supersede_at_, waits.due);
  }
}

/// Voids what nodes said before their last start, once they have said all of it anew.
void Node::supersede(Now now) {
  if (now.mono < supersede_at_) return;
  supersede_at_ = kNever;
  for (auto at = inventories_.begin(); at != inventories_.end();) {
    if (at->second.due > now.mono) {
      supersede_at_ = std::min(supersede_at_, at->second.due);
      ++at;
      continue;
    }
    const NodeId node = at->first;
    const NodeInfo* info = catalog_.info(node);
    if (info != nullptr && info->inventory_epoch != 0 && !inventory_here(*info) &&
        now.mono < at->second.at_last) {
      sync_wanted_.insert(node);
      at->second.due = now.mono + kInventoryGrace;
      supersede_at_ = std::min(supersede_at_, at->second.due);
      ++at;
      continue;
    }
    at = inventories_.erase(at);
    if (info == nullptr || info->inventory_epoch == 0) continue;
    ObservedEffects superseded;
    observed_.set_inventory(node, info->inventory_epoch, superseded);
    apply(superseded, now);
  }
}

uint64_t Node::edit(Edit edit) {
  const size_t waiting = edits_.size() + awaiting_voters_.size();
  if (waiting >= kMaxQueuedEdits && !defective(Defect::kEditsWithoutLimit)) return 0;
  edits_.push_back({next_edit_, std::move(edit)});
  return next_edit_++;
}

void Node::answer(uint64_t edit, Result<std::string> outcome) {
  if (edit == enrolling_) enrolling_ = 0;
  if (edit == writing_homes_) writing_homes_ = 0;
  if (edit != 0 && edit == claiming_) {
    claiming_ = 0;
    claims_dirty_ = true;
    if (!outcome) claim_not_before_ = now_.mono + kClaimRetry;
  }
  out_.edits.push_back({edit, std::move(outcome)});
}

/// One edit at a time: it is drafted against all that came before it, written, and only then
/// merged, told and acknowledged. What the disk refused never was.
void Node::run_edits(Now now) {
  if (restore_due()) continue_restore(now);
  while (!editing_ && !edits_.empty()) {
    PendingEdit pending = std::move(edits_.front());
    edits_.pop_front();
    if (const auto* keys = std::get_if<KeyEdit>(&pending.edit)) {
      edit_keys(pending.id, *keys, now);
      continue;
    }
    if (needs_voters(pending.edit)) {
      await_voters(std::move(pending), now);
      continue;
    }
    if (auto* restore = std::get_if<RestoreDocuments>(&pending.edit)) {
      begin_restore(pending.id, std::move(*restore), now);
      continue;
    }
    // What has to come first; if that could not be made, this is refused.
    if (!std::exchange(pending.network_first, true)) {
      if (auto first = needs_ingress(pending.edit, catalog_)) {
        edits_.push_front(std::move(pending));
        pending = {0, std::move(*first), true};
      }
    }
    auto drafted =
        compatible(draft(pending.edit, catalog_, docs_, work_, drafting(), now.wall, rng_), docs_);
    if (!drafted) {
      answer(pending.id, fail(drafted.error()));
      continue;
    }
    // One that yields is stamped right after what it is made from, whatever the clock says.
    DocStore scratch({}, drafted->yields ? Stamp{} : docs_.last_stamp());
    const Now at = drafted->yields ? Now{now.mono, {}} : now;
    std::vector<Document> current;
    if (const Document* document = docs_.find_any(drafted->key)) current.push_back(*document);
    scratch.restore(std::move(current), {}, docs_.horizon());
    DocEffects effects;
    const auto version = drafted->remove
                             ? scratch.remove(drafted->key, at, self(), effects)
                             : scratch.put(drafted->key, drafted->body, at, self(), effects);
    if (drafted->yields) effects.batch.last_stamp.reset();
    if (!version) {
      answer(pending.id, fail(version.error()));
      continue;
    }
    EditInFlight flight{next_persist_++, pending.id, {}, drafted->result, {}};
    flight.documents.push_back(*scratch.find_any(drafted->key));
    // Of the whole store, which the scratch knows nothing of.
    if (const Status room = docs_.has_room(flight.documents.back()); !room) {
      answer(pending.id, fail(room.error()));
      continue;
    }
    if (drafted->record) {
      effects.batch.documents.push_back({drafted->record->key, encode(*drafted->record)});
      flight.documents.push_back(std::move(*drafted->record));
    }
    out_.persists.push_back({flight.persist, std::move(effects.batch)});
    editing_ = std::move(flight);
    if (defective(Defect::kEditBeforeDisk)) finish_edit({}, now);
  }
}

/// A ban removes the node in the same transaction.
void Node::edit_keys(uint64_t edit, const KeyEdit& keys, Now now) {
  const bool ban = keys.what == KeyEdit::kBan;
  if (ban && keys.node == self())
    return answer(edit, fail(ErrorCode::kConflict,
                             "node " + setup_.name +
                                 " cannot ban itself: ask another node to, or `kith leave` here"));
  if (ban && !catalog_.roster().contains(keys.node))
    return answer(edit, fail(ErrorCode::kNotFound, "node " + keys.node.docker_id() + " not found"));
  auto ring = draft_ring(keys, now);
  if (!ring) return answer(edit, fail(ring.error()));
  EditInFlight flight{next_persist_++, edit, {}, key_id_text(keys.key_id), std::move(*ring)};
  if (keys.fresh != ClusterKey{}) flight.result = key_id_text(keys.fresh.id());
  StoreBatch batch;
  const std::string key = roster_key(keys.node);
  if (const Document* document = ban ? docs_.find(key) : nullptr) {
    DocStore scratch({}, docs_.last_stamp());
    scratch.restore({*document}, {}, docs_.horizon());
    DocEffects effects;
    if (const auto gone = scratch.remove(key, now, self(), effects); !gone)
      return answer(edit, fail(gone.error()));
    flight.documents.push_back(*scratch.find_any(key));
    batch = std::move(effects.batch);
  }
  batch.meta[std::string(kRingMeta)] = flight.ring->encode();
  out_.persists.push_back({flight.persist, std::move(batch)});
  editing_ = std::move(flight);
}

void Node::finish_edit(const Status& status, Now now) {
  EditInFlight flight = std::move(*editing_);
  editing_.reset();
  if (!status) {
    disk_fault_ = status.error().message;
    answer(flight.edit,
           fail(ErrorCode::kUnavailable, "not stored, nothing was changed: " + disk_fault_));
    return;
  }
  disk_fault_.clear();
  if (flight.ring) {
    keys_.set_stored(*flight.ring);
    SharedRing ring = keys_.ring();
    const bool unsaved = keys_.unsaved;
    if (ring.merge(*flight.ring)) adopt(std::move(ring), now);
    // Unless another's came in meanwhile, it is on disk as it is.
    keys_.unsaved = unsaved || keys_.ring() != keys_.stored();
    publish_info(now);
  }
  DocEffects effects;
  for (Document& document : flight.documents) docs_.merge(std::move(document), now, effects);
  const std::vector<DocNews> told = effects.news;
  apply(effects, now);
  const bool own = flight.edit == enrolling_ || flight.edit == writing_homes_ ||
                   flight.edit == claiming_ || flight.edit == 0;
  if (own || flight.ring || swim_.peers().empty()) {
    answer(flight.edit, flight.result);
  } else {
    await_receipt(flight.edit, std::move(flight.result), told, now);
  }
  flush_disk(now);  // before the next edit: it waits while there is one
}

/// Tells some peers by pings, whose acks say that it was heard; what is too large for that they
/// fetch.
void Node::await_receipt(uint64_t edit, std::string result, const std::vector<DocNews>& documents,
                         Now now) {
  Receipts::Waiting waiting{edit, std::move(result), rng_.next() | 1, {}};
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
  std::vector<Peer> peers = swim_.peers();
  rng_.shuffle(std::span(peers));
  if (peers.size() > kAskedForReceipts) peers.resize(kAskedForReceipts);
  receipts_.await(std::move(waiting), now.mono);
  for (const Peer& peer : peers) send(peer.id, peer.address, message, now);
}

void Node::received(std::vector<Receipts::Waiting> edits) {
  for (Receipts::Waiting& edit : edits) answer(edit.edit, std::move(edit.result));
}

void Node::written(uint64_t persist, const Status& status, Now now, NodeEffects& out) {
  now_ = now;
  if (lease_written(persist, status, now)) {
    // What waited for it was sent, or never will be.
  } else if (editing_ && editing_->persist == persist) {
    editing_->persist = 0;
    if (status && editing_->restore)
      continue_restore(now);
    else
      finish_edit(status, now);
  } else if (persist == saving_) {
    saving_ = 0;
    const auto ring = std::exchange(ring_being_saved_, std::nullopt);
    if (status) {
      disk_fault_.clear();
      if (ring) {
        keys_.set_stored(*ring);
        publish_info(now);
      }
    } else {  // keep it for the next try, what came since on top
      being_saved_.meta.erase(std::string(kRingMeta));
      keys_.unsaved = keys_.unsaved || ring.has_value();
      disk_fault_ = status.error().message;
      StoreBatch later = std::exchange(unsaved_, std::move(being_saved_));
      unsaved_.append(std::move(later));
      save_not_before_ = now.mono + kSaveRetry;
    }
    being_saved_ = {};
  }
  drain(out);
}

/// Not behind an edit under way: what was merged meanwhile may be older than it, and would take its
/// place on disk after it was acknowledged. Nor may an edit's ring be written over.
bool Node::anything_to_save() const {
  if (editing_ && (editing_->ring || !defective(Defect::kFlushBehindEdit))) return false;
  return !unsaved_.empty() || keys_.unsaved;
}

void Node::flush_disk(Now now) {
  if (saving_ != 0 || !anything_to_save() || now.mono < save_not_before_) return;
  saving_ = next_persist_++;
  being_saved_ = std::exchange(unsaved_, {});
  if (keys_.unsaved) {
    ring_being_saved_ = keys_.ring();
    being_saved_.meta[std::string(kRingMeta)] = ring_being_saved_->encode();
    keys_.unsaved = false;
  }
  out_.persists.push_back({saving_, being_saved_});
}

/// Sees to one's own entry in the roster, once it is known what the others know.
void Node::enrol(Now now) {
  if (!synced_ || leaving_ || enrolling_ != 0 || now.mono < enrol_not_before_) return;
  if (enrolled_ && !dirty_) return;
  const auto at = catalog_.roster().find(self());
  const std::string address = setup_.address.text();
  const SharedRing& ring = keys_.ring();
  const bool shown = ring.listed(self()) || (at != catalog_.roster().end() &&
                                             at->second.admission.key == ring.primary_id());
  enrolled_ = at != catalog_.roster().end() && at->second.name == setup_.name &&
              at->second.address == address && shown;
  if (enrolled_) return;
  Enrol entry{self(), setup_.name, address, {}};
  if (!shown) entry.admission = ring.admission(self());
  enrolling_ = edit(std::move(entry));
  enrol_not_before_ = now.mono + kEnrolPause;
}

/// Pinned slots that run here without a home get one.
void Node::write_homes(Now now) {
  if (homes_to_write_.empty() || !synced_ || leaving_ || writing_homes_ != 0 ||
      now.mono < homes_not_before_)
    return;
  writing_homes_ = edit(WriteHomes{homes_to_write_});
  homes_not_before_ = now.mono + kHomesPause;
}

}  // namespace kith
