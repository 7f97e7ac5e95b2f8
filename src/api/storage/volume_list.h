#pragma once

// The bodies of GET /kith/v1/volumes and POST /kith/v1/volumes/prune. The names of the fields are
// its JSON keys.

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
  std::optional<std::string> path = {};         ///< of a copy that was set aside
  std::vector<std::string> projects = {};       ///< of a protected host, whose data it is or was
  std::optional<std::string> kept_reason = {};  ///< of kept data
};

struct UncheckedHost {
  std::string node = {};
  std::string why = {};
};

struct VolumeList {
  std::vector<VolumeRow> volumes = {};
  std::vector<UncheckedHost> unchecked = {};
};

struct PruneRequest {
  std::vector<std::string> named = {};   ///< as in PruneView
  std::vector<std::string> remove = {};  ///< on the host that answers; empty: only list
};

/// One host's piece of kept data.
struct KeptRow {
  std::string name = {};
  std::string node = {};
  std::string node_id = {};
  bool reachable = false;
  std::optional<int64_t> bytes = {};
  bool bytes_partial = false;
  int64_t since_ms = 0;  ///< when it was kept, or last changed; 0: not known
  std::string reason = {};
  std::optional<std::string> definition_of = {};  ///< the project, if it is kith's own record
  std::optional<std::string> stays = {};          ///< why; none: it is, or would be, removed
};

struct PruneList {
  std::vector<KeptRow> kept = {};
  std::vector<UncheckedHost> unchecked = {};
};

[[nodiscard]] Json to_json(const PruneRequest& request);
[[nodiscard]] PruneRequest prune_request_from(const Json& body);
[[nodiscard]] Json to_json(const PruneList& list);
[[nodiscard]] PruneList prune_list_from(const Json& answer);
[[nodiscard]] Json to_json(const VolumeList& list);
[[nodiscard]] VolumeList volume_list_from(const Json& answer);

}  // namespace kith
