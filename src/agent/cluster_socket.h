#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "api/cluster_socket/discovery_api.h"
#include "engine/host.h"
#include "io/kept_socket.h"

namespace kith {

/// Serves the cluster socket, mounts it into the tasks that ask for it, and keeps those mounts
/// working. The socket outlives the agent while such a task runs here (io/kept_socket.h). If it was
/// lost all the same, the tasks that still mount the old one are reported as unhealthy, which
/// replaces them.
class ClusterSocket {
 public:
  static constexpr Duration kRetry = std::chrono::seconds(5);

  /// Takes the ID of a task whose mount is dead.
  using OnStale = std::function<void(const std::string& task_id)>;

  /// A socket that cannot be opened does not stop the agent. It causes a warning, and the tasks
  /// that need it fail. `cluster` must outlive this.
  ClusterSocket(Loop& loop, Cluster& cluster, const std::string& folder, DiscoveryFeed feed,
                OnStale on_stale);

  /// Call for each task before it is started.
  void mount_into(StartTask& task);
  /// Call for each event of the local engine.
  void observe(const HostEvent& event);
  /// Call at each turn of the agent, with a value that changes when a record or the feed does.
  void records_at(std::pair<uint64_t, bool> version);
  /// This host has left the cluster: no later agent will take the socket over.
  void abandon();
  void report(StatusReport& out) const;

 private:
  void task_ended(const std::string& task_id);
  void list_mounts();
  void listed(const Result<HttpResponse>& response);
  [[nodiscard]] bool would_restart(const std::string& service_name) const;

  Cluster& cluster_;
  OnStale on_stale_;
  DiscoveryApi api_;
  Result<std::unique_ptr<KeptSocket>> socket_;
  std::pair<uint64_t, bool> version_;
  std::set<std::string> users_;               ///< IDs of the tasks that mount the socket
  std::map<std::string, std::string> stale_;  ///< service names, by task ID
  HttpClient engine_;
  std::optional<HttpCall> listing_;
  Timer retry_;
};

}  // namespace kith
