// `./run kernels` runs these with TMPDIR on ZFS. They hold on the other file systems too.

#include <doctest/doctest.h>

#include "counter.h"
#include "volumes/copier/receive/standby.h"

namespace kith::volumes::zfs_test {
namespace {

struct Hosts {
  bool start() {
    if (!check_file_system(trees.source_fd.get(), trees.source, true))
      return test::skipped("this needs TMPDIR on a file system that can have standbys"), false;
    put_file(a.volume + "/ballast", random_text(1 << 20, 1));
    a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
    return true;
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
    for (int image = 0; image < 10; ++image) {
      const uint64_t before = CountingChild::in(a.volume + "/z");
      link.wait_current();
      const auto copy = open_root(b.path());
      must(lock_standby(copy->get()));
      CHECK(CountingChild::in(b.path() + "/z") >= before);
      CHECK(CountingChild::in(b.path() + "/a") - CountingChild::in(b.path() + "/z") <= 1);
    }
  }
}

}  // namespace kith::volumes::zfs_test
