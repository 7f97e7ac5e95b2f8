// A copy keeps out the users whom the folders above its original keep out.

#include <doctest/doctest.h>
#include <grp.h>
#include <linux/fs.h>
#include <linux/posix_acl.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <filesystem>
#include <random>

#include "../skip.h"
#include "copier/access.h"
#include "copier/jobs.h"
#include "copier/parents.h"
#include "copier/privacy.h"
#include "copier/receive/preparation.h"
#include "copiers.h"
#include "io/standby_marker.h"
#include "state/in_place.h"

namespace kith::copier::privacy_test {

namespace fs = std::filesystem;

unsigned mode_at(const std::string& path) {
  return static_cast<unsigned>(fs::status(path).permissions());
}

ParentFolder access_at(const std::string& path) {
  return access_of(open_root(path)->get());
}

/// Asks the kernel.
bool reads(uid_t user, gid_t group, const std::string& path, const std::vector<gid_t>& more = {}) {
  const pid_t child = fork();
  if (child == 0)
    _exit(setgroups(more.size(), more.data()) != 0 || setgid(group) != 0 || setuid(user) != 0 ? 2
          : access(path.c_str(), R_OK) == 0                                                   ? 0
                                                                                              : 1);
  int status = 0;
  REQUIRE((waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) < 2));
  return WEXITSTATUS(status) == 0;
}

/// The permissions of users and groups, by their IDs.
using Named = std::map<uint32_t, unsigned>;

/// As setfacl would.
void set_acl(const std::string& path, unsigned mode, const Named& users, const Named& groups = {}) {
  std::vector<uint32_t> words = {2};
  const auto add = [&](unsigned tag, unsigned permissions, uint32_t id = UINT32_MAX) {
    words.insert(words.end(), {tag | (permissions & 7) << 16, id});
  };
  add(ACL_USER_OBJ, mode >> 6);
  for (const auto& [id, permissions] : users) add(ACL_USER, permissions, id);
  add(ACL_GROUP_OBJ, mode >> 3);
  for (const auto& [id, permissions] : groups) add(ACL_GROUP, permissions, id);
  if (!users.empty() || !groups.empty()) add(ACL_MASK, 5);
  add(ACL_OTHER, mode);
  REQUIRE(setxattr(path.c_str(), "system.posix_acl_access", words.data(), words.size() * 4, 0) ==
          0);
}

/// The user nobody, and the group in which /etc/passwd has it.
constexpr uint32_t kNobody = 65534;

