#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "api/cluster_socket/container_index.h"
#include "api/docker/engine_memory.h"
#include "api/route.h"
#include "io/http_server.h"

namespace kith {

struct DiscoveryTimes {
  /// How long a request waits for the index. An empty list would make a proxy drop its routes.
  Duration load = std::chrono::seconds(30);
  /// How long the index is kept up to date after a request, once nobody follows events.
  Duration linger = std::chrono::minutes(2);
};

/// The API of the cluster socket: the part of Docker's that proxies use to discover containers. It
/// presents the cluster as one engine that is in no swarm, and changes nothing. Without clients it
/// does no work. `cluster` must outlive it.
class DiscoveryApi {
 public:
  static constexpr size_t kMaxConnections = 256;

  DiscoveryApi(Loop& loop, Cluster& cluster, DiscoveryFeed feed, const DiscoveryTimes& times = {});
  DiscoveryApi(const DiscoveryApi&) = delete;
  DiscoveryApi& operator=(const DiscoveryApi&) = delete;

  void serve(ByteStream stream) { server_.serve(std::move(stream)); }
  /// See ContainerIndex::changed.
  void changed();
  /// Why running containers are missing from the list, one line each.
  [[nodiscard]] std::vector<std::string> omissions() const;
  /// Paths are without the version prefix.
  [[nodiscard]] static std::vector<Route> routes();

 private:
  struct Call {
    ExchangePtr exchange;
    std::vector<std::string> path;
    [[nodiscard]] std::string query(std::string_view key) const;
  };
  using Handler = void (DiscoveryApi::*)(const Call&);
  struct Row;
  [[nodiscard]] static std::span<const Row> table();

  void handle(const ExchangePtr& exchange);
  void use_index();
  /// Calls `Then` once the index is loaded.
  template <Handler Then>
  void with_index(const Call& call);
  void answer_waiting();

  void ping(const Call& call);
  void version(const Call& call);
  void info(const Call& call);
  void list_containers(const Call& call);
  void inspect_container(const Call& call);
  void events(const Call& call);
  void list_networks(const Call& call);
  void inspect_network(const Call& call);

  Loop& loop_;
  Cluster& cluster_;
  DiscoveryFeed feed_;
  DiscoveryTimes times_;
  std::shared_ptr<ContainerIndex> index_;  ///< null once `linger_` has fired
  std::weak_ptr<ContainerIndex> shared_;   ///< the same, also while only event streams hold it
  std::vector<std::pair<Call, Handler>> waiting_;  ///< at most kMaxConnections
  std::optional<Now> last_list_;
  Timer load_limit_;
  Timer linger_;
  EngineMemory engine_;
  EventStreams events_;
  HttpServer server_;
};

}  // namespace kith
