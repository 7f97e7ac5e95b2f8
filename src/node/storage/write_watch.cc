#include "node/storage/write_watch.h"

#include <algorithm>
#include <utility>

#include "failover/policy.h"
#include "node/engine_state.h"
#include "node/storage/data_paths.h"
#include "node/store/listed_volumes.h"
#include "node/store/work.h"

namespace kith {

void WriteWatch::follow_tasks() {
  const auto watched_before = std::exchange(watched_, {});
  const auto known_before = std::exchange(written_, {});
  for (const auto& [slot, use] : ctx_.work.volume_hosts().last_uses()) {
    const auto service = ctx_.catalog.services().find(slot.service);
    if (service == ctx_.catalog.services().end() || slot.index != 1) continue;
    const ServiceDoc& doc = *service->second;
    const std::string key = started_key(doc.id, 1);
    if (const auto known = known_before.find(key); known != known_before.end())
      written_.insert(*known);
    if (use.written == true) written_[key] = true;
    const TaskRecord* task = sole_task(doc, 1, ctx_.catalog, ctx_.work);
    if (task == nullptr || task->node != ctx_.self() || written(key) == true ||
        doc.spec.replicas != 1 || !keeps_anonymous_volumes(doc.spec))
      continue;
    Watched watched{{}, task->since};
    for (const std::string& path : anonymous_data_paths(*task, doc.spec))
      if (const auto name = task->anonymous_names.find(path); name != task->anonymous_names.end())
        watched.volumes.push_back({StorageItem::Kind::kVolume, name->second});
      else
        written_[key] = true;  // nothing can look into it
    if (written(key) == true || watched.volumes.empty()) continue;
    if (!watched_before.contains(key)) next_look_ = newest_since_ = ctx_.now.mono;
    watched_[key] = std::move(watched);
  }
}

Instant WriteWatch::next_deadline() const {
  return watched_.empty() || asked_ || !ctx_.engine.up() ? kNever : next_look_;
}

void WriteWatch::look(uint64_t probe) {
  StorageQuestion question{.items = {}, .measure = true};
  for (const auto& [key, watched] : watched_)
    question.items.insert(question.items.end(), watched.volumes.begin(), watched.volumes.end());
  ctx_.out.commands.emplace_back(ProbeStorage{probe, std::move(question)});
  asked_ = {probe, ctx_.now.mono, watched_};
}

bool WriteWatch::take_answer(const StorageFound& found) {
  if (!asked_ || asked_->probe != found.id) return false;
  const Asked asked = *std::exchange(asked_, std::nullopt);
  const Instant now = ctx_.now.mono;
  if (newest_since_ <= asked.at)
    next_look_ =
        now + std::max(kInterval, std::min(50 * (now - asked.at), (now - newest_since_) / 10));
  if (!found.answer) return true;
  for (const auto& [key, watched] : asked.slots) {
    bool seen = true;
    bool changed = written(key) == true;
    for (const StorageItem& volume : watched.volumes) {
      const auto at = found.answer->items.find(volume);
      const StorageFacts facts = at == found.answer->items.end() ? StorageFacts{} : at->second;
      seen = seen && facts.bytes >= 0 && !facts.partial;
      changed = changed || facts.written || facts.changed > watched.started;
    }
    if (changed) watched_.erase(key);
    if (changed || seen)
      written_[key] = changed;
    else
      written_.erase(key);
  }
  return true;
}

std::optional<bool> WriteWatch::written(const std::string& key) const {
  const auto at = written_.find(key);
  return at == written_.end() ? std::nullopt : std::optional(at->second);
}

}  // namespace kith
