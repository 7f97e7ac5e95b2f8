#pragma once

// A project's last drill is kept in the labels of a config, which every version replicates.

#include <map>
#include <string>

#include "base/json_fwd.h"
#include "projects/project.h"

namespace kith {

/// Its value is the project's name.
constexpr const char* kDrillOfLabel = "io.kith.drill-of";

[[nodiscard]] std::string drill_text(const Drill& drill);
[[nodiscard]] std::optional<Drill> parse_drill(const std::string& text);

/// By project. One that cannot be read is left out, and the next drill replaces it.
[[nodiscard]] std::map<std::string, Drill> stored_drills(std::span<const DataEntry> configs);
/// The name of the config. Its data is the project's name.
[[nodiscard]] std::string drill_config(const std::string& project);
[[nodiscard]] std::map<std::string, std::string> drill_labels(const std::string& project,
                                                              const Drill& drill);

/// Whether it has steps left, and the host that performs them is up.
[[nodiscard]] bool drill_runs(const Drill& drill, const ClusterView& view);

/// The field `drill` of a project. Its error may quote a task's, which is private.
[[nodiscard]] Json drill_json(const Drill& drill, const ClusterView& view);

}  // namespace kith
