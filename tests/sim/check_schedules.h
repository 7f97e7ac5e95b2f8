#pragma once

#include "checker.h"
#include "schedules/runs.h"

namespace kith::sim {

/// Watches what the engines really start for one service. Each run has been claimed, is not early,
/// is the only one of its due time, and overlaps no other.
class ScheduleChecker final : public Checker {
 public:
  struct Run {
    WallTime due;
    size_t host = 0;
  };

  ScheduleChecker(World& world, std::string service);
  void document_stored(World& world, size_t host, const Document& document) override;
  [[nodiscard]] const std::vector<Run>& runs() const { return runs_; }

 private:
  void began(World& world, size_t host, bool command);

  std::string service_;
  ByHost<std::optional<ScheduledRun>> claims_;
  std::vector<Run> runs_;
};

}  // namespace kith::sim
