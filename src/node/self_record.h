#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "node/context.h"

namespace kith {

/// What this node publishes of itself: its NodeInfo and its entry in the roster.
class SelfRecord {
 public:
  explicit SelfRecord(Context& ctx) : ctx_(ctx) {}

  void publish(Now now);
  /// Publishes if the node has become ready or unready, or its engine has stayed silent too long.
  void publish_if_due(Now now);
  void housekeep(Now now);
  /// The setup has a higher epoch now: every record is signed again.
  void epoch_raised(Now now);

  /// As in NodeInfo, by their names.
  void set_stops_later(const std::set<std::string>& projects, Now now);

  void enrol(Now now);
  /// The next `enrol` checks the roster entry again.
  void recheck_enrolment() { enrolled_ = false; }
  /// The next `enrol` does not wait out its pause.
  void hurry_enrolment(Now now) { enrol_not_before_ = now.mono; }

  /// What this host had before this start is published.
  [[nodiscard]] bool listed() const { return listed_; }
  [[nodiscard]] Instant next_deadline() const;

 private:
  Context& ctx_;
  bool listed_ = false;
  bool was_ready_ = false;
  uint64_t inventory_size_ = 0;  ///< as its info says
  bool enrolled_ = false;        ///< as it should be; asked again when something has changed
  uint64_t enrolling_ = 0;       ///< the edit under way
  Instant enrol_not_before_ = Instant::min();
  std::vector<uint64_t> stops_later_;
};

}  // namespace kith
