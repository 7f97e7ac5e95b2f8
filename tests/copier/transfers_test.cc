// Large rounds: their interruptions, their room on the standby, and their share of the link.

#include <doctest/doctest.h>
#include <fcntl.h>

#include <deque>
#include <filesystem>
#include <future>

#include "../skip.h"
#include "copier/jobs.h"
#include "copier/receive/standby.h"
#include "copier/startup.h"
#include "copier/tree/journal.h"
#include "copiers.h"
#include "io/loop.h"

namespace kith::copier::transfers_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using Job = CopyJob::Kind;

constexpr int64_t kMiB = 1 << 20;
constexpr int64_t kImport = 12 * kMiB;

bool has(const std::string& text, const char* part) {
  return text.find(part) != std::string::npos;
}

struct Transfer {
  /// `megabytes`: of the standby's disk for Docker's data.
  bool start(int megabytes = 64) {
    if (!disk.emplace(trees.top + "/b", megabytes).mounted() ||
        file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs root, loop devices, and TMPDIR on ext4, XFS or Btrfs"),
             false;
    a.emplace(trees.top + "/a", freezer);
    b.emplace(trees.top + "/b", freezer);
    put_file(a->volume + "/rows", "years");
    a->run({.kind = Job::kClaim, .items = {}});
    return true;
  }
  std::string text(int64_t bytes) { return random_text(static_cast<size_t>(bytes), ++seed); }
  void put_files(const std::string& folder, int count, int64_t bytes) {
    for (int i = 0; i < count; ++i) put_file(folder + "/" + std::to_string(i), text(bytes));
  }
  void copy() {
    const TestLink link(*a, *b);
    link.wait_equal();
    sent += link.state().sent_bytes;
  }
  /// Ends the link once it has carried that much, and restarts both copiers.
  void interrupt_after(int64_t bytes) {
    a->setup.bytes_per_second = 4 * kMiB;
    a->restart();
    {
      const TestLink link(*a, *b);
      link.wait_until([&] { return link.state().sent_bytes >= bytes; });
      sent += link.state().sent_bytes;
    }
    a->setup.bytes_per_second = 0;
    a->restart();
    b->restart();
  }
  void cut_power() {
    disk->fail();
    b->copier.reset();
    disk->mount_again();
    b->boot += "+";
    b->restart();
  }
  [[nodiscard]] std::string stage() const { return b->copier->places.stage(b->item, b->copy()); }
  [[nodiscard]] bool wants_room() const { return b->copier->links.all().front().wants_room; }

  uint64_t seed = 0;
  int64_t sent = 0;
  Trees trees;
  Freezer freezer{trees.top};
  std::optional<TestDisk> disk;
  std::optional<TestHost> a;
  std::optional<TestHost> b;
};

}  // namespace

TEST_CASE_FIXTURE(Transfer, "transfers: an import that is interrupted five times is sent once") {
  // Each cut may lose the message of 256 kB that is on its way, which must be small beside this.
  constexpr int64_t kLarge = 40 * kMiB;
  if (!start(256)) return;
  put_file(a->volume + "/dump", text(kLarge));
  put_file(a->volume + "/download", text(kMiB + 5));
  copy();
  const Description before = describe(b->path());
  SUBCASE("many files") {
    put_files(a->volume + "/card", 120, kLarge / 120);
  }
  SUBCASE("one file") {
    put_file(a->volume + "/film", text(kLarge));
  }
  SUBCASE("a file that grows") {
    put_file(a->volume + "/download", text(kLarge), kMiB + 5);
  }
  SUBCASE("a file that is rewritten") {
    put_file(a->volume + "/dump", text(kLarge));
  }
  sent = 0;
  for (int i = 0; i < 5; ++i) {
    interrupt_after(kLarge / 8);
    REQUIRE(difference(before, describe(b->path())) == "");
  }
  copy();
  CHECK(sent < kLarge * 105 / 100);
  CHECK_FALSE(fs::exists(stage()));
}

