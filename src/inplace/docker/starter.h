#pragma once

#include "inplace/definition.h"
#include "inplace/docker/docker_state.h"

namespace kith::inplace {

/// Starts the containers that kith owes a start, in the order of their dependencies, and watches
/// each until it is up. From then on it is its owner's and Docker's.
class Starter {
 public:
  static constexpr Duration kRetry = std::chrono::seconds(5);
  /// A crash this soon after the start counts as a failure of the takeover.
  static constexpr Duration kWatchedFor = std::chrono::seconds(5);

  /// `owed`: UnitFiles::owed.
  Starter(DockerState& docker, std::string owed) : docker_(docker), owed_(std::move(owed)) {}

  /// Starts what need not wait. `sound`: the containers that were up before.
  [[nodiscard]] Status advance(const std::set<std::string>& sound);
  void forget() { watched_.clear(); }

  [[nodiscard]] bool watches(const std::string& id) const { return watched_.contains(id); }
  /// Adds to `starting` and `trouble`.
  void describe(const std::string& id, UnitProject& project) const;
  [[nodiscard]] Instant next_deadline() const;

 private:
  struct Watch {
    Instant since;
    Instant tried = Instant::min();
    bool started = false;
    std::string error = {};
  };

  [[nodiscard]] std::vector<std::string> startable(Instant now) const;

  DockerState& docker_;
  std::string owed_;
  std::map<std::string, Watch> watched_;  ///< by ID
};

/// Each with its own signal and grace period, and before those that it needs.
void stop_containers(const DockerState& docker, std::vector<const Observed*> containers);

}  // namespace kith::inplace
