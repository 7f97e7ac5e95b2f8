#pragma once

#include <chrono>
#include <string>

#include "engine/host.h"
#include "node/context.h"

namespace kith {

/// Whether this host's Docker answers, and what it last said of itself.
class EngineState {
 public:
  static constexpr Duration kEngineGrace = std::chrono::seconds(10);

  EngineState(Context& ctx, Now now) : ctx_(ctx), engine_grace_(now.mono + kEngineGrace) {}

  void handle(const HostEvent& event, Now now);

  [[nodiscard]] bool up() const { return engine_up_; }
  [[nodiscard]] const EngineUp& facts() const { return engine_; }
  [[nodiscard]] const std::string& fault() const { return engine_fault_; }
  /// As in EngineDown.
  [[nodiscard]] Duration unnoticed() const { return unnoticed_; }
  /// Until then a silent engine may still be starting.
  [[nodiscard]] Instant grace_until() const { return engine_grace_; }

 private:
  Context& ctx_;
  EngineUp engine_;
  bool engine_up_ = false;
  std::string engine_fault_;
  Duration unnoticed_{};
  Instant engine_grace_;
};

}  // namespace kith
