#include "node/storage/storage_memory.h"

#include <algorithm>
#include <utility>

#include "failover/policy.h"
#include "node/edits/edit_queue.h"
#include "node/self_record.h"
#include "node/storage/data_paths.h"
#include "node/store/listed_volumes.h"
#include "node/store/storage_view.h"
#include "state/protection.h"

namespace kith {
namespace {

using Kind = StorageItem::Kind;

constexpr Duration kWritePause = std::chrono::milliseconds(500);
constexpr Duration kWriteRetry = std::chrono::seconds(5);
/// So many fit into a document that has nothing else.
constexpr size_t kMaxAnonymousUses = 800;

/// A host's list of volumes has neither folders nor the anonymous volumes that a service adopted.
bool unlisted(const StorageItem& item) {
  constexpr size_t kEngineName = 64;
  return item.kind == Kind::kPath || item.name.starts_with("kith-volume-") ||
         (item.name.size() == kEngineName && from_hex(item.name).has_value());
}

/// Drops what matters least until the document fits: volumes that no service names or has used.
void fit(StorageDoc& doc, const std::set<StorageItem>& named) {
  size_t size = to_json(doc).size();
  for (const bool used_too : {false, true})
    for (auto at = doc.items.begin(); at != doc.items.end() && size > kMaxStorageDoc;) {
      if (named.contains(at->first) || (at->second.used != 0 && !used_too)) {
        ++at;
        continue;
      }
      size -= std::min(size, at->first.name.size() + sizeof(R"("":{})"));
      doc.truncated = true;
      at = doc.items.erase(at);
    }
  // Services alone name too much. A running task still tells where its slot lives.
  for (; to_json(doc).size() > kMaxStorageDoc + 100; doc.truncated = true) {
    if (doc.started.size() > doc.items.size())
      doc.started.erase(
          std::next(doc.started.begin(), static_cast<ptrdiff_t>(doc.started.size() / 2)),
          doc.started.end());
    else
      doc.items.erase(std::next(doc.items.begin(), static_cast<ptrdiff_t>(doc.items.size() / 2)),
                      doc.items.end());
  }
}

}  // namespace

const StorageDoc* StorageMemory::written() const {
  const auto at = ctx_.catalog.storage().find(ctx_.self());
  return at == ctx_.catalog.storage().end() ? nullptr : at->second.get();
}

const StorageDoc::Kept* StorageMemory::kept(const StorageItem& item) const {
  return written() == nullptr ? nullptr : written()->find(item);
}

bool StorageMemory::truncated() const {
  return written() != nullptr && written()->truncated;
}

void StorageMemory::volumes_listed(std::map<std::string, Presence> volumes) {
  volumes_ = std::move(volumes);
  dirty_ = true;
}

/// Hosts that each write their own copy would otherwise raise the count in turns for ever.
uint64_t StorageMemory::next_use(const StorageItem& item, bool sole_writer,
                                 const std::set<NodeId>& of_others) const {
  const uint64_t own = kept(item) == nullptr ? 0 : kept(item)->used;
  uint64_t others = 0;
  if (sole_writer)
    for (const auto& [node, doc] : ctx_.catalog.storage())
      if (const StorageDoc::Kept* theirs = doc->find(item);
          theirs != nullptr && node != ctx_.self() && !of_others.contains(node))
        others = std::max(others, theirs->used);
  return std::max(own, others + 1);
}

void StorageMemory::task_runs(const ServiceDoc& service, uint32_t slot) {
  const auto moves = service.storage.moves.find(slot);
  const bool moved = moves != service.storage.moves.end();
  const auto home = service.homes.find(slot);
  // A task that is being moved away or stopped must not count as the start that ends the move.
  const bool sent_here = moved && home != service.homes.end() && home->second == ctx_.self() &&
                         service.spec.replicas != 0;
  if (slot != 0 && (is_pinned(service.spec) || sent_here))
    marks_.started[started_key(service.id, slot)] = sent_here ? moves->second + 1 : 1;
  // It is data again when its exclusion or the protection ends.
  const auto excluded = [coverage = coverage_of(service.spec.labels)](const StorageNeed& need) {
    return coverage && need.writes &&
           coverage->role_of(need.item.name, true) == MountRole::kExcluded;
  };
  if (const auto needs = ctx_.catalog.storage_needs().find(service.name);
      needs != ctx_.catalog.storage_needs().end())
    for (const StorageNeed* need : needs->second->on(ctx_.self()))
      if ((need->data || excluded(*need)) && (need->slot == 0 || need->slot == slot)) {
        const ServiceStorage& storage = *ctx_.work.storage().find(service.name);
        const auto others = storage.of_others.find(need->item);
        marks_.used[need->item] =
            next_use(need->item, need->host.none() && (need->slot != 0 || !storage.own_copies),
                     others == storage.of_others.end() ? std::set<NodeId>{} : others->second);
      }
  dirty_ = true;
}

void StorageMemory::has_newest(const StorageItem& item) {
  const uint64_t use = next_use(item, true);
  if (kept(item) != nullptr && kept(item)->used == use) return;
  marks_.used[item] = use;
  dirty_ = true;
}

void StorageMemory::service_removed(const std::string& id) {
  removed_.insert(id);
  dirty_ = true;
}

/// A service that is unreadable, or overwritten by a namesake, can return to its volumes.
void StorageMemory::keep_anonymous_of_absent(StorageDoc& doc) const {
  if (written() == nullptr) return;
  for (const auto& [key, count] : written()->anonymous) {
    if (doc.anonymous.contains(key) || doc.anonymous.size() >= kMaxAnonymousUses) continue;
    const std::string id = key.substr(0, key.find('.'));
    const auto has_id = [&](const auto& service) { return service.second->id == id; };
    if (removed_.contains(id) || std::ranges::any_of(ctx_.catalog.services(), has_id)) continue;
    doc.anonymous[key] = count;
    if (written()->anonymous_written.contains(key))
      doc.anonymous_written[key] = written()->anonymous_written.at(key);
  }
}

/// A duplicate does not count, since it may be the one that stops.
void StorageMemory::add_anonymous(StorageDoc& doc) const {
  const VolumeHosts& hosts = ctx_.work.volume_hosts();
  const auto& services = ctx_.catalog.services();
  for (const auto& [slot, use] : hosts.last_uses()) {
    if (!services.contains(slot.service)) continue;
    const ServiceDoc& service = *services.at(slot.service);
    const std::string key = started_key(service.id, slot.index);
    if (use.node.none() && written() != nullptr && written()->anonymous_ended.contains(key))
      doc.anonymous_ended[key] = use.count;
    if (use.node != ctx_.self()) continue;
    // The slot has gone on elsewhere, perhaps on a host that counts no use.
    const TaskRecord* task = sole_task(service, slot.index, ctx_.catalog, ctx_.work);
    if (task == nullptr || task->node == ctx_.self()) doc.anonymous[key] = use.count;
  }
  for (const SlotTarget* target : ctx_.work.mine()) {
    const SlotKey& slot = target->slot;
    const auto service = services.find(slot.service);
    if (service == services.end() || service->second->spec.mode != ServiceMode::kReplicated)
      continue;
    const TaskRecord* task = sole_task(*service->second, slot.index, ctx_.catalog, ctx_.work);
    if (task == nullptr || task->node != ctx_.self()) continue;
    const std::string key = started_key(task->service_id, slot.index);
    const VolumeHosts::Use last = hosts.last_use(slot);
    if (!anonymous_data_paths(*task, service->second->spec).empty()) {
      if (doc.anonymous.size() < kMaxAnonymousUses) doc.anonymous.try_emplace(key, last.count + 1);
      continue;
    }
    doc.anonymous.erase(key);
    // A host that is gone for good never drops its count.
    if (!last.node.none() && ctx_.work.hidden(last.node)) doc.anonymous_ended[key] = last.count + 1;
  }
  for (const auto& [key, count] : doc.anonymous)
    if (const auto found = writes_.written(key)) doc.anonymous_written[key] = *found;
  keep_anonymous_of_absent(doc);
}

void StorageMemory::follow_tasks() {
  if (dirty_) return;
  StorageDoc now;
  add_anonymous(now);
  const StorageDoc none;
  const StorageDoc& before = written() != nullptr ? *written() : none;
  dirty_ = now.anonymous != before.anonymous || now.anonymous_written != before.anonymous_written ||
           now.anonymous_ended != before.anonymous_ended;
}

void StorageMemory::add_named(const StorageItem& item, StorageDoc& doc) const {
  const StorageDoc::Kept* before = kept(item);
  StorageDoc::Kept now = before != nullptr ? *before : StorageDoc::Kept{Presence::kMissing};
  const auto mark = marks_.used.find(item);
  if (mark != marks_.used.end()) now.used = std::max(now.used, mark->second);
  const auto facts = facts_.find(item);
  const Presence found = facts == facts_.end() ? Presence::kUnknown : facts->second.presence;
  // An empty volume in the place of lost data is the first step of a restore, not the data.
  const bool lost =
      found == Presence::kEmpty && now.presence == Presence::kMissing && now.used != 0;
  // Nor are the files under the mount point of a share that a task has used.
  const bool unshared = found == Presence::kData && now.presence == Presence::kShared &&
                        now.used != 0 && facts->second.mount != now.mount;
  if (found >= Presence::kMissing &&
      (mark != marks_.used.end() || (!lost && !unshared && !unmounted(facts->second, before)))) {
    // A task has just created it, and the host has yet to look again.
    now.presence =
        found == Presence::kMissing && mark != marks_.used.end() ? Presence::kEmpty : found;
    now.mount = facts->second.mount;
  } else if (before == nullptr && mark != marks_.used.end()) {
    now.presence = Presence::kEmpty;
  } else if (before == nullptr) {
    return;
  }
  // Data that is gone stays on record for as long as a service needs it.
  if (now.presence != Presence::kMissing || now.used != 0) doc.items[item] = std::move(now);
}

StorageDoc StorageMemory::wanted() const {
  StorageDoc doc{ctx_.self(), ctx_.setup.name, {}, marks_.started};
  add_anonymous(doc);
  for (const auto& [name, presence] : *volumes_) {
    const StorageItem item{Kind::kVolume, name};
    const StorageDoc::Kept* before = kept(item);
    doc.items[item] = {presence, before == nullptr ? 0 : before->used};
  }
  std::set<StorageItem> named;
  for (const auto& [name, needs] : ctx_.catalog.storage_needs())
    for (const StorageNeed* need : needs->on(ctx_.self()))
      if (need->item.kind != Kind::kNetwork && (!need->system || facts_.contains(need->item)))
        named.insert(need->item);
  for (const StorageItem& item : named) add_named(item, doc);
  if (const StorageDoc* before = written()) {
    for (const auto& [item, was] : before->items)
      if (unlisted(item) && was.used != 0 && was.presence != Presence::kMissing)
        doc.items.try_emplace(item, was);
    std::set<std::string_view> ids;
    for (const auto& [name, service] : ctx_.catalog.services()) ids.insert(service->id);
    for (const auto& [key, count] : before->started)
      if (ids.contains(std::string_view(key).substr(0, key.find('.'))))
        doc.started[key] = std::max(doc.started[key], count);
  }
  // A task whose service was removed right after it ran.
  for (const auto& [item, used] : marks_.used)
    if (const auto at = doc.items.find(item); at != doc.items.end() || item.kind == Kind::kPath)
      doc.items[item].used = std::max(doc.items[item].used, used);
  fit(doc, named);
  return doc;
}

void StorageMemory::advance(Now now) {
  if (now.mono < next_deadline()) return;
  dirty_ = false;
  StorageDoc doc = wanted();
  const bool unchanged = written() != nullptr
                             ? *written() == doc
                             : doc.items.empty() && doc.started.empty() && doc.anonymous.empty() &&
                                   doc.anonymous_ended.empty();
  Marks marks = std::exchange(marks_, {});
  if (unchanged) return removed_.clear();
  not_before_ = now.mono + kWriteRetry;
  const auto failed = [this, marks]() mutable {
    marks_.used.merge(marks.used);
    marks_.started.merge(marks.started);
  };
  writing_ = 0 != ctx_.edits.submit(WriteStorage{std::move(doc)},
                                    [this, restore = failed](bool made) mutable {
                                      writing_ = false;
                                      dirty_ = true;
                                      if (made)
                                        not_before_ = ctx_.now.mono + kWritePause;
                                      else
                                        restore();
                                    });
  if (writing_) return;
  marks_ = std::move(marks);
  dirty_ = true;
}

Instant StorageMemory::next_deadline() const {
  const bool able = volumes_ && ctx_.life.synced && !ctx_.life.leaving &&
                    ctx_.catalog.roster().contains(ctx_.self());
  return dirty_ && able && !writing_ ? not_before_ : kNever;
}

}  // namespace kith
