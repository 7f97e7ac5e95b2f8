#pragma once

#include <string>
#include <utility>

#include "dashboard/agent_calls.h"

namespace kith {

/// The last answer of a route that is slow, or costs requests to a server outside the cluster. A
/// page gets it at once, also while a new request hangs or after one has failed. It has no timer.
class KeptList {
 public:
  KeptList(AgentCalls& calls, HttpRequest request, Duration timeout)
      : calls_(calls), request_(std::move(request)), timeout_(timeout) {}

  /// Asks `node`, unless a request is under way or the last one has ended too recently.
  void refresh(const NodeId& node, Duration after_success, Duration after_failure);
  /// What the list is of. The list of another source is dropped.
  void set_source(const std::string& source);
  /// The next `refresh` asks, also if a request is under way now.
  void expire() { expired_ = true; }

  /// With `source`, `rows` and their time `read_ms`, `reading`, and the last request's `error`.
  [[nodiscard]] std::string json() const;

 private:
  AgentCalls& calls_;
  HttpRequest request_;
  Duration timeout_;
  std::string source_;
  std::string rows_;  ///< JSON; empty until a request has succeeded
  WallTime read_at_;
  std::string error_;
  Instant ended_;
  bool reading_ = false;
  bool expired_ = true;
};

}  // namespace kith
