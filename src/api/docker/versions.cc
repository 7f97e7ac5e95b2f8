#include "api/docker/versions.h"

#include <charconv>

namespace kith {

Answer<uint64_t> version_in(const std::string& text, const char* kind) {
  uint64_t value = 0;
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, value);
  if (text.empty() || error != std::errc() || end != last)
    return refuse(400,
                  "invalid " + std::string(kind) + " version '" + text + "': a number is needed");
  return value;
}

ApiError update_error(const Error& error) {
  if (error.code != ErrorCode::kConflict) return to_api_error(error);
  return {500, "rpc error: code = Unknown desc = update out of sequence"};
}

}  // namespace kith
