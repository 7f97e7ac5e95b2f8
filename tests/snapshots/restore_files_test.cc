// Paths in a snapshot, restic's word on single files, and samples.

#include <doctest/doctest.h>

#include "base/json.h"
#include "snapshots/restore_paths.h"
#include "snapshots/restore_report.h"
#include "snapshots/verify_sample.h"

namespace kith::restore_files_test {
namespace {

RestoreSource shop() {
  using enum StorageItem::Kind;
  RestoreSource out{{},
                    {{.trees = {{{kVolume, "shop_db"}},
                                {{kVolume, "abc123"}},
                                {{kPath, "/srv/shop/data"}},
                                {{kPath, "/mnt/data"}},
                                {.item = {kPath, "/srv/shop/one.db"}, .file = true},
                                {{kPath, "/run/kith/in-place/definitions/host/shop"}}},
                      .anonymous = {{"abc123", "shop_app", 1, "/cache"}}}}};
  out.definitions.services["shop_app"].spec.mounts = {
      {"volume", "shop_db", "/var/db", false, false, {}, {}},
      {"bind", "/etc/localtime", "/time", false, false, {}, {}}};
  return out;
}

std::string meant(const std::string& typed, const std::string& cwd = "/root") {
  const auto path = resolve_path(shop(), "shop", typed, cwd);
  return path ? *path : "! " + path.error().message;
}

TEST_CASE("paths: each name that the user knows leads to the same file") {
  for (const char* typed :
       {"shop_db/a/b", "db/a/b", "/var/db/a/b", "app:/var/db/a//b/", "shop_app:/var/db/./a/c/../b"})
    CHECK(meant(typed) == "shop_db/a/b");
  CHECK(meant("./data/x", "/srv/shop") == "/srv/shop/data/x");
  CHECK(meant("../data/x", "/srv/shop/sub") == "/srv/shop/data/x");
  CHECK(meant("shop/data/x") == "/srv/shop/data/x");
  CHECK(meant("app:/cache/x") == "abc123/x");
  CHECK(path_at(shop(), 0, "/volumes/abc123/x") == "shop_app:/cache/x");
  CHECK(path_at(shop(), 0, "/folders/srv/shop/one.db/file") == "/srv/shop/one.db");
  CHECK(location_of(only_path(shop(), "shop_db/a/b").parts[0].trees.at(0)) ==
        "/volumes/shop_db/a/b");
}

TEST_CASE("paths: none leads outside the project, and a wrong one names what is near") {
  for (const char* typed :
       {"/etc/passwd", "shop_db/../../etc", "/srv/shop/data/../../other", "../top/shop_db", "/time",
        "/srv/shop/database", "/run/kith/in-place/definitions/host/shop"}) {
    CAPTURE(typed);
    CHECK(meant(typed).find("is outside the project's data") != std::string::npos);
  }
  CHECK(only_path(shop(), "shop_db/../x").parts[0].trees.empty());
  CHECK(meant("/srv/shop/dta/x").find("Did you mean /srv/shop/data/x?") != std::string::npos);
  CHECK(meant("data/x") == "! data/x may mean /mnt/data/x and /srv/shop/data/x. Name one");
  CHECK(meant("/srv/shop").find("which has /srv/shop/data and") != std::string::npos);

  NearPaths near("/v/docs/leter.txt");
  for (const char* found : {"/v", "/v/album", "/v/docs", "/v/docs/LETER.odt", "/v/docs/letter.txt",
                            "/v/docs/other", "/v/leter.txt"})
    near.add(found);
  CHECK(near.best() == std::vector<std::string>{"/v/docs/letter.txt", "/v/docs/LETER.odt"});
}

struct Run {
  Run() {
    (void)report.line("restic restore", 1, "/volumes");
    report.take("kith-begins\n");
  }
  void error(const std::string& item, const std::string& message) {
    report.take(
        dump({{"message_type", "error"}, {"item", item}, {"error", {{"message", message}}}}) +
        "\n");
  }
  RestoreReport report{{.env = {{"RESTIC_PASSWORD", "sample-word"}}}};
};

TEST_CASE_FIXTURE(Run,
                  "report: damaged files and refused attributes are named, and the rest goes on") {
  error("/db/a", "decrypting blob <data/1f> from 2e failed: ciphertext verification failed");
  error("/db/a", "lchown /kith/restored/db/a: no such file or directory");
  error("/db/twin", "link /kith/restored/db/a /kith/restored/db/twin: no such file or directory");
  error("/db/b", "ReadFull(<data/3d>): <data/3d> does not exist");
  error("/db/Unknown blob", "xattr.LSet /db/Unknown blob security.NTACL: operation not permitted");
  report.take("{\"message_type\":\"summary\"}\nkith-failed\n");
  CHECK(report.failure() == "");
  CHECK(report.damaged().size() == 3);
  CHECK(report.damaged().contains({1, "/volumes/db/twin"}));
  CHECK(report.refused().size() == 1);
}

TEST_CASE_FIXTURE(Run, "report: any other failure ends the restore, and is no damage") {
  SUBCASE("a full disk") {
    error("/db/a", "write /kith/restored/db/a: no space left on device");
  }
  SUBCASE("a server that is gone") {
    error("/db/a", "ReadFull(<data/3d>): Get http://u:sample-word@nas: connection refused");
  }
  SUBCASE("restic is killed after one refusal") {
    error("/db/a", "xattr.LSet /db/a user.x: operation not permitted");
    report.take("Killed\nkith-failed\n");
  }
  SUBCASE("it fails after its summary") {
    report.take("{\"message_type\":\"summary\"}\nkith-failed\n");
  }
  CHECK(report.failure() != "");
  CHECK(report.failure().find("sample-word") == std::string::npos);
  CHECK_FALSE(report.failed_by_damage());
  CHECK(report.damaged().empty());
}

VerifySample::Choice sample_of(int64_t budget, int64_t room, uint64_t cursor,
                               std::set<std::string> damaged = {}) {
  VerifySample sample(budget, room, cursor, std::move(damaged));
  for (int i = 0; i < 10; ++i) sample.add(0, "/" + std::to_string(i), i == 5 ? 900'000 : 100'000);
  return sample.choose();
}

TEST_CASE("sample: it stays within its budget, and in time reads every file that fits") {
  CHECK(sample_of(2'000'000, 9'000'000, 4).whole);
  CHECK(sample_of(2'000'000, 250'000, 0).files.size() == 2);
  std::set<std::string> read;
  uint64_t cursor = 0;
  for (int week = 0; week < 3; ++week) {
    const auto choice = sample_of(350'000, 9'000'000, cursor);
    CHECK(choice.bytes == 300'000);
    for (const auto& file : choice.files) read.insert(file.location);
    cursor = choice.cursor;
  }
  CHECK(read.size() == 9);
  CHECK(sample_of(350'000, 9'000'000, cursor).files.front().location == "/0");
  CHECK(sample_of(350'000, 9'000'000, 0, {"/5"}).files.front().location == "/5");
}

}  // namespace
}  // namespace kith::restore_files_test
