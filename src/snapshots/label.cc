#include "snapshots/label.h"

#include <algorithm>

#include "base/json.h"
#include "state/host_paths.h"
#include "state/json_read.h"

namespace kith {

SnapshotMode SnapshotModes::of(const std::string& target) const {
  const auto at = by_target.find(clean_path(target));
  return at == by_target.end() ? others : at->second;
}

Result<SnapshotModes> snapshot_modes(std::string_view spec_json) {
  SnapshotModes out;
  const auto json =
      spec_json.find(kSnapshotLabel) == std::string::npos ? std::nullopt : parse_object(spec_json);
  if (!json) return out;
  json_read::Fault ignored;
  const json_read::Value spec(&*json, "", ignored);
  std::string label;
  if (!spec["Labels"][kSnapshotLabel].read(label))
    spec["TaskTemplate"]["ContainerSpec"]["Labels"][kSnapshotLabel].read(label);
  for (std::string_view rest = label; !rest.empty();) {
    const std::string_view entry = rest.substr(0, rest.find(','));
    rest.remove_prefix(std::min(rest.size(), rest.find_first_not_of(", ", entry.size())));
    const std::string_view word = entry.substr(0, entry.find(":/"));
    if (word != "off" && word != "live")
      return fail(
          ErrorCode::kInvalid,
          std::string("label ") + kSnapshotLabel + ": '" + std::string(entry) +
              "' is not off, live, off:/PATH or live:/PATH, with a mount's path in the container");
    (word == entry ? out.others : out.by_target[clean_path(entry.substr(word.size() + 1))]) =
        word == "off" ? SnapshotMode::kOff : SnapshotMode::kLive;
  }
  return out;
}

}  // namespace kith
