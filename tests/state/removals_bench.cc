// For bench/removals.py.
//
//   removals_bench sync REMOVALS                   prints the microseconds and bytes of one sync
//   removals_bench fill REMOVALS DATA_DIR CLUSTER  writes the removals to a new data_dir

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>

#include "store/persist.h"
#include "store/sync.h"

namespace kith {
namespace {

constexpr int64_t kYearMs = 365LL * 24 * 3600 * 1000;
constexpr int kLiveDocuments = 200;
constexpr size_t kRounds = 2'001;

Now wall_at(int64_t offset_ms) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {{}, {std::chrono::duration_cast<std::chrono::milliseconds>(now).count() + offset_ms}};
}

struct Side final : SyncSink {
  void take_documents(std::vector<Document> documents, const SyncPeer* peer) override {
    DocEffects out;
    for (Document& document : documents) docs.merge(std::move(document), wall_at(0), out, peer);
  }
  void take_observed(std::vector<Observed>) override {}
  void compared(const SyncPeer& peer, const std::vector<std::string>& refused,
                bool complete) override {
    DocEffects out;
    docs.compared(peer, refused, complete, wall_at(0), out);
  }
  DocStore docs{DocStoreConfig{}};
  ObservedStore observed{NodeId{{1}}, 1, 1, [](ByteView) { return Signature{}; }};
};

/// Over the year before last, each service is created, updated twice and removed.
void remove_services(DocStore& docs, int64_t count, StoreBatch& batch) {
  for (int64_t i = 0; i < count; ++i) {
    const std::string key = "service/preview_web-" + std::to_string(i);
    const Now now = wall_at(kYearMs * i / count - 2 * kYearMs);
    const NodeId author{{static_cast<uint8_t>(1 + i % 5)}};
    DocEffects out;
    for (const char* body : {"1", "2", "3"}) (void)docs.put(key, body, now, author, out);
    if (!docs.remove(key, now, author, out)) std::abort();
    batch.documents.push_back(std::move(out.batch.documents.back()));
  }
}

size_t sync_once(Side& a, Side& b) {
  SyncSession left = SyncSession::initiate(a.docs, a.observed, a, NodeId{{2}});
  SyncSession right = SyncSession::respond(b.docs, b.observed, b, NodeId{{1}});
  while (!left.done() || !right.done())
    for (auto [from, to] : {std::pair(&left, &right), std::pair(&right, &left)})
      while (const auto frame = from->next_frame())
        if (!to->receive(*frame)) std::abort();
  return left.counters().bytes_sent + left.counters().bytes_received;
}

/// Each sync repairs one missed update.
void time_syncs(Side& a) {
  DocEffects out;
  const auto update = [&](size_t i) {
    out = {};
    (void)a.docs.put("service/" + std::to_string(i % kLiveDocuments), std::string(1'000, 'x'),
                     wall_at(0), NodeId{{1}}, out);
  };
  for (size_t i = 0; i < kLiveDocuments; ++i) update(i);
  Side b;
  sync_once(a, b);
  std::vector<double> times;
  size_t bytes = 0;
  for (size_t i = 0; i < kRounds; ++i) {
    update(i);
    const auto begun = std::chrono::steady_clock::now();
    bytes += sync_once(a, b);
    const std::chrono::duration<double, std::micro> took = std::chrono::steady_clock::now() - begun;
    times.push_back(took.count());
    if (a.docs.root() != b.docs.root()) std::abort();
  }
  std::ranges::sort(times);
  std::printf("%.1f %zu\n", times[kRounds / 2], bytes / kRounds);
}

}  // namespace
}  // namespace kith

int main(int argc, char** argv) {
  using namespace kith;
  const std::string mode = argc > 1 ? argv[1] : "";
  if (!(mode == "sync" && argc == 3) && !(mode == "fill" && argc == 5)) {
    std::fputs("usage: removals_bench sync REMOVALS | fill REMOVALS DATA_DIR CLUSTER\n", stderr);
    return 2;
  }
  Side side;
  StoreBatch batch;
  remove_services(side.docs, std::strtoll(argv[2], nullptr, 10), batch);
  if (mode == "sync") {
    time_syncs(side);
    return 0;
  }
  auto database = Database::open(argv[3], argv[4], wall_at(0).wall);
  const Status written = database ? database->write(batch) : fail(database.error());
  if (!written) std::fprintf(stderr, "%s\n", written.error().message.c_str());
  return written ? 0 : 1;
}
