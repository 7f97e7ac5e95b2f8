#include "copier/mounts.h"

#include <doctest/doctest.h>
#include <sched.h>
#include <sqlite3.h>
#include <sys/mount.h>
#include <sys/socket.h>

#include <future>

#include "copier/content.h"
#include "copier/jobs.h"
#include "copier/sqlite_file.h"
#include "counter.h"
#include "io/loop.h"

namespace kith::copier::mounts_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using doctest::Contains;

/// A process in a control group, whose root is an overlay with one bind mount at /app/data. It runs
/// SQL on that. Start it before any link.
class SmallContainer {
 public:
  SmallContainer(const std::string& top, const std::string& source, bool writes = true) {
    const std::string layers = top + "/" + id;
    for (const char* name : {"/lower/app", "/upper", "/work", "/root"})
      fs::create_directories(layers + name);
    fs::is_directory(source) ? (void)fs::create_directory(layers + "/lower/app/data")
                             : put_file(layers + "/lower/app/data", "");
    std::array<int, 2> ends{};
    if (mkdir(group_.c_str(), 0755) != 0 ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0)
      return;
    if ((pid = fork()) == 0) serve(layers, source, writes, ends[1]);
    close(ends[1]);
    socket_ = Fd(ends[0]);
    std::ofstream(group_ + "/cgroup.procs") << pid;
    ready_ = answer() && freezer_of(id, pid);
  }
  ~SmallContainer() { stop(); }

  [[nodiscard]] bool runs() const {
    return ready_ || (test::skipped("this needs root, overlayfs and control groups"), false);
  }
  void sql(const std::string& text) const {
    REQUIRE(send(socket_.get(), text.c_str(), text.size() + 1, MSG_NOSIGNAL) > 0);
    REQUIRE(answer());
  }
  void stop() {
    if (pid > 0) kill(pid, SIGKILL), waitpid(std::exchange(pid, 0), nullptr, 0);
    rmdir(group_.c_str());
  }

  const std::string id = "kith-test-" + random_id();
  int pid = 0;

 private:
  [[noreturn]] static void serve(const std::string& layers, const std::string& source, bool writes,
                                 int socket) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    const std::string root = layers + "/root";
    const std::string point = root + "/app/data";
    const std::string options =
        "lowerdir=" + layers + "/lower,upperdir=" + layers + "/upper,workdir=" + layers + "/work";
    char worked =
        unshare(CLONE_NEWNS) == 0 && mount("none", "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0 &&
        mount("overlay", root.c_str(), "overlay", 0, options.c_str()) == 0 &&
        mount(source.c_str(), point.c_str(), nullptr, MS_BIND, nullptr) == 0 &&
        (writes || mount("", point.c_str(), nullptr, MS_BIND | MS_REMOUNT | MS_RDONLY, "") == 0) &&
        chroot(root.c_str()) == 0;
    sqlite3* db = nullptr;
    std::array<char, 1000> text{};
    while (write(socket, &worked, 1) == 1 && worked != 0 && read(socket, &text, text.size()) > 0)
      worked = (db != nullptr || sqlite3_open("/app/data", &db) == SQLITE_OK) &&
               sqlite3_exec(db, text.data(), nullptr, nullptr, nullptr) == SQLITE_OK;
    _exit(0);
  }
  [[nodiscard]] bool answer() const {
    char worked = 0;
    return read(socket_.get(), &worked, 1) == 1 && worked != 0;
  }

  std::string group_ =
      (fs::exists("/sys/fs/cgroup/freezer") ? "/sys/fs/cgroup/freezer/" : "/sys/fs/cgroup/") + id;
  Fd socket_;
  bool ready_ = false;
};

/// The volume `db` has a database of 2,000 accounts, which a container mounts alone.
struct Accounts {
  /// Its cache is so small that the transaction changes the file long before its commit.
  static constexpr const char* kRaise = "BEGIN; UPDATE accounts SET balance = balance + 1;";

