#pragma once

#include <chrono>
#include <utility>
#include <vector>

#include "engine/reconcile.h"
#include "node/context.h"

namespace kith {

/// Holds a task's start until its secrets, configs and networks are here, or have had their time.
class StartQueue {
 public:
  static constexpr Duration kDataOnItsWay = std::chrono::seconds(3);

  StartQueue(Context& ctx, const Reconciler& reconciler) : ctx_(ctx), reconciler_(reconciler) {}

  void start_when_it_can(StartTask start, Now now);
  void command_behind_starts(HostCommand command);
  /// The held tasks that this host turns out to lack the storage for.
  [[nodiscard]] std::vector<std::string> unstartable() const;
  void start_held(Now now);
  [[nodiscard]] Instant next_deadline() const;

 private:
  [[nodiscard]] bool add_files(StartTask& start) const;
  [[nodiscard]] bool can_start(StartTask& start);

  Context& ctx_;
  const Reconciler& reconciler_;
  /// Starts that lack a secret, a config or a network, which may be on its way, and until when they
  /// wait.
  std::vector<std::pair<Instant, StartTask>> held_starts_;
};

}  // namespace kith
