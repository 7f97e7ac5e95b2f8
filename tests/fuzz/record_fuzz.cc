// Records, documents, and the frames of an exchange. The first byte picks the decoder. Of a
// document the content hash is put right first, since it would stop everything behind it.

#include <memory>

#include "fuzz.h"
#include "gossip/message.h"
#include "state/claim_doc.h"
#include "state/copies.h"
#include "state/mesh_record.h"
#include "state/network_doc.h"
#include "state/records.h"
#include "state/storage.h"
#include "store/sync.h"

using namespace kith;
using fuzz::must;

namespace {

constexpr int64_t kWall = 1'790'000'000'000;
const Now kNow{Instant{}, WallTime{kWall}};

/// Bytes that decode encode to bytes that decode to the same.
template <auto decode>
void read_record(ByteView bytes) {
  const auto record = decode(bytes);
  if (!record) return;
  const Bytes once = encode(*record);
  const auto again = decode(once);
  if (once.size() > kMaxRecordSize) return;
  must(again.has_value());
  must(encode(*again) == once);
}

template <auto decode>
void read_json(ByteView bytes) {
  const auto doc = decode(as_text(bytes));
  if (!doc) return;
  const std::string once = to_json(*doc);
  const auto again = decode(once);
  must(again.has_value());
  must(to_json(*again) == once);
}

void read_spec(ByteView bytes) {
  const auto spec = parse_service_spec(as_text(bytes));
  const auto task = task_template_of(as_text(bytes));
  if (spec) must(task.has_value());
}

class Sink final : public SyncSink {
 public:
  Sink() : observed_(NodeId{{1}}, 1, 1, [](ByteView) { return Signature{}; }) {
    DocEffects out;
    for (const char* key : {"service/a", "service/b", "roster/c"})
      must(docs_.put(key, "{}", kNow, NodeId{{1}}, out).has_value());
    ObservedEffects said;
    must(observed_.publish("node/" + NodeId{{1}}.hex() + "/info", {1}, {}, said));
  }
  void take_documents(std::vector<Document> documents, const SyncPeer* peer) override {
    DocEffects out;
    for (Document& document : documents) docs_.merge(std::move(document), kNow, out, peer);
  }
  void take_observed(std::vector<Observed> records) override {
    ObservedEffects out;
    for (Observed& record : records) observed_.merge(std::move(record), out);
  }
  void compared(const SyncPeer& peer, const std::vector<std::string>& refused,
                bool complete) override {
    DocEffects out;
    docs_.compared(peer, refused, complete, kNow, out);
  }
  DocStore docs_{DocStoreConfig{}};
  ObservedStore observed_;
};

/// Frames as they come, to either side of an exchange or to a fetch.
void read_frames(ByteView bytes) {
  fuzz::Input input(bytes.data(), bytes.size());
  Sink sink;
  const uint8_t side = input.byte() % 3;
  SyncSession session =
      side == 0 ? SyncSession::respond(sink.docs_, sink.observed_, sink, NodeId{{2}})
      : side == 1
          ? SyncSession::initiate(sink.docs_, sink.observed_, sink, NodeId{{2}})
          : SyncSession::fetch(sink.docs_, sink.observed_, sink, {"service/x", "service/y"});
  size_t sent = 0;
  const auto drain = [&] {
    while (const auto frame = session.next_frame()) sent += frame->size();
  };
  drain();
  while (!input.empty()) {
    if (!session.receive(input.piece())) break;
    drain();
  }
  must(sent <= 1024 * 1024);
  must(sink.docs_.digests_hold() && sink.observed_.digests_hold());
  must(sink.docs_.conflicts().size() <= kMaxConflicts);
}

/// Several documents of few keys: merged in the order they come and in the opposite one, both
/// stores agree on what stands. For objects that were created apart, that takes a few exchanges.
void merge(ByteView bytes) {
  fuzz::Input input(bytes.data(), bytes.size());
  std::vector<Document> documents;
  while (!input.empty() && documents.size() < 12) {
    Document document;
    document.key = std::string("service/") + static_cast<char>('a' + input.byte() % 2);
    document.version.author.key[0] = static_cast<uint8_t>(1 + input.byte() % 3);
    const uint8_t when = input.byte();
    document.version.stamp = Stamp::from_wall({kWall - 128 + when});
    const uint8_t flags = input.byte();
    document.deleted = flags % 4 == 0;
    if (!document.deleted) document.body = std::string(1, static_cast<char>('0' + flags % 10));
    if (flags >= 128 && !documents.empty()) {
      const Document& parent = documents[flags % documents.size()];
      if (parent.key == document.key && parent.version.stamp < document.version.stamp) {
        document.ancestors = {{parent.version.stamp, parent.version.content_hash}};
        for (const Ancestor& older : parent.ancestors)
          if (document.ancestors.size() < kMaxAncestors) document.ancestors.push_back(older);
      }
    }
    document.version.content_hash = content_hash_of(document);
    const auto travelled = decode_document(encode(document));
    must(travelled.has_value());
    documents.push_back(*travelled);
  }
  DocStore forth{DocStoreConfig{}};
  DocStore back{DocStoreConfig{}};
  DocEffects out;
  for (size_t i = 0; i < documents.size(); ++i) {
    forth.merge(documents[i], kNow, out);
    back.merge(documents[documents.size() - 1 - i], kNow, out);
  }
  for (int exchange = 0; exchange < 3; ++exchange)
    for (const auto& [from, to] : {std::pair(&forth, &back), std::pair(&back, &forth)})
      for (const char* key : {"service/a", "service/b"})
        if (const auto document = from->find_any(key)) {
          must(decode_document(encode(*document)).has_value());
          to->merge(*document, kNow, out);
        }
  must(forth.root() == back.root());
  must(forth.digests_hold());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  constexpr void (*kReaders[])(ByteView) = {read_record<decode_document>,
                                            read_record<decode_observed>,
                                            read_record<decode_node_info>,
                                            read_record<decode_task>,
                                            read_record<decode_refused>,
                                            read_record<decode_conflict>,
                                            read_json<service_from_json>,
                                            read_json<roster_from_json>,
                                            read_spec,
                                            read_frames,
                                            merge,
                                            read_record<decode_container>,
                                            read_json<network_from_json>,
                                            read_json<claim_from_json>};
  read_record<decode_greeting>(ByteView(data, size).subspan(1));
  read_record<decode_mesh_record>(ByteView(data, size).subspan(1));
  read_record<decode_storage_report>(ByteView(data, size).subspan(1));
  read_json<storage_from_json>(ByteView(data, size).subspan(1));
  read_json<copies_from_json>(ByteView(data, size).subspan(1));
  read_json<transfer_from_json>(ByteView(data, size).subspan(1));
  must(within_limits(required_features(as_text(ByteView(data, size).subspan(1)))));
  kReaders[data[0] % std::size(kReaders)](ByteView(data, size).subspan(1));
  return 0;
}
