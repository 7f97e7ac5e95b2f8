#pragma once

#include <functional>
#include <future>
#include <list>

#include "alerts/request.h"
#include "io/timer.h"

namespace kith {

[[nodiscard]] bool curl_installed();

/// Runs the host's curl, each request on a detached thread. A receiver that hangs then delays
/// neither another receiver nor the agent's exit, which short leases could not wait for.
class CurlRunner {
 public:
  static constexpr size_t kMaxRunning = 2 * alerts::kMaxReceivers;
  using Done = std::function<void(const alerts::Outcome&)>;

  explicit CurlRunner(Loop& loop) : timer_(loop, [this] { collect(); }) {}

  /// `done` is never called from within the call, or after this is destroyed.
  void run(const alerts::Request& request, Done done);
  [[nodiscard]] bool full() const { return running_.size() >= kMaxRunning; }

 private:
  static constexpr Duration kPoll = std::chrono::milliseconds(20);
  struct Running {
    std::future<alerts::Outcome> outcome;
    Done done;
  };

  void collect();

  std::list<Running> running_;
  Timer timer_;
};

}  // namespace kith
