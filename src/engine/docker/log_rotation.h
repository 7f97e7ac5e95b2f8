#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>

#include "engine/docker/volume_links.h"

namespace kith {

/// The name of LogRotation's container.
constexpr const char* kLogProbe = "kith-log-options";

/// Gives `json-file` logs a size limit where neither the service nor the daemon has one. Docker's
/// other drivers rotate by themselves or keep no file.
///
/// No call reports the daemon's `log-opts`, and a container's options override them. So this
/// creates a container without an image, reads the options that it got, and removes it.
class LogRotation {
 public:
  LogRotation(EngineRequest request, std::function<void()> on_ready);

  /// At each connection to the engine, with the `LoggingDriver` of its `/info`.
  void learn(std::string default_driver);
  /// False while it asks.
  [[nodiscard]] bool ready() const { return state_ != State::kAsking; }
  /// `body` is that of POST /containers/create. A daemon that has not said, as with a full disk,
  /// counts as having no options, and is asked again for the next container.
  [[nodiscard]] std::string applied_to(const std::string& body);

 private:
  enum class State : uint8_t { kKnown, kAsking, kUnanswered };

  void create_probe();
  void probe_inspected(const Result<HttpResponse>& answer);

  EngineRequest request_;
  std::function<void()> on_ready_;
  std::string default_driver_;
  std::set<std::string> default_options_;  ///< their names, if that driver is `json-file`
  State state_ = State::kKnown;
  HttpCall call_;
};

}  // namespace kith
