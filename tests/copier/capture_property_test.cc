// Whatever happens to a tree and to the copiers, each capture equals the tree at the end of its
// round.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <filesystem>

#include "../skip.h"
#include "copier/tree/intake.h"
#include "trees.h"

namespace kith::copier::capture_property {
namespace {

/// What a restart loses, but for the manifest's file.
struct End {
  End(const std::string& path, Notifier& notifier, RangeSupport& ranges)
      : manifest(7, path), changes(manifest, &notifier, &ranges) {}
  Manifest manifest;
  Changes changes;
};

class Run {
 public:
  explicit Run(uint64_t seed) : rng_(seed), notifier_(rng_.chance(1, 8) ? 6 : 0) {
    restart(primary_, "/primary");
    restart(standby_, "/standby");
    (void)syscall(SYS_io_setup, 1, &aio_);
  }
  ~Run() { (void)syscall(SYS_io_destroy, aio_); }

  void round() {
    change(whole_ ? 1 + rng_.below(15) : 50);
    if (rng_.chance(1, 6)) restart(primary_, "/primary");
    if (rng_.chance(1, 6)) restart(standby_, "/standby");
    const Description before = describe(trees_.copy);
    while (!attempt())
      if (whole_) REQUIRE(difference(before, describe(trees_.copy)) == "");
    whole_ = true;
    links_.clear();
    REQUIRE(difference(describe(trees_.source), describe(trees_.copy)) == "");
    REQUIRE(standby_digest() == primary_->manifest.digest());
  }

 private:
  void restart(std::optional<End>& end, const char* name) {
    const std::string path = trees_.top + name;
    const bool existed = end.has_value();
    end.reset();
    if (existed && rng_.chance(1, 6))
      put_file(path, random_text(3000, rng_.next()), rng_.below(2) * 4096);
    if (rng_.chance(1, 8)) Database::remove(path);
    end.emplace(path, notifier_, ranges_);
  }

  std::string any_file() {
    std::vector<std::string> files;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(trees_.source))
      if (!entry.is_symlink() && entry.is_regular_file() && entry.file_size() > 0)
        files.push_back(entry.path());
    std::ranges::sort(files);
    return files.empty() ? "" : files[rng_.below(files.size())];
  }

  void write_directly(int fd) {
    alignas(4096) std::array<uint8_t, 4096> page{};
    page.fill(static_cast<uint8_t>(rng_.next()));
    iocb request{};
    request.aio_lio_opcode = IOCB_CMD_PWRITE;
    request.aio_fildes = static_cast<uint32_t>(fd);
    request.aio_buf = reinterpret_cast<uintptr_t>(page.data());
    request.aio_nbytes = page.size();
    request.aio_offset = static_cast<int64_t>(rng_.below(12) * page.size());
    iocb* requests = &request;
    io_event done{};
    if (rng_.chance(1, 2) && syscall(SYS_io_submit, aio_, 1, &requests) == 1)
      REQUIRE(syscall(SYS_io_getevents, aio_, 1, 1, &done, nullptr) == 1);
    else
      must(write_at(fd, page, static_cast<uint64_t>(request.aio_offset)));
  }

  void change(size_t count) {
    for (size_t i = 0; i < count; ++i) {
      const uint64_t kind = rng_.below(20);
      const std::string file = kind < 2 ? any_file() : "";
      if (!file.empty() && rng_.chance(1, 2))
        std::filesystem::resize_file(file, ChangedRanges::kLargeFile + rng_.below(kChunk));
      if (kind == 0 && !file.empty()) mappings_.emplace_back(file);
      if (kind == 1 && !file.empty()) direct_.emplace_back(open(file.c_str(), O_WRONLY | O_DIRECT));
      if (kind < 5 && !mappings_.empty())
        mappings_[rng_.below(mappings_.size())].store(static_cast<char>(rng_.next()));
      if (kind == 5 && !direct_.empty()) write_directly(direct_[rng_.below(direct_.size())].get());
      if (kind > 5) links_.merge(change_randomly(trees_, 1, rng_));
      if (mappings_.size() > 3) mappings_.pop_front();
      if (direct_.size() > 2) direct_.pop_front();
      if (rng_.chance(1, 60)) notifier_.lose_events();
      if (rng_.chance(1, 60)) ranges_.trace.lose_events(true);
    }
  }

  bool look() {
    // A write through a link that is gone again causes no event for the file's other names. Only
    // the next sweep or the last round finds it: docs/known-problems.md.
    for (const auto& [path, inode] : links_)
      if (struct stat info{}; lstat(path.c_str(), &info) != 0 || info.st_ino != inode)
        for (const Manifest::Row& row : primary_->manifest.with_inode(inode))
          primary_->changes.suspect(row.path);
    list_open_files(primary_->changes);
    return primary_->changes.look(trees_.source_root).value().any;
  }

