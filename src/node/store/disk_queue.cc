#include "node/store/disk_queue.h"

#include <utility>

namespace kith {
namespace {

constexpr Duration kSaveRetry = std::chrono::seconds(5);

}  // namespace

void DiskQueue::unstage(const std::set<std::string>& keys) {
  std::erase_if(unsaved_.documents,
                [&](const StoreBatch::Row& row) { return keys.contains(row.key); });
}

uint64_t DiskQueue::commit(StoreBatch batch, Done done) {
  commits_[next_persist_] = std::move(done);
  out_.persists.push_back({next_persist_, std::move(batch)});
  return next_persist_++;
}

void DiskQueue::flush(Now now) {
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

bool DiskQueue::written(uint64_t persist, const Status& status, Now now) {
  if (const auto commit = commits_.extract(persist)) {
    commit.mapped()(persist, status, now);
    return false;
  }
  if (persist != saving_) return false;
  saving_ = 0;
  const auto ring = std::exchange(ring_being_saved_, std::nullopt);
  if (status) {
    disk_fault_.clear();
    if (ring) keys_.set_stored(*ring);
  } else {  // keep it for the next try, what came since on top
    being_saved_.meta.erase(std::string(kRingMeta));
    keys_.unsaved = keys_.unsaved || ring.has_value();
    disk_fault_ = status.error().message;
    StoreBatch later = std::exchange(unsaved_, std::move(being_saved_));
    unsaved_.append(std::move(later));
    save_not_before_ = now.mono + kSaveRetry;
  }
  being_saved_ = {};
  return status && ring;
}

Instant DiskQueue::next_deadline() const {
  return saving_ == 0 && anything_to_save() ? save_not_before_ : kNever;
}

}  // namespace kith
