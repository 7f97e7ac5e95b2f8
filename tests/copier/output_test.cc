// The kernel counts each kind of commit, and holds the packets that follow one.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/if.h>

#include <cstring>
#include <future>

#include "../skip.h"
#include "copier/output/packet_queue.h"
#include "copier/send/item_watch.h"
#include "io/loop.h"
#include "trees.h"

namespace kith::copier::output_test {
namespace {

using namespace std::chrono_literals;

constexpr uint32_t kSlot = 7;

/// A control group for processes that stand for a container.
class Group {
 public:
  Group() { (void)mkdir(path_.c_str(), 0755); }
  ~Group() { (void)rmdir(path_.c_str()); }

  /// `joined` gets its folder in /proc before it works. Returns when it has ended.
  void run(const std::function<void()>& work,
           const std::function<void(const std::string&)>& joined = {}) const {
    std::array<int, 2> go{};
    REQUIRE(pipe(go.data()) == 0);
    const Fd from(go[0]);
    const Fd to(go[1]);
    const pid_t child = fork();
    if (char byte = 0; child == 0) {
      if (read(from.get(), &byte, 1) == 1) work();
      _exit(0);
    }
    const std::string pid = std::to_string(child);
    const Fd members(open((path_ + "/cgroup.procs").c_str(), O_WRONLY));
    CHECK(write(members.get(), pid.data(), pid.size()) > 0);
    if (joined) joined("/proc/" + pid);
    CHECK(write(to.get(), "", 1) == 1);
    waitpid(child, nullptr, 0);
  }