  Hash128 standby_digest() {
    OpCallback unheard;
    standby_->changes.set_at_rest(true);
    must(scan(standby_->changes, trees_.copy_root, unheard));
    return standby_->manifest.digest();
  }

  /// False: the connection broke.
  bool send(OpSink& sink) {
    size_t races = rng_.below(6);
    uint64_t ops_left = rng_.chance(1, 5) ? rng_.below(30) : UINT64_MAX;
    bool frozen = false;
    OpCallback wire([&](const Op& op) -> Status {
      if (ops_left-- == 0) return fail(ErrorCode::kRefused, "it broke");
      if (!frozen && races > 0 && rng_.chance(1, 4)) --races, change(1 + rng_.below(3));
      return op.kind == Op::Kind::kKeep ? Status{} : sink.put(op);
    });
    Status sent;
    for (int passes = 0; sent && !frozen && look(); ++passes) {
      REQUIRE(passes < 30);
      frozen = rng_.chance(1, 4);
      sent = send_changes(primary_->changes, trees_.source_root, wire, {.frozen = frozen});
      if (!sent && sent.error().code == ErrorCode::kUnavailable) sent = {}, frozen = false;
      if (sent && rng_.chance(1, 4)) primary_->manifest.commit();  // as a long pass does
    }
    races = 0;
    if (sent) sent = primary_->manifest.send_pending(0, wire);
    if (!sent && sent.error().code != ErrorCode::kRefused) must(sent);
    return sent.has_value();
  }

  /// False: the copier was killed on the way.
  bool apply(const std::string& path) {
    const auto journal = Journal::open(path);
    REQUIRE(journal);
    for (bool first = true;; first = false) {
      Applier applier({trees_.copy_fd.get()}, {trees_.stage});
      uint64_t ops_left = rng_.chance(1, 3) ? rng_.below(25) : UINT64_MAX;
      OpCallback disk([&](const Op& op) {
        return ops_left-- == 0 ? fail("killed") : (must(applier.put(op)), Status{});
      });
      if (journal->apply(applier, &disk) && rng_.chance(5, 6)) return first;
    }
  }

  bool attempt() {
    const std::string path = trees_.top + "/journal";
    must(Journal::remove(path));
    must(remove_tree(trees_.stage));
    if (standby_digest() != primary_->manifest.digest()) {
      Learner learner(primary_->manifest);
      must(standby_->manifest.describe(0, learner));
      must(learner.finish());
      primary_->changes.suspect_all();
      primary_->manifest.commit();
    }
    JournalWriter journal(path);
    Intake intake(0, standby_->manifest, trees_.copy_root, trees_.stage,
                  whole_ ? &journal : nullptr);
    if (!send(intake)) {
      primary_->changes.roll_back();
      standby_->changes.roll_back();
      return false;
    }
    must(intake.seal());
    REQUIRE(standby_->manifest.digest() == primary_->manifest.digest());
    must(journal.commit(""));
    primary_->changes.commit();
    if (!apply(path)) return restart(standby_, "/standby"), true;
    must(intake.finish());
    // The copier's own writes raise no suspicion.
    if (whole_) REQUIRE(standby_->manifest.unstamped(1).empty());
    return true;
  }

  Rng rng_;
  Trees trees_;
  Notifier notifier_;
  RangeSupport ranges_{true, trees_.top + "/off"};
  std::optional<End> primary_;
  std::optional<End> standby_;
  std::deque<Mapping> mappings_;
  std::deque<Fd> direct_;
  std::multimap<std::string, ino_t> links_;  ///< made since the last capture
  aio_context_t aio_ = 0;
  bool whole_ = false;
};

uint64_t setting(const char* name, uint64_t fallback) {
  const char* text = std::getenv(name);
  return text != nullptr ? std::strtoull(text, nullptr, 10) : fallback;
}

}  // namespace

TEST_CASE("images: each equals the tree, with lost events, broken links and restarts" *
          doctest::test_suite("kernel")) {
  if (const Trees trees; file_system_of(trees.source_fd.get()) != FileSystem::kTested)
    return test::skipped("set TMPDIR to a folder on ext4, XFS or Btrfs");
  const uint64_t first = setting("KITH_SEED", 1);
  for (uint64_t seed = first; seed < first + setting("KITH_SEEDS", 10); ++seed) {
    Run run(seed);
    for (int round = 0; round < 12; ++round) {
      CAPTURE(seed);
      CAPTURE(round);
      run.round();
    }
  }
}

}  // namespace kith::copier::capture_property
