#pragma once

#include "protected_host/ailments.h"
#include "protected_host/preparation.h"
#include "protected_host/project_phase.h"
#include "protected_host/project_reader.h"
#include "protected_host/standby_verdict.h"
#include "protected_host/starter.h"

namespace kith::protected_host {

/// Decides which of one unit's containers are recorded, created, started, stopped and removed on
/// this host.
class UnitKeeper {
 public:
  /// Stores the unit's memory, and brings the gate up to date with it.
  using CommitMemory = std::function<void(UnitMemory)>;

  UnitKeeper(const Site& site, const std::string& unit)
      : site_(site), name_(unit), starter_(unit) {}

  void begin_pass();
  /// An effect of the pass has failed, so nothing counts as done.
  void pass_failed() { prepared_task_ = stopped_task_ = {}; }
  /// The order is carried out once this leaves the step not `over`.
  void advance(Step& step, const HostOrders& orders, const CommitMemory& commit);

  /// All projects of this Docker, if the unit is held or served here.
  [[nodiscard]] const UnitCandidates& found() const { return found_; }
  [[nodiscard]] const StandbyVerdict& verdict() const { return verdict_; }
  [[nodiscard]] ProjectPhase phase_of(const std::string& project) const;
  [[nodiscard]] Instant next_deadline(const DockerView& docker, Instant now) const;

 private:
  struct Project {
    ProjectPhase phase = ProjectPhase::kAway;
    Instant stopping_since = kNever;  ///< a stop that does not count yet
    Instant create_at = Instant::min();
    std::string trouble = {};                  ///< with its definition, or of the last creation
    std::set<std::string> hosts_entries = {};  ///< as in Definition, while it arrives

    void become(ProjectPhase next);
  };
  /// What lasts for one step.
  struct Turn;
  /// Whose doing a stop is.
  enum class Stops : uint8_t { kNotOwners, kOwnersIfLasting, kOwners };
  /// Of a project, before it is stored.
  struct Reading {
    Definition definition;
    UnitCandidate candidate;
    bool by_owner = false;
    std::map<std::string, WallTime> examined = {};
  };

  void stand_by(Turn& turn);
  void remove_deleted(Turn& turn);
  void classify(Turn& turn);
  void hold_unlisted(Turn& turn) const;
  void begin_task(Turn& turn);
  void create(Turn& turn);
  void adopt(Turn& turn);
  void record(Turn& turn, Stops stops);
  [[nodiscard]] Reading read(Turn& turn, const Surroundings& around, const std::string& name,
                             std::span<const Inspected* const> containers, Stops stops) const;
  void examine(Turn& turn, const Inspected& seen, Container& recorded, Reading& reading) const;
  void keep(Turn& turn, const std::string& name, Reading reading, Stops stops);
  void clear(Turn& turn, const std::string& name) const;
  void shut_for_restore(Turn& turn, const std::string& name);
  void open(Turn& turn);
  void own(Turn& turn) const;
  [[nodiscard]] bool awaits_first_record(Turn& turn, const std::string& name) const;
  void owe_refused(Turn& turn) const;
  void start_owed(Turn& turn);
  void end_preparation(Turn& turn);
  void serve(Turn& turn);
  void stop(Turn& turn);
  void end(Turn& turn);

  const Site& site_;
  const std::string name_;
  std::map<std::string, Project> projects_;
  Preparation preparation_;
  Starter starter_;
  Ailments ailments_;
  std::string prepared_task_;
  std::string stopped_task_;  ///< whose last state is recorded
  /// By container: the start after which its injected files were recorded.
  std::map<std::string, WallTime> examined_;
  /// As last recorded: the wanted containers of the projects that are ready here.
  std::set<std::string> meant_to_run_;
  std::set<std::string> creating_;  ///< the projects of the last step's Create
  Create provided_;                 ///< the networks and tags of that
  UnitCandidates found_;
  StandbyVerdict verdict_;
  bool awaits_permit_ = false;  ///< to start containers; the watchdog gives it without a word
  // Once in a pass, since they can fail without a trace.
  bool removed_ = false;
  bool stopped_ = false;
  bool ended_ = false;
};

}  // namespace kith::protected_host
