#include <doctest/doctest.h>

#include "base/json.h"
#include "projects/standby_check.h"
#include "state/service_spec.h"

namespace kith::protection_test {
namespace {

std::string spec_with(const Json& labels, const Json& mounts = Json::array(), int replicas = 1) {
  return dump({{"Name", "blog_db"},
               {"Labels", labels},
               {"TaskTemplate", {{"ContainerSpec", {{"Image", "db"}, {"Mounts", mounts}}}}},
               {"Mode", {{"Replicated", {{"Replicas", replicas}}}}}});
}

ProjectMount mount_at(const std::string& path, MountRole role, Presence presence,
                      int64_t bytes = 0) {
  return {{StorageItem::Kind::kPath, path},      path, "app", role, false,
          {.presence = presence, .bytes = bytes}};
}

DataHost bare_standby(const std::vector<ProjectMount>& mounts, const ItemDisk& disk) {
  DataHost host{"pi", "x86_64"};
  for (const ProjectMount& mount : mounts)
    host.items[mount.item] = {.presence = Presence::kMissing, .disk = disk};
  return host;
}

}  // namespace

TEST_CASE("protection: its labels come off again, and leave the user's own") {
  const Protection setting{.directory = "/srv/blog", .address = "192.168.1.50"};
  const std::string plain =
      spec_with({{"io.kith.failover", "pinned"}, {"io.kith.floating-ip", "192.168.1.9"}});
  const std::string covered = *with_protection(plain, &setting, true);
  const ServiceSpec spec = *parse_service_spec(covered);
  CHECK(spec.failover == Failover::kMajority);
  CHECK(spec.floating.size() == 2);
  CHECK(spec.labels.at("io.kith.volume-interval") == "1s");
  CHECK(*with_protection(covered, &setting, true) == covered);
  CHECK(*with_protection(covered, nullptr, true) == plain);
  CHECK(parse_service_spec(*with_protection(plain, &setting, false))->failover ==
        Failover::kManual);
  CHECK_FALSE(with_protection(spec_with({{kProtectedLabel, "true"}}), nullptr, true));
}

TEST_CASE("protection: several replicas spread unless they have data") {
  const Protection setting{.directory = "/srv/blog", .files = {"/srv/blog/app.conf"}};
  const auto member = [&](const char* source) {
    const Json mounts = Json::array({{{"Type", "bind"}, {"Source", source}, {"Target", "/a"}}});
    const auto json = with_protection(spec_with(Json::object(), mounts, 3), &setting, true);
    return coverage_of(parse_service_spec(*json)->labels).value_or(Coverage{}).member;
  };
  CHECK(member("/srv/blog/uploads"));
  CHECK_FALSE(member("/srv/blog/app.conf"));
  CHECK_FALSE(member("/etc/localtime"));
}

TEST_CASE("protection: no copy replaces a host's own files") {
  const Coverage coverage{.excluded = {"/mnt/films/", "blog_cache"}};
  for (const char* path : {"/", "/srv", "/home/user/", "/srv/blog/.."})
    CHECK(coverage.role_of(path, false) == MountRole::kTooBroad);
  for (const char* path : {"/etc", "/etc/hosts", "/var/log/nginx", "/srv/app.sock", "/dev/dri"})
    CHECK(coverage.role_of(path, false) == MountRole::kHosts);
  for (const char* path : {"/etc/letsencrypt", "/usr/src/blog/db", "/run/media/user/disk/db",
                           "/home/user/photos", "/var/log/nginx", "blog_db"})
    CHECK(coverage.role_of(path, true) == MountRole::kData);
  for (const char* path : {"/mnt/films", "blog_cache"})
    CHECK(coverage.role_of(path, true) == MountRole::kExcluded);
}

TEST_CASE("protection: a standby gets every refusal at once") {
  const std::vector mounts = {
      mount_at("/dev/ttyUSB0", MountRole::kHosts, Presence::kFile),
      mount_at("/dev/nvidiactl", MountRole::kHosts, Presence::kFile),
      mount_at("/mnt/share", MountRole::kData, Presence::kShared),
      mount_at("/tank/films", MountRole::kData, Presence::kData, 4'000'000'000'000)};
  DataHost standby = bare_standby(mounts, {"exfat", "0:40", 30'000'000'000});
  standby.architecture = "aarch64";
  const std::vector<std::string> lines = standby_refusals(mounts, {"nas", "x86_64"}, standby);
  const std::vector<std::string> expected = {"pi is aarch64", "the device /dev/ttyUSB0",
                                             "a GPU",         "has not mounted",
                                             "is on exfat",   "needs 4.4 TB"};
  REQUIRE(lines.size() == expected.size());
  for (size_t i = 0; i < lines.size(); ++i)
    CHECK_MESSAGE(lines[i].find(expected[i]) != std::string::npos, lines[i]);
}

TEST_CASE("protection: folders share a disk's room, and an existing copy needs none") {
  const std::vector mounts = {mount_at("/srv/a", MountRole::kData, Presence::kData, 600),
                              mount_at("/srv/b", MountRole::kData, Presence::kData, 600)};
  DataHost standby = bare_standby(mounts, {"ext4", "179:2", 1000, true});
  CHECK(standby_refusals(mounts, {"nas"}, standby).size() == 1);
  standby.copies = {mounts[0].item};
  CHECK(standby_refusals(mounts, {"nas"}, standby).empty());
  CHECK(wears_flash(mounts, standby));
}

TEST_CASE("protection: the advice for a share in a project's folder leaves out only the share") {
  ProjectMount folder = mount_at("/srv/scans", MountRole::kData, Presence::kData);
  folder.mounted = false;
  const DataHost nas{"nas", {}, {{folder.item, {.disk = {.inner_mount = "consume"}}}}};
  const std::vector<std::string> lines = primary_refusals({folder}, nas);
  REQUIRE(lines.size() == 1);
  CHECK(lines.front().ends_with("--exclude /srv/scans/consume"));
}

}  // namespace kith::protection_test
