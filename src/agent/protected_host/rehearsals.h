#pragma once

#include "agent/config.h"
#include "io/timer.h"
#include "io/worker.h"
#include "protected_host/docker/rehearsal.h"

namespace kith {

/// Performs trials on a thread of its own, so that a slow Docker holds up no pass of the keeper.
class Rehearsals {
 public:
  using Done = std::function<void(protected_host::TrialAnswers)>;

  Rehearsals(Loop& loop, const Config& config);
  ~Rehearsals() { yields_ = true; }
  Rehearsals(const Rehearsals&) = delete;
  Rehearsals& operator=(const Rehearsals&) = delete;

  void perform(std::set<protected_host::Trial> trials, const Done& done);
  /// While this is set, no trial is begun.
  void yield(bool to_takeover) { yields_ = to_takeover; }
  /// Removes what a rehearsal has left that was cut short, as by a kill of the agent.
  void clean_up() { clean_up(false); }

 private:
  void clean_up(bool finally);
  [[nodiscard]] Worker& worker();

  Loop& loop_;
  const protected_host::Rehearsal rehearsal_;
  std::atomic<bool> yields_ = false;
  Timer timer_;
  std::unique_ptr<Worker> worker_;  ///< last: joined before what it uses is gone
};

}  // namespace kith
