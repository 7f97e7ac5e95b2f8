#pragma once

// What `kith import swarm` needs of the agents: src/cli/import/README.md.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/instant.h"
#include "state/records.h"

namespace kith {

/// An agent with this feature reads the labels that begin with kSwarmLabelPrefix.
constexpr std::string_view kSwarmLabelsFeature = "swarm-labels";

/// Of a spec that is posted to create a service, beside Docker's fields. It is not stored. It lists
/// the node of each slot's last task, or "". A pinned slot has its data there.
constexpr const char* kHomesField = "KithHomes";
/// Likewise, for each slot: the anonymous volumes that it goes on with, by their mount target.
constexpr const char* kAnonymousField = "KithAnonymousVolumes";

/// The target of a mount whose source the import has changed from Docker's socket to kith's. An
/// update that names Docker's socket there again keeps kith's, and this label.
constexpr const char* kManagerSocketLabel = "kith.manager-socket";

/// Of a job that had ended under Swarm: its first run counts as completed. 0.6.0 also gave it to
/// any other service that had ended, and stopped that. Its unchanged file does not run it again.
constexpr const char* kEndedLabel = "kith.ended";

constexpr std::string_view kSwarmLabelPrefix = "kith.swarm.";
/// Of a host or a service: the ID that it had under Swarm. Constraints and templates see that one.
constexpr const char* kSwarmIdLabel = "kith.swarm.id";
/// Of a host: likewise its host name.
constexpr const char* kSwarmHostnameLabel = "kith.swarm.hostname";
/// Of a host: `manager` or `worker`, for `node.role`. Once any host has it, the others are workers.
constexpr const char* kSwarmRoleLabel = "kith.swarm.role";
/// Of a service whose data is all on shared storage: its `tying_mounts`. As long as it has those
/// mounts and several replicas, they fail over.
constexpr const char* kSwarmSharedLabel = "kith.swarm.shared";
/// Of a service: the slots whose last task had ended under Swarm, as in `1=complete,2=failed`. A
/// number in the place of the state is the time of the restart, in seconds since 1970. A global
/// service's slot is its host's ID. It holds for the task template that was imported.
constexpr const char* kSwarmEndedLabel = "kith.swarm.ended";

/// An entry of kSwarmEndedLabel.
struct EndedInSwarm {
  enum class Outcome : uint8_t { kComplete, kFailed, kRestarts };
  Outcome outcome = Outcome::kComplete;
  WallTime restart = {};
};
/// By the slot's number or host.
using EndedSlots = std::map<std::string, EndedInSwarm>;
[[nodiscard]] std::string ended_label(const EndedSlots& slots);
/// Skips what it cannot read.
[[nodiscard]] EndedSlots ended_slots(std::string_view label);
/// Nothing unless a task of that generation would repeat what the slot has done under Swarm.
[[nodiscard]] std::optional<EndedInSwarm> ended_in_swarm(const ServiceDoc& service,
                                                         const SlotKey& slot,
                                                         Generation generation);

/// Its slots prefer their hosts of Swarm: until an update, or for good if clients know those.
[[nodiscard]] bool is_as_imported(const ServiceDoc& service);

/// A file, or a client that replaces all labels, knows nothing of the import. So labels that lack
/// kSwarmIdLabel get all those with kSwarmLabelPrefix from `before`.
void keep_swarm_labels(std::map<std::string, std::string>& labels,
                       const std::map<std::string, std::string>& before);
/// The same for a service's update. A slot that is scaled away loses its end. `spec_json` is valid.
[[nodiscard]] std::string with_swarm_labels(const std::string& spec_json,
                                            const ServiceSpec& before);

[[nodiscard]] inline bool is_engine_socket(std::string_view path) {
  return path == "/var/run/docker.sock" || path == "/run/docker.sock";
}

}  // namespace kith
