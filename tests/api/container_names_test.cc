#include "api/container_names.h"

#include <doctest/doctest.h>

#include "fake_cluster.h"

namespace kith::test {
namespace {

struct Names {
  const NodeId here = make_node(1, "here").view.id;
  const NodeId there = make_node(2, "there").view.id;
  std::vector<ServiceEntry> services;
  std::vector<TaskRecord> tasks;

  void add_service(const std::string& name, const std::string& labels) {
    services.push_back(
        make_service(name, R"({"Name":")" + name + R"(","Labels":{)" + labels +
                               R"(},"TaskTemplate":{"ContainerSpec":{"Image":"i"}}})"));
  }
  TaskRecord& add_task(const std::string& id, uint32_t slot, const NodeId& node) {
    TaskRecord& task = tasks.emplace_back(make_task(services.back().doc, slot, node));
    task.id = task.container_id = id;
    return task;
  }
  [[nodiscard]] std::string find(const char* name) const {
    const auto found = find_compose_container(services, tasks, name, here);
    return !found ? found.error().message : *found == nullptr ? "none" : (*found)->id;
  }
};

TEST_CASE("container names: container_name means the running task, else the last one") {
  Names names;
  names.add_service("shop_db", R"("io.kith.container-name":"postgres")");
  CHECK(names.find("postgres") == "none");
  TaskRecord& ended = names.add_task("ended", 1, names.here);
  ended.state = TaskState::kFailed;
  ended.term = 9;
  CHECK(names.find("postgres") == "ended");
  names.add_task("running", 1, names.there);
  CHECK(names.find("postgres") == "running");
  CHECK(names.find("postgre") == "none");
}

TEST_CASE("container names: without one, Compose's default name means the slot") {
  Names names;
  names.add_service("shop_web", R"("com.docker.stack.namespace":"shop")");
  names.add_task("one", 1, names.here);
  names.add_task("two", 2, names.there);
  CHECK(names.find("shop-web-2") == "two");
  CHECK(names.find("shop-web-3") == "none");
}

TEST_CASE("container names: of two services with one name, only this host's is taken") {
  Names names;
  for (const char* name : {"a_db", "b_db"}) {
    names.add_service(name, R"("io.kith.container-name":"db")");
    names.add_task(name, 1, names.there);
  }
  CHECK(names.find("db") ==
        "several services have the container name db; use one of a_db.1.a_db, b_db.1.b_db");
  names.tasks.back().node = names.here;
  CHECK(names.find("db") == "b_db");
}

}  // namespace
}  // namespace kith::test
