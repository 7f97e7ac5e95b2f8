#pragma once

#include <map>
#include <optional>
#include <string>

#include "protected_host/container.h"

namespace kith::protected_host {

/// Which of the owner's containers are not up. One in a crash loop counts as restarting also while
/// it runs, so that the unit's document does not change with each try. An unhealthy one that is
/// restarted or recreated counts as unhealthy until it passes its check.
class Ailments {
 public:
  /// Docker takes a run of this length for a success too.
  static constexpr Duration kRecoveredAfter = std::chrono::seconds(10);

  /// `containers`: all, by ID.
  void update(const std::map<std::string, Inspected>& containers, Instant now);
  /// Nothing if it is up, or still starting.
  [[nodiscard]] std::optional<Ailment> of(const Inspected& container) const;
  /// As UnitProject::unproven. `before`: it was so far.
  [[nodiscard]] bool is_unproven(const Inspected& container, bool before) const;
  [[nodiscard]] Instant next_deadline() const;

 private:
  std::map<std::string, Instant> recovers_at_;  ///< of those that have crashed, by ID
  std::map<std::string, Instant> unhealthy_;    ///< by name: until when one that has stopped counts
};

}  // namespace kith::protected_host
