#pragma once

#include "agent/config.h"
#include "agent/protected_host/rehearsals.h"
#include "agent/protected_host/unit_editor.h"
#include "agent/protected_host/unit_tasks.h"
#include "io/readable.h"
#include "io/worker.h"
#include "node/converted_rules.h"
#include "node/node.h"
#include "node/unit_orders.h"
#include "protected_host/docker/host_keeper.h"

namespace kith {

/// Protects containers in place: derives this host's orders from the node, has a thread carry them
/// out whenever they or Docker's containers change, and passes on what that finds. The same thread
/// keeps the gate's rules for converted projects. It does nothing on a host without either.
class AgentInPlace {
 public:
  using TellUnfit = std::function<void(UnfitProjects)>;
  /// Gets HostReport::stops_later, without the projects that have had their stop signal since.
  using TellStopsLater = std::function<void(const std::set<std::string>&)>;

  AgentInPlace(Loop& loop, Cluster& cluster, const Node& node, GuardLink& guard,
               const Config& config, const std::string& address, UnitTasks::Tell tell,
               TellUnfit tell_unfit, TellStopsLater tell_stops_later);

  [[nodiscard]] UnitTasks& tasks() { return tasks_; }
  /// An event of the other driver, before the node gets it.
  void observe(HostEvent& event);
  /// After each turn of the node.
  void refresh();
  /// This host is out of the cluster for good. The destructor waits for the rules to go.
  void release_converted() { guard_converted({}); }
  /// POST /kith/v1/hosts/protect
  void protect(const std::string& body, const Cluster::Created& done);
  /// POST /kith/v1/hosts/rehearse
  void rehearse(const std::string& body, const Cluster::Created& done);
  /// `plans`: also what would speak against a gate that is not installed.
  void describe(HostFacts& facts, bool plans) const;
  /// When the project's last container started here; zero if that is not known.
  [[nodiscard]] WallTime started(const std::string& unit, const std::string& project) const;
  /// Whether a container that Docker last showed running here has ended. It does not ask Docker.
  [[nodiscard]] bool has_ended(const std::string& unit, const std::string& project) const;

 private:
  void guard_converted(const protected_host::ConvertedServices& services);
  void follow_events();
  void note_signal(const std::string& container);
  void follow_entries();
  void pass_by(Instant at);
  void pass();
  void passed(const protected_host::HostOrders& orders, protected_host::HostReport report);
  /// Each of the `rounds` performs the trials that the verdicts still lack.
  void judge(const std::shared_ptr<const protected_host::RehearsalRequest>& request, int rounds,
             const Cluster::Created& done);
  void perform(std::set<protected_host::Trial> trials, const std::function<void(bool all)>& then);
  void watch_copies();
  void publish_verdicts();
  [[nodiscard]] Worker& worker();

  Loop& loop_;
  Cluster& cluster_;
  const Node& node_;
  const std::string data_dir_;
  const TellUnfit tell_unfit_;
  const TellStopsLater tell_stops_later_;
  HttpClient docker_;
  UnitTasks tasks_;
  UnitEditor editor_;
  protected_host::HostKeeper keeper_;  ///< the worker's
  LatestRestores restores_;
  UpdateStops updates_;
  ConvertedRules converted_rules_;
  std::optional<protected_host::ConvertedServices> converted_;  ///< as last given to the worker
  std::string converted_fault_;                                 ///< as last logged
  protected_host::HostOrders orders_;
  protected_host::HostReport report_;
  /// UnitCandidate::processes by unit and project, of the last reports that had them.
  std::map<std::string, std::map<std::string, std::map<std::string, uint32_t>>> processes_;
  std::optional<UnfitProjects> unfit_;  ///< as the node knows them
  Rehearsals rehearsals_;
  std::shared_ptr<const CopiesDoc> copies_;  ///< this host's, at the last `refresh`
  std::string copy_stamps_;                  ///< of its standby copies of definitions
  Instant reported_at_ = Instant::min();
  protected_host::Outdated outdated_;
  HttpCall events_;
  std::string event_line_;
  bool following_ = false;
  bool docker_up_ = false;
  bool docker_apart_ = false;
  bool passing_ = false;
  bool rehearsing_ = false;  ///< for a pass, until the keeper has the answers
  Instant due_ = kNever;
  Timer timer_;
  Timer copy_watch_;
  Timer converted_recheck_;
  std::optional<Readable> entry_watch_;
  std::unique_ptr<Worker> worker_;  ///< last: joined before what it uses is gone
};

}  // namespace kith
