#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "failover/storage.h"
#include "node/controller.h"
#include "node/copies/peer_check.h"

namespace kith {

/// Acts on a PeerCheck for the sets that fail over without a lease in a cluster of two: it pauses
/// an isolated primary's containers, and says when a standby may take over.
class TwoHosts {
 public:
  /// By then a primary that is only cut off has paused.
  static constexpr Duration kShortDelay = std::chrono::seconds(10);
  /// With rarer rounds, the writes at risk are worth waiting for a reboot.
  static constexpr Duration kShortInterval = std::chrono::seconds(2);
  /// A kernel answers ARP even when its disk has died.
  static constexpr Duration kLongestHold = std::chrono::minutes(5);
  static constexpr int kTries = 5;  ///< of a pause, a second apart; Docker can fail one

  TwoHosts(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  [[nodiscard]] PeerCheck& check() { return check_; }
  /// At each pass, with the sets in which this host has a part.
  void reconcile(std::span<const CopySet* const> sets);

  [[nodiscard]] bool isolated() const { return check_.verdict() == PeerCheck::Verdict::kIsolated; }
  [[nodiscard]] bool holds_back(const CopySet& set, std::optional<Duration> owner_down) const {
    return concerns(set) && check_.forbids_promotion() && owner_down < kLongestHold;
  }
  /// The shortest time after which the set's standby takes over.
  [[nodiscard]] Duration least_delay(const CopySet& set) const;
  /// Whether a standby with this lag need not wait for the policy's delay.
  [[nodiscard]] bool hurries(const CopySet& set, Duration lag, Duration owner_down) const;
  void report(StatusReport& report) const;

 private:
  [[nodiscard]] bool concerns(const CopySet& set) const;
  [[nodiscard]] bool at_stake(const CopySet& set) const;
  void ask(std::span<const CopySet* const> sets);
  void pause_and_resume(std::span<const CopySet* const> sets);

  Context& ctx_;
  const LocalTasks& tasks_;
  PeerCheck check_;
  NodeId peer_;
  std::set<std::string> paused_sets_;
  std::map<std::string, int> paused_;   ///< by task: pauses sent, less resumes sent
  std::optional<Instant> isolated_at_;  ///< the last time; none before the first pass
  Instant repeat_at_ = Instant::min();
};

}  // namespace kith
