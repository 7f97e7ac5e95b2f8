#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "engine/reconcile.h"
#include "node/context.h"

namespace kith {

/// Holds a task's start until its secrets, configs and networks are here, or have had their time,
/// and for as long as a controller has a reason.
class StartQueue {
 public:
  static constexpr Duration kDataOnItsWay = std::chrono::seconds(3);
  /// A shorter hold is not published, and a task's reason changes at most this often.
  static constexpr Duration kWorthShowing = std::chrono::seconds(2);

  StartQueue(Context& ctx, const Reconciler& reconciler) : ctx_(ctx), reconciler_(reconciler) {}

  void start_when_it_can(StartTask start, Now now);
  void command_behind_starts(HostCommand command);
  /// The held tasks that this host turns out to lack the storage for.
  [[nodiscard]] std::vector<std::string> unstartable() const;
  void start_held(Now now);
  /// The new messages of held tasks, which say what they wait for.
  [[nodiscard]] std::vector<TaskProgress> take_progress(Now now);
  [[nodiscard]] Instant next_deadline() const;

 private:
  struct Held {
    StartTask start;
    Instant until;  ///< when it goes on with its fault, if it has one
    Reason reason;
    Instant show_at;
    std::string shown = {};
  };

  [[nodiscard]] bool add_files(StartTask& start) const;
  [[nodiscard]] Reason hold_of(StartTask& start);

  Context& ctx_;
  const Reconciler& reconciler_;
  std::vector<Held> held_starts_;
};

}  // namespace kith
