#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "state/output_commit.h"
#include "world.h"

namespace kith::sim {

/// Every host's rules and queues for replies, as the copier, the agent and the watchdog keep
/// them: docs/design/commits.md. FakeCopiers runs the rounds.
class FakeOutput {
 public:
  using Items = std::vector<StorageItem>;
  struct Reply {
    StorageItem item;
    uint64_t write = 0;
    Instant since;
    std::set<std::pair<uint64_t, NodeId>> awaits = {};  ///< a round for this order, to this standby
  };

  explicit FakeOutput(World& world);

  /// The IDs of the containers that run with one of the items, also if they are frozen.
  std::function<std::set<std::string>(size_t host, const Items&)> containers;
  /// A client has got the reply.
  std::function<void(size_t host, const Reply&)> acknowledged;
  /// So many writes have one commit among them. The others have no reply.
  uint64_t writes_per_commit = 4;

  void written(size_t host, const std::string& container, const StorageItem& item, uint64_t write);
  void order(size_t host, OutputOrders orders);
  /// The present agent has given orders, so it may reach the copier.
  [[nodiscard]] bool has_orders(size_t host) const;
  [[nodiscard]] const std::vector<Reply>& waiting(size_t host) const {
    return hosts_[host].replies;
  }
  /// The watchdog has frozen a container that writes it.
  [[nodiscard]] bool is_fenced(size_t host, const StorageItem& item) const;

  // --- The copier's side -----------------------------------------------------------------------
  void add_rules(size_t host);
  [[nodiscard]] bool copier_has_rules(size_t host) const;
  [[nodiscard]] bool wants_round(size_t host, const NodeId& standby, const Items& items) const;
  void round_ended(size_t host, const NodeId& standby, const Items& items);
  void copier_ended(size_t host);

  // --- The agent's side, and the kernel's ------------------------------------------------------
  void step(size_t host);
  /// An agent starts the next one. Leases assume that the two do not end together.
  void kill_watchdog(size_t host);
  void lose_power(size_t host) { hosts_[host] = {}; }

 private:
  struct Rule {
    OutputOrder order;
    std::set<std::string> containers;
    std::set<NodeId> awaits;  ///< the first round
    Instant until;            ///< it holds replies; its agent moves this
    bool of_copier = true;
    bool of_watchdog = false;
    std::set<OutputEvent::Kind> told = {};
  };
  struct Host {
    uint64_t agent_life = 0;  ///< that gave `orders`
    OutputOrders orders;
    std::map<uint64_t, Rule> rules;  ///< by order
    std::vector<Reply> replies;
  };

  void end_rules(size_t host, const std::function<bool(const Rule&)>& ends);
  [[nodiscard]] bool is_held(size_t host, const Reply& reply) const;
  void send_replies(size_t host);
  [[nodiscard]] std::vector<OutputEvent> watch(size_t host);

  World& world_;
  Rng rng_;
  std::vector<Host> hosts_;
};

}  // namespace kith::sim
