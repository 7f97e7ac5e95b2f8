#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "io/loop.h"
#include "overlay/dns/dns_zone.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// Gives the cluster's names to containers that were created without kith's resolver and connected
/// to an overlay network later. Docker cannot change the DNS servers of a container, so this
/// intercepts UDP queries to Docker's resolver inside the container's network namespace.
///
/// Every query still goes to Docker, and a name that Docker knows itself keeps its meaning.
///
/// Docker's resolver is part of dockerd. While that is down, the relay serves all other containers
/// too, so that a service that still runs can still find its database.
class DnsRelay {
 public:
  /// How long an answer from the zone waits for Docker to claim the name.
  static constexpr Duration kDockerFirst = std::chrono::milliseconds(500);
  static constexpr Duration kGiveUp = std::chrono::seconds(10);
  static constexpr size_t kMaxPending = 256;  ///< queries of one container
  static constexpr size_t kMaxContainers = 256;

  /// `zone` must outlive it.
  DnsRelay(Loop& loop, const DnsZone& zone);
  ~DnsRelay();

  /// `resolvers`: a container whose first DNS server is one of these needs no relay.
  void update(const std::vector<HostContainer>& containers, const std::set<Ipv4>& resolvers);
  /// Docker does not answer. Queries that its resolver leaves unanswered get the answer of one of
  /// `resolvers`. Best effort: a container that cannot be entered is no worse off than before.
  void stand_in(const std::vector<HostContainer>& containers, const std::set<Ipv4>& resolvers);
  /// Ends that, also for an earlier agent that was killed.
  void stand_down();
  /// One line for each container that cannot be served, with the fix.
  [[nodiscard]] const std::vector<std::string>& faults() const { return faults_; }

 private:
  class Site;

  Loop& loop_;
  const DnsZone& zone_;
  std::map<std::string, std::unique_ptr<Site>> sites_;  ///< by the path of the namespace
  std::vector<std::unique_ptr<Site>> stand_ins_;
  std::vector<std::string> faults_;
};

}  // namespace kith
