#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

/// Follows the running containers of the local engine that are not tasks, such as those of a
/// Compose project. While the engine does not answer, the last known ones remain.
class StandaloneWatch {
 public:
  static constexpr Duration kTimeout = std::chrono::seconds(5);
  static constexpr Duration kRetry = std::chrono::seconds(1);
  static constexpr size_t kMaxEventLine = 1u << 20;

  /// `on_change` is never called from inside the constructor.
  StandaloneWatch(Loop& loop, const std::string& engine_socket, std::function<void()> on_change);

  /// By ID, each with a number that changes whenever the container may have.
  [[nodiscard]] const std::map<std::string, uint64_t>& containers() const { return containers_; }
  /// Whether the first attempt to list them has ended, in success or not.
  [[nodiscard]] bool settled() const { return settled_; }

 private:
  void follow();
  void list();
  void received(std::string_view bytes);
  void event(std::string_view line);
  void lost();

  HttpClient client_;
  std::function<void()> on_change_;
  std::map<std::string, uint64_t> containers_;
  uint64_t revision_ = 0;
  bool settled_ = false;
  std::string partial_line_;
  HttpCall events_;
  HttpCall listing_;
  Timer retry_;
};

}  // namespace kith
