#include "projects/operations/plans.h"
#include "server_fixture.h"

namespace kith::test::operations_api_test {

constexpr const char* kRoute = "/kith/v1/operations";

struct Operated : Bench {
  Operation move{
      .project = "blog", .kind = Operation::Kind::kMove, .move = {cluster.node(1).view.id, "bee"}};
  Operation eject{.project = "blog", .kind = Operation::Kind::kEject};

  /// As if another host had accepted it.
  void store(const Operation& asked, size_t host) {
    const NodeView& owner = cluster.node(host).view;
    Operation accepted = *op::accept(asked, owner.id, owner.name, read_now().wall);
    accepted.id = "theirs";
    cluster.stored_actions.push_back({accepted.record_name(), owner.id, to_json(accepted)});
  }
  HttpResponse cancel() { return ask("DELETE", kRoute + std::string("?project=blog")); }
};

TEST_CASE_FIXTURE(Operated, "operations: a bad body is refused with its reason, and not stored") {
  const auto changed = [&](const Json& fields) {
    Json body = Json::parse(to_json(move));
    body.update(fields);
    return dump(body);
  };
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"", "post one command"},
      {"garbage", "not a JSON object"},
      {changed({{"format", 2}}), "its format is not 1"},
      {changed({{"kind", 99}}), "an operation"},
      {changed({{"project", ""}}), "needs a project"},
      {changed({{"project", "a/b"}}), "'a/b' is not the name of a project"},
      {to_json(Operation{.project = "blog", .kind = Operation::Kind::kMove}), "needs a host"},
      {to_json(Operation{.project = "blog", .kind = Operation::Kind::kRestore}),
       "not that of blog"},
      {changed({{"kind", 0}}), "POST /kith/v1/projects/drill"},
      {to_json(eject) + "\n" + to_json(move), "post one command"}};
  for (const auto& row : cases) {
    const HttpResponse response = ask("POST", kRoute, row.first);
    CAPTURE(row.first);
    CAPTURE(response.body);
    CHECK(response.status == 400);
    CHECK(response.body.find(row.second) != std::string::npos);
    CHECK(std::exchange(cluster.stored_actions, {}).empty());
  }
  CHECK(ask("POST", kRoute + std::string("/id/explode")).status == 404);
  CHECK(cluster.signals.empty());
}

TEST_CASE_FIXTURE(Operated, "operations: one is listed with its step, and can be cancelled") {
  CHECK(cancel().status == 404);
  CHECK(ask("POST", kRoute + std::string("?dry_run=1"), to_json(move)).status == 200);
  CHECK(get(kRoute).empty());
  const HttpResponse begun = ask("POST", kRoute, to_json(move));
  REQUIRE(begun.status == 200);
  const std::string id = Json::parse(begun.body).at(0);
  const Json listed = get(kRoute).at(0);
  CHECK(listed["id"] == id);
  CHECK(listed["summary"] == "move on ant: moving to bee");
  CHECK(get(kRoute + std::string("?project=shop")).empty());
  CHECK(cancel().status == 200);
  CHECK(cluster.signals == std::vector{std::pair(id, OperationSignal::kCancel)});
}

TEST_CASE_FIXTURE(Operated, "operations: one in the way is named, until its host is down") {
  store(move, 2);
  const HttpResponse refused = ask("POST", kRoute, to_json(eject));
  CHECK(refused.status == 409);
  CHECK(words(refused) ==
        "the move of blog is under way on cat: moving to bee. `kith operation follow -p blog` "
        "follows it, and `kith operation cancel -p blog` cancels it");
  cluster.node(2).view.liveness = Liveness::kDead;
  CHECK(get(kRoute).at(0)["stalled"] == true);
  CHECK(ask("POST", kRoute + std::string("?dry_run=1"), to_json(eject)).status == 200);
  CHECK(cancel().status == 200);
  CHECK(get(kRoute).at(0)["state"] == "interrupted");
}

TEST_CASE_FIXTURE(Operated, "operations: a command that is at work is not cancelled by another") {
  eject.way_back.pid = 4242;
  store(eject, 0);
  const HttpResponse refused = cancel();
  CHECK(refused.status == 409);
  CHECK(words(refused).ends_with("`kill 4242` on ant cancels it"));
  CHECK(cluster.signals.empty());
}

TEST_CASE_FIXTURE(Operated, "operations: the public port neither shows nor changes them") {
  store(move, 0);
  const auto status = [&](const char* method, const std::string& path, const std::string& body) {
    return ask(method, kRoute + path, body, {{"Host", "localhost"}}, true).status;
  };
  CHECK(status("GET", "", {}) == 404);
  CHECK(status("POST", "", to_json(move)) == 405);
  CHECK(status("POST", "/theirs/undo", {}) == 405);
  CHECK(status("DELETE", "?project=blog", {}) == 405);
  CHECK(cluster.signals.empty());
  CHECK(get(kRoute).at(0)["id"] == "theirs");
}

}  // namespace kith::test::operations_api_test
