#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>

#include "base/ids.h"
#include "base/instant.h"

namespace kith {

/// What pings and acks carry: 32 bits of the digest of all documents, then 32 of that of all nodes'
/// records. Apart, since one service that keeps failing never lets the latter rest.
[[nodiscard]] constexpr uint64_t make_root(uint64_t documents, uint64_t records) {
  return documents << 32 | (records & 0xffff'ffff);
}

/// Tells stores that differ for good from news that is on its way, by the roots of the peers met.
class RootWatch {
 public:
  /// News has reached all by then, or is lost.
  static constexpr Duration kSpread = std::chrono::seconds(2);
  static constexpr unsigned kEnoughUnlike = 3;  ///< meetings
  static constexpr size_t kEnoughAlike = 4;     ///< different peers, in a row

  enum class Verdict : uint8_t {
    kAlike,
    kAllAlike,   ///< so are enough others: nobody needs to be told any more
    kOnItsWay,   ///< unlike, for now
    kUnlike,     ///< one of the two lacks something: time for an exchange
    kOddOneOut,  ///< the others agree on other documents; said once in kSpread at most
  };

  /// `peers`: how many there are to meet.
  [[nodiscard]] Verdict meet(const NodeId& peer, uint64_t theirs, uint64_t mine, size_t peers,
                             Instant now);
  /// It is gone, or all was just exchanged with it.
  void forget(const NodeId& peer) { by_peer_.erase(peer); }

 private:
  /// Meetings in a row at which something was unlike.
  struct Streak {
    unsigned length = 0;
    Instant since{};
    /// One more. True if it is too long by now for news on its way.
    bool extend(Instant now);
  };
  bool odd_one_out(uint64_t their_documents, uint64_t my_documents, Instant now);

  std::map<NodeId, Streak> by_peer_;
  Streak documents_;             ///< with whomever
  uint64_t last_documents_ = 0;  ///< of the peer met last

  uint64_t mine_ = 0;
  Instant mine_since_{};
  std::set<NodeId> alike_;
  unsigned unlike_ = 0;  ///< meetings since `mine_` has rested
};

}  // namespace kith
