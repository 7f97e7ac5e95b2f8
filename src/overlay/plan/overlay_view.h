#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/ids.h"
#include "overlay/plan/address_plan.h"
#include "overlay/plan/host_events.h"
#include "overlay/plan/host_records.h"
#include "overlay/plan/mesh.h"
#include "placement/view.h"

namespace kith {

/// A host of the roster, as the overlay knows it.
struct OverlayHost {
  std::string name;
  std::string address;  ///< numeric, IPv4 or IPv6: where its VXLAN packets go; empty: not known
  std::optional<uint32_t> index;  ///< that it owns for sure; none: it has no slices yet
  Liveness liveness = Liveness::kDead;
  std::vector<Ipv4> other_addresses = {};
};

/// What one host's overlay is worked out from: the records, and this host's view of who is here.
///
/// The records of dead hosts are in it: an agent may be down while its containers run, and nobody
/// else ever has their addresses. Who must know whether a host is there asks its `liveness`.
struct OverlayView {
  NodeId self;
  Networks networks;
  Services services;
  std::map<NodeId, OverlayHost> hosts;  ///< self among them
  RecordsByHost records;                ///< of those that run something
  bool addresses_lead = true;           ///< services' own, from this host
  Reachability reach = {};
  Ways ways = {};
};

}  // namespace kith