  bool start() {
    if (file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false;
    put_file(file, "");
    if (!container.emplace(trees.top, file).runs()) return false;
    container->sql(
        "PRAGMA cache_size = 10; CREATE TABLE accounts AS WITH RECURSIVE n(id) AS (SELECT 1 UNION "
        "SELECT id + 1 FROM n WHERE id < 2000) SELECT id, 0 balance, zeroblob(300) note FROM n");
    a.run_container(container->id, container->pid, file);
    a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
    return true;
  }
  void connect() {
    link.emplace(a, b).change_order([](SendOrder& order) { order.services = {""}; });
    link->wait_current();
  }
  /// For as long as many rounds would take.
  void give_rounds_time() const {
    const Instant begun = read_now().mono;
    link->wait_until(
        [&] { return link->state().current_at > begun + 100ms || read_now().mono > begun + 2s; });
  }
  /// `ok` and the sum of the balances.
  [[nodiscard]] std::string audit(const std::string& folder) const {
    const std::string copy = trees.top + "/" + random_id();
    fs::copy_file(folder + "/sub/app.db", copy);
    sqlite3* db = nullptr;
    sqlite3_open(copy.c_str(), &db);
    std::string out;
    sqlite3_exec(
        db, "PRAGMA integrity_check(1); SELECT ' ' || sum(balance) FROM accounts",
        [](void* text, int, char** row, char**) {
          return *static_cast<std::string*>(text) += *row, 0;
        },
        &out, nullptr);
    sqlite3_close(db);
    return out;
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost a{trees.top + "/a", freezer};
  TestHost b{trees.top + "/b", freezer};
  const std::string file = a.volume + "/sub/app.db";
  std::optional<SmallContainer> container;
  std::optional<TestLink> link;
};

/// The folder stacks/blog or a file in it is a unit's item, of which a container mounts something.
struct Blog {
  Blog() {
    put_file(folder + "/data/post", "first");
    put_file(folder + "/Caddyfile", "old");
  }
  bool start(const std::string& path, const std::string& mounted, bool writes) {
    item = {StorageItem::Kind::kPath, path};
    if (!container.emplace(trees.top, mounted, writes).runs()) return false;
    host.items = {item};
    host.run_container(container->id, container->pid, mounted);
    host.run({.kind = CopyJob::Kind::kClaim, .items = {}});
    host.run({.kind = CopyJob::Kind::kResume, .items = {}});
    SendOrder order{{item}, {}, {}, {}, 1s};
    order.parts = {{{item}}};
    host.copier->links.set_orders({{order}, {}}, {host.identity, KeyRing(ClusterKey::generate())});
    return true;
  }
  /// What a round would read, or its error.
  [[nodiscard]] doctest::String captured(const std::string& path = {}) {
    const auto content = open_content(*host.copier, item);
    if (!content) return content.error().message.c_str();
    const Root& root = content->root;
    return read_file("/proc/self/fd/" + std::to_string(root.fd.get()) + "/" + root.only + path)
        .value_or("nothing")
        .c_str();
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost host{trees.top + "/a", freezer};
  const std::string stacks = trees.top + "/stacks";
  const std::string folder = stacks + "/blog";
  StorageItem item;
  std::optional<SmallContainer> container;
};

}  // namespace

TEST_CASE_FIXTURE(Accounts,
                  "mounts: a database that is mounted alone is sent only between commits") {
  if (!start()) return;
  connect();
  container->sql(kRaise);
  REQUIRE(audit(a.volume) != "ok 0");
  give_rounds_time();
  CHECK(audit(b.path()) == "ok 0");
  container->sql("COMMIT");
  link->wait_current();
  CHECK(audit(b.path()) == "ok 2000");

  container->sql("PRAGMA journal_mode = WAL; INSERT INTO accounts VALUES (0, 0, '')");
  link->wait_until([&] { return !link->state().flaw.empty(); });
  CHECK(link->state().flaw.starts_with("db/sub/app.db is an SQLite database in WAL mode"));
  CHECK(link->state().flawed);
}

TEST_CASE_FIXTURE(Accounts, "mounts: a database that keeps its lock is sent between commits") {
  if (!start()) return;
  container->sql(std::string("PRAGMA locking_mode = EXCLUSIVE;") + kRaise + "COMMIT");
  connect();
  container->sql(kRaise);
  give_rounds_time();
  CHECK(audit(b.path()) == "ok 2000");
}

TEST_CASE_FIXTURE(Accounts,
                  "mounts: a handover undoes the transaction that its stop has cut short") {
  if (!start()) return;
  connect();
  container->sql(std::string(kRaise) + "COMMIT;" + kRaise +
                 "INSERT INTO accounts SELECT * FROM accounts");
  give_rounds_time();
  container->stop();
  a.run_nothing();
  give_rounds_time();
  // It is not kith that has stopped the container so far.
  CHECK(audit(a.volume) != "ok 2000");
  CHECK((audit(b.path()) == "ok 0" || audit(b.path()) == "ok 2000"));
  link->change_order([](SendOrder& order) { order.idle = true, order.hand_over = 1; });
  link->wait_until([&] { return a.copy().role == CopyRole::kClosed; });
  link.reset();
  CHECK(audit(a.volume) == "ok 2000");
  CHECK(audit(b.path()) == "ok 2000");
}

TEST_CASE_FIXTURE(Accounts, "mounts: a journal is not applied to what has replaced its database") {
  if (!start()) return;
  connect();
  container->sql(kRaise);
  give_rounds_time();
  container->stop();
  a.run_nothing();
  give_rounds_time();
  put_file(file, "a backup");
  const std::string restored = read_file(file).value();
  link->change_order([](SendOrder& order) { order.idle = true; });
  link->wait_equal();
  CHECK(hash_of(as_bytes(read_file(file).value()), 0) == hash_of(as_bytes(restored), 0));
}

TEST_CASE_FIXTURE(Accounts, "mounts: a checkpoint waits for the commit of such a database") {
  if (!start()) return;
  container->sql(kRaise);
  const DataJob job{.name = "bank", .trees = {{a.item}}, .copying = Copying::kAll};
  auto end = std::async(std::launch::async, [&] { return answer_data_job(*a.copier, job); });
  CHECK(end.wait_for(1s) == std::future_status::timeout);
  container->sql("COMMIT");
  CHECK(audit(end.get().checkpoint.trees.at(0).path) == "ok 2000");
}

TEST_CASE_FIXTURE(Blog, "mounts: a replaced file is copied as it is mounted only for a writer") {
  const std::string file = folder + "/Caddyfile";
  for (const bool writes : {false, true}) {
    put_file(file, "old");
    if (!start(file, file, writes)) return;
    put_file(file + ".new", "new");
    fs::rename(file + ".new", file);
    CHECK(captured() == (writes ? "old" : "new"));
  }
}

TEST_CASE_FIXTURE(Blog,
                  "mounts: a link that only a reader has mounted is followed to its new end") {
  const std::string link = stacks + "/current";
  bool file = false;
  SUBCASE("a file") {
    file = true;
  }
  SUBCASE("a folder") {}
  fs::create_symlink(file ? "blog/data/post" : "blog/data", link);
  if (!start(link, link, false)) return;
  put_file(folder + "/next/post", "second");
  fs::remove(link);
  CHECK(captured(file ? "" : "post") == "first");
  fs::create_symlink(file ? "blog/next/post" : "blog/next", link);
  CHECK(captured(file ? "" : "post") == "second");
}

TEST_CASE_FIXTURE(Blog, "mounts: a renamed folder is followed by a mount inside it") {
  std::string mounted = folder + "/data";
  SUBCASE("of a folder") {}
  SUBCASE("of a file") {
    mounted += "/post";
  }
  if (!start(folder, mounted, true)) return;
  fs::rename(folder, trees.outside + "/pages");
  put_file(trees.outside + "/pages/data/post", "later");
  CHECK(captured("data/post") == "later");
  put_file(folder + "/data/post", "another");
  CHECK(captured("data/post") == "later");
  fs::remove_all(folder);
  container->stop();
  host.run_nothing();
  CHECK(captured("data/post") == "later");
  CHECK_FALSE(open_content(*host.copier, item, Occasion::kStart));
}

TEST_CASE_FIXTURE(Blog, "mounts: a unit's item is found after a rename that no mount shows") {
  std::string path = folder;
  std::string renamed = stacks;
  SUBCASE("above a folder") {}
  SUBCASE("of a folder") {
    renamed = folder;
  }
  SUBCASE("above a file") {
    path += "/Caddyfile";
  }
  if (!start(path, trees.outside, true)) return;
  fs::rename(renamed, renamed + ".old");
  CHECK(captured(path == folder ? "Caddyfile" : "") == "old");
  fs::remove_all(renamed + ".old");
  CHECK(captured() == Contains("was removed or renamed"));
}

TEST_CASE_FIXTURE(Blog,
                  "mounts: a new folder is not copied while its writer has left the old one") {
  if (!start(folder, folder + "/data", true)) return;
  fs::rename(folder + "/data", trees.outside + "/data");
  fs::rename(folder, folder + ".old");
  put_file(folder + "/data/post", "another");
  CHECK(captured("data/post") == Contains("writes to a folder in it"));
}

}  // namespace kith::copier::mounts_test
