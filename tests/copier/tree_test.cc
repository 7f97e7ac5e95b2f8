#include <doctest/doctest.h>
#include <fcntl.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <thread>

#include "trees.h"

namespace kith::copier {
namespace {

struct Counter final : OpSink {
  Status put(const Op& op) override {
    ++ops;
    bytes += op.bytes.size();
    return {};
  }
  size_t ops = 0;
  size_t bytes = 0;
};

/// Through the encoding, as between two copiers.
struct Encoded final : OpSink {
  explicit Encoded(std::function<Status(const Op&)> receiver) : next(std::move(receiver)) {}
  Status put(const Op& op) override {
    Bytes bytes;
    encode(op, bytes);
    ByteView rest = bytes;
    const auto read = take_op(rest);
    return read ? next(*read) : fail(read.error());
  }
  std::function<Status(const Op&)> next;
};

}  // namespace

TEST_CASE("volumes: random trees arrive intact, round after round, and nothing outside changes") {
  const char* seeds = std::getenv("KITH_SEEDS");
  for (uint64_t seed = 1; seed <= (seeds != nullptr ? std::strtoull(seeds, nullptr, 10) : 30);
       ++seed) {
    Rng rng(seed);
    Trees trees;
    const Description outside = describe(trees.outside);
    for (int round = 0; round < 8; ++round) {
      CAPTURE(seed);
      CAPTURE(round);
      change_randomly(trees, round == 0 ? 60 : 1 + rng.below(20), rng);
      trees.changes.suspect_all();
      Applier applier({trees.copy_fd.get()}, {trees.stage});
      Encoded wire([&](const Op& op) { return applier.put(op); });
      trees.send(wire);
      REQUIRE(applier.put({Op::Kind::kBarrier}));
      REQUIRE(difference(describe(trees.source), describe(trees.copy)) == "");

      // A new connection begins with the standby's list of what it has.
      Manifest theirs(7);
      Changes their_changes(theirs);
      Counter unheard;
      REQUIRE(scan(their_changes, trees.copy_root, unheard));
      REQUIRE(theirs.digest() == trees.manifest.digest());
      if (!rng.chance(1, 3)) continue;
      trees.manifest.clear();
      Learner learner(trees.manifest);
      Encoded list([&](const Op& op) { return learner.put(op); });
      REQUIRE(theirs.describe(0, list));
      REQUIRE(learner.finish());
    }
    CHECK(difference(outside, describe(trees.outside)) == "");
  }
}

TEST_CASE("volumes: only changed blocks are sent, and holes stay holes") {
  Trees trees;
  const Fd file(open((trees.source + "/f").c_str(), O_RDWR | O_CREAT, 0600));
  REQUIRE(write_at(file.get(), Bytes(2 * kChunk, 1), 0));
  REQUIRE(write_at(file.get(), Bytes(1, 1), 64 * kChunk));
  trees.copy_directly();
  CHECK(blocks_of(trees.copy + "/f") * 512 < 3 * kChunk);

  REQUIRE(fallocate(file.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, kChunk) == 0);
  trees.copy_directly();
  CHECK(blocks_of(trees.copy + "/f") * 512 < 2 * kChunk);
  CHECK(difference(describe(trees.source), describe(trees.copy)) == "");

  Counter idle;
  trees.send(idle);
  CHECK(idle.ops == 0);
  REQUIRE(write_at(file.get(), Bytes(1, 2), kChunk + 5));
  Counter one;
  trees.send(one);
  CHECK(one.bytes == kBlock);
}

TEST_CASE("volumes: a frozen pass shares the reading of a large file, and misses no block") {
  const auto read_by_this_thread = [] {
    int64_t bytes = 0;
    std::ifstream("/proc/thread-self/io").ignore(sizeof "rchar:") >> bytes;
    return bytes;
  };
  Trees trees;
  const std::string path = trees.source + "/f";
  uint64_t size = 140 * kChunk + 5;
  for (uint64_t at = 0; at < size; at += 2 * kChunk) put_file(path, random_text(kChunk, at), at);
  trees.copy_directly();
  const Fd file(open(path.c_str(), O_RDWR));
  Rng rng(1);
  bool shared = std::thread::hardware_concurrency() < 2;
  for (int round = 0; round < 6; ++round) {
    CAPTURE(round);
    if (round % 3 != 0) size = size + rng.below(6 * kChunk) - 3 * kChunk;
    REQUIRE(ftruncate(file.get(), static_cast<off_t>(size)) == 0);
    REQUIRE(fallocate(file.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                      static_cast<off_t>(rng.below(size)), 3 * kChunk) == 0);
    for (const uint64_t at : {uint64_t{0}, size - 1, size / kChunk * kChunk - 1, rng.below(size)})
      put_file(path, std::string(1, static_cast<char>('a' + round)), at);
    struct stat info {};
    REQUIRE(fstat(file.get(), &info) == 0);
    wait_for_next_tick(info.st_ctim);

    Applier applier({trees.copy_fd.get()}, {trees.stage});
    REQUIRE(trees.changes.look(trees.source_root));
    const int64_t by_others = bytes_read() - read_by_this_thread();
    must(send_changes(trees.changes, trees.source_root, applier, {.frozen = true}));
    shared = shared || bytes_read() - read_by_this_thread() - by_others >= int64_t{kChunk};
    must(trees.manifest.send_pending(0, applier));
    trees.changes.commit(Manifest::Write::kNow);
    REQUIRE(applier.put({Op::Kind::kBarrier}));
    REQUIRE(difference(describe(trees.source), describe(trees.copy)) == "");

    Manifest theirs(7);
    Changes their_changes(theirs);
    Counter unheard;
    REQUIRE(scan(their_changes, trees.copy_root, unheard));
    REQUIRE(theirs.digest() == trees.manifest.digest());
  }
  CHECK(shared);
}

TEST_CASE("volumes: no path or link from another host leads outside the copy") {
  Trees trees;
  const Description outside = describe(trees.outside);
  Applier applier({trees.copy_fd.get()}, {trees.stage});
  Encoded wire([&](const Op& op) { return applier.put(op); });
  const auto own = [](Entry entry) {
    return entry.uid = geteuid(), entry.gid = getegid(), entry.mode = 0700, entry;
  };
  const Entry file = own({.kind = Entry::Kind::kFile});
  const Entry link = own({.kind = Entry::Kind::kSymlink, .target = trees.outside});
  for (const std::string& path :
       {std::string("../outside/a"), trees.outside + "/a", std::string("x/../../outside/a"),
        std::string(".."), std::string("a\0b", 3)}) {
    CHECK_FALSE(wire.put({Op::Kind::kPut, 0, path, file}));
    CHECK_FALSE(wire.put({Op::Kind::kRemove, 0, path}));
    CHECK_FALSE(wire.put({Op::Kind::kKeep, 0, path}));
    CHECK_FALSE(wire.put({.kind = Op::Kind::kMove, .path = "moved", .bytes = as_bytes(path)}));
    CHECK_FALSE(
        wire.put({Op::Kind::kPut, 0, "hard", {.kind = Entry::Kind::kHardLink, .target = path}}));
  }
  for (const Op& through :
       {Op{Op::Kind::kPut, 0, "l/a", file}, Op{Op::Kind::kRemove, 0, "l/a"},
        Op{.kind = Op::Kind::kMove, .path = "moved", .bytes = as_bytes("l/a")},
        Op{Op::Kind::kPut, 0, "l", own({})},
        Op{Op::Kind::kPut, 0, "hard", {.kind = Entry::Kind::kHardLink, .target = "l/a"}}}) {
    REQUIRE(wire.put({Op::Kind::kPut, 0, "l", link}));
    (void)wire.put(through);
    REQUIRE(applier.put({Op::Kind::kBarrier}));
  }
  CHECK(access((trees.copy + "/hard").c_str(), F_OK) != 0);
  CHECK(difference(outside, describe(trees.outside)) == "");
}

TEST_CASE("volumes: a file system that was not tested is refused by name while it is in use") {
  const Status refused = check_file_system(open_root("/proc")->get(), "/proc", true);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.find("/proc is not on ext4") != std::string::npos);
  CHECK(check_file_system(open_root("/proc")->get(), "/proc", false));
}

}  // namespace kith::copier
