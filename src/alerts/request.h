#pragma once

// One HTTP request to a receiver, as curl's configuration.

#include <string>
#include <string_view>

#include "alerts/message.h"

namespace kith::alerts {

constexpr std::chrono::seconds kRequestTimeout{15};

struct Request {
  enum class Kind : uint8_t {
    kMessage,
    kHeartbeat,
    kProbe,  ///< asks whether the server is reachable, and triggers nothing there
  };
  Kind kind;
  Receiver to;
  Message message = {};
};

/// The input of `curl -q -K -`.
[[nodiscard]] std::string curl_config(const Request& request);
/// By curl's exit status and output. Its own error text may quote the URL, and is never used.
[[nodiscard]] Status curl_outcome(Request::Kind kind, int status, std::string_view output);

}  // namespace kith::alerts
