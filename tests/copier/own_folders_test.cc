// Docker's data-root and kith's data_dir are never copied or replaced.

#include <doctest/doctest.h>
#include <sys/mount.h>

#include <filesystem>

#include "../skip.h"
#include "copier/content.h"
#include "copier/jobs.h"
#include "copier/receive/preparation.h"
#include "copiers.h"
#include "state/in_place.h"

namespace kith::copier::own_folders_test {

namespace fs = std::filesystem;
using doctest::Contains;

struct Host : Trees {
  Host() {
    host.setup.data_dir = top + "/state/kith";
    put_file(host.setup.data_dir + "/definitions/host-a.shop/web", "{}");
    put_file(host.root + "/containers/1/log", "line");
    put_file(host.volume + "/uploads/photo", "photo");
    host.restart();
  }
  static StorageItem path(const std::string& name) { return {StorageItem::Kind::kPath, name}; }
  std::string ask(CopyJob::Kind kind, const std::string& name) {
    return answer_job(*host.copier, {.kind = kind, .items = {path(name)}, .winner = {{}}}).error;
  }
  std::string receive(const std::string& name) {
    OpCallback unheard;
    const Copy primary{.role = CopyRole::kPrimary, .lineage = {7, {{1}}, 1}};
    const auto bases = prepare_standby(
        *host.copier, {.kind = Message::Kind::kOffer, .items = {path(name)}, .copies = {primary}},
        {.bytes = {0}}, unheard);
    return bases ? "" : bases.error().message;
  }

  Freezer freezer{top};
  TestHost host{source + "/docker", freezer};
};

TEST_CASE_FIXTURE(Host, "own folders: they are neither sent, received nor restored") {
  fs::create_symlink(host.root, top + "/link");
  const Description before = describe(top);
  for (const std::string& name :
       {host.root, source, host.root + "/containers", host.root + "/containers/1/log",
        host.root + "/volumes", host.root + "/volumes/db", host.root + "/volumes/db/_data2",
        host.root + "/new/folder", host.root + "/kith-copies", top + "/link/containers",
        top + "/state", host.setup.data_dir, host.setup.data_dir + "/definitions"}) {
    CAPTURE(name);
    const Contains refusal(name.starts_with(top + "/state") ? "kith's data_dir"
                                                            : "Docker's data-root");
    CHECK(ask(CopyJob::Kind::kClaim, name).c_str() == refusal);
    CHECK(ask(CopyJob::Kind::kTake, name).c_str() == refusal);
    CHECK(receive(name).c_str() == refusal);
    CHECK(answer_data_job(*host.copier,
                          {.kind = DataJob::Kind::kStage, .name = "r", .trees = {{path(name)}}})
              .error.message.c_str() == refusal);
  }
  CHECK(difference(before, describe(top)) == "");
}

TEST_CASE_FIXTURE(Host, "own folders: the content of a volume and the definitions are copied") {
  for (const std::string& name : {host.volume, host.volume + "/uploads", host.root + "-data"})
    CHECK(host.copier->places.real_path(path(name)).value_or("refused") == name);
  CHECK(host.copier->places.check_outside(path(kDefinitionsLink + std::string("/host-a.shop")),
                                          host.setup.data_dir + "/definitions/host-a.shop"));
}

TEST_CASE_FIXTURE(Host, "own folders: with userns-remap, all of the data-root counts") {
  const TestHost remapped(copy + "/100000.100000", freezer);
  CHECK_FALSE(remapped.copier->places.real_path(path(copy + "/containers")));
  CHECK(remapped.copier->places.real_path(path(remapped.volume)));
}

TEST_CASE_FIXTURE(Host, "own folders: a bind mount does not hide them") {
  const TestDisk disk(top + "/disk", 0);
  if (!disk.mounted()) return test::skipped("this needs root");
  fs::create_directory(top + "/disk/other");
  REQUIRE(mount(host.root.c_str(), (top + "/disk/other").c_str(), nullptr, MS_BIND, nullptr) == 0);
  CHECK(receive(top + "/disk/other/containers").c_str() == Contains("Docker's data-root"));
}

TEST_CASE_FIXTURE(Host,
                  "own folders: one that 0.4.0 has copied lets its service start, and stays") {
  const std::string logs = host.root + "/containers";
  must(host.copier->ledger.put(path(logs), {.role = CopyRole::kPrimary,
                                            .lineage = {7, {{1}}, 1},
                                            .root = identity_of(logs),
                                            .path = logs}));
  CHECK(ask(CopyJob::Kind::kResume, logs) == "");
  CHECK_FALSE(open_content(*host.copier, path(logs)));
  CHECK(ask(CopyJob::Kind::kRetire, logs) == "");
  CHECK(read_file(logs + "/1/log").value_or("") == "line");
  CHECK(host.kept().empty());
}

}  // namespace kith::copier::own_folders_test