 private:
  std::string path_ =
      std::string(access("/sys/fs/cgroup/unified", F_OK) == 0 ? "/sys/fs/cgroup/unified"
                                                              : "/sys/fs/cgroup") +
      "/kith-output-test-" + std::to_string(getpid());
};

void unlock(int fd, off_t byte) {
  struct flock lock {};
  lock.l_start = byte;
  lock.l_len = 1;
  for (const int type : {F_WRLCK, F_UNLCK}) {
    lock.l_type = static_cast<int16_t>(type);
    (void)fcntl(fd, F_SETLK, &lock);
  }
}

bool arrives(const Fd& socket) {
  pollfd waits{socket.get(), POLLIN, 0};
  std::array<char, 1 << 16> bytes{};
  return poll(&waits, 1, 100) == 1 && recv(socket.get(), bytes.data(), bytes.size(), 0) > 0;
}

/// Two connected sockets on the loopback address.
std::pair<Fd, Fd> connected(int family, int type) {
  sockaddr_in6 six{AF_INET6, 0, 0, in6addr_loopback, 0};
  sockaddr_in four{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
  auto* address =
      family == AF_INET ? reinterpret_cast<sockaddr*>(&four) : reinterpret_cast<sockaddr*>(&six);
  socklen_t size = family == AF_INET ? sizeof four : sizeof six;
  Fd server(socket(family, type, 0));
  Fd client(socket(family, type, 0));
  REQUIRE(bind(server.get(), address, size) == 0);
  REQUIRE(getsockname(server.get(), address, &size) == 0);
  (void)listen(server.get(), 1);
  REQUIRE(connect(client.get(), address, size) == 0);
  return {std::move(client),
          type == SOCK_STREAM ? Fd(accept(server.get(), nullptr, nullptr)) : std::move(server)};
}

void check_packets(const CommitMarks& marks, int family, int type) {
  REQUIRE(unshare(CLONE_NEWNET) == 0);
  ifreq loopback{{"lo"}, {}};
  loopback.ifr_flags = IFF_UP;
  REQUIRE(ioctl(Fd(socket(AF_INET, SOCK_DGRAM, 0)).get(), SIOCSIFFLAGS, &loopback) == 0);
  const auto inside = CommitMarks::addresses();
  const auto filter = marks.filter({kSlot, 0}, *inside);
  REQUIRE_MESSAGE(filter.has_value(), filter.error().message);
  auto queue = PacketQueue::open(Fd(open("/proc/thread-self/ns/net", O_RDONLY)).get(), *filter, {});
  REQUIRE_MESSAGE(queue.has_value(), queue.error().message);
  const Slot slot = marks.slot(kSlot);
  slot.reset();
  slot.hold_until(kNever);
  const auto sockets = connected(family, type);  // a handshake does not wait
  const auto passes = [&] {
    return send(sockets.first.get(), "x", 1, 0) == 1 && arrives(sockets.second);
  };

  CHECK_FALSE(passes());
  CHECK(slot.waiting_since() <= read_now().mono);
  const auto last = queue->read();
  REQUIRE(last.has_value());
  queue->release(*last);
  CHECK(arrives(sockets.second));

  slot.set_covered(slot.commits());
  CHECK(passes());
  slot.set_covered(0);
  CHECK_FALSE(passes());
  PacketQueue::release_all(queue->descriptor(), queue->number());
  CHECK(arrives(sockets.second));

  slot.hold_until(read_now().mono);
  CHECK(passes());
}

}  // namespace

TEST_SUITE("kernel") {
  TEST_CASE("output commit: each kind of commit counts, and nothing else does") {
    const Trees trees;
    if (geteuid() != 0 || file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("it needs root, and ext4, XFS or Btrfs");
    const auto marks = CommitMarks::open();
    REQUIRE_MESSAGE(marks.has_value(), marks.error().message);
    must((*marks)->check(trees.source_fd.get()));
    const Group group;
    group.run([] {},
              [&](const std::string& process) {
                must((*marks)->add(ControlGroup::of(process).value(), kSlot));
              });
    const std::string path = trees.source + "/file";
    put_file(path, random_text(8192, 1));
    const auto counts = [&](int flags, const std::function<void(int)>& work) {
      const uint64_t before = (*marks)->slot(kSlot).commits();
      group.run([&] {
        const int fd = open(path.c_str(), O_RDWR | flags);
        if (write(fd, "x", 1) == 1) work(fd);
      });
      return (*marks)->slot(kSlot).commits() != before;
    };
    CHECK(counts(0, fsync));
    CHECK(counts(0, fdatasync));
    CHECK(counts(0, syncfs));
    CHECK(counts(O_SYNC, [](int) {}));
    CHECK(counts(O_DSYNC, [](int) {}));
    CHECK(counts(0, [&](int) { fsync(trees.source_fd.get()); }));
    CHECK(counts(0, [](int fd) {
      msync(mmap(nullptr, 4096, PROT_WRITE, MAP_SHARED, fd, 0), 4096, MS_SYNC);
    }));
    CHECK(counts(0, [](int fd) { unlock(fd, 120); }));
    CHECK_FALSE(counts(0, [](int) {}));
    // A lock that the kernel has kept from the first program counts too, so one of several is
    // enough.
    const auto reads = [&] { return counts(0, [](int fd) { unlock(fd, 123); }); };
    CHECK_FALSE((reads() && reads() && reads()));

    const uint64_t before = (*marks)->slot(kSlot).commits();
    fsync(trees.source_fd.get());
    CHECK((*marks)->slot(kSlot).commits() == before);
  }

  TEST_CASE("output commit: a packet waits until it is covered, released or past the deadline") {
    const std::string release = read_file("/proc/sys/kernel/osrelease").value();
    if (geteuid() != 0 || strverscmp(release.c_str(), "5.12") < 0)
      return test::skipped("it needs root, and Linux 5.12");
    const auto marks = CommitMarks::open();
    REQUIRE_MESSAGE(marks.has_value(), marks.error().message);
    must(PacketQueue::test(**marks, false));
    must(PacketQueue::test(**marks, true));
    for (const int family : {AF_INET, AF_INET6})
      for (const int type : {SOCK_DGRAM, SOCK_STREAM})
        std::async(std::launch::async, check_packets, std::cref(**marks), family, type).get();
  }

  TEST_CASE("output commit: a firewall that was saved with the rule in it can be loaded") {
    const std::string release = read_file("/proc/sys/kernel/osrelease").value();
    if (geteuid() != 0 || strverscmp(release.c_str(), "5.12") < 0)
      return test::skipped("it needs root, and Linux 5.12");
    const auto marks = CommitMarks::open();
    REQUIRE_MESSAGE(marks.has_value(), marks.error().message);
    const Trees trees;
    const std::string saved = trees.source + "/nftables.conf";
    const auto shell = [](const std::string& command) {
      return std::system(command.c_str());  // NOLINT(concurrency-mt-unsafe,cert-env33-c)
    };
    std::async(std::launch::async, [&] {
      REQUIRE(unshare(CLONE_NEWNET) == 0);
      const auto filter = (*marks)->filter({kSlot, 0}, CommitMarks::addresses().value());
      const auto add_rule = [&] {
        return PacketQueue::open(Fd(open("/proc/thread-self/ns/net", O_RDONLY)).get(),
                                 filter.value(), ControlGroup::of("/proc/self").value());
      };
      {
        const auto queue = add_rule();
        REQUIRE(shell("nft list ruleset > " + saved) == 0);
        REQUIRE(read_file(saved).value().find("kith-commits") != std::string::npos);
      }
      const auto later = add_rule();
      REQUIRE(later.has_value());
      CHECK(shell("nft -f " + saved) == 0);
    }).get();
  }
}

TEST_CASE("output commit: a commit has a file read again whose last reading has missed a store") {
  Trees trees;
  const std::string path = trees.source + "/mapped";
  put_file(path, std::string(Mapping::kSize, 'a'));
  const Mapping mapping(path);
  list_open_files(trees.changes);
  trees.copy_directly();

  // As after a pass between the fault, which moves the stamp, and the store.
  mapping.store('b');
  struct stat info {};
  REQUIRE(stat(path.c_str(), &info) == 0);
  const auto before = trees.manifest.find("mapped");
  Manifest::Known raced = *before;
  raced.stamp = stamp_of(info);
  raced.trust = Trust::kRecent;
  trees.manifest.put("mapped", raced, before);
  REQUIRE_FALSE(trees.moved());

  trees.changes.doubt_racing_stores();
  trees.copy_directly();
  CHECK(read_file(trees.copy + "/mapped").value() == read_file(path).value());
}

TEST_CASE("output commit: removals that brief rounds share still have the standby keep its files") {
  ItemWatch watch;
  const Instant begun = Instant{} + 2h;
  int rounds = 0;
  while (rounds < 1000 && !watch.may_be_wiped({.any = true, .removed = 10}, begun + rounds * 1ms))
    ++rounds;
  CHECK(rounds == 99);
  CHECK(watch.wants_keeping({}, false, begun + 100ms));

  ItemWatch steady;
  for (int i = 0; i < 1000; ++i)
    REQUIRE_FALSE(steady.may_be_wiped({.any = true, .removed = 10}, begun + i * 100ms));
}

}  // namespace kith::copier::output_test
