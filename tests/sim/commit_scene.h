#pragma once

#include <optional>

#include "fake_unit.h"

namespace kith::sim {

/// One busy workload under a lease, each of whose writes is a commit, and the faults that try its
/// replies. The world has three hosts, or for services more.
class CommitScene {
 public:
  enum class Workload : uint8_t { kService, kTwoServices, kProtectedHost };

  /// `witnessed`: the third host is a witness.
  CommitScene(World& world, Workload workload, uint32_t copies = 2, bool witnessed = false);

  /// Ends all faults, and waits until the voters know that the workload is synchronous. It names
  /// the hosts anew.
  [[nodiscard]] bool recover();
  /// Waits until another host than `primary` runs it, and has recorded the promotion.
  [[nodiscard]] bool await_takeover();
  /// As `primary` publishes it.
  [[nodiscard]] bool is_synchronous() const;
  /// By the checker `commits`.
  [[nodiscard]] uint64_t counted(std::string_view about) const;

  void cut_power(size_t host);
  void isolate(size_t host);
  /// It returns at once.
  void restart_agent(size_t host, Duration away);
  void restart_container(Rng& rng);
  /// The second of kTwoServices. It does nothing in the other workloads.
  void scale_peer(uint32_t replicas);
  /// No host reaches another, and the primary gets a new agent. That resumes the lease once the old
  /// order has run out, and is cut off again before its first renewal arrives.
  void resume_for_a_moment();

  World& world;
  FakeCopiers& copiers;
  size_t primary = 0;
  size_t standby = 0;
  size_t third = 0;

 private:
  /// It ends at a violation too.
  bool wait_for(Duration limit, const std::function<bool()>& condition,
                Duration step = std::chrono::milliseconds(250));
  [[nodiscard]] bool runs_on(size_t host) const;

  [[nodiscard]] std::string spec_of(const std::string& name, uint32_t replicas) const;

  FakeUnit* unit_ = nullptr;
  uint32_t copies_;
};

/// `--faults commits`: takeovers for so long, each after a few faults. Gives when they began.
Duration play_commits(World& world, Duration length);

}  // namespace kith::sim
