#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <vector>

#include "base/instant.h"

namespace kith {

/// Edits that are on this disk and wait to be on another host too, before they are acknowledged:
/// this one may die in the next moment, for good.
class Receipts {
 public:
  /// A host in reach answers within milliseconds. One that does not keeps nobody waiting: the edit
  /// is made, and spreads once there is somebody to tell.
  static constexpr Duration kPatience = std::chrono::milliseconds(500);

  struct Waiting {
    uint64_t edit = 0;
    std::string result;
    uint64_t nonce = 0;               ///< of the pings that carry its documents; zero: none do
    std::set<std::string> fetched{};  ///< keys of those that a peer has to fetch
    Instant until{};
  };
  /// Ends with one of the next three.
  void await(Waiting waiting, Instant now);

  // What can be acknowledged now.
  [[nodiscard]] std::vector<Waiting> acked(uint64_t nonce);
  /// `begun`: when that peer came for them; an edit made since it may not have.
  [[nodiscard]] std::vector<Waiting> fetched(const std::set<std::string, std::less<>>& keys,
                                             Instant begun);
  [[nodiscard]] std::vector<Waiting> overdue(Instant now);

  [[nodiscard]] Instant next_deadline() const;

 private:
  template <class Change>
  std::vector<Waiting> take(Change change);
  std::deque<Waiting> waiting_;  // in the order of their deadlines
};

}  // namespace kith
