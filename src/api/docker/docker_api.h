#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/docker/engine_memory.h"
#include "api/error.h"
#include "api/event_stream.h"
#include "api/images/deploy_log.h"
#include "api/images/spec_pinner.h"
#include "api/logs/log_stream.h"
#include "api/route.h"
#include "cluster/cluster.h"
#include "io/http_client.h"
#include "io/http_proxy.h"
#include "io/http_server.h"

namespace kith {

struct NamedNetworks;

/// Of what is posted to kith itself; what is passed to the engine has no limit.
constexpr size_t kMaxApiBody = 4u << 20;

/// Docker's Engine API: Swarm's endpoints answered for the whole cluster, everything else passed
/// to the local engine byte for byte. Lives on the loop's thread; `cluster` must outlive it.
class DockerApi {
 public:
  DockerApi(Loop& loop, Cluster& cluster);
  DockerApi(const DockerApi&) = delete;
  DockerApi& operator=(const DockerApi&) = delete;

  /// Answers `exchange`, now or later.
  void handle(const ExchangePtr& exchange, Access access);
  /// Paths are without the version prefix.
  [[nodiscard]] static std::vector<Route> routes();

 private:
  /// A request taken apart: what follows the version prefix, by segments.
  struct Call {
    ExchangePtr exchange;
    std::vector<std::string> path;
    [[nodiscard]] const std::string& method() const { return exchange->request().method; }
    [[nodiscard]] bool get() const { return method() == "GET" || method() == "HEAD"; }
    [[nodiscard]] std::string_view segment(size_t index) const {
      return index < path.size() ? std::string_view(path[index]) : std::string_view();
    }
    [[nodiscard]] DataKind data_kind() const {
      return segment(0) == "secrets" ? DataKind::kSecret : DataKind::kConfig;
    }
    [[nodiscard]] std::string query(std::string_view key) const;
  };
  using Body = std::function<void(std::string)>;

  // docker_routes.cc: who answers.
  struct Row;
  [[nodiscard]] static std::span<const Row> table();
  /// Looks up the object that the path's second segment names, and calls `Handler` with it.
  template <auto Handler>
  void with_node(const Call& call);
  template <auto Handler>
  void with_service(const Call& call);
  template <auto Handler>
  void with_data(const Call& call);
  /// Passes the request to the engine unless one of the `Handlers` takes it.
  template <auto... Handlers>
  void or_engine(const Call& call);
  void not_found(const Call& call);
  void inspect_swarm(const Call& call);
  void refuse_swarm(const Call& call);
  // docker_data.cc: secrets and configs.
  void list_data(const Call& call);
  void create_data(const Call& call);
  void inspect_data(const Call& call, const DataEntry& entry);
  void update_data(const Call& call, const DataEntry& entry);
  void remove_data(const Call& call, const DataEntry& entry);
  // docker_networks.cc: overlay networks.
  bool route_networks(const Call& call);
  bool route_overlay(const Call& call);
  void list_networks(const Call& call);
  void create_network(const Call& call);
  void inspect_network(const Call& call, const NetworkEntry& network);
  void remove_network(const Call& call, const NetworkEntry& network);
  void prune_networks(const Call& call);
  void connect_network(const Call& call, const NetworkEntry& network);
  void swarm_network(const Call& call);
  [[nodiscard]] bool create_container(const Call& call);
  [[nodiscard]] bool show_containers(const Call& call);
  void attach_and_forward(const ExchangePtr& exchange, std::string body,
                          std::vector<NetworkEntry> networks, std::vector<AttachWish> wishes,
                          bool connect, ForwardOptions options);
  void settle_networks(const ExchangePtr& exchange, const std::string& spec_json,
                       std::function<void(std::string)> then);
  void settle_local(const ExchangePtr& exchange, NamedNetworks named,
                    std::function<void(std::string)> then);
  // docker_elsewhere.cc: containers of other hosts.
  bool route_elsewhere(const Call& call);
  bool route_by_compose_name(const Call& call);
  /// `container` replaces the name in the request, unless it is empty.
  void forward_to(const NodeId& node, const Call& call, const std::string& container = {});
  void forward(const ExchangePtr& exchange, ForwardOptions options = {});

  // docker_api.cc: the host's own answers.
  void ping(const Call& call);
  void version(const Call& call);
  void info(const Call& call);
  void events(const Call& call);
  /// The engine's API version, but none newer than kith knows. `of_engine` may be empty.
  [[nodiscard]] std::string announced_version(std::string_view of_engine) const;

  // docker_distribution.cc: digests of images.
  void distribution(const Call& call);
  void pin_image(const ExchangePtr& exchange, const std::string& image, const std::string& confirm);

  // docker_cluster.cc: the cluster's.
  void list_nodes(const Call& call);
  void inspect_node(const Call& call, const NodeEntry& node);
  void update_node(const Call& call, const NodeEntry& node);
  void remove_node(const Call& call, const NodeEntry& node);
  /// Completes a checked spec: network ids, credentials and the image pin. On failure it answers
  /// `exchange` itself.
  void settle_spec(const ExchangePtr& exchange, const std::string& spec_json, std::string auth,
                   std::optional<ServiceDoc> before, Body then);
  void list_services(const Call& call);
  void create_service(const Call& call);
  void update_service(const Call& call, const ServiceEntry& service);
  void inspect_service(const Call& call, const ServiceEntry& service);
  void remove_service(const Call& call, const ServiceEntry& service);
  void service_logs(const Call& call, const ServiceEntry& service);
  void list_tasks(const Call& call);
  void task_or_logs(const Call& call);
  void logs(const Call& call, const ServiceEntry& service, const std::string& task);

  void collect(const Call& call, Body then);
  void reply(const ExchangePtr& exchange, int status, std::string json) const;
  void reply(const ExchangePtr& exchange, const ApiError& error) const;
  [[nodiscard]] HttpHeaders headers() const;

  Loop& loop_;
  Cluster& cluster_;
  EngineMemory engine_;
  EventStreams events_;
  LogStreams logs_;
  HttpProxy proxy_;
  SpecPinner images_;
  DeployLog deploys_;
  /// What is executed in containers of other hosts, the newest last.
  std::deque<std::pair<std::string, NodeId>> execs_;
  /// Nodes that were asked to leave, by who wants them removed.
  std::map<ExchangePtr, HttpCall> leaving_;
  uint64_t generated_names_ = 0;
};

}  // namespace kith
