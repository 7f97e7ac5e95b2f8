#include "api/storage/volume_list.h"

#include "base/json_fields.h"

namespace kith {

KITH_FIELDS(VolumeRow, type, name, node, node_id, reachable, node_removed, state, bytes,
            bytes_partial, modified, modified_ms, verified, verified_ms, last_used, services,
            containers, orphan, role, lag_ms, path, projects, kept_reason)
KITH_FIELDS(UncheckedHost, node, why)
KITH_FIELDS(VolumeList, volumes, unchecked)
KITH_FIELDS(PruneRequest, named, remove)
KITH_FIELDS(KeptRow, name, node, node_id, reachable, bytes, bytes_partial, since_ms, reason,
            definition_of, stays)
KITH_FIELDS(PruneList, kept, unchecked)

Json to_json(const PruneRequest& request) {
  return json_fields::write(request);
}

PruneRequest prune_request_from(const Json& body) {
  PruneRequest out;
  json_fields::read(body, out);
  return out;
}

Json to_json(const PruneList& list) {
  return json_fields::write(list);
}

PruneList prune_list_from(const Json& answer) {
  PruneList out;
  json_fields::read(answer, out);
  return out;
}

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
