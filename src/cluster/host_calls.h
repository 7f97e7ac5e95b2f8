#pragma once

// Small things that the drivers of snapshots share.

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "io/http_client.h"

namespace kith {

/// To this host's engine, or to another host's API, which passes Docker's routes on to its engine.
[[nodiscard]] HttpClient client_of_host(Loop& loop, Cluster& cluster, const NodeId& host);
[[nodiscard]] HttpRequest json_request(std::string method, std::string target,
                                       std::string body = {});
/// The body of a 2xx answer. kNotFound: 404. kConflict: 409.
[[nodiscard]] Result<std::string> body_or_error(const Result<HttpResponse>& answer);
/// The reachable hosts whose Docker runs; this one first.
[[nodiscard]] std::vector<NodeEntry> docker_hosts(const Cluster& cluster);
/// 16 hexadecimal digits.
[[nodiscard]] std::string random_token();

/// A member for an owner that may be destroyed before the cluster calls it back.
class CallbackGuard {
 public:
  template <class Callback>
  [[nodiscard]] auto operator()(Callback callback) const {
    return [alive = std::weak_ptr(alive_), callback = std::move(callback)](auto&&... arguments) {
      if (!alive.expired()) callback(std::forward<decltype(arguments)>(arguments)...);
    };
  }

 private:
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace kith
