#pragma once

#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/cluster_socket/container_inspector.h"
#include "api/cluster_socket/standalone_watch.h"
#include "api/error.h"
#include "api/event_stream.h"

namespace kith {

/// What the index needs beyond Cluster.
struct DiscoveryFeed {
  /// False after a start of the agent, until it has learned what the other hosts run.
  std::function<bool()> synced;
  /// The containers on overlay networks that are not tasks, of every host.
  std::function<std::vector<ContainerRecord>()> standalone;
};

/// The running containers of the cluster: tasks, the standalone containers of this host, and those
/// of other hosts that are on an overlay network. Events are the differences between one state and
/// the next, so a client that lists after an event sees its effect.
class ContainerIndex final : public EventSource {
 public:
  /// Changes that come within this time are handled together.
  static constexpr Duration kCoalesce = std::chrono::milliseconds(10);
  using Containers = std::map<std::string, ClusterContainer>;  ///< by ID

  /// `on_loaded` is called once, when `loaded` becomes true.
  ContainerIndex(Loop& loop, Cluster& cluster, DiscoveryFeed feed, std::function<void()> on_loaded);

  /// Call when a record or the feed has changed. The cluster's events do not cover that.
  void changed();

  /// Until then the index is empty, which is not the cluster's state.
  [[nodiscard]] bool loaded() const { return loaded_; }
  [[nodiscard]] const Containers& containers() const { return containers_; }
  /// By ID, name or ID prefix. Of equal names, this host's container takes precedence.
  [[nodiscard]] Answer<const ClusterContainer*> find(const std::string& key) const;
  /// Why running containers are missing, one line each.
  [[nodiscard]] std::vector<std::string> omissions() const { return inspector_.failures(); }

  /// The subscription must not outlive the index, or be destroyed from inside `sink`.
  [[nodiscard]] std::unique_ptr<Cluster::Subscription> subscribe(Cluster::EventSink sink) override;
  [[nodiscard]] std::vector<ClusterEvent> recent_events() const override;

 private:
  class Reader;

  void refresh();
  [[nodiscard]] Containers collect();
  void announce(const Containers& before);
  void emit(const ClusterContainer& container, std::string action);

  Cluster& cluster_;
  DiscoveryFeed feed_;
  std::function<void()> on_loaded_;
  Timer refresh_;
  ContainerInspector inspector_;
  StandaloneWatch local_;
  std::unique_ptr<Cluster::Subscription> cluster_events_;
  bool loaded_ = false;
  Containers containers_;
  std::deque<ClusterEvent> recent_;  ///< at most kMaxRecentEvents
  std::list<Cluster::EventSink> sinks_;
};

}  // namespace kith
