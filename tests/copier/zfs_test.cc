// `./run kernels` runs these with TMPDIR on ZFS. They hold on the other file systems too.

#include <doctest/doctest.h>

#include "base/size_text.h"
#include "copier/receive/standby.h"
#include "copier/send/zfs_snapshots.h"
#include "counter.h"
#include "io/command.h"

namespace kith::copier::zfs_test {
namespace {

struct Hosts {
  bool start() {
    if (!check_file_system(trees.source_fd.get(), trees.source, true))
      return test::skipped("this needs TMPDIR on a file system that can have standbys"), false;
    put_file(a.volume + "/ballast", random_text(1 << 20, 1));
    a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
    return true;
  }

  [[nodiscard]] bool on_zfs() const {
    return file_system_of(trees.source_fd.get()) == FileSystem::kZfs;
  }
  static std::string snapshots() {
    return run_command({"zfs", "list", "-H", "-o", "name", "-t", "snapshot"}).value().output;
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost a{trees.top + "/a", freezer};
  TestHost b{trees.top + "/b", freezer};
};

}  // namespace

TEST_SUITE("zfs") {
  TEST_CASE_FIXTURE(Hosts, "zfs: random changes arrive, also after a failover and a rewind") {
    if (!start()) return;
    Rng rng(3);
    for (auto [from, to] : {std::pair(&a, &b), std::pair(&b, &a)}) {
      trees.source = from->volume;
      for (int connection = 0; connection < 3; ++connection) {
        (void)change_randomly(trees, 30, rng);
        from->restart(), to->restart();
        const TestLink link(*from, *to);
        link.wait_equal();
        put_file(from->volume + "/live", random_text(50'000, rng.next()), rng.below(100'000));
        link.wait_equal();
      }
      const Description last = describe(from->volume);
      put_file(from->volume + "/lost", "write");
      to->run({.kind = CopyJob::Kind::kPromote,
               .items = {},
               .rank = {0, from->copy().rank.generation + 1}});
      CHECK(difference(last, describe(to->volume)) == "");
      from->run({.kind = CopyJob::Kind::kRetire, .items = {}, .winner = {to->copy().lineage}});
    }
  }

  TEST_CASE_FIXTURE(Hosts, "zfs: each image of mapped files is recent, and of one instant") {
    if (!start()) return;
    const CountingChild counter({a.volume + "/a", a.volume + "/z"});
    if (!counter.runs()) return;
    a.run_container(counter.id, counter.pid, a.volume);
    TestLink link(a, b);
    link.change_order([](SendOrder& order) { order.services = {""}; });
    link.wait_current();
    for (int capture = 0; capture < 10; ++capture) {
      const uint64_t before = CountingChild::in(a.volume + "/z");
      link.wait_current();
      const auto copy = open_root(b.path());
      must(lock_standby(copy->get()));
      CHECK(CountingChild::in(b.path() + "/z") >= before);
      CHECK(CountingChild::in(b.path() + "/a") - CountingChild::in(b.path() + "/z") <= 1);
    }
  }

  TEST_CASE_FIXTURE(Hosts, "zfs: a busy file that no freeze could read is read from a snapshot") {
    if (!start() || !on_zfs()) return;
    a.setup.max_freeze = std::chrono::milliseconds(200);
    a.restart();
    const CountingChild counter({a.volume + "/a", a.volume + "/z"});
    if (!counter.runs()) return;
    std::filesystem::resize_file(a.volume + "/a", 160 << 20);
    a.run_container(counter.id, counter.pid, a.volume);
    {
      TestLink link(a, b);
      link.change_order([](SendOrder& order) { order.services = {""}; });
      for (int capture = 0; capture < 3; ++capture) {
        const std::string added = "/new-" + std::to_string(capture) + "/file";
        put_file(a.volume + added, "added");
        const uint64_t before = CountingChild::in(a.volume + "/z");
        link.wait_current();
        const auto copy = open_root(b.path());
        must(lock_standby(copy->get()));
        CHECK(CountingChild::in(b.path() + "/z") >= before);
        CHECK(CountingChild::in(b.path() + "/a") - CountingChild::in(b.path() + "/z") <= 1);
        CHECK(read_file(b.path() + added).value_or("") == "added");
      }
      MESSAGE("longest pause: ", span_text(link.state().longest_pause));
    }
    CHECK(run_command({"zpool", "history"})->output.find("zfs snapshot") != std::string::npos);
    CHECK(snapshots() == "");
  }

  TEST_CASE_FIXTURE(Hosts, "zfs: a snapshot is as of its freeze, and outlives no crash") {
    if (!start() || !on_zfs()) return;
    Manifest manifest(1);
    Changes changes(manifest);
    std::vector<Source> sources;
    sources.push_back({changes, *open_tree(a.volume)});
    REQUIRE(changes.look(sources[0].root));
    const std::string notes = a.copier->places.folder();
    {
      const auto taken = prepare_zfs_snapshots(notes, sources).value();
      must(taken->take());
      put_file(a.volume + "/later", "");
      must(destroy_left_snapshots(notes));
      sources[0].root.selection = {{"/ballast", true}};
      const Root then = taken->open(sources[0]).value();
      CHECK(then.selects("ballast"));
      CHECK_FALSE(then.selects("hole"));
      CHECK(open_file(then.fd.get(), "ballast"));
      CHECK_FALSE(open_file(then.fd.get(), "later"));
    }
    CHECK(snapshots() == "");
    const pid_t copier = fork();
    if (copier == 0) {
      const auto taken = prepare_zfs_snapshots(notes, sources).value();
      _exit(taken->take() && taken->open(sources[0]) ? 0 : 1);
    }
    int status = -1;
    REQUIRE((waitpid(copier, &status, 0) == copier && status == 0));
    CHECK(snapshots().find("@kith-round-") != std::string::npos);
    must(destroy_left_snapshots(notes));
    CHECK(snapshots() == "");
  }
}

}  // namespace kith::copier::zfs_test
