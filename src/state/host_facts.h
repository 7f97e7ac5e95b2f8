#pragma once

// What a takeover depends on beside storage. A host gathers it without touching a data disk.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ipv4.h"

namespace kith {

/// What a host's Docker can give to a container that asks for a GPU or a CDI device.
struct HostDevices {
  static constexpr const char* kNvidia = "nvidia";
  static constexpr const char* kAmd = "amd";
  static constexpr size_t kMaxNamed = 1024;

  bool has_cdi = false;
  /// By CDI name, such as `amd.com/gpu=all`: a device file of it that the host lacks, or empty.
  std::map<std::string, std::string> named = {};
  std::string gpu_vendor = {};  ///< whose cards `--gpus` means; empty: Docker refuses it
  bool gpus_by_name = false;    ///< it finds them only by their CDI names
  bool operator==(const HostDevices&) const = default;
};

struct HostFacts {
  /// One of Docker's.
  struct Network {
    std::string driver;
    bool of_kith = false;
    std::vector<Ipv4Prefix> subnets = {};
    std::set<std::string> containers = {};  ///< names
  };
  struct Listener {
    std::string protocol;
    uint16_t port = 0;
    Ipv4 address = {};  ///< none: all
  };
  static constexpr size_t kMaxListeners = 4096;  ///< TCP first, then the lowest ports

  std::map<std::string, Network> networks = {};  ///< by name
  std::vector<Listener> listeners = {};          ///< IPv4
  std::string nftables_fault = {};
  /// Nothing: no service asks for a device.
  std::optional<HostDevices> devices = {};
  // Of protection in place.
  bool gate_proven = false;
  std::string gate_fault = {};
  std::set<std::string> served = {};  ///< projects whose containers here belong to a unit
  /// Why it could not run each project of a plan; empty if it could. The host that plans asks for
  /// this separately.
  std::map<std::string, std::string> rehearsed = {};
};

}  // namespace kith
