#include "failover/outside_writers.h"

#include <doctest/doctest.h>

namespace kith::outside_writers_test {

TEST_CASE("outside writers: a second instance is a fault, and another program is only named") {
  const NodeId home = *NodeId::from_hex(std::string(NodeId{}.hex().size(), '1'));
  const StorageItem data{StorageItem::Kind::kPath, "/srv/shop/db"};
  const std::vector<DataOwner> owners = {{"shop_cron", "shop", "cron:1", {data}, {home}},
                                         {"shop_db", "shop", "postgres:16", {data}, {home}}};
  StorageAnswer answer;
  StorageUser& user =
      answer.users.emplace_back(StorageUser{"id", "old", "running", "", "", {data}, {}, "restic"});
  const auto verdict = [&](const NodeId& host) {
    std::string out;
    for (const Reason& one : outside_writers({host, "nas", answer}, owners))
      out += std::string(one.name()) + (is_second_instance(one) ? " " + one.slot.service : "");
    return out;
  };
  CHECK(verdict(home) == "outside_writer");

  SUBCASE("the same program, from any registry") {
    user.image = "mirror:5000/library/postgres:15";
    CHECK(verdict(home) == "second_writer shop_db");
    CHECK(verdict({}).empty());
    answer.items[data].presence = Presence::kShared;
    CHECK(verdict({}) == "second_writer shop_db");
  }
  SUBCASE("the same service under Compose, whatever its image") {
    user.project = "shop";
    user.project_service = "db";
    CHECK(verdict(home) == "second_writer shop_db");
    CHECK(verdict({}) == "second_instance shop_db");
    user.project_service = "tool";
    CHECK(verdict(home) == "outside_writer");
    CHECK(verdict({}).empty());
  }
  SUBCASE("an unrelated project of the same name") {
    user.project = "shop";
    user.project_service = "db";
    user.writes[0].name = "/srv/other/shop/db";
    CHECK(verdict(home).empty());
    CHECK(verdict({}).empty());
  }
  SUBCASE("a second instance is killed only if the task runs too") {
    user.image = "postgres";
    const auto advice = [&] { return outside_writers({home, "nas", answer}, owners).at(0).text(); };
    CHECK(advice().ends_with("`docker stop old`"));
    answer.users.push_back({"task", "task", "running", "", "shop_db", {data}, {}});
    CHECK(advice().find("`docker kill old` there and `kith restart -p shop`") != std::string::npos);
  }
  SUBCASE("only paths inside the data count") {
    user.writes[0].name = "/srv/shop/db/wal";
    CHECK(verdict(home) == "outside_writer");
    user.writes[0].name = "/srv/shop/db2";
    CHECK(verdict(home).empty());
  }
  SUBCASE("what cannot write does not count, nor does a task") {
    SUBCASE("stopped") {
      user.state = "exited";
    }
    SUBCASE("a reader") {
      user.reads.swap(user.writes);
    }
    SUBCASE("a task") {
      user.service = "other";
    }
    CHECK(verdict(home).empty());
  }
}

}  // namespace kith::outside_writers_test
