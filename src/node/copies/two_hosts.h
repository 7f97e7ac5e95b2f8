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
  static constexpr int kResumeTries = 5;

  TwoHosts(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  [[nodiscard]] PeerCheck& check() { return check_; }
  /// At each pass, with the sets in which this host has a part.
  void reconcile(std::span<const CopySet* const> sets);

  [[nodiscard]] bool isolated() const { return check_.verdict() == PeerCheck::Verdict::kIsolated; }
  [[nodiscard]] bool holds_back(const CopySet& set) const {
    return concerns(set) && check_.forbids_promotion();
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
  std::map<std::string, int> paused_;   ///< by task: how often it is yet to be resumed
  std::optional<Instant> isolated_at_;  ///< the last time; none before the first pass
  Instant resume_at_ = Instant::min();
};

}  // namespace kith
