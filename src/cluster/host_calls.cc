#include "cluster/host_calls.h"

#include <random>

#include "base/json.h"
#include "failover/policy.h"

namespace kith {

HttpClient client_of_host(Loop& loop, Cluster& cluster, const NodeId& host) {
  if (host == cluster.self()) return {loop, StreamAddress::local(cluster.engine_socket())};
  return {loop, "its agent", [&cluster, host] { return cluster.reach(host); }};
}

HttpRequest json_request(std::string method, std::string target, std::string body) {
  return {std::move(method),
          std::move(target),
          {{"Host", "docker"}, {"Content-Type", "application/json"}},
          std::move(body)};
}

Result<std::string> body_or_error(const Result<HttpResponse>& answer) {
  if (!answer) return fail(ErrorCode::kUnavailable, answer.error().message);
  if (answer->status / 100 == 2) return answer->body;
  return fail(answer->status == 404   ? ErrorCode::kNotFound
              : answer->status == 409 ? ErrorCode::kConflict
                                      : ErrorCode::kFailed,
              message_in(answer->body));
}

std::vector<NodeEntry> docker_hosts(const Cluster& cluster) {
  std::vector<NodeEntry> out;
  for (const NodeEntry& node : cluster.nodes())
    if (is_reachable(node.view) && node.view.runs_tasks)
      out.insert(node.self ? out.begin() : out.end(), node);
  return out;
}

std::string random_token() {
  std::random_device source;
  Bytes bytes(8);
  for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(source());
  return to_hex(bytes);
}

}  // namespace kith
