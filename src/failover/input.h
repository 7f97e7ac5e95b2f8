#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "failover/storage.h"
#include "placement/assign.h"

namespace kith {

/// The inputs and results of this agent's last placement, and what else a failover needs. It points
/// into the agent's state, so it is valid only until the caller returns to the event loop.
struct FailoverInput {
  /// A floating address or a published port, which some hosts cannot serve.
  struct Entrance {
    std::set<NodeId> hosts;  ///< that can
    Reason lost;             ///< if none of them is up; its slot names the service
  };
  /// Whether the host has confirmed that it has the service's image.
  using ImageHosts = std::function<bool(const std::string& service, const NodeId& host)>;

  const PlacementView& view;  ///< its services carry the limits of `plan`
  const Ring& ring;
  const Assignment& assignment;
  StorageView storage;
  const StoragePlan& plan;
  std::vector<Entrance> entrances = {};
  /// By group. Group 0 has those that a new service would get.
  std::map<uint64_t, std::vector<NodeId>> voters = {};
  std::set<NodeId> silent_voters = {};
  /// The paths of a running task's anonymous volumes; none if its agent does not say them.
  std::map<SlotKey, std::vector<std::string>> anonymous_paths = {};
  ImageHosts has_image = {};  ///< empty: images are not checked
  /// Why the project files that the slot mounts are not current on the host, if they are not.
  std::function<Reason(const SlotKey&, const NodeId&)> files_doubt = {};
  /// By service that asks for devices: the hosts that have said whether they have them.
  std::map<std::string, std::set<NodeId>> devices = {};
  std::set<NodeId> without_udp = {};  ///< between them and this host; votes are datagrams
  std::map<std::string, Reason> unstartable = {};  ///< by service: why no host can start a task
};

}  // namespace kith
