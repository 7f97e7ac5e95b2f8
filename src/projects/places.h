#pragma once

// Where each service's newest data is: what a move of a whole project has to know.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "projects/project.h"
#include "state/image_pin.h"

namespace kith {

struct Place {
  enum class State : uint8_t {
    kSteady,
    kCopying,    ///< for a move
    kSwitching,  ///< a move has to wait
  };
  std::string name;  ///< of the service
  std::optional<ImagePin> pin;
  SlotKey slot;         ///< the replica that stands for it: one on the target, or else the first
  NodeId host;          ///< where that belongs; none: only the use of its volumes tells
  bool spread = false;  ///< its replicas are not tied to one host
  bool job = false;     ///< it runs until it completes, and follows the data of the others
  bool has_data = false;
  bool movable =
      false;  ///< a move of `slot` can work now. Only a protected service moves while stopped.
  std::vector<std::string> copied_to;  ///< the hosts with a current standby copy
  State state = State::kSteady;
  std::string doubt;  ///< why its newest data may be out of reach; empty: it is not
  NodeId doubted_host;
  std::set<std::string> binds;  ///< the folders and files that a move has to name
  std::map<std::string, std::string>
      anonymous;  ///< the names of the slot's anonymous volumes, by path
};

/// In the order of its services. The view must have a placement.
[[nodiscard]] std::vector<Place> places_of(const Project& project, const ClusterView& view,
                                           const NodeId& to);
/// Fails if a move would start on less than the service's newest data.
[[nodiscard]] Status check_in_reach(const Place& place, const std::string& project,
                                    const ClusterView& view);
/// GET /kith/v1/projects/places: `{"to", "to_id", "to_key", "checks_loss", "services"}`. Hosts
/// appear by their names.
[[nodiscard]] Json places_json(const Project& project, const ClusterView& view, const NodeView& to);

}  // namespace kith
