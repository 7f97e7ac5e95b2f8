#include "io/log_frames.h"

#include <algorithm>

namespace kith {
namespace {

constexpr size_t kHeader = 8;

size_t length_in(std::string_view header) {
  size_t out = 0;
  for (size_t i = 4; i < kHeader; ++i) out = out << 8 | static_cast<uint8_t>(header[i]);
  return out;
}

}  // namespace

std::string log_frame(LogOutput output, std::string_view text) {
  std::string out(kHeader, '\0');
  out[0] = static_cast<char>(output);
  for (size_t i = 0; i < 4; ++i)
    out[kHeader - 1 - i] = static_cast<char>(static_cast<uint8_t>(text.size() >> (8 * i)));
  return out.append(text);
}

Status LogCutter::take(ByteView bytes) {
  kept_ += as_text(bytes);
  size_t at = 0;
  while (cut(at)) {
  }
  kept_.erase(0, at);
  const bool begun = framed_ && kept_.size() >= kHeader;
  const size_t size = begun ? length_in(kept_) : kept_.size();
  if (size <= kMaxFrame) return {};
  return fail(ErrorCode::kTooLarge,
              "a piece of " + std::to_string(size) + " bytes in what the engine logs");
}

/// Hands on the piece that begins at `at`, if it is whole, and goes on behind it.
bool LogCutter::cut(size_t& at) {
  const std::string_view rest = std::string_view(kept_).substr(at);
  if (framed_) {
    if (rest.size() < kHeader) return false;
    const size_t size = length_in(rest);
    if (rest.size() - kHeader < size) return false;
    at += kHeader + size;
    each_(rest[0] == 2 ? LogOutput::kStderr : LogOutput::kStdout, rest.substr(kHeader, size));
    return true;
  }
  const size_t end = rest.find('\n');
  if (end == rest.npos) return false;
  at += end + 1;
  each_(LogOutput::kStdout, rest.substr(0, end + 1));
  return true;
}

void LogCutter::finish() {
  if (!framed_ && !kept_.empty()) each_(LogOutput::kStdout, kept_);
  kept_.clear();
}

std::string with_origin(std::string_view line, const LogOrigin& origin, bool timestamps) {
  std::string out;
  if (timestamps) {
    const size_t end = std::min(line.find(' '), line.size() - 1);
    out += line.substr(0, end + 1);
    line.remove_prefix(end + 1);
  }
  out += "com.docker.swarm.node.id=" + origin.node_id;
  out += ",com.docker.swarm.service.id=" + origin.service_id;
  out += ",com.docker.swarm.task.id=" + origin.task_id;
  if (!line.starts_with(' ')) out += ',';
  return out.append(line);
}

}  // namespace kith
