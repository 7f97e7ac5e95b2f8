#pragma once

#include <array>
#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "node/context.h"
#include "node/peers/sites.h"
#include "node/peers/streams.h"
#include "overlay/plan/encryption_switch.h"

namespace kith {

/// Decides which WireGuard tunnels this host has and what goes through them, and publishes its
/// MeshRecord.
class Mesh {
 public:
  /// After a start, the overlay waits so long at most for the ways to other hosts.
  static constexpr Duration kSettleAtMost = std::chrono::seconds(5);
  /// So long without a tunnel to anyone, a host gets only tasks that no other can run.
  static constexpr Duration kCutOffAfter = std::chrono::seconds(10);

  Mesh(Context& ctx, Sites& sites, Streams& streams)
      : ctx_(ctx), sites_(sites), streams_(streams) {}

  void handle(const MeshFacts& facts, Now now);
  /// Cheap if nothing has changed.
  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] const Ways& ways() const { return ways_; }
  void report(StatusReport& report) const;  // mesh_report.cc

 private:
  /// Another host of the roster.
  struct Host {
    const Member* member;
    const MeshRecord* record;  ///< null: its agent is too old, or the record has not arrived
    std::optional<bool> apart = {};
    bool needs_tunnel = false;
    bool replaced = false;  ///< it is gone, and a host that is up has its name and address

    [[nodiscard]] bool witness() const { return record != nullptr && record->witness; }
    [[nodiscard]] bool may_have_containers() const { return !witness() && !replaced; }
  };
  using Inputs = std::array<uint64_t, 5>;

  [[nodiscard]] Inputs inputs() const;
  [[nodiscard]] std::vector<Host> hosts() const;
  [[nodiscard]] bool any_encrypted_network() const;
  [[nodiscard]] bool any_overlay() const;
  [[nodiscard]] bool is_proven(const Host& host) const;
  void advance_switch(const std::vector<Host>& hosts, MeshRecord& own, Now now);
  [[nodiscard]] const MeshLink* link(const NodeId& node) const;
  [[nodiscard]] MeshRecord describe(std::vector<Host>& hosts) const;
  void describe_tunnels(const std::vector<Host>& hosts, MeshRecord& own) const;
  [[nodiscard]] Ways choose_ways(std::vector<Host>& hosts, const MeshRecord& own) const;
  [[nodiscard]] bool is_cut_off(const std::vector<Host>& hosts, Now now);
  [[nodiscard]] MeshPlan plan(const std::vector<Host>& hosts, const MeshRecord& own) const;
  [[nodiscard]] std::vector<Endpoint> endpoints(const Host& host,
                                                const std::vector<Endpoint>& seen) const;
  void set_detours();
  void note_change(const NodeId& node, const MeshLink& link, Now now);
  // mesh_report.cc
  [[nodiscard]] std::string why_down(const Host& host) const;
  [[nodiscard]] std::string why_not_proven(const Host& host) const;
  void report_clear_text(const std::vector<Host>& hosts, StatusReport& report) const;
  void report_own(const std::vector<Host>& hosts, StatusReport& report) const;

  Context& ctx_;
  Sites& sites_;
  Streams& streams_;
  std::optional<MeshFacts> facts_;
  uint64_t facts_changes_ = 0;
  std::optional<Inputs> seen_;
  Instant due_ = kNever;
  Instant alone_since_ = kNever;
  std::optional<EncryptionSwitch> switch_;
  bool overlay_ = false;  ///< see any_overlay
  Instant proving_since_ = kNever;
  bool any_apart_ = false;   ///< NAT is between some two hosts of the cluster
  std::set<NodeId> needed_;  ///< hosts that this one needs a tunnel to
  std::optional<MeshPlan> told_;
  Ways ways_;
};

}  // namespace kith
