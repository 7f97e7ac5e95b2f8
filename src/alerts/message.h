#pragma once

// The words of an alert.

#include <string>
#include <string_view>
#include <vector>

#include "alerts/ledger.h"
#include "alerts/mute.h"

namespace kith::alerts {

struct Message {
  /// The most urgent is first.
  enum class Status : uint8_t { kFiring, kEvent, kReminder, kResolved, kTest };
  struct Item {
    IncidentId id;
    Incident incident;
    Status status;
    bool host_back = false;  ///< it is resolved, because the host that was down is up
    bool again = false;      ///< it is resolved, but a later episode is open

    /// The start of a fault that has ended, and otherwise the time since which the title holds.
    [[nodiscard]] WallTime began() const {
      return status == Status::kResolved ? incident.began : incident.since;
    }
  };
  Status status = Status::kTest;
  std::string cluster = {};
  std::string sender = {};
  std::string title = {};
  std::string text = {};
  size_t in_title = 0;  ///< bytes at the start of `text` that only repeat the title
  bool others_open = false;
  std::vector<Item> items = {};
};
[[nodiscard]] std::string_view to_string(Message::Status status);

/// The cluster as one host sees it.
struct Site {
  std::string cluster;
  NodeId self;
  std::vector<Host> hosts;  ///< with this one
  std::vector<Receiver> receivers;
  Muted muted = {};

  /// Null: it was removed.
  [[nodiscard]] const Host* find(const NodeId& id) const;
  [[nodiscard]] bool reaches(const NodeId& id) const;
  [[nodiscard]] bool reaches(const std::string& name) const;
  /// The number of reachable hosts.
  [[nodiscard]] uint32_t reach() const;
  [[nodiscard]] bool is_majority(size_t count) const { return count * 2 > hosts.size(); }
  /// The shortest of the receivers' delays.
  [[nodiscard]] Duration delay() const;
};

/// Of what the receiver is owed, which is not nothing, as much as fits one message. It also
/// names the other open incidents. `easing`: those that only wait for their recovery.
[[nodiscard]] Message compose(const Site& site, const Receiver& to, const Incidents& incidents,
                              const std::set<IncidentId>& easing);
[[nodiscard]] Message test_message(const Site& site);

/// One line of valid UTF-8 without control characters, of at most `bytes`.
[[nodiscard]] std::string plain_line(std::string_view text, size_t bytes);

}  // namespace kith::alerts
