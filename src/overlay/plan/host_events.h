#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "overlay/plan/nft_ruleset.h"
#include "state/records.h"

namespace kith {

// What the driver of a host's overlay tells. What should be there is a HostOverlay (forwarding.h).

/// The network's bridge, port and entries are there: containers can be put on it.
struct NetworkUp {
  std::string id;
  uint32_t mtu = 0;       ///< that it was made with here
  bool suffixed = false;  ///< see engine_name.h
};
/// It is not there, and the driver goes on trying; or, without an error, it was taken away as
/// asked.
struct NetworkDown {
  std::string id;
  std::string error;
};

/// It is there, but for one thing that the driver goes on trying. NetworkUp ends it.
/// Without an id: Docker may fail to create any network. That ends with an empty error.
struct NetworkTrouble {
  std::string id;
  std::string error;
};

/// A container's place on a network that is no overlay, and has a gateway.
struct LocalEndpoint {
  std::string network;  ///< its name
  Ipv4 address;
  bool dual_stack = false;  ///< Docker prefers such a network for the default route
  bool operator==(const LocalEndpoint&) const = default;
};

/// A container on overlay networks; running or not, it has its addresses.
struct HostContainer {
  std::string id;
  std::string name;
  std::string hostname;
  std::string task_id;  ///< empty: of no service
  bool running = false;
  std::vector<Attachment> attachments;
  /// By network: the slice that the engine's network was created with.
  std::map<std::string, Ipv4Prefix> slices = {};
  std::string endpoints = {};         ///< the engine's ids, which change with each start
  std::vector<std::string> dns = {};  ///< of no service: the servers that it was created with
  /// Path of its network namespace. Of a task, only while it runs on the ingress.
  std::string sandbox = {};
  /// Of a task: the one that Docker ranks first for the default route.
  std::optional<LocalEndpoint> local = {};
  bool operator==(const HostContainer&) const = default;
};
/// All of them.
struct HostContainers {
  std::vector<HostContainer> containers;
};

/// As the kernel has them, without those to overlay networks.
struct HostRoutes {
  std::vector<HostRoute> routes;
  uint32_t mtu = 0;  ///< of the device that the host's address is on
};

/// Whether this host leads connections to services' own addresses on. Until told otherwise it does.
struct AddressesLead {
  bool lead = true;
};

/// What probes over the overlay networks have found.
struct Reachability {
  std::set<NodeId> silent;   ///< live hosts that this host's packets do not reach
  std::set<Ipv4> answering;  ///< containers that answer, though their agent does not vouch for them
  std::set<Ipv4> unanswered = {};  ///< such containers that have missed several pings in a row

  bool operator==(const Reachability&) const = default;
};

/// What has become of the address of a container that is gone.
enum class Loss : uint8_t {
  kVacant,      ///< nothing answers there
  kReused,      ///< something on another host does, whose own connections must stay
  kReusedHere,  ///< the same on this host
};
using LostAddresses = std::map<Ipv4, Loss>;

/// This host on its LANs. Of a floating address the driver gives the term 1 if it holds it.
struct LanFacts {
  std::vector<LanAddress> addresses;
  std::vector<FloatingState> floating;
  bool unplugged = false;  ///< none of its links has a carrier
  Ipv4 router = {};

  bool operator==(const LanFacts&) const = default;
};

/// Who has answered within a second for the addresses of NodeEffects::arp.
struct ArpAnswers {
  std::map<Ipv4, Mac> found;
};

/// The cluster's macvlan and ipvlan networks whose name in Docker has a suffix: see engine_name.h.
struct SuffixedLans {
  std::set<std::string> names;
};

using OverlayEvent =
    std::variant<NetworkUp, NetworkDown, NetworkTrouble, HostContainers, HostRoutes, AddressesLead,
                 RulesWritten, Reachability, LanFacts, ArpAnswers, SuffixedLans>;

}  // namespace kith
