#pragma once

// What every route does with its request.

#include <string>
#include <string_view>

#include "api/error.h"
#include "io/http_server.h"

namespace kith {

/// Empty if the request does not have it.
[[nodiscard]] inline std::string query_of(const ExchangePtr& exchange, std::string_view key) {
  const std::string* value = exchange->request().query_value(key);
  return value == nullptr ? std::string() : *value;
}

inline void refuse_with(const ExchangePtr& exchange, const ApiError& error) {
  exchange->send_error(error.status, error.message);
}

inline void refuse_with(const ExchangePtr& exchange, const Error& error) {
  refuse_with(exchange, to_api_error(error));
}

}  // namespace kith
