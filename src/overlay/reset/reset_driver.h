#pragma once

#include <functional>
#include <optional>

#include "base/result.h"
#include "io/worker.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// Resets the TCP connections that this host and its containers have to lost containers, and those
/// that it forwards to them.
class ResetDriver {
 public:
  /// After each pass: how many connections it reset, or why it may have missed some.
  using OnDone = std::function<void(const Result<size_t>&)>;

  ResetDriver(Loop& loop, OnDone on_done) : loop_(loop), on_done_(std::move(on_done)) {}

  /// Losses that come during a pass share the next one.
  void reset(const LostAddresses& lost);

 private:
  Loop& loop_;
  OnDone on_done_;
  LostAddresses waiting_;
  bool busy_ = false;
  std::optional<Worker> worker_;  ///< started at the first loss
};

}  // namespace kith
