#pragma once

// The answer to GET /kith/v1/volumes. The names of the fields are its JSON keys.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/json_fwd.h"

namespace kith {

/// One host's copy of a volume or folder: see VolumeCopy.
struct VolumeRow {
  std::string type = {};
  std::string name = {};
  std::string node = {};
  std::string node_id = {};
  bool reachable = false;
  bool node_removed = false;
  std::string state = {};
  std::optional<int64_t> bytes = {};
  bool bytes_partial = false;
  std::optional<std::string> modified = {};
  int64_t modified_ms = 0;
  std::optional<std::string> verified = {};
  int64_t verified_ms = 0;
  bool last_used = false;
  std::vector<std::string> services = {};
  std::vector<std::string> containers = {};
  bool orphan = false;
  std::optional<std::string> role = {};
  std::optional<int64_t> lag_ms = {};
  std::optional<std::string> path = {};    ///< of a copy that was set aside
  std::vector<std::string> projects = {};  ///< of a protected host, whose data it is or was
};

struct UncheckedHost {
  std::string node = {};
  std::string why = {};
};

struct VolumeList {
  std::vector<VolumeRow> volumes = {};
  std::vector<UncheckedHost> unchecked = {};
};

[[nodiscard]] Json to_json(const VolumeList& list);
[[nodiscard]] VolumeList volume_list_from(const Json& answer);

}  // namespace kith