TEST_CASE_FIXTURE(Transfer, "transfers: what has arrived counts only as far as it is right") {
  if (!start()) return;
  const std::string film = a->volume + "/new/film";
  put_file(film, text(kMiB));
  copy();
  SUBCASE("a new file") {
    fs::remove(film);
    copy();
  }
  SUBCASE("a file that has grown") {}
  put_file(film, text(kImport), kMiB);
  put_file(film, "changed", 100);
  interrupt_after(kImport / 2);
  interrupt_after(kMiB);
  // Each of these leaves blocks in the stage that the next round does not mention.
  put_file(film, random_text(kMiB, 1));
  must(write_zeros(Fd(open(film.c_str(), O_WRONLY)).get(), 2 * kMiB, kMiB + kBlock));
  fs::resize_file(film, 5 * kMiB + 7);
  fs::resize_file(film, kImport);
  put_file(film, text(kImport / 4), kImport);
  for (const auto& file : fs::recursive_directory_iterator(stage()))
    if (file.is_regular_file()) put_file(file.path(), "torn", 4 * kMiB);
  cut_power();
  copy();
  CHECK(b->kept().empty());
}

TEST_CASE_FIXTURE(Transfer, "transfers: random changes between interruptions give the right tree") {
  if (!start(128)) return;
  Rng rng(3);
  trees.source = a->volume;
  change_randomly(trees, 40, rng);
  copy();
  for (int round = 0; round < 4; ++round) {
    CAPTURE(round);
    const Description before = describe(b->path());
    for (int i = 0; i < 2; ++i) {
      change_randomly(trees, 15, rng);
      put_file(a->volume + "/card/" + std::to_string(i), text(kImport / 3));
      interrupt_after(2 * kMiB);
      if (rng.chance(1, 2)) cut_power();
      REQUIRE(difference(before, describe(b->path())) == "");
    }
    copy();
    fs::rename(a->volume + "/card", a->volume + "/card" + std::to_string(round));
  }
  CHECK(b->kept().empty());
}

TEST_CASE_FIXTURE(Transfer, "transfers: a stage that is no longer wanted is deleted") {
  if (!start()) return;
  copy();
  put_file(a->volume + "/film", text(kImport));
  interrupt_after(kImport / 4);
  const std::string left = stage();
  REQUIRE(measure(left).value().allocated > kImport / 8);
  SUBCASE("the primary has deleted the file") {
    fs::remove(a->volume + "/film");
    copy();
  }
  SUBCASE("no host sends the copy any more") {
    remove_unordered_stages(*b->copier);
  }
  SUBCASE("the copy is promoted") {
    b->run({.kind = Job::kPromote, .items = {}, .rank = {0, 1}});
    CHECK_FALSE(fs::exists(b->volume + "/film"));
  }
  CHECK_FALSE(fs::exists(left));
}

TEST_CASE_FIXTURE(Transfer, "transfers: a whole copy is given up for room only with a permit") {
  if (!start(48)) return;
  put_files(a->volume + "/z-monday", 24, kMiB);
  copy();
  const Description before = describe(b->path());
  SUBCASE("new files in place of old ones") {
    fs::remove_all(a->volume + "/z-monday");
    put_files(a->volume + "/a-tuesday", 24, kMiB);
  }
  SUBCASE("rewritten files") {
    put_files(a->volume + "/z-monday", 24, kMiB);
  }
  {
    const TestLink link(*a, *b);
    link.wait_until(
        [&] { return has(link.state().error, "`kith volume rm --force --node home db`"); });
    CHECK(wants_room());
    CHECK(b->copy().whole());
  }
  REQUIRE(difference(before, describe(b->path())) == "");

  b->expendable = b->items;
  a->setup.bytes_per_second = 16 * kMiB;
  a->restart();
  {
    const TestLink link(*a, *b);
    link.wait_until([&] { return b->copy().needed_room; });
  }
  b->expendable = {};
  cut_power();
  CHECK(b->copy().needed_room);
  CHECK(answer_job(*b->copier, {.kind = Job::kPromote, .items = b->items}).error != "");
  CHECK(b->copy().role == CopyRole::kStandby);
  copy();
  CHECK(b->copy().whole());
  CHECK_FALSE(b->copy().needed_room);
}

