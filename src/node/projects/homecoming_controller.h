#pragma once

#include <map>
#include <optional>
#include <utility>

#include "failover/homecoming.h"
#include "node/controller.h"

namespace kith {

/// Moves the projects that this host runs for another one back to it.
class HomecomingController final : public Controller {
 public:
  explicit HomecomingController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;

 private:
  struct Guest {
    NodeId home;
    Homecoming timing;
    std::string unit;
    Instant not_before = Instant::min();  ///< an operation was in the way
    Instant ends_move_at = Instant::min();
    std::optional<std::pair<Instant, Duration>> published = {};  ///< its `due` and `wait`
  };

  /// None unless it is up, could take the set, and this host is to send the set there.
  [[nodiscard]] NodeId home_of(const CopySet& set) const;
  [[nodiscard]] const CopiesDoc& copies_of(const NodeId& node) const;
  /// Writes a ReturnRecord if this host has the set as a guest, and its plan has changed.
  void publish(const CopySet& set, Guest& guest, Now now);

  Context& ctx_;
  std::map<SlotKey, Guest> guests_;
};

}  // namespace kith
