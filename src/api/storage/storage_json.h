#pragma once

#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "failover/kept_data.h"
#include "failover/outside_writers.h"
#include "probes/survey.h"

namespace kith {

/// Ordered by item, then host.
[[nodiscard]] std::vector<VolumeCopy> volume_copies(Cluster& cluster,
                                                    const Survey::Outcome& survey);
[[nodiscard]] std::string volumes_json(const std::vector<VolumeCopy>& copies,
                                       const Cluster& cluster, const Survey::Outcome& survey);
[[nodiscard]] std::string prune_json(std::span<const PruneVerdict> verdicts, const Cluster& cluster,
                                     const Survey::Outcome& survey);
[[nodiscard]] std::string writers_json(std::span<const DataOwner> owners, const Cluster& cluster,
                                       const Survey::Outcome& survey);
[[nodiscard]] std::string plan_json(const std::vector<ServicePreview>& services,
                                    std::span<const std::string> specs, Cluster& cluster,
                                    const Survey::Outcome& survey);

}  // namespace kith
