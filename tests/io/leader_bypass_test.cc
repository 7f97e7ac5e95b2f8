#include "io/leader_bypass.h"

#include <filesystem>
#include <fstream>
#include "base/json.h"

#include "fixture.h"
#include "io/network_store.h"

namespace kith::leader_bypass_test {
namespace {

using Ids = std::set<std::string>;

std::string id(char digit) {
  return std::string(64, digit);
}

template <class... Numbers>
std::string packed(Numbers... numbers) {
  return (std::string(reinterpret_cast<const char*>(&numbers), sizeof numbers) + ...);
}

std::string page(uint16_t flags, size_t count, const std::string& body) {
  return packed(uint64_t{0}, flags, static_cast<uint16_t>(count), uint32_t{0}) + body;
}

std::string meta(uint64_t root, uint64_t transaction) {
  constexpr uint64_t kUnused = 0;
  return page(4, 0,
              packed(0xED0CDAEDU, 2U, 4096U, 0U, root, kUnused, kUnused, kUnused, transaction));
}

std::string leaf(const std::vector<std::string>& keys, uint32_t flags = 0,
                 const std::string& value = "{}") {
  std::string elements;
  std::string data;
  for (const std::string& key : keys) {
    const auto offset = static_cast<uint32_t>(16 * keys.size() - elements.size() + data.size());
    elements += packed(flags, offset, static_cast<uint32_t>(key.size()),
                       static_cast<uint32_t>(value.size()));
    data += key + value;
  }
  return page(2, keys.size(), elements + data);
}

std::string networks(const std::string& digits) {
  std::vector<std::string> keys = {"docker/network/v1.0/endpoint/" + id('e') + "/"};
  for (const char digit : digits) keys.push_back("docker/network/v1.0/network/" + id(digit) + "/");
  return leaf(keys);
}

std::string bucket(uint64_t root, const std::string& inline_page = {}) {
  return leaf({"libnetwork"}, 1, packed(root, uint64_t{0}) + inline_page);
}

void store(const std::string& root, std::vector<std::string> pages) {
  std::filesystem::create_directories(root + "/network/files");
  std::ofstream file(root + "/network/files/local-kv.db");
  for (std::string& one : pages) {
    one.resize(4096);
    file << one;
  }
}

TEST_CASE("network store: the newest tree counts, and a damaged file is an error") {
  const test::TempDir dir;
  const std::string root = dir.path("root");
  CHECK_FALSE(stored_network_ids(root));
  const std::string branch = page(1, 2, packed(0U, 0U, uint64_t{5}, 0U, 0U, uint64_t{6}));
  std::vector<std::string> pages = {
      meta(2, 8), meta(3, 7),    bucket(4),     bucket(0, networks("d")),
      branch,     networks("a"), networks("bc")};
  store(root, pages);
  CHECK(stored_network_ids(root).value_or(Ids{}) == Ids{id('a'), id('b'), id('c')});
  pages[1] = meta(3, 9);
  store(root, pages);
  CHECK(stored_network_ids(root).value_or(Ids{}) == Ids{id('d')});
  for (const std::string& damaged : {bucket(3), bucket(99), page(2, 1, packed(0U, ~0U, ~0U, 0U)),
                                     std::string("text"), networks("")}) {
    pages[3] = damaged;
    store(root, pages);
    CHECK_FALSE(stored_network_ids(root));
  }
}

Json network(char digit, const std::string& name, const std::string& scope = "local") {
  return {{"Id", id(digit)}, {"Name", name}, {"Scope", scope}};
}

/// A manager's Docker whose leader has gone: it answers only for a network's full ID.
struct Manager {
  test::TempDir dir;
  std::string run = dir.path("run");
  std::string socket = dir.path("docker.sock");
  std::string root = dir.path("root");
  DockerNotes notes{socket, run};
  Loop loop;
  test::TestServer server{loop, socket, [](const ExchangePtr& exchange) {
                            const char digit = exchange->request().path.back();
                            exchange->send(200, {}, network(digit, {digit, 'n'}).dump());
                          }};

