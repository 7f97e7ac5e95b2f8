#pragma once

#include "agent/config.h"
#include "agent/inplace/unit_editor.h"
#include "agent/inplace/unit_tasks.h"
#include "inplace/docker/host_keeper.h"
#include "io/worker.h"
#include "node/node.h"

namespace kith {

/// Protects containers in place: derives this host's orders from the node, has a thread carry them
/// out whenever they or Docker's containers change, and passes on what that finds. It does nothing
/// on a host without a part in a unit.
class AgentInPlace {
 public:
  using TellUnfit = std::function<void(UnfitProjects)>;

  AgentInPlace(Loop& loop, Cluster& cluster, const Node& node, GuardLink& guard,
               const Config& config, const std::string& address, UnitTasks::Tell tell,
               TellUnfit tell_unfit);

  [[nodiscard]] UnitTasks& tasks() { return tasks_; }
  /// An event of the other driver, before the node gets it.
  void observe(HostEvent& event);
  /// After each turn of the node.
  void refresh();
  /// POST /kith/v1/hosts/protect
  void protect(const std::string& body, const Cluster::Created& done);
  /// `plans`: also what would speak against a gate that is not installed.
  void describe(HostFacts& facts, bool plans) const;

 private:
  void follow_events();
  void pass_by(Instant at);
  void pass();
  void passed(const inplace::HostOrders& orders, inplace::HostReport report);
  [[nodiscard]] Worker& worker();

  Loop& loop_;
  Cluster& cluster_;
  const Node& node_;
  const std::string data_dir_;
  const TellUnfit tell_unfit_;
  HttpClient docker_;
  UnitTasks tasks_;
  UnitEditor editor_;
  inplace::HostKeeper keeper_;  ///< the worker's
  inplace::HostOrders orders_;
  inplace::HostReport report_;
  UnfitProjects unfit_;  ///< as the node knows them
  inplace::Outdated outdated_;
  HttpCall events_;
  std::string event_line_;
  bool following_ = false;
  bool docker_up_ = false;
  bool docker_apart_ = false;
  bool passing_ = false;
  Instant due_ = kNever;
  Timer timer_;
  std::unique_ptr<Worker> worker_;  ///< last: joined before what it uses is gone
};

}  // namespace kith
