#pragma once

// The host's own addresses and floating addresses in the kernel, and ARP for them.

#include <chrono>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "io/handover.h"
#include "io/readable.h"
#include "state/records.h"

namespace kith {

/// Ends the label of a floating address, as in `eth0:kith`.
constexpr std::string_view kFloatingSuffix = ":kith";

struct LanLink {
  LanAddress own;
  int index = 0;
  std::string device;
  bool carrier = false;
  bool tunnel = false;  ///< it has no ARP, and its carrier says nothing about a cable
};

struct LanLinks {
  std::vector<LanLink> links;  ///< at most kMaxLanAddresses; none of container networks
  std::set<Ipv4> floating;     ///< that are assigned
  Ipv4 router = {};

  [[nodiscard]] std::vector<LanAddress> addresses() const;
  [[nodiscard]] bool unplugged() const;
  /// Null if no link can carry it.
  [[nodiscard]] const LanLink* carrying(Ipv4 address) const;
};

[[nodiscard]] Result<LanLinks> read_lan_links();

/// Adds or renews it as a /32, which the kernel removes after `lifetime`.
[[nodiscard]] Status assign_floating(const LanLink& link, Ipv4 address, Duration lifetime);
void remove_floating(const LanLink& link, Ipv4 address);

/// Sends TCP segments for each address (first) that belong to no connection of this host on to the
/// host that held it before (second). Empty: ends that. Best effort.
void forward_to_old_holders(const std::vector<std::pair<Ipv4, Ipv4>>& handovers);

/// Probes and announcements of RFC 5227, on all links.
class ArpSocket {
 public:
  using OnClaim = std::function<void(Ipv4 address, Mac from, int link)>;

  /// `on_claim`: for the sender of each ARP packet. It must not destroy the socket.
  ArpSocket(Loop& loop, OnClaim on_claim);

  /// Why it cannot be used; empty if it can.
  [[nodiscard]] const std::string& fault() const { return fault_; }
  void probe(const LanLink& link, Ipv4 address) const;
  /// As a request and as a reply, because devices differ in which they accept.
  void announce(const LanLink& link, Ipv4 address) const;

 private:
  void send(const LanLink& link, uint16_t operation, Ipv4 sender, Ipv4 target) const;
  void read() const;

  OnClaim on_claim_;
  BoundSocket socket_;
  std::optional<Readable> watch_;
  std::string fault_;
};

}  // namespace kith
