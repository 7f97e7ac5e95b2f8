#pragma once

// Where alerts go. The URL and the headers are secret, so no error here quotes them.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/instant.h"
#include "base/result.h"

namespace kith::alerts {

constexpr size_t kMaxReceivers = 8;
constexpr size_t kMaxReceiverName = 32;
constexpr size_t kMaxAddressBytes = 4096;  ///< the URL and the headers together

enum class Format : uint8_t { kNtfy, kSlack, kJson, kHeartbeat };
[[nodiscard]] std::string_view to_string(Format format);

struct Receiver {
  std::string name;
  Format format = Format::kNtfy;
  std::string url = {};
  std::vector<std::string> headers = {};     ///< `Name: value`
  Duration delay = std::chrono::minutes(2);  ///< for which a fault must last
  Duration every = std::chrono::minutes(1);  ///< between heartbeats

  [[nodiscard]] bool is_heartbeat() const { return format == Format::kHeartbeat; }
  /// `https://ntfy.sh`, without a login.
  [[nodiscard]] std::string origin() const;
};

/// `setting`: `{"format", "address", "delay", "every"}`, as it is posted and stored. The address is
/// the URL and then one header per line.
[[nodiscard]] Result<Receiver> parse_receiver(std::string_view name, std::string_view setting);
[[nodiscard]] Status check_receiver_name(std::string_view name);

}  // namespace kith::alerts
