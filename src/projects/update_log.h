#pragma once

// The updates and deploys that have ended, for `kith history --updates`. Pure.

#include <optional>
#include <span>
#include <string>

#include "projects/project.h"

namespace kith {

/// Each host has one record, with the latest of its own operations that fit.
constexpr const char* kUpdateLogAction = "update-log";

/// The same for ClientDeploys.
constexpr const char* kDeployLogAction = "update-log/clients";

/// The changes of services that have no operation, such as by `docker stack deploy`, until they
/// have rolled out.
class ClientDeploys {
 public:
  /// The service has a new task template.
  void note(const ServiceDoc& service, const Operations& operations);
  [[nodiscard]] bool empty() const { return open_.empty(); }
  /// This host's record with those that have ended, which are then forgotten. Nothing if none has.
  [[nodiscard]] std::optional<std::string> extended_log(std::span<const ActionRecord> logs,
                                                        const ClusterView& view);

 private:
  struct Deploy {
    std::string name;  ///< of its stack, or of its one service
    WallTime began;
    WallTime changed = {};
    std::map<std::string, Generation> services = {};
    std::map<std::string, std::string> images = {};
  };
  std::vector<Deploy> open_;
};

/// This host's record with the operations that it lacks. Nothing if there are none.
[[nodiscard]] std::optional<std::string> extended_update_log(std::span<const ActionRecord> logs,
                                                             const ClusterView& view);
/// GET /kith/v1/updates/history: the entries of all hosts, the newest first.
[[nodiscard]] std::string update_history_json(std::span<const ActionRecord> logs);

}  // namespace kith
