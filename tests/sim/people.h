#pragma once

#include <cstddef>

#include "base/rng.h"
#include "world.h"

/// What people ask of a cluster while things go wrong, at the agent of `host` if that runs. Nobody
/// waits for an answer: what comes of an edit is the checkers' business.
namespace kith::sim::people {

/// Creates, changes, rolls back or removes one of a dozen services, each of another kind:
/// World::spec.
void edit_service(World& world, size_t host, Rng& rng);
/// The same for a service that mounts something, or joins the network of one that does.
void edit_stored_service(World& world, size_t host, Rng& rng);
/// The same for a service with standby copies, or one that is moved with its data.
void edit_copied_service(World& world, size_t host, Rng& rng);
/// One of those: `kept` (and `mate`, which shares a volume with it), `quorum`, `hasty` or `moved`.
[[nodiscard]] std::string copied_spec(const std::string& name, uint32_t copies,
                                      uint32_t replicas = 1, const std::string& image = "nginx");
/// The same for a service with a priority, which reserves so much memory that few fit on a host.
void edit_ranked_service(World& world, size_t host, Rng& rng);
[[nodiscard]] std::string ranked_spec(const std::string& name, uint32_t replicas, int32_t priority,
                                      int64_t gib);
/// More edits at once than may wait.
void flood(World& world, size_t host, Rng& rng);
void rotate_key(World& world, size_t host, Rng& rng);
void set_availability(World& world, size_t host, size_t of, Availability availability);
/// `docker node rm` of all that seem down, though they may be but cut off. Returns the one
/// among them that still exists, if any.
std::optional<NodeId> remove_the_down(World& world, size_t host);

/// `kith start --alone --yes` for all that has copies.
void start_alone(World& world, size_t host);

/// Now and then with io.kith.prefer, io.kith.apart or both.
[[nodiscard]] std::string with_wishes(const World& world, std::string spec, Rng& rng);

}  // namespace kith::sim::people
