#include "snapshots/restic/rclone_config.h"

#include <utility>

#include "snapshots/restic/setting_change.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {
namespace {

std::optional<SnapshotSetting> setting_with_rclone(const Cluster& cluster,
                                                   const Repository& repository) {
  if (!repository.files.contains(kRcloneConfig)) return std::nullopt;
  auto setting = snapshot_setting(cluster, repository.second);
  if (!setting || setting->repository.env != repository.env ||
      !setting->repository.files.contains(kRcloneConfig))
    return std::nullopt;
  return std::move(*setting);
}

}  // namespace

std::string rclone_report_script(const std::string& mark) {
  return "rclone_mark=" + mark + R"sh(
rclone_config() { base64 "$RCLONE_CONFIG" 2>/dev/null | tr -d '\n'; }
rclone_reported=$(rclone_config)
report_rclone_config() {
  rclone_now=$(rclone_config)
  [ "$rclone_now" = "$rclone_reported" ] || echo "$rclone_mark$rclone_now" >&2
  rclone_reported=$rclone_now
}
( while sleep 1; do report_rclone_config; done >/dev/null & )
)sh";
}

std::string RcloneReports::filter(std::string_view piece) {
  std::string others;
  for (const char c : piece) {
    if (c != '\n') {
      if (line_.size() <= kMaxSnapshotSetting) line_ += c;
      continue;
    }
    const std::string line = std::exchange(line_, {});
    const size_t at = line.find(mark_);
    others += line.substr(0, at) + "\n";
    if (at == std::string::npos || line.size() > kMaxSnapshotSetting) continue;
    // The file is missing for a moment while rclone replaces it.
    if (const auto config = from_base64(line.substr(at + mark_.size())); config && !config->empty())
      config_ = as_text(*config);
  }
  return others;
}

std::optional<std::string> RcloneReports::take() {
  return std::exchange(config_, std::nullopt);
}

Repository with_stored_rclone_config(const Cluster& cluster, Repository repository) {
  if (const auto setting = setting_with_rclone(cluster, repository))
    repository.files[kRcloneConfig] = setting->repository.files.at(kRcloneConfig);
  return repository;
}

void store_rclone_config(Cluster& cluster, const Repository& repository,
                         const std::string& config) {
  auto setting = setting_with_rclone(cluster, repository);
  // The user may have logged in again meanwhile.
  if (!setting || std::exchange(setting->repository.files[kRcloneConfig], config) !=
                      repository.files.at(kRcloneConfig))
    return;
  // If the old token then stops working, the next snapshot fails with rclone's reason.
  store_snapshot_setting(cluster, *setting, [](const Status&) {});
}

}  // namespace kith
