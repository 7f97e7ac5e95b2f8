#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <vector>

#include "copier/output/packet_queue.h"
#include "copier/output/part_containers.h"

namespace kith::copier {

/// The rules and the waiting packets of one order. Safe for any thread.
class PartHold {
 public:
  /// Adds the rules. They hold nothing before the agent has set the slot's deadline.
  [[nodiscard]] static Result<std::shared_ptr<PartHold>> open(
      const CommitMarks& marks, uint32_t slot, OutputOrder order,
      std::vector<PartContainer> containers);

  /// Takes the packets that have come to one of `queues`. True: they want a round.
  bool read(size_t queue);
  /// Wants a round for all commits so far.
  void request();
  [[nodiscard]] bool wants_round(const NodeId& standby) const;
  /// That standby has all that was written before `slot().commits()` had this value.
  void cover(const NodeId& standby, uint64_t commits);
  /// No packet waits from now on, and the slot is free.
  void end();
  /// All that wait now.
  void release();
  /// Another container may get its addresses.
  void ended(size_t container);

  [[nodiscard]] const OutputOrder& order() const { return order_; }
  [[nodiscard]] const Slot& slot() const { return slot_; }
  [[nodiscard]] const std::vector<PartContainer>& containers() const { return containers_; }
  [[nodiscard]] const std::vector<PacketQueue>& queues() const { return queues_; }
  /// By container: readable once it has ended.
  [[nodiscard]] const std::vector<Fd>& processes() const { return processes_; }
  [[nodiscard]] Duration waited() const;

 private:
  struct Waiting {
    size_t queue;
    uint32_t last;   ///< packet
    uint64_t needs;  ///< commits
    Instant since;
  };

  PartHold(OutputOrder order, Slot slot, std::vector<PartContainer> containers, BpfObject inside);
  [[nodiscard]] Status add_rules(const CommitMarks& marks, uint32_t slot);
  void release_until(uint64_t commits);

  const OutputOrder order_;
  const Slot slot_;
  const std::vector<PartContainer> containers_;
  const BpfObject inside_;
  std::vector<Fd> processes_;
  std::vector<PacketQueue> queues_;
  mutable std::mutex mutex_;  ///< of the following
  std::map<NodeId, uint64_t> covered_;
  uint64_t wanted_ = 0;
  std::deque<Waiting> waiting_;  ///< no more than there are packets in the queues
  Instant counted_until_ = Instant::min();
  Duration waited_{};
  bool over_ = false;
};

}  // namespace kith::copier
