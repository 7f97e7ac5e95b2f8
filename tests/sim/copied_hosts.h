#pragma once

// Hosts whose data_dir comes from elsewhere. Until `reset_host`, or SimHost::succeed, such a host
// counts as a clone: World::live leaves it out.

#include <functional>

#include "world.h"

namespace kith::sim {

/// Starts `spare` with the disk, identity, volumes and containers that `original` has now. The
/// containers are stopped, as after a boot, unless `live`.
void start_clone(World& world, size_t original, size_t spare, bool live = false);

/// Gives `host` the data_dir that it would have after a time in another cluster with the same name,
/// and starts it with this cluster's key. `past` acts on that cluster, whose only host is 0.
void start_with_foreign_state(World& world, size_t host, const std::function<void(World&)>& past);

/// `kith reset`: the host starts as a new, empty one with the same volumes.
void reset_host(World& world, size_t host);

/// `kith confirm`, with `key` in the configuration.
void confirm_host(World& world, size_t host, const ClusterKey& key);

}  // namespace kith::sim
