#pragma once

#include "protected_host/effects.h"

namespace kith::protected_host {

/// Starts the containers that kith owes a start, in the order of their dependencies, and watches
/// each until it is up. From then on it is its owner's and Docker's.
class Starter {
 public:
  static constexpr Duration kRetry = std::chrono::seconds(5);
  /// A crash this soon after the start counts as a failure of the takeover.
  static constexpr Duration kWatchedFor = std::chrono::seconds(5);

  explicit Starter(std::string unit) : unit_(std::move(unit)) {}

  /// Starts those of `due` that need not wait. `sound`: the containers that were up before.
  void advance(Step& step, const std::set<std::string>& due, const std::set<std::string>& sound);
  void forget() { watched_.clear(); }

  [[nodiscard]] bool watches(const std::string& id) const { return watched_.contains(id); }
  /// Adds to `starting` and `trouble`.
  void describe(const Inspected& container, UnitProject& project) const;
  [[nodiscard]] Instant next_deadline(const DockerView& docker, Instant now) const;

 private:
  struct Watch {
    enum class State : uint8_t { kOwed, kAsked, kStarted };
    Instant since;
    Instant tried = Instant::min();
    State state = State::kOwed;
    std::string error = {};
  };

  [[nodiscard]] std::vector<std::string> startable(const DockerView& docker, Instant now) const;

  std::string unit_;
  std::map<std::string, Watch> watched_;  ///< by ID
};

/// Each before those that it needs. `in_waves`: a project serves on until those with a longer grace
/// period have ended, because none starts on the next host before all have.
[[nodiscard]] Stop stop_order(std::vector<const Inspected*> containers, bool in_waves = false);
/// The projects that are not in the first of those waves.
[[nodiscard]] std::set<std::string> later_waves(const std::vector<const Inspected*>& containers);

}  // namespace kith::protected_host
