#pragma once

// What differs for a thread whose rounds replies wait for.

#include "base/instant.h"

namespace kith::copier {

/// The copier yields to the services. For the calling thread, and all that it starts.
void lower_priority();

/// Keeps the calling thread at the usual priority for as long as replies have lately waited for it.
class Urgency {
 public:
  /// Before each round. `awaited`: replies wait for this one.
  void note_round(bool awaited, Instant now);

 private:
  Instant until_ = Instant::min();
  bool raised_ = false;
};

/// While one exists, what its thread changes can wait for the next report to the agent. Such rounds
/// come hundreds of times a second.
class RoutineChanges {
 public:
  RoutineChanges();
  ~RoutineChanges();
  RoutineChanges(const RoutineChanges&) = delete;
  RoutineChanges& operator=(const RoutineChanges&) = delete;

  [[nodiscard]] static bool on_this_thread();
};

}  // namespace kith::copier
