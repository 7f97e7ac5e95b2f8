#pragma once

// rclone writes renewed tokens to its configuration, and some providers accept each token once. So
// the container reports a new configuration, and it replaces the one in the setting.

#include <optional>
#include <string>

#include "cluster/cluster.h"
#include "snapshots/setting.h"

namespace kith {

constexpr const char* kRcloneConfig = "RCLONE_CONFIG";

/// Defines the shell function `report_rclone_config`, and calls it every second. It prints a
/// changed configuration on standard error, as a line that begins with `mark`.
[[nodiscard]] std::string rclone_report_script(const std::string& mark);

/// Takes those lines out of standard error.
class RcloneReports {
 public:
  explicit RcloneReports(std::string mark) : mark_(std::move(mark)) {}

  /// Gives the other lines, once they are whole.
  [[nodiscard]] std::string filter(std::string_view piece);
  /// The last one since the previous call.
  [[nodiscard]] std::optional<std::string> take();

 private:
  std::string mark_;
  std::string line_;
  std::optional<std::string> config_;
};

// These two do nothing unless `repository` is the one in the setting.
[[nodiscard]] Repository with_stored_rclone_config(const Cluster& cluster, Repository repository);
void store_rclone_config(Cluster& cluster, const Repository& repository, const std::string& config);

}  // namespace kith
