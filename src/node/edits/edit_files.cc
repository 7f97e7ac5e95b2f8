#include "node/edits/edit_files.h"

namespace kith {

Result<Drafted> draft_files(const PublishFiles& edit, const Catalog& catalog, const NodeId& author,
                            WallTime now, Rng& rng) {
  const std::string& project = edit.bundle.project;
  const std::string key = bundle_key(project);
  const auto stored = catalog.data().find(key);
  const bool first = stored == catalog.data().end();
  const auto before = first ? FileBundle{} : bundle_in(*stored->second);
  if (!before) return fail(before.error());
  if (before->version != edit.bundle.version)
    return fail(ErrorCode::kConflict,
                "the project files of " + project + " have changed meanwhile. Try again");
  FileBundle next = revise(*before, edit.bundle, author);
  // Not counted, since both sides of a partition would count alike.
  next.version = 1 + rng.below(uint64_t{1} << 52);
  if (edit.force) next.forced = next.version;
  if (Status valid = check_bundle(next); !valid) return fail(valid.error());

  DataDoc secret = first ? DataDoc{} : *stored->second;
  secret.id = docker_id_from(as_bytes(key));
  secret.name = std::string(kBundlePrefix) + project;
  secret.labels[kBundleLabel] = project;
  secret.data = to_base64(as_bytes(to_json(next)));
  if (first) secret.created = now;
  secret.updated = now;
  return Drafted{key, false, to_json(secret), {}};
}

}  // namespace kith
