#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/cluster_socket/container.h"
#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

/// Inspects containers on the hosts that run them, and caches the answers. The replicated records
/// lack what comes from the image, such as its labels and exposed ports.
class ContainerInspector {
 public:
  // Each request to another host is a tunnel, which logs and exec sessions need too.
  static constexpr size_t kMaxRequests = 32;
  static constexpr size_t kMaxRequestsPerHost = 2;
  static constexpr size_t kMaxAnswer = 4u << 20;
  static constexpr Duration kTimeout = std::chrono::seconds(5);
  /// Failures within this time of being wanted are retried without being reported.
  static constexpr Duration kGrace = std::chrono::milliseconds(1500);
  static constexpr Duration kFirstRetry = std::chrono::milliseconds(250);
  static constexpr Duration kLongestRetry = std::chrono::seconds(10);

  struct Wanted {
    NodeId node;
    uint64_t revision = 0;  ///< a container is inspected again when this changes
  };

  /// `on_change` is called after each answer or failure, never from inside `want`.
  ContainerInspector(Loop& loop, Cluster& cluster, std::function<void()> on_change);

  /// By container ID. Forgets all others.
  void want(const std::map<std::string, Wanted>& containers);
  /// The latest answer; null before the first.
  [[nodiscard]] const ClusterContainer* find(const std::string& id) const;
  /// Whether every wanted container has had an answer or a failure.
  [[nodiscard]] bool settled() const;
  /// One line for each container that has had only failures.
  [[nodiscard]] std::vector<std::string> failures() const;

 private:
  struct Entry {
    Wanted wanted;
    std::optional<ClusterContainer> answer;
    std::string failure;
    Instant since = read_now().mono;
    Instant due = Instant::min();  ///< of the next request; kNever: none is needed
    Duration pause{};
    std::optional<HttpCall> call;
  };

  void send_due();
  void send(const std::string& id, Entry& entry);
  void answered(Entry& entry, const Result<HttpResponse>& response);
  static void note_failure(Entry& entry, const std::string& failure);
  static void retry_later(Entry& entry, const std::string& failure);

  Loop& loop_;
  Cluster& cluster_;
  std::function<void()> on_change_;
  std::map<std::string, Entry> entries_;
  Timer timer_;
};

}  // namespace kith
