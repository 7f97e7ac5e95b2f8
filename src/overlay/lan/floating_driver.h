#pragma once

#include <chrono>
#include <functional>
#include <list>
#include <map>
#include <optional>

#include "io/timer.h"
#include "overlay/lan/lan_links.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/plan/floating_claim.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// Holds the floating addresses of this host, and reports its own addresses.
class FloatingDriver {
 public:
  /// What an agent that stops leaves its addresses: time for a restart. Other hosts take over once
  /// an address stops answering, so without another candidate it is kept for longer.
  static constexpr Duration kAfterStop = std::chrono::seconds(20);
  static constexpr Duration kAfterStopAlone = std::chrono::hours(1);
  /// Connections that began before a handover still reach the old holder for this long.
  static constexpr Duration kForwardFor = std::chrono::seconds(3);
  /// For this long, a search that was as thorough and found nobody counts as the first probing. A
  /// new service may need its address at once, as for the challenge of a certificate authority.
  static constexpr Duration kSearchCounts = std::chrono::seconds(10);

  using OnFacts = std::function<void(const LanFacts&)>;

  /// Keeps the addresses that an earlier agent left until the first `want`. Calls `on_facts` once
  /// from inside, and later only from the loop.
  FloatingDriver(Loop& loop, OnFacts on_facts);
  ~FloatingDriver();

  void want(FloatingPlan plan);

  /// Asks the LANs of this host who has these addresses. `done` gets those that were answered for.
  using Found = std::map<Ipv4, Mac>;
  void search(std::vector<Ipv4> addresses, Duration time, Duration every,
              std::function<void(const Found&)> done);

  /// Why addresses cannot be held here; empty if they can.
  [[nodiscard]] std::string fault() const;

 private:
  struct Claim {
    FloatingClaim state;
    LanLink link;
    Instant forward_until = kNever;
  };
  struct Search {
    std::vector<Ipv4> addresses;
    std::function<void(const Found&)> done;
    Instant until;
    Duration every;
    std::vector<Ipv4> vacant;  ///< if it lasts kFirstProbing: always probed, never answered for
    Instant probe_at = Instant::min();
    Found found = {};
  };

  void read_news();
  void read_links();
  void match_claims(Instant now);
  void advance();
  void carry_out(Ipv4 address, Claim& claim, Instant now);
  void advance_searches(Instant now);
  void update_forwarding();
  void heard(Ipv4 address, Mac from, int link);
  void report();

  Loop& loop_;
  OnFacts on_facts_;
  Timer timer_;
  Timer reread_;
  Result<NetlinkSocket> news_;
  std::optional<Readable> watch_;
  std::optional<ArpSocket> arp_;
  LanLinks links_;
  FloatingPlan plan_;
  std::map<Ipv4, Claim> claims_;
  std::list<Search> searches_;
  std::map<Ipv4, Instant> vacant_until_;
  std::vector<std::pair<Ipv4, Ipv4>> forwarded_;
  std::optional<LanFacts> reported_;
  std::string refused_;  ///< by the kernel, at the last renewal
};

}  // namespace kith
