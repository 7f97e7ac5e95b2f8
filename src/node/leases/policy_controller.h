#pragma once

#include <set>
#include <string>
#include <vector>

#include "node/controller.h"

namespace kith {

/// Confirms changes of the failover policy to or from `majority`, and ends each one that all hosts
/// have confirmed: src/lease/README.md.
class PolicyController final : public Controller {
 public:
  PolicyController(Context& ctx, const LocalTasks& tasks);

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] std::string explain(const ServiceDoc& service, bool waits) const override;
  void describe(NodeInfo& info) override { info.policy_changes = confirmed_; }
  void report(StatusReport& report) const override;

 private:
  [[nodiscard]] bool follows(const ServiceDoc& service) const;
  /// The names of the hosts that could run the service, and have not confirmed its change.
  [[nodiscard]] std::vector<std::string> missing(const ServiceDoc& service) const;
  [[nodiscard]] bool ends_changes() const;

  Context& ctx_;
  const LocalTasks& tasks_;
  std::set<std::string> changing_;  ///< services
  std::set<std::string> ending_;    ///< those with an edit under way
  std::vector<uint64_t> confirmed_;
  Instant poll_at_ = Instant::min();
};

}  // namespace kith
