#include "state/rollout_doc.h"

#include <doctest/doctest.h>

#include <optional>
#include <set>

#include "base/rng.h"
#include "state/records.h"
#include "store/doc_store.h"

using namespace kith;
using namespace std::chrono_literals;

namespace rollout_doc_test {
namespace {

NodeId node(uint8_t n) {
  NodeId id;
  id.key[0] = n;
  return id;
}
SlotKey slot(uint32_t index) {
  return {"web", index, {}};
}
RolloutId id_at(uint64_t ms, uint8_t step = 0) {
  return {Stamp{ms << 16}, node(1), step};
}
RolloutDoc knows(RolloutId id, std::initializer_list<uint32_t> stable,
                 std::initializer_list<uint32_t> failed = {}) {
  RolloutDoc doc;
  doc.id = id;
  for (const uint32_t index : stable) doc.stable.add(slot(index));
  for (const uint32_t index : failed) {
    doc.failed.add(slot(index));
    doc.failure = {{1000 + index}, "task" + std::to_string(index), "exit 1"};
  }
  return doc;
}
DocStore make() {
  return DocStore(DocStoreConfig{.digest_seed = 7});
}
/// The service's document, which names the rollout; edited with it unless said otherwise.
Document service(RolloutId rollout, uint64_t edited_ms = 0) {
  ServiceDoc doc;
  doc.id = "id";
  doc.name = "web";
  doc.rollout = rollout;
  Document out;
  out.key = "service/web";
  out.body = to_json(doc);
  out.version.stamp = edited_ms == 0 ? rollout.stamp : Stamp{edited_ms << 16};
  out.version.author = node(1);
  out.version.content_hash = DocVersion::hash_of_step(rollout.step);
  out.version.content_hash = content_hash_of(out);
  return out;
}
Document child(const Document* parent, uint64_t ms, uint8_t author, uint8_t step) {
  Document out;
  out.key = "service/web";
  out.body = "edit " + std::to_string(ms) + "/" + std::to_string(step);
  out.version = {Stamp{ms << 16}, node(author), DocVersion::hash_of_step(step)};
  if (parent != nullptr) {
    out.ancestors.push_back({parent->version.stamp, parent->version.content_hash});
    out.ancestors.insert(out.ancestors.end(), parent->ancestors.begin(), parent->ancestors.end());
  }
  out.version.content_hash = content_hash_of(out);
  return out;
}

/// Edits of whatever came before, and rollbacks of some of them.
std::vector<Document> random_history(Rng& rng) {
  std::vector<Document> all{child(nullptr, 1, 1, 0)};
  const uint64_t count = 3 + rng.below(5);
  for (uint64_t ms = 2; ms < count; ++ms) {
    const Document parent = all[rng.below(all.size())];
    all.push_back(child(&parent, ms, static_cast<uint8_t>(1 + rng.below(3)), 0));
    if (!rng.chance(1, 2)) continue;
    const Document failed = all.back();
    all.push_back(child(&failed, ms, failed.version.author.key[0], 1));
  }
  return all;
}

MergeOutcome merge(DocStore& store, const Document& document) {
  DocEffects out;
  return store.merge(document, {Instant{}, WallTime{1'790'000'000'000}}, out);
}

}  // namespace

TEST_CASE("slots: written as ranges, and read back") {
  SlotSet slots;
  for (const uint32_t index : {1U, 2U, 3U, 7U, 9U, 10U}) slots.add(slot(index));
  slots.add({"web", 0, node(0xab)});
  CHECK(slots.text() == "1-3,7,9-10,:ab00000000000000");
  const auto back = SlotSet::from_text(slots.text());
  REQUIRE(back);
  CHECK(*back == slots);
  CHECK(back->contains({"web", 0, node(0xab)}));
  CHECK_FALSE(back->contains(slot(8)));
  for (const char* bad : {"x", "3-1", "1,1", "1-5,4", "20000", "1-", ":xyz", "1,,2"})
    CHECK_FALSE(SlotSet::from_text(bad));
}

TEST_CASE("rollout: a document holds it, a newer version's fields too") {
  RolloutDoc doc = knows(id_at(5, 1), {1, 2}, {3});
  doc.ended = true;
  doc.last = {77};
  doc.cause = {{5}, "task9", "bad image"};
  doc.unknown = R"({"later":[1]})";
  const Document document = to_document("web", doc);
  CHECK(document.key == "rollout/web");
  CHECK(document.version.step() == 1);
  const auto decoded = decode_document(encode(document));
  REQUIRE(decoded);
  const auto back = rollout_from(*decoded);
  REQUIRE(back);
  CHECK(*back == doc);
}

TEST_CASE("rollout: what is known of one is joined, in any order, to one document") {
  std::vector<Document> views;
  Rng rng(1);
  for (int i = 0; i < 12; ++i) {
    RolloutDoc doc = knows(id_at(5), {static_cast<uint32_t>(1 + rng.below(20))},
                           {static_cast<uint32_t>(30 + rng.below(20))});
    doc.last = {static_cast<int64_t>(rng.below(1000))};
    doc.unknown = R"({"later":)" + std::to_string(rng.below(3)) + "}";
    views.push_back(to_document("web", doc));
  }
  std::optional<uint64_t> root;
  for (int round = 0; round < 5; ++round) {
    rng.shuffle(std::span(views));
    DocStore store = make();
    merge(store, service(id_at(5)));
    for (const Document& view : views) merge(store, view);
    for (const Document& view : views) CHECK(merge(store, view) == MergeOutcome::kStale);
    CHECK(store.conflicts().empty());
    CHECK(store.digests_hold());
    if (root) CHECK(store.root() == *root);
    root = store.root();
  }
}

TEST_CASE("rollout: kept is the record of what the service's document names, and no other") {
  DocStore store = make();
  const Document first = to_document("web", knows(id_at(5), {1, 2, 3}));
  const Document back = to_document("web", knows(id_at(5, 1), {1}));
  CHECK(merge(store, first) == MergeOutcome::kStale);  // its service is not here yet
  merge(store, service(id_at(5)));
  CHECK(merge(store, first) == MergeOutcome::kApplied);
  CHECK(merge(store, back) == MergeOutcome::kStale);
  merge(store, service(id_at(5, 1)));
  CHECK(store.find("rollout/web") == nullptr);
  CHECK(merge(store, first) == MergeOutcome::kStale);
  CHECK(merge(store, back) == MergeOutcome::kApplied);
  // An edit from elsewhere that knew of no rollback: what sorts later does not stand in its way.
  merge(store, service(id_at(5), 7));
  CHECK(merge(store, back) == MergeOutcome::kStale);
  CHECK(merge(store, first) == MergeOutcome::kApplied);
  CHECK(rollout_from(*store.find("rollout/web"))->id == id_at(5));
  CHECK(store.digests_hold());

  DocStore again = make();  // as a disk may hold them after a crash
  again.restore({first, service(id_at(5), 7)}, {}, {});
  CHECK(again.root() == store.root());
  again.restore({back, service(id_at(5), 7)}, {}, {});
  CHECK(again.find_any("rollout/web") != nullptr);
  DocStore other = make();
  other.restore({back, service(id_at(5), 7)}, {}, {});
  CHECK(other.find_any("rollout/web") == nullptr);
  CHECK(other.digests_hold());
}

TEST_CASE("rollout: what is known of one goes with its service, and does not come back") {
  const Now now{Instant{}, WallTime{1'790'000'000'000}};
  const Document record = to_document("web", knows(id_at(5), {1}));
  DocStore remover = make();  // had not got the record
  DocStore other = make();
  for (DocStore* store : {&remover, &other}) merge(*store, service(id_at(5)));
  merge(other, record);
  DocEffects out;
  REQUIRE(remover.remove("service/web", now, node(1), out));
  merge(other, *remover.find_any("service/web"));
  CHECK(other.find_any("rollout/web") == nullptr);
  CHECK(merge(remover, record) == MergeOutcome::kStale);
  CHECK(remover.root() == other.root());
  // Nor once the tombstone is forgotten; and the record of one that is older than that is taken.
  const Now later{Instant{}, {now.wall.ms + std::chrono::milliseconds(31 * 24h).count()}};
  const Stamp forgotten = remover.last_stamp();
  remover = make();
  remover.restore({service(id_at(5))}, {}, forgotten);
  remover.hold_back("service/web", later, out);
  remover.dismiss(remover.conflicts().at(0)->id(), out);
  CHECK(remover.size() == 0);
  CHECK(merge(remover, record) == MergeOutcome::kStale);
  CHECK(remover.conflicts().empty());
  Document old = service(id_at(5));
  old.key = "service/old";
  old.version.content_hash = 0;
  old.version.content_hash = content_hash_of(old);
  out = {};
  remover.merge(old, later, out);
  CHECK(merge(remover, to_document("old", knows(id_at(5), {1}))) == MergeOutcome::kApplied);
}

TEST_CASE("rollout: two stores that know different things each want what the other has") {
  DocStore a = make();
  DocStore b = make();
  for (DocStore* store : {&a, &b}) merge(*store, service(id_at(5)));
  merge(a, to_document("web", knows(id_at(5), {1})));
  merge(b, to_document("web", knows(id_at(5), {2})));
  CHECK(a.wants("rollout/web", b.find("rollout/web")->version));
  CHECK(b.wants("rollout/web", a.find("rollout/web")->version));
  merge(b, service(id_at(6)));
  merge(b, to_document("web", knows(id_at(6), {})));
  CHECK(a.wants("rollout/web", b.find("rollout/web")->version));
  CHECK_FALSE(b.wants("rollout/web", a.find("rollout/web")->version));
}

TEST_CASE("rollout: the text of a failure is cut when it is written, between two characters") {
  RolloutDoc doc = knows(id_at(5), {}, {1});
  doc.failure.error = std::string(511, 'x').append("\u00e9").append(300, 'y');
  const Document written = to_document("web", doc);
  const auto back = rollout_from(written);
  REQUIRE(back);
  CHECK(back->failure.error == std::string(511, 'x'));
  CHECK(to_document("web", *back).body == written.body);
  doc.failure.error = std::string(510, 'x').append("\u00e9").append(300, 'y');
  CHECK(rollout_from(to_document("web", doc))->failure.error.size() == 512);
}

TEST_CASE("rollout: of a global service as many nodes are kept as fit, whatever the order") {
  SlotSet upwards;
  SlotSet downwards;
  for (uint32_t i = 0; i < kMaxRolloutNodes + 500; ++i) {
    const auto at = [](uint32_t n) {
      NodeId id;
      id.key[0] = static_cast<uint8_t>(n >> 8);
      id.key[1] = static_cast<uint8_t>(n);
      return SlotKey{"web", 0, id};
    };
    upwards.add(at(i + 1));
    downwards.add(at(kMaxRolloutNodes + 500 - i));
  }
  CHECK(upwards.size() == kMaxRolloutNodes);
  CHECK(upwards == downwards);
}

TEST_CASE("document: what follows from an edit sorts directly after it, and is no conflict") {
  DocStore store = make();
  DocEffects out;
  const Now now{Instant{}, WallTime{1'790'000'000'000}};
  REQUIRE(store.put("service/web", "good", now, node(1), out));
  REQUIRE(store.put("service/web", "bad", now, node(1), out));
  const Document bad = *store.find("service/web");
  Document back;
  back.key = bad.key;
  back.body = "good";
  back.ancestors.push_back({bad.version.stamp, bad.version.content_hash});
  back.ancestors.insert(back.ancestors.end(), bad.ancestors.begin(), bad.ancestors.end());
  back.version = {bad.version.stamp, bad.version.author, DocVersion::hash_of_step(1)};
  back.version.content_hash = content_hash_of(back);
  REQUIRE(decode_document(encode(back)));
  CHECK(bad.version < back.version);
  CHECK(descent(bad, back) == Descent::kAncestor);

  DocStore other = make();
  merge(other, bad);
  REQUIRE(other.put("service/web", "mine", now, node(2), out));  // made from what failed
  const Document mine = *other.find("service/web");
  CHECK(back.version < mine.version);
  CHECK(merge(other, back) == MergeOutcome::kStale);
  CHECK(merge(store, back) == MergeOutcome::kApplied);
  CHECK(merge(store, mine) == MergeOutcome::kApplied);
  CHECK(store.root() == other.root());
  CHECK(store.conflicts().empty());
  CHECK(other.conflicts().empty());

  // An edit of the rollback decodes, with both of one stamp behind it.
  DocStore third = make();
  merge(third, back);
  REQUIRE(third.put("service/web", "next", now, node(3), out));
  CHECK(decode_document(encode(*third.find("service/web"))));
  // A step does not go back.
  Document forged = bad;
  forged.ancestors.insert(forged.ancestors.begin(),
                          {back.version.stamp, back.version.content_hash});
  forged.version.content_hash = content_hash_of(forged);
  CHECK_FALSE(decode_document(encode(forged)));
}

TEST_CASE("conflicts: the same ones, whatever the order in which edits and rollbacks come") {
  Rng rng(3);
  size_t with_rollback = 0;
  for (int round = 0; round < 300; ++round) {
    const std::vector<Document> all = random_history(rng);
    std::optional<uint64_t> root;
    std::optional<std::set<uint64_t>> lost;
    for (int order = 0; order < 12; ++order) {
      std::vector<Document> shuffled = all;
      rng.shuffle(std::span(shuffled));
      DocStore store = make();
      for (const Document& document : shuffled) merge(store, document);
      std::set<uint64_t> here;
      for (const Conflict* conflict : store.conflicts()) {
        here.insert(conflict->id());
        with_rollback += conflict->lost.step() != 0 ? 1 : 0;
      }
      if (root) {
        CHECK(store.root() == *root);
        CHECK(here == *lost);
      }
      root = store.root();
      lost = std::move(here);
    }
  }
  CHECK(with_rollback > 100);
}

}  // namespace rollout_doc_test
