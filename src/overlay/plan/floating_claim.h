#pragma once

#include <chrono>
#include <cstdint>
#include <vector>

#include "base/instant.h"
#include "overlay/plan/floating.h"

namespace kith {

/// Takes one floating address and keeps it. ARP decides whether it is free, so a holder that the
/// other agents cannot hear keeps it while it answers on the LAN, unless their side insists.
class FloatingClaim {
 public:
  /// The kernel removes the address this long after its last renewal. An agent that is killed and
  /// restarted at once keeps it.
  static constexpr Duration kLifetime = std::chrono::seconds(4);
  static constexpr Duration kRenew = std::chrono::seconds(1);
  static constexpr Duration kProbeEvery = std::chrono::milliseconds(100);
  static constexpr int kProbes = 3;  ///< unanswered in a row
  /// For an address that is new to the cluster: a device that saves power answers late. RFC 5227
  /// section 2.1.1 waits at least this long.
  static constexpr Duration kFirstProbing = std::chrono::seconds(4);
  /// Once another device has answered: it may only be asleep.
  static constexpr Duration kProbeStrangerEvery = std::chrono::seconds(3);
  static constexpr Duration kAnnounceEvery = std::chrono::seconds(60);
  /// A rival that cannot hear this host answers clients too, and may be the one that they believe.
  static constexpr Duration kInsistEvery = std::chrono::seconds(1);
  /// After giving the address up to a rival, which may not hear this host's probes.
  static constexpr Duration kRivalSilent = 4 * kInsistEvery;
  static constexpr Duration kStrangerForgotten = std::chrono::seconds(150);

  enum class Step : uint8_t { kProbe, kForwardToOldHolder, kAssign, kAnnounce, kRemove };

  /// `held`: an earlier agent left it on this host.
  FloatingClaim(const FloatingWish& wish, bool held, Instant now);

  void wish(const FloatingWish& wish, Instant now);
  /// An ARP packet in which another host claims the address.
  void heard(Mac from, bool member, Instant now);
  /// Returns what to do, in order.
  [[nodiscard]] std::vector<Step> advance(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] const FloatingWish& wished() const { return wish_; }
  [[nodiscard]] bool held() const { return held_; }
  /// Who else answers for it; of a held address only a device that is no member.
  [[nodiscard]] Mac other() const { return other_; }

 private:
  void probe(Instant now, std::vector<Step>& steps);
  void begin_announcing(Instant now);
  [[nodiscard]] Instant next_reminder(Instant now) const;

  FloatingWish wish_;
  bool held_;
  bool yielded_ = false;  ///< to a rival; while `held_`, the address has yet to be removed
  Instant due_;           ///< the next probe or renewal
  int unanswered_ = 0;
  Mac other_;
  Instant stranger_heard_ = kNever;
  Instant announce_at_ = kNever;
  size_t announced_ = 0;
};

}  // namespace kith
