#pragma once

#include "base/json.h"
#include "check_unit.h"

namespace kith::sim {

/// The checker `history`: README.md. It runs each host's recorder as the agent does, but carries
/// the pages between the hosts itself.
class HistoryChecker : public Checker {
 public:
  using Checker::Checker;
  /// `kith history --format json` on that host.
  [[nodiscard]] virtual Json history(size_t host) const = 0;
};

[[nodiscard]] std::unique_ptr<HistoryChecker> check_history(World& world, FakeCopiers& copiers,
                                                            const Wishes& wishes,
                                                            const UnitChecker& unit);

}  // namespace kith::sim