/// `parent` is open here, and private on the source.
struct OpenHost : Trees {
  OpenHost() {
    fs::create_directory(parent);
    for (const std::string& path : {top, copy, parent}) fs::permissions(path, fs::perms(0755));
    parents[parent] = {0700, geteuid(), getegid()};
  }
  [[nodiscard]] bool usable() const {
    return (geteuid() == 0 && shut_out_here(item.name) == 0 &&
            file_system_of(source_fd.get()) == FileSystem::kTested) ||
           (test::skipped("this needs root, and a public TMPDIR on ext4, XFS or Btrfs"), false);
  }
  void share_parent() const { put_file(parent + "/notes", "of this host"); }
  /// The source's parent is a folder like that.
  void guard_source(unsigned mode, gid_t group, const Named& users, const Named& groups = {}) {
    REQUIRE(chown(source.c_str(), 1234, group) == 0);
    set_acl(source, mode, users, groups);
    parents[parent] = parents_of(source + "/name").at(source);
  }
  /// The error.
  std::string connect(bool exact = true) {
    OpCallback unheard;
    const auto bases = prepare_standby(copier,
                                       {.kind = Message::Kind::kOffer,
                                        .items = {item},
                                        .copies = {primary},
                                        .exact = exact,
                                        .parents = parents},
                                       {.bytes = {0}}, unheard);
    if (bases) digest = bases->trackers[0]->manifest.digest();
    return bases ? "" : bases.error().message;
  }
  /// Makes a whole copy that everybody may read.
  void receive() {
    REQUIRE(connect() == "");
    const std::string path = copier.places.standby(item, *copier.ledger.find(item));
    put_file(path + "/.env", "secret");
    fs::permissions(path + "/.env", fs::perms(0644));
    fs::permissions(path, fs::perms(0755));
    REQUIRE(connect() == "");
    Copy whole = *copier.ledger.find(item);
    whole.lineage = primary.lineage, whole.digest = digest, whole.round = 1;
    must(copier.ledger.put(item, whole));
  }
  /// The item is the folder of a project whose container mounts that path.
  void define(const std::string& mount) {
    const std::string folder = outside + "/definition";
    put_file(folder + "/containers.json", R"({"folder":")" + item.name +
                                              R"(","containers":[{"mounts":[[")" + mount +
                                              R"(",true]]}]})");
    must(copier.ledger.put(
        HostUnit{"host-nas"}.definition("vault"),
        {.role = CopyRole::kPrimary, .root = identity_of(folder), .path = folder}));
  }
  std::string promote(CopyJob::Kind kind = CopyJob::Kind::kPromote) {
    return answer_job(copier, {.kind = kind, .items = {item}}).error;
  }
  std::string exposure() { return CopyTops(copier).exposure(item, true); }
  /// The error.
  std::string restore(unsigned mode = 0755) {
    DataJob job{.kind = DataJob::Kind::kStage,
                .name = "r" + std::to_string(++restores),
                .trees = {{.item = item, .parents = parents}}};
    const DataJobEnd staged = answer_data_job(copier, job);
    REQUIRE(staged.error.message == "");
    put_file(staged.staged.trees.at(0).path + "/.env", "secret");
    fs::permissions(staged.staged.trees.at(0).path, fs::perms(mode));
    job.kind = DataJob::Kind::kReplace;
    job.items = {item};
    return answer_data_job(copier, job).error.message;
  }

  Freezer freezer{top};
  TestHost host{top + "/docker", freezer};
  CopyHost& copier = *host.copier;
  const std::string parent = copy + "/stacks";
  const StorageItem item{StorageItem::Kind::kPath, parent + "/vault"};
  const std::string env = item.name + "/.env";
  const std::string fix = "`chmod o-rwx " + parent + "` there";
  const Copy primary{.role = CopyRole::kPrimary, .lineage = {7, {{1}}, 1}};
  ParentFolders parents;
  Hash128 digest;
  int restores = 0;
};

TEST_CASE_FIXTURE(OpenHost, "privacy: a parent folder without files becomes like the source's") {
  if (!usable()) return;
  SUBCASE("before the first copy") {}
  SUBCASE("beside a copy that is there already") {
    const ParentFolders later = std::exchange(parents, {});
    REQUIRE(connect() == "");
    parents = later;
  }
  parents[parent] = {0750, 1234, 2345};
  receive();
  CHECK(exposure() == "");
  CHECK(promote() == "");
  CHECK(access_at(parent) == parents.at(parent));
  CHECK(mode_at(copy) == 0755);
  CHECK(mode_at(item.name) == 0755);
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a project's folder is closed in a shared one, for a time") {
  if (!usable()) return;
  share_parent();
  receive();
  define(item.name + "/data");
  CHECK(exposure() == "");
  CHECK(promote(CopyJob::Kind::kTake) == "");
  CHECK(mode_at(item.name) == 0700);
  CHECK(mode_at(parent) == 0755);

  const auto arrive = [&] { CopyTops(copier).adjust(item, item.name, false, {}); };
  arrive();
  CHECK(mode_at(item.name) == 0700);
  fs::permissions(parent, fs::perms(0700));
  arrive();
  CHECK(mode_at(item.name) == 0755);
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a closed folder stays open to the private one's users") {
  if (!usable()) return;
  share_parent();
  ParentFolder closed{0700, 1234, 0};
  SUBCASE("its owner") {
    parents[parent] = {0700, 1234, 1234};
  }
  SUBCASE("its group") {
    parents[parent] = {0750, 0, 2345};
    closed = {0750, 0, 2345};
  }
  const std::string made = parent + "/apps";
  parents[made] = {0755, 0, 0};
  must(make_parents(made + "/wiki", parents));
  CHECK(access_at(made) == closed);

  receive();
  define(item.name + "/data");
  CHECK(promote() == "");
  CHECK(access_at(item.name) == closed);
  fs::permissions(parent, fs::perms(0700));
  CopyTops(copier).adjust(item, item.name, false, {});
  CHECK(access_at(item.name) == ParentFolder{0755, 0, 0});
}

