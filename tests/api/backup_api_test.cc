#include "server_fixture.h"

namespace kith::test {
namespace {

std::shared_ptr<const Document> large_document() {
  return std::make_shared<const Document>(
      Document{"secret/s", {}, {}, false, std::string(300'000, 'A')});
}

TEST_CASE("backup api: a backup states its length and can be posted back") {
  Bench bench;
  bench.cluster.snapshot.documents.assign(5, large_document());
  const HttpResponse file = bench.ask("GET", "/kith/v1/backup");
  CHECK(file.headers.get("Content-Length") == std::to_string(file.body.size()));
  const auto post = [&](const std::string& body) {
    return bench.ask("POST", "/kith/v1/restore?dry_run=1", body);
  };
  CHECK(post(dump({{"backup", file.body}})).body == "5/dry");
  CHECK(bench.words(post(dump({{"backup", file.body.substr(0, 9000)}}))).starts_with("is damaged"));
  for (const char* bad : {"", "{", "[]", R"({"backup":1})", R"({"key":"?"})"})
    CHECK_MESSAGE(post(bad).status == 400, bad);
}

TEST_CASE("backup api: an agent that lacks documents makes no backup") {
  Bench bench;
  bench.cluster.snapshot.complete = false;
  const HttpResponse refused = bench.ask("GET", "/kith/v1/backup");
  CHECK(refused.status == 409);
  CHECK(bench.words(refused).ends_with("on an upgraded host"));
}

TEST_CASE("backup api: a client that goes away releases the documents") {
  Bench bench;
  const auto document = large_document();
  bench.cluster.snapshot.documents.assign(20, document);
  {
    RawClient reader(bench.loop, StreamAddress::local(bench.dir.path("a")));
    reader.say("GET /kith/v1/backup HTTP/1.0\r\n\r\n");
    REQUIRE(reader.hears("kith_backup"));
    bench.cluster.snapshot = {};
    REQUIRE(document.use_count() > 1);
  }
  CHECK(bench.loop.run_until([&] { return document.use_count() == 1; }, kPatience));
}

TEST_CASE("backup api: a restore above the limit is refused before it is read") {
  Bench bench;
  RawClient client(bench.loop, StreamAddress::local(bench.dir.path("a")));
  client.say("POST /kith/v1/restore HTTP/1.1\r\nHost: d\r\nContent-Length: " +
             std::to_string(kMaxBackupBytes + 1) + "\r\n\r\n");
  CHECK(client.hears("HTTP/1.1 413"));
}

}  // namespace
}  // namespace kith::test
