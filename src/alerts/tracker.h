#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "alerts/message.h"
#include "report/fault.h"

namespace kith::alerts {

/// Something that is sent once, and has no recovery.
struct Event {
  std::string key;  ///< equal on every host, and never used again
  std::string code;
  std::string title;
  std::string details = {};
  std::string host = {};     ///< it waits for the alert about this host, if one is coming
  std::string service = {};  ///< it is dropped if this one is muted
};

/// Decides which faults and events become incidents, and when those end. It changes the merged
/// incidents that it is given.
class Tracker {
 public:
  static constexpr size_t kMaxFaults = 40;  ///< unfinished incidents that leave room for a fault
  static constexpr size_t kMaxUnfinished = 64;  ///< and for an event or a host that is down
  static constexpr size_t kMaxBacklog = 32;     ///< see `shed`
  static constexpr Duration kReminder = std::chrono::hours(24);
  static constexpr Duration kPassingDelay = std::chrono::hours(6);
  static constexpr Duration kSettle = std::chrono::seconds(30);  ///< before a recovery
  static constexpr Duration kMaxSettle = std::chrono::hours(1);
  /// A fault that has lasted this long beside another is not hidden by it. Until then, it may rest
  /// on the last answer of a host that has failed.
  static constexpr Duration kOverlap = std::chrono::minutes(1);

  /// Call it first at each tick. `elapsed`: since the last call.
  void watch(const Site& site, std::span<const Fault> faults, const Incidents& incidents,
             Duration elapsed, Now now);
  /// Does nothing if the event is known.
  static void note(const Site& site, const Event& event, Incidents& incidents, Now now);
  /// Failing receivers must not block the others, so they lose the oldest of what those have got.
  static void shed(const Site& site, const std::set<std::string>& failing, Incidents& incidents);
  /// Two sides of a partition can give different episodes one number. If the other's is done, the
  /// one that this host has sent gets a new number, so that it still gets its recovery.
  static void renumber(const Incidents& own, Incidents& incidents);
  /// Takes back what this host has recorded while it was cut off, if the others have reported that.
  void withdraw(const Site& site, Incidents& incidents);
  /// Opens, revises and ends incidents. Call it only while this host's view is up to date.
  void judge(const Site& site, Incidents& incidents, Now now);
  /// The open incidents whose fault is gone or passing, as far as this host can know.
  [[nodiscard]] std::set<IncidentId> easing(const Site& site, const Incidents& incidents,
                                            Instant now) const;
  /// The incidents without those that the receiver is owed, but that would not be true now. Each of
  /// those either becomes true again, or moves on to a state that is.
  [[nodiscard]] Incidents true_for(const Site& site, const std::string& receiver,
                                   Incidents incidents, Instant now) const;

 private:
  /// A fault that this host sees, or saw within the delay.
  struct Watch {
    Fault fault;
    Instant seen;
    Instant start;         ///< of what its title says, without a break
    WallTime began;        ///< the same
    Duration present{};    ///< in sum, so that a fault that comes and goes is reported too
    Duration serious{};    ///< the part of that in which it was not `passing`
    bool passing = false;  ///< by its urgency, or because it is planned
    std::optional<Instant> planned_until = {};
    std::vector<std::string> down = {};  ///< Fault::down, unless that was long ago
    Instant down_at;

    void update(const Fault& latest, bool unbroken, Duration elapsed, Now now);
  };
  /// What this host has seen of the fault of an incident that is not done.
  struct Trace {
    Instant first;  ///< when it learned of the incident
    Instant seen;
    std::optional<std::set<std::string>> harmed = {};  ///< projects and services; none: unknown
    std::string hidden_by = {};  ///< the key of a worse fault that has taken its place
  };
  /// This host's timers for an incident that has not ended.
  struct Timers {
    uint32_t revision = 0;
    Instant revised;
    Instant seen;
    std::optional<Instant> worse = {};
    Instant degraded_since = kNever;  ///< with nothing down
    bool recovered = false;           ///< that has lasted, so that a new outage is news
    bool muted = false;               ///< its fault was, when it was last seen
  };

  void trace(const Site& site, const IncidentId& id, const Incident& incident, Instant now);
  /// Its fault is not seen, but that does not show that it has ended.
  [[nodiscard]] bool is_hidden(const IncidentId& id) const;
  [[nodiscard]] bool is_true(const Site& site, const IncidentId& id, const Incidents& incidents,
                             Instant now) const;
  /// The fault has had a break or has changed, since this host learned of the incident.
  [[nodiscard]] bool has_restarted(const IncidentId& id, const Watch& seen) const;
  static void watch_for_worse(const Site& site, const Incident& incident, const Watch* seen,
                              Timers& timers, Instant now);
  void follow(const Site& site, const IncidentId& id, Incident& incident, Now now);
  void open_due(const Site& site, Incidents& incidents, Now now);
  void release_events(const Site& site, Incidents& incidents, Now now);
  /// Null unless this host sees it now.
  [[nodiscard]] const Watch* current(const std::string& key, Instant now) const;

  std::map<std::string, Watch> watches_;
  Instant watched_;
  std::set<std::string> absorbed_;
  bool in_doubt_ = false;  ///< a host does not answer, and may have failed
  std::map<IncidentId, Trace> traces_;
  std::map<IncidentId, Timers> timers_;
};

}  // namespace kith::alerts
