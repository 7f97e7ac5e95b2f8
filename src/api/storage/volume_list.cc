#include "api/storage/volume_list.h"

#include "base/json_fields.h"

namespace kith {

KITH_FIELDS(VolumeRow, type, name, node, node_id, reachable, node_removed, state, bytes,
            bytes_partial, modified, modified_ms, verified, verified_ms, last_used, services,
            containers, orphan, role, lag_ms, path, projects)
KITH_FIELDS(UncheckedHost, node, why)
KITH_FIELDS(VolumeList, volumes, unchecked)

Json to_json(const VolumeList& list) {
  Json out = json_fields::write(list);
  // Released agents leave this key out.
  for (Json& one : out["volumes"])
    if (one["path"].is_null()) one.erase("path");
  return out;
}

VolumeList volume_list_from(const Json& answer) {
  VolumeList out;
  json_fields::read(answer, out);
  return out;
}

}  // namespace kith
