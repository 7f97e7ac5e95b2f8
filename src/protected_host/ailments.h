#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "protected_host/sight.h"

namespace kith::protected_host {

/// Which of the owner's containers are not up. One in a crash loop counts as restarting also while
/// it runs, so that the unit's document does not change with each try. An unhealthy one that is
/// restarted or recreated counts as unhealthy until it passes its check.
class Ailments {
 public:
  /// Docker takes a run of this length for a success too.
  static constexpr Duration kRecoveredAfter = std::chrono::seconds(10);
  /// So many crashes after such runs, or one for lack of memory, are a failure until the container
  /// has not crashed for `kCrashesCountFor`, or its owner restarts it.
  static constexpr size_t kSlowLoop = 3;
  static constexpr Duration kCrashesCountFor = std::chrono::minutes(15);

  /// `containers`: all, by ID.
  void update(const std::map<std::string, Inspected>& containers, Instant now,
              const std::map<std::string, LastExit>& exits = {});
  /// As UnitProject::failures, for the recorded containers of one project. `before`: its last
  /// summary, which another host may have written.
  [[nodiscard]] std::map<std::string, std::string> failures(std::span<const Container> recorded,
                                                            const DockerView& docker,
                                                            const UnitProject& before) const;
  /// Nothing if it is up, or still starting.
  [[nodiscard]] std::optional<Ailment> of(const Inspected& container) const;
  /// As UnitProject::unproven. `before`: it was so far.
  [[nodiscard]] bool is_unproven(const Inspected& container, bool before) const;
  [[nodiscard]] Instant next_deadline() const;

 private:
  struct Course {
    int64_t restart_count = 0;
    bool ran = false;  ///< it was seen active
    Instant runs_since = kNever;
    std::vector<Instant> crashes = {};  ///< the last kSlowLoop
    std::string failure = {};
    Instant fails_until = kNever;
    bool inherits = false;  ///< what the agent's last run has found holds until then

    void follow(const Inspected& container, const LastExit& exit, Instant now);
  };

  /// Why a container that is not active has stayed down. Empty if that is no fault.
  [[nodiscard]] std::string last_failure(const Inspected& container,
                                         const UnitProject& before) const;

  std::map<std::string, Course> courses_;       ///< by ID
  std::map<std::string, Instant> recovers_at_;  ///< of those that have crashed, by ID
  std::map<std::string, Instant> unhealthy_;    ///< by name: until when one that has stopped counts
};

}  // namespace kith::protected_host
