// Where a folder's standby copy lies, the links that lead there, and the rehearsal of a promotion.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>

#include "../skip.h"
#include "copier/installation.h"
#include "copier/jobs.h"
#include "copier/receive/preparation.h"
#include "copier/trusted_path.h"
#include "copiers.h"
#include "io/loop.h"
#include "io/standby_marker.h"

namespace kith::copier::standby_place_test {

namespace fs = std::filesystem;

struct Standby : Trees {
  /// As at the start of a connection.
  Bases connect(const StorageItem& what) {
    OpCallback unheard;
    auto bases = prepare_standby(
        copier,
        {.kind = Message::Kind::kOffer, .items = {what}, .copies = {primary}, .exact = true},
        {.bytes = {0}}, unheard);
    REQUIRE((bases ? "" : bases.error().message) == "");
    return std::move(*bases);
  }
  /// Makes a whole copy with one file.
  bool start() {
    if (file_system_of(source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false;
    connect(item);
    put_file(found() + "/rows", "years");
    const Hash128 digest = connect(item).trackers[0]->manifest.digest();
    Copy whole = *copier.ledger.find(item);
    whole.lineage = primary.lineage, whole.digest = digest, whole.round = 1;
    must(copier.ledger.put(item, whole));
    return true;
  }
  std::string found() { return copier.places.locate(item, *copier.ledger.find(item)); }
  CopyJobEnd ask(CopyJob::Kind kind) { return answer_job(copier, {.kind = kind, .items = {item}}); }
  std::string rehearse() {
    const Status done = copier.rehearsal.run({item}, now += Rehearsal::kPassLasts);
    return done ? "" : done.error().message;
  }

  Freezer freezer{top};
  TestHost host{top + "/docker", freezer};
  CopyHost& copier = *host.copier;
  const StorageItem item{StorageItem::Kind::kPath, copy + "/data"};
  const Copy primary{.role = CopyRole::kPrimary, .lineage = {7, {{1}}, 1}};
  Instant now = read_now().mono;
};

TEST_CASE_FIXTURE(Standby, "standby: a copy of 0.3.0 moves whole into a private folder") {
  if (!start()) return;
  const std::string sheltered = found();
  fs::rename(sheltered, copy + "/.data.kith-copy");
  fs::remove(parent_of(sheltered));
  SUBCASE("the primary is lost before it connects") {}
  SUBCASE("it connects") {
    connect(item);
    CHECK(found() == sheltered);
    CHECK(fs::status(parent_of(sheltered)).permissions() == fs::perms(0700));
  }
  CHECK(ask(CopyJob::Kind::kPromote).error == "");
  CHECK(read_file(item.name + "/rows").value() == "years");
  CHECK(std::distance(fs::directory_iterator(copy), {}) == 1);
}

TEST_CASE_FIXTURE(Standby, "standby: the rehearsal fails as the promotion does") {
  if (!start()) return;
  std::optional<TestDisk> disk;
  SUBCASE("a writer") {
    host.run_container("writer", 1, item.name);
  }
  SUBCASE("a mount point") {
    fs::remove(item.name);
    if (!disk.emplace(item.name, 0).mounted()) return test::skipped("this needs root");
  }
  SUBCASE("a link to another folder") {
    fs::remove(item.name);
    fs::create_symlink(source, item.name);
  }
  const CopyJobEnd probed = ask(CopyJob::Kind::kProbe);
  CHECK(probed.error != "");
  CHECK_FALSE(probed.lasting);
  CHECK(ask(CopyJob::Kind::kPromote).error == probed.error);
  CHECK(copier.ledger.find(item)->role == CopyRole::kStandby);
}

TEST_CASE_FIXTURE(Standby, "standby: a probe puts a deleted marker back") {
  if (!start()) return;
  const Identity sender = Identity::generate();
  copier.links.set_orders({{}, {{.items = {item}, .from = sender.id(), .from_name = "nas"}}},
                          {host.identity, KeyRing(ClusterKey::generate())});
  fs::remove(item.name);
  ItemLocks::Hold job;
  bool returns = false;
  SUBCASE("it is missing") {
    returns = true;
  }
  SUBCASE("Docker has made an empty folder") {
    returns = fs::create_directory(item.name);
  }
  SUBCASE("not over the owner's files") {
    put_file(item.name + "/rows", "a backup");
  }
  SUBCASE("not during a promotion") {
    job = copier.locks.hold({item}, nullptr);
  }
  SUBCASE("not once it is excluded") {
    FileOrders orders;
    orders.projects.emplace_back().bundle.excluded = {item.name};
    copier.links.set_excluded(orders);
  }
  CHECK(ask(CopyJob::Kind::kProbe).error == "");
  CHECK(is_standby_marker(item.name) == returns);
}

TEST_CASE_FIXTURE(Standby, "standby: a passed rehearsal expires") {
  if (!start()) return;
  CHECK(rehearse() == "");
  fs::remove(copier.places.folder() + "/ledger.json");
  CHECK(copier.rehearsal.run({item}, now));
  CHECK(rehearse().find("ledger.json was deleted") != std::string::npos);
}

TEST_CASE_FIXTURE(Standby, "standby: files in its place are set aside on request, and only those") {
  if (!start()) return;
  const auto refuses = [&](const std::string& why) {
    return ask(CopyJob::Kind::kVacate).error.find(why) != std::string::npos;
  };
  CHECK(refuses("no other files"));
  fs::remove(item.name);
  put_file(item.name + "/rows", "a leftover");
  CHECK(rehearse() == "");
  CHECK(ask(CopyJob::Kind::kVacate).error == "");
  CHECK(copier.rehearsal.ignored().empty());
  CHECK(read_file(host.kept().at(0).path + "/rows").value() == "a leftover");
  CHECK(ask(CopyJob::Kind::kPromote).error == "");
  CHECK(refuses("no complete standby copy"));
  CHECK(read_file(item.name + "/rows").value() == "years");
  CHECK(host.kept().size() == 1);
}

TEST_CASE_FIXTURE(Standby, "standby: files in its place are reported, and kept by a promotion") {
  if (!start()) return;
  CHECK(rehearse() == "");
  CHECK(copier.rehearsal.ignored().empty());
  fs::remove(item.name);
  put_file(item.name + "/rows", "a backup");
  CHECK(rehearse() == "");
  CHECK(copier.rehearsal.ignored().at(0).found.bytes == 8);
  CHECK(copier.rehearsal.ignored().at(0).copy.bytes == 5);
  CHECK(ask(CopyJob::Kind::kPromote).error == "");
  CHECK(copier.rehearsal.ignored().empty());
  CHECK(read_file(host.kept().at(0).path + "/rows").value() == "a backup");
}

TEST_CASE_FIXTURE(Standby, "standby: a folder around a copy takes its place, and keeps it") {
  if (!start()) return;
  CHECK(holds_only_standbys(copy));
  connect({StorageItem::Kind::kPath, copy});
  CHECK(is_standby_marker(copy));
  CHECK_FALSE(copier.ledger.find(item));
  CHECK(read_file(host.kept().at(0).path + "/rows").value() == "years");
}

TEST_CASE_FIXTURE(Standby, "standby: a user's link leads only where that user may write") {
  if (geteuid() != 0) return test::skipped("this needs root");
  const std::string target = source + "/pg";
  fs::create_directory(target);
  fs::create_symlink(target, item.name);
  REQUIRE(lchown(item.name.c_str(), 1000, 1000) == 0);
  CHECK_FALSE(trusted_path(item.name));
  CHECK(answer_data_job(copier, {.kind = DataJob::Kind::kStage, .name = "r", .trees = {{item}}})
            .error.message.ends_with("`chown -h root " + item.name + "`"));
  SUBCASE("the user owns the folder") {
    REQUIRE(chown(target.c_str(), 1000, 1000) == 0);
  }
  SUBCASE("the user owns the folder above") {
    REQUIRE(chown(source.c_str(), 1000, 1000) == 0);
  }
  SUBCASE("root owns the link") {
    REQUIRE(lchown(item.name.c_str(), 0, 0) == 0);
  }
  if (!start()) return;
  CHECK(is_standby_marker(target));
  CHECK(ask(CopyJob::Kind::kPromote).error == "");
  CHECK(fs::is_symlink(item.name));
  CHECK(read_file(target + "/rows").value() == "years");
}

}  // namespace kith::copier::standby_place_test
