#include "fake_disk.h"

#include <algorithm>
#include <cassert>
#include <cstdlib>
#include <utility>

#include "base/defects.h"
#include "base/hash.h"

namespace kith::sim {
namespace {

Pool rows;

}  // namespace

void FakeDisk::put(Table& table, const std::string& key, const Bytes& content) {
  const auto row = rows.get<Row>(stable_hash(content, stable_hash(key)), [&] {
    return std::make_shared<const Row>(Row{key, content});
  });
  table.erase(key);
  table.emplace(row->key, row);
}

void FakeDisk::write(Persist persist, Written written) {
  waiting_.push_back({std::move(persist), std::move(written)});
  if (waiting_.size() == 1) begin();
}

void FakeDisk::begin() {
  const Duration takes =
      least_ +
      Duration(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(spread_.count()) + 1)));
  queue_->after(takes, [this, life = life_] {
    if (life != life_) return;
    Waiting done = std::move(waiting_.front());
    waiting_.pop_front();
    if (!waiting_.empty()) begin();
    if (full_) {
      done.written(done.persist.id,
                   fail(ErrorCode::kUnavailable, "state.db: database or disk is full"));
      return;
    }
    if (!done.persist.batch.empty()) apply(done.persist.batch);
    done.written(done.persist.id, {});
  });
}

void FakeDisk::crash() {
  ++life_;
  // In their order: a later one is never there without the earlier.
  while (!waiting_.empty() && !full_ && rng_.chance(1, 2)) {
    apply(waiting_.front().persist.batch);
    waiting_.pop_front();
  }
  waiting_.clear();
}

void FakeDisk::settle(bool stored) {
  ++life_;
  for (const Waiting& one : std::exchange(waiting_, {}))
    if (stored) apply(one.persist.batch);
}

void FakeDisk::lose() {
  ++life_;
  waiting_.clear();
  documents_.clear();
  conflicts_.clear();
  meta_.clear();
  horizon_ = last_stamp_ = {};
}

void FakeDisk::copy(const FakeDisk& other) {
  lose();
  documents_ = other.documents_;
  conflicts_ = other.conflicts_;
  meta_ = other.meta_;
  horizon_ = other.horizon_;
  last_stamp_ = other.last_stamp_;
}

std::optional<DocVersion> FakeDisk::version_of(std::string_view key) const {
  const auto at = documents_.find(key);
  if (at == documents_.end()) return std::nullopt;
  const auto document = decoded(&rows, decode_document, at->second->content);
  assert(document);
  return document->version;
}

void FakeDisk::apply(const StoreBatch& batch) {
  applied_(batch);
  ++writes_;
  for (const StoreBatch::Row& row : batch.documents) put(documents_, row.key, row.envelope);
  for (const std::string& key : batch.purged) documents_.erase(key);
  for (const Conflict& conflict : batch.conflicts) conflicts_[conflict.id()] = encode(conflict);
  for (const uint64_t id : batch.settled) conflicts_.erase(id);
  if (batch.horizon) horizon_ = *batch.horizon;
  if (batch.last_stamp) last_stamp_ = *batch.last_stamp;
  for (const auto& [key, value] : batch.meta) {
    if (value.empty())
      meta_.erase(key);
    else
      put(meta_, key, value);
  }
}

LoadedState FakeDisk::load() const {
  LoadedState state;
  for (const auto& [key, row] : documents_) {
    auto document = decode_document(row->content);
    assert(document);
    state.documents.push_back(std::move(*document));
  }
  std::ranges::sort(state.documents, {}, &Document::key);
  for (const auto& [id, record] : conflicts_) {
    auto conflict = decode_conflict(record);
    assert(conflict);
    state.conflicts.push_back(std::move(*conflict));
  }
  state.horizon = horizon_;
  state.last_stamp = last_stamp_;
  for (const auto& [key, row] : meta_) state.meta[row->key] = row->content;
  return state;
}

Epoch FakeDisk::next_epoch() {
  Epoch epoch = 1;
  if (const auto at = meta_.find("epoch"); at != meta_.end())
    epoch = std::strtoull(std::string(as_text(at->second->content)).c_str(), nullptr, 10) + 1;
  const std::string text = std::to_string(epoch);
  if (!defective(Defect::kEpochForgotten)) put(meta_, "epoch", Bytes(text.begin(), text.end()));
  return epoch;
}

}  // namespace kith::sim
