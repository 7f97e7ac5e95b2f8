#pragma once

// What belongs to one host, and so may differ on the next: protected_host/translation.h.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/ipv4.h"
#include "state/host_facts.h"

namespace kith::protected_host {

/// A network interface other than Docker's own.
struct Card {
  std::vector<Ipv4> addresses = {};   ///< the primary one first; no floating address
  std::set<Ipv4Prefix> subnets = {};  ///< of those, unless they are /32
  bool ethernet = true;
  bool up = true;
  int vlan = 0;  ///< its ID on `trunk`; 0: it is no VLAN interface
  std::string trunk = {};
  bool operator==(const Card&) const = default;
};

/// An empty or zero member is unknown, and nothing is translated to it.
struct HostTraits {
  std::string address = {};  ///< its own in the cluster

  // Of its Docker.
  std::string version = {};
  int64_t cores = 0;
  std::string runtime = {};  ///< the default
  std::set<std::string> runtimes = {};
  std::string log_driver = {};                          ///< the default
  std::map<std::string, std::string> log_options = {};  ///< of daemon.json
  std::set<std::string> plugins = {};                   ///< such as `Log/loki` or `Volume/local`
  std::vector<Ipv4Prefix> pools = {};                   ///< empty: Docker's defaults
  HostDevices devices = {};

  std::string cpus = {};  ///< that a cpuset may name, as in `0-3,8`
  std::string memory_nodes = {};
  /// By path: the group of Docker's socket, and of each device whose group is not root.
  std::map<std::string, uint32_t> groups = {};
  std::map<std::string, Card> cards = {};         ///< by name
  std::string main_card = {};                     ///< of the default route
  std::map<Ipv4Prefix, std::string> routes = {};  ///< the card on which each is reached directly

  bool operator==(const HostTraits&) const = default;
};

}  // namespace kith::protected_host
