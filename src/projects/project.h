#pragma once

// What users work with: docs/design/projects.md. A project is stored nowhere as a whole. It is
// derived from the services' labels and from the records that name it.

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "failover/input.h"
#include "projects/operations/overlap.h"
#include "projects/readiness.h"
#include "report/entries.h"
#include "state/copier_io.h"
#include "state/protection.h"

namespace kith {

/// Of the config that remembers a service's adopted volumes: the service's name.
constexpr const char* kAdoptedByLabel = "io.kith.adopted-by";

/// A host's last answer about its containers, networks and kernel.
struct HostAnswer {
  StorageAnswer answer = {};
  Instant answered = Instant::min();  ///< when the question of `answer` was put
  Instant awaited_since = kNever;     ///< the first question that has had no answer
};

/// What the hosts have answered to one question about their storage.
struct SurveyOutcome {
  StorageSurvey answers;
  std::map<NodeId, std::string> silent;  ///< the other hosts: `is down`
  bool complete = true;                  ///< every host that is up and can answer has
};

/// The cluster as one host sees it at one moment. It points into the agent's state, so it is valid
/// only until the caller returns to the event loop. The lists are as Cluster gives them.
struct ClusterView {
  NodeId self;
  Now now;
  std::vector<NodeEntry> nodes = {};
  std::vector<ServiceEntry> services = {};
  std::vector<TaskRecord> tasks = {};
  std::vector<DataEntry> configs = {};
  std::vector<DataEntry> secrets = {};  ///< only for an operation's steps
  std::vector<NetworkEntry> networks = {};
  Operations operations = {};
  std::optional<FailoverInput> placement = {};
  std::function<StatusReport()> status = {};  ///< costly
  const CopierFacts* copier = nullptr;        ///< null: the progress of copies is not shown
  /// Gives null for a host that was never asked. Without it, hosts are not checked.
  std::function<const HostAnswer*(const NodeId&)> evidence = {};

  /// Null if it is not in the roster.
  [[nodiscard]] const NodeEntry* node(const NodeId& id) const;
  [[nodiscard]] std::string name_of(const NodeId& id) const;
  [[nodiscard]] bool reaches(const NodeId& id) const;
  [[nodiscard]] std::span<const CopySet> copy_sets() const;
  /// Null if the slot was never moved with its data.
  [[nodiscard]] const TransferDoc* last_move(const SlotKey& slot) const;
};

/// It points into a ClusterView. A project need not have services: it can have only a setting.
struct Project {
  std::string name;
  std::vector<const ServiceEntry*> services = {};  ///< by name
  std::vector<const ServiceEntry*> one_offs = {};  ///< of `kith run`
  std::optional<Protection> setting = {};
  const CopySet* set = nullptr;    ///< holds the data that `kith protect` covers
  const HostUnit* unit = nullptr;  ///< it stands for a host that is protected in place
  std::optional<Drill> last_drill = {};
  const Operation* operation = nullptr;    ///< see Operations::latest
  const RestoreRecord* restore = nullptr;  ///< its latest

  [[nodiscard]] Subject subject() const { return Subject::of_project(name, unit != nullptr); }
  /// Null if the project has no such service.
  [[nodiscard]] const ServiceEntry* service(const std::string& service_name) const;
  /// In the order of `services`, without forecasts.
  [[nodiscard]] std::vector<ServiceHealth> health(const ClusterView& view) const;
};

/// By name. The services that are in no stack form kClusterProject.
[[nodiscard]] std::map<std::string, Project> all_projects(const ClusterView& view);
/// An empty one if nothing names it.
[[nodiscard]] Project project_named(const ClusterView& view, const std::string& name);

/// Empty if it is in no stack.
[[nodiscard]] std::string stack_of(const ServiceSpec& spec);
/// By project.
[[nodiscard]] std::map<std::string, Protection> protection_settings(
    std::span<const DataEntry> configs);
/// Whether the policy `auto` means `majority`. A project that has it keeps it here. Only the
/// WitnessController takes it away, when that is safe.
[[nodiscard]] bool is_witnessed(const std::string& project, std::span<const NodeEntry> nodes,
                                std::span<const ServiceEntry> services);

}  // namespace kith
