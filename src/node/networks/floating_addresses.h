#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/context.h"
#include "overlay/plan/floating.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// Decides which floating addresses this host takes, keeps and gives up.
class FloatingAddresses {
 public:
  /// Before an address is taken from a live holder: a task that has just started may not listen
  /// yet.
  static constexpr Duration kHandoverAfter = std::chrono::milliseconds(500);
  /// The old holder keeps the address this long, for connections that began before the handover.
  static constexpr Duration kLinger = std::chrono::seconds(2);
  /// Hosts have counted as dead for this long before a side insists or yields. A host that only
  /// stalled is back by then.
  static constexpr Duration kPartedAfter = std::chrono::seconds(5);

  explicit FloatingAddresses(Context& ctx) : ctx_(ctx) {}

  void handle(const LanFacts& facts);
  /// `serving`: this host's published ports work.
  void reconcile(bool serving, Now now);
  /// True once when `next_deadline` has come.
  bool expire(Now now);
  [[nodiscard]] Instant next_deadline() const { return due_; }
  /// This host holds an address that another one is about to take.
  [[nodiscard]] bool hands_over() const;
  void describe(NodeInfo& info) const;
  void report(StatusReport& report) const;

 private:
  using Users = std::map<Ipv4, std::vector<const ServiceDoc*>>;
  enum class Wait : uint8_t { kToTake, kToLeave, kToPart };

  [[nodiscard]] Users users() const;
  [[nodiscard]] const NodeInfo* live_info(const NodeId& node) const;
  [[nodiscard]] bool frozen(const NodeId& node, const Users::value_type& floating) const;
  [[nodiscard]] std::string stranded(const Users::value_type& floating) const;
  [[nodiscard]] bool would_refuse(const Users::value_type& floating) const;
  [[nodiscard]] bool may_have_connections(const Users::value_type& floating) const;
  [[nodiscard]] bool serves(const NodeId& node, const ServiceDoc& service) const;
  [[nodiscard]] std::vector<FloatingCandidate> candidates(const Users::value_type& floating) const;
  [[nodiscard]] std::optional<FloatingWish> wish_for(const Users::value_type& floating, Now now);
  [[nodiscard]] uint64_t round_of(const std::vector<FloatingCandidate>& all) const;
  [[nodiscard]] bool has_waited(Ipv4 address, Wait wait, Now now);
  [[nodiscard]] std::vector<Mac> rivals(Ipv4 address) const;
  [[nodiscard]] FloatingSide side(const Users::value_type& floating) const;
  void note_held(const Users& all);
  void report_one(const Users::value_type& floating, StatusReport& report) const;

  Context& ctx_;
  LanFacts facts_;  ///< with the terms that this host publishes
  std::optional<FloatingPlan> told_;
  std::set<Ipv4> once_held_;  ///< of those in use: a member has been seen to hold them
  using Waits = std::map<std::pair<Ipv4, Wait>, Instant>;  ///< since when
  Waits waits_;
  Waits earlier_waits_;
  Instant due_ = kNever;
};

}  // namespace kith
