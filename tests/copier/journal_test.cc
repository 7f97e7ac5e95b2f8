#include "copier/tree/journal.h"

#include <doctest/doctest.h>
#include <unistd.h>

#include "trees.h"

namespace kith::copier {
namespace {

/// Counts the ops on their way into a journal.
struct Tally final : OpSink {
  explicit Tally(JournalWriter& into) : journal(into) {}
  Status put(const Op& op) override {
    op.kind == Op::Kind::kBarrier ? (void)(barrier = ops) : (void)++ops;
    return journal.put(op);
  }
  JournalWriter& journal;
  size_t ops = 0;
  size_t barrier = SIZE_MAX;
};

/// The power goes after some ops. Of those since the last sync, any may be lost, or written in
/// part.
struct PowerCut final : OpSink {
  PowerCut(Applier& disk, Rng& chance) : applier(disk), rng(chance) {}
  Status put(const Op& op) override {
    if (op.kind == Op::Kind::kBarrier) return {};
    if (seen == last) return fail("power cut");
    if (seen++ < synced) return applier.put(op);
    const bool block = op.kind == Op::Kind::kData || op.kind == Op::Kind::kZero;
    if (!block) name_lost = rng.chance(1, 3);
    if (name_lost || (block && rng.chance(1, 3))) return {};
    Op torn = op;
    const Bytes garbage(op.bytes.size() / 2, 0x55);
    if (op.kind == Op::Kind::kData && rng.chance(1, 2)) torn.bytes = garbage;
    (void)applier.put(torn);
    return {};
  }
  Applier& applier;
  Rng& rng;
  size_t synced = 0;
  size_t last = 0;
  size_t seen = 0;
  bool name_lost = false;
};

}  // namespace

TEST_CASE("journal: applying it again after lost and torn writes gives the whole image") {
  for (uint64_t seed = 1; seed <= 25; ++seed) {
    Rng rng(seed);
    Trees trees;
    change_randomly(trees, 60, rng);
    trees.copy_directly();
    const std::string path = trees.top + "/journal";
    for (int round = 0; round < 3; ++round) {
      CAPTURE(seed);
      CAPTURE(round);
      change_randomly(trees, 25, rng);
      JournalWriter writer(path);
      Tally tally(writer);
      // The test of captures cuts the power among renames.
      trees.changes.suspect_all();
      must(scan(trees.changes, trees.source_root, tally, {.renames = false}));
      REQUIRE(writer.commit("record"));
      const auto journal = Journal::open(path);
      REQUIRE(journal);
      CHECK(journal->record() == "record");
      if (tally.ops != 0) {
        Applier applier({trees.copy_fd.get()});
        PowerCut cut(applier, rng);
        cut.last = rng.below(tally.ops);
        cut.synced = cut.last >= tally.barrier ? tally.barrier : 0;
        CHECK_FALSE(journal->apply(applier, &cut));
      }
      // Twice: the power may also go before the journal is removed.
      for (int again = 0; again < 2; ++again) {
        Applier applier({trees.copy_fd.get()});
        const Status applied = journal->apply(applier);
        REQUIRE_MESSAGE(applied, (applied ? "" : applied.error().message));
        REQUIRE(difference(describe(trees.source), describe(trees.copy)) == "");
      }
      REQUIRE(Journal::remove(path));
    }
  }
}

TEST_CASE(
    "journal: one that is uncommitted does not exist, and one that is damaged is never applied") {
  Rng rng(1);
  Trees trees;
  REQUIRE(replace_file(trees.source + "/large", std::string(3 * kChunk, 'x')));
  const std::string path = trees.top + "/journal";
  JournalWriter writer(path);
  trees.send(writer);
  CHECK(Journal::open(path).error().code == ErrorCode::kNotFound);
  REQUIRE(writer.commit("record"));
  const std::string whole = *read_file(path);
  for (int i = 0; i < 30; ++i) {
    std::string damaged = whole;
    const size_t at = i < 6 ? whole.size() - 1 - rng.below(30) : rng.below(whole.size());
    if (i % 3 == 0) damaged.resize(at);
    if (i % 3 == 1) damaged[at] ^= 1;
    if (i % 3 == 2)
      damaged.replace(at & ~size_t{4095}, 4096,
                      std::min<size_t>(4096, whole.size() - (at & ~size_t{4095})), '\0');
    REQUIRE(replace_file(path, damaged));
    const auto journal = Journal::open(path);
    REQUIRE_FALSE(journal);
    CHECK(journal.error().code == ErrorCode::kInvalid);
  }
}

}  // namespace kith::copier
