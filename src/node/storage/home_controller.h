#pragma once

#include <cstdint>
#include <string>

#include "node/controller.h"

namespace kith {

/// Gives a home to the pinned slots that run here without one.
class HomeController final : public Controller {
 public:
  explicit HomeController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;

 private:
  Context& ctx_;
  std::string homes_to_write_;  ///< of a service, as of the last look; empty: none
  uint64_t writing_homes_ = 0;  ///< the edit under way
  Instant homes_not_before_ = Instant::min();
};

}  // namespace kith
