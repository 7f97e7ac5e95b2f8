#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/instant.h"
#include "gossip/message.h"

namespace kith {

/// Rumors waiting to be told, each a limited number of times (SWIM section 4.1; memberlist's
/// transmit-limited queue). Told least goes first; among equals the newest.
class RumorQueue {
 public:
  static constexpr size_t kMaxQueuedRumors = 4096;
  /// A record is told for so long after its first turn. Who lacks it then has it by an exchange;
  /// else, after a storm, thousands that all know would keep what is new from its turns.
  static constexpr Duration kRecordLife = std::chrono::seconds(10);

  /// `capacity` is for tests.
  explicit RumorQueue(unsigned retransmit_mult, size_t capacity = kMaxQueuedRumors);
  RumorQueue(RumorQueue&&) = default;
  RumorQueue& operator=(RumorQueue&&) = default;

  enum class Pushed : uint8_t {
    kQueued,     ///< new, or replaced an older rumor of its key
    kUnchanged,  ///< the same rumor waits already; nothing changed
    kTooLarge,   ///< over kMaxRumorSize: offer it instead
    kFull,       ///< no room, and nothing in the queue matters less
  };

  /// Replaces what is of the same record, or of the same member and accuser; it starts its count of
  /// transmits anew. It is held back until `ready`; a rumor that replaces one still held back goes
  /// when that one would have gone. A member's alive takes out accusations of it with a lower
  /// incarnation; dead and left take out accusations of it up to their own incarnation (dead spares
  /// other dead). When full, a record goes before any member's rumor, the most told first.
  Pushed push(const Rumor& rumor, Instant ready = Instant{});

  /// Takes out all that is said of a member.
  void invalidate(const NodeId& subject);

  /// Appends rumors that are ready to `out`, at most `max_rumors` and together at most
  /// `budget` encoded bytes, counts each as told to `hearers`, and drops those that reached
  /// `limit(n)`. Returns the bytes used. `n`: members of the cluster, this one included. `untold`:
  /// only what nobody was told yet.
  size_t fill(size_t budget, size_t max_rumors, size_t n, Instant now, std::vector<Rumor>& out,
              unsigned hearers = 1, bool untold = false);

  /// The same waits here already.
  [[nodiscard]] bool holds(const RecordRumor& record) const;

  /// Takes out every record that was told at least once.
  void forget_told_records();

  /// True if a record is ready that nobody was told yet.
  [[nodiscard]] bool untold_record() const {
    return !records_.empty() && records_.begin()->transmits == 0;
  }

  /// Ready or not.
  [[nodiscard]] size_t untold_records() const { return untold_records_; }

  /// How often each rumor is told in a cluster of n: mult x max(1, ceil(log10(n + 1))).
  [[nodiscard]] unsigned limit(size_t n) const;

  [[nodiscard]] bool empty() const { return size() == 0; }
  [[nodiscard]] size_t size() const { return of_members_.size() + of_records_.size(); }
  /// The earliest instant at which `fill` may give something: `Instant{}` if something is
  /// ready already, kNever if the queue is empty.
  [[nodiscard]] Instant ready_at() const;
  /// Rumors lost because the queue was full.
  [[nodiscard]] uint64_t dropped() const { return dropped_; }

 private:
  struct Entry {
    uint64_t id = 0;
    Rumor rumor;
    size_t size = 0;  // encoded
    unsigned transmits = 0;
    Instant ready;
    bool held = false;
    Instant stale = kNever;
  };
  /// Order of telling: fewest transmits, then newest.
  struct Rank {
    unsigned transmits;
    uint64_t id;
    Entry* entry;
    bool operator<(const Rank& other) const {
      return transmits != other.transmits ? transmits < other.transmits : id > other.id;
    }
  };
  using Order = std::set<Rank>;

  /// What `rumor` would replace; null: nothing.
  Entry* find(const Rumor& rumor);
  void insert(std::unique_ptr<Entry> entry);
  void erase(Entry& entry);
  void release(Instant now);
  bool make_room(bool for_record);
  void drop_accusations(const MemberRumor& news);
  Order& order_of(const Entry& entry);

  unsigned retransmit_mult_;
  size_t capacity_;
  uint64_t next_id_ = 1;
  uint64_t dropped_ = 0;
  size_t untold_records_ = 0;
  /// By subject, then accuser: none for its own word.
  std::map<std::pair<NodeId, NodeId>, std::unique_ptr<Entry>> of_members_;
  std::unordered_map<std::string_view, std::unique_ptr<Entry>> of_records_;  ///< by their own keys
  Order members_;
  Order records_;
  std::map<std::pair<Instant, uint64_t>, Entry*> held_;
};

/// The largest rumor that is queued: it must fit a datagram beside a message's other parts.
constexpr size_t kMaxRumorSize = 1000;

}  // namespace kith
