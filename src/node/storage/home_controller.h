#pragma once

#include <cstdint>
#include <string>

#include "node/controller.h"

namespace kith {

/// Records the home of pinned slots that run here, and passes on those that cannot start here.
class HomeController final : public Controller {
 public:
  explicit HomeController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override {
    return start.slot.service == writing_ ? Reason{ReasonCode::kRecordingHome, start.slot}
                                          : Reason{};
  }

 private:
  Context& ctx_;
  std::string homes_to_write_;  ///< of a service, as of the last look; empty: none
  std::string writing_;         ///< of the edit under way: its slots must not start meanwhile
  Instant homes_not_before_ = Instant::min();
};

}  // namespace kith
