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
    kTest,   ///< a test message, or an extra heartbeat
    kCheck,  ///< a probe for which no message waits
  };
  Kind kind;
  Receiver to;
  Message message = {};

  [[nodiscard]] bool is_probe() const { return kind == Kind::kProbe || kind == Kind::kCheck; }
};

/// The input of `curl -q -K -`. It prints the answer's body, and then a line with its status.
[[nodiscard]] std::string curl_config(const Request& request);

}  // namespace kith::alerts
