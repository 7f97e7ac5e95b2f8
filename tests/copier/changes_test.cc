#include <doctest/doctest.h>
#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

#include "copier/tree/intake.h"
#include "copier/tree/scrubber.h"
#include "io/loop.h"
#include "trees.h"

namespace kith::copier::changes_test {
namespace {

using namespace std::chrono_literals;

struct Watched : Trees {
  /// The paths of the ops of that kind, in one round.
  std::vector<std::string> sent(Op::Kind kind) {
    std::vector<std::string> paths;
    OpCallback sink([&](const Op& op) {
      return op.kind == kind ? paths.push_back(op.path) : void(), Status{};
    });
    send(sink);
    return paths;
  }
  /// As if the file had changed under its stamp since it was read.
  void outdate(const std::string& path, Trust trust) {
    const auto before = manifest.find(path);
    Manifest::Known other = before.value();
    ++other.entry.content.low;
    other.trust = trust;
    manifest.put(path, other, before);
    manifest.commit();
  }
};

/// A whole standby, and its next round.
struct Following : Trees {
  void begin() {
    copy_directly();
    OpCallback unheard;
    Changes at_rest(theirs);
    must(scan(at_rest, copy_root, unheard));
  }
  Manifest theirs{7};
  JournalWriter journal{top + "/journal"};
  Intake intake{0, theirs, copy_root, stage, &journal};
};

}  // namespace

TEST_CASE_FIXTURE(Watched, "changes: a look while frozen walks no tree") {
  for (int i = 0; i < 600; ++i) put_file(source + "/" + std::to_string(i), "");
  (void)sent(Op::Kind::kPut);
  REQUIRE_FALSE(moved());
  put_file(source + "/new", "x");
  CHECK(changes.look(source_root, true).value().any);
  notifier.lose_events();
  CHECK(changes.look(source_root, true).error().code == ErrorCode::kUnavailable);
  CHECK(sent(Op::Kind::kReplace) == std::vector<std::string>{"new"});
}

TEST_CASE_FIXTURE(Watched, "changes: a rename during a pass is sent as a rename") {
  put_file(source + "/incoming/film", random_text(kChunk, 1));
  copy_directly();
  put_file(source + "/incoming/done", "");
  REQUIRE(moved());
  std::filesystem::rename(source + "/incoming", source + "/films");
  OpCallback unheard;
  must(send_changes(changes, source_root, unheard));
  CHECK(sent(Op::Kind::kData).empty());
}

TEST_CASE_FIXTURE(Watched, "changes: holes are not read") {
  put_file(source + "/disk", "end", uint64_t{4} << 30);
  const int64_t before = bytes_read();
  CHECK(sent(Op::Kind::kData).size() == 1);
  put_file(source + "/disk", "begin");
  CHECK(sent(Op::Kind::kData).size() == 1);
  CHECK(bytes_read() - before < 2 << 20);
}

TEST_CASE_FIXTURE(Watched, "changes: the last round has a store that stalled, however long ago") {
  put_file(source + "/db", "rows");
  const Mapping mapping(source + "/db");
  copy_directly();
  REQUIRE_FALSE(moved());
  struct stat info {};
  REQUIRE(stat((source + "/db").c_str(), &info) == 0);
  CHECK(changes.trust_in(info, false) == Trust::kRecent);
  info.st_ctim.tv_sec -= 3600;
  REQUIRE(changes.trust_in(info, false) == Trust::kMapped);
  outdate("db", Trust::kMapped);
  changes.confirm();
  CHECK_FALSE(moved());
  changes.confirm_all();
  SUBCASE("it is sent") {
    CHECK(sent(Op::Kind::kData).size() == 1);
  }
  SUBCASE("it is not called damage") {
    CHECK(sent(Op::Kind::kKeep).empty());
  }
}

TEST_CASE_FIXTURE(Watched, "changes: a write under the old time is not called damage") {
  put_file(source + "/song", "old tags");
  copy_directly();
  manifest.set_trust("song", Trust::kConfirmed);
  changes.commit();
  const auto time = std::filesystem::last_write_time(source + "/song");
  put_file(source + "/song", "new tags");
  std::filesystem::last_write_time(source + "/song", time);
  REQUIRE(moved());
  changes.roll_back();
  CHECK(sent(Op::Kind::kKeep).empty());
}

TEST_CASE_FIXTURE(Watched, "changes: damage is kept however the file comes to be read") {
  put_file(source + "/photo", "wedding");
  copy_directly();
  outdate("photo", Trust::kConfirmed);
  REQUIRE_FALSE(moved());
  SUBCASE("after a power cut") {
    changes.doubt_after_crash();
  }
  SUBCASE("after chmod") {
    REQUIRE(chmod((source + "/photo").c_str(), 0600) == 0);
  }
  SUBCASE("on a new disk") {
    manifest.forget_stamps();
  }
  CHECK(sent(Op::Kind::kKeep) == std::vector<std::string>{"photo"});
}

TEST_CASE_FIXTURE(
    Watched,
    "scrubber: it goes on after a restart, and leaves an idle tree alone until it is due") {
  for (const char* name : {"/a", "/b", "/c"}) put_file(source + name, random_text(kChunk, 1));
  put_file(source + "/z", "wedding");
  copy_directly();
  outdate("z", Trust::kConfirmed);
  const Now start = read_now();
  const auto after = [&](std::chrono::minutes time) {
    return Now{start.mono + time, {start.wall.ms + time / 1ms}};
  };
  std::optional<Scrubber> scrubber(std::in_place, changes, start);
  CHECK_FALSE(scrubber->busy(after(23h), 24h));
  REQUIRE(scrubber->busy(after(24h), 24h));
  int64_t cost = scrubber->step(source_root, after(24h))->cost;
  scrubber.emplace(changes, after(25h));
  while (scrubber->busy(after(25h), 24h)) cost += scrubber->step(source_root, after(25h))->cost;
  CHECK(cost / static_cast<int64_t>(kChunk) == 3);
  CHECK(sent(Op::Kind::kKeep) == std::vector<std::string>{"z"});

  // A sweep finds what has caused no event.
  for (int i = 0; i < 2; ++i) {  // forgets that the scrub has opened the files
    (void)changes.wants_open_files(start);
    changes.set_open_files(OpenFiles{}, start);
  }
  std::filesystem::create_hard_link(source + "/a", outside + "/link");
  put_file(outside + "/link", "changed");
  REQUIRE_FALSE(moved());
  while (scrubber->busy(after(27h), 24h)) REQUIRE(scrubber->step(source_root, after(27h)));
  CHECK(sent(Op::Kind::kData).size() == 1);
}

TEST_CASE_FIXTURE(Watched, "scrubber: an idle tree is swept for as long as it has outside links") {
  put_file(source + "/film", "first cut");
  std::filesystem::create_hard_link(source + "/film", source + "/inside");
  std::filesystem::create_hard_link(source + "/film", outside + "/link");
  copy_directly();
  changes.suspect_all();  // as at the copier's start
  REQUIRE_FALSE(moved());
  Now now = read_now();
  Scrubber scrubber(changes, now);
  const auto sweeps = [&] {
    now.mono += Scrubber::kSweepEvery;
    const bool due = scrubber.busy(now, {});
    while (scrubber.busy(now, {})) REQUIRE(scrubber.step(source_root, now));
    return due;
  };
  CHECK(sweeps());
  for (int i = 0; i < 2; ++i) {  // forgets that the copy has opened the file
    (void)changes.wants_open_files(now);
    changes.set_open_files(OpenFiles{}, now);
  }
  put_file(outside + "/link", "final cut");
  REQUIRE_FALSE(moved());
  CHECK(sweeps());
  copy_directly();
  CHECK(read_file(copy + "/film").value() == "final cut");

  std::filesystem::remove(outside + "/link");
  CHECK(sweeps());
  CHECK_FALSE(sweeps());
}

TEST_CASE_FIXTURE(Watched,
                  "changes: a program outside the containers is followed once it has stored") {
  put_file(source + "/db", "rows");
  copy_directly();
  const Mapping mapping(source + "/db");
  for (const char value : {'a', 'b'}) {
    mapping.store(value);
    for (int i = 0; i < 4; ++i) {
      (void)changes.wants_open_files(read_now());
      changes.set_open_files(OpenFiles{}, read_now());
      Applier applier({copy_fd.get()});
      must(scan(changes, source_root, applier));
    }
    CHECK(read_file(copy + "/db")->front() == value);
  }
}

TEST_CASE_FIXTURE(Following, "intake: large additions bypass the journal") {
  put_file(source + "/films/growing", "head");
  begin();
  const Description before = describe(copy);
  put_file(source + "/films/growing", random_text(5 * kChunk, 1), 4);
  for (int i = 0; i < 8; ++i)
    put_file(source + "/photos/" + std::to_string(i), random_text(kChunk, 2));
  send(intake);
  must(intake.seal());
  CHECK(journal.size() <= Intake::kSmallJournal + kBlock);
  CHECK(difference(before, describe(copy)) == "");
  must(journal.commit(""));
  Applier applier({copy_fd.get()}, {stage});
  must(Journal::open(top + "/journal")->apply(applier));
  CHECK(difference(describe(source), describe(copy)) == "");
}

TEST_CASE_FIXTURE(Following, "intake: a patch does not hide damage") {
  put_file(source + "/base/rows", std::string(4 * kBlock, 'x'));
  begin();
  put_file(source + "/base/rows", "patch");
  const std::string rows = copy + "/base/rows";
  SUBCASE("removed") {
    std::filesystem::remove_all(copy + "/base");
  }
  SUBCASE("truncated") {
    std::filesystem::resize_file(rows, kBlock);
  }
  SUBCASE("altered under its old time") {
    const auto time = std::filesystem::last_write_time(rows);
    put_file(rows, "damage", kBlock);
    std::filesystem::last_write_time(rows, time);
  }
  SUBCASE("altered while the round arrives") {
    send(intake);
    put_file(rows, "damage", kBlock);
  }
  const Status sent = scan(changes, source_root, intake);
  const Status sealed = sent ? intake.seal() : sent;
  REQUIRE_FALSE(sealed);
  CHECK(sealed.error().code == ErrorCode::kConflict);
}

}  // namespace kith::copier::changes_test
