#pragma once

#include <functional>
#include <list>
#include <string>

#include "dashboard/agent_calls.h"
#include "io/http_server.h"
#include "io/timer.h"

namespace kith {

/// Streams the logs to browsers, in Docker's format with timestamps. A slow browser slows its
/// source instead of filling a buffer.
class LogRelay {
 public:
  /// Half of LogStreams::kMaxStreams, so that `kith logs` keeps working.
  static constexpr size_t kMaxStreams = 32;

  /// `allowed` is asked again every second. A stream whose login has ended is cut.
  LogRelay(Loop& loop, std::function<bool(const HttpRequestHead&)> allowed)
      : allowed_(std::move(allowed)), check_(loop, [this] { check(); }) {}
  ~LogRelay();

  /// `source`: a route of `agent` with the parameters of Docker's logs. It has a query already.
  void open(const ExchangePtr& exchange, HttpClient agent, const std::string& source);

 private:
  struct Stream {
    ExchangePtr exchange;
    HttpCall call = {};
    int status = 0;
    std::string refusal = {};
    bool abandoned = false;
  };
  void close(std::list<Stream>::iterator stream);
  void check();

  std::function<bool(const HttpRequestHead&)> allowed_;
  Timer check_;
  std::list<Stream> streams_;
};

}  // namespace kith
