#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "alerts/request.h"
#include "alerts/tester.h"
#include "alerts/tracker.h"

namespace kith::alerts {

/// What one host sees at a tick.
struct Facts {
  Site site;
  Records records = {};
  std::vector<Fault> faults = {};
  std::vector<Event> events = {};  ///< may be repeated at every tick
  bool has_curl = true;
};

/// One host's part in the alerts: it keeps the host's record, and sends when it is the host's turn.
/// After each call, store `record` if it has changed. A host that cannot store it still sends.
class Alerter {
 public:
  static constexpr Duration kTick = std::chrono::seconds(5);  ///< at most
  /// For records to arrive after a start or a reunion. Nothing is judged or sent meanwhile.
  static constexpr Duration kSync = std::chrono::seconds(10);
  /// For a host that is alone after its start, or whose network is back, to find the others.
  static constexpr Duration kRejoin = std::chrono::seconds(30);
  /// Collects incidents into one message. ntfy allows one request in this time.
  static constexpr Duration kGather = std::chrono::seconds(5);
  /// For the host before this one to send, and for its record to arrive.
  static constexpr Duration kTurn = kRequestTimeout + 2 * kTick;
  static constexpr Duration kMaxBackoff = std::chrono::minutes(5);
  /// Heartbeats and tests that may be throttled in a row before that is a failure.
  static constexpr uint32_t kMaxThrottled = 2;
  static constexpr size_t kMaxDone = 100;  ///< finished incidents that a record remembers

  explicit Alerter(Record stored) : own_(std::move(stored)) {}

  /// Answer each request with `answered`. There is one at a time for each receiver.
  [[nodiscard]] std::vector<Request> tick(Facts facts, Now now);
  void answered(const Request& request, const Outcome& outcome, Now now);
  /// For a test that a user has asked for. After a success, waiting alerts need not back off.
  void tested(const Request& request, const Outcome& outcome, Now now);

  /// It includes the incidents of removed hosts, whose records may go once it is stored.
  [[nodiscard]] const Record& record() const { return own_; }

 private:
  /// This host's wait for its turn with one receiver.
  struct Turn {
    std::string setting;  ///< Receiver::id
    bool busy = false;
    std::optional<Instant> since;
    size_t place = 0;
    Attempt last;              ///< of any host
    bool unreachable = false;  ///< the last request got no answer
    uint32_t throttled = 0;    ///< heartbeats and tests in a row
    Instant not_before = Instant::min();
  };

  void await_sync(const Site& site, bool resumed, Instant now);
  void keep_changes(const Facts& facts, const Incidents& before, const Incidents& after);
  void forget_old(const Facts& facts);
  [[nodiscard]] bool message_due(const Site& site, const Delivery& delivery, Turn& turn,
                                 Instant now) const;
  void note_attempt(const std::string& receiver, const Outcome& outcome, Now now);

  Record own_;
  Tracker tracker_;
  Tester tester_;
  std::map<std::string, Turn> turns_;
  std::set<NodeId> reached_;
  std::optional<Instant> last_tick_;
  Instant resumed_;        ///< after the start, or a stall
  Instant disturbed_;      ///< when there last was a reason to wait for records
  Instant syncing_since_;  ///< the first of such reasons in quick succession
  Instant synced_at_;
};

}  // namespace kith::alerts