TEST_CASE_FIXTURE(Transfer, "transfers: a whole copy stays if the data would not fit without it") {
  if (!start(48)) return;
  put_files(a->volume + "/monday", 24, kMiB);
  copy();
  const Description before = describe(b->path());
  fs::remove_all(a->volume + "/monday");
  put_files(a->volume + "/tuesday", 44, kMiB);
  b->expendable = b->items;
  const TestLink link(*a, *b);
  // The primary measures its data after the first refusal.
  for (int refusals = 0; refusals < 3; ++refusals) {
    link.wait_until([&] { return link.state().error.ends_with("MB. Free some space"); });
    a->copier->links.update(a->items, b->identity.id(), [](CopyLink& one) { one.error.clear(); });
  }
  CHECK_FALSE(wants_room());
  CHECK(b->copy().whole());
  CHECK(difference(before, describe(b->path())) == "");
}

TEST_CASE_FIXTURE(Transfer,
                  "transfers: a round that Docker's disk cannot take lies beside the copy") {
  if (!start(16)) return;
  const std::string dump = a->own_folder + "/data/dump";
  const std::string copied = b->own_folder + "/.kith-standby-data/copy/dump";
  put_file(dump, text(2 * kImport));
  fs::create_directories(b->own_folder);
  a->items = b->items = {{StorageItem::Kind::kPath, std::string(kOwnFolder) + "/data"}};
  REQUIRE(std::async(std::launch::async,
                     [&] {
                       return a->enter(),
                              answer_job(*a->copier, {.kind = Job::kClaim, .items = a->items});
                     })
              .get()
              .error == "");
  TestLink(*a, *b).wait_current();
  put_file(dump, text(2 * kImport));
  interrupt_after(kImport * 3 / 2);
  const TestLink link(*a, *b);
  link.wait_current();
  CHECK((*read_file(copied) == *read_file(dump)));
  CHECK(link.state().sent_bytes < kImport);
}

TEST_CASE_FIXTURE(Trees, "transfers: a journal on a missing disk is not taken for none") {
  const TestDisk small(outside + "/small", 8);
  if (!small.mounted()) return test::skipped("this needs root and loop devices");
  const std::string path = outside + "/small/journal";
  put_file(source + "/dump", random_text(kImport, 1));
  JournalWriter writer(path);
  writer.elsewhere = stage;
  send(writer);
  must(writer.commit("record"));
  fs::rename(stage, stage + ".away");
  CHECK(Journal::open(path).error().code == ErrorCode::kUnavailable);
  fs::rename(stage + ".away", stage);
  Applier applier({copy_fd.get()});
  must(Journal::open(path).value().apply(applier));
  CHECK(difference(describe(source), describe(copy)) == "");
}

TEST_CASE_FIXTURE(Transfer,
                  "transfers: large rounds in the log outlast a power cut, in their order") {
  if (!start(800)) return;
  put_file(a->volume + "/table", text(kImport));
  {
    const TestLink link(*a, *b);
    link.wait_current();
    for (const int64_t bytes : {kImport / 2, int64_t{100}, kImport / 3, int64_t{100}})
      put_file(a->volume + "/table", text(bytes)), link.wait_current();
    REQUIRE(fs::exists(copies_folder(b->root) + "/rounds-2"));
    b->copier->log.shrink();
    disk->fail();
  }
  cut_power();
  CHECK(b->copy().digest == a->copy().digest);
  replay_log(*b->copier);
  CHECK(difference(describe(a->path()), describe(b->path())) == "");
  b->copier->log.shrink();
  CHECK_FALSE(fs::exists(copies_folder(b->root) + "/rounds-2"));
}

TEST_CASE("transfers: the window fills a link, and keeps its queue short") {
  for (const uint64_t per_ms : {2'500U, 12'500U, 125'000U})
    for (const size_t trip_ms : {1U, 30U, 200U}) {
      CAPTURE(per_ms);
      CAPTURE(trip_ms);
      SendWindow window;
      window.note_round_trip(std::chrono::milliseconds(trip_ms));
      std::deque<uint64_t> acknowledged(trip_ms);
      uint64_t written = 0;
      uint64_t passed = 0;
      uint64_t longest = 0;
      for (int ms = 0; ms < 30'000; ++ms) {
        const uint64_t delivered = acknowledged.front();
        acknowledged.pop_front();
        written = std::max(written, delivered + window.limit(Instant{} + ms * 1ms, delivered));
        acknowledged.push_back(passed = std::min(written, passed + per_ms));
        longest = std::max(longest, written - passed);
      }
      CHECK(passed > per_ms * 27'000);
      CHECK(longest / per_ms < 2 * trip_ms + 100);
    }
}

}  // namespace kith::copier::transfers_test
