#pragma once

// What became of a request to a receiver.

#include <cstdint>
#include <string>
#include <string_view>

namespace kith::alerts {

struct Request;

struct Outcome {
  /// The numbers are stored.
  enum class Kind : uint8_t {
    kAccepted,
    kUnreachable,  ///< a probe would fail too
    kRefused,      ///< by a server that was reached
    kThrottled,    ///< it came too soon after others
  };
  Kind kind = Kind::kAccepted;
  std::string error = {};  ///< in kith's words, which anyone may read
  /// The server's reason, for administrators: one line, without the secrets of the address.
  std::string answer = {};
  bool operator==(const Outcome&) const = default;

  [[nodiscard]] bool accepted() const { return kind == Kind::kAccepted; }
};

/// `ERROR: "ANSWER"`
[[nodiscard]] std::string with_answer(const std::string& error, const std::string& answer);

/// By curl's exit status and output. Its own error text may quote the URL, and is never used.
[[nodiscard]] Outcome curl_outcome(const Request& request, int status, std::string_view output);

}  // namespace kith::alerts
