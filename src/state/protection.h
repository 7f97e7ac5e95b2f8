#pragma once

// The setting of `kith protect`, and what it makes of a service: docs/design/projects.md.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith {

constexpr const char* kStackNameLabel = "com.docker.stack.namespace";
/// Of the config that stores a setting: the stack's name, and the setting.
constexpr const char* kProtectedStackLabel = "io.kith.project";
constexpr const char* kProtectionLabel = "io.kith.protection";
/// Of a service: its Coverage.
constexpr const char* kProtectedLabel = "io.kith.protected";
/// With fewer hosts, no automatic failover excludes a second writer.
constexpr size_t kHostsForMajority = 3;

struct Protection {
  std::string directory;
  /// `auto` is `majority` once the cluster has enough hosts, and `manual` until then.
  std::string failover = "auto";
  std::string address = {};  ///< a floating one; empty: none
  std::string interval = "1s";
  std::string standby = {};                ///< the name of the preferred host
  std::vector<std::string> excluded = {};  ///< absolute paths, and names of volumes
  std::vector<std::string> files = {};     ///< bind sources that are project files
  bool off = false;                        ///< it is being removed from the services
  // Releases before 0.4.0 leave these empty.
  std::string home = {};                   ///< the name of the host where its owner expects it
  std::vector<std::string> services = {};  ///< of its last deployment, without jobs
  std::string sync = "auto";               ///< or `true` or `false`, as in kSyncLabel
  uint32_t copies = 2;                     ///< or 3, as in kCopiesLabel
  bool operator==(const Protection&) const = default;
};
[[nodiscard]] std::string protection_config_name(std::string_view stack);
[[nodiscard]] std::string to_json(const Protection& protection);
[[nodiscard]] Result<Protection> protection_from_json(std::string_view json);
/// From a config's labels. Nothing if they hold no setting, or one that is off.
[[nodiscard]] std::optional<Protection> protection_in(
    const std::map<std::string, std::string>& labels);

enum class MountRole : uint8_t {
  kData,  ///< copied, unless it turns out to be on a network share
  kProjectFile,
  kHosts,  ///< each host has its own
  kExcluded,
  kTooBroad,  ///< such as / or a home folder: a copy would replace the standby's own
};

/// What one service knows of its stack's setting.
struct Coverage {
  bool member = false;         ///< it runs and fails over with the project's data
  bool wants_witness = false;  ///< it becomes `majority` when there are enough hosts
  std::string standby = {};
  std::vector<std::string> excluded = {};
  std::vector<std::string> files = {};
  std::map<std::string, std::string> added = {};     ///< the labels that the setting has given it
  std::map<std::string, std::string> replaced = {};  ///< what the user had in those

  /// `source` is an absolute path or a volume's name.
  [[nodiscard]] MountRole role_of(const std::string& source, bool writes) const;
};
/// From a service's labels.
[[nodiscard]] std::optional<Coverage> coverage_of(const std::map<std::string, std::string>& labels);

/// Gives a normalised spec the labels of the setting in place of those of an earlier one.
/// `protection` null: only removes them. `witnessed`: `auto` means `majority`.
[[nodiscard]] Result<std::string> with_protection(const std::string& spec_json,
                                                  const Protection* protection, bool witnessed);

}  // namespace kith
