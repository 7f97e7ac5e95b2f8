#include "base/node_map.h"

#include <doctest/doctest.h>

#include <map>

#include "base/rng.h"

namespace kith {

TEST_CASE("node map: does as a std::map does, however the ids are spread") {
  // The byte in which they differ, and what the others are: even; crowded at either end; equal in
  // their first words.
  for (const auto& [differs, rest] : {std::pair(0, 7), {5, 0}, {5, 255}, {20, 128}}) {
    Rng rng(1);
    NodeMap<int> map;
    std::map<NodeId, int> model;
    for (int step = 0; step < 3'000; ++step) {
      NodeId id;
      id.key.fill(static_cast<uint8_t>(rest));
      id.key[differs] = static_cast<uint8_t>(rng.below(256));
      REQUIRE(map.contains(id) == model.contains(id));
      if (rng.chance(1, 3))
        REQUIRE(map.erase(id) == (model.erase(id) == 1));
      else
        REQUIRE((map[id] += step) == (model[id] += step));
    }
    CHECK(std::ranges::equal(map, model));
  }
}

TEST_CASE("node map: elements stay where they are, and a copy has its own") {
  NodeMap<int> map;
  int& last = map[NodeId{{255}}];
  for (uint8_t i = 0; i < 100; ++i) map[NodeId{{i}}] = i;
  const NodeMap<int> copy = map;
  last = 7;
  CHECK(map.at(NodeId{{255}}) == 7);
  CHECK(copy.at(NodeId{{255}}) == 0);
}

}  // namespace kith
