// A copy keeps out the users whom the folders above its original keep out.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>

#include "../skip.h"
#include "copiers.h"
#include "io/standby_marker.h"
#include "state/in_place.h"
#include "volumes/access.h"
#include "volumes/copier/jobs.h"
#include "volumes/copier/privacy.h"
#include "volumes/copier/receive/preparation.h"
#include "volumes/parents.h"
#include "volumes/private_link.h"

namespace kith::volumes::privacy_test {

namespace fs = std::filesystem;

unsigned mode_at(const std::string& path) {
  return static_cast<unsigned>(fs::status(path).permissions());
}

ParentFolder access_at(const std::string& path) {
  return parents_of(path + "/name").at(path);
}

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
  std::string exposure() { return CopyTops(copier).exposure(item); }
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
  const std::string hidden = parent + "/.kith-private/vault";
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
  CHECK(parents_of(item.name).at(parent) == parents.at(parent));
  CHECK(mode_at(copy) == 0755);
  CHECK(mode_at(item.name) == 0755);
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a project's folder is closed in a shared one, for a time") {
  if (!usable()) return;
  share_parent();
  receive();
  SUBCASE("a container mounts a folder in it") {
    define(item.name + "/data");
  }
  SUBCASE("a container has to pass the private folder") {
    define(parent);
  }
  CHECK(exposure() == "");
  CHECK(promote(CopyJob::Kind::kTake) == "");
  CHECK(mode_at(item.name) == 0700);
  CHECK(mode_at(parent) == 0755);

  const auto arrive = [&] { CHECK_FALSE(CopyTops(copier).adjust(item, item.name, false, {})); };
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
  CHECK_FALSE(CopyTops(copier).adjust(item, item.name, false, {}));
  CHECK(access_at(item.name) == ParentFolder{0755, 0, 0});
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a mounted folder keeps its mode behind a link") {
  if (!usable()) return;
  parents[parent] = {0750, 1234, 2345};
  share_parent();
  receive();
  size_t kept = 0;
  SUBCASE("a service's folder") {}
  SUBCASE("a project's folder that is mounted") {
    define(item.name);
  }
  SUBCASE("a crash has followed the link") {
    remove_standby_marker(item.name);
    must(make_private_link(item.name, parents.at(parent)));
  }
  SUBCASE("this host has files in both places") {
    remove_standby_marker(item.name);
    for (const std::string& place : {item.name, hidden}) put_file(place + "/own", "of this host");
    kept = 2;
  }
  CHECK(exposure() == "");
  CHECK(promote() == "");
  CHECK(host.kept().size() == kept);
  CHECK(fs::canonical(item.name) == hidden);
  CHECK(fs::exists(item.name + "/.env"));
  CHECK(copier.ledger.find(item)->path == hidden);
  CHECK(mode_at(item.name) == 0755);
  CHECK(mode_at(parent) == 0755);
  if (kept == 0) CHECK(access_at(parent_of(hidden)) == parents.at(parent));

  // The next host learns whom that folder admits.
  const ParentFolder told = parents_of(item.name).at(item.name + "/..");
  CHECK((told.uid == 1234 && told.gid == 2345 && (told.mode & S_IRWXO) == 0));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a folder's own group may not have passed the private one") {
  if (!usable()) return;
  constexpr gid_t kNoGroup = 65534;
  if (!has_other_members(kNoGroup, 0)) return test::skipped("this needs a user in group 65534");
  share_parent();
  const std::string tree = outside + "/tree";
  fs::create_directories(tree);
  fs::permissions(tree, fs::perms(0750));
  REQUIRE(chown(tree.c_str(), 0, kNoGroup) == 0);
  parents[parent] = {0750, 1234, 1234};
  CHECK(CopyTops(copier).adjust(item, tree, false, parents) == parents.at(parent));
  parents[parent].gid = kNoGroup;
  CHECK_FALSE(CopyTops(copier).adjust(item, tree, false, parents));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a new home puts what is only read behind a link too") {
  if (!usable()) return;
  share_parent();
  receive();
  copier.links.set_orders({{}, {{.items = {item}, .from = {}, .at_own_path = {item}}}},
                          {host.identity, KeyRing{ClusterKey::generate()}});
  REQUIRE(connect() == "");
  REQUIRE(copier.ledger.find(item)->at_own_path);
  CHECK(fs::canonical(item.name + "/.env") == hidden + "/.env");
  CHECK(promote() == "");
  CHECK(copier.ledger.find(item)->path == hidden);
}

TEST_CASE_FIXTURE(OpenHost, "privacy: a link goes with its last copy") {
  if (!usable()) return;
  share_parent();
  must(make_private_link(item.name, parents.at(parent)));
  receive();
  REQUIRE(is_standby_marker(hidden));
  CHECK(promote(CopyJob::Kind::kDiscard) == "");
  CHECK_FALSE(fs::is_symlink(item.name));
  CHECK_FALSE(fs::exists(parent_of(hidden)));
}

TEST_CASE_FIXTURE(OpenHost, "privacy: what a container sees from above stays, and is reported") {
  if (!usable()) return;
  parents[parent].mode = 0750;
  define(parent);
  SUBCASE("the parent has files") {
    share_parent();
  }
  SUBCASE("the parent is another user's") {
    REQUIRE(chown(parent.c_str(), 4321, 4321) == 0);
  }
  receive();
  CHECK(exposure().ends_with(fix));
  CHECK(promote() == "");
  CHECK(mode_at(item.name) == 0755);
  CHECK(mode_at(parent) == 0755);
  fs::permissions(parent, fs::perms(0750));
  CHECK(exposure() == "");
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
  define(copy);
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

TEST_CASE_FIXTURE(OpenHost, "privacy: a restore closes or links a folder, or is refused") {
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
  SUBCASE("a mounted folder") {
    share_parent();
    for (int i = 0; i < 2; ++i) CHECK(restore() == "");
    CHECK(fs::canonical(item.name + "/.env") == hidden + "/.env");
    CHECK(mode_at(item.name) == 0755);
    CHECK(mode_at(parent_of(hidden)) == 0700);
    CHECK(host.kept().at(0).path.starts_with(parent_of(hidden)));
  }
  SUBCASE("a folder that a container sees from above") {
    share_parent();
    parents[parent].mode = 0750;
    define(copy);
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
  CHECK(parents_to_match(rest, parents).empty());
}

}  // namespace kith::volumes::privacy_test