TEST_CASE_FIXTURE(OpenHost,
                  "privacy: a failover closes the folder that is private on the primary") {
  if (!usable()) return;
  parents[parent] = {0750, 1234, 2345};
  share_parent();
  REQUIRE(chown(parent.c_str(), 1234, 2345) == 0);
  SUBCASE("a service's folder") {}
  SUBCASE("a project's folder that is mounted") {
    define(item.name);
  }
  SUBCASE("a container mounts the parent") {
    define(parent);
  }
  receive();
  CHECK(exposure().ends_with("A failover will close " + parent + " to them. To do that now, run " +
                             fix));
  CHECK(mode_at(parent) == 0755);
  CHECK(promote() == "");
  CHECK(access_at(parent) == ParentFolder{0750, 1234, 2345});
  CHECK((mode_at(item.name) == 0755 && !fs::is_symlink(item.name) && mode_at(copy) == 0755));
  CHECK((reads(1234, 1234, env) && reads(4321, 2345, env) && !reads(4321, 4321, env)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a closed parent keeps its owner, and admits the original's") {
  if (!usable()) return;
  parents[parent] = {0750, 1234, 2345};
  share_parent();
  uid_t owner = 4321;
  bool admitted = true;
  SUBCASE("it is root's") {
    owner = 0;
  }
  SUBCASE("it is another user's, and a container mounts it") {
    define(parent);
  }
  SUBCASE("it is another user's") {
    admitted = false;
  }
  REQUIRE(chown(parent.c_str(), owner, owner) == 0);
  receive();
  CHECK(promote() == "");
  CHECK((access_at(parent).uid == owner && access_at(parent).gid == owner));
  CHECK((reads(owner, owner, env) && !reads(kNobody, kNobody, env)));
  CHECK(reads(1234, 1234, env) == admitted);
  CHECK(reads(5678, 2345, env) == admitted);
  CHECK(openings(item.name, parents).empty());
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a group or an ACL admits only whom the original does") {
  if (!usable()) return;
  if (!has_other_members(kNobody, 0)) return test::skipped("this needs a user in group 65534");
  parents[parent] = {0750, 1234, 1234};
  share_parent();
  std::string command = "chmod go-rwx ";
  SUBCASE("the parent's group") {
    REQUIRE(chown(parent.c_str(), 1234, kNobody) == 0);
    fs::permissions(parent, fs::perms(0750));
  }
  SUBCASE("the parent's ACL") {
    REQUIRE(shut_out_strangers(open_root(parent)->get(), {{0700, kNobody}}, true));
    REQUIRE(chown(parent.c_str(), 1234, 1234) == 0);
    command = "setfacl --set u::rwX,g::r-X,o::---,m::r-X ";
  }
  REQUIRE(reads(kNobody, kNobody, parent));
  receive();
  CHECK(exposure().ends_with("`" + command + parent + "` there"));
  CHECK(openings(item.name, {{parent, access_at(parent)}}).empty());
  CHECK(promote() == "");
  CHECK((reads(1234, 1234, env) && !reads(kNobody, kNobody, env)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a folder's own group may not have passed the private one") {
  if (!usable()) return;
  if (!has_other_members(kNobody, 0)) return test::skipped("this needs a user in group 65534");
  const ParentFolder own{0750, 0, kNobody};
  parents[parent] = {0750, 1234, 1234};
  CHECK(openings(item.name, parents, own).size() == 1);
  parents[parent].gid = kNobody;
  CHECK(openings(item.name, parents, own).empty());
}

TEST_CASE_FIXTURE(OpenHost, "privacy: the innermost private folder is closed, or a link's parent") {
  if (!usable()) return;
  share_parent();
  std::string closed = parent;
  parents[copy] = {0700};
  SUBCASE("two are private") {}
  SUBCASE("only the outer one is") {
    parents[parent].mode = 0755;
    closed = copy;
  }
  SUBCASE("a link leads out of them") {
    closed = top + "/disk";
    put_file(closed + "/notes", "of this host");
    fs::permissions(closed, fs::perms(0755));
    fs::create_symlink(closed + "/vault", item.name);
  }
  receive();
  CHECK(promote() == "");
  CHECK((fs::exists(env) && !reads(kNobody, kNobody, env)));
  for (const std::string& folder : {top, copy, parent})
    CHECK(mode_at(folder) == (folder == closed ? 0750U : 0755U));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: whom the original singles out stays out, and nobody else") {
  if (!usable()) return;
  const auto check = [&] {
    receive();
    CHECK(promote() == "");
    CHECK_FALSE(reads(4321, 2345, env));
    CHECK((reads(1234, 1234, env) && reads(5678, 5678, env) && reads(5678, 0, env)));
    CHECK(exposure() == "");
  };
  const auto in_each_place = [&] {
    SUBCASE("the parent has no files") {}
    SUBCASE("the parent is missing") {
      fs::remove(parent);
    }
    SUBCASE("the parent has files, and is mounted") {
      share_parent();
      define(parent);
    }
    SUBCASE("a project's folder") {
      share_parent();
      define(item.name + "/data");
    }
    SUBCASE("a mounted folder in a shared one") {
      share_parent();
      fs::permissions(parent, fs::perms(01777));
    }
    check();
  };
  SUBCASE("a user's entry") {
    guard_source(0755, 0, {{4321, 0}});
    in_each_place();
  }
  SUBCASE("a group's entry") {
    guard_source(0755, 0, {}, {{2345, 0}});
    in_each_place();
  }
  SUBCASE("mode 705") {
    guard_source(0705, 2345, {});
    in_each_place();
  }
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a denial is announced, and refuses a move") {
  if (!usable()) return;
  share_parent();
  guard_source(0755, 0, {{4321, 0}});
  CHECK(has_private_parent(source + "/name"));
  CHECK(connect(false).ends_with("`setfacl --set u::rwX,u:4321:---,g::r-X,o::r-X,m::r-X " + parent +
                                 "` there"));
  set_acl(parent, 0755, {{4321, 0}});
  CHECK(connect(false) == "");
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a project's folder loses a denial where a parent has it") {
  if (!usable()) return;
  share_parent();
  guard_source(0755, 0, {{4321, 0}});
  receive();
  define(item.name + "/data");
  CHECK(promote() == "");
  CopyTops(copier).adjust(item, item.name, false, {});
  CHECK_FALSE(reads(4321, 4321, env));
  set_acl(parent, 0755, {{4321, 0}});
  CopyTops(copier).adjust(item, item.name, false, {});
  CHECK(access_at(item.name) == ParentFolder{0755, 0, 0});
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a denial behind a link is sent too") {
  if (!usable()) return;
  guard_source(0755, 0, {{4321, 0}});
  fs::create_symlink(source + "/vault", item.name);
  parents = parents_of(item.name);
  fs::remove(item.name);
  receive();
  CHECK(promote() == "");
  CHECK((!reads(4321, 4321, env) && reads(5678, 5678, env)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a group that /etc/group lacks may have members") {
  if (!usable()) return;
  guard_source(0750, 2345, {});
  share_parent();
  REQUIRE(chown(parent.c_str(), 1234, 3456) == 0);
  fs::permissions(parent, fs::perms(0750));
  receive();
  CHECK(exposure().ends_with("`chmod go-rwx " + parent + "` there"));
  CHECK(promote() == "");
  CHECK((reads(1234, 1234, env) && !reads(4321, 3456, env)));
}

TEST_CASE_FIXTURE(OpenHost,
                  "privacy: a group admits only those who are its members on the source") {
  if (!usable()) return;
  if (!has_other_members(kNobody, 0)) return test::skipped("this needs a user in group 65534");
  guard_source(0750, kNobody, {});
  std::vector<uint32_t>& members = parents[parent].members.at(kNobody);
  REQUIRE(std::erase(members, kNobody) == 1);
  members.insert(members.begin(), 4321);
  SUBCASE("the parent has no files") {}
  SUBCASE("it has some") {
    share_parent();
    REQUIRE(chown(parent.c_str(), 1234, kNobody) == 0);
    fs::permissions(parent, fs::perms(0750));
  }
  receive();
  CHECK(promote() == "");
  CHECK((reads(1234, 1234, env) && reads(4321, kNobody, env) && !reads(kNobody, kNobody, env)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a group that only the source has a name for stays in") {
  if (!usable()) return;
  if (has_other_members(0, 0)) return test::skipped("this needs a host with local accounts only");
  parents[parent] = {0770, 0, 2345};
  parents[parent].members[2345] = {1234};
  SUBCASE("the parent is missing") {
    fs::remove(parent);
  }
  SUBCASE("it has no files") {}
  SUBCASE("it has some") {
    share_parent();
  }
  receive();
  CHECK(promote() == "");
  CHECK((reads(1234, 2345, env) && reads(4321, 2345, env) && !reads(4321, 4321, env)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: the printed command keeps the original's owner in") {
  if (!usable()) return;
  parents[parent] = {0700, 1234, 1234};
  share_parent();
  receive();
  CHECK(exposure().ends_with("`setfacl --set u::rwX,u:1234:r-X,g::r-X,o::---,m::r-X " + parent +
                             "` there"));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: the kernel admits no stranger to a closed folder") {
  if (!usable()) return;
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
  const auto either = [&](unsigned one, unsigned other) { return random() % 2 == 0 ? one : other; };
  const auto shuffle = [&](const std::string& path) {
    Named users;
    Named groups;
    for (const uint32_t id : {4001, 4002})
      for (Named* named : {&users, &groups})
        if (random() % 4 == 0) (*named)[id] = either(0, 5);
    REQUIRE(chown(path.c_str(), 0, either(4001, 4003)) == 0);
    set_acl(path, 0700 | either(0, 050) | either(0, 5), users, groups);
  };
  for (int trial = 0; trial < 40; ++trial) {
    CAPTURE(trial);
    shuffle(source);
    shuffle(parent);
    const ParentFolder original = with_members(access_at(source));
    const bool was_open = reads(4009, 4009, parent) && reads(4009, 4009, source);
    if (strangers_in(access_at(parent), original) != 0)
      REQUIRE(shut_out_strangers(open_root(parent)->get(), {original}, true));
    CHECK(strangers_in(access_at(parent), original) == 0);
    CHECK(reads(4009, 4009, parent) == was_open);
    for (const uid_t user : {4001, 4002, 4009})
      for (const std::vector<gid_t>& groups : std::vector<std::vector<gid_t>>{
               {}, {4001}, {4002}, {4003}, {4001, 4002}, {4001, 4003}, {4002, 4003}})
        CHECK((!reads(user, 4009, parent, groups) || reads(user, 4009, source, groups)));
  }
}

TEST_CASE("privacy: no folder of the system is closed") {
  for (const std::string folder :
       {"/etc", "/home", "/srv", "/tmp", "/usr", "/usr/local", "/var/lib"}) {
    CAPTURE(folder);
    CHECK(openings(folder + "/kith-none", {{folder, {0700}}}).at(0).folder == "");
    CHECK(openings(folder + "/kith-none/data", {{folder, {0700}}}).at(0).folder ==
          resolved(folder + "/kith-none").value());
  }
  CHECK(openings("/kith-none", {{"/kith-none/..", {0700}}}).at(0).folder == "");
}

TEST_CASE_FIXTURE(OpenHost, "privacy: below a shared folder, the next one is closed") {
  if (!usable()) return;
  share_parent();
  std::string shared = parent;
  std::string closed = item.name;
  SUBCASE("the data's own") {}
  SUBCASE("a folder above the data") {
    parents = {{copy, {0700}}};
    shared = copy, closed = parent;
  }
  fs::permissions(shared, fs::perms(01777));
  receive();
  CHECK(exposure().find("`chmod o-rwx " + closed + "`") != std::string::npos);
  CHECK(promote() == "");
  CHECK((mode_at(shared) == 01777 && (mode_at(closed) & S_IRWXO) == 0));
  CHECK((fs::exists(env) && !reads(kNobody, kNobody, env)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a failover goes on if the folder cannot be closed") {
  if (!usable()) return;
  parents = {{copy, {0700}}};
  share_parent();
  receive();
  const Fd folder = std::move(*open_root(copy));
  int flags = 0;
  REQUIRE(ioctl(folder.get(), FS_IOC_GETFLAGS, &flags) == 0);
  if (int immutable = flags | FS_IMMUTABLE_FL;
      ioctl(folder.get(), FS_IOC_SETFLAGS, &immutable) != 0)
    return test::skipped("this needs CAP_LINUX_IMMUTABLE");
  CHECK(promote() == "");
  CHECK(ioctl(folder.get(), FS_IOC_SETFLAGS, &flags) == 0);
  CHECK((fs::exists(env) && mode_at(copy) == 0755 && mode_at(item.name) == 0755));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a new home closes the parent of what is only read") {
  if (!usable()) return;
  share_parent();
  receive();
  copier.links.set_orders({{}, {{.items = {item}, .from = {}, .at_own_path = {item}}}},
                          {host.identity, KeyRing{ClusterKey::generate()}});
  REQUIRE(connect() == "");
  REQUIRE(copier.ledger.find(item)->at_own_path);
  CHECK((fs::exists(env) && !reads(kNobody, kNobody, env)));
  CHECK(mode_at(item.name) == 0755);
}

TEST_CASE_FIXTURE(OpenHost, "privacy: the host that had the data first keeps its folders") {
  if (!usable()) return;
  put_file(item.name + "/.env", "secret");
  REQUIRE(promote(CopyJob::Kind::kClaim) == "");
  for (int connection = 0; connection < 2; ++connection) REQUIRE(connect() == "");
  REQUIRE(copier.ledger.find(item)->role == CopyRole::kStandby);
  CHECK(mode_at(parent) == 0755);
  CHECK(exposure() == "");
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a move is refused before it copies what it would expose") {
  if (!usable()) return;
  share_parent();
  CHECK(connect(false).ends_with(fix));
  CHECK_FALSE(copier.ledger.find(item));
  SUBCASE("the command") {
    fs::permissions(parent, fs::perms(0750));
  }
  SUBCASE("the folder is private itself") {
    fs::create_directory(item.name);
    fs::permissions(item.name, fs::perms(0700));
    parents[item.name + "/."] = parents_of({item}, true).at(item.name + "/.");
  }
  CHECK(connect(false) == "");
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a restore closes a folder, or is refused") {
  if (!usable()) return;
  SUBCASE("the parent has no files") {
    CHECK(restore() == "");
    CHECK(mode_at(parent) == 0700);
    CHECK(mode_at(item.name) == 0755);
  }
  SUBCASE("a project's folder, and what the next restore keeps of it") {
    share_parent();
    define(item.name + "/data");
    for (int i = 0; i < 2; ++i) CHECK(restore() == "");
    CHECK(mode_at(parent) == 0755);
    CHECK(mode_at(item.name) == 0700);
    CHECK(mode_at(host.kept().at(0).path) == 0700);
  }
  SUBCASE("a mounted folder in a shared system folder") {
    share_parent();
    fs::permissions(parent, fs::perms(01777));
    CHECK(restore() == "");
    CHECK((mode_at(parent) == 01777 && mode_at(item.name) == 0700));
  }
  SUBCASE("a mounted folder") {
    share_parent();
    CHECK(restore().ends_with(fix + ", and restore again"));
    CHECK_FALSE(fs::exists(item.name));
    CHECK(restore(0700) == "");
  }
  SUBCASE("a mounted folder that is as open already") {
    put_file(item.name + "/.env", "newer");
    CHECK(restore() == "");
    CHECK(mode_at(parent) == 0755);
  }
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a closed folder does not count if a rest will open it") {
  if (!usable()) return;
  share_parent();
  parents[item.name] = {0755, geteuid(), getegid()};
  const StorageItem rest{StorageItem::Kind::kPath, item.name + "/.kith-rest-nas"};
  must(make_parents(rest.name, parents));
  REQUIRE(mode_at(item.name) == 0700);
  CHECK(CopyTops(copier).exposure(rest, {}, false, parents_to_match(rest, parents)).ends_with(fix));
  put_file(item.name + "/notes", "of this host");
  CHECK(CopyTops(copier).exposure(rest, {}, false, parents_to_match(rest, parents)) == "");
}

TEST_CASE_FIXTURE(OpenHost, "privacy: the folder above is closed before a rest opens its parent") {
  if (!usable()) return;
  put_file(item.name + "/notes", "of this host");
  fs::permissions(item.name, fs::perms(0700));
  const StorageItem rest{StorageItem::Kind::kPath, item.name + "/.kith-rest-nas"};
  const ParentFolders noted = parents_to_match(rest, parents);
  CHECK((close_ahead(rest.name, noted, {0700}).empty() && mode_at(parent) == 0755));
  CHECK((close_ahead(rest.name, noted, {0755}).empty() && mode_at(parent) == 0750));
}

}  // namespace kith::copier::privacy_test
