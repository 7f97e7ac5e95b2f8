#pragma once

#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/survey.h"
#include "failover/outside_writers.h"
#include "state/lineage.h"

namespace kith {

/// A volume, or a folder that services write to, on one host.
struct VolumeCopy {
  StorageItem item;
  NodeId node;
  std::string host;
  std::string silent;  ///< why the host was not asked; empty: `facts` are fresh
  bool removed = false;
  StorageFacts facts = {};
  bool last_used = false;  ///< a task last started on this copy, of several
  std::vector<std::string> services = {};
  std::vector<std::string> containers = {};
  /// `primary`, `standby`, `incomplete`, `old` or `kept`; empty for a volume that kith has not
  /// copied.
  std::string role = {};
  std::optional<Duration> lag = {};
  std::optional<KeptCopy> kept = {};  ///< `item` has its name
  WallTime verified = {};
  std::vector<std::string> projects = {};  ///< see VolumeRow

  /// It lies outside Docker's volumes, and the copier deletes it.
  [[nodiscard]] bool of_copier() const { return kept || role == "standby" || role == "incomplete"; }
};

/// Ordered by item, then host.
[[nodiscard]] std::vector<VolumeCopy> volume_copies(Cluster& cluster,
                                                    const Survey::Outcome& survey);
[[nodiscard]] std::string volumes_json(const std::vector<VolumeCopy>& copies,
                                       const Cluster& cluster, const Survey::Outcome& survey);
[[nodiscard]] std::string writers_json(std::span<const DataOwner> owners, const Cluster& cluster,
                                       const Survey::Outcome& survey);
[[nodiscard]] std::string plan_json(const std::vector<ServicePreview>& services,
                                    std::span<const std::string> specs, Cluster& cluster,
                                    const Survey::Outcome& survey);

}  // namespace kith