  Manager() {
    std::filesystem::create_directories(run + "/docker/swarm");
    std::ofstream(run + "/docker.pid") << 7;
    std::ofstream(run + "/docker/swarm/control.sock") << 0;
    notes.enable();
  }
  HttpResponse note(const std::string& target, HttpResponse answer) {
    HttpRequest request{"GET", target, {}, {}};
    LeaderBypass::open(loop, socket, request, run)->answered(answer);
    return answer;
  }
  /// Status 0: it leaves the answer to Docker.
  HttpResponse ask(const std::string& target, Duration patience = test::kPatience) {
    HttpRequest request{"GET", target, {}, {}};
    HttpResponse out;
    const auto bypass = LeaderBypass::open(loop, socket, request, run);
    bypass->start([&](HttpResponse instead) { out = std::move(instead); });
    (void)loop.run_until([&] { return out.status != 0; }, patience);
    return out;
  }
};

TEST_CASE("leader bypass: networks are those that Docker stores now, and Swarm's as last listed") {
  Manager docker;
  docker.note("/info", {200, {}, Json{{"DockerRootDir", docker.root}}.dump()});
  const Json ingress = network('f', "ingress", "swarm");
  docker.note("/v1.45/networks",
              {200, {}, Json{network('a', "an"), network('b', "bn"), ingress}.dump()});
  store(docker.root, {meta(2, 2), meta(2, 1), bucket(0, networks("ac"))});
  CHECK(Json::parse(docker.ask("/v1.45/networks").body) ==
        Json{network('a', "an"), ingress, network('c', "cn")});
  CHECK(Json::parse(docker.ask("/networks/cn").body) == network('c', "cn"));
  CHECK(Json::parse(docker.ask("/networks/aaa").body) == network('a', "an"));
  CHECK(Json::parse(docker.ask("/networks/ingress").body) == ingress);
  CHECK(docker.ask("/networks/bn").status == 404);
  std::filesystem::remove_all(docker.root);
  CHECK(docker.ask("/networks/bn", 2 * LeaderBypass::kRetry).status == 0);
}

TEST_CASE("leader bypass: /info is repeated only for the same run of a manager's Docker") {
  Manager docker;
  docker.note("/v1.45/info", {200, {}, R"({"NCPU":2})"});
  CHECK(docker.ask("/v1.45/info").body == R"({"NCPU":2})");
  SUBCASE("Docker has restarted") {
    std::filesystem::last_write_time(docker.run + "/docker.pid", {});
  }
  SUBCASE("it has left the swarm") {
    std::filesystem::remove(docker.run + "/docker/swarm/control.sock");
  }
  CHECK(docker.ask("/v1.45/info", 2 * LeaderBypass::kInfoPatience).status == 0);
}

TEST_CASE("leader bypass: volumes use the API before cluster volumes where Docker accepts it") {
  Manager docker;
  docker.note("/version", {200, {}, R"({"MinAPIVersion":"1.24"})"});
  CHECK(docker.notes.local_target("GET", "/volumes/db") == "/v1.41/volumes/db");
  CHECK(docker.notes.local_target("GET", "/v1.45/volumes?filters=") == "/v1.41/volumes?filters=");
  CHECK(docker.notes.local_target("DELETE", "/v1.45/volumes/db") == "/v1.41/volumes/db");
  CHECK(docker.notes.local_target("GET", "/v1.30/volumes") == "/v1.30/volumes");
  // In API 1.41 it would also remove named volumes.
  CHECK(docker.notes.local_target("POST", "/v1.45/volumes/prune") == "/v1.45/volumes/prune");
  docker.note("/version", {200, {}, R"({"MinAPIVersion":"1.44"})"});
  CHECK(docker.notes.local_target("GET", "/volumes/db") == "/volumes/db");
  CHECK(
      docker.note("/volumes/db", {500, {}, R"({"message":"rpc error: code = Unknown"})"}).status ==
      404);
  CHECK(docker.note("/volumes/db", {500, {}, R"({"message":"get db: no plugin"})"}).status == 500);
}

}  // namespace
}  // namespace kith::leader_bypass_test
