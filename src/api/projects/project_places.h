#pragma once

#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "cluster/cluster.h"

namespace kith {

/// The stack's services, without those of `kith run`.
[[nodiscard]] std::vector<ServiceEntry> lasting_services(const Cluster& cluster,
                                                         const std::string& project);

/// What a move of the whole project to `to` has to know. The cluster must have storage.
/// The result is `{"to", "to_id", "services"}`, and each service has:
///
///   name, pin    its image pin, or null
///   slot         the replica that stands for it: one on `to`, or else the first
///   host         where that belongs; empty: only the use of its volumes tells
///   spread       its replicas are not tied to one host
///   job          it runs until it completes, and follows the data of the others
///   has_data     it mounts data or has an anonymous volume
///   movable      a move of `slot` can work now. Only a protected service moves while stopped.
///   copied_to    the hosts with a current standby copy
///   state        `steady`, `copying` for a move, or `switching`, when a move has to wait
///   doubt        why its newest data may be out of reach; empty: it is not
///   binds        the folders and files that a move has to name
///   anonymous    the names of the slot's anonymous volumes, by path
[[nodiscard]] Json project_places(Cluster& cluster, const std::string& project, const NodeView& to);

}  // namespace kith
