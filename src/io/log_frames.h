#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"

namespace kith {

/// Docker's framing of two outputs in one stream: a byte for which, three zeros, four of length,
/// big-endian, then that many.
enum class LogOutput : uint8_t { kStdout = 1, kStderr = 2 };

[[nodiscard]] std::string log_frame(LogOutput output, std::string_view text);

/// Cuts a stream into what was said at once.
class LogCutter {
 public:
  using Each = std::function<void(LogOutput, std::string_view)>;
  static constexpr size_t kMaxFrame = 1024 * 1024;

  /// `framed`: as above; otherwise lines, as a terminal's container says them.
  LogCutter(bool framed, Each each) : framed_(framed), each_(std::move(each)) {}

  /// kTooLarge: a frame, or a line, above kMaxFrame. Nothing more comes of it.
  [[nodiscard]] Status take(ByteView bytes);
  /// What is left of an unfinished line.
  void finish();

 private:
  bool cut(size_t& at);
  bool framed_;
  Each each_;
  std::string kept_;
};

/// Whose words they are, as a client of Swarm's logs expects it.
struct LogOrigin {
  std::string node_id;
  std::string service_id;
  std::string task_id;
};

/// `line` as the engine gives it, with details and, if so, a time before them; the origin goes
/// before the engine's own details.
[[nodiscard]] std::string with_origin(std::string_view line, const LogOrigin& origin,
                                      bool timestamps);

}  // namespace kith
