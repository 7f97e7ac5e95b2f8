#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "api/error.h"
#include "io/http_server.h"

namespace kith {

/// Empty if the request does not have it.
[[nodiscard]] inline std::string parameter(const ExchangePtr& exchange, std::string_view key) {
  const std::string* value = exchange->request().query_value(key);
  return value == nullptr ? std::string() : *value;
}

[[nodiscard]] inline Answer<uint64_t> number_parameter(const ExchangePtr& exchange,
                                                       std::string_view key, uint64_t least,
                                                       uint64_t most) {
  const std::string text = parameter(exchange, key);
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error == std::errc() && end == text.data() + text.size() && value >= least && value <= most)
    return value;
  return refuse(400, std::string(key) + ": '" + text + "' is not a whole number from " +
                         std::to_string(least) + " to " + std::to_string(most));
}

/// For answers that no cache may keep, and that no browser may take for a page.
[[nodiscard]] inline HttpHeaders private_headers() {
  return {{"Cache-Control", "no-store"}, {"X-Content-Type-Options", "nosniff"}};
}

inline void send_private(const ExchangePtr& exchange, int status, std::string json) {
  exchange->send(status, private_headers(), std::move(json));
}

inline void send_refusal(const ExchangePtr& exchange, const ApiError& error) {
  send_private(exchange, error.status, message_json(error.message));
}

}  // namespace kith
