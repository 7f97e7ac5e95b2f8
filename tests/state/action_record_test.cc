#include "state/action_record.h"

#include <set>

#include <doctest/doctest.h>

#include "store/doc_store.h"

namespace kith::action_record_test {
namespace {

NodeId host(uint8_t number) {
  NodeId id;
  id.key[0] = number;
  return id;
}

constexpr Now kNow{Instant{}, WallTime{1'790'000'000'000}};

}  // namespace

TEST_CASE("action records: a prefix selects by name, and never by host") {
  DocStore docs({});
  DocEffects out;
  for (const char* name : {"alerts", "alerts/phone", "snapshot/shop"})
    REQUIRE(docs.put(action_key(name, host(1)), "{}", kNow, host(1), out));
  CHECK(action_records(docs, "").size() == 3);
  CHECK(action_records(docs, "alerts/") ==
        std::vector<ActionRecord>{{"alerts/phone", host(1), "{}"}});
}

TEST_CASE("action records: a removal that meets a write is no conflict") {
  DocStore writer({});
  DocEffects out;
  const std::string key = action_key("snapshot/shop", host(1));
  REQUIRE(writer.put(key, "{}", kNow, host(1), out));
  DocStore remover = writer;
  REQUIRE(remover.remove(key, kNow, host(2), out));
  REQUIRE(writer.put(key, R"({"run":2})", kNow, host(1), out));
  const Document removal = *remover.find_any(key);
  remover.merge(*writer.find(key), kNow, out);
  writer.merge(removal, kNow, out);
  CHECK(writer.root() == remover.root());
  CHECK(writer.conflicts().empty());
  CHECK(remover.conflicts().empty());
}

TEST_CASE("action records: hosts keep their order when one goes, and share the first rank") {
  std::set<NodeId> first;
  for (int i = 0; i < 40; ++i) {
    const std::string name = "schedule/" + std::to_string(i);
    const auto ranked = rank_hosts(name, {host(1), host(2), host(3)});
    CHECK(rank_hosts(name, {ranked[2], ranked[1]}) == std::vector{ranked[1], ranked[2]});
    first.insert(ranked[0]);
  }
  CHECK(first.size() == 3);
}

}  // namespace kith::action_record_test
