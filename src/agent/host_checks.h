#pragma once

#include <optional>
#include <string>
#include <vector>

#include "agent/config.h"
#include "cluster/cluster.h"
#include "engine/host.h"
#include "overlay/nat/dropping_chains.h"

namespace kith {

/// Finds what limits kith on this host: Docker's version and mode, the kernel, the firewall.
class HostChecks {
 public:
  void engine_up(const EngineUp& engine) { engine_ = engine; }
  /// Adds a warning for what is broken, and a note for what is degraded or uncertain.
  void report(const Config& config, Instant now, StatusReport& out) const;
  /// What the other hosts should know before they count on this one, if it has changed since the
  /// last call. Empty: nothing any more.
  [[nodiscard]] std::optional<std::string> news_of_starts(const Config& config);

 private:
  [[nodiscard]] bool docker_rules_flushed(const Config& config) const;
  void report_engine(StatusReport& out) const;
  void report_firewall(const Config& config, Instant now, StatusReport& out) const;

  EngineUp engine_;
  bool flush_told_ = false;
  // Cached, so that frequent status requests do not each list the kernel's chains.
  mutable std::vector<DroppingChain> chains_;
  mutable bool docker_rules_missing_ = false;
  mutable Instant chains_expire_ = Instant::min();
};

}  // namespace kith
