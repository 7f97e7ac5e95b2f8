#pragma once

// Where alerts go. The URL and the headers are secret, so no error here quotes them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/instant.h"
#include "base/result.h"

namespace kith::alerts {

constexpr size_t kMaxReceivers = 8;
constexpr size_t kMaxReceiverName = 32;
constexpr size_t kMaxAddressBytes = 4096;  ///< the URL and the headers together

enum class Format : uint8_t { kNtfy, kSlack, kJson, kHeartbeat, kGotify, kDiscord, kTelegram };
[[nodiscard]] std::string_view to_string(Format format);

struct Receiver {
  std::string name;
  Format format = Format::kNtfy;
  std::string url = {};
  std::vector<std::string> headers = {};     ///< `Name: value`
  Duration delay = std::chrono::minutes(2);  ///< for which a fault must last
  Duration every = std::chrono::minutes(1);  ///< between heartbeats
  std::string id = {};  ///< of its secret, so it is new after every change; empty: not stored
  std::string tested_by = {};  ///< the ID of the host that tested it when it was added, if any

  [[nodiscard]] bool is_heartbeat() const { return format == Format::kHeartbeat; }
  /// `https://ntfy.sh`, without a login.
  [[nodiscard]] std::string origin() const;
  /// What follows the origin, without the query and without a slash at its end.
  [[nodiscard]] std::string path() const;
  /// The format of the service that the URL belongs to, if it shows that.
  [[nodiscard]] std::optional<Format> evident_format() const;
};

/// `setting`: `{"format", "address", "delay", "every", "tested_by"}`, as it is posted and stored.
/// The address is the URL and then one header per line. Without a format, the URL decides.
[[nodiscard]] Result<Receiver> parse_receiver(std::string_view name, std::string_view setting);
/// In the plain form that every release reads.
[[nodiscard]] std::string to_setting(const Receiver& receiver);
/// A file's content as UTF-8. Windows PowerShell writes UTF-16.
[[nodiscard]] Result<std::string> address_in_file(const std::string& bytes);
[[nodiscard]] Status check_receiver_name(std::string_view name);

}  // namespace kith::alerts
