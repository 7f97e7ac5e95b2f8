#pragma once

// The core that decides about the containers of all units on one host: docs/design/in-place.md.

#include "protected_host/unit_keeper.h"

namespace kith::protected_host {

/// A *pass* carries out one set of orders. The driver reads the Sight, calls `begin_pass`, and then
/// `step` and performs its effects until there are none.
class Keeper {
 public:
  explicit Keeper(Site site) : site_(std::move(site)) {}
  Keeper(const Keeper&) = delete;
  Keeper& operator=(const Keeper&) = delete;

  /// `orders` must have each unit that the Sight remembers.
  void begin_pass(HostOrders orders);
  /// It notes in `sight` what its writes will have done.
  [[nodiscard]] std::vector<Effect> step(Sight& sight, Now now);
  /// An effect has failed, and those after it were not performed. The pass goes on without the unit
  /// that asked for it. `sight` must be read anew.
  void failed(const Error& error);
  /// After the last step. It says nothing about the gate.
  [[nodiscard]] HostReport report(const Sight& sight, Instant now) const;

  /// All projects of this Docker, as `unit` would cover them. Nothing: `step` has questions.
  /// The projects that `request` names get their definitions.
  [[nodiscard]] std::optional<UnitCandidates> survey(Step& step, const HostUnit& unit,
                                                     const std::string& docker_root,
                                                     RehearsalRequest* request = nullptr) const;
  [[nodiscard]] ProjectPhase phase_of(const std::string& unit, const std::string& project) const;

 private:
  [[nodiscard]] std::vector<Effect> stop_together();
  void commit(Step& step, std::map<std::string, UnitMemory> memory) const;
  [[nodiscard]] GateRule rule_of(const DockerView& docker, GateRule served, const std::string& unit,
                                 const UnitOrder& order) const;

  const Site site_;
  HostOrders orders_;
  std::map<std::string, UnitKeeper> units_;
  std::map<std::string, Status> ended_;  ///< the units that this pass is done with
  std::string at_;                       ///< the unit of the last step; empty: the gate
  std::map<std::string, Stop> stops_;    ///< by unit: those that wait for the other units' stops
  std::vector<std::string> stopping_;    ///< the units of the last step, if that was their stop
  std::optional<Status> gated_;  ///< how the last step, which only keeps the gate, has ended
};

}  // namespace kith::protected_host
