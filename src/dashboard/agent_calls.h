#pragma once

#include <functional>
#include <list>
#include <string>

#include "api/error.h"
#include "cluster/cluster.h"
#include "io/http_client.h"

namespace kith {

/// Requests to the socket API of this agent or another. The dashboard acts through the same routes
/// as the command line, so the same checks apply. Destroying it cancels all calls.
class AgentCalls {
 public:
  static constexpr size_t kMaxCalls = 128;

  /// The body of a 2xx answer, or else the refusal.
  using Done = std::function<void(Answer<std::string>)>;

  /// `serve`: hands a connection to this agent's API.
  AgentCalls(Loop& loop, Cluster& cluster, std::function<void(ByteStream)> serve)
      : loop_(loop), cluster_(cluster), serve_(std::move(serve)) {}

  [[nodiscard]] HttpClient client_of(const NodeId& node);
  /// `done` is called at once if kMaxCalls are under way.
  void ask(const NodeId& node, HttpRequest request, Duration timeout, Done done);

 private:
  Loop& loop_;
  Cluster& cluster_;
  std::function<void(ByteStream)> serve_;
  std::list<HttpCall> calls_;
};

}  // namespace kith
