#include "cli/projects/unmounted_files.h"

#include <doctest/doctest.h>

namespace kith::unmounted_files_test {

using Paths = std::vector<std::string>;

Paths lost_of(const Paths& changed) {
  Json changes = Json::array();
  for (const std::string& path : changed)
    changes.push_back({{"Path", path}, {"Kind", path.ends_with("deleted") ? 2 : 1}});
  return unmounted_files(
      changes,
      Json::parse(
          R"({"Mounts": [{"Destination": "/app/data"}], "HostConfig": {"Tmpfs": {"/ram": ""}}})"),
      Json::parse(
          R"({"TaskTemplate": {"ContainerSpec": {"Configs": [{"File": {"Name": "/etc/app.ini"}}]}}})"));
}

TEST_CASE("adoption: each file outside the mounts counts, however small") {
  CHECK(lost_of({"/app", "/app/data", "/app/data.db", "/var", "/var/login", "/tmp", "/tmp/x"}) ==
        Paths{"/app/data.db", "/tmp/x", "/var/login"});
}

TEST_CASE("adoption: a folder for caches can hold data") {
  CHECK(lost_of({"/root/.cache/app/db.sqlite", "/root/.cache/pip/http/0",
                 "/var/cache/apt/pkgcache.bin", "/var/cache/bind/home.zone",
                 "/var/cache/nginx/client_temp"}) ==
        Paths{"/root/.cache/app/db.sqlite", "/var/cache/bind/home.zone"});
}

TEST_CASE("adoption: mount points, configs, scratch files and deletions do not count") {
  CHECK(lost_of({"/app", "/app/data", "/app/__pycache__", "/app/__pycache__/a.pyc", "/app/app.pid",
                 "/ram", "/etc", "/etc/app.ini", "/opt", "/opt/deleted", "/tmp",
                 "/tmp/hsperfdata_root", "/usr", "/usr/sbin", "/usr/sbin/docker-init"})
            .empty());
  CHECK(unmounted_files(Json(), Json(), Json()).empty());
}

}  // namespace kith::unmounted_files_test
