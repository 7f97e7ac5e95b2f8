#pragma once

#include <list>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "io/http_proxy.h"
#include "projects/hosts/protected_host.h"
#include "projects/project.h"

namespace kith {

/// What GET /kith/v1/hosts says of a protected host, beside the verdict.
[[nodiscard]] Json unit_json(const Project& host, const ClusterView& view);
/// GET /kith/v1/hosts?verdict=0
[[nodiscard]] Json hosts_json(Cluster& cluster);

/// Containers have only their names. Call `refresh_evidence` first.
[[nodiscard]] std::vector<ProtectedHost> describe_protected_hosts(Cluster& cluster);

/// Fills in the containers of the projects on the host `node`. `listed`: its Docker's answer to
/// GET /containers/json?all=1.
void add_listed_containers(ProtectedHost& host, const std::string& node, const Json& listed);

/// The routes that show protected hosts to their owner: docs/reference/http-api.md.
class HostsApi {
 public:
  /// A host that has just lost its power still counts as up.
  static constexpr Duration kDockerAnswers = std::chrono::seconds(3);

  HostsApi(Loop& loop, Cluster& cluster)
      : loop_(loop), cluster_(cluster), proxy_(loop, cluster.engine_socket()) {}

  /// GET hosts/projects[?containers=1][&utc=1]
  void projects(const ExchangePtr& exchange);
  /// GET hosts/logs?node=&container=, with the parameters and the answer of Docker's route.
  void logs(const ExchangePtr& exchange);

 private:
  /// An answer that waits for the hosts' lists of containers.
  struct Gathering {
    std::vector<ProtectedHost> hosts;
    size_t awaited = 0;
    std::vector<HttpCall> calls = {};
  };

  void send_with_containers(const ExchangePtr& exchange, std::vector<ProtectedHost> hosts);

  Loop& loop_;
  Cluster& cluster_;
  HttpProxy proxy_;
  std::list<Gathering> gatherings_;
  CallbackGuard guard_;
};

}  // namespace kith
