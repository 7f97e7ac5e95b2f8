#include "engine/docker/instances.h"

#include <doctest/doctest.h>

#include "base/json.h"

namespace kith::instances_test {

static Json folder(const std::string& source, const std::string& target) {
  return {{"Type", "bind"}, {"Source", source}, {"Destination", target}, {"RW", true}};
}

TEST_CASE("instances: the same program on the same data is a second instance") {
  Json other = {{"Image", "postgres:15"},
                {"ImageID", "sha256:1"},
                {"Command", "postgres"},
                {"Mounts", {folder("/srv/db", "/data"), folder("/srv/media", "/media")}}};
  Json task = other;
  task["Image"] = task["ImageID"] = "sha256:2";
  task["Labels"] = {{"io.kith.task", "t1"},
                    {"io.kith.image", "postgres:16"},
                    {"io.kith.service", "shop_db"},
                    {"com.docker.stack.namespace", "shop"}};
  const auto conflict = [&] {
    const auto all = listed_instances(Json::array({task, other}).dump());
    REQUIRE(all);
    return duplicates(all->at(0), all->at(1), {"/srv/media"});
  };
  CHECK(conflict());

  SUBCASE("whatever its sockets and anonymous volumes") {
    other["Mounts"].push_back(folder("/var/run/docker.sock", "/socket"));
    other["Mounts"].push_back(
        {{"Type", "volume"}, {"Name", std::string(64, 'a')}, {"Destination", "/x"}, {"RW", true}});
    CHECK(conflict());
  }
  SUBCASE("in another project, but not as a replica") {
    other["Labels"] = task["Labels"];
    CHECK_FALSE(conflict());
    other["Labels"]["com.docker.stack.namespace"] = "renamed";
    CHECK(conflict());
  }
  SUBCASE("under Compose also with another command, but not on other data") {
    other["Command"] = "postgres -d";
    CHECK_FALSE(conflict());
    other["Labels"] = {{"com.docker.compose.project", "shop"},
                       {"com.docker.compose.service", "db"},
                       {"com.docker.compose.oneoff", "False"}};
    CHECK(conflict());
    other["Mounts"][0]["Source"] = "/srv/other";
    CHECK_FALSE(conflict());
    task["Mounts"][1] = other["Mounts"][1] = folder("/srv/not-excluded", "/media");
    CHECK_FALSE(conflict());
  }
  SUBCASE("but not with") {
    SUBCASE("another image") {
      other["Image"] = "redis";
    }
    SUBCASE("only the media in common") {
      other["Mounts"][0]["Source"] = "/srv/other";
    }
    SUBCASE("only an excluded folder") {
      task["Mounts"] = other["Mounts"] = Json::array({folder("/srv/media", "/media")});
    }
    SUBCASE("a read-only mount") {
      other["Mounts"][0]["RW"] = false;
    }
    SUBCASE("no data") {
      task["Mounts"] = other["Mounts"] = Json::array({folder("/etc/localtime", "/etc/localtime")});
    }
    CHECK_FALSE(conflict());
  }
}

}  // namespace kith::instances_test
