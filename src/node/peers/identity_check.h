#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "node/context.h"
#include "node/peers/streams.h"
#include "state/introduction.h"

namespace kith {

/// kProbation if the data_dir was last used on another machine: one that shares neither a hardware
/// address nor the IP address with this one.
[[nodiscard]] Tenure tenure_at_start(const NodeSetup& setup);

/// Tells a copy of a host from a host that has moved to another machine, and reports copies.
///
/// On probation a node only exchanges greetings. It yields as soon as it reaches an agent with its
/// identity. It takes the identity once its peers have not seen such an agent for kProbation. No
/// timer tells a clone from a restored host, so one that has data and peers waits for `kith
/// confirm`.
class IdentityCheck {
 public:
  /// Longer than a restart of the original's agent.
  static constexpr Duration kProbation = std::chrono::seconds(30);
  static constexpr Duration kAskInterval = std::chrono::seconds(2);
  /// Status reports a copy for this long, or until a member takes its address.
  static constexpr Duration kCopyMemory = std::chrono::hours(1);
  static constexpr size_t kMaxCopies = 16;

  /// `changed` must set Lifecycle::tenure.
  IdentityCheck(Context& ctx, Streams& streams, std::function<void(Tenure, Now)> changed);

  void introduce(const NodeId& peer, Introduction& introduction) const;
  /// A host of this cluster has greeted. `dialled`: its address, unless it has called.
  void greeted(const std::optional<Introduction>& theirs, const Endpoint& dialled, Now now);
  /// Another agent with this node's identity has sent `alive`, and stays.
  void yield_to(const MemberRumor& alive, Now now);
  /// A second agent with the identity of `node`, which may be this one, runs at `host`.
  void copy_seen(const NodeId& node, const std::string& host, Now now);
  /// A member has joined, returned or moved. A copy that was at its address is gone for good.
  void member_arrived(const NodeId& node);
  /// Needs no deadline, since a node that is not in sync wakes often.
  void advance(Now now);

  /// Why this node takes no part in the cluster, and the fix. Empty while it holds its identity.
  [[nodiscard]] std::string notice() const;
  /// The name of the host that this one is, or may be, a copy of.
  [[nodiscard]] std::string original_name() const;
  void report(StatusReport& report) const;

 private:
  struct Copy {
    std::string host;
    Instant seen;
  };
  [[nodiscard]] std::vector<Peer> other_hosts() const;
  [[nodiscard]] bool has_data() const;
  [[nodiscard]] std::string warning(const NodeId& node, const Copy& copy) const;
  void take_identity(Now now);
  void store(Tenure tenure);

  Context& ctx_;
  Streams& streams_;
  std::function<void(Tenure, Now)> changed_;
  std::string original_;                ///< the address at which the identity was last used
  std::string rival_name_;              ///< of the agent to which this one has yielded
  std::string alive_at_;                ///< where the last peer that greeted sees it alive
  std::optional<Instant> quiet_since_;  ///< since then every greeting has had no `alive_at`
  Endpoint last_peer_;
  Instant next_ask_ = Instant::min();
  std::map<NodeId, Copy> copies_;
};

}  // namespace kith
