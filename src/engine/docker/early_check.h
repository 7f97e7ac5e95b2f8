#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "engine/docker/volume_links.h"
#include "io/timer.h"

namespace kith {

struct HealthCommand {
  std::vector<std::string> arguments;
  Duration timeout{};
};

/// The health check in an inspected container's `Config`, which includes its image's. Nothing if
/// there is none, or if it is to run only on Docker's schedule.
[[nodiscard]] std::optional<HealthCommand> early_command(const Json& config);

/// Runs a starting container's health check through `exec` until it passes once. Docker does not
/// count these runs. An exec cannot be killed, so no run starts before the last one has ended.
/// Destroying it cancels it.
class EarlyCheck {
 public:
  /// For a takeover. A database that initializes itself can pass a check too early, so a first
  /// start is not checked this often.
  static constexpr Duration kShortPause = std::chrono::milliseconds(150);
  static constexpr Duration kPause = std::chrono::seconds(1);
  static constexpr Duration kSlowAfter = std::chrono::minutes(2);
  static constexpr Duration kSlowPause = std::chrono::seconds(5);
  static constexpr Duration kGiveUpAfter = std::chrono::minutes(10);

  /// The first run is after `delay`. The pauses grow from that to kPause.
  /// `on_pass` is called at most once, and must not destroy this.
  EarlyCheck(Loop& loop, EngineRequest request, const std::string& container, Duration delay,
             std::function<void()> on_pass);

  [[nodiscard]] bool passed() const { return passed_; }

 private:
  using Step = void (EarlyCheck::*)(const Json& answer);

  void resume();
  void ask(std::string method, std::string path, std::string body, Step next);
  void inspected(const Json& container);
  void created(const Json& exec);
  void polled(const Json& exec);
  void pause();

  EngineRequest request_;
  std::string container_path_;
  std::function<void()> on_pass_;
  Instant began_;
  Duration first_pause_;
  std::optional<HealthCommand> command_;
  std::string exec_path_;  ///< of the run under way; empty: none
  Instant run_began_;
  bool passed_ = false;
  HttpCall call_;
  Timer timer_;
};

}  // namespace kith
