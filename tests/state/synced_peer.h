#pragma once

#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "store/sync.h"

namespace kith::test {

constexpr int64_t kPeersStart = 1'790'000'000'000;
constexpr int64_t kDayMs = 24LL * 3600 * 1000;

/// Tombstones too, in the order of their keys.
inline std::vector<Document> everything(const DocStore& store) {
  std::vector<Document> all = store.removals({});
  for (const Document* document : store.list({})) all.push_back(*document);
  std::ranges::sort(all, {}, &Document::key);
  return all;
}

/// A node with its stores, which takes in what a session hands it.
struct SyncedPeer : SyncSink {
  explicit SyncedPeer(uint8_t n, size_t max_tombstones = kMaxTombstones)
      : self{{n}},
        docs(DocStoreConfig{.digest_seed = 7, .max_tombstones = max_tombstones, .self = self}),
        observed(self, 1, 42, [](ByteView) { return Signature{}; }) {}

  [[nodiscard]] Now now() const { return {Instant{}, WallTime{kPeersStart + ms}}; }
  void put(const std::string& key, std::string body = "x") {
    DocEffects out;
    REQUIRE(docs.put(key, std::move(body), now(), self, out));
  }
  void remove(const std::string& key) {
    DocEffects out;
    REQUIRE(docs.remove(key, now(), self, out));
  }
  [[nodiscard]] bool has(std::string_view key) const { return docs.find(key) != nullptr; }
  /// As if an agent before 0.5.0 had forgotten all tombstones, and was then upgraded.
  void upgrade_after_forgetting() {
    std::vector<Document> live = everything(docs);
    Stamp horizon = docs.horizon();
    for (const Document& one : live)
      if (one.deleted) horizon = std::max(horizon, one.version.stamp);
    std::erase_if(live, [](const Document& one) { return one.deleted; });
    upgrade(std::move(live), horizon);
  }
  void upgrade(std::vector<Document> documents, Stamp horizon) {
    docs = DocStore(DocStoreConfig{.digest_seed = 7, .self = self}, docs.last_stamp());
    docs.restore(std::move(documents), {}, horizon);
    docs.restore_watermarks({});
  }

  void take_documents(std::vector<Document> documents, const SyncPeer* peer) override {
    DocEffects out;
    for (Document& document : documents) docs.merge(std::move(document), now(), out, peer);
  }
  void take_observed(std::vector<Observed> records) override {
    ObservedEffects out;
    for (Observed& record : records) observed.merge(std::move(record), out);
  }
  void compared(const SyncPeer& peer, const std::vector<std::string>& refused,
                bool complete) override {
    DocEffects out;
    docs.compared(peer, refused, complete, now(), out);
  }

  NodeId self;
  DocStore docs;
  ObservedStore observed;
  int64_t ms = 0;
};

/// Runs both sides to their end; the number of frames.
inline size_t run(SyncSession& a, SyncSession& b) {
  size_t frames = 0;
  for (bool moved = true; moved;) {
    moved = false;
    for (auto [from, to] : {std::pair(&a, &b), std::pair(&b, &a)}) {
      while (std::optional<Bytes> frame = from->next_frame()) {
        REQUIRE(frame->size() <= kMaxSyncFrame);
        REQUIRE(to->receive(*frame));
        ++frames;
        moved = true;
      }
    }
  }
  CHECK(a.done());
  CHECK(b.done());
  return frames;
}

/// The counters of `a`, which initiates.
inline SyncSession::Counters sync(SyncedPeer& a, SyncedPeer& b) {
  SyncSession left = SyncSession::initiate(a.docs, a.observed, a, b.self);
  SyncSession right = SyncSession::respond(b.docs, b.observed, b, a.self);
  run(left, right);
  return left.counters();
}

}  // namespace kith::test
