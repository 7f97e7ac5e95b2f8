#pragma once

// What a standby does while it waits to take a unit over: docs/design/in-place.md.

#include "protected_host/effects.h"
#include "protected_host/orders.h"

namespace kith::protected_host {

/// Creates networks ahead of a takeover, and removes those that no takeover has used. Each has
/// UnitMemory::preparation in a label. That is stored first, so any later agent finds them.
class Preparation {
 public:
  /// Docker completes a request whose client has gone. By then it has done so.
  static constexpr Duration kLateRemains = std::chrono::seconds(20);

  void begin_pass() { acted_ = false; }

  /// Of the projects in `order.coming`, by their standby copies. It changes nothing that this
  /// Docker has. `commit` stores `memory`.
  void advance(Step& step, const UnitOrder& order, UnitMemory& memory,
               const std::function<void()>& commit);
  /// Removes its networks, except those that a container is on. The caller stores `memory`.
  /// `needed`: the networks of the projects that this host has taken over, if it has.
  void withdraw(Step& step, UnitMemory& memory, const std::optional<std::set<std::string>>& needed);

  [[nodiscard]] Instant next_deadline(Instant now) const;

 private:
  bool acted_ = false;  ///< in this pass, since Docker can refuse
  Instant withdrawing_since_ = kNever;
};

}  // namespace kith::protected_host
