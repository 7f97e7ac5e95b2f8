#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "state/output_commit.h"

namespace kith::copier {

struct CopyHost;
class PartHold;
class Session;

/// The copier's share of output commit: docs/design/commits.md. It prepares each order, reads the
/// queues, and asks the senders for rounds. Safe for any thread.
class OutputHolds {
 public:
  /// What a round covers that begins after this was made.
  class Ticket {
   public:
    /// The standby has that round.
    void redeem() const;
    /// Whether it has commits that the standbys lack.
    [[nodiscard]] bool has_commits() const;
    /// Of the containers that can write to the part.
    [[nodiscard]] std::vector<std::string> freezers() const;

   private:
    friend class OutputHolds;
    Ticket(std::shared_ptr<PartHold> hold, const NodeId& standby);

    std::shared_ptr<PartHold> hold_;
    NodeId standby_;
    uint64_t commits_;
  };

  /// `changed`: its facts have.
  OutputHolds(CopyHost& host, std::function<void()> changed);
  ~OutputHolds();

  /// Releases the packets of each order that has ended.
  void follow(const OutputOrders& orders);
  /// Has the standbys get all commits of that order so far.
  void request(uint64_t order);
  [[nodiscard]] OutputFacts facts() const;

  // For the sender of those items:
  /// Wakes the session whenever a round is wanted, until the result ends.
  [[nodiscard]] std::shared_ptr<void> wake(const std::vector<StorageItem>& items, Session& session);
  [[nodiscard]] bool wants_round(const std::vector<StorageItem>& items, const NodeId& to) const;
  /// Nothing without a prepared order.
  [[nodiscard]] std::optional<Ticket> ticket(const std::vector<StorageItem>& items,
                                             const NodeId& to) const;

 private:
  class State;
  std::unique_ptr<State> state_;
};

}  // namespace kith::copier
