#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "checker.h"

namespace kith::sim {

/// Nothing disappears that no user removed, and nothing removed comes back. It is told what the
/// users have done, and knows an object by its key and its ID.
class ObjectChecker final : public Checker {
 public:
  enum class Fate : uint8_t {
    kExists,
    kRemoved,
    kContested,  ///< removed by a user who did not know of another's change: the later one wins
  };
  struct Object {
    std::string id;
    Fate fate = Fate::kExists;
    uint32_t replicas = 0;  ///< that must run in the end; 0: no such demand
    DocVersion changed;     ///< by a user, last
  };

  ObjectChecker() : Checker("objects") {}

  void document_stored(World& world, size_t host, const Document& document) override;
  void starting(World& world, size_t host, const StartTask& start) override;
  void disk_lost(World& world, size_t host) override;
  void now_and_then(World& world) override;
  /// What is wrong, or empty, once all hosts have met.
  [[nodiscard]] std::string flaw(const World& world) const;
  void judge_end(World& world);

  std::map<std::string, Object> objects;  ///< by key
  std::set<NodeId> removed_hosts;
  /// This host stores another object under this key, although a network has the same ID.
  std::optional<std::pair<size_t, std::string>> trial;

 private:
  struct Seen {
    std::set<std::string> had;      ///< keys of the objects that it has stored
    std::set<std::string> removed;  ///< ... and then the tombstones of
  };
  ByHost<Seen> seen_;
  Instant next_look_ = Instant::min();
};

/// The ID of the object with this key on a host whose agent runs. Empty if it has none.
[[nodiscard]] std::string id_on(const World& world, size_t host, const std::string& key);

}  // namespace kith::sim
