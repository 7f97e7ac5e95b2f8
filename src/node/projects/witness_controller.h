#pragma once

#include <string>

#include "node/controller.h"

namespace kith {

/// Makes the failover of protected projects automatic once a third host has joined, and manual once
/// only two are left.
class WitnessController final : public Controller {
 public:
  explicit WitnessController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return due_; }

 private:
  [[nodiscard]] bool is_its_turn() const;
  [[nodiscard]] bool witnessed() const;

  Context& ctx_;
  Instant due_ = kNever;
};

}  // namespace kith
