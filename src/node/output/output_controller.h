#pragma once

#include <map>
#include <optional>

#include "node/controller.h"
#include "node/output/part_output.h"

namespace kith {

/// Makes the parts that run on this host synchronous where that works, and tells the voters:
/// docs/design/commits.md.
class OutputController final : public Controller {
 public:
  OutputController(Context& ctx, const LocalTasks& tasks, Announcer& leases)
      : ctx_(ctx), tasks_(tasks), leases_(leases), started_(ctx.now.mono) {}

  void handle(const CopierFacts& facts);
  void handle(const OutputEvent& event);
  /// Ends all orders, because no agent could end them later. True once the voters know, or it has
  /// waited long enough.
  [[nodiscard]] bool ready_to_stop();

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return wake_at_; }
  /// A new container would reply before its packets are held.
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override;
  void describe_copies(CopiesDoc& doc) const override;

 private:
  struct Part {
    PartOutput output;
    std::vector<SlotKey> members = {};  ///< of its set
    bool runs = true;                   ///< otherwise it is forgotten with its order
    bool shown = true;
  };

  [[nodiscard]] bool is_withdrawn(const Part& part) const;
  /// Tells the voters and the copier what the parts want now.
  void carry_out();

  Context& ctx_;
  const LocalTasks& tasks_;
  Announcer& leases_;
  Instant started_;
  CopierFacts facts_;  ///< only the links
  std::map<StorageItem, Part> parts_;
  std::optional<OutputOrders> orders_;
  Announcer::Senders announced_;
  uint64_t last_order_ = 0;
  Instant wake_at_ = kNever;
  Instant stopping_since_ = kNever;
};

}  // namespace kith
