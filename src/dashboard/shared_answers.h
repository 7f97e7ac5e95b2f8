#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "api/error.h"
#include "io/http_server.h"
#include "io/timer.h"

namespace kith {

/// Computes each answer once for all who poll it, so that the agent's work does not grow with the
/// number of open tabs. Soon after the last request it holds no memory and no timer.
class SharedAnswers {
 public:
  static constexpr size_t kMaxKeys = 256;
  /// An answer that took long to compute stays fresh for this multiple of that time.
  static constexpr int kRestFactor = 20;
  static constexpr Duration kMaxRest = std::chrono::seconds(5);

  /// Gives JSON, at once or later, exactly once, and not after this object is destroyed.
  using Done = std::function<void(Answer<std::string>)>;
  using Make = std::function<void(Done)>;

  explicit SharedAnswers(Loop& loop) : sweep_(loop, [this] { sweep(); }) {}

  /// Calls `make` unless the last answer for `key` is younger than `max_age` or is being made.
  /// A failure is reused for at most 2 s. Answers 304 to a client that has this version.
  void answer(const ExchangePtr& exchange, const std::string& key, Duration max_age,
              const Make& make);
  /// The next request for `key` gets a new answer.
  void expire(const std::string& key);

 private:
  struct Entry {
    Answer<std::string> body;
    std::string etag;
    Instant fresh_until = Instant::min();
    bool making = false;
    std::vector<ExchangePtr> waiting;
  };
  static void send(const ExchangePtr& exchange, const Entry& entry);
  void sweep();

  std::map<std::string, Entry> entries_;
  Timer sweep_;
};

/// A strong ETag, with its quotes.
[[nodiscard]] std::string etag_of(std::string_view body);
/// Whether the request's If-None-Match names it. Proxies that compress make ETags weak.
[[nodiscard]] bool client_has(const HttpRequestHead& request, const std::string& etag);

}  // namespace kith
