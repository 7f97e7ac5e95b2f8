#pragma once

#include <chrono>
#include <map>

#include "node/controller.h"
#include "placement/assign.h"

namespace kith {

/// Takes anonymous volumes along when a user drains this host, ends the wait for a host that does
/// not return from a reboot, and names the volumes that stay behind.
class AnonymousController final : public Controller {
 public:
  static constexpr Duration kRetry = std::chrono::seconds(30);

  explicit AnonymousController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] bool hands_over() const override;
  void report(StatusReport& report) const override;

 private:
  [[nodiscard]] bool can_carry(const SlotTarget& slot) const;
  void report_uncopied(const CopySet& set, StatusReport& report) const;

  Context& ctx_;
  std::map<SlotKey, Instant> tried_;  ///< when a move was last asked for
  Instant retry_at_ = kNever;
};

}  // namespace kith
