#pragma once

// The service labels of `kith stop` and `kith run`. Older agents accept and ignore those without
// the prefix `io.`.

namespace kith {

/// The number of replicas that `kith start` restores, or `global`.
constexpr const char* kStoppedLabel = "kith.stopped";
/// A duration. It replaces the stop grace period while the service is stopped.
constexpr const char* kStopTimeoutLabel = "kith.stop-timeout";
/// `kith update` has stopped it for a moment, so a restore point or snapshot has it running.
constexpr const char* kUpdateStopLabel = "kith.stopped-for-update";
/// No host meets it. It stops a global service, which has no count to set to zero.
constexpr const char* kStoppedConstraint = "node.id==stopped";
/// `kith down` has also taken its ports and networks, so only a deployment starts it.
constexpr const char* kDownLabel = "kith.down";

/// The service that this one is a one-off of. Its host creates the container and leaves the start
/// to the client, which attaches first. So no output is lost, and a failover repeats no command.
constexpr const char* kOneOffLabel = "io.kith.one-off";
/// A JSON list of `SOURCE:TARGET[:OPTIONS]`. Placement and standby copies ignore these mounts.
constexpr const char* kOneOffBindsLabel = "io.kith.one-off-binds";

}  // namespace kith
