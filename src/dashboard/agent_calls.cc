#include "dashboard/agent_calls.h"

#include <utility>

#include "base/json.h"

namespace kith {

HttpClient AgentCalls::client_of(const NodeId& node) {
  return {loop_, "the agent", [this, node]() -> Result<ByteStream> {
            if (node != cluster_.self()) return cluster_.reach(node);
            auto ends = stream_pair(loop_);
            if (!ends) return fail(ends.error());
            serve_(std::move(ends->second));
            return std::move(ends->first);
          }};
}

void AgentCalls::ask(const NodeId& node, HttpRequest request, Duration timeout, Done done) {
  if (calls_.size() >= kMaxCalls)
    return done(refuse(503, "too many requests are under way; try again"));
  request.headers.add("Host", "kith");
  HttpLimits limits;
  limits.timeout = timeout;
  const auto at = calls_.emplace(calls_.end());
  *at = client_of(node).request(
      std::move(request), limits, [this, at, done = std::move(done)](Result<HttpResponse> answer) {
        const HttpCall over = std::move(*at);
        calls_.erase(at);
        if (!answer) return done(tl::unexpected(to_api_error(answer.error())));
        if (answer->status / 100 == 2) return done(std::move(answer->body));
        // A registry's 401 must not look like an expired login.
        done(refuse(answer->status == 401 ? 502 : answer->status, message_in(answer->body)));
      });
}

}  // namespace kith
