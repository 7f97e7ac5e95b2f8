#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>

#include "node/node.h"

namespace kith::test {

constexpr int64_t kStart = 1'790'000'000'000;

/// A node alone in its cluster, without an engine unless it is asked for, on a disk that takes all
/// once it is asked to.
struct Alone {
  explicit Alone(LoadedState loaded = {}, std::map<std::string, std::string> labels = {},
                 Identity identity = Identity::generate(), bool engine = false) {
    NodeSetup setup{"test",
                    std::move(identity),
                    KeyRing(ClusterKey::generate()),
                    "n1",
                    {"10.0.0.1", 7400},
                    std::move(labels),
                    0,
                    engine,
                    {},
                    SwimConfig::lan(),
                    1,
                    1,
                    std::move(loaded)};
    node = std::make_unique<Node>(std::move(setup), Rng(1), now(), out);
  }

  [[nodiscard]] Now now() const {
    return {Instant{} + std::chrono::milliseconds(ms), WallTime{kStart + ms}};
  }
  void step() {
    ms += 10;
    node->advance(now(), out);
  }
  void write() {
    while (!out.persists.empty()) {
      const uint64_t id = out.persists.front().id;
      out.persists.erase(out.persists.begin());
      node->written(id, {}, now(), out);
    }
  }
  void settle() {
    for (int i = 0; i < 5; ++i) {
      step();
      write();
    }
  }
  Result<std::string> ask(Edit edit) {
    const uint64_t id = node->edit(std::move(edit));
    settle();
    const auto done = std::find_if(out.edits.begin(), out.edits.end(),
                                   [&](const EditDone& answer) { return answer.edit == id; });
    REQUIRE(done != out.edits.end());
    return done->outcome;
  }
  [[nodiscard]] const RosterDoc& entry() const { return node->catalog().roster().at(node->self()); }
  [[nodiscard]] UpdateNode update(std::map<std::string, std::string> labels) const {
    UpdateNode edit;
    edit.node = node->self();
    edit.expected_index = index_of(node->documents(), roster_key(node->self()));
    edit.labels = std::move(labels);
    return edit;
  }

  int64_t ms = 0;
  NodeEffects out;
  std::unique_ptr<Node> node;
};

/// What a disk holds of these, by their keys.
inline LoadedState loaded(const std::map<std::string, std::string>& bodies) {
  DocStore store{DocStoreConfig{}};
  LoadedState out;
  DocEffects effects;
  for (const auto& [key, body] : bodies)
    REQUIRE(store.put(key, body, {Instant{}, WallTime{kStart - 1'000}}, {}, effects));
  for (const Document* document : store.list("")) out.documents.push_back(*document);
  out.last_stamp = store.last_stamp();
  return out;
}

}  // namespace kith::test
